"""When a fault that waits for its turn begins, on a cluster whose clock only jumps."""

from __future__ import annotations

import asyncio
from unittest.mock import AsyncMock, Mock

import pytest

from checkers.history import Op
from harness.planning.spec import SECOND
from harness.running.nemesis_driver import AwaitedCalls, NemesisDriver, Triggers
from harness.running.self_checks.ledger import Ledger
from nemeses.fault import Fault
from nemeses.schedule import Schedule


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
    port = Mock(observe=AsyncMock(return_value={}))
    watch = Mock(over=lambda: False)
    awaited = AwaitedCalls(frozenset({"read", "write"}), 60 * SECOND)
    driver = NemesisDriver(
        Schedule(faults=faults), {}, runtime, port, runtime.ledger, Mock(), Triggers(), watch, awaited=awaited
    )
    driver._ended = {0, 1}
    asyncio.run(driver._await_turn(faults, 2))
    assert driver._origin_ns + 3 * SECOND == begins_s * SECOND
    assert driver._is_stuck is (begins_s > 60)
