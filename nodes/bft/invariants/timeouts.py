"""Checks how timeouts grow from height to height while a request waits."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

import msgspec

from nodes.bft.invariants.observed import encode
from nodes.bft.messages import (
    PRECOMMIT,
    PREVOTE,
    Requests,
)
from nodes.bft.pool import BACKOFF_MAX
from nodes.bft.rules import MS, PROPOSE
from nodes.design_choices import departs
from nodes.kernel import Effect, Now, Send, SetTimer, Start, Timer, Trace


class _Wait(msgspec.Struct):
    """What has happened at one process since its oldest waiting request became the oldest."""

    place: tuple[int, int]
    """its height and round after the last step"""
    request: tuple[str, int] | None = None
    expired: set[tuple[int, int]] = set()
    """(height, round) of each timeout that it acted on while f+1 others were active"""
    missed: int = 0
    """the last height at which such a timeout made it vote nil"""
    must_grow: bool = False
    """whether such a height was decided after its first round, and without the request"""
    ticks: int = 0
    """the ticks since it last forwarded that request"""


class Timeouts:
    """While a request waits, it is forwarded regularly, and timeouts grow only with the rounds that time out."""

    tolerates_byzantine = True

    def __init__(self) -> None:
        self._waits: dict[str, _Wait] = {}
        self._first_ms: dict[str, int] = {}
        """node -> its first propose timeout, less the growth for that round"""

    def __call__(self, node: str, member: Any, event: object, effects: Sequence[Effect], _now: Now) -> None:
        core = member.core
        if type(event) is Start:
            self._waits[node] = _Wait((core.height, core.round))
        wait = self._waits[node]
        for effect in () if node in self._first_ms else effects:
            if type(effect) is SetTimer and effect.name == PROPOSE:
                self._first_ms[node] = effect.delay_ns_min // MS - core.round * core.config.growth_ms
        moved = core.height != wait.place[0]
        if type(event) is Timer and event.name == "status":
            self._tick(wait, core, effects)
        elif (
            type(event) is Timer
            and event.name in (PROPOSE, PREVOTE, PRECOMMIT)
            and (moved or len(core.speakers - {node}) > core.liars_max)
            and any(type(effect) is not Trace for effect in effects)
        ):
            wait.expired.add(wait.place)
            wait.missed = wait.missed if moved or event.name == PRECOMMIT else core.height
        if moved:
            oldest = core.pool.oldest()
            if oldest is None or wait.request not in (None, oldest):
                wait = self._waits[node] = _Wait(wait.place)
            self._enter(node, wait, core, effects)
        wait.place, wait.request = (core.height, core.round), wait.request or core.pool.oldest()

    @staticmethod
    def _tick(wait: _Wait, core: Any, effects: Sequence[Effect]) -> None:
        sent = (e.message for e in effects if type(e) is Send and type(e.message) is Requests)
        forwards = any((c.client, c.msg_id) == wait.request for m in sent for c in m.batch)
        may_wait = (
            wait.request is None or len(core.members) == 1 or core.pool.bytes >= core.config.large_bytes
        )
        wait.ticks = 0 if forwards or may_wait else wait.ticks + 1
        if wait.ticks > BACKOFF_MAX:
            departs(f"the node did not forward its oldest request for {wait.ticks} ticks")

    def _enter(self, node: str, wait: _Wait, core: Any, effects: Sequence[Effect]) -> None:
        """Check the timeout with which the node begins a height."""
        config, delay_ns = core.config, None
        for effect in effects:
            if type(effect) is SetTimer and effect.name == PROPOSE:
                delay_ns = effect.delay_ns_min
            elif type(effect) is Trace and effect.kind == "restored":
                wait.must_grow = False
            elif type(effect) is Trace and effect.kind == "decide" and effect.data["height"] == wait.missed:
                wait.must_grow |= wait.request is not None and effect.data["round"] > 0
        # The timeout of a height with a large batch also allows for its transfer.
        sizes = (
            core.pool.bytes,
            *core.sizes.values(),
            *(len(encode(d.batch)) for d in core.ledger.decisions[-1:]),
        )
        if delay_ns is not None and core.step == PROPOSE and max(sizes) < config.large_bytes:
            grown = (delay_ns // MS - config.propose_ms) // config.growth_ms - core.round
            first = max(0, self._first_ms[node] - config.propose_ms) // config.growth_ms
            if not wait.must_grow <= grown <= first + len(wait.expired):
                departs(
                    f"the node's timeout at height {core.height} amounted to {grown} increases; expected "
                    f"{wait.must_grow:d} to {first + len(wait.expired)} increases (at most one per timed-out round)"
                )
