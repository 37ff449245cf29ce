"""When a fault that waits for its turn begins, on a cluster whose clock only jumps."""

from __future__ import annotations

import asyncio
from unittest.mock import AsyncMock, Mock

import pytest

from checkers.history import Op
from checkers.runs.fault_effect import FaultEffect
from harness.planning.spec import SECOND
from harness.running.faults.nemesis_driver import (
    SERVING_NS,
    AwaitedCalls,
    AwaitedWrite,
    NemesisDriver,
    Triggers,
)
from harness.running.recording.history_checksums import Ledger
from nemeses.fault import Fault
from nemeses.schedule import Schedule
from tests.checkers.histories import History
from tests.text import mentions


class Application:
    """A runtime in which the driver ``read`` always succeeds, and ``write`` from a given time on."""

    def __init__(self, recovery_s: int) -> None:
        self.ledger = Ledger(Mock())
        self._recovery_ns = recovery_s * SECOND
        self._now_ns = SECOND

    def now(self) -> int:
        return self._now_ns

    async def sleep_until(self, time_ns: int) -> None:
        self._now_ns = time_ns
        self.ledger.record(Op(-1, time_ns, 0, "ok", "read"))
        self.ledger.record(Op(-1, time_ns, 1, "ok" if time_ns >= self._recovery_ns else "info", "write"))


@pytest.mark.parametrize(
    ("recovery_s", "first_stop_ms", "begins_s"),
    [(0, 1000, 3), (40, 1000, 40), (9999, 1000, 61), (9999, 5000, 3)],
    ids=["prompt", "late", "stuck", "overlapping"],
)
def test_a_fault_waits_for_each_driver(recovery_s: int, first_stop_ms: int, begins_s: int) -> None:
    kill = {"family": "kill", "shape": "one", "target": ("db",), "when_ready": True}
    spans = [(0, first_stop_ms), (0, 1000), (3000, 4000)]
    faults = [Fault(start_ms=start, stop_ms=stop, **kill) for start, stop in spans]
    runtime = Application(recovery_s)
    port = Mock(observe=AsyncMock(return_value={}), services=None)
    watch = Mock(over=lambda: False)
    awaited = AwaitedCalls(frozenset({"read", "write"}), 60 * SECOND)
    driver = NemesisDriver(
        Schedule(faults=faults), {}, runtime, port, runtime.ledger, Mock(), Triggers(), watch, awaited=awaited
    )
    driver._ended = {0, 1}
    asyncio.run(driver._await_turn(faults, 2))
    assert driver._origin_ns + 3 * SECOND == begins_s * SECOND
    assert bool(driver._why_stuck) is (begins_s > 60)


@pytest.mark.parametrize(("recovery_s", "is_stuck"), [(4, False), (40, False), (9999, True)])
def test_a_fault_follows_as_soon_as_a_write_succeeds(recovery_s, is_stuck):
    kill = {"family": "kill", "shape": "all", "target": "all", "when_ready": True}
    faults = [Fault(start_ms=start, stop_ms=start + 300, **kill) for start in (0, 1000)]
    runtime = Application(recovery_s)
    runtime.ledger.ops.append(Op(0, 0, 1, "invoke", "write"))
    port = Mock(observe=AsyncMock(return_value={}), services=None)
    watch = Mock(over=lambda: False, sleep_until=lambda _, time: runtime.sleep_until(time))
    awaited = AwaitedWrite(frozenset({"read"}), 60 * SECOND)
    driver = NemesisDriver(
        Schedule(faults=faults), {}, runtime, port, runtime.ledger, Mock(), Triggers(), watch, awaited=awaited
    )
    driver._ended = {0}
    asyncio.run(driver._await_turn(faults, 1))
    assert bool(driver._why_stuck) is is_stuck
    assert is_stuck or driver._origin_ns + SECOND == recovery_s * SECOND + SERVING_NS


@pytest.mark.parametrize("any_fault", [False, True])
def test_a_run_that_skipped_faults_cannot_pass_although_the_application_recovers(any_fault: bool) -> None:
    kill = {"family": "kill", "shape": "one", "target": ("db",), "when_ready": True}
    faults = [Fault(start_ms=start, stop_ms=start + 1000, **kill) for start in (0, 3000, 6000)]
    application = Application(recovery_s=70)
    runtime = Mock(now=application.now, sleep_until=application.sleep_until, receive=AsyncMock())
    runtime.spawn = lambda first_fault: first_fault.close()
    history = History()
    history.nemesis("kill", {"fault": 0, "phase": "start", "targets": ["db"]})
    history.nemesis("kill", {"fault": 0, "phase": "stop", "evidence": {"bit": True}})
    ledger = Mock(since_last_fault=[Op(-1, 0, 0, "ok", "read")])
    ledger.nemesis = lambda _, family, value: history.nemesis(family, value)
    driver = NemesisDriver(
        Schedule(faults=faults),
        {"kill": Mock()},
        runtime,
        Mock(observe=AsyncMock(return_value={}), services=None),
        ledger,
        Mock(),
        Triggers(),
        Mock(over=lambda: False),
        awaited=AwaitedCalls(frozenset({"read", "write"}), 60 * SECOND),
    )
    driver._ended = {0}
    asyncio.run(driver.run(0))
    result = history.judge(FaultEffect(), nemesis=["kill"], any_fault=any_fault)
    assert result.verdict == "unknown"
    assert mentions(result.why, "skipped 2 of 3", "write", "60")
    assert "read" not in result.why
