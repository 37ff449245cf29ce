"""A healthy quorum must serve at any time of a run; without one, nothing is demanded."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Any

import pytest

from checkers.history import Op
from checkers.liveness.progress import Progress
from checkers.liveness.quorums import allowance_s
from checkers.result import Result
from splitbrain_io.client_errors import REJECTED_FIRST
from tests.checkers.histories import types
from tests.checkers.liveness.fault_events import (
    NODES,
    OPTIONS,
    REJECTED,
    TIMEOUT,
    fault,
    leads,
    nemesis,
    uses,
)
from tests.checkers.traces import MS, Event, judge
from tests.text import mentions

Outcome = Callable[[str, str, int], Any]
"""(node, f, ms) -> the error of a request; None if it succeeds"""


def failing(
    nodes: Sequence[str] = NODES, fs: str = "read write", until: int = 6000, error: Any = TIMEOUT
) -> Outcome:
    return lambda node, f, ms: error if node in nodes and f in fs and 1000 <= ms < until else None


def check(
    outcome: Outcome,
    faults: Sequence[Op] = (),
    *events: Event,
    asked: Sequence[str] = NODES,
    fs: str = "read write",
    **options: Any,
) -> Result:
    """Check 8 s in which each node gets a request of each function in ``fs`` every 200 ms."""
    ops = [nemesis(0, "phase", name="main"), *faults]
    for ms in range(10, 8000, 200):
        for node in asked:
            for f in fs.split():
                error, process = outcome(node, f, ms), len(ops)
                ops.append(Op(-1, ms * MS, process, "invoke", f, node=node))
                kind, took = (
                    ("ok", 5) if error is None else ("info", 150) if TIMEOUT in error else ("fail", 5)
                )
                ops.append(Op(-1, (ms + took) * MS, process, kind, f, node=node, error=error))
    ops.sort(key=lambda op: op.time)
    for index, op in enumerate(ops):
        op.index = index
    started: list[Event] = [(node, "started", {}, 0) for node in (*NODES, "n3")]
    return judge(Progress(), *started, *events, ops=ops, **{**OPTIONS, **options})


def found(*args: Any, **options: Any) -> set[str]:
    return set(types(check(*args, **options)))


CLUSTER, NODE = {"quorum-unavailable"}, {"node-unavailable"}
KILL = fault("kill", ["n2"])
PARTIAL = fault("partition", ["n2"], shape="partial", groups=[["n2"], ["n1"], ["n0"]])
DEAF = fault("partition", ["n2"], shape="one-way", groups=[["n2"], ["n0", "n1"]], direction="in")
ISOLATED = fault("partition", ["n2"], groups=[["n2"], ["n0", "n1"]])


def test_an_outage_that_ends_with_the_fault_is_reported_with_its_facts() -> None:
    (anomaly,) = check(failing(fs="write"), KILL).anomalies
    assert (anomaly.type, anomaly.data["requests"], anomaly.data["quorum"]) == (
        "quorum-unavailable",
        "writes",
        ["n0", "n1"],
    )
    assert (anomaly.data["since_ns"], anomaly.data["until_ns"]) == (1010 * MS, 5960 * MS)


def test_an_outage_within_the_allowance_is_a_recovery() -> None:
    assert found(failing(until=2000), KILL) == set()
    assert found(failing(until=2400), KILL) == CLUSTER


def test_elections_that_keep_failing_get_three_allowances() -> None:
    terms: list[Event] = [
        ("n0", "role", {"role": "candidate", "term": n}, 800 + 300 * n) for n in range(1, 17)
    ]
    assert found(failing(until=4000), KILL, *terms) == set()
    assert found(failing(until=4400), KILL, *terms) == CLUSTER


@pytest.mark.parametrize("fs", ["read write", "generate"])
def test_silence_without_any_fault_is_an_outage(fs: str) -> None:
    assert found(failing(fs=fs, until=9000), fs=fs, may_fail=0) == CLUSTER
    assert found(failing(fs=fs, until=1500), fs=fs, may_fail=0) == set()


@pytest.mark.parametrize(
    "family", ["kill", "pause", "link", "disk", "clock", "resource", "step", "of-a-user"]
)
def test_a_node_under_any_fault_does_not_count_for_the_quorum(family: str) -> None:
    assert found(failing(), fault(family, ["n2"]), leads("n0")) == CLUSTER
    assert found(failing(), [*KILL, *fault(family, ["n1"], 1001)], leads("n0")) == set()


def test_a_fault_without_targets_disturbs_all_nodes_and_a_request_none() -> None:
    assert found(failing(), fault("of-a-user", [])) == set()
    assert found(failing(), fault("request", NODES)) == CLUSTER


def test_a_system_that_tolerates_no_failure_need_not_serve_under_one() -> None:
    assert found(failing(), KILL, may_fail=0) == set()


def test_a_node_that_is_down_by_the_trace_does_not_count() -> None:
    down: list[Event] = [("n1", "killed", {}, 1000), ("n1", "started", {}, 6000)]
    assert found(failing(), KILL, *down) == set()


def test_two_partitions_may_leave_no_connected_quorum() -> None:
    second = fault("partition", ["n0"], 1001, groups=[["n0"], ["n1"]])
    assert found(failing(), ISOLATED, leads("n0")) == CLUSTER
    assert found(failing(), [*ISOLATED, *second], leads("n0")) == set()


def test_a_half_connected_outsider_excuses_only_a_system_that_opts_out() -> None:
    assert found(failing(), DEAF, leads("n2")) == CLUSTER
    assert found(failing(), DEAF, leads("n2"), half_connected=False) == set()
    assert found(failing(), ISOLATED, leads("n2"), half_connected=False) == CLUSTER


def test_a_half_connected_leader_need_not_reach_each_node() -> None:
    assert found(failing(["n1"]), PARTIAL, leads("n2")) == set()
    assert found(failing(["n1"]), PARTIAL, leads("n0")) == NODE


def test_a_degraded_leader_may_stay_in_office() -> None:
    assert found(failing(), fault("disk", ["n2"]), leads("n2")) == set()


def test_each_fault_on_a_leader_starts_the_allowance_again() -> None:
    kills = [op for start in range(1000, 6000, 500) for op in fault("kill", ["n2"], start, start + 100)]
    assert found(failing(), kills, leads("n2")) == set()
    assert found(failing(), kills, leads("n0")) == CLUSTER


def test_a_byzantine_node_never_counts_again_and_must_be_tolerated() -> None:
    lie = fault("byzantine", ["n1"], 100, 200)
    assert found(failing(), lie, leader="", may_lie=1) == CLUSTER
    assert found(failing(), lie, leader="", may_lie=0) == set()
    assert found(failing(), [*lie, *KILL], leader="", may_lie=1) == set()


def test_the_quorum_is_that_of_the_configuration_in_force() -> None:
    first, table = uses("n0 n1 n2", 0, 0), [0, 0, 0, 1, 1]
    assert found(failing(), KILL, *first, may_fail=table) == CLUSTER
    assert found(failing(), KILL, *first, *uses("n0 n2", 5, 500), may_fail=table) == set()
    assert found(failing(), KILL, *first, *uses("n0 n2", 5, 500, "n0"), may_fail=table) == set()
    assert found(failing(), KILL, *first, *uses("n0 n1", 5, 500), may_fail=table) == CLUSTER


def test_a_backup_may_reject_requests_but_not_fall_silent() -> None:
    assert found(failing(["n1"], error=REJECTED), KILL) == set()
    assert found(failing(["n1"], error=REJECTED), KILL, leader="") == NODE
    assert found(failing(["n1"]), KILL) == NODE


def test_rejections_count_only_if_each_node_of_the_quorum_was_asked() -> None:
    assert found(failing(error=REJECTED), KILL) == CLUSTER
    assert found(failing(error=REJECTED), KILL, asked=["n1"]) == set()
    assert found(failing(error=REJECTED), KILL, asked=["n1"], answers=False) == CLUSTER


def with_rare_requests_to_n0(times_ms: Sequence[int], *events: Event, until: int = 6000) -> Result:
    """Check a run in which the backup n1 rejects many writes, and n0 the few that it gets."""
    requests = []
    for ms in times_ms:
        requests.append(Op(-1, ms * MS, 10_000 + ms, "invoke", "write", node="n0"))
        requests.append(Op(-1, (ms + 5) * MS, 10_000 + ms, "fail", "write", node="n0", error=REJECTED))
    outcome = failing(fs="write", until=until, error=REJECTED)
    return check(outcome, [*KILL, *requests], *events, asked=["n1"])


@pytest.mark.parametrize(
    ("times_ms", "expected"),
    [
        ([1500], set()),
        ([4000], set()),
        ([4000, 4010, 4020, 4070], set()),
        ([1100, 4000], set()),
        ([1600, 2200], CLUSTER),
        ([4000, 4600], CLUSTER),
    ],
    ids=["not overdue", "once", "one burst", "before its election", "throughout", "later"],
)
@pytest.mark.parametrize("roles", [[], [leads("n0")]], ids=["unknown leader", "known leader"])
def test_a_brief_rejection_by_a_leader_that_was_rarely_asked_is_no_outage(times_ms, roles, expected) -> None:
    assert set(types(with_rare_requests_to_n0(times_ms, *roles))) == expected


def test_one_overdue_request_at_each_node_suffices_if_none_of_them_led() -> None:
    assert set(types(with_rare_requests_to_n0([4000], leads("n2")))) == CLUSTER
    assert set(types(with_rare_requests_to_n0([1500], leads("n2")))) == set()


def test_a_client_that_fails_over_may_miss_the_node_that_reaches_a_half_connected_leader() -> None:
    rejected = failing(error=REJECTED)
    assert found(rejected, PARTIAL, leads("n2"), asked=["n1"], answers=False) == set()
    assert found(rejected, PARTIAL, leads("n2"), asked=["n0", "n1"], answers=False) == CLUSTER


def test_a_failed_precondition_is_service() -> None:
    assert found(failing(error=[22, "no match"]), KILL) == set()


@pytest.mark.parametrize(("code", "valid"), [(20, True), (22, True), (11, False), (13, False)])
@pytest.mark.parametrize("until", [6000, 8000])
def test_the_answer_to_a_retry_is_service_although_the_outcome_is_unknown(code, valid, until) -> None:
    result = check(failing(until=until, error=[code, TIMEOUT]))
    assert (result.verdict == "valid") == valid


def test_impatient_clients_prove_nothing_in_real_time() -> None:
    assert found(failing(), KILL, simulated=False) == set()


def test_the_quorum_may_wait_for_a_node_that_fetches_a_snapshot() -> None:
    pieces: list[Event] = [("n1", "receiving", {"pieces": n}, 1000 + 100 * n) for n in range(1, 50)]
    assert found(failing(), KILL, *pieces) == set()
    assert found(failing(), KILL, *pieces[:10]) == CLUSTER


def test_permanent_faults_demand_service_of_a_quorum_and_nothing_without_one() -> None:
    def stays(*nodes: str) -> list[Op]:
        return [nemesis(1000, "kill", fault=0, phase="start", targets=list(nodes), permanent=True)]

    assert check(failing(["n2"], until=9000), stays("n2")).verdict == "valid"
    assert found(failing(until=9000), stays("n2")) == CLUSTER
    assert check(failing(until=9000), stays("n2"), allowance_s=60).verdict == "unknown"
    assert check(failing(until=9000), stays("n1", "n2")).verdict == "valid"


def test_rejections_under_permanent_faults_are_not_blamed_on_impatient_clients() -> None:
    lost = nemesis(0, "kill", fault=0, phase="start", targets=["n1", "n2"], permanent=True)
    result = check(lambda *_: REJECTED, [lost, *fault("pause", ["n0"], 100, 200)])
    assert result.verdict == "unknown"
    assert "permanent faults" in result.why


def test_the_allowance_has_no_floor_in_simulation() -> None:
    assert allowance_s(0.01, simulated=True) == pytest.approx(0.04)
    assert allowance_s(0.01, simulated=False) == allowance_s(None, simulated=True) == 5


def test_a_backup_is_not_blamed_for_the_silence_of_the_nodes_that_its_client_asks_next() -> None:
    moved_on = f"rejected at first (11: not now), then {TIMEOUT}"
    assert found(failing(["n1"], until=9000), KILL) == {"dead-node"}
    assert found(failing(["n1"], until=9000, error=moved_on), KILL) == set()
    assert found(failing(error=moved_on), KILL) == CLUSTER


SHED = [11, "too many requests wait"]


@pytest.mark.parametrize("kind", ["read", "write"])  # rejected before, or after, the other kind is served
def test_load_shedding_is_no_outage_while_other_requests_are_served(kind: str) -> None:
    assert found(failing(fs=kind, error=SHED), asked=["n0"], asks_all=True) == CLUSTER
    assert (
        found(failing(fs=kind, error=SHED), asked=["n0"], asks_all=True, overload_error="too many") == set()
    )


def test_shedding_one_kind_of_request_for_long_is_an_outage() -> None:
    options: dict[str, Any] = {"asks_all": True, "overload_error": "too many"}
    options["asked"] = (*NODES, *NODES)  # 100 in a row by 4.4 s
    assert found(failing(fs="write", until=4400, error=SHED), **options) == set()
    assert found(failing(fs="write", until=6000, error=SHED), **options) == CLUSTER


def test_a_success_excuses_only_the_rejections_around_it() -> None:
    def outcome(node: str, f: str, ms: int) -> Any:
        return None if (f, ms) == ("read", 3010) else failing(error=SHED)(node, f, ms)

    assert found(outcome, overload_error="too many") == CLUSTER


def test_only_the_overload_error_is_excused() -> None:
    for error in (REJECTED, TIMEOUT):
        assert found(failing(fs="write", error=error), overload_error="too many") == CLUSTER


def test_a_cluster_or_node_that_sheds_every_request_is_unavailable() -> None:
    assert found(failing(error=SHED), overload_error="too many") == CLUSTER
    assert found(failing(["n1"], error=SHED), overload_error="too many", leader="") == NODE


def test_local_operations_do_not_excuse_load_shedding() -> None:
    shed = failing(fs="write", error=SHED)
    assert found(shed, overload_error="too many", local_operations=["read"]) == CLUSTER
    assert found(shed, overload_error="too many", local_operations=["write"]) == set()


def test_an_excused_rejection_still_shows_that_a_node_is_alive() -> None:
    def outcome(node: str, f: str, ms: int) -> Any:
        return failing(["n1"], "write", error=SHED if ms % 400 == 10 else TIMEOUT)(node, f, ms)

    assert found(outcome, overload_error="too many") == set()


def test_the_explanation_says_when_the_grace_period_ended() -> None:
    (outage,) = check(failing(fs="write")).anomalies
    assert (outage.data["healthy_since_ns"], outage.data["allowance_ns"]) == (1010 * MS, 1000 * MS)
    assert mentions(outage.explanation, "1.010000 s", "1.000000 s", "at 2.010000 s")


@pytest.mark.parametrize("crashed", [[], ["n1"]])
def test_a_node_that_crashed_by_itself_is_not_said_to_have_been_up(crashed: list[str]) -> None:
    panics: list[Event] = [(node, "panic", {"why": "bad table"}, 900) for node in crashed]
    (outage,) = check(failing(fs="write"), (), *panics).anomalies
    assert outage.data.get("down", []) == crashed
    assert ("been up" in outage.explanation) is not bool(crashed)


@pytest.mark.parametrize(("until_ms", "expected"), [(5000, CLUSTER), (2500, set())], ids=["stuck", "slow"])
def test_calls_that_name_no_node_prove_an_outage_that_a_later_fault_ends(until_ms, expected) -> None:
    kills = [*fault("kill", ["n2"], 1000, 2000), *fault("kill", ["n0"], 5000, 5100)]
    outcome = failing([None], until=until_ms)
    assert found(outcome, kills, asked=[None], may_fail=0, retries=False) == expected


@pytest.mark.parametrize(
    ("asked", "faults", "expected"), [("n3", KILL, set()), ("n3", [], CLUSTER), ("n1", KILL, CLUSTER)]
)
def test_a_spare_may_reject_a_request_that_then_times_out_at_a_dead_node(asked, faults, expected) -> None:
    outcome = failing([asked], error=f"{REJECTED_FIRST} (11: not now), then {TIMEOUT}")
    assert found(outcome, faults, asked=[asked], answers=False) == expected
