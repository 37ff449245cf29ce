"""One log: what replicas decided, against a brute-force look at everything that they decided."""

from __future__ import annotations

from typing import Any

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from checkers.history import MalformedHistoryError, Op
from checkers.record import Record
from checkers.replicas import agreement
from checkers.replicas.agreement import Agreement
from checkers.replicas.replica_logs import FORGET_EVERY
from tests.checkers.histories import types
from tests.checkers.traces import Event, judge, trace
from tests.sample_size import sized
from tests.text import mentions

NODES = ["n0", "n1", "n2"]


def decide(node: str, index: int, value: Any, **more: Any) -> Event:
    return (node, "decide", {"index": index, "value": value, **more})


def deliver(node: str, value: Any) -> Event:
    return (node, "deliver", {"value": value})


def append(node: str, at: int, *ids: str, term: int = 1) -> Event:
    return (node, "append", {"index": at, "entries": [[term, i] for i in ids]})


def commit(node: str, at: int) -> Event:
    return (node, "commit", {"index": at, "term": 1, "entry_term": 1})


# --- brute force -------------------------------------------------------------------------------------------


def forms(decisions: list[tuple[int, int, int]]) -> set[str]:
    """Return the anomalies of (node, index, value), in order, by comparing each with all before it."""
    wrong = set()
    for i, (node, index, value) in enumerate(decisions):
        before = decisions[:i]
        own = [d for d in before if d[0] == node]
        if own and index > max(d[1] for d in own) + 1:
            wrong.add("gap")
        if any(d[1] != index and d[2] == value for d in before):
            wrong.add("duplicate")
        if any(d[1] == index and d[2] != value for d in before):
            wrong.add("differs")
    return wrong


@settings(max_examples=sized(60, 600), deadline=None)
@given(
    st.lists(st.tuples(st.integers(0, 2), st.integers(1, 3), st.integers(0, 2)), max_size=7), st.booleans()
)
def test_against_brute_force(decisions: list[tuple[int, int, int]], listed: bool) -> None:
    options = {"nodes": NODES} if listed else {}
    result = judge(Agreement(), *(decide(f"n{n}", i, v) for n, i, v in decisions), **options)
    found = {"differs" if t in ("disagreement", "redecided") else t for t in types(result)}
    assert found == forms(decisions)
    met = {i for _, i, _ in decisions if len({n for n, j, _ in decisions if j == i}) > 1}
    assert (result.verdict == "unknown") == (not found and not met)


def sequences_differ(deliveries: list[tuple[int, int]]) -> bool:
    of = {n: [v for m, v in deliveries if m == n] for n, _ in deliveries}
    return any(a[: len(b)] != b[: len(a)] for a in of.values() for b in of.values())


def crossed(deliveries: list[tuple[int, int]]) -> bool:
    """Return whether a node has two values in an order that another node cannot reach any more."""
    of = {n: [v for m, v in deliveries if m == n] for n, _ in deliveries}
    return any(
        a.index(x) < a.index(y) and y in b and (x not in b or b.index(y) < b.index(x))
        for a in of.values()
        for b in of.values()
        for x in a
        for y in a
        if x != y
    )


@settings(max_examples=sized(60, 600), deadline=None)
@given(st.lists(st.tuples(st.integers(0, 1), st.integers(0, 3)), max_size=8, unique=True))
def test_deliveries_against_brute_force(deliveries: list[tuple[int, int]]) -> None:
    result = judge(Agreement(), *(deliver(f"n{n}", v) for n, v in deliveries), nodes=NODES[:2])
    found = set(types(result))
    assert bool(found & {"prefix", "order"}) == sequences_differ(deliveries)
    if "order" in found:
        assert crossed(deliveries)


# --- examples ----------------------------------------------------------------------------------------------


def test_of_two_orders_the_later_word_decides() -> None:
    events = [deliver("n1", "a"), deliver("n1", "c"), deliver("n0", "a"), deliver("n0", "b")]
    assert types(judge(Agreement(), *events)) == ["prefix"]
    assert types(judge(Agreement(), *events, deliver("n0", "c"))) == ["order"]


def test_an_empty_entry_comes_any_number_of_times_and_nobody_proposes_it() -> None:
    events: list[Event] = [("n0", "propose", {"value": "a"})]
    events += [decide(n, i, "" if i != 2 else "a") for i in (1, 2, 3) for n in NODES]
    assert judge(Agreement(), *events).verdict == "valid"


@pytest.mark.parametrize("option", ["repeats", "gaps"])
def test_what_a_protocol_may_do_is_an_option(option: str) -> None:
    events = {
        "repeats": [decide("n0", 1, "a"), decide("n1", 1, "a"), decide("n0", 2, "a")],
        "gaps": [decide("n0", 1, "a"), decide("n1", 1, "a"), decide("n0", 3, "b"), decide("n0", 2, "c")],
    }[option]
    assert judge(Agreement(), *events).verdict == "invalid"
    assert judge(Agreement(), *events, **{option: True}).verdict == "valid"


def test_a_traitor_is_not_listened_to_and_cannot_be_the_second_witness() -> None:
    events = [decide("n0", 1, "a"), decide("n1", 1, "b")]
    assert types(judge(Agreement(), *events)) == ["disagreement"]
    result = judge(Agreement(), *events, byzantine=["n1"])
    assert result.verdict == "unknown"
    assert mentions(result.why, "two", "index")
    assert result.coverage["byzantine"] == ["n1"]


@pytest.mark.parametrize(
    ("proposer", "byzantine", "found"),
    [
        (None, [], ["unproposed"]),
        (None, ["n2"], []),
        ("n2", ["n2"], []),
        ("n1", ["n2"], ["unproposed"]),
    ],
)
def test_validity_where_the_proposer_is_known_to_be_correct(
    proposer: str | None, byzantine: list[str], found: list[str]
) -> None:
    more = {"proposer": proposer} if proposer is not None else {}
    proposed: Event = ("n0", "propose", {"value": "a"})
    events = [proposed, *(decide(n, 1, "b", **more) for n in NODES[:2])]
    assert types(judge(Agreement(), *events, byzantine=byzantine)) == found


def test_a_proposal_that_is_told_late_is_one() -> None:
    events: list[Event] = [*(decide(n, 1, "a") for n in NODES), ("n0", "propose", {"value": "a"})]
    assert judge(Agreement(), *events).verdict == "valid"


def test_a_replicated_log_may_hold_a_request_twice() -> None:
    logs = [append(n, 1, "", "c1:1", "c1:1", "") for n in NODES]
    assert judge(Agreement(), *logs, commit("n0", 4), commit("n1", 4)).verdict == "valid"


def test_a_truncated_entry_was_never_decided() -> None:
    events = [append("n0", 1, "a", "b"), append("n1", 1, "a", "x"), ("n1", "truncate", {"after": 1})]
    events += [append("n1", 2, "b"), commit("n0", 2), commit("n1", 2)]
    assert judge(Agreement(), *events).verdict == "valid"


def test_a_log_that_a_disk_brought_back_is_not_guessed_at() -> None:
    """A power loss undid the truncation, so this trace does not tell which entry is at index 2."""
    events = [append("n0", 1, "a", "b"), append("n1", 1, "a", "x"), ("n1", "truncate", {"after": 1})]
    events += [append("n1", 2, "b", term=2), ("n1", "started", {"last_index": 2, "last_term": 1})]
    result = judge(Agreement(), *events, commit("n0", 2), commit("n1", 2))
    assert result.verdict == "unknown"
    assert result.coverage["entries_unknown"] == 2


def test_with_the_history_the_entries_are_operations() -> None:
    ops = [
        Op(0, 0, 1, "invoke", "write", 3, 17, node="n0"),
        Op(1, 9, 1, "ok", "write", 3, 17, node="n0"),
    ]
    logs = [append("n0", 1, "c1:1"), append("n1", 1, "")]
    (anomaly,) = judge(Agreement(), *logs, commit("n0", 1), commit("n1", 1), ops=ops).anomalies
    assert anomaly.op_indexes == [0, 1]
    assert anomaly.trace_indexes == [2, 3]
    assert "Request c1:1 is the write of 17 to key 3" in anomaly.explanation


def test_memory_follows_how_far_replicas_are_apart() -> None:
    online = Agreement({"nodes": NODES})
    events = trace(*(decide(node, i, f"v{i}") for i in range(1, 2001) for node in NODES))
    widest = 0
    for event in events:
        online.observe_trace(event)
        widest = max(widest, len(online._decided))
    assert online.verdict() == "valid"
    assert online.result().coverage["compared"] == 4000
    assert widest <= FORGET_EVERY


def test_a_repeated_value_is_noticed_for_as_long_as_is_said(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(agreement, "REMEMBERED", 10)
    for distance, found in ((9, ["duplicate"]), (12, [])):
        events = [decide("n0", i, f"v{i}") for i in range(1, distance + 1)]
        events += [decide("n1", distance, f"v{distance}"), decide("n0", distance + 1, "v1")]
        assert types(judge(Agreement(), *events)) == found


@pytest.mark.parametrize(
    ("event", "words"),
    [
        (("n0", "decide", {"index": 1}), "event 0.*n0.*value"),
        (("n0", "decide", {"value": 1}), "height.*n0.*integer"),
        (("n0", "append", {"index": 1, "entries": [3]}), "entry.*append.*n0"),
    ],
)
def test_an_event_that_is_none_is_told(event: Event, words: str) -> None:
    with pytest.raises(MalformedHistoryError, match=words):
        Agreement().check(Record([], trace(event)))


def test_what_a_log_has_decided_and_a_delivery_that_parts_from_it() -> None:
    """The log's node reports no value when it decides, but the explanation names it."""
    (anomaly,) = judge(Agreement(), append("n1", 1, "a"), commit("n1", 1), deliver("n0", "b")).anomalies
    assert anomaly.type == "prefix"
    assert "n1 delivered a (delivery number 1, at " in anomaly.explanation


@pytest.mark.parametrize(("again", "told"), [("c0:1", True), ("", False)])
def test_a_retried_request_is_traced_as_an_empty_entry(again: str, told: bool) -> None:
    result = judge(Agreement(), decide("n0", 1, "c0:1"), decide("n0", 2, again))
    assert ("duplicate" in types(result)) == told
    assert any('record "" as' in anomaly.explanation for anomaly in result.anomalies) == told


def test_after_a_disagreement_a_duplicate_is_not_blamed_on_the_trace() -> None:
    result = judge(Agreement(), decide("n0", 1, "c0:1"), decide("n1", 1, "c1:1"), decide("n0", 2, "c1:1"))
    duplicate = next(anomaly for anomaly in result.anomalies if anomaly.type == "duplicate")
    assert duplicate.data["kind"] == "decided-twice"
    assert "trace" not in duplicate.explanation


def decides(node: str, *indexes: int, kind: str = "decide") -> list[Event]:
    return [(node, kind, {"index": index, "value": f"v{index}"}) for index in indexes]


@pytest.mark.parametrize(
    ("installer", "last_index", "found"),
    [("n1", 4, []), ("n1", 5, []), ("n1", 3, ["gap"]), ("n2", 4, ["gap"])],
)
def test_a_snapshot_stands_for_the_entries_that_it_covers(installer, last_index, found) -> None:
    snapshot: Event = (installer, "snapshot", {"last_index": last_index})
    events = [*decides("n0", 1, 2, 3, 4, 5), *decides("n1", 1), snapshot, *decides("n1", 5)]
    assert types(judge(Agreement(), *events)) == found


def test_an_old_snapshot_does_not_move_a_node_back() -> None:
    snapshot: Event = ("n1", "snapshot", {"last_index": 1})
    assert (
        judge(
            Agreement(), *decides("n0", 1, 2, 3, 4), *decides("n1", 1, 2, 3), snapshot, *decides("n1", 4)
        ).verdict
        == "valid"
    )


@pytest.mark.parametrize(("last_index", "found"), [(3, []), (2, ["order"])])
def test_deliveries_continue_after_a_snapshot(last_index, found) -> None:
    snapshot: Event = ("n1", "snapshot", {"last_index": last_index})
    events = [*decides("n0", 1, 2, 3, 4, kind="deliver"), snapshot, *decides("n1", 4, kind="deliver")]
    assert types(judge(Agreement(), *events)) == found
