"""Progress after heals: gates, the end of the run, and nodes and keys that stay dead."""

from __future__ import annotations

from typing import Any

import pytest

from checkers.liveness.availability import Availability
from checkers.liveness.excuses import SHED_MAX
from checkers.liveness.outages import OVERDUE_MIN, SHOWN_MAX
from checkers.liveness.progress import Progress
from checkers.record import Record
from tests.checkers.histories import History, types
from tests.checkers.liveness.steady_clients import STEADY, run

TWO = {"allowance_s": 2}


def waiting_until(first: int) -> History:
    """Return a history in which a request waits from the heal at 2000 ms until just after the first success."""
    h = run([*STEADY, first])
    h.invoke(2, "write", 3, at_ms=2000)
    h.ok(2, "write", 3, at_ms=first + 1)
    h.ops.sort(key=lambda op: op.time)
    return h


@pytest.mark.parametrize(("first", "verdict"), [(2500, "valid"), (2501, "invalid")])
def test_the_gate(first: int, verdict: str) -> None:
    h = waiting_until(first)
    assert h.judge(Progress(), **TWO).verdict == "valid"
    result = h.judge(Progress(), max_recovery_s=0.5)
    assert result.verdict == verdict
    assert types(result) == (["slow-recovery"] if verdict == "invalid" else [])


def test_a_fault_in_force_excuses_the_wait() -> None:
    h = waiting_until(3900)
    assert types(h.judge(Progress(), max_recovery_s=1)) == ["slow-recovery"]
    for at, what in ((2100, "start"), (3890, "stop")):
        h.nemesis("pause", {"fault": 1, "phase": what, "targets": ["n1"]}, at_ms=at)
    h.ops.sort(key=lambda op: op.time)
    assert types(h.judge(Progress(), max_recovery_s=1)) == []


@pytest.mark.parametrize(("since_ms", "found"), [(2100, []), (3100, ["slow-recovery"])])
def test_a_fault_excuses_the_wait_while_it_is_being_injected(since_ms: int, found: list[str]) -> None:
    h = waiting_until(3900)
    h.nemesis(
        "kill", {"fault": 1, "phase": "start", "targets": ["n1"], "since": since_ms * 10**6}, at_ms=3800
    )
    h.nemesis("kill", {"fault": 1, "phase": "stop", "targets": ["n1"]}, at_ms=3890)
    h.ops.sort(key=lambda op: op.time)
    assert types(h.judge(Progress(), max_recovery_s=1)) == found


@pytest.mark.parametrize(
    ("requests", "is_slow"),
    [
        ([(900, "info", 1800), (1800, "ok", 1802)], False),  # the fault swallowed the first request
        ([(900, "info", 1800)], False),
        ([(1010, "fail", 1020), (1800, "ok", 1802)], False),
        ([(1010, "fail", 1020)], False),
        ([(900, "ok", 1800)], True),
        ([(1700, "ok", 2100)], True),
        ([(1010, "info", 1800), (1800, "ok", 1802)], True),
        ([(1400, "fail", 1401), (1800, "ok", 1802)], True),
        ([(1400, "fail", 1401)], True),
    ],
)
def test_only_time_with_requests_counts(requests: list[tuple[int, str, int]], is_slow: bool) -> None:
    h = run([10], start=800, stop=1000, end=20)
    for sent, ending, ended in requests:
        h.invoke(2, "write", 3, at_ms=sent)
        h.op(2, ending, "write", 3, at_ms=ended)
    h.ops.sort(key=lambda op: op.time)
    assert ("slow-recovery" in types(h.judge(Progress(), max_recovery_s=0.3))) is is_slow


def test_a_fault_that_began_before_anyone_asked_excuses_the_wait() -> None:
    h = run([10], start=800, stop=1000, end=20)
    h.nemesis("pause", {"fault": 1, "phase": "start", "targets": ["n1"]}, at_ms=1500)
    h.invoke(2, "write", 3, at_ms=1600)
    h.nemesis("pause", {"fault": 1, "phase": "stop", "targets": ["n1"]}, at_ms=2500)
    h.ok(2, "write", 3, at_ms=2510)
    assert types(h.judge(Progress(), max_recovery_s=0.3)) == []


def test_the_quiet_period_is_no_time_to_recover_in() -> None:
    """Nobody asks between the main phase and the final reads, however long the system may take to agree."""
    h = History()
    h.done(1, "read", result=1, at_ms=10)
    h.nemesis("kill", {"fault": 0, "phase": "start", "targets": ["n1"]}, at_ms=100)
    h.nemesis("kill", {"fault": 0, "phase": "stop", "targets": ["n1"]}, at_ms=1000)
    h.invoke(1, "read", at_ms=1100)
    h.op(1, "fail", "read", at_ms=1400)
    h.phase("final", at_ms=12_000)
    h.invoke(1, "read", at_ms=12_000)
    h.ok(1, "read", 1, at_ms=12_200)
    result = h.judge(Progress(), max_recovery_s=0.6)
    assert (result.verdict, result.coverage["first_ok_ms"]) == ("valid", {"0": 600})
    assert types(h.judge(Progress(), max_recovery_s=0.5)) == ["slow-recovery"]
    (row,) = h.judge(Availability()).coverage["faults"]
    assert row["first_ok_ms"] == 600


def test_progress_after_the_last_heal() -> None:
    assert run(STEADY).judge(Progress(), **TWO).verdict == "unknown"
    assert types(run(STEADY, end=4001).judge(Progress(), **TWO)) == ["no-progress-after-heal"]
    assert types(run([*STEADY, 2001]).judge(Progress(), **TWO)) == []


def test_a_few_of_many_unanswered_operations_are_listed() -> None:
    h = run(STEADY, end=4001)
    heal = next(op.index for op in h.ops if op.process == "nemesis" and op.value.get("phase") == "stop")
    for n in range(30):
        h.invoke(9, "write", n)
        h.op(9, "fail", "write", n)
    (anomaly,) = h.judge(Progress(), **TWO).anomalies
    after = [op.index for op in h.ops if op.type == "invoke" and op.index > heal]
    assert len(after) == 31
    assert anomaly.op_indexes == [heal, *after[:SHOWN_MAX]]
    assert anomaly.data["failed"] == len(after)


def test_nothing_asked_after_the_heal_is_unknown() -> None:
    h = History()
    h.done(0, "write", 1)
    for what in ("start", "stop"):
        h.nemesis("kill", {"fault": 0, "phase": what, "targets": ["n0"]})
    assert h.judge(Progress(), **TWO).verdict == "unknown"
    h.done(0, "write", 2)
    assert h.judge(Progress(), **TWO).verdict == "valid"


def asked(times: int, *, since_ms: int = 3100, **where: Any) -> History:
    """Return a heal at 1 s after which n0 and key x answer, but requests for something else get no answer."""
    h = History()
    for at, what in ((500, "start"), (1000, "stop")):
        h.nemesis("kill", {"fault": 0, "phase": what, "targets": ["n1"]}, at_ms=at)
    h.done(0, "read", 1, key="x", at_ms=since_ms)
    h.phase("final")
    for _ in range(times):
        h.invoke(1, "read", **{"key": "x", "node": "n1", **where})
        h.op(1, "fail", "read", error=1)
    return h


@pytest.mark.parametrize(
    ("where", "kind"),
    [({}, "dead-node"), ({"node": "n0", "key": "y"}, "dead-key"), ({"key": "y"}, "dead-node")],
)
def test_who_stays_dead(where: dict[str, Any], kind: str) -> None:
    assert types(asked(OVERDUE_MIN, **where).judge(Progress(), **TWO)) == [kind]
    assert types(asked(OVERDUE_MIN - 1, **where).judge(Progress(), **TWO)) == []


def test_a_node_that_refuses_everything_says_nothing_of_a_key() -> None:
    h = asked(0)
    for found in ([], ["dead-key"]):
        for _ in range(OVERDUE_MIN):
            h.invoke(1, "read", key="y", node="n1")
            h.op(1, "fail", "read", error=[11, "n1 was removed from the cluster"])
        assert types(h.judge(Progress(), **TWO)) == found
        h.invoke(1, "read", key="x", node="n1")
        h.ok(1, "read", 1, node="n1")


@pytest.mark.parametrize(
    ("times", "verdict"),
    [
        (OVERDUE_MIN - 1, "valid"),
        (OVERDUE_MIN, "unknown"),
        (SHED_MAX, "unknown"),
        (SHED_MAX + OVERDUE_MIN, "invalid"),
    ],
)
def test_only_persistent_load_shedding_makes_a_key_dead(times: int, verdict: str) -> None:
    h = asked(0)
    for _ in range(times):
        h.invoke(1, "read", key="x", node="n1")
        h.ok(1, "read", 1, node="n1")
        h.invoke(1, "read", key="y", node="n1")
        h.op(1, "fail", "read", error=[11, "too many requests wait"])
    assert types(h.judge(Progress(), **TWO, overload_error="queue is full")) == ["dead-key"] * (
        times >= OVERDUE_MIN
    )
    assert h.judge(Progress(), **TWO, overload_error="too many requests", asks_all=True).verdict == verdict


def test_a_node_that_sheds_load_is_not_dead() -> None:
    h = asked(0)
    for _ in range(OVERDUE_MIN):
        h.invoke(1, "read", node="n1")
        h.op(1, "fail", "read", error="queue is full")
    assert types(h.judge(Progress(), **TWO)) == ["dead-node"]
    assert h.judge(Progress(), **TWO, overload_error="queue is full").verdict == "valid"


@pytest.mark.parametrize(("served", "found"), [("write", []), ("read", ["dead-key"])])
def test_nor_does_one_that_refuses_all_reads(served: str, found: list[str]) -> None:
    h = asked(0)
    h.invoke(1, served, 1, key="x", node="n1")
    h.ok(1, served, 1, node="n1")
    for key in "x" + "y" * OVERDUE_MIN:
        h.invoke(1, "read", key=key, node="n1")
        h.op(1, "fail", "read", error=[11, "a backup serves no reads"])
    assert types(h.judge(Progress(), **TWO)) == found


def test_nor_does_one_that_served_only_just_after_the_heal() -> None:
    h = asked(0, since_ms=1010)
    h.invoke(1, "read", key="x", node="n1")
    h.ok(1, "read", 1, node="n1")
    h.done(0, "read", 1, key="x", at_ms=3100)
    for _ in range(OVERDUE_MIN):
        h.invoke(1, "read", key="y", node="n1")
        h.op(1, "fail", "read", error=[11, "n1 was removed from the cluster"])
    assert types(h.judge(Progress(), **TWO)) == []


def test_what_was_asked_too_soon_after_the_heal_is_no_sign_of_death() -> None:
    assert types(asked(9, since_ms=1090).judge(Progress(), **TWO)) == []
    assert types(asked(9, since_ms=1090).judge(Progress(), allowance_s=0.09)) == ["dead-node"]
    assert types(asked(9, since_ms=1090).judge(Progress(), allowance_s=0.09, asks_all=True)) == []


def test_an_answer_from_a_node_that_was_not_asked_is_a_sign_of_life() -> None:
    h = asked(OVERDUE_MIN)
    h.invoke(2, "read", key="x", node="n0")
    h.ok(2, "read", 1, node="n1")
    assert types(h.judge(Progress(), **TWO)) == []


def test_a_heal_begins_the_count_anew() -> None:
    h = asked(OVERDUE_MIN)
    for what in ("start", "stop"):
        h.nemesis("pause", {"fault": 1, "phase": what, "targets": ["n1"]})
    h.done(0, "read", 1, key="x")
    assert types(h.judge(Progress(), **TWO)) == []


def test_the_dead_are_told_with_their_operations() -> None:
    h = asked(7)
    (anomaly,) = h.judge(Progress(), **TWO).anomalies
    assert anomaly.op_indexes == [1, *range(5, 5 + 2 * SHOWN_MAX, 2)]
    assert (anomaly.data["node"], anomaly.data["failed"]) == ("n1", 7)


def test_an_end_before_the_bound_is_unknown() -> None:
    result = run(STEADY, end=2500).judge(Progress(), max_recovery_s=1)
    assert result.verdict == "unknown"
    assert "recovery limit" in result.why


@pytest.mark.parametrize("value", [-1, "2", True])
def test_an_option_that_is_no_number_is_refused(value: Any) -> None:
    with pytest.raises(ValueError, match="option max_recovery_s: expected a number"):
        Progress().check(Record([], options={"max_recovery_s": value}))


@pytest.mark.parametrize(
    ("rounds", "gives_up_ms", "found"), [(2, 50, []), (1, 500, []), (2, 500, ["dead-node"])]
)
def test_concurrent_or_impatient_requests_prove_nothing(
    rounds: int, gives_up_ms: int, found: list[str]
) -> None:
    h = History()
    h.done(0, "read", None, 1, at_ms=0)
    for at in range(3000, 3000 + 1000 * rounds, 1000):
        for process in (1, 2, 3):
            h.invoke(process + at, "read", node="n1", at_ms=at)
        h.done(0, "read", None, 1)
        for process in (1, 2, 3):
            h.op(process + at, "info", "read", error="no answer in time", at_ms=at + gives_up_ms)
    assert types(h.judge(Progress(), **TWO)) == found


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
    assert h.judge(Progress(), **TWO).verdict == verdict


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


@pytest.mark.parametrize(
    ("times", "each_ms", "error", "verdict"),
    [
        (5, 1000, None, "invalid"),
        (4, 1000, None, "unknown"),  # only two were sent after the allowance
        (5, 300, None, "unknown"),
        (2, 3000, None, "valid"),
        (5, 1000, [20, "no such key"], "valid"),
    ],
)
def test_an_answer_after_the_heal_and_then_never_again(
    times: int, each_ms: int, error: Any, verdict: str
) -> None:
    h = healed()
    h.done(0, "write", 1, at_ms=3500)
    h.phase("final", at_ms=9000)
    unserved(h, times, 10_000, each_ms=each_ms, error=error)
    result = h.judge(Progress(), **TWO)
    assert (result.verdict, types(result)) == (verdict, ["no-progress-after-heal"] * (verdict == "invalid"))


def test_a_tenth_of_the_earlier_rate_is_asked_for() -> None:
    def served(times: int) -> list[str]:
        h = healed()  # 20 a second
        for n in range(10):
            if n < times:
                h.invoke(0, "write", n, at_ms=5000 + n * 400)
                h.ok(0, "write", n, at_ms=5399 + n * 400)
            else:
                unserved(h, 1, 5000 + n * 400, each_ms=399)
        return types(h.judge(Progress(), **TWO))

    assert (served(7), served(8)) == (["slow-after-heal"], [])


@pytest.mark.parametrize(("sent_ms", "found"), [(2500, []), (5500, ["slow-after-heal"])])
def test_waiting_for_a_request_that_the_fault_lost_is_not_low_throughput(
    sent_ms: int, found: list[str]
) -> None:
    h = healed()
    h.invoke(0, "write", 1, at_ms=sent_ms)
    h.done(1, "write", 2, at_ms=29_000)
    h.op(0, "info", "write", 1, error="timeout", at_ms=30_000)
    h.ops.sort(key=lambda op: op.time)
    assert types(h.judge(Progress(), **TWO)) == found


def test_a_workload_that_slows_down_by_itself_is_no_slow_system() -> None:
    h = healed()
    for n in range(4):
        h.done(0, "write", n, at_ms=5000 + n * 5000)
    assert types(h.judge(Progress(), **TWO)) == []


def test_clients_that_are_turned_away_at_once_ask_for_the_earlier_share() -> None:
    def turned_away(times: int, error: Any) -> list[str]:
        h = healed()
        for n in range(times):
            h.invoke(0, "write", n, at_ms=5000 + n * 50)
            h.op(0, "fail", "write", n, error=error)
            if n == 30:
                h.done(0, "write", 0)
        h.done(0, "write", 0, at_ms=7900)
        return types(h.judge(Progress(), **TWO))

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
        unserved(h, 4, 6000)
        assert types(h.judge(Progress(), **TWO)) == []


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
        h.done(1, "write", key="y", at_ms=at)
        h.invoke(1, f, value, key="x")
        h.op(1, "fail", f, key="x", error=[code, "no"])
    assert types(h.judge(Progress(), **TWO)) == (["dead-key"] if dead else [])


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
    assert types(h.judge(Progress(), **TWO)) == found


@pytest.mark.parametrize(
    ("served", "verdict"), [((0, 5), "unknown"), ((28, 29), "valid"), (range(28), "valid")]
)
def test_a_few_successes_among_the_final_requests_show_no_recovery(served: Any, verdict: str) -> None:
    h = History()
    h.phase("main")
    h.phase("final")
    for n in range(30):
        h.invoke(0, "read")
        h.op(0, "ok" if n in served else "fail", "read", error=None if n in served else 1)
    assert h.judge(Progress(), **TWO).verdict == verdict


@pytest.mark.parametrize(("shedding", "verdict"), [(True, "unknown"), (False, "invalid")])
def test_a_key_that_times_out_during_load_shedding_never_passes(shedding: bool, verdict: str) -> None:
    h = asked(0)
    for _ in range(OVERDUE_MIN):
        h.invoke(1, "read", key="y")
        if shedding:
            h.invoke(2, "read", key="x")
            h.op(2, "fail", "read", error=[11, "too many requests wait"])
        h.op(1, "fail", "read", error="no response in time", at_ms=h.ops[-1].time // 10**6 + 500)
    h.done(0, "read", 1, key="x")
    result = h.judge(Progress(), **TWO, overload_error="too many requests", asks_all=True)
    assert result.verdict == verdict
    assert "on key" in result.why
