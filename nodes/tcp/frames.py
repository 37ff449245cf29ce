"""Length-prefixed framing: a big-endian u32 length followed by the body."""

from __future__ import annotations

import struct
from collections.abc import Iterator

FRAME_MAX = 32 << 20
"""the longest body of a frame, in bytes"""
LENGTH = struct.Struct(">I")
UNDECODABLE = (ValueError, TypeError, OverflowError, RecursionError, MemoryError)
"""what decoding a frame's body can raise. msgspec passes on errors of UTF-8, of recursion and of ``__post_init__``"""


class FrameError(Exception):
    """An unrecoverable framing error; the connection must be closed."""


def frame(body: bytes) -> bytes:
    return LENGTH.pack(len(body)) + body


class FrameParser:
    """An incremental frame parser. ``limit``, the maximum body size, may be changed between frames."""

    __slots__ = ("_missing", "_rest", "limit")

    def __init__(self, limit: int = FRAME_MAX) -> None:
        self._rest = bytearray()
        self._missing = 0
        """how many bytes the frame in ``_rest`` still lacks, if its length is known"""
        self.limit = limit

    def feed(self, data: bytes) -> Iterator[bytes]:
        """Consume ``data`` and yield each completed frame body. Raises FrameError if a frame exceeds the limit."""
        if self._rest:
            self._rest += data
            self._missing -= len(data)
            if self._missing > 0:  # a frame that arrives in small pieces is not copied for each
                return
            data = bytes(self._rest)
            self._rest.clear()
        self._missing = 0
        at, size = 0, len(data)
        try:
            while size - at >= 4:
                (length,) = LENGTH.unpack_from(data, at)
                if length > self.limit:
                    raise FrameError(f"a frame of {length} bytes exceeds the limit of {self.limit}")
                end = at + 4 + length
                if end > size:
                    self._missing = end - size
                    break
                body = data[at + 4 : end]
                at = end
                yield body
        finally:
            if at < size:
                self._rest += data[at:]
