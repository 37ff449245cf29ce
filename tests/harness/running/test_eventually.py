"""Late or lost: the rules for an ``eventually`` check, on a clock that advances by a second with each attempt."""

import asyncio

import msgspec
import pytest

from checkers.history import NEMESIS, Op
from checkers.record import Record
from checkers.runs.assertions import CHECK, SLOW_RECOVERY, Assertions, Failure
from harness.running.drivers.call_errors_and_bugs import Attempt
from harness.running.drivers.eventually import PATIENCES_MAX, CheckTimes, EventuallyCheck, first_affected
from harness.running.drivers.stack import Call
from splitbrain import Violation

PATIENCE_S = 120
START_S = 50
CALLS = [Call(n, "order", n / 10, n / 10, ok=n % 7 != 3, index=2 * n) for n in range(100)]


def attempt_of(message):
    """Return a pass for an empty message, and else a failed assertion."""
    return Attempt(error=AssertionError(), failure=Failure(message)) if message else Attempt()


def watched(failure_at, deadline_s=None):
    """Watch a check whose message is ``failure_at(seconds, calls)``. Return its result and how long that took."""
    elapsed_s = 0

    async def check(calls):
        nonlocal elapsed_s
        elapsed_s += calls is CALLS
        return attempt_of(failure_at(elapsed_s, calls))

    limits = CheckTimes(deadline_s, deadline_s or PATIENCE_S, settling_s=3, pause_s=0)
    watch = EventuallyCheck("drained", check, lambda: START_S + elapsed_s, limits)
    asyncio.run(watch.settle(CALLS, START_S))
    op = Op(
        999,
        (START_S + elapsed_s) * 10**9,
        NEMESIS,
        "info",
        CHECK,
        value=msgspec.to_builtins(watch.conclusion),
    )
    return Assertions().check(Record([op])), elapsed_s


def until(seconds):
    return lambda now_s, _: "jobs are left" if now_s <= seconds else ""


def test_without_a_deadline_a_late_pass_is_valid_and_says_how_long_it_took():
    result, _ = watched(until(PATIENCE_S - 1))
    assert (result.verdict, result.reason) == ("valid", SLOW_RECOVERY)
    assert result.coverage["waited_s"] == PATIENCE_S - 1
    assert f"{PATIENCE_S - 1} s" in result.why


def test_a_prompt_pass_has_no_warning():
    result, _ = watched(until(2))
    assert (result.verdict, result.why) == ("valid", "")


def test_a_failure_that_does_not_change_is_lost_and_dates_from_its_first_attempt():
    result, took_s = watched(until(PATIENCE_S + 5))
    assert result.verdict == "invalid"
    assert took_s == PATIENCE_S + 1
    assert "eventually_s" in result.why
    assert result.anomalies[0].data["seen_ns"] == START_S * 10**9


def test_a_changing_failure_is_watched_for_longer_but_not_forever():
    assert watched(lambda now_s, _: f"{200 - now_s} left" if now_s < 200 else "")[0].verdict == "valid"
    result, took_s = watched(lambda now_s, _: f"still waiting at {now_s}")
    assert result.verdict == "invalid"
    assert took_s == PATIENCES_MAX * PATIENCE_S + 1


def test_a_failure_that_only_alternates_is_not_progress():
    assert watched(lambda now_s, _: f"replica {now_s % 2}")[1] < PATIENCE_S + 5


def test_a_shrinking_backlog_is_progress_even_if_the_message_stays():
    def backlog(now_s, calls):
        return "jobs are left" if any(call.ok and call.n > now_s / 2 for call in calls) else ""

    assert watched(backlog)[0].verdict == "valid"


@pytest.mark.parametrize(
    ("failing_s", "verdict", "is_late"),
    [(30, "valid", False), (38, "invalid", True), (500, "invalid", False)],
)
def test_with_a_deadline_a_late_pass_is_invalid_and_names_the_option(failing_s, verdict, is_late):
    result, took_s = watched(until(failing_s), deadline_s=30)
    assert result.verdict == verdict
    assert "eventually_s" in result.why
    assert ("late" in result.why and "38 s" in result.why) == is_late
    assert took_s <= 61


def test_a_lasting_failure_cites_the_first_call_that_was_lost():
    result, _ = watched(lambda _, calls: "lost" if any(call.ok and call.n >= 38 for call in calls) else "")
    assert not CALLS[38].ok
    assert result.anomalies[0].op_indexes[0] == CALLS[39].index


@pytest.mark.parametrize(
    ("fails", "blamed"),
    [
        (lambda calls: calls[0].ok, 0),
        (lambda calls: calls[99].ok, 99),
        (lambda calls: calls[60].ok or not any(call.ok for call in calls), 60),
        (lambda _: True, None),
        (lambda _: False, None),
    ],
)
def test_only_a_call_whose_success_makes_the_check_fail_is_blamed(fails, blamed):
    async def check(calls):
        return attempt_of("lost" if fails(calls) else "")

    found = asyncio.run(first_affected(check, CALLS))
    assert (found and found.n) == blamed


def test_a_violation_is_not_waited_for():
    attempts = [attempt_of("not paid"), Attempt(error=Violation(), failure=Failure("twice", is_final=True))]

    async def check(_calls):
        return attempts.pop(0)

    watch = EventuallyCheck("paid", check, lambda: 0, CheckTimes(None, PATIENCE_S, settling_s=3, pause_s=0))
    asyncio.run(watch.settle(CALLS, 0))
    assert (watch.conclusion.outcome, watch.conclusion.failure.message) == ("failed", "twice")
