"""What is started comes to work."""

from __future__ import annotations

from typing import Any

import pytest

from checkers.history import Op
from checkers.liveness.startup import Startup
from tests.checkers.histories import History, types
from tests.checkers.traces import Event, judge

NODES = ["n0", "n1"]


def started(node: str, at_ms: int) -> Event:
    return (node, "started", {}, at_ms)


def panic(node: str, at_ms: int) -> Event:
    return (node, "panic", {"why": "the log is torn"}, at_ms)


def role(node: str, at_ms: int) -> Event:
    return (node, "role", {"role": "follower", "term": 1}, at_ms)


def ops(
    *faults: tuple[int, int | None], end: int = 20_000, answer: tuple[str, int] | None = None
) -> list[Op]:
    h = History()
    for number, (start, stop) in enumerate(faults):
        h.nemesis("pause", {"fault": number, "phase": "start", "targets": []}, at_ms=start)
        if stop is not None:
            h.nemesis("pause", {"fault": number, "phase": "stop", "targets": []}, at_ms=stop)
    h.invoke(1, "read", at_ms=end if answer is None else answer[1])
    if answer is not None:
        h.ok(1, "read", 1, node=answer[0], at_ms=answer[1])
        h.invoke(1, "read", at_ms=end)
    return h.ops


STUCK = [started("n0", 0), role("n0", 5), started("n1", 10)]


@pytest.mark.parametrize(
    ("shown", "found"),
    [
        ([], ["stuck-startup"]),
        ([("n1", "clock", {}, 50)], ["stuck-startup"]),
        ([("n1", "decide", {"index": 1, "value": 1}, 50)], []),
        ([("n1", "killed", {}, 50)], []),
    ],
)
def test_any_event_of_its_own_shows_that_a_node_works(shown: list[Event], found: list[str]) -> None:
    assert types(judge(Startup(), *STUCK, *shown, ops=ops())) == found


def test_an_answer_shows_it_as_well_if_it_came_in_this_life() -> None:
    assert types(judge(Startup(), *STUCK, ops=ops(answer=("n1", 50)))) == []
    assert types(judge(Startup(), *STUCK, ops=ops(answer=("n0", 50)))) == ["stuck-startup"]
    assert types(judge(Startup(), *STUCK, started("n1", 60), ops=ops(answer=("n1", 50)))) == ["stuck-startup"]


def test_time_under_faults_does_not_count() -> None:
    assert types(judge(Startup(), *STUCK, ops=ops((0, 11_000)))) == []
    assert types(judge(Startup(), *STUCK, ops=ops((0, 9_000)))) == ["stuck-startup"]
    assert types(judge(Startup(), *STUCK, ops=ops((0, None)))) == []
    assert types(judge(Startup(), *STUCK, ops=ops(end=5000))) == []
    assert types(judge(Startup(), *STUCK, ops=ops(end=5000), startup_s=3)) == ["stuck-startup"]


def test_a_node_must_come_back_even_if_it_may_panic() -> None:
    def found(*events: Event, **options: Any) -> list[str]:
        return types(judge(Startup(), started("n0", 0), *events, panics_by_design=True, **options))

    assert found(panic("n0", 5)) == ["panic"]
    assert found(panic("n0", 5), started("n0", 9), role("n0", 10)) == []
    assert found(panic("n0", 5), ops=ops((1, None))) == []  # what is not healed may start it again


def test_a_start_that_failed_counts_only_if_the_node_stays_down() -> None:
    failed = ("n0", "panic", {"why": "did not respond to init", "failed_start": True}, 5)
    assert types(judge(Startup(), failed)) == ["panic"]
    assert types(judge(Startup(), failed, started("n0", 9), role("n0", 10))) == []


@pytest.mark.parametrize(
    ("joining", "family", "stop_ms", "found"),
    [
        (True, "partition", 15, []),
        (False, "partition", 15, ["panic"]),
        (True, "partition", 9, ["panic"]),
        (True, "membership", 15, ["panic"]),
    ],
)
def test_a_new_node_may_exit_if_a_fault_hinders_its_joining(joining, family, stop_ms, found) -> None:
    h = History()
    h.nemesis(family, {"fault": 0, "phase": "start", "targets": ["n3"]}, at_ms=5)
    h.nemesis(family, {"fault": 0, "phase": "stop", "targets": ["n3"]}, at_ms=stop_ms)
    exited = ("n3", "panic", {"why": "no peers", "joining": joining}, 20)
    assert types(judge(Startup(), started("n3", 10), exited, ops=h.ops)) == found


@pytest.mark.parametrize(("since_ms", "is_excused"), [(15, True), (25, False)])
def test_a_fault_may_hinder_joining_while_it_is_being_injected(since_ms, is_excused) -> None:
    h = History()
    h.nemesis(
        "partition", {"fault": 0, "phase": "start", "targets": ["n3"], "since": since_ms * 10**6}, at_ms=30
    )
    h.nemesis("partition", {"fault": 0, "phase": "stop", "targets": ["n3"]}, at_ms=40)
    exited = ("n3", "panic", {"why": "no peers", "joining": True}, 20)
    assert (types(judge(Startup(), started("n3", 10), exited, ops=h.ops)) == []) == is_excused


def test_who_never_started() -> None:
    events = [started("n0", 0), role("n0", 5)]
    result = judge(Startup(), *events, ops=ops(), nodes=NODES)
    assert [a.data for a in result.anomalies] == [{"node": "n1"}]
    assert types(judge(Startup(), *events, ops=ops(answer=("n1", 50)), nodes=NODES)) == []
    assert types(judge(Startup(), *events, ops=ops(), nodes=NODES, byzantine=["n1"])) == []
    assert types(judge(Startup(), *events, ops=ops(end=900), nodes=NODES)) == []


def test_without_a_start_unknown() -> None:
    assert judge(Startup(), role("n0", 5)).verdict == "unknown"


def test_a_spare_has_nothing_to_do() -> None:
    def members(*voters: str) -> Event:
        return ("n1", "members", {"index": 0, "voters": list(voters), "learners": []}, 11)

    assert types(judge(Startup(), *STUCK, members(*NODES), ops=ops(), nodes=NODES)) == ["stuck-startup"]
    assert types(judge(Startup(), *STUCK, members(), ops=ops(), nodes=NODES)) == []


def test_a_member_that_was_removed_has_nothing_to_do() -> None:
    def members(node: str, index: int, *voters: str) -> Event:
        return (node, "members", {"index": index, "voters": list(voters), "learners": []}, 11)

    before = [started("n2", 10), role("n2", 10)]
    before += [members(node, 1, "n0", "n1", "n2") for node in ("n0", "n1", "n2")]
    removed = [members(node, 5, "n0", "n2") for node in ("n0", "n2")]
    assert types(judge(Startup(), *STUCK, *before, ops=ops())) == ["stuck-startup"]
    assert types(judge(Startup(), *STUCK, *before, *removed, ops=ops())) == []
    # one of two voters is no majority: that change was never decided
    assert types(judge(Startup(), *STUCK, *before, removed[0], ops=ops())) == ["stuck-startup"]
