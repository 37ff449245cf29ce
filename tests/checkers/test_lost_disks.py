"""What goes with a lost disk is excused, and nothing else."""

from __future__ import annotations

import pytest

from checkers.collections.counters import PnCounter
from checkers.collections.sets import SetFull
from checkers.consistency.sessions import Sessions
from checkers.exemptions import exemptions
from checkers.lost_disks import checked, excused
from checkers.record import Record
from checkers.replicas.crdt import Crdt
from checkers.result import MOSTLY_EXCUSED, Result
from checkers.runs.well_formed import WellFormed
from tests.checkers.histories import History, types
from tests.checkers.traces import trace

LOSS = {"fault": 0, "phase": "start", "targets": ["n0"], "detail": {"shape": "lost"}}


@pytest.mark.parametrize(("heard", "found"), [(False, []), (True, ["lost"])])
def test_an_element_is_excused_that_only_the_lost_disk_had(heard: bool, found: list[str]) -> None:
    run = History()
    run.done(1, "add", "kept", at_ms=5)
    run.invoke(0, "add", "gone", at_ms=10)
    run.ok(0, "add", "gone", at_ms=12)
    run.done(0, "read", None, ["kept", "gone"], at_ms=14)
    run.nemesis("disk", LOSS, at_ms=20)
    run.phase("final", at_ms=30)
    for client in (0, 1):
        run.done(client, "read", None, ["kept"])
    events = trace(
        ("n1", "update", {"id": "n1:1", "f": "add", "value": "kept"}, 6),
        ("n0", "learned", {"id": "n1:1", "from": "n1"}, 7),
        ("n0", "update", {"id": "n0:1", "f": "add", "value": "gone"}, 11),
        *([("n1", "learned", {"id": "n0:1", "from": "n0"}, 15)] if heard else []),
        ("n0", "disk_lost", {"lost_bytes": 100}, 20),
    )
    record = excused(Record(run.ops, events))
    assert types(SetFull().check(Record(run.ops, events))) == ["lost"]
    assert types(SetFull().check(record)) == found
    assert WellFormed().check(record).verdict == "valid"
    assert [op.index for op in record.history] == [op.index for op in run.ops]


@pytest.mark.parametrize(("heard", "found"), [(False, []), (True, ["resurrected-element"])])
def test_a_remove_is_excused_that_found_nothing_but_a_lost_remove(heard: bool, found: list[str]) -> None:
    run = History()
    run.done(0, "add", "x", at_ms=5)
    run.done(0, "remove", "x", at_ms=10)
    run.invoke(2, "remove", "x", node="n0", at_ms=15)
    run.ok(2, "remove", "x", node="n0")  # which had nothing to remove any more, and made no update
    run.nemesis("disk", LOSS, at_ms=20)
    run.phase("final", at_ms=30)
    run.done(1, "read", None, ["x"])
    events = trace(
        ("n0", "update", {"id": "n0:1", "f": "add", "value": "x"}, 5),
        ("n1", "learned", {"id": "n0:1", "from": "n0"}, 6),
        ("n0", "update", {"id": "n0:2", "f": "remove", "value": "x", "removes": ["n0:1"]}, 10),
        *([("n1", "learned", {"id": "n0:2", "from": "n0"}, 17)] if heard else []),
        ("n0", "disk_lost", {"lost_bytes": 100}, 20),
    )
    assert types(Crdt().check(Record(run.ops, events))) == ["resurrected-element"]
    assert types(Crdt().check(excused(Record(run.ops, events)))) == found


def test_a_member_that_lost_its_disk_has_new_clients() -> None:
    run = History()
    run.done(0, "write", 1, key="x", at_ms=5)
    run.nemesis("disk", LOSS, at_ms=20)
    run.invoke(0, "read", key="x", at_ms=30)
    run.ok(0, "read", None, key="x")
    events = trace(
        ("n0", "update", {"id": "n0:1", "f": "write", "key": "x", "value": 1}, 5),
        ("n1", "learned", {"id": "n0:1", "from": "n0"}, 6),
        ("n0", "disk_lost", {"lost_bytes": 100}, 20),
    )
    assert types(Sessions().check(Record(run.ops, events))) == ["read-your-writes"]
    assert types(Sessions().check(excused(Record(run.ops, events)))) == []


@pytest.mark.parametrize(
    ("first", "second", "heard_ms", "count"),
    [
        ({}, {}, 6, 0),
        ({}, {}, 12, 1),  # the writes were concurrent, so the first may have won
        ({}, {"key": "y"}, 6, 1),
        ({"f": "assign"}, {"f": "assign"}, 6, 0),
        ({"f": "count"}, {"f": "count"}, 6, 1),
    ],
)
def test_a_write_is_not_lost_if_its_replacement_survives(first, second, heard_ms, count) -> None:
    run = History()
    run.done(0, "write", 1, key="x", at_ms=5)
    run.done(1, "write", 2, key=second.get("key", "x"), at_ms=10)
    run.nemesis("disk", {**LOSS, "targets": ["n0", "n1"]}, at_ms=20)
    events = [
        ("n0", "update", {"id": "n0:1", "f": "write", "key": "x", **first}, 5),
        ("n1", "learned", {"id": "n0:1"}, heard_ms),
        ("n1", "update", {"id": "n1:1", "f": "write", "key": "x", **second}, 10),
        ("n2", "learned", {"id": "n1:1"}, 15),
        ("n0", "disk_lost", {}, 20),
        ("n1", "disk_lost", {}, 20),
    ]
    record = excused(Record(run.ops, trace(*sorted(events, key=lambda event: event[-1]))))
    assert sum(one.count for one in record.excused) == count


def test_a_record_without_lost_disks_stays_as_it_is() -> None:
    run = History()
    run.done(0, "add", 1)
    record = Record(run.ops)
    assert excused(record) is record


@pytest.mark.parametrize(("first_acknowledged", "found"), [(False, []), (True, ["missing-update"])])
def test_an_id_that_a_power_loss_freed_is_excused_in_its_second_use_only(
    first_acknowledged: bool, found: list[str]
) -> None:
    run = History()
    run.invoke(2, "add", "torn", node="n0", at_ms=4)
    run.op(2, "ok" if first_acknowledged else "info", "add", "torn", node="n0", at_ms=6)
    run.invoke(0, "add", "gone", at_ms=10)
    run.ok(0, "add", "gone", at_ms=12)
    run.nemesis("disk", LOSS, at_ms=20)
    run.phase("final", at_ms=30)
    run.done(1, "read", None, [])
    events = trace(
        ("n0", "update", {"id": "n0:1", "f": "add", "value": "torn"}, 5),
        ("n0", "power_lost", {"lost_bytes": 50}, 7),
        ("n0", "update", {"id": "n0:1", "f": "add", "value": "gone"}, 11),
        ("n0", "disk_lost", {"lost_bytes": 100}, 20),
    )
    result = Crdt().check(excused(Record(run.ops, events)))
    assert types(result) == found
    assert all("gone" not in anomaly.explanation for anomaly in result.anomalies)


def anomalies_after_a_copy(*between) -> list[str]:
    """Check a run in which an element vanishes: n1 copies it at 15 ms, and its writer loses its disk at 20 ms."""
    run = History()
    run.done(1, "add", "kept", at_ms=5)
    run.invoke(0, "add", "gone", at_ms=10)
    run.ok(0, "add", "gone", at_ms=12)
    run.nemesis("disk", LOSS, at_ms=20)
    run.phase("final", at_ms=30)
    run.done(1, "read", None, ["kept"])
    events = trace(
        ("n0", "update", {"id": "n0:1", "f": "add", "value": "gone"}, 11),
        ("n1", "learned", {"id": "n0:1", "from": "n0"}, 15),
        *between,
        ("n0", "disk_lost", {"lost_bytes": 100}, 20),
    )
    return types(SetFull().check(excused(Record(run.ops, events))))


@pytest.mark.parametrize(
    ("kind", "data", "at_ms", "found"),
    [
        ("killed", {}, 15, []),
        ("killed", {}, 16, ["lost"]),
        ("power_lost", {"lost_bytes": 9}, 16, []),
        ("power_lost", {"lost_bytes": 0}, 16, ["lost"]),
    ],
)
def test_a_copy_does_not_count_that_a_crash_may_have_taken(kind, data, at_ms, found) -> None:
    assert anomalies_after_a_copy(("n1", kind, data, at_ms)) == found


@pytest.mark.parametrize(("durable_events", "found"), [(1, []), (2, ["lost"])])
def test_a_synced_copy_survives_a_power_loss(durable_events, found) -> None:
    synced = ("n1", "synced", {"events": durable_events}, 16)
    assert anomalies_after_a_copy(synced, ("n1", "power_lost", {"lost_bytes": 9}, 17)) == found


# --- nodes that stay away, without a trace of updates -------------------------------------------------------


def after_a_death(run: History, checker, final, **options) -> Result:
    """Check a run in which n2 dies at 30 s, and n0 finally returns ``final``."""
    run.permanent("kill", "n2", at_ms=30_000)
    run.phase("final", at_ms=40_000)
    run.done(0, "read", None, final)
    return checked(
        checker, excused(Record(run.ops, options={"eventual": True, "replication_s": 2, **options}))
    )


def added(at_ms: int, value: int = 5) -> History:
    run = History()
    run.done(0, "add", 1)
    run.done(2, "add", value, at_ms=at_ms)
    return run


@pytest.mark.parametrize(("checker", "final"), [(SetFull(), [1]), (Crdt(), [1]), (PnCounter(), 1)])
@pytest.mark.parametrize(
    ("at_ms", "options", "verdict"),
    [(28_100, {}, "valid"), (27_900, {}, "invalid"), (28_100, {"max_convergence_s": 1}, "invalid")],
)
def test_only_the_last_updates_of_a_dead_node_are_excused(checker, final, at_ms, options, verdict) -> None:
    result = after_a_death(added(at_ms), checker, final, **options)
    assert result.verdict == verdict
    assert [(one.count, one.total) for one in exemptions(result)] == [(1, 2)] * (verdict == "valid")


@pytest.mark.parametrize(("healed_ms", "verdict"), [(28_100, "valid"), (27_900, "invalid")])
def test_time_under_faults_is_no_time_to_replicate(healed_ms: int, verdict: str) -> None:
    run = added(1000)
    run.nemesis("partition", {"fault": 0, "phase": "start", "targets": ["n2"]}, at_ms=2000)
    run.nemesis("partition", {"fault": 0, "phase": "stop"}, at_ms=healed_ms)
    assert after_a_death(run, SetFull(), [1]).verdict == verdict


def test_the_death_of_another_node_leaves_time_to_replicate() -> None:
    run = added(1000)
    run.permanent("kill", "n3", at_ms=2000, number=0)
    assert types(after_a_death(run, SetFull(), [1])) == ["lost"]


@pytest.mark.parametrize(
    ("checker", "seen", "final", "anomaly"),
    [
        (SetFull(), [1, 5], [1], "lost"),
        (Crdt(), [1, 5], [1], "missing-update"),
        (PnCounter(), 6, 1, "impossible-value"),
    ],
)
@pytest.mark.parametrize(
    ("reader", "crashes", "found"), [(1, False, True), (1, True, False), (2, False, False)]
)
def test_a_late_update_must_stay_once_a_remaining_node_has_it(
    checker, seen, final, anomaly, reader, crashes, found
):
    run = added(29_000)
    run.done(reader, "read", None, seen)
    for phase in ("start", "stop") * crashes:
        run.nemesis("kill", {"fault": 0, "phase": phase, "targets": ["n1"]})
    assert types(after_a_death(run, checker, final)) == [anomaly] * found


def test_a_run_whose_updates_were_mostly_excused_is_unknown() -> None:
    run = added(29_000)
    run.done(2, "add", 6)
    assert after_a_death(run, SetFull(), [1]).reason == MOSTLY_EXCUSED


@pytest.mark.parametrize("is_wiped", [False, True])
@pytest.mark.parametrize(
    ("at_ms", "passed_ms", "found"),
    [(28_100, 0, []), (27_900, 0, ["lost"]), (1000, 28_100, []), (1000, 27_900, ["lost"])],
)
def test_a_trace_does_not_excuse_a_node_that_passed_nothing_on(is_wiped, at_ms, passed_ms, found) -> None:
    run = added(at_ms)
    events = [("n2", "update", {"id": "n2:1", "f": "add"}, 0), ("n0", "learned", {"id": "n2:1"}, passed_ms)]
    events.append(("n2", "update", {"id": "n2:2", "f": "add"}, at_ms))
    if is_wiped:
        run.nemesis("disk", {**LOSS, "targets": ["n2"]}, at_ms=30_000)
        events.append(("n2", "disk_lost", {}, 30_000))
    else:
        run.permanent("kill", "n2", at_ms=30_000)
    run.phase("final", at_ms=40_000)
    run.done(0, "read", None, [1])
    ordered = trace(*sorted(events, key=lambda event: event[-1]))
    record = Record(run.ops, ordered, options={"eventual": True, "replication_s": 2})
    assert types(SetFull().check(excused(record))) == found
