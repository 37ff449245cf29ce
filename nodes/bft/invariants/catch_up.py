"""Checks that a lagging node uses the decisions and snapshots that it gets, and how its peers respond."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from nodes.bft.invariants.authenticity import Signatures
from nodes.bft.invariants.download import Download
from nodes.bft.invariants.observed import Observed
from nodes.bft.messages import (
    PRECOMMIT,
    Certificate,
    Chunk,
    ChunkRequest,
    Offer,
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


class CatchUp:
    """A lagging node uses each decision that it receives, and completes the download of a snapshot."""

    tolerates_byzantine = True

    def __init__(self) -> None:
        self._lags: dict[str, _Lag] = {}

    def __call__(self, node: str, member: Any, event: object, effects: Sequence[Effect], _now: Now) -> None:
        if type(event) is Start:
            self._lags[node] = _Lag(member.core, Signatures(member, effects))
        self._lags[node].step(event if type(event) is list else (event,), effects)


class _Lag:
    """What one process has received and has asked for."""

    def __init__(self, core: Any, signatures: Signatures) -> None:
        self._core, self._signatures = core, signatures
        self._seen = Observed(core)
        self._download = Download(self._seen)
        self._decided: set[int] = set()
        """the heights within a page of its own whose decisions it has received"""
        self._values: tuple[str, ...] = ()
        """the values for its height whose content it has"""

    def step(self, events: Sequence[Any], effects: Sequence[Effect]) -> None:
        core, download, offer = self._core, self._download, None
        for event in events:
            if type(event) is Timer:
                self._seen.ticks += event.name == "status"
            elif type(event) is not Receive:
                continue
            elif type(m := event.message) is Certificate:
                self._receive(m)
            elif type(m) is Chunk:
                download.receive_chunk(event.src, m)
            elif type(m) is Offer and event.src in self._seen.peers and self._signatures.is_authentic(m):
                download.receive_offer(offer := m)
        for effect in effects:
            if type(effect) is Send and type(effect.message) is ChunkRequest:
                download.request(effect.to, effect.message, alone=len(events) == 1)
        if offer is not None and len(events) == 1:
            download.check_response(offer)
        if download.offer is not None:
            download.settle(download.offer)
        if self._decided:
            if core.height in self._decided:
                departs(
                    f"the node had received the decision for height {core.height}, but was still at that height"
                )
            self._decided = {height for height in self._decided if height > core.height}
        self._seen.height, self._values = core.height, tuple(core.values)

    def _receive(self, m: Certificate) -> None:
        core, seen = self._core, self._seen
        if (
            m.kind == PRECOMMIT
            # The content of a bare certificate is not used, even if a Byzantine peer has left it in.
            and (not m.bare or (m.height == seen.height and m.value in self._values))
            and core.height <= m.height <= seen.height + core.config.page_heights
            and len(m.signatures) >= seen.quorum
            and self._signatures.is_authentic(m)
        ):
            self._decided.add(m.height)
