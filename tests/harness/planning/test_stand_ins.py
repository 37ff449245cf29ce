"""No fault reaches a stand-in, and ``skip_faults`` can spare single nodes and links."""

import asyncio
import re
from pathlib import Path
from types import SimpleNamespace

import pytest

import splitbrain
from harness.errors import UsageError
from harness.planning.fields import resolve
from harness.planning.plan import make_plan
from harness.planning.spec import RunSpec
from harness.sim.cluster import SimCluster
from harness.storage import run_reader
from nemeses.exemptions import Exemptions
from nemeses.fault import Fault
from nemeses.types.lose_reply import ReplyLoss
from splitbrain import Group
from tests.command_line import Call, refused
from tests.harness.planning import shards

KILL = Fault(start_ms=100, stop_ms=400, family="kill", shape="explicit", target=("shard1", "coordinator"))


@pytest.fixture
def system(tmp_path: Path) -> str:
    """Return the sharded store, in which the coordinator is a stand-in."""
    text, changes = re.subn(
        r'Group\("coordinator"', r"\g<0>, faults=False", Path(shards.__file__).read_text()
    )
    assert changes == 1
    (tmp_path / "spared.py").write_text(text)
    return str(tmp_path / "spared.py")


def records(outcome: splitbrain.Outcome) -> list[dict]:
    """Return what the run has recorded about the starts and ends of its faults."""
    return [op.value for op in run_reader.read(outcome.directory).history if op.process == "nemesis"]


def targets(outcome: splitbrain.Outcome) -> set[str]:
    return {node for record in records(outcome) for node in record.get("targets", ())}


@pytest.mark.parametrize(
    "nemesis",
    ["kill", "kill:all", "kill:rolling", "power-loss", "pause", "clock", "disk", "partition", "link", "step"],
)
def test_no_fault_acts_on_a_stand_in_or_loses_its_messages(system, tmp_path, nemesis):
    outcome = splitbrain.run(
        system, nemesis=nemesis, time_limit=4, interval=0.3, rate=30, store=tmp_path / "store"
    )
    assert targets(outcome)
    assert "coordinator" not in str(records(outcome))
    if nemesis in ("partition", "link"):  # All messages of this system pass the coordinator.
        assert {message.fate for message in outcome.messages()} == {"delivered"}


def test_without_the_declaration_the_same_run_crashes_it(tmp_path):
    outcome = splitbrain.run(shards.__file__, nemesis="kill:all", time_limit=2, rate=30, store=tmp_path)
    assert "coordinator" in targets(outcome)


@pytest.mark.nightly
def test_a_hunt_spares_it(system, tmp_path, monkeypatch):
    hit = set()
    for name in ("kill", "stop", "power_loss", "pause", "set_clock", "set_disk", "damage", "limit_cpu"):

        def watched(cluster, node, *arguments, act=getattr(SimCluster, name)):  # noqa: B008
            hit.add(node)
            return act(cluster, node, *arguments)

        monkeypatch.setattr(SimCluster, name, watched)
    options = {"malformed": 0}  # The store does not validate its requests.
    splitbrain.hunt(system, runs=150, options=options, store=tmp_path / "store").assert_valid(
        allow_unknown=True
    )
    assert hit == set(shards.SHARDS.nodes)


def test_planning_takes_it_out_of_faults_that_a_recipe_or_an_earlier_run_lists(system):
    only = Fault(start_ms=500, stop_ms=600, family="pause", shape="explicit", target=("coordinator",))
    planned = make_plan(RunSpec(system=system, faults=[KILL, only]))
    assert [fault.target for fault in planned.schedule.faults] == [("shard1",)]


def test_a_user_who_names_it_is_told(system, call: Call):
    for name in ("kill:coordinator", "partition:shard/coordinator", "lose-reply:coordinator/clients"):
        refused(call("test", "--system", system, "--nemesis", name), "coordinator", "stand-in")
    with pytest.raises(UsageError, match=r"faults\[0\]: coordinator .* stand-in"):
        splitbrain.run(system, faults=[KILL])


def test_crash_points_and_lost_replies_pass_it_by():
    async def hold(decide, _is_over):
        return [decide(SimpleNamespace(node=node)) for node in ("api", "bank")]

    async def lose_replies(_loss):
        pass

    cluster = SimpleNamespace(nodes=("api", "bank", "db"), size=3, hold=hold, lose_replies=lose_replies)
    port = Exemptions(frozenset({"bank"})).port_of(KILL, cluster)
    assert asyncio.run(port.hold(lambda _: "hold", bool)) == ["hold", "ignore"]
    loss = ReplyLoss([("bank", "api"), ("api", "bank"), ("db", "api")], 1, None)
    asyncio.run(port.lose_replies(loss))
    assert loss.links == {("db", "api")}


def test_declarations_that_make_no_sense():
    with pytest.raises(ValueError, match="may_fail"):
        Group("bank", faults=False, may_fail=1)
    with pytest.raises(ValueError, match="faults"):
        Group("bank", faults=["kill"])


def skipping(tmp_path, names, nemesis, system=shards.__file__, **fields):
    promises = {"skip_faults": names}
    given = {"time_limit": 4, "interval": 0.3, "rate": 30, "store": tmp_path, **fields}
    return splitbrain.run(system, nemesis=nemesis, promises=promises, **given)


def test_skip_faults_spares_a_group_only_the_faults_that_it_names(tmp_path):
    assert targets(skipping(tmp_path, "kill:shard", "kill:all")) == {"coordinator"}
    assert "shard1" not in targets(skipping(tmp_path, "kill:shard1", "kill:shard"))
    assert "shard1" in targets(skipping(tmp_path, "pause:shard1, kill:one:shard1", "kill:all"))
    assert targets(skipping(tmp_path, "kill:n0", "kill:all", "raft", nodes=3)) == {"n1", "n2"}


def test_skip_faults_spares_the_links_that_it_names(tmp_path):
    outcome = skipping(tmp_path, "partition:coordinator/shard0", "partition")
    lost = {frozenset((one.src, one.dst)) for one in outcome.messages() if one.fate != "delivered"}
    assert lost
    assert {"coordinator", "shard0"} not in lost


def test_skip_faults_with_a_duration_leaves_shorter_faults():
    fields = {"system": shards.__file__, "promises": {"skip_faults": ["kill:shard:30s"]}}
    assert make_plan(resolve(fields | {"nemesis": "kill:shard:5s"})).schedule.faults
    with pytest.raises(UsageError, match="skip_faults"):
        make_plan(resolve(fields | {"nemesis": "kill:shard:35s"}))


@pytest.mark.parametrize(
    ("name", "word"), [("kill:shrad", "shrad"), ("kil:shard", "kill"), ("kill:shard:0s", "duration")]
)
def test_skip_faults_rejects_what_nemesis_rejects(name, word):
    with pytest.raises(UsageError, match=f"skip_faults: .*{word}"):
        resolve({"system": shards.__file__, "promises": {"skip_faults": [name]}})
