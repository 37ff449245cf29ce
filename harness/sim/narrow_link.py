"""A simulated link of limited bandwidth, for the run option ``link_bytes_s``.

Unlike the fault ``link:throttle``, it belongs to the healthy network, so the liveness checkers excuse nothing.
"""

from __future__ import annotations

from typing import Any

import msgspec

from harness.sim.network import SECOND, SimLink

_encode = msgspec.msgpack.Encoder().encode


class NarrowLink(SimLink):
    """A link that carries one frame after the other, at ``bytes_s`` bytes per second."""

    def __init__(self, bytes_s: int, *arguments: Any) -> None:
        super().__init__(*arguments)
        self._bytes_s = bytes_s
        self._free_at = 0
        """when the last frame that was sent so far will have left the sender"""

    def send(self, message: Any) -> None:
        took = len(_encode(message)) * SECOND // self._bytes_s
        self._free_at = max(self._free_at, self._world.time) + took
        self._last = max(self._last, self._free_at + self._min)
        super().send(message)

    def _send_by_rules(self, message: Any, delay: int) -> None:
        super()._send_by_rules(message, delay + self._free_at - self._world.time)
