"""Injects ``step:crash-at``: waits until a thread reaches a crash point, holds it, and crashes its node."""

from __future__ import annotations

from collections import Counter
from collections.abc import AsyncIterator, Callable, Coroutine
from contextlib import AbstractAsyncContextManager, asynccontextmanager
from functools import partial
from typing import Any, cast

from nemeses import crash
from nemeses.crash_points import LEADER, POWER_LOSS, RECOVERY, Answer, Arrival, PointPort, how, watches
from nemeses.family import Effect
from nemeses.fault import Fault
from nemeses.port import FaultPort

MS = 1_000_000
Applied = Callable[[FaultPort], AbstractAsyncContextManager[Effect]]
"""a context manager that injects one fault through a port, and heals it on exit"""
Inject = Callable[[Fault, Applied, int], Coroutine[Any, Any, None]]
"""(fault, its context manager, the time at which it began) -> records the fault, and returns once it is healed"""


class PointCrashes:
    """The crashes at points of one scheduled fault. ``is_stopped`` says whether the run wants no more faults."""

    def __init__(
        self, port: FaultPort, origin_ns: int, is_stopped: Callable[[], bool], inject: Inject
    ) -> None:
        self._port = cast("PointPort", port)
        self._origin_ns = origin_ns
        self._is_stopped = is_stopped
        self.inject = inject

    def now_ms(self) -> int:
        """Return the time as a schedule counts it."""
        return (self._port.now() - self._origin_ns) // MS

    def is_over(self, fault: Fault) -> bool:
        return self._is_stopped() or self.now_ms() >= fault.stop_ms

    async def crash_at(self, fault: Fault) -> None:
        """Wait for the fault's point until its ``stop_ms``, and crash the node that reaches it."""
        wanted = fault.parameters["point"], fault.parameters["during"] == RECOVERY
        arrivals: Counter[str] = Counter()

        def decide(arrival: Arrival) -> Answer:
            if (arrival.point, arrival.role == RECOVERY) != wanted or not watches(fault, arrival):
                return "ignore"
            arrivals[arrival.node] += 1
            return "hold" if arrivals[arrival.node] == fault.parameters["nth"] else "pass"

        if (held := await self._port.hold(decide, partial(self.is_over, fault))) is not None:
            await self.crash(fault, held)

    async def crash(self, fault: Fault, held: Arrival, on_death: Callable[[], None] = lambda: None) -> None:
        """Crash the node whose thread is ``held``, and return once it has been restarted."""
        since = self._port.now()
        await self.inject(fault, partial(_crashed, fault, held, since, on_death), since)


@asynccontextmanager
async def _crashed(
    fault: Fault, held: Arrival, since: int, on_death: Callable[[], None], port: FaultPort
) -> AsyncIterator[Effect]:
    node = held.node
    leader = {"leader": node} if held.role == LEADER else {}
    effect = Effect([node], {"shape": fault.shape, **fault.parameters, "role": held.role, **leader})
    before = (await port.observe())[node]
    try:
        await port.sleep_until(since + int(fault.parameters["hold_ms"]) * MS)
        held_ms = (port.now() - since) // MS  # longer than planned if the harness is busy
        await (port.power_loss if how(fault) == POWER_LOSS else port.kill)(node)
        on_death()
        seen = crash.evidence(before, (await port.observe())[node])
        effect.evidence = {"nodes": {node: seen}, "held_ms": held_ms, "bit": crash.died(seen)}
        yield effect
    finally:
        await port.start(node)
