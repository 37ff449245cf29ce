"""Progress after heals: gates, the end of the run, and nodes and keys that stay dead."""

from __future__ import annotations

from typing import Any

import pytest

from checkers.liveness.availability import Availability
from checkers.liveness.outages import SHED_MAX
from checkers.liveness.progress import ASKED_MIN, SHOWN_MAX, Progress
from checkers.record import Record
from tests.checkers.histories import History, types
from tests.checkers.liveness.test_availability import STEADY, run


@pytest.mark.parametrize(("first", "verdict"), [(2500, "valid"), (2501, "invalid")])
def test_the_gate(first: int, verdict: str) -> None:
    h = run([*STEADY, first])
    assert h.judge(Progress()).verdict == "valid"
    result = h.judge(Progress(), max_recovery_s=0.5)
    assert result.verdict == verdict
    assert types(result) == (["slow-recovery"] if verdict == "invalid" else [])


def test_a_fault_in_force_excuses_the_wait() -> None:
    h = run([*STEADY, 3900])
    assert types(h.judge(Progress(), max_recovery_s=1)) == ["slow-recovery"]
    for at, what in ((2100, "start"), (3890, "stop")):
        h.nemesis("pause", {"fault": 1, "phase": what, "targets": ["n1"]}, at_ms=at)
    h.ops.sort(key=lambda op: op.time)
    assert types(h.judge(Progress(), max_recovery_s=1)) == []


def test_the_quiet_period_is_no_time_to_recover_in() -> None:
    """Nobody asks between the main phase and the final reads, however long the system may take to agree."""
    h = History()
    h.done(1, "read", result=1, at_ms=10)
    h.nemesis("kill", {"fault": 0, "phase": "start", "targets": ["n1"]}, at_ms=100)
    h.nemesis("kill", {"fault": 0, "phase": "stop", "targets": ["n1"]}, at_ms=1000)
    h.invoke(1, "read", at_ms=1100)
    h.op(1, "fail", "read", at_ms=1400)
    h.phase("final", at_ms=12_000)
    h.invoke(1, "read", at_ms=12_100)
    h.ok(1, "read", 1, at_ms=12_200)
    result = h.judge(Progress(), max_recovery_s=0.6)
    assert (result.verdict, result.coverage["first_ok_ms"]) == ("valid", {"0": 600})
    assert types(h.judge(Progress(), max_recovery_s=0.5)) == ["slow-recovery"]
    (row,) = h.judge(Availability()).coverage["faults"]
    assert row["first_ok_ms"] == 600


def test_progress_after_the_last_heal() -> None:
    assert types(run(STEADY).judge(Progress())) == ["no-progress-after-heal"]
    assert types(run([*STEADY, 2001]).judge(Progress())) == []


def test_a_few_of_many_unanswered_operations_are_listed() -> None:
    h = run(STEADY)
    heal = next(op.index for op in h.ops if op.process == "nemesis" and op.value.get("phase") == "stop")
    for n in range(30):
        h.invoke(9, "write", n)
        h.op(9, "fail", "write", n)
    (anomaly,) = h.judge(Progress()).anomalies
    after = [op.index for op in h.ops if op.type == "invoke" and op.index > heal]
    assert len(after) == 31
    assert anomaly.op_indexes == [heal, *after[:SHOWN_MAX]]
    assert f"none of the {len(after)} operations" in anomaly.explanation


def test_nothing_asked_after_the_heal_is_unknown() -> None:
    h = History()
    h.done(0, "write", 1)
    for what in ("start", "stop"):
        h.nemesis("kill", {"fault": 0, "phase": what, "targets": ["n0"]})
    assert h.judge(Progress()).verdict == "unknown"
    h.done(0, "write", 2)
    assert h.judge(Progress()).verdict == "valid"


def asked(times: int, *, since_ms: int = 3100, **where: Any) -> History:
    """Return a heal at 1 s after which n0 and key x answer, but requests for something else get no answer."""
    h = History()
    for at, what in ((500, "start"), (1000, "stop")):
        h.nemesis("kill", {"fault": 0, "phase": what, "targets": ["n1"]}, at_ms=at)
    h.done(0, "read", 1, key="x", at_ms=since_ms)
    for _ in range(times):
        h.invoke(1, "read", **{"key": "x", "node": "n1", **where})
        h.op(1, "fail", "read", error=1)
    return h


@pytest.mark.parametrize(
    ("where", "kind"), [({}, "dead-node"), ({"node": "n0", "key": "y"}, "dead-key"), ({"key": "y"}, "both")]
)
def test_who_stays_dead(where: dict[str, Any], kind: str) -> None:
    expected = ["dead-key", "dead-node"] if kind == "both" else [kind]
    assert types(asked(ASKED_MIN, **where).judge(Progress())) == expected
    assert types(asked(ASKED_MIN - 1, **where).judge(Progress())) == []


def test_a_node_that_refuses_everything_says_nothing_of_a_key() -> None:
    h = asked(0)
    for _ in range(ASKED_MIN):
        h.invoke(1, "read", key="y", node="n1")
        h.op(1, "fail", "read", error=[11, "n1 was removed from the cluster"])
    assert types(h.judge(Progress())) == []
    h.invoke(1, "read", key="x", node="n1")
    h.ok(1, "read", 1, node="n1")
    assert types(h.judge(Progress())) == ["dead-key"]


@pytest.mark.parametrize(
    ("times", "verdict"),
    [(ASKED_MIN - 1, "valid"), (ASKED_MIN, "unknown"), (SHED_MAX - 1, "unknown"), (SHED_MAX, "invalid")],
)
def test_only_persistent_load_shedding_makes_a_key_dead(times: int, verdict: str) -> None:
    h = asked(0)
    h.invoke(1, "read", key="x", node="n1")
    h.ok(1, "read", 1, node="n1")
    for _ in range(times):
        h.invoke(1, "read", key="y", node="n1")
        h.op(1, "fail", "read", error=[11, "too many requests wait"])
    assert types(h.judge(Progress(), overload_error="queue is full")) == ["dead-key"] * (times >= ASKED_MIN)
    assert h.judge(Progress(), overload_error="too many requests", asks_all=True).verdict == verdict


def test_a_node_that_sheds_load_is_not_dead() -> None:
    h = asked(0)
    for _ in range(ASKED_MIN):
        h.invoke(1, "read", node="n1")
        h.op(1, "fail", "read", error="queue is full")
    assert types(h.judge(Progress())) == ["dead-node"]
    assert h.judge(Progress(), overload_error="queue is full").verdict == "valid"


@pytest.mark.parametrize(("served", "found"), [("write", []), ("read", ["dead-key"])])
def test_nor_does_one_that_refuses_all_reads(served: str, found: list[str]) -> None:
    h = asked(0)
    h.invoke(1, served, 1, key="x", node="n1", at_ms=3100)
    h.ok(1, served, 1, node="n1")
    for key in "x" + "y" * ASKED_MIN:
        h.invoke(1, "read", key=key, node="n1")
        h.op(1, "fail", "read", error=[11, "a backup serves no reads"])
    assert types(h.judge(Progress())) == found


def test_nor_does_one_that_served_only_just_after_the_heal() -> None:
    h = asked(0, since_ms=1100)
    h.invoke(1, "read", key="x", node="n1")
    h.ok(1, "read", 1, node="n1")
    h.done(0, "read", 1, key="x", at_ms=3100)
    for _ in range(ASKED_MIN):
        h.invoke(1, "read", key="y", node="n1")
        h.op(1, "fail", "read", error=[11, "n1 was removed from the cluster"])
    assert types(h.judge(Progress())) == []


def test_what_was_asked_too_soon_after_the_heal_is_no_sign_of_death() -> None:
    assert types(asked(9, since_ms=1090).judge(Progress())) == []
    assert types(asked(9, since_ms=1090).judge(Progress(), max_recovery_s=0.1)) == ["dead-node"]
    assert types(asked(9, since_ms=1090).judge(Progress(), max_recovery_s=0.1, asks_all=True)) == []


def test_an_answer_from_a_node_that_was_not_asked_is_a_sign_of_life() -> None:
    h = asked(ASKED_MIN)
    h.invoke(2, "read", key="x", node="n0")
    h.ok(2, "read", 1, node="n1")
    assert types(h.judge(Progress())) == []


def test_a_heal_begins_the_count_anew() -> None:
    h = asked(ASKED_MIN)
    for what in ("start", "stop"):
        h.nemesis("pause", {"fault": 1, "phase": what, "targets": ["n1"]})
    h.done(0, "read", 1, key="x")
    assert types(h.judge(Progress())) == []


def test_the_dead_are_told_with_their_operations() -> None:
    h = asked(7)
    (anomaly,) = h.judge(Progress()).anomalies
    assert anomaly.op_indexes == [1, *range(4, 4 + 2 * SHOWN_MAX, 2)]
    assert anomaly.explanation == (
        "the last fault was healed at 1.000000 s. After a grace period of 2.000000 s, clients invoked 7 "
        "operations on node n1. None had succeeded by 3.115000 s, although operations on other nodes had "
        "succeeded"
    )
    assert anomaly.data == {"node": "n1"}


def test_an_end_before_the_bound_is_unknown() -> None:
    result = run(STEADY, end=2500).judge(Progress(), max_recovery_s=1)
    assert result.verdict == "unknown"
    assert "before the recovery limit" in result.why


@pytest.mark.parametrize("value", [-1, "2", True])
def test_an_option_that_is_no_number_is_refused(value: Any) -> None:
    with pytest.raises(ValueError, match="option max_recovery_s: expected a number"):
        Progress().check(Record([], options={"max_recovery_s": value}))


@pytest.mark.parametrize(("gives_up_ms", "found"), [(50, []), (500, ["dead-node"])])
def test_those_who_ask_all_at_once_and_give_up_soon_saw_nobody_dead(
    gives_up_ms: int, found: list[str]
) -> None:
    h = History()
    h.done(0, "read", None, 1, at_ms=0)
    for process in (1, 2, 3):
        h.invoke(process, "read", node="n1", at_ms=3000)
    h.done(0, "read", None, 1)
    for process in (1, 2, 3):
        h.op(process, "info", "read", error="no answer in time", at_ms=3000 + gives_up_ms)
    assert types(h.judge(Progress())) == found


@pytest.mark.parametrize(
    ("gives_up_ms", "error", "verdict"),
    [
        (50, "no answer in time", "unknown"),
        (500, "no answer in time", "invalid"),
        (50, [11, "no leader"], "invalid"),
    ],
)
def test_impatient_clients_saw_no_standstill(gives_up_ms: int, error: Any, verdict: str) -> None:
    h = History()
    h.nemesis("kill", {"fault": 0, "phase": "start", "targets": []}, at_ms=0)
    h.nemesis("kill", {"fault": 0, "phase": "stop", "targets": []}, at_ms=1000)
    for at in range(1000, 5000, 1000):
        h.invoke(0, "read", at_ms=at)
        h.op(0, "info", "read", error=error, at_ms=at + gives_up_ms)
    assert h.judge(Progress()).verdict == verdict


@pytest.mark.parametrize(("others", "found"), [(8, ["dead-node"]), (60, [])])
def test_where_hardly_anything_succeeds_a_few_failures_are_no_death(others: int, found: list[str]) -> None:
    h = asked(ASKED_MIN + 1)
    for _ in range(others):
        h.invoke(2, "read", key="x", node="n0")
        h.op(2, "fail", "read", error=1)
    assert types(h.judge(Progress())) == found


def healed(before: int = 40, *, heal_ms: int = 3000) -> History:
    """Return a history with so many answers in the two seconds before a fault, which is healed at 3 s."""
    h = History()
    h.phase("main", at_ms=0)
    for n in range(before):
        h.done(0, "write", n, at_ms=2000 * n // before)
    h.nemesis("kill", {"fault": 0, "phase": "start", "targets": ["n1"]}, at_ms=2000)
    h.nemesis("kill", {"fault": 0, "phase": "stop", "targets": ["n1"]}, at_ms=heal_ms)
    return h


def unserved(h: History, times: int, since_ms: int, *, each_ms: int = 1000, error: Any = None) -> None:
    for n in range(times):
        h.invoke(0, "write", n, at_ms=since_ms + n * each_ms)
        h.op(0, "info", "write", n, error=error, at_ms=since_ms + (n + 1) * each_ms)


@pytest.mark.parametrize("final", [True, False])
def test_an_answer_right_after_the_heal_and_then_never_again(final: bool) -> None:
    h = healed()
    h.done(0, "write", 1, at_ms=3500)
    if final:
        h.phase("final", at_ms=9000)
    unserved(h, 3, 10_000)
    (anomaly,) = h.judge(Progress()).anomalies
    assert anomaly.type == "no-progress-after-heal"
    assert anomaly.explanation == (
        "the last fault was healed at 3.000000 s; none of the 3 operations invoked after 5.000000 s had "
        "succeeded by 13.000000 s"
    )
    h.done(0, "write", 1)
    assert types(h.judge(Progress())) == ([] if final else ["slow-after-heal"])


@pytest.mark.parametrize(
    ("times", "each_ms", "error", "options"),
    [
        (2, 2000, None, {}),  # asked twice only
        (3, 300, None, {}),  # for less than the time of a recovery
        (3, 1000, None, {"patience_s": 7}),
        (50, 50, "timeout", {}),  # clients that hardly wait
        (3, 1000, [20, "no such key"], {}),  # an answer
    ],
)
def test_what_does_not_show_that_all_service_has_ended(
    times: int, each_ms: int, error: Any, options: dict[str, Any]
) -> None:
    h = healed()
    h.done(0, "write", 1, at_ms=3500)
    h.phase("final", at_ms=9000)
    for n in range(times):
        h.invoke(0, "write", n, at_ms=10_000 + n * each_ms)
        h.op(0, "fail" if error else "info", "write", n, error=error, at_ms=10_000 + (n + 1) * each_ms)
    assert types(h.judge(Progress(), **options)) == []


def test_a_tenth_of_the_earlier_rate_is_asked_for() -> None:
    def served(times: int) -> list[str]:
        h = healed()  # 20 a second
        for n in range(10):
            if n < times:
                h.invoke(0, "write", n, at_ms=5000 + n * 400)
                h.ok(0, "write", n, at_ms=5399 + n * 400)
            else:
                unserved(h, 1, 5000 + n * 400, each_ms=399)
        return types(h.judge(Progress()))

    assert (served(7), served(8)) == (["slow-after-heal"], [])


@pytest.mark.parametrize(
    ("sent_ms", "error", "options", "slow"),
    [
        (2500, "timeout", {"answers": False, "retries": False}, False),
        (2500, "timeout", {"answers": True, "retries": True}, False),  # clients need sessions to retry
        (2500, "timeout", {"answers": False, "retries": True}, True),  # a retry should have succeeded
        (2500, [11, "busy"], {}, True),  # answered, so it was not lost
        (2500, "RuntimeError", {}, True),
        (2500, "stale timestamp", {}, True),
        (2500, "no response in time", {}, False),
        (2500, "timed out", {}, False),
        (3500, "timeout", {}, True),  # sent after the heal
        (2500, None, {}, False),  # never completed
        (3500, None, {}, True),
    ],
)
def test_waiting_for_a_lost_request_is_not_low_throughput(sent_ms, error, options, slow):
    h = healed()
    h.invoke(0, "write", 1, at_ms=sent_ms)
    h.done(1, "write", 2, at_ms=29_000)
    if error:
        h.op(0, "info", "write", 1, error=error, at_ms=30_000)
    h.ops.sort(key=lambda op: op.time)
    assert types(h.judge(Progress(), **options)) == (["slow-after-heal"] if slow else [])


def test_a_workload_that_slows_down_by_itself_is_no_slow_system() -> None:
    h = healed()
    for n in range(4):
        h.done(0, "write", n, at_ms=5000 + n * 5000)
    assert types(h.judge(Progress())) == []


def test_clients_that_are_turned_away_at_once_ask_for_the_earlier_share() -> None:
    def turned_away(times: int, error: Any) -> list[str]:
        h = healed()
        for n in range(times):
            h.invoke(0, "write", n, at_ms=5000 + n * 50)
            h.op(0, "fail", "write", n, error=error)
        h.done(0, "write", 0, at_ms=7900)
        return types(h.judge(Progress()))

    assert turned_away(56, [1, "connection refused"]) == ["slow-after-heal"]
    assert turned_away(40, [1, "connection refused"]) == []  # too few to tell
    assert turned_away(56, [22, "another value"]) == []


def test_a_fault_in_force_or_an_unknown_pace_accuses_nobody() -> None:
    for before, fault in ((19, False), (40, True)):
        h = healed(before)
        if fault:
            h.nemesis("pause", {"fault": 1, "phase": "start", "targets": ["n2"]}, at_ms=3100)
        h.done(0, "write", 1, at_ms=3500)
        h.done(0, "write", 1, at_ms=5500)
        unserved(h, 5, 6000)
        assert types(h.judge(Progress())) == []


@pytest.mark.parametrize(
    ("f", "value", "first", "code", "dead"),
    [
        ("grant", {"ttl_ms": 5000}, "info", 11, False),
        ("grant", {"ttl_ms": 5000}, "ok", 11, False),
        ("grant", {"ttl_ms": 5000}, "fail", 11, True),
        ("grant", {"ttl_ms": 500}, "info", 11, True),
        ("acquire", None, "info", 11, False),
        ("acquire", None, "fail", 11, True),
        ("acquire", None, "info", 1, True),
        ("renew", {"token": 1}, "ok", 11, False),
        ("renew", {"token": 1}, "ok", 1, True),
        ("write", 1, "info", 11, True),
    ],
)
def test_a_key_that_another_may_hold_is_not_dead(
    f: str, value: Any, first: Any, code: int, dead: bool
) -> None:
    h = History()
    h.invoke(0, f, value, key="x")
    h.op(0, first, f, value, key="x")
    for phase in ("start", "stop"):
        h.nemesis("kill", {"fault": 0, "phase": phase, "targets": ["n1"]})
    for at in range(3000, 4000, 200):
        h.done(1, "read", key="y", at_ms=at)
        h.invoke(1, f, value, key="x")
        h.op(1, "fail", f, key="x", error=[code, "no"])
    assert types(h.judge(Progress())) == (["dead-key"] if dead else [])


@pytest.mark.parametrize(("first", "found"), [("info", []), ("fail", ["slow-after-heal"])])
def test_an_office_that_a_lost_client_holds_is_no_slowness(first: Any, found: list[str]) -> None:
    h = History()
    for f in ("acquire", "release") * 20:
        h.done(0, f)
    h.nemesis("kill", {"fault": 0, "phase": "start", "targets": ["n1"]})
    h.invoke(0, "acquire")
    h.op(0, first, "acquire")
    h.nemesis("kill", {"fault": 0, "phase": "stop", "targets": ["n1"]})
    for at in range(3000, 9000, 50):
        h.invoke(1, "acquire", at_ms=at)
        h.op(1, "fail", "acquire", error=[11, "held"])
    h.phase("final")
    h.done(1, "acquire", key=-1)
    assert types(h.judge(Progress())) == found


@pytest.mark.parametrize(
    ("served", "verdict"), [((0, 5), "unknown"), ((28, 29), "valid"), (range(10), "valid")]
)
def test_a_few_successes_among_the_final_requests_show_no_recovery(served: Any, verdict: str) -> None:
    h = History()
    h.phase("final")
    for n in range(30):
        h.invoke(0, "read")
        h.op(0, "ok" if n in served else "fail", "read")
    assert h.judge(Progress()).verdict == verdict


@pytest.mark.parametrize(("shedding", "verdict"), [(True, "unknown"), (False, "invalid")])
def test_a_key_that_times_out_during_load_shedding_never_passes(shedding: bool, verdict: str) -> None:
    h = asked(0)
    for _ in range(ASKED_MIN):
        h.invoke(1, "read", key="y")
        if shedding:
            h.invoke(2, "read", key="x")
            h.op(2, "fail", "read", error=[11, "too many requests wait"])
        h.op(1, "fail", "read", error="no response in time")
    result = h.judge(Progress(), overload_error="too many requests", asks_all=True)
    assert result.verdict == verdict
    assert "on key y" in result.why
