"""Members forget removes in the end, unless they have a reason to remember."""

from __future__ import annotations

import pytest

from checkers.history import NEMESIS, Op
from checkers.replicas.tombstones import Tombstones
from tests.checkers.histories import types
from tests.checkers.replicas.fault_ops import ops
from tests.checkers.traces import MS, Event, judge

NODES = ["n0", "n1"]
STARTED: list[Event] = [(node, "started", {}, 0) for node in NODES]
LATER: list[Event] = [("n0", "update", {"id": "n0/a:3", "f": "add", "value": 8}, 300)]


def removed(node: str = "n0", at_ms: int = 200) -> Event:
    return (node, "update", {"id": "n0/a:2", "f": "remove", "value": 7, "removes": ["n0/a:1"]}, at_ms)


def found(*events: Event, fault_ms: int = 1000) -> list[str]:
    history = ops(("partition", ["n1"], 500, fault_ms), end=20_000)
    return types(judge(Tombstones(), *STARTED, *events, ops=history, nodes=NODES))


@pytest.mark.parametrize(("earlier", "expected"), [(LATER, ["kept-tombstone"]), ([], [])])
def test_the_probe_neither_hides_a_tombstone_nor_makes_it_due(earlier, expected) -> None:
    history = ops(("partition", ["n1"], 500, 1000), end=20_000)
    history.append(Op(len(history), 20_002 * MS, NEMESIS, "info", "probe"))
    probed: Event = ("n0", "update", {"id": "n0/a:9", "f": "add", "value": 9}, 20_001)
    result = judge(Tombstones(), *STARTED, removed(), *earlier, probed, ops=history, nodes=NODES)
    assert types(result) == expected


def test_a_record_that_nobody_needs_is_told() -> None:
    assert found(removed(), *LATER) == ["kept-tombstone"]
    assert found(removed(), *LATER, ("n0", "forgot", {"id": "n0/a:2"}, 15_000)) == []


@pytest.mark.parametrize(
    "events",
    [
        [removed()],  # the last update of its origin
        [removed(), *LATER, ("n1", "killed", {}, 5000)],  # n1 may have the element when it comes back
        [removed(), *LATER, ("n1", "started", {}, 12_000)],
        [
            removed(),
            *LATER,
            ("n1", "learned", {"id": "n0/a:3", "from": "n0"}, 15_000),
        ],  # there was still news
        [
            removed(),
            *LATER,
            ("n0", "killed", {}, 400),
            ("n0", "started", {}, 500),
        ],  # it may not have it any more
    ],
)
def test_who_has_to_remember(events: list[Event]) -> None:
    assert found(*events) == []


def test_members_have_time_after_the_last_fault() -> None:
    assert found(removed(), *LATER, fault_ms=11_000) == []


def test_an_update_may_get_the_name_of_a_remove_that_a_power_loss_took() -> None:
    again: Event = ("n0", "update", {"id": "n0/a:2", "f": "add", "value": 9}, 250)
    heard: Event = ("n1", "learned", {"id": "n0/a:2", "from": "n0"}, 260)
    rest: Event = ("n1", "learned", {"id": "n0/a:3", "from": "n0"}, 310)
    restart: list[Event] = [("n0", "power_lost", {}, 210), ("n0", "started", {}, 220)]
    assert found(removed(), *restart, again, heard, *LATER, rest) == []
