"""Changes of membership whose requests are lost, refused, or answered by a member that lags."""

from __future__ import annotations

import asyncio
import json
from types import SimpleNamespace

import pytest

from harness.diagnosis.run_summary import warned
from harness.planning.random_streams import Streams
from harness.planning.spec import SECOND, RunSpec
from harness.running.ending import quiet_period
from harness.running.faults.membership_changes import Roster
from harness.running.run import execute
from nemeses.fault import Fault
from nemeses.types import membership as membership_fault
from nodes.description import Membership
from tests.checkers.histories import History
from tests.nemeses.fake import FakePort
from workloads.port import CallTimeoutError

FOUNDERS = ("n0", "n1", "n2")


class Cluster:
    """A cluster like etcd's. ``errors``: request type -> the error codes of its next attempts; None is silence."""

    nodes = (*FOUNDERS, "n3")

    def __init__(self, **errors):
        self.errors, self.time, self.log = errors, 0, []
        self.states = dict.fromkeys(FOUNDERS, "voter")
        membership = Membership(replace="", promote="promote_member", joins=True)
        self.roster = Roster(self, RunSpec(nodes=3, spares=1), membership)

    def regroup(self, *wanted):
        return asyncio.run(self.roster.regroup(wanted, self.time + SECOND))

    def now(self):
        return self.time

    def leader(self):
        return "n1"

    def up(self, _node):
        return True

    serving = up

    async def sleep_until(self, time_ns):
        self.time = time_ns

    async def admit(self, node, _members):
        self.log.append(f"admit {node}")

    async def kill(self, node):
        self.log.append(f"kill {node}")

    async def ask_all(self, _client, _nodes, _body, _msg_id, _timeout_ns, believe):
        for node in self.states:
            if view := self.view(node):
                believe(node, {"members": {name: {"state": state} for name, state in view.items()}})

    def view(self, _node):
        return self.states

    async def call(self, _client, _node, body, _msg_id, _timeout_ns):
        if self.errors.get(body["type"]):
            code = self.errors[body["type"]].pop()
            if code is None:
                raise CallTimeoutError("silence")
            return {"type": "error", "code": code}
        self.states[body["member"]] = {"add_member": "learner", "promote_member": "voter"}[body["type"]]
        return {"type": "ok"}


def test_a_removal_that_takes_effect_without_an_answer_makes_the_member_a_spare():
    cluster = Cluster(remove_member=[None] * 1000)
    assert cluster.regroup("n1", "n2") == ["remove n0: no response", "not done in time"]
    assert (cluster.roster.leaving, cluster.roster.asleep) == ({"n0"}, {"n3"})
    del cluster.states["n0"]
    assert cluster.regroup(*FOUNDERS) == ["add n0: ok"]
    assert cluster.log == ["kill n0", "admit n0"]
    assert not cluster.roster.leaving


def test_a_member_whose_removal_was_refused_is_not_expected_to_exit():
    cluster = Cluster(remove_member=[11] * 1000)
    assert cluster.regroup("n1", "n2")[-1] == "not done in time"
    assert not cluster.roster.leaving


@pytest.mark.parametrize(("dead", "is_asked"), [("n0", False), ("n1", True)])
def test_members_do_not_leave_if_only_nodes_that_stay_down_would_remain(dead, is_asked):
    cluster = Cluster(leave=[11] * 1000, remove_member=[11] * 1000)
    cluster.roster = Roster(cluster, RunSpec(nodes=3), Membership(leave="leave"))
    cluster.roster.kept_down.add(dead)
    cluster.regroup("n0")
    assert (len(cluster.errors["leave"]) < 1000) == is_asked


def test_a_promotion_is_repeated_until_the_member_that_is_asked_knows_the_learner():
    cluster = Cluster(promote_member=[22] * 10)
    assert cluster.regroup(*cluster.nodes)[-1] == "add n3: ok"
    assert cluster.states["n3"] == "voter"


class Lagging(Cluster):
    """n1 reports the ``stale`` members until ``until_ns``. If ``stale`` is empty, it does not respond."""

    def __init__(self, stale, until_ns):
        super().__init__()
        self.stale, self.until_ns = dict.fromkeys(stale, "voter"), until_ns

    def view(self, node):
        return self.stale if node == "n1" and self.time < self.until_ns else self.states

    async def admit(self, _node, members):
        self.log.append((members, self.time))


@pytest.mark.parametrize("stale", [FOUNDERS, ()])
@pytest.mark.parametrize("until_ns", [0, SECOND // 2])
def test_a_learner_starts_as_soon_as_every_member_lists_it(stale, until_ns):
    cluster = Lagging(stale, until_ns)
    assert cluster.regroup(*cluster.nodes) == ["add n3: ok"]
    assert cluster.log == [(cluster.nodes, until_ns)]


@pytest.mark.parametrize("until_ns", [SECOND // 2, 1000 * SECOND])
def test_a_learner_is_not_given_a_removed_member_that_an_old_leader_still_lists(until_ns):
    cluster = Lagging(FOUNDERS, until_ns)
    del cluster.states["n0"]
    cluster.regroup("n1", "n2", "n3")
    [(members, started_ns)] = cluster.log
    assert members == ("n1", "n2", "n3")
    assert started_ns < 1000 * SECOND  # a member that never catches up does not block the join


def test_the_last_member_is_not_removed(tmp_path):
    """A gossip node would leave, and no node could serve or join any more."""
    faults = [
        Fault(
            start_ms=500, stop_ms=1000, family="membership", shape="explicit", target=("n0",), permanent=True
        ),
        Fault(start_ms=4000, stop_ms=5000, family="membership", shape="remove", target="one"),
    ]
    spec = RunSpec(
        system="gossip", workload="g-set", nodes=2, spares=0, time_limit=8, rate=10, faults=faults, seed=1
    )
    execute(spec, tmp_path / "run", report=False)
    records = map(json.loads, (tmp_path / "run" / "history.jsonl").read_text().splitlines())
    assert [
        op["value"]["detail"]["go"]
        for op in records
        if op["f"] == "membership" and op["value"]["phase"] == "start"
    ] == [["n1"], []]


@pytest.mark.parametrize(
    ("changes", "undone", "asked"),
    [(["ok"], [], ["n0"]), (["not done in time"], [], ["n0", "n1"]), (["ok"], ["given up"], ["n0", "n1"])],
)
def test_clients_try_every_node_after_a_change_that_may_still_take_effect(changes, undone, asked):
    history = History()
    history.nemesis("membership", {"fault": 0, "phase": "start", "targets": ["n1"]})
    history.nemesis(
        "membership", {"fault": 0, "phase": "stop", "evidence": {"changes": changes, "undone": undone}}
    )
    cluster = SimpleNamespace(nodes=("n0", "n1"), members=("n0",))
    assert quiet_period.remaining(cluster, SimpleNamespace(faults=history.ops)) == asked


def test_two_faults_may_expel_one_node_at_the_same_moment(tmp_path):
    faults = [
        Fault(start_ms=500, stop_ms=stop_ms, family="partition", shape="expelled", target=("n0",))
        for stop_ms in (3000, 4000)
    ]
    spec = RunSpec(system="gossip", workload="g-set", nodes=3, time_limit=5, rate=10, faults=faults, seed=1)
    assert execute(spec, tmp_path / "run", report=False).verdict == "valid"


class Parted(Cluster):
    """Two nodes that leave on request, and do not hear that the other one has left."""

    nodes = ("n0", "n1")

    def __init__(self, acknowledges):
        self.acknowledges, self.time, self.left = acknowledges, 0, set()
        membership = Membership(add="", replace="", leave="leave", belongs=frozenset({"alive"}), joins=True)
        self.roster = Roster(self, RunSpec(nodes=2, spares=0), membership)

    async def admit(self, node, _members):
        self.left.discard(node)

    async def ask_all(self, _client, nodes, _body, _msg_id, _timeout_ns, believe):
        for node in set(nodes) - self.left:
            believe(node, {"members": {name: {"state": "alive"} for name in nodes}})

    async def call(self, _client, node, body, _msg_id, _timeout_ns):
        if body["type"] == "leave":
            self.left.add(node)
        if not self.acknowledges:
            raise CallTimeoutError("silence")
        return {"type": "ok"}


@pytest.mark.parametrize("acknowledges", [True, False])
def test_a_node_that_left_unnoticed_rejoins_before_the_last_other_member_is_removed(acknowledges):
    cluster = Parted(acknowledges)
    cluster.regroup("n1")
    assert cluster.left == {"n0"}
    assert cluster.regroup("n0")[0] == "add n0: ok"
    assert cluster.left == {"n1"}


@pytest.mark.parametrize("can_add", [True, False])
def test_a_valid_run_warns_if_a_removed_member_could_not_be_replaced(tmp_path, monkeypatch, can_add):
    async def reject(*_arguments):
        return "error 22: no room"

    if not can_add:
        monkeypatch.setattr(Roster, "_add", reject)
    fault = Fault(start_ms=500, stop_ms=1500, family="membership", shape="remove", target="follower")
    spec = RunSpec(system="raft", nodes=3, spares=1, time_limit=3, rate=20, faults=[fault], seed=1)
    outcome = execute(spec, tmp_path / "run", report=False)
    assert outcome.verdict == "valid"
    assert any("no room" in result.why for result in warned(outcome.results)) != can_add


def test_a_removal_that_fails_its_precondition_names_the_node():
    cluster = Cluster(remove_member=[22])
    assert cluster.regroup("n1", "n2")[-1] == membership_fault.NOT_REMOVABLE.format("n0")
    assert not cluster.roster.leaving


class Keeping(FakePort):
    """A cluster that adds any node, but does not remove those in ``fixed``."""

    def __init__(self, fixed):
        super().__init__(3, spares=2)
        self.fixed = fixed

    async def regroup(self, members, _deadline_ns):
        self.members = tuple(dict.fromkeys((*self.members, *members)))
        for node in [node for node in self.members if node not in members]:
            if node in self.fixed:
                return [membership_fault.NOT_REMOVABLE.format(node)]
            self.members = tuple(other for other in self.members if other != node)
        return ["ok"]


def changed(port, shape, target, seed=1):
    """Inject a fault, and return its effect and the members while it lasted."""

    async def inject():
        fault = Fault(start_ms=0, stop_ms=1, family="membership", shape=shape, target=target)
        async with membership_fault.applied(fault, port, Streams(seed).stream("test")) as effect:
            during = port.members
        return effect, during

    return asyncio.run(inject())


@pytest.mark.parametrize(
    ("shape", "size"), [("remove", 2), ("replace", 3), ("shrink", 1), ("turnover", 3), ("grow", 5)]
)
def test_another_node_goes_if_the_leader_cannot_be_removed(shape, size):
    for seed in range(10):
        port = Keeping({"n0"})
        effect, during = changed(port, shape, "leader", seed)
        assert ("n0" in during, len(during)) == (True, size)
        assert effect.detail["go"] == [node for node in FOUNDERS if node not in during]
        assert effect.evidence["bit"]
        assert len(effect.evidence["after"]) == port.size


@pytest.mark.parametrize(
    ("fixed", "shape", "target"), [(FOUNDERS, "remove", "one"), ({"n0"}, "explicit", ("n1", "n2"))]
)
def test_a_removal_without_a_substitute_has_no_effect(fixed, shape, target):
    effect, during = changed(Keeping(fixed), shape, target)
    assert (during, effect.evidence["bit"]) == (FOUNDERS, False)


def test_a_cluster_that_can_remove_nobody_stays_too_large():
    port = Keeping({f"n{i}" for i in range(5)})
    assert changed(port, "add", "one")[0].evidence["unrestored"]
