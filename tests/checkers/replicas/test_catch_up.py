"""Every running member catches up with the others, or the one that does not is named."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any

import pytest

from checkers.replicas.catch_up import CatchUp
from checkers.result import NOT_CHECKED
from tests.checkers.histories import types
from tests.checkers.replicas.fault_ops import ops
from tests.checkers.traces import Event, judge
from tests.text import mentions

STARTED: list[Event] = [(node, "started", {}, 0) for node in ("n0", "n1", "n2")]
CUT = ops(("partition", ["n2"], 1000, 20_000))


def at(node: str, index: int, at_ms: int, kind: str = "apply") -> Event:
    return (node, kind, {"index": index}, at_ms)


AHEAD = [at("n0", 900, 5000), at("n1", 900, 5001)]


def found(*events: Event, **options: Any) -> list[str]:
    history = options.pop("history", CUT)
    return types(judge(CatchUp(), *STARTED, *events, ops=history, **options))


def test_who_stands_behind_the_others_is_named() -> None:
    result = judge(CatchUp(), *STARTED, at("n2", 54, 900), *AHEAD, ops=CUT)
    assert mentions(result.why, "n2", "54", "n0", "900", "20.000000 s", "60.000000 s", "no fault")
    assert result.anomalies[0].data == {
        "member": "n2",
        "kind": "apply",
        "position": 54,
        "ahead": "n0",
        "ahead_position": 900,
        "since_ns": 20 * 10**9,
        "until_ns": 60 * 10**9,
    }


@pytest.mark.parametrize(
    "events",
    [
        [*AHEAD, at("n2", 900, 21_000)],  # it caught up
        [*AHEAD, *(at("n2", 10 * n, 20_000 + 900 * n) for n in range(1, 44))],  # it has much to catch up with
        [*AHEAD, ("n2", "killed", {}, 10_000)],  # it does not run
        [*AHEAD, ("n2", "member", {"member": "n2", "state": "left"}, 10_000), ("n2", "killed", {}, 60_001)],
        [*AHEAD, ("n2", "killed", {}, 9000), ("n2", "started", {}, 55_000), ("n2", "role", {}, 55_001)],
        [("n2", "lying", {}, 500), *AHEAD],
        [at("n0", 900, 55_000)],  # the others have not been there for long
        AHEAD,  # it said nothing at all
    ],
)
def test_who_is_not_left_behind(events: list[Event]) -> None:
    assert found(*events) == []


def test_a_member_that_restarts_has_to_come_back_to_where_the_others_are() -> None:
    restart: list[Event] = [
        ("n2", "killed", {}, 9000),
        ("n2", "started", {}, 19_000),
        ("n2", "role", {}, 19_001),
    ]
    assert found(*AHEAD, at("n2", 900, 5002), *restart) == ["left-behind"]
    assert found(*AHEAD, at("n2", 900, 5002), *restart, at("n2", 900, 20_100)) == []


@pytest.mark.parametrize("kind", ["commit", "decide"])
def test_each_measure_of_progress_counts(kind: str) -> None:
    assert found(at("n2", 54, 900, kind), at("n0", 900, 4000, kind)) == ["left-behind"]


def test_a_state_from_another_spares_the_decisions_that_led_there() -> None:
    decided = [at("n2", 54, 900, "decide"), at("n0", 900, 4000, "decide")]
    assert found(*decided, *AHEAD, at("n2", 900, 5002)) == []


def test_a_gossiping_member_has_as_many_updates_as_the_others() -> None:
    def status(node: str, updates: int, at_ms: int) -> Event:
        return (node, "status", {"updates": updates, "behind": 0}, at_ms)

    assert found(status("n2", 4, 900), status("n0", 7, 2000)) == ["left-behind"]
    assert found(status("n2", 4, 900), status("n0", 7, 2000), status("n2", 7, 21_000)) == []


def test_a_run_that_ends_soon_is_not_judged() -> None:
    result = judge(CatchUp(), *STARTED, at("n2", 54, 900), *AHEAD, ops=ops(("pause", ["n2"], 1000, 55_000)))
    assert (result.verdict, result.reason) == ("valid", NOT_CHECKED)
    assert mentions(result.why, "10.000000 s", "last fault")


def test_what_was_lost_with_a_disk_is_nothing_to_catch_up_with() -> None:
    lost: list[Event] = [("n0", "killed", {}, 9000), ("n0", "started", {}, 9500), at("n0", 30, 9600)]
    history = ops(("disk", ["n0"], 1000, 20_000))
    alone = [at("n0", 210, 5000), at("n1", 30, 5100), at("n2", 30, 5200)]
    assert found(*alone, *lost, history=history) == []
    assert found(*alone, *lost, at("n1", 40, 21_000), history=history) == ["left-behind"]
    assert found(*alone, *lost, at("n1", 40, 55_000), history=history) == []


def test_a_snapshot_that_arrives_in_pieces_is_a_step() -> None:
    def receiving(numbers: Iterable[int]) -> list[Event]:
        return [("n2", "receiving", {"pieces": n}, 21_000 + 1000 * i) for i, n in enumerate(numbers)]

    behind = [at("n2", 54, 900), *AHEAD]
    assert found(*behind, *receiving(range(1, 39))) == []
    assert found(*behind, *receiving(range(1, 20))) == ["left-behind"]
    assert found(*behind, *receiving([1, 2] * 19)) == ["left-behind"]


def test_growing_memory_is_no_step() -> None:
    growing: list[Event] = [("n2", "usage", {"data_bytes": 1000 * s}, 1000 * s) for s in range(21, 60)]
    assert found(at("n2", 54, 900), *AHEAD, *growing) == ["left-behind"]


def test_a_stall_counts_although_it_ends_before_the_run() -> None:
    assert found(at("n2", 54, 900), *AHEAD, at("n2", 900, 29_000)) == []
    assert found(at("n2", 54, 900), *AHEAD, at("n2", 900, 31_000)) == ["left-behind"]
    assert found(at("n2", 54, 900), *AHEAD, at("n2", 900, 31_000), allowance_s=12) == []


def test_a_quorum_must_catch_up_while_another_node_is_down() -> None:
    stuck = [at("n2", 54, 900), *AHEAD]
    options = {"nodes": ("n0", "n1", "n2"), "may_fail": 1}
    assert found(*stuck, history=ops(("kill", ["n1"], 6000, 59_000)), **options) == ["left-behind"]
    assert found(*stuck, history=ops(("kill", ["n0", "n1"], 6000, 59_000)), **options) == []
    assert found(*stuck, history=ops(("link", ["n2"], 6000, 59_000)), **options) == []


def test_who_is_no_member_has_nothing_to_catch_up_with() -> None:
    two = {"index": 7, "voters": ["n0", "n1"], "learners": []}
    assert found(*AHEAD, at("n2", 54, 900)) == ["left-behind"]
    assert found(*AHEAD, at("n2", 54, 900), ("n0", "members", two, 5002)) == []
    assert found(*AHEAD, at("n2", 54, 900), ("n0", "members", {**two, "learners": ["n2"]}, 5002)) == [
        "left-behind"
    ]


@pytest.mark.parametrize(("height", "anomalies"), [(901, []), (900, ["left-behind"])])
def test_a_restarted_node_has_the_heights_before_the_one_that_it_starts_at(
    height: int, anomalies: list[str]
) -> None:
    restart: list[Event] = [
        ("n2", "killed", {}, 9000),
        ("n2", "started", {"height": height}, 19_000),
        ("n2", "role", {}, 19_001),
    ]
    assert found(*AHEAD, at("n2", 900, 5002), *restart) == anomalies


def test_a_removed_node_need_not_catch_up_with_one_that_was_removed_earlier() -> None:
    old = {"index": 6, "voters": ["n1", "n2"], "learners": []}
    members = [(node, "members", old, 800) for node in ("n0", "n1", "n2")]
    removal = ("n1", "members", {"index": 7, "voters": ["n1"], "learners": []}, 850)
    assert found(*members, *AHEAD, at("n2", 54, 900)) == ["left-behind"]
    assert found(*members, removal, *AHEAD, at("n2", 54, 900)) == []


def test_a_node_with_a_damaged_state_must_catch_up_but_makes_no_quorum() -> None:
    stuck = [("n2", "started", {"damaged": True}, 800), at("n2", 54, 900), *AHEAD]
    options = {"nodes": ("n0", "n1", "n2"), "may_fail": 1}
    one_down = ops(("kill", ["n1"], 6000, 59_000))
    assert found(*stuck, **options) == ["left-behind"]
    assert found(*stuck, history=one_down, **options) == []
    assert found(*stuck, ("n2", "snapshot", {}, 850), history=one_down, **options) == ["left-behind"]


@pytest.mark.parametrize(("log_after", "expected"), [(900, ["left-behind"]), (901, [])])
def test_a_damaged_node_makes_a_quorum_with_one_that_needs_no_snapshot(log_after, expected) -> None:
    started = [
        ("n0", "started", {"last_index": 0, "last_term": 0}, 700),
        ("n2", "started", {"damaged": True, "log_after": [log_after, 1]}, 800),
    ]
    one_down = ops(("kill", ["n1"], 6000, 59_000))
    options = {"nodes": ("n0", "n1", "n2"), "may_fail": 1}
    assert found(*started, at("n2", 54, 900), *AHEAD, history=one_down, **options) == expected


@pytest.mark.parametrize("kind", ["decide", "apply", "commit"])
@pytest.mark.parametrize(("last_index", "expected"), [(900, []), (899, ["left-behind"])])
def test_a_snapshot_moves_a_node_to_its_last_entry(kind, last_index, expected) -> None:
    before = [at("n2", 54, 900, kind), at("n0", 900, 5000, kind), at("n1", 900, 5001, kind)]
    assert found(*before, ("n2", "snapshot", {"last_index": last_index}, 21_000)) == expected


def test_installing_one_snapshot_again_and_again_is_no_progress() -> None:
    loop: list[Event] = [("n2", "snapshot", {"last_index": 100}, ms) for ms in range(21_000, 60_000, 1000)]
    assert found(*AHEAD, *loop) == ["left-behind"]


def test_a_snapshot_of_earlier_entries_does_not_move_a_node_back() -> None:
    assert found(*AHEAD, at("n2", 900, 21_000), ("n2", "snapshot", {"last_index": 100}, 22_000)) == []
