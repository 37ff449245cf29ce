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

CALLER = SimpleNamespace(answered_by=None)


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
