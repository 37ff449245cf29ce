"""The liveness rule with keys, groups and readiness, and the limits of each exemption."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

import pytest

from checkers.exemptions import exemptions
from checkers.history import Op
from checkers.liveness.elections import Elections
from checkers.liveness.progress import Progress
from checkers.liveness.rest import Rest
from checkers.liveness.startup import Startup
from checkers.replicas.catch_up import CatchUp
from checkers.replicas.leadership import Leadership
from checkers.result import MOSTLY_EXCUSED, SHORT_FAULTS, Result
from tests.checkers.histories import types
from tests.checkers.liveness.fault_events import (
    NODES,
    REJECTED,
    TIMEOUT,
    fault,
    leads,
    nemesis,
    uses,
)
from tests.checkers.liveness.service_histories import (
    FIVE,
    Outcome,
    check,
    down,
    history,
    restarted,
    run,
    unready,
)
from tests.checkers.traces import MS, Event


def dies(node: str, at_ms: int = 1000) -> list[Op]:
    return [nemesis(at_ms, "kill", fault=99, phase="start", targets=[node], takes=["life"], permanent=True)]


def counting(counts: Sequence[int]) -> list[Event]:
    return [("n1", "ready", {"progress": count}, 1000 * second) for second, count in enumerate(counts, 1)]


def restarts_at(node: str, killed_ms: int, started_ms: int) -> list[Event]:
    return [(node, "killed", {}, killed_ms), *unready(node, killed_ms), (node, "started", {}, started_ms)]


def test_keys_that_die_with_a_node_are_reported() -> None:
    def outcome(node: str, key: int, ms: int) -> Any:
        return TIMEOUT if ms > 1000 and (node == "n2" or key < 5) else None

    result = run(Progress(), history(outcome, dies("n2"), NODES, keys=8), leader="", assumed=["may_fail"])
    assert [(a.type, a.data["key"]) for a in result.anomalies] == [("dead-key", str(key)) for key in range(5)]
    assert "`may_fail`" in result.why
    assert run(Progress(), history(outcome, dies("n2"), NODES, keys=8), may_fail=0).verdict == "valid"


@pytest.mark.parametrize(("served_ms", "found"), [(6300, []), (7000, ["dead-key"])])
def test_two_brief_failures_of_a_key_that_nobody_asked_for_in_between_are_no_outage(served_ms, found) -> None:
    def outcome(_node: str, key: int, ms: int) -> Any:
        return REJECTED if key == 0 and 1000 <= ms < served_ms else None

    ops = history(outcome, (), NODES)
    asked = [op for op in ops if op.key != 0 or not 1200 * MS < op.time < 6000 * MS]
    assert types(run(Progress(), asked)) == found


@pytest.mark.parametrize(("fails_from", "anomaly"), [(4500, "dead-key"), (5000, "quorum-unavailable")])
def test_asking_only_for_failing_keys_does_not_make_an_outage_of_the_cluster(fails_from, anomaly) -> None:
    """Key 0 is dead. Key 1 fails before or after key 2 is last asked, but too late to be proved dead."""

    def outcome(_node: str, key: int, ms: int) -> Any:
        return TIMEOUT if (key == 0 and ms > 1000) or (key == 1 and ms > fails_from) else None

    ops = history(outcome, (), NODES, keys=3)
    pauses = {1: range(5000 * MS, 7000 * MS), 2: range(5000 * MS, 20_000 * MS)}
    ops = [op for op in ops if op.time not in pauses.get(op.key, ())]
    for index, op in enumerate(ops):
        op.index = index
    assert types(run(Progress(), ops)) == [anomaly]


def test_a_key_that_is_dead_for_a_while_is_reported_too() -> None:
    def until(last: int) -> Outcome:
        return lambda _node, key, ms: REJECTED if key == 0 and 1000 < ms < last else None

    assert types(check(until(2000))) == []
    assert types(check(until(2500))) == ["dead-key"]


@pytest.mark.parametrize(("kind", "field"), [("ready", "progress"), ("receiving", "pieces")])
def test_a_node_that_catches_up_is_one_unhealthy_node(kind: str, field: str) -> None:
    steps: list[Event] = [("n4", kind, {field: n}, 1000 + 100 * n) for n in range(80)]
    assert types(check(down(1000, 8000), (), *steps, nodes=FIVE, may_fail=2)) == ["quorum-unavailable"]
    assert check(down(1000, 8000, ["n4"]), (), *steps, nodes=FIVE, may_fail=2).verdict == "valid"


def test_what_unready_nodes_excuse_is_shown_and_limited() -> None:
    def until(last: int) -> Result:
        return check(down(1000, last), (), *restarted("n1", 1000, last), may_fail=0)

    assert until(4000).verdict == "valid"
    assert {(e.unit, round(e.count)) for e in exemptions(until(4000))} == {("request", 60), ("second", 2)}
    assert (until(8500).verdict, until(8500).reason) == ("unknown", MOSTLY_EXCUSED)
    late = check(down(1000, 5500), (), *restarted("n1", 1000, 4000), may_fail=0)
    assert types(late) == ["quorum-unavailable"]


def test_time_without_a_quorum_is_no_exemption() -> None:
    result = check(down(1000, 8000), fault("kill", ["n1", "n2"], 1000, 8000))
    assert (result.verdict, exemptions(result)) == ("valid", [])


def test_a_node_is_ready_when_all_its_parts_are() -> None:
    parts = [*restarted("n1", 1000, 1500, part="log"), *unready("n1", 1100, 4000, part="data")]
    assert check(down(1000, 4000, ["n1"]), (), *parts).verdict == "valid"


def test_a_node_that_is_still_unready_at_the_end_is_not_valid() -> None:
    result = check(down(8000, nodes=["n1"]), (), *restarted("n1", 8000))
    assert result.verdict == "unknown"
    assert "n1 was not ready" in result.why


@pytest.mark.parametrize(
    ("faults", "events", "found"),
    [
        ([], unready("n1", 1000, 3900), []),
        ([], unready("n1", 1000, 4100), ["never-ready"]),
        ([], [*unready("n1", 1000), *counting(range(10))], []),
        ([], [*unready("n1", 1000), *counting([1] * 10)], ["never-ready"]),
        (fault("disk", ["n1"], 1000, 7500), unready("n1", 1000), []),
        (dies("n4"), unready("n1", 1000), ["never-ready"]),
        ([*dies("n4"), *fault("kill", ["n3"], 1001, 9000)], unready("n1", 1000), []),
    ],
)  # fmt: skip
def test_a_node_may_not_stay_unready_without_a_fault_or_progress(faults, events, found) -> None:
    ops = history(down(0, 0), faults, ["n0"], keys=1)
    assert types(run(CatchUp(), ops, *events, nodes=FIVE, may_fail=2, settle_s=1)) == found


@pytest.mark.parametrize(
    ("faults", "events", "verdict"),
    [
        ([], unready("n1", 8000), "unknown"),
        ([], unready("n1", 9500), "valid"),
        ([], unready("n1", 8000, 9500), "valid"),
        ([], [*unready("n1", 8000), *counting(range(10))], "valid"),
        (fault("kill", ["n2", "n3"], 7000, 9500), unready("n1", 8000), "unknown"),
        (fault("kill", ["n1"], 7000, 9500), restarts_at("n1", 7000, 9500), "valid"),
    ],
)
def test_a_run_that_ends_while_a_node_is_stuck_is_unknown(faults, events, verdict) -> None:
    ops = history(down(0, 0), faults, ["n0"], keys=1)
    result = run(CatchUp(), ops, *events, nodes=FIVE, may_fail=2, settle_s=1)
    assert result.verdict == verdict
    assert ("n1" in result.why) == (verdict == "unknown")


def test_a_crash_after_the_last_fault_is_no_excuse() -> None:
    assert types(check(down(2000, nodes=["n1"]), (), ("n1", "panic", {}, 2000))) == ["node-unavailable"]
    restarted: list[Event] = [("n1", "panic", {}, 2000), ("n1", "started", {}, 6000)]
    assert types(check(down(2000, 6000, ["n1"]), fault("disk", ["n1"]), *restarted)) == []


@pytest.mark.parametrize(
    ("committed", "asked_for", "found"), [(4, False, True), (5, False, False), (4, True, False)]
)
def test_a_removal_that_the_system_began_and_never_committed_is_no_excuse(
    committed, asked_for, found
) -> None:
    """The leader n2 removes n0, which is down for a while. Then n1 dies, and n0 and n2 never serve again."""
    events = [*uses("n0 n1 n2", 0, 0), leads("n2"), *uses("n1 n2", 5, 2000, "n1 n2")]
    events += [("n2", "commit", {"index": 4}, 500), ("n2", "commit", {"index": committed}, 2100)]
    faults = [*fault("kill", ["n0"], 1000, 3000), *dies("n1", 4000)]
    faults += fault("membership", ["n0"], 1900, 2200) if asked_for else []
    assert bool(types(check(down(4000), faults, *events, may_fail=[0, 0, 0, 1]))) == found


@pytest.mark.parametrize(
    ("trouble", "found"),
    [
        (fault("disk", ["n1"], 1900, 4000), False),
        (fault("disk", ["n1"], 2100, 4000), False),
        (fault("partition", NODES, 2100, 4000, groups=[["n0", "n1"], ["n2"]]), False),
        (fault("network", [], 2100, 4000), False),
        ([*fault("pause", ["n1"], 2001, 2500), *fault("pause", ["n2"], 3200, 3300)], False),
        (fault("pause", ["n1"], 2001, 2500), True),
        ([*fault("disk", ["n1"], 900, 4000), *fault("clock", ["n2"], 2900, 2910)], True),
        (fault("disk", ["n1"], 900, 4000), True),
        (fault("disk", ["n1"], 3100, 4000), True),
        (fault("disk", ["n1"], 1500, 1900), True),
        (fault("disk", ["n0"], 2100, 4000), True),
        (fault("partition", NODES, 2100, 4000, groups=[["n0"], ["n1", "n2"]]), True),
    ],
)
def test_an_uncommitted_removal_counts_if_a_fault_hits_the_other_voters_as_it_begins(trouble, found) -> None:
    """As above. The removal begins at 2 s, and the allowance is 1 s."""
    events = [*uses("n0 n1 n2", 0, 0), leads("n2"), *uses("n1 n2", 5, 2000, "n1 n2")]
    events.append(("n2", "commit", {"index": 4}, 500))
    faults = [*fault("kill", ["n0"], 1000, 3000), *trouble, *dies("n1", 4000)]
    assert bool(types(check(down(4000), faults, *events, may_fail=[0, 0, 0, 1]))) == found


def test_a_fault_that_crashes_a_voter_as_a_removal_begins_is_new_however_long_it_has_been_active() -> None:
    events = [*uses("n0 n1 n2", 0, 0), leads("n2"), *uses("n1 n2", 5, 2000, "n2")]
    events += [("n2", "commit", {"index": 4}, 500), ("n1", "panic", {}, 2003)]
    faults = [*fault("kill", ["n0"], 1000, 3000), *fault("disk", ["n1"], 900, 8000)]
    assert not types(check(down(2000, 8000), faults, *events, may_fail=[0, 0, 0, 1]))


GROUPS = {
    "coordinator": {"nodes": ["c"], "may_fail": 0, "serves": True},
    "a": {"nodes": ["a0"], "may_fail": 0, "serves": False},
    "b": {"nodes": ["b0", "b1", "b2"], "may_fail": 1, "serves": False},
}


def two_phase_commit(
    failing_keys: Sequence[int], faults: Sequence[Op], *, declared: bool = True, **options: Any
) -> Result:
    """Check a coordinator with key 0 on shard a and key 1 on shard b, where some keys fail from 1 to 6 s."""
    ops = history(
        lambda _n, key, ms: TIMEOUT if key in failing_keys and 1000 < ms < 6000 else None, faults, "c"
    )
    needs = {
        f"coordinator {shard}": [op.index for op in ops if op.type == "invoke" and op.key == key]
        for key, shard in enumerate("ab")
    }
    nodes = ("c", "a0", "b0", "b1", "b2")
    return run(
        Progress(),
        ops,
        nodes=nodes,
        groups=GROUPS,
        needs=needs if declared else {},
        leader="",
        half_connected=False,
        **options,
    )


def cut(one: list[str], other: list[str]) -> list[Op]:
    return fault("partition", one, groups=[one, other])


@pytest.mark.parametrize(
    ("failing_keys", "faults", "verdict"),
    [
        ([0, 1], fault("kill", ["c"]), "valid"),
        ([0], fault("kill", ["a0"]), "valid"),
        ([0, 1], fault("kill", ["a0"]), "invalid"),
        ([0, 1], fault("disk", ["a0"]), "invalid"),
        ([1], [], "invalid"),
        ([1], fault("kill", ["b0"]), "invalid"),
        ([1], fault("kill", ["b0", "b1"]), "valid"),
        ([0], cut(["c"], ["a0"]), "valid"),
        ([0, 1], cut(["c"], ["a0"]), "invalid"),
        ([0], cut(["a0"], ["b0", "b1", "b2"]), "invalid"),
        ([1], cut(["c"], ["b0", "b1"]), "valid"),
    ],
)
def test_a_request_needs_only_its_groups_healthy_and_connected(failing_keys, faults, verdict) -> None:
    assert two_phase_commit(failing_keys, faults).verdict == verdict


def test_by_default_a_request_needs_all_groups() -> None:
    assert two_phase_commit([0, 1], fault("kill", ["a0"]), declared=False).verdict == "valid"
    assert two_phase_commit([0, 1], fault("kill", ["b0"]), declared=False).verdict == "invalid"


def test_a_group_may_tolerate_the_loss_of_all_its_nodes() -> None:
    groups = {"primary": {"nodes": ["n0"], "may_fail": 0}, "backups": {"nodes": ["n1", "n2"], "may_fail": 2}}
    assert check(down(1000, 6000), fault("kill", ["n1", "n2"]), groups=groups, leader="").verdict == "invalid"
    assert check(down(1000, 6000), fault("kill", ["n0"]), groups=groups, leader="").verdict == "valid"


KNOWS_SPARE: Event = ("n0", "member", {"member": "n3", "state": "alive"}, 1100)


@pytest.mark.parametrize(
    ("part", "others", "found"),
    [
        ("replica", [KNOWS_SPARE], ["never-ready"]),
        ("state", [KNOWS_SPARE], []),
        ("replica", [], []),
        ("replica", [KNOWS_SPARE, ("n0", "member", {"member": "n0", "state": "left"}, 1200)], []),
    ],
)
def test_a_spare_must_get_its_gossip_replica_from_a_member_that_knows_it(part, others, found) -> None:
    events = [*uses("n0 n1 n2", 0, 0), *unready("n3", 1000, part=part), *others]
    ops = history(down(0, 0), (), ["n0"], keys=1)
    assert types(run(CatchUp(), ops, *events, nodes=FIVE, founders=3, settle_s=1)) == found


@pytest.mark.parametrize(
    ("events", "verdict"),
    [
        (unready("n0", 5000), "valid"),
        (unready("n4", 0), "valid"),
        (unready("n3", 0, 6000), "valid"),
        (unready("n3", 0), "invalid"),
        (unready("n1", 0, 4500), "invalid"),
    ],
)
def test_only_members_must_be_ready_where_the_nodes_do_not_report_the_members(events, verdict) -> None:
    detail = {"members": NODES, "go": ["n0"]}
    replacement = [
        nemesis(5000, "membership", fault=0, phase="start", targets=["n0", "n3"], detail=detail),
        nemesis(5500, "membership", fault=0, phase="stop", evidence={"after": ["n1", "n2", "n3"]}),
    ]
    ops = history(down(0, 0), replacement, ["n2"], keys=1)
    assert run(CatchUp(), ops, *events, nodes=FIVE, settle_s=1).verdict == verdict


@pytest.mark.parametrize(("node", "verdict"), [("n0", "valid"), ("n1", "invalid"), ("n2", "valid")])
def test_an_unfinished_change_excuses_only_the_members_that_it_may_have_removed(node, verdict) -> None:
    detail = {"members": NODES, "go": ["n0"]}
    unfinished = [
        nemesis(500, "membership", fault=0, phase="start", targets=["n0"], detail=detail),
        nemesis(1000, "membership", fault=0, phase="stop", evidence={"undone": ["remove n2: timed out"]}),
    ]
    ops = history(down(0, 0), unfinished, ["n3"], keys=1)
    assert run(CatchUp(), ops, *unready(node, 1500), nodes=FIVE, settle_s=1).verdict == verdict


def restarts_unready(node: str, ready_ms: int) -> list[Event]:
    """Return the events of a program that is killed at 1 s, and is probed before it listens on its port again."""
    return [(node, "killed", {}, 1000), *unready(node, 1400, ready_ms), (node, "started", {}, 1500)]


@pytest.mark.parametrize(("served_ms", "found"), [(4200, []), (6000, ["quorum-unavailable"])])
def test_a_database_may_be_unready_from_before_its_start(served_ms, found) -> None:
    groups = {
        "api": {"nodes": ["n0"], "may_fail": 0},
        "db": {"nodes": ["n1"], "may_fail": 0, "serves": False},
    }
    ops = history(down(1000, served_ms, error=REJECTED), fault("kill", ["n1"], 1000, 1500), ["n0"])
    assert types(run(Progress(), ops, *restarts_unready("n1", 4000), groups=groups)) == found


@pytest.mark.parametrize(("ready_ms", "found"), [(4000, []), (20_000, ["never-ready"])])
def test_a_node_that_starts_unready_may_not_stay_so(ready_ms, found) -> None:
    ops = history(down(0, 0), fault("kill", ["n1"], 1000, 1500), ["n0"], keys=1)
    assert types(run(CatchUp(), ops, *restarts_unready("n1", ready_ms), settle_s=1)) == found


def test_backups_that_reject_the_last_requests_are_no_outage() -> None:
    ops = history(down(0, nodes=["n1", "n2"], error=REJECTED), (), NODES)
    ops = [op for op in ops if op.node != "n0" or op.time < 9000 * MS]
    assert run(Progress(), ops).verdict == "valid"


def test_a_database_that_is_still_starting_is_not_accused() -> None:
    restart = fault("kill", NODES, 1000, 7600)
    assert check(down(1000, error=REJECTED), restart, allowance_s=5).verdict == "unknown"
    assert check(down(1000, 9800, error=REJECTED), restart, allowance_s=5).verdict == "valid"
    assert types(check(down(1000, error=REJECTED), restart, allowance_s=2)) == ["no-progress-after-heal"]


@pytest.mark.parametrize(("error", "verdict"), [([30, "conflict"], "valid"), ([14, "aborted"], "invalid")])
def test_only_a_conflict_is_service(error: Any, verdict: str) -> None:
    assert check(down(1000, error=error)).verdict == verdict


def test_a_failure_without_a_code_is_excused_unless_it_lasts_from_the_last_fault_to_the_end() -> None:
    assert check(down(1000, 4000, error="no"), fault("kill", ["n2"], 500, 1200)).verdict == "valid"
    assert check(down(1000, error="no"), fault("kill", ["n2"], 500, 1200)).verdict == "invalid"


@pytest.mark.parametrize(("dead", "found"), [(["n2"], ["unsettled"]), (["n1", "n2"], [])])
def test_elections_must_settle_in_the_quorum_that_a_permanent_fault_leaves(dead, found) -> None:
    kill = nemesis(1000, "kill", fault=0, phase="start", targets=dead, permanent=True)
    terms: list[Event] = [("n0", "role", {"role": "leader", "term": n}, 1000 * n) for n in range(1, 9)]
    assert types(run(Elections(), history(down(0, 0), [kill], ["n0"]), *terms)) == found


@pytest.mark.parametrize(("may_fail", "found"), [(1, ["stuck-startup"]), (0, [])])
def test_a_permanent_fault_excuses_a_stuck_start_only_without_a_quorum(may_fail, found) -> None:
    ops = history(down(0, 0), dies("n2"), ["n0"])
    assert types(run(Startup(), ops, startup_s=5, may_fail=may_fail)) == found


@pytest.mark.parametrize(("worked_ms", "found"), [(5000, ["still-sending"]), (9000, [])])
def test_neither_a_dead_node_nor_finished_work_excuses_endless_sending(worked_ms, found) -> None:
    ops = [*dies("n2"), Op(0, 10_000 * MS, 0, "invoke", "read")]
    usage: list[Event] = [("n0", "usage", {"sent_bytes": 10**6 * s}, 1000 * s + 1) for s in range(10)]
    result = run(Rest(), ops, *usage, ("n1", "apply", {}, worked_ms), settle_s=6)
    assert types(result) == found
    assert [e.count for e in exemptions(result)] == [worked_ms / 1000 - 4]


def taking(takes: str, node: str, start: int, stop: int) -> list[Op]:
    ops = fault("of-a-user", [node], start, stop)
    ops[0].value["takes"] = [takes]
    return ops


@pytest.mark.parametrize(("until_ms", "found"), [(3500, []), (4500, ["clinging-leader"])])
def test_a_pause_excuses_a_deposed_leader_only_while_it_lasts(until_ms, found) -> None:
    events = [leads("n0"), ("n1", "role", {"role": "leader", "term": 2}, 1500)]
    events += [("n1", "commit", {"entry_term": 2}, 1600), ("n0", "role", {"term": 2}, until_ms)]
    assert types(run(Leadership(), taking("motion", "n0", 1000, 3000), *events, patience_s=1)) == found


@pytest.mark.parametrize(("since_ms", "found"), [(1000, []), (4000, ["clinging-leader"])])
def test_a_leader_may_be_dead_while_its_crash_is_still_being_injected(since_ms, found) -> None:
    ops = taking("life", "n0", 5100, 6000)
    ops[0].value["since"] = since_ms * MS
    events = [leads("n0"), ("n1", "role", {"role": "leader", "term": 2}, 1500)]
    events += [("n1", "commit", {"entry_term": 2}, 1600), ("n0", "power_lost", {}, 5000)]
    assert types(run(Leadership(), ops, *events, patience_s=1)) == found


@pytest.mark.parametrize(("served_until", "found"), [(3400, []), (3800, ["isolated-leader"])])
def test_a_clock_fault_excuses_an_isolated_leader_only_until_its_lease_runs_out(served_until, found) -> None:
    isolation = fault("partition", ["n0"], groups=[["n0"], ["n1", "n2"]])
    isolation[1].value["evidence"] = {"bit": True}
    ops = history(down(served_until), [*isolation, *taking("the clock", "n0", 500, 3000)], ["n0"], keys=1)
    events = [*uses("n0 n1 n2", 0, 0), ("n0", "role", {"role": "leader", "term": 1}, 0)]
    assert (
        types(run(Leadership(), ops, *events, ("n0", "commit", {"entry_term": 1}, 1), lease_s=0.5)) == found
    )


@pytest.mark.parametrize(("healed_ms", "found"), [(3000, []), (1500, ["disturbed-leader"])])
def test_a_delay_excuses_elections_only_around_it(healed_ms, found) -> None:
    events = [leads("n0")]
    for n in range(4):
        events += [("n0", "commit", {"entry_term": 1}, 3000 + 100 * n)]
        events += [("n2", "role", {"role": "candidate", "term": 2 + n}, 3050 + 100 * n)]
    ops = taking("timely messages", "n2", 1000, healed_ms)
    assert types(run(Leadership(), ops, *events, patience_s=1)) == found


def as_requests(outcome: Outcome, *requests: tuple[str, Any, Any], **options: Any) -> Result:
    """Check a history whose writes to the key ``k`` are replaced by the (f, key, value) at ``requests[k]``."""
    ops = history(outcome, (), NODES, keys=len(requests))
    for op in ops:
        if op.f == "write":
            op.f, op.key, op.value = requests[op.key]
    return run(Progress(), ops, **options)


def first_fails(last: int, nodes: Sequence[str] = NODES, error: Any = REJECTED) -> Outcome:
    return lambda node, key, ms: error if key == 0 and node in nodes and 1000 < ms < last else None


@pytest.mark.parametrize(("nodes", "anomaly"), [(NODES, "quorum-unavailable"), (["n1"], "node-unavailable")])
def test_other_writes_do_not_hide_an_operation_that_fails(nodes, anomaly) -> None:
    requests = ("cas", 0, None), ("write", 0, None)
    result = as_requests(first_fails(3000, nodes), *requests, leader="")
    assert (types(result), result.anomalies[0].data["requests"]) == ([anomaly], "`cas` requests")
    assert as_requests(first_fails(2000, nodes), *requests, leader="").verdict == "valid"


@pytest.mark.parametrize(
    ("other", "anomaly"), [(["r", 7, None], "quorum-unavailable"), (["append", 8, 1], "dead-key")]
)
def test_other_transactions_do_not_hide_those_that_fail(other, anomaly) -> None:
    requests = ("txn", None, [["append", 7, 1]]), ("txn", None, [other])
    assert types(as_requests(first_fails(3000), *requests)) == [anomaly]
    assert as_requests(first_fails(2000), *requests).verdict == "valid"


@pytest.mark.parametrize(("last", "found"), [(10_000, ["dead-key"]), (8000, [])])
def test_a_key_that_one_node_never_reads_again_is_reported(last, found) -> None:
    outcome = first_fails(last, ["n1"], TIMEOUT)
    assert types(as_requests(outcome, ("read", 0, None), ("read", 1, None))) == found


@pytest.mark.parametrize("code", [10, 12])
def test_a_node_cannot_disown_an_operation_that_it_has_served(code: int) -> None:
    error = [code, "what?"]
    assert types(check(down(1000, nodes=["n1"], error=error), leader="")) == ["dead-node"]
    assert check(down(0, nodes=["n1"], error=error), leader="").verdict == "valid"


@pytest.mark.parametrize(("error", "verdict"), [("RuntimeError", "invalid"), ("timed out", "valid")])
def test_only_a_timeout_can_be_impatient(error: str, verdict: str) -> None:
    assert check(down(1000, nodes=["n1"], error=error), fault("kill", ["n2"], 500, 1200)).verdict == verdict


def test_a_permanent_fault_does_not_excuse_the_crash_of_another_node() -> None:
    crash: Event = ("n1", "panic", {}, 3000)
    assert types(check(down(3000), dies("n2"), crash)) == ["quorum-unavailable"]
    assert check(down(3000), dies("n2"), crash, may_fail=0).verdict == "valid"


@pytest.mark.parametrize(
    ("failing_keys", "faults", "hint"),
    [
        ([1], fault("kill", ["b0"]), "`may_fail` of the group b"),
        ([1], fault("disk", ["a0"]), "need a0, say so in `needs`"),
        ([1], cut(["c"], ["a0"]), "need a0, say so in `needs`"),
        ([1], fault("kill", ["c"], 900, 1100), "`recovery_s`"),
    ],
)
def test_an_outage_names_the_declaration_behind_it(failing_keys, faults, hint) -> None:
    why = two_phase_commit(failing_keys, faults, assumed=["recovery_s", "half_connected"]).why
    assert hint in why
    assert why.count(". If ") == 1


@pytest.mark.parametrize(
    ("faults", "longest_ms", "is_noted"),
    [
        ([], 0, False),
        ([*fault("kill", ["n1"], 1000, 1900), *fault("kill", ["n1"], 2000, 2500)], 900, True),
        ([*fault("kill", ["n1"], 1000, 1900), *fault("pause", ["n1"], 1800, 2500)], 1500, False),
        (dies("n1", 7815), 2000, False),
        (fault("kill", NODES, 1000, 1900), 900, False),  # no service could be required
        (fault("pause", ["n0", "n1"], 1000, 1500), 500, False),
        ([*fault("kill", NODES, 1000, 3000), *fault("kill", ["n1"], 4000, 4500)], 2000, True),
    ],
)
def test_a_result_says_if_no_fault_outlasted_the_allowance(faults, longest_ms, is_noted) -> None:
    result = check(down(0, 0), faults)
    assert (result.verdict, result.coverage["longest_fault_ms"]) == ("valid", longest_ms)
    assert ("not tested" in result.why) == (result.reason == SHORT_FAULTS) == is_noted


@pytest.mark.parametrize(("dead", "anomaly"), [([0, 1], "quorum-unavailable"), ([0], "dead-key")])
def test_conflicts_on_another_key_do_not_make_an_outage_one_of_keys(dead, anomaly) -> None:
    def outcome(_node: str, key: int, ms: int) -> Any:
        return [22, "differs"] if key == 2 else REJECTED if key in dead and 1000 < ms < 4000 else None

    result = as_requests(outcome, ("write", 0, None), ("write", 1, None), ("cas", 2, None))
    assert types(result) == [anomaly]


@pytest.mark.parametrize(("apart", "bridge", "found"), [("n0", "n2", []), ("n2", "n0", ["stuck-startup"])])
def test_an_idle_node_is_not_stuck_while_it_is_cut_off_from_a_node_of_some_quorum(
    apart, bridge, found
) -> None:
    detail = {"shape": "partial", "groups": [["n1"], [apart], [bridge]]}
    cut_for_good = nemesis(
        1000,
        "partition",
        fault=0,
        phase="start",
        targets=["n1"],
        detail=detail,
        takes=["messages"],
        permanent=True,
    )
    ops = history(down(0, 0), [cut_for_good], ["n1", "n2"])
    assert types(run(Startup(), ops, startup_s=5, may_fail=1, half_connected=True)) == found


@pytest.mark.parametrize(("error", "is_dead"), [(REJECTED, False), (None, True)])
def test_a_rejection_that_may_be_a_conflict_does_not_show_that_a_node_serves_other_keys(
    error, is_dead
) -> None:
    """n1 rejects lock 1. It either rejects lock 0 too, which n0's client holds, or releases it."""
    ops = history(lambda _node, key, _ms: REJECTED if key else error, (), ["n1"])
    for op in ops:
        if op.f == "write":
            op.f = "acquire" if op.key or error else "release"
    holder = [
        Op(-1, ms * MS, 10**6, kind, "acquire", 0, node="n0") for ms, kind in ((1, "invoke"), (2, "ok"))
    ]
    ops = sorted([*ops, *holder], key=lambda op: op.time)
    for index, op in enumerate(ops):
        op.index = index
    assert ("dead-key" in types(run(Progress(), ops))) == is_dead


@pytest.mark.parametrize(
    ("options", "meanwhile", "verdict"),
    [
        ({}, [], "invalid"),
        ({"may_replace": 0}, [], "valid"),
        ({"replacement_s": 3}, [], "valid"),
        ({}, [nemesis(1500, "pause", fault=1, phase="start", targets=["n1"]),
              nemesis(1600, "pause", fault=1, phase="stop", targets=["n1"])], "valid"),
    ],
    ids=["had time", "no spare", "too soon", "disturbed"],
)  # fmt: skip
def test_a_system_that_replaces_its_nodes_must_survive_the_next_death(options, meanwhile, verdict):
    second = nemesis(3500, "kill", fault=100, phase="start", targets=["n2"], takes=["life"], permanent=True)
    ops = history(down(3500), [*dies("n3"), *meanwhile, second], FIVE[:2])
    killed = [("n3", "killed", {}, 1000), ("n2", "killed", {}, 3500)]
    declared = {"nodes": FIVE[:4], "may_fail": 1, "may_replace": 1, "replacement_s": 2, "leader": ""}
    assert run(Progress(), ops, *killed, **declared | options).verdict == verdict
