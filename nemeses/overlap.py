"""Keeps overlapping faults from ending each other.

Each fault acts through its own ``FaultView`` of the cluster, and heals as if it were alone. The views of a run share
one ``Claims``, which says what each fault still wants of each node:

- A node that a fault has brought down stays down until every such fault has started it again.
- A node that another fault restarts during a pause is paused again.
- The offsets and drifts of clock faults add up.
- Of the other settings, such as a disk's trouble, the latest one applies. When it ends, the one before it returns.

Cuts and rules of links need none of this, because each has its own handle.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Awaitable, Callable
from typing import Any

from nemeses.port import DiskTrouble, FaultPort, Lie
from nemeses.types.resource import NO_LIMIT

DOWN, PAUSED, CLOCK = "down", "paused", "clock"
SLOWEST_PPM = -999_000
"""the limit for a sum of drifts: a monotonic clock must keep advancing"""
HEALING = frozenset({"release", "mend", "regroup", "deliver_replies", "plug", "recreate"})
"""the methods with which a fault heals, apart from those that ``FaultView`` defines"""


class Claims:
    """What the active faults of one run want of its nodes. ``is_up`` says whether a node is running."""

    def __init__(self, is_up: Callable[[str], bool]) -> None:
        self.is_up = is_up
        self.starting: set[str] = set()
        """the nodes that a fault is starting"""
        self._claims: defaultdict[tuple[str, str], dict[FaultView, Any]] = defaultdict(dict)

    def of(self, aspect: str, node: str) -> dict[FaultView, Any]:
        """Return each fault's value for one aspect of a node, the oldest first. The caller may change it."""
        return self._claims[aspect, node]

    def drop(self, fault: FaultView) -> None:
        for claims in self._claims.values():
            claims.pop(fault, None)


class FaultView:
    """The ``FaultPort`` of one fault. It passes on all calls, except those that would end another fault."""

    def __init__(self, port: FaultPort, claims: Claims) -> None:
        self._port = port
        self._claims = claims
        self._is_permanent = False
        self._paused_again: list[str] = []
        """the nodes on which this fault's pause was renewed after a restart"""

    def make_permanent(self) -> None:
        """Keep what was injected through this view so far: from now on it heals nothing."""
        self._is_permanent = True

    async def close(self) -> None:
        """Give up the claims that the fault has left. It does not know of renewed pauses, so they end here."""
        if self._is_permanent:
            return
        self._claims.drop(self)
        for node in list(self._paused_again):
            await self.resume(node)

    def __getattr__(self, name: str) -> Any:
        if self._is_permanent and name in HEALING:
            return _no_changes if name == "regroup" else _nothing
        return getattr(self._port, name)

    # --- processes ----------------------------------------------------------------------------------------

    async def kill(self, node: str) -> None:
        self._claims.of(DOWN, node)[self] = True
        await self._port.kill(node)

    async def stop(self, node: str) -> None:
        self._claims.of(DOWN, node)[self] = True
        await self._port.stop(node)

    async def power_loss(self, node: str, *, may_tear: bool = True) -> None:
        self._claims.of(DOWN, node)[self] = True
        await self._port.power_loss(node, may_tear=may_tear)

    async def remove(self, node: str, *, keeps_files: bool = False) -> None:
        self._claims.of(DOWN, node)[self] = True
        await self.__getattr__("remove")(node, keeps_files=keeps_files)

    async def start(self, node: str) -> None:
        if self._is_permanent:
            return
        holders, pauses = self._claims.of(DOWN, node), self._claims.of(PAUSED, node)
        holders.pop(self, None)
        pauses.pop(self, None)
        if holders:
            return
        if self._claims.is_up(node) or node in self._claims.starting:
            await self._port.start(node)
            return
        ended_pauses = [fault for fault, has_paused in pauses.items() if has_paused]
        self._claims.starting.add(node)
        try:
            await self._port.start(node)
        finally:
            self._claims.starting.remove(node)
        for fault in ended_pauses:
            if fault in pauses:  # it may have ended during the start
                await fault.pause_again(node)

    async def pause(self, node: str) -> None:
        pauses = self._claims.of(PAUSED, node)
        pauses[self] = False  # a pause that is waiting for a start needs no renewal
        await self._port.pause(node)
        pauses[self] = True

    async def pause_again(self, node: str) -> None:
        """Renew this fault's pause of a node that has restarted."""
        if node not in self._paused_again:
            self._paused_again.append(node)
        await self._port.pause(node)

    async def resume(self, node: str) -> None:
        if self._is_permanent:
            return
        self._claims.of(PAUSED, node).pop(self, None)
        self._paused_again = [other for other in self._paused_again if other != node]
        await self._port.resume(node)

    # --- settings -----------------------------------------------------------------------------------------

    async def set_clock(self, node: str, offset_ns: int, rate_ppm: int) -> None:
        if self._is_permanent:
            return
        skews = self._claim(CLOCK, node, (offset_ns, rate_ppm), (0, 0))
        total_ppm = max(SLOWEST_PPM, sum(rate for _, rate in skews))
        await self._port.set_clock(node, sum(offset for offset, _ in skews), total_ppm)

    async def drift_wall_clock(self, node: str, rate_ppm: int) -> None:
        if not self._is_permanent:
            rates = self._claim("wall clock", node, rate_ppm, 0)
            await self.__getattr__("drift_wall_clock")(node, sum(rates))

    async def set_disk(self, node: str, trouble: DiskTrouble) -> None:
        await self._set(self._port.set_disk, "disk", node, trouble, DiskTrouble())

    async def limit_cpu(self, node: str, percent: int) -> None:
        await self._set(self._port.limit_cpu, "cpu", node, percent, NO_LIMIT)

    async def limit_memory(self, node: str, headroom_kb: int | None) -> None:
        await self._set(self._port.limit_memory, "memory", node, headroom_kb, None)

    async def lie(self, node: str, lie: Lie) -> None:
        await self._set(self._port.lie, "lie", node, lie, Lie())

    async def _set(
        self, apply: Callable[[str, Any], Awaitable[None]], aspect: str, node: str, value: Any, healed: Any
    ) -> None:
        if not self._is_permanent:
            values = self._claim(aspect, node, value, healed)
            await apply(node, values[-1] if values else healed)

    def _claim(self, aspect: str, node: str, value: Any, healed: Any) -> list[Any]:
        """Note this fault's value, or withdraw it if it is ``healed``. Return the values of all faults."""
        claims = self._claims.of(aspect, node)
        claims.pop(self, None)
        if value != healed:
            claims[self] = value
        return list(claims.values())


async def _nothing(*_args: Any, **_kwargs: Any) -> None:
    return None


async def _no_changes(*_args: Any, **_kwargs: Any) -> list[str]:
    return []
