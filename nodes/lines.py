"""Splits a stream of bytes into lines of limited length."""

from __future__ import annotations

from collections.abc import Sequence


class LineParser:
    """An incremental line parser, which holds at most ``limit`` bytes."""

    __slots__ = ("_limit", "_partial", "_skipping")

    def __init__(self, limit: int) -> None:
        self._limit = limit
        self._partial = bytearray()
        self._skipping = False

    def feed(self, data: bytes) -> Sequence[bytes | None]:
        """Return the lines that ``data`` completes, without newlines.

        A line longer than the limit yields one None as soon as that is known, and the rest of it is skipped.
        """
        if self._skipping:
            _, newline, data = data.partition(b"\n")
            self._skipping = not newline
        may_exceed = len(self._partial) + len(data) > self._limit
        lines = data.split(b"\n")
        rest = lines.pop()
        if lines and self._partial:
            lines[0] = b"".join((self._partial, lines[0]))
            self._partial.clear()
        self._partial += rest
        if not may_exceed:
            return lines
        checked = [line if len(line) <= self._limit else None for line in lines]
        if len(self._partial) > self._limit:
            self._partial.clear()
            self._skipping = True
            checked.append(None)
        return checked
