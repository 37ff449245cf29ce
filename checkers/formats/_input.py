"""Chunked reading of a file, with line and column numbers for error messages."""

from __future__ import annotations

import re
from pathlib import Path
from typing import BinaryIO, NoReturn

from checkers.formats._errors import fail_at

PIECE_BYTES = 1 << 20
OP_BYTES_MAX = 1 << 26
"""a longer op is rejected, so that a file without line ends is not read completely into memory"""

COMMENT = re.compile(rb"[ \t]*(?:#(?![_{a-z]+[.{])|//|;|--|==|\*\*)")
"""the beginning of a comment line"""

MARK = b"\xef\xbb\xbf"
"""the byte-order mark that some editors write before UTF-8 text"""


def unmarked(head: bytes) -> bytes:
    """Remove the byte-order mark from the beginning of a file."""
    return head.removeprefix(MARK)


class Input:
    """A read buffer over a file. ``data[:size]`` holds the current chunk, followed by a zero byte."""

    def __init__(self, path: Path, file: BinaryIO) -> None:
        self.path = path
        self.data = bytearray(PIECE_BYTES + 1)
        self.size = 0
        self.ended = False
        self._file = file
        self._lines = 0
        self._column = 0
        self._started = False

    def more(self, at: int) -> bool:
        """Drop the buffer up to ``at`` and read a chunk; False at end of file. Adds a missing final newline."""
        if self.ended:
            return False
        lines = self.data.count(b"\n", 0, at)
        if lines:
            self._lines += lines
            self._column = at - 1 - self.data.rfind(b"\n", 0, at)
        else:
            self._column += at
        kept = self.size - at
        if kept > OP_BYTES_MAX:
            self.fail(at, f"an op is larger than {OP_BYTES_MAX >> 20} MB")
        grown = len(self.data) if kept < PIECE_BYTES // 2 else min(8 * kept, OP_BYTES_MAX) + PIECE_BYTES
        if grown > len(self.data):
            data = bytearray(grown)
            data[:kept] = self.data[at : self.size]
            self.data = data
        else:
            self.data[:kept] = self.data[at : self.size]
        with memoryview(self.data) as view:
            count: int = self._file.readinto(view[kept : len(self.data) - 2])  # type: ignore[attr-defined]
        if not self._started and self.data.startswith(MARK):
            self.data[: len(MARK)] = b" " * len(MARK)
        self._started = True
        self.size = kept + count
        if count == 0:
            self.ended = True
            if kept and self.data[kept - 1] != 10:
                self.data[kept] = 10
                self.size += 1
        self.data[self.size] = 0
        return self.size > 0

    def fail(self, at: int, what: str) -> NoReturn:
        """Raise MalformedHistoryError about a position in ``data``. Its column counts characters."""
        before = bytes(self.data[:at])
        lines = before.count(b"\n")
        if lines:
            before = before[before.rfind(b"\n") + 1 :]
        column = len(before.decode("utf-8", "replace")) + (0 if lines else self._column)
        fail_at(self.path, self._lines + lines + 1, what, column + 1)

    def text(self, begin: int, end: int) -> str:
        """Decode a part of ``data``. Raises MalformedHistoryError."""
        try:
            return self.data[begin:end].decode()
        except UnicodeDecodeError as e:
            self.fail(begin + e.start, "not UTF-8 text")
