"""Collects a gossip node's outgoing effects (messages, writes, timers), and tracks which writes are durable."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from nodes import kernel
from nodes.kernel import CancelTimer, Effect, Persist, Reply, Send, SetTimer, Trace

MS = 1_000_000


class Outbox:
    """A buffer of outgoing effects (messages, writes, timers). ``take`` drains it in order."""

    __slots__ = ("_effects", "recorded", "stored", "token")

    def __init__(self) -> None:
        self._effects: list[Effect] = []
        self.token = 0
        """the token of the last write to the log"""
        self.stored = 0
        self.recorded = 0
        """how many records the log has: the next start reads them all"""

    def take(self) -> list[Effect]:
        effects, self._effects = self._effects, []
        return effects

    def _durable(self) -> int | None:
        """Return the token of the latest write if it is not durable yet, else None."""
        return self.token if self.token > self.stored else None

    def send(self, to: str, message: kernel.Message) -> None:
        self._effects.append(Send(to, message))

    def send_stored(self, to: str, message: kernel.Message) -> None:
        """Send a message once everything written so far is durable."""
        self._effects.append(Send(to, message, self._durable()))

    def reply(self, client: str, msg_id: int, body: dict[str, Any]) -> None:
        """Reply once everything written so far is durable."""
        self._effects.append(Reply(client, msg_id, body, self._durable()))

    def persist(self, records: Sequence[kernel.Record]) -> int:
        self.token += 1
        self.recorded += len(records)
        self._effects.append(Persist(self.token, tuple(records)))
        return self.token

    def compact(self, records: Sequence[kernel.Record]) -> None:
        """Replace all records in the log by ``records``."""
        self.token += 1
        self.recorded = len(records)
        self._effects.append(Persist(self.token, tuple(records), compacts="whole"))

    def timer(self, name: str, ns_min: int, ns_max: int | None = None) -> None:
        self._effects.append(SetTimer(name, ns_min, ns_min if ns_max is None else ns_max))

    def wake(self, name: str, ns: int) -> None:
        """Set a timer for ``ns`` from now, plus 1 ms so that it never fires before the deadline."""
        self.timer(name, max(0, ns) + MS)

    def cancel(self, name: str) -> None:
        self._effects.append(CancelTimer(name))

    def trace(self, kind: str, data: dict[str, Any]) -> None:
        self._effects.append(Trace(kind, data))
