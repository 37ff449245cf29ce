"""Finds acknowledged messages that a log did not deliver to consumers that had polled to its end.

A consumer has reached the end when its last successful poll returned no message. It must then have received every
message that was acknowledged before that poll began. If the history has phases, only polls of the final phase count.
A poll says nothing about logs that were not assigned to its consumer.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from typing import NamedTuple

from checkers.collections.kafka_log import POLL, Batch, Log, Send, Witness
from checkers.faults import FINAL
from checkers.history import Op


class Undelivered(NamedTuple):
    """The ``sends`` of one log that the consumer of ``poll`` lacks. ``by_all``: no other consumer got them either."""

    sends: list[Send]
    poll: Witness
    by_all: bool


class Delivery:
    """Follows each consumer's position."""

    def __init__(self) -> None:
        self._phase: str | None = None
        self._at_end: dict[int | str, Witness] = {}
        """process -> its last poll, if that was empty and no operation has sent a message since"""
        self._positions: dict[int | str, dict[str, int]] = {}
        """process -> key -> the greatest offset that it has polled"""
        self._from_start: set[int | str] = set()
        """Processes that poll from the first offset. One that replaces a crashed process may keep its position."""
        self._assigned: dict[int | str, set[str]] = {}
        """process -> the keys of its last ``assign`` or ``subscribe``"""
        self._has_crashes = False
        self._has_assignments = False

    @property
    def has_phases(self) -> bool:
        """Whether the history is that of a run."""
        return self._phase is not None

    def begin_phase(self, name: str) -> None:
        """Forget the empty polls so far, which may have been stale."""
        self._phase = name
        self._at_end.clear()

    def ended(self, invoke: Op, op: Op) -> None:
        """Add a completed operation of any type."""
        if not self._has_crashes and self._phase != FINAL:
            self._from_start.add(op.process)
        self._has_crashes |= op.type == "info"
        if op.type == "info":  # it cannot poll again, so it would lag for ever behind its successor
            self._positions.pop(op.process, None)
            self._from_start.discard(op.process)
        if invoke.f in ("assign", "subscribe"):
            self._has_assignments = True
            self._at_end.pop(op.process, None)
            if op.type == "ok" and isinstance(invoke.value, list | tuple):
                self._assigned[op.process] = {str(key) for key in invoke.value}

    def succeeded(self, by: Witness, found: Sequence[Batch]) -> None:
        """Add the messages of a successful send, poll or transaction."""
        process = by.done.process
        positions = self._positions.setdefault(process, {})
        if found:
            self._at_end.pop(process, None)
        else:
            self._at_end[process] = by
        for batch in found:
            if batch.kind != POLL:
                self._at_end.clear()
                continue
            greatest = batch.rows[-1][0] if batch.is_consecutive else max(offset for offset, _ in batch.rows)
            if greatest > positions.get(batch.key, -1):
                positions[batch.key] = greatest

    def undelivered(self, log: Log) -> Undelivered | None:
        """Return the messages of the consumer that lacks the most, or None if no consumer at the end lacks any."""
        if self._phase not in (None, FINAL):
            return None
        return max(self._lacking(log), key=lambda found: (found.by_all, len(found.sends)), default=None)

    def _lacking(self, log: Log) -> Iterator[Undelivered]:
        unpolled = [send for name, send in log.sends.items() if name not in log.polls]
        for process, poll in self._at_end.items():
            keys = _polled_keys(poll.invoke)
            covered = keys or self._assigned.get(process)
            if covered is not None and log.key not in covered:
                continue
            if unseen := _due(unpolled, poll):
                yield Undelivered(unseen, poll, by_all=True)
            elif keys is not None and (position := self._position(process, log.key)) is not None:
                ahead = [
                    send
                    for send in _due(log.sends.values(), poll)
                    if (log.offset(send.value) or 0) > position
                ]
                if ahead:
                    yield Undelivered(ahead, poll, by_all=False)

    def _position(self, process: int | str, key: str) -> int | None:
        """Return the greatest offset that a consumer has passed, -1 at the start, or None if that is unknown."""
        if self._has_assignments or self._phase is None:
            return None
        return self._positions.get(process, {}).get(key, -1 if process in self._from_start else None)


def _due(sends: Iterable[Send], poll: Witness) -> list[Send]:
    """Return the sends that were acknowledged before a poll began."""
    return [
        send
        for send in sends
        if send.type == "ok" and send.done is not None and send.done.index < poll.invoke.index
    ]


def _polled_keys(invoke: Op) -> set[str] | None:
    """Return the keys that a poll names, or None if it names none."""
    named = [micro[1] for micro in invoke.value if len(micro) == 2 and isinstance(micro[1], list | tuple)]
    return {str(key) for keys in named for key in keys} or None
