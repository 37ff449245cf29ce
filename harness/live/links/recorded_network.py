"""The network of a ``--bin`` run. No replay can repeat such a run, so its messages are recorded as they pass."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterable, Iterator
from typing import Any

import msgspec

from checkers.large_values import FIELD_BYTES, with_fields_cut
from harness.live.links.stdio_network import Latency, Network
from harness.live.links.wires import Wire
from harness.planning.random_streams import Streams
from harness.storage import messages_file as kinds
from harness.storage.messages_file import Activity

BYTES_MAX = 32 << 20
"""the oldest messages are forgotten beyond this size"""
OVERHEAD = 200


class _Line(msgspec.Struct):
    body: dict[str, Any]


class RecordedNetwork(Network):
    """A network that keeps the lines that it carries. They are parsed only after the run.

    ``now()`` is the time in ns, and ``is_up(node)`` whether a node can receive.
    """

    def __init__(
        self,
        latency: Latency,
        streams: Streams,
        deliver: Callable[[str, bytes], None],
        now: Callable[[], int],
        is_up: Callable[[str], bool],
    ) -> None:
        super().__init__(latency, streams, deliver)
        self._now, self._is_up = now, is_up
        self._kept: deque[tuple[int, str, str, str, bytes, str, int | None]] = deque()
        self._flying: dict[bytes, list[int]] = {}
        """delayed line -> when each of its copies was sent"""
        self._size = 0

    def keep(
        self, kind: str, src: str, dst: str, line: bytes, fate: str = "", sent: int | None = None
    ) -> None:
        fate = fate or (kinds.DELIVERED if kind == kinds.REPLY or self._is_up(dst) else kinds.DOWN)
        self._kept.append((self._now(), kind, src, dst, line, fate, sent))
        self._size += len(line) + OVERHEAD
        while self._size > BYTES_MAX:
            self._size -= len(self._kept.popleft()[4]) + OVERHEAD

    def served(self, src: str, dst: str, line: bytes) -> None:
        """Keep a message to or from a service such as lin-kv. Those cross no link."""
        self.keep(kinds.MESSAGE, src, dst, line, kinds.DELIVERED)

    def send(self, src: str, dst: str, line: bytes) -> None:
        count = self.wire((src, dst)).count
        before = self.in_flight + count.delivered + count.refused
        in_flight = self.in_flight
        super().send(src, dst, line)
        if copies := self.in_flight - in_flight:
            self._flying.setdefault(line, []).extend([self._now()] * copies)
        if self.in_flight + count.delivered + count.refused == before:
            self.keep(kinds.MESSAGE, src, dst, line, kinds.DROPPED)

    def _arrive(self, wire: Wire, line: bytes) -> None:
        times = self._flying.pop(line, [])
        sent = times.pop(0) if times else None
        if times:
            self._flying[line] = times
        self.keep(kinds.MESSAGE, wire.src, wire.dst, line, kinds.PARTITIONED if wire.cuts else "", sent)
        super()._arrive(wire, line)

    def activities(self, origin_ns: int, events: Iterable[Activity]) -> list[Activity]:
        """Return the messages since ``origin_ns``, merged with the ``events`` of the trace."""
        return sorted([*events, *self._parsed(origin_ns)], key=lambda one: one.time_ns)

    def _parsed(self, origin_ns: int) -> Iterator[Activity]:
        decode = msgspec.json.Decoder(_Line).decode
        for time, kind, src, dst, line, fate, sent in self._kept:
            try:
                body = decode(line).body
            except ValueError, RecursionError, msgspec.MsgspecError:
                body = {"type": "unreadable", "line": line[:200].decode(errors="replace")}
            if kind == kinds.REPLY and len(line) > FIELD_BYTES:  # the history has it whole
                body = with_fields_cut(body)
            type_ = str(body.pop("type", ""))
            yield Activity(
                time_ns=max(0, time - origin_ns),
                kind=kind,
                src=src,
                dst=dst,
                type=type_,
                body=body,
                fate=fate,
                sent_ns=None if sent is None else max(0, sent - origin_ns),
            )
