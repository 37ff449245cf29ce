"""Checks how a lagging node asks for decisions and chunks, and how its peers respond."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

import msgspec

from nodes.bft.invariants.authenticity import Signatures
from nodes.bft.messages import (
    PRECOMMIT,
    Certificate,
    Chunk,
    ChunkRequest,
    Offer,
    Statement,
    Status,
)
from nodes.design_choices import departs
from nodes.kernel import Effect, Now, Receive, Send, Start, Timer


class Responses:
    """A peer gets each decision, snapshot offer and chunk once per tick at most, however often it asks."""

    tolerates_byzantine = True

    def __init__(self) -> None:
        self._sent: dict[str, set[tuple[str, str, int, int]]] = {}

    def __call__(self, node: str, _member: Any, event: object, effects: Sequence[Effect], _now: Now) -> None:
        if type(event) is Start or (type(event) is Timer and event.name == "status"):
            self._sent[node] = set()
        for effect in effects:
            if type(effect) is Send and (
                type(m := effect.message) in (Offer, Chunk)
                or (type(m) is Certificate and m.kind == PRECOMMIT)
            ):
                what = type(m).__name__.lower()
                response = effect.to, what, m.height, getattr(m, "number", 0)
                if response in self._sent[node]:
                    departs(
                        f"the node sent the same {what} to {effect.to} twice in one tick (height {m.height})"
                    )
                self._sent[node].add(response)


class _Lag(msgspec.Struct):
    """What one process has received and has asked for."""

    height: int
    decided: set[int] = set()
    """the heights within a page of its own whose decisions it has received"""
    values: tuple[str, ...] = ()
    """the values for its height whose content it has"""
    fetching: int = 0
    """the height of the snapshot whose chunks it last requested"""
    owing: dict[str, int] = {}
    """peer -> the chunk of that snapshot that it was last asked for and has not sent"""
    asked: set[str] = set()
    """the peers that have got its status since the last tick"""


class CatchUp:
    """A lagging node uses what it receives and never depends on f peers alone."""

    tolerates_byzantine = True

    def __init__(self) -> None:
        self._lags: dict[str, _Lag] = {}
        self._signatures: Signatures

    def __call__(self, node: str, member: Any, event: object, effects: Sequence[Effect], _now: Now) -> None:
        core, ticks = member.core, type(event) is Timer and event.name == "status"
        if type(event) is Start:
            self._lags[node], self._signatures = _Lag(core.height), Signatures(member, effects)
        lag, f = self._lags[node], core.liars_max
        if ticks:
            lag.asked = set()
        for one in event if type(event) is list else (event,):
            if type(one) is Receive and type(one.message) in (Certificate, Chunk):
                self._receive(lag, member, one.src, one.message)
        for effect in effects:
            if type(effect) is Send and type(effect.message) is not Statement:
                self._send(lag, effect.to, effect.message, ticks=ticks)
        if type(event) is Receive and type(m := event.message) is Status and m.height > core.height:
            if event.src not in lag.asked and len(lag.asked) <= f:
                departs(
                    f"{event.src} reported a later height, but the node had sent its status neither to it nor to "
                    "f+1 peers in this tick"
                )
        elif ticks and lag.fetching >= core.height and len(lag.owing) <= f:
            departs(
                "the node was waiting for snapshot chunks from at most `f` peers, so Byzantine peers could have "
                "stalled the download"
            )
        if lag.decided:
            if core.height in lag.decided:
                departs(
                    f"the node had received the decision for height {core.height}, but was still at that height"
                )
            lag.decided = {height for height in lag.decided if height > core.height}
        lag.height, lag.values = core.height, tuple(core.values)

    @staticmethod
    def _send(lag: _Lag, peer: str, m: Any, *, ticks: bool) -> None:
        if type(m) is Status:
            lag.asked.add(peer)
        elif type(m) is ChunkRequest:
            if ticks and m.height < lag.height:
                departs("the node requested a snapshot for a height that it had already passed")
            if m.height != lag.fetching:
                lag.fetching, lag.owing = m.height, {}
            lag.owing[peer] = m.number

    def _receive(self, lag: _Lag, member: Any, src: str, m: Certificate | Chunk) -> None:
        if isinstance(m, Chunk):
            # A late chunk for an earlier request leaves the latest request pending.
            if (m.height, m.number) == (lag.fetching, lag.owing.get(src)):
                del lag.owing[src]
        elif (
            m.kind == PRECOMMIT
            # The content of a bare certificate is not used, even if a Byzantine peer has left it in.
            and (not m.bare or (m.height == lag.height and m.value in lag.values))
            and 0 <= m.height - lag.height <= member.core.config.page_heights
            and 3 * len(m.signatures) > 2 * len(member.core.members)
            and m.height >= member.core.height
            and self._signatures.is_authentic(m)
        ):
            lag.decided.add(m.height)
