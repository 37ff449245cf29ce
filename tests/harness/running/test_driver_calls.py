"""The calls before the first fault and after the last, on a cluster whose clock only jumps."""

import asyncio
from types import SimpleNamespace

import pytest

from checkers.record import Record
from checkers.runs.assertions import SLOW_RECOVERY, Assertions
from harness.errors import UserCodeError
from harness.planning.plan import make_plan
from harness.running.clients.client_threads import Interpreter
from harness.running.drivers.calls_without_faults import DriverCalls
from harness.running.drivers.user_functions import Functions
from harness.running.recording.history_recorder import Recorder
from splitbrain._api import spec_of
from tests.harness.running.stacks import SHOP, Nodes

CALLER = SimpleNamespace(answered_by=None, responders=None)
KILL = {"start_ms": 700, "stop_ms": 800, "family": "kill", "shape": "explicit", "target": ["worker"]}


class Jumping(Nodes):
    time_ns = 0

    def now(self):
        return self.time_ns

    async def sleep_until(self, time_ns):
        self.time_ns = time_ns


def called(phase, options=None, **fields):
    """Await ``phase(calls, functions)``. Return its result, the calls, and the result of the checker."""
    planned = make_plan(spec_of(SHOP, (), {"options": options or {}, **fields}))
    history = Recorder(None, unbuffered=False)

    async def main():
        cluster = Jumping(None)
        functions = Functions(planned, cluster, history)
        workload, _ = functions.clients(planned)
        stream = planned.streams.stream("generator")
        interpreter = Interpreter(workload, cluster, history, (), 1, lambda _: CALLER, stream)
        return await phase(DriverCalls(planned, cluster, functions, interpreter), functions), functions.calls

    return *asyncio.run(main()), Assertions().check(Record(history.ops))


def first(calls, _functions):
    return calls.first()


def failing_until(number):
    def order(_stack, n):
        if n < number:
            raise PermissionError("401")

    return order


def test_a_driver_that_never_returns_is_a_broken_test():
    with pytest.raises(UserCodeError, match=r"order.*401"):
        called(first, drivers=[lambda *_: None, failing_until(10**6)])


def test_the_faults_wait_until_each_driver_has_returned():
    works, calls, _ = called(first, drivers=[lambda *_: None, failing_until(20)])
    assert works
    assert [call.n for call in calls] == list(range(22))
    assert calls[-1].ok


def test_an_assertion_in_a_first_call_is_a_failure_without_faults():
    works, calls, result = called(first, drivers=[lambda *_: pytest.fail("401")])
    assert (works, len(calls), result.verdict) == (False, 1, "invalid")


@pytest.mark.parametrize(("capacity", "verdict"), [(3, "invalid"), (6, "valid")])
def test_a_worker_that_stops_after_its_backlog_is_invalid(capacity, verdict):
    def all_done(_stack, calls):
        assert all(call.n < capacity for call in calls if call.ok)

    async def finish(calls, functions):
        functions._now_s = asyncio.get_running_loop().time  # the checks wait in real time
        await functions.finish(calls.final)

    times = {"eventually_s": 0.05 if verdict == "invalid" else 30, "settling_s": 0.01}
    *_, result = called(finish, times, drivers=[failing_until(0)], eventually=[all_done])
    assert result.verdict == verdict
    assert [anomaly.op_indexes[0] for anomaly in result.anomalies] == ([6] if verdict == "invalid" else [])


def test_final_calls_report_a_slow_recovery():
    _, calls, result = called(
        lambda calls, _: calls.final(), {"eventually_s": 20}, drivers=[failing_until(60)]
    )
    assert sum(call.ok for call in calls) == 3
    assert (result.verdict, result.reason) == ("valid", SLOW_RECOVERY)


def test_final_calls_end_when_three_are_overdue():
    _, calls, _ = called(lambda calls, _: calls.final(), {"eventually_s": 20}, drivers=[failing_until(10**6)])
    assert sum(call.start > 20 for call in calls) == 3


def around_a_fault(*drivers, faults=(KILL,)):
    """Make the first and the final calls. Each driver is a predicate of ``n`` and of whether the fault is over."""
    is_after = False

    def driver_of(number, works):
        def driver(_stack, n):
            if not works(n, is_after):
                raise ConnectionError("502")

        driver.__name__ = driver.__qualname__ = f"driver{number}"
        return driver

    async def both(calls, _functions):
        nonlocal is_after
        await calls.first()
        is_after = True
        await calls.final()

    functions = [driver_of(*numbered) for numbered in enumerate(drivers)]
    return called(both, {"eventually_s": 15}, drivers=functions, faults=list(faults))[2]


def always_works(_n, _is_after):
    return True


@pytest.mark.parametrize("others", [(), (always_works,)])
@pytest.mark.parametrize(("shards", "lost"), [(2, 0), (2, 1), (5, 3)])
def test_a_driver_must_recover_on_every_shard(shards, lost, others):
    result = around_a_fault(lambda n, is_after: not is_after or n % shards != lost, *others)
    [anomaly] = result.anomalies
    assert anomaly.type == "partial-outage"
    assert "driver0" in anomaly.facts.requests
    assert "502" in anomaly.explanation


@pytest.mark.parametrize(
    "works",
    [always_works, lambda n, is_after: not is_after or n % 2 or n > 60, lambda n, _: n % 4],
    ids=["at once", "within the allowance", "also failed before the fault"],
)
def test_a_driver_that_works_as_well_as_before_has_recovered(works):
    assert around_a_fault(works).verdict == "valid"


def test_a_permanent_fault_may_take_a_shard_away():
    permanent = {**KILL, "permanent": True}
    assert around_a_fault(lambda n, is_after: not is_after or n % 2, faults=[permanent]).verdict == "valid"


@pytest.mark.parametrize(("lost", "is_brief"), [(["worker"], True), ([], False)])
def test_no_recovery_is_awaited_from_a_service_that_stays_down(monkeypatch, lost, is_brief):
    monkeypatch.setattr(Jumping, "services", SimpleNamespace(lost=lambda: lost), raising=False)
    _, calls, _ = called(lambda calls, _: calls.final(), drivers=[failing_until(10**6)])
    assert (len(calls) == 1) == is_brief
