"""Compares the checkers with reference CRDTs: honest replicas are never accused, and certain errors are found."""

from __future__ import annotations

from typing import Any

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from checkers.history import MalformedHistoryError
from checkers.record import Record
from checkers.replicas.crdt import Crdt
from checkers.result import Anomaly
from tests.checkers.histories import History, excused, types
from tests.checkers.traces import Event, trace
from tests.sample_size import sized
from tests.text import mentions

NODES = 3

# what happens next: an update at a node, or one node hears of another's state
steps = st.lists(
    st.tuples(st.sampled_from(["add", "remove", "hear", "hear"]), st.integers(0, 2), st.integers(0, 2)),
    max_size=14,
)


class OrSet:
    """An observed-remove set with tags, as in the paper."""

    def __init__(self, name: int) -> None:
        self.name = name
        self.made = 0
        self.tags: dict[Any, set[tuple[int, int]]] = {}
        self.gone: set[tuple[int, int]] = set()

    def update(self, f: str, value: Any) -> None:
        tags = self.tags.setdefault(value, set())
        if f == "remove":
            self.gone |= tags
        else:
            self.made += 1
            tags.add((self.name, self.made))

    def hear(self, other: OrSet) -> None:
        self.gone |= other.gone
        for value, tags in other.tags.items():
            self.tags.setdefault(value, set()).update(tags)

    def value(self) -> list[Any]:
        return sorted(v for v, tags in self.tags.items() if tags - self.gone)


class Counter:
    def __init__(self, name: int) -> None:
        self.name = name
        self.sums: dict[int, int] = {}

    def update(self, f: str, value: int) -> None:
        self.sums[self.name] = self.sums.get(self.name, 0) + (value if f == "add" else -value)

    def hear(self, other: Counter) -> None:
        # a node's own sum is known best to itself: of others the one with more updates would do, here all are told
        self.sums = {n: other.sums.get(n, 0) if n != self.name else self.sums.get(n, 0) for n in range(NODES)}

    def value(self) -> int:
        return sum(self.sums.values())


def run(drawn: list[tuple[str, int, int]], made: type, names: dict[str, str]) -> tuple[History, list[Any]]:
    """Return a history of updates, and the replicas' values after each has received all from each other (twice)."""
    replicas = [made(n) for n in range(NODES)]
    h = History()
    for f, node, value in drawn:
        if f == "hear":
            replicas[node].hear(replicas[value])
            h.done(node, "read", result=replicas[node].value())
        else:
            replicas[node].update(f, value)
            h.done(node, names[f], value)
    h.phase("final")
    for _ in range(2):
        for one in replicas:
            for other in replicas:
                if one is not other:
                    one.hear(other)
    return h, [replica.value() for replica in replicas]


def judged(h: History, values: list[Any], kind: str) -> list[str]:
    for node, value in enumerate(values):
        h.invoke(node, "read")
        h.ok(node, "read", value)
    return types(h.judge(Crdt(), crdt=kind))


@settings(max_examples=sized(100, 300), deadline=None)
@given(steps)
def test_honest_or_sets_are_never_accused(drawn: list[tuple[str, int, int]]) -> None:
    h, values = run(drawn, OrSet, {"add": "add", "remove": "remove"})
    assert values[0] == values[1] == values[2]
    assert judged(h, values, "or-set") == []


@settings(max_examples=sized(65, 200), deadline=None)
@given(
    st.lists(st.tuples(st.sampled_from(["add", "remove"]), st.just(0), st.integers(0, 2)), max_size=10),
    st.data(),
)
def test_at_one_node_everything_is_certain(drawn: list[tuple[str, int, int]], data: Any) -> None:
    h, values = run(drawn, OrSet, {"add": "add", "remove": "remove"})
    shown = data.draw(st.lists(st.integers(0, 2), unique=True).map(sorted))
    found = judged(h, [shown], "or-set")
    assert (found == []) == (shown == values[0])
    added = {v for f, _, v in drawn if f == "add"}
    expected = {"missing-update"} if set(values[0]) - set(shown) else set()
    expected |= {"resurrected-element"} if added & set(shown) - set(values[0]) else set()
    expected |= {"phantom-element"} if set(shown) - added else set()
    assert set(found) == expected


@settings(max_examples=sized(65, 200), deadline=None)
@given(steps, st.integers(-3, 3))
def test_counters_add_up(drawn: list[tuple[str, int, int]], off: int) -> None:
    h, values = run(
        [d for d in drawn if d[0] != "hear"], Counter, {"add": "increment", "remove": "decrement"}
    )
    expected = ["counter-overshoot"] if off > 0 else ["counter-undershoot"] if off < 0 else []
    assert judged(h, [values[0] + off], "pn-counter") == expected


def final(kind: str, value: Any, *updates: tuple[Any, ...], **options: Any) -> list[str]:
    """Return the anomalies after updates (f, value, completion's type, completion's value, node), in this order."""
    h = History()
    for f, what, *rest in updates:
        outcome, done, node = [*rest, *(["ok", None, "n0"][len(rest) :])]
        process = len(h.ops)
        h.invoke(process, f, what, node=node)
        if outcome != "open":
            h.op(process, outcome, f, done, node=node)
    h.phase("final")
    h.invoke(0, "read", node="n0")
    h.ok(0, "read", value, node="n0")
    return types(h.judge(Crdt(), crdt=kind, **options))


@pytest.mark.parametrize("outcome", ["info", "open", "fail"])
def test_what_is_unknown_may_count_and_what_failed_does_not(outcome: str) -> None:
    updates = [("increment", 2), ("increment", 5, outcome)]
    assert final("g-counter", 2, *updates) == []
    assert final("g-counter", 7, *updates) == ([] if outcome != "fail" else ["counter-overshoot"])
    assert final("g-counter", 4, *updates) == ["counter-overshoot"]  # half of the unknown one
    assert final("g-counter", 1, *updates) == ["counter-undershoot"]
    assert final("g-set", [1, 2], ("add", 1), ("add", 2, outcome)) == (
        [] if outcome != "fail" else ["phantom-element"]
    )


def test_a_remove_elsewhere_takes_what_it_had_seen() -> None:
    """The only add of 1, at n0; a read at n1 shows it; n1 removes it."""
    for shown, found in (([1], ["resurrected-element"]), ([], [])):
        h = History()
        h.done(9, "add", 2, node="n1")
        h.done(0, "add", 1)
        h.done(1, "read", result=shown)
        h.done(1, "remove", 1)
        h.phase("final")
        h.invoke(2, "read")
        h.ok(2, "read", [1, 2])
        assert types(h.judge(Crdt(), crdt="or-set")) == found


def test_nodes_that_show_the_same_in_another_order_are_told_of_at_once() -> None:
    h = History()
    for value in (1, 2, 3):
        h.done(0, "add", value)
    h.done(0, "read", result=[1, 2, 3])
    h.done(0, "remove", 3)
    h.phase("final")
    for process, value in enumerate(([1, 2, 3], [3, 2, 1])):
        h.invoke(process, "read")
        h.ok(process, "read", value)
    (found,) = h.judge(Crdt(), crdt="or-set").anomalies
    assert found.data["nodes"] == ["n0", "n1"]


def came_back(*more: Event) -> Anomaly:
    """Return the anomaly of an element that n0 added and n2 removed, but that is there in the end.

    ``more``: later events of the members.
    """
    h = History()
    h.done(0, "add", 7)
    h.done(2, "read", result=[7])
    h.done(2, "remove", 7)
    h.phase("final")
    h.invoke(1, "read")
    h.ok(1, "read", [7])
    events = trace(
        ("n0", "update", {"id": "n0:1", "f": "add", "value": 7}, 1),
        ("n1", "learned", {"id": "n0:1", "from": "n0"}, 2),
        ("n2", "learned", {"id": "n0:1", "from": "n0"}, 2),
        ("n2", "update", {"id": "n2:1", "f": "remove", "value": 7, "removes": ["n0:1"]}, 5),
        *more,
    )
    (found,) = Crdt().check(Record(h.ops, events, options={"crdt": "or-set"})).anomalies
    assert found.type == "resurrected-element"
    return found


def test_the_trace_tells_who_brought_a_removed_element_back() -> None:
    knows = ("n1", "learned", {"id": "n2:1", "from": "n2"}, 6)
    back = ("n1", "learned", {"id": "n0:1", "from": "n0"}, 900)
    early = came_back(
        knows,
        ("n1", "forgot", {"id": "n2:1"}, 300),
        back,
        ("n2", "learned", {"id": "n0:1", "from": "n1"}, 950),
    )
    assert mentions(early.explanation, "reappeared", "n2", "0.900000 s", "tombstone", "0.300000 s")
    assert early.trace_indexes == [0, 3, 5, 6]
    # an add that comes after its remove is no news to anybody who remembers that
    assert "How the element reappeared" not in came_back(knows, back).explanation


def test_the_trace_tells_who_was_never_told_of_a_remove() -> None:
    knows = ("n1", "learned", {"id": "n2:1", "from": "n2"}, 6)
    never = came_back(("n2", "forgot", {"id": "n2:1"}, 300))
    assert mentions(never.explanation, "still present", "n1", "never", "tombstones", "0.300000 s")
    assert never.trace_indexes == [3, 4]
    assert mentions(came_back().explanation, "n1", "never")
    assert "tombstones" not in came_back().explanation
    assert "still present" not in came_back(knows).explanation


def test_the_last_write_wins_by_timestamp() -> None:
    writes = [
        ("write", "a", "ok", {"timestamp": [5, "n0"]}),
        ("write", "b", "ok", {"timestamp": [5, "n1"]}, "n1"),
        ("write", "c", "ok", {"timestamp": [4, "n2"]}, "n2"),
    ]
    assert final("lww-register", "b", *writes) == []
    for value in ("a", "c", "d"):
        assert final("lww-register", value, *writes) == ["lww-wrong-winner"]
    assert final("lww-register", None, *writes) == ["missing-update"]
    assert final("lww-register", "e", *writes, ("write", "e", "info")) == []


def test_without_timestamps_the_last_write_wins_by_real_time() -> None:
    writes = [("write", "a"), ("write", "b", "ok", None, "n1")]  # ends at 1 ms, begins at 2 ms
    assert final("lww-register", "b", *writes) == []
    assert final("lww-register", "a", *writes) == ["lww-wrong-winner"]
    assert final("lww-register", "a", *writes, skew_ms=1) == []
    assert final("lww-register", None, ("write", "a", "info")) == []
    assert final("lww-register", "x", ("write", "a", "info")) == ["lww-wrong-winner"]


@pytest.mark.parametrize("outcome", ["ok", "info"])
def test_a_write_that_its_node_knew_never_wins_over_a_later_one(outcome: str) -> None:
    """This holds whatever the clocks show. A wall clock in place of a hybrid one breaks it."""
    first, second = {"timestamp": [9, "n0"]}, {"timestamp": [5, "n1"]}
    for seen, found in (("a", ["lost-update"]), (None, [])):
        h = History()
        h.invoke(0, "write", "a")
        h.op(0, "ok" if outcome == "ok" else "info", "write", first if outcome == "ok" else None, node="n0")
        h.invoke(1, "read")
        h.ok(1, "read", seen)
        h.done(1, "write", "b", second)
        h.phase("final")
        h.invoke(2, "read")
        h.ok(2, "read", "a")
        assert types(h.judge(Crdt(), crdt="lww-register")) == found


def test_concurrent_writes_of_a_multi_value_register_all_stay() -> None:
    clocks = [
        ("write", "a", "ok", {"clock": {"n0": 1}}),
        ("write", "b", "ok", {"clock": {"n1": 1}}, "n1"),
        ("write", "c", "ok", {"clock": {"n0": 1, "n2": 1}}, "n2"),
    ]
    assert final("mv-register", ["b", "c"], *clocks) == []
    assert final("mv-register", ["c"], *clocks) == ["missing-update"]
    assert final("mv-register", ["a", "b", "c"], *clocks) == ["superseded-value"]
    assert final("mv-register", ["b", "c", "d"], *clocks) == ["phantom-element"]


def test_without_clocks_a_multi_value_register_is_judged_where_it_is_certain() -> None:
    elsewhere = [("write", "a"), ("write", "b", "ok", None, "n1")]
    for value in (["b"], ["a", "b"]):  # whether n1 had seen a, nobody knows
        assert final("mv-register", value, *elsewhere) == []
    assert final("mv-register", ["a"], *elsewhere) == ["missing-update"]
    assert final("mv-register", ["a", "b"], ("write", "a"), ("write", "b")) == ["superseded-value"]


def test_the_functions_tell_the_type() -> None:
    for f, value, kind in (("add", [1], "g-set"), ("increment", 1, "pn-counter"), ("write", 1, None)):
        h = History()
        h.done(0, f, 1)
        h.phase("final")
        h.done(0, "read", result=value)
        result = h.judge(Crdt())
        assert result.coverage["type"] == kind
        assert result.verdict == ("valid" if kind else "unknown")


def test_what_cannot_be_judged_is_unknown() -> None:
    h = History()
    h.done(0, "add", 1)
    assert "no final phase" in h.judge(Crdt(), crdt="g-set").why
    h.phase("final")
    assert "no node" in h.judge(Crdt(), crdt="g-set").why
    h.done(0, "read", result=[1])
    assert h.judge(Crdt(), crdt="g-set").verdict == "valid"
    assert (
        h.judge(Crdt(), crdt="lww-register").why
        == "a lww-register does not support add (its updates are write)"
    )


@pytest.mark.parametrize(
    ("kind", "updates", "words"),
    [
        ("pn-counter", [("increment", "x")], "integer.*increment"),
        (
            "lww-register",
            [("write", n, "ok", {"timestamp": t}) for n, t in ((1, 1), (2, "x"))],
            "cannot compare",
        ),
        (
            "mv-register",
            [("write", n, "ok", {"clock": {"n0": "x"}}) for n in (1, 2)],
            "clock.*map",
        ),
    ],
)
def test_what_is_no_update_is_told(kind: str, updates: list[Any], words: str) -> None:
    with pytest.raises(MalformedHistoryError, match=words):
        final(kind, 1, *updates)


def test_an_unknown_type_is_refused() -> None:
    with pytest.raises(ValueError, match="option `crdt`: expected one of g-set"):
        Crdt().check(Record([], options={"crdt": "gset"}))


def test_a_register_that_nobody_wrote_has_its_initial_value() -> None:
    h = History()
    h.phase("final")
    h.done(0, "read", result=0)
    assert types(h.judge(Crdt(), crdt="lww-register")) == ["lww-wrong-winner"]
    assert h.judge(Crdt(), crdt="lww-register", initial=0).verdict == "valid"


@pytest.mark.parametrize(("loser", "verdict"), [("n0", "valid"), ("n1", "invalid")])
@pytest.mark.parametrize(
    ("crdt", "first", "second", "shown"),
    [
        ("or-set", ("add", 1), ("remove", 1), [1]),
        ("mv-register", ("write", 1), ("write", 2), [1, 2]),
        ("lww-register", ("write", 1), ("write", 2), 1),
    ],
)
def test_a_node_that_lost_its_disk_may_not_have_seen_its_earlier_updates(
    crdt: str, first: tuple[str, int], second: tuple[str, int], shown: Any, loser: str, verdict: str
) -> None:
    h = History()
    h.done(0, *first, node="n0")
    h.nemesis("disk", {"fault": 0, "phase": "start", "targets": [loser], "detail": {"shape": "lost"}})
    h.done(0, *second, node="n0")
    h.phase("final")
    h.done(0, "read", None, shown, node="n0")
    assert h.judge(Crdt(), crdt=crdt, skew_ms=1000).verdict == verdict


@pytest.mark.parametrize(("node", "at_ms", "found"), [("n0", 20, False), ("n1", 20, True), ("n0", 3, True)])
def test_a_node_may_go_back_only_across_a_fault_of_its_own_disk(node: str, at_ms: int, found: bool) -> None:
    h = History()
    for phase in ("start", "stop"):
        h.nemesis("disk", {"fault": 0, "phase": phase, "targets": [node]}, at_ms=at_ms)
    h.done(0, "add", 1, at_ms=10)
    h.done(0, "read", None, [], at_ms=30)
    h.phase("final")
    h.done(0, "read", None, [1])
    result = h.judge(Crdt(), crdt="g-set", monotonic_replicas=True)
    assert (types(result), excused(result)) == ((["vanished-update"], []) if found else ([], [(1, 2)]))


@pytest.mark.parametrize("removed", [False, True])
def test_the_time_of_an_update_is_called_its_invocation(removed: bool) -> None:
    h = History()
    h.done(0, "add", 1)
    if removed:
        h.done(0, "remove", 1)
    h.phase("final")
    h.done(0, "read", result=[1] * removed)
    (found,) = h.judge(Crdt(), crdt="or-set").anomalies
    assert "invoked at" in found.explanation
