"""Lets Raft and gossip share one write-ahead log.

Each protocol numbers its own writes, and the node numbers those of both. A snapshot replaces everything stored before
it, so each must cover both protocols: Raft always writes it, and gossip's state goes into the records with which it
begins. Those survive even if the snapshot is never finished or is damaged.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Any, Generic, TypeVar

from nodes.gossip.messages import Born, GossipRecord
from nodes.kernel import Effect, Now

C = TypeVar("C")


class Part(Generic[C]):
    """One protocol of a node, with the translation of its write tokens."""

    __slots__ = ("core", "first", "observer", "tokens")

    def __init__(self, core: C) -> None:
        self.core = core
        self.tokens: dict[int, int] = {}
        """the protocol's token of each write that is not durable yet -> the node's token"""
        self.observer: Callable[[Any, list[Effect], Now], None] | None = None
        """is called after each step of the protocol, to check invariants"""
        self.first: tuple[Any, list[Effect]] = (None, [])
        """the event and the effects of its start, which precedes any observer"""

    def observe(self, given: Any, effects: list[Effect], now: Now) -> None:
        if self.observer is not None:
            self.observer(given, effects, now)

    def covered(self, token: int) -> list[int]:
        """Return the protocol's pending writes that are durable with the node's write ``token``, oldest first."""
        return [own for own, shared in self.tokens.items() if shared <= token]

    def stored(self, token: int) -> int:
        """Return the protocol's last write that became durable with the node's write ``token``; 0 if none did."""
        done = self.covered(token)
        for own in done:
            del self.tokens[own]
        return done[-1] if done else 0


def split(records: Sequence[Any]) -> tuple[tuple[Any, ...], tuple[Any, ...]]:
    """Return Raft's recovered records, and gossip's from its latest full state on."""
    raft: list[Any] = []
    gossip: list[Any] = []
    for record in records:
        if isinstance(record, Born):
            gossip.clear()
        (gossip if isinstance(record, GossipRecord) else raft).append(record)
    return tuple(raft), tuple(gossip)
