"""Checks that timeouts grow with the round, and that a waiting request is forwarded."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from nodes.bft.messages import (
    Requests,
)
from nodes.bft.pool import BACKOFF_MAX
from nodes.bft.rules import MS, PROPOSE
from nodes.design_choices import departs
from nodes.kernel import Effect, Now, Send, SetTimer, Start, Timer


class Timeouts:
    """Timeouts grow with the round, as the paper's termination needs. A waiting request is forwarded regularly."""

    tolerates_byzantine = True

    def __init__(self) -> None:
        self._waits: dict[str, tuple[tuple[str, int] | None, int]] = {}
        """node -> its oldest request at the latest tick, and the ticks since it last forwarded that"""

    def __call__(self, node: str, member: Any, event: object, effects: Sequence[Effect], _now: Now) -> None:
        core, config = member.core, member.core.config
        if type(event) is Start:
            self._waits[node] = None, 0
        elif type(event) is Timer and event.name == "status":
            self._tick(node, core, effects)
        if core.round:
            delays_ns = {effect.name: effect.delay_ns_min for effect in effects if type(effect) is SetTimer}
            for name, delay_ns in delays_ns.items():
                base_ms = config.propose_ms if name == PROPOSE else config.vote_ms
                if (
                    core.timed.get(name) == core.round
                    and delay_ns // MS < base_ms + core.round * config.growth_ms
                ):
                    departs(f"the node's {name} timeout in round {core.round} was only {delay_ns // MS} ms")

    def _tick(self, node: str, core: Any, effects: Sequence[Effect]) -> None:
        (before, ticks), oldest = self._waits[node], core.pool.oldest()
        sent = (e.message for e in effects if type(e) is Send and type(e.message) is Requests)
        forwards = any((c.client, c.msg_id) == oldest for m in sent for c in m.batch)
        may_wait = oldest is None or len(core.members) == 1 or core.pool.bytes >= core.config.large_bytes
        ticks = 0 if forwards or may_wait or oldest != before else ticks + 1
        self._waits[node] = oldest, ticks
        if ticks > BACKOFF_MAX:
            departs(f"the node did not forward its oldest request for {ticks} ticks")
