"""Shows a simulated node's timers and disk to invariants, and restarts copies of it (``nodes.description.Host``)."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from functools import cache
from typing import Any

import msgspec

from harness.planning.random_streams import Stream, mix
from harness.sim.event_loop import World
from harness.sim.node import SimNode
from nodes.kernel import CancelTimer, Persist, SetTimer, Start, Timer

_encode = msgspec.msgpack.Encoder().encode
_decoder = cache(msgspec.msgpack.Decoder)


class HostView:
    """One node, as it will be once ``effects`` are performed."""

    def __init__(self, world: World, node: SimNode, *, has_timers: bool) -> None:
        self._world = world
        self._node = node
        self.log = node._storage._audit  # noqa: SLF001
        self.effects: Sequence[Any] = ()
        """those of the step that is being checked, if it is this node's"""
        self._has_timers = has_timers
        """whether ``follow_timers`` is told of every step"""
        self._timers: set[str] = set()

    def follow_timers(self, event: Any) -> None:
        """Note a step. To a core, a timer runs until its event is handled, even if that has to wait."""
        if type(event) is Start:
            self._timers.clear()
        elif type(event) is Timer:
            self._timers.discard(event.name)
        for effect in self.effects:
            kind = type(effect)
            if kind is SetTimer:
                self._timers.add(effect.name)
            elif kind is CancelTimer:
                self._timers.discard(effect.name)

    @property
    def timers(self) -> frozenset[str]:
        assert self._has_timers, "timers are followed only for the invariants of users"
        return frozenset(self._timers if self._node.up else ())

    @property
    def durable(self) -> tuple[Any, ...]:
        return self.records(0)

    @property
    def written(self) -> tuple[Any, ...]:
        return self.records(None)

    def records(self, surviving: int | None) -> tuple[Any, ...]:
        """Return what a restart would recover if this many of the unsynced writes survived; with None, all."""
        new = [([*map(_encode, e.records)], e.compacts) for e in self.effects if type(e) is Persist]
        writes = [*self.log.unsynced, *new][:surviving]
        return tuple(map(_decoder(self.log.records).decode, self.log.after(writes)))

    def restarted(self, records: Iterable[Any] | None = None) -> Any:
        time = self._world.time
        recovered = self.durable if records is None else tuple(records)
        start = Start(recovered, Stream(mix(time)), self._node._program.addresses)  # noqa: SLF001
        core = self._node._program.build()  # noqa: SLF001
        core.handle(start, self._node.clock.read(time))
        return core
