"""Records operations in real-time order, in memory and in ``history.jsonl``."""

from __future__ import annotations

from pathlib import Path

from checkers.history import NEMESIS, Op, encode

FLUSH_GAP_NS = 100_000_000
"""Under load, two flushes are at least this far apart. A flush of every line would slow the clients down."""


class Recorder:
    """A writer that gives each op its index and appends it to the history.

    If ``unbuffered``, lines are flushed as they come, or a few at a time under load. Real-time runs use this so that
    a killed harness leaves a valid prefix. Without a ``path`` the history stays in memory.
    """

    def __init__(self, path: Path | None, *, unbuffered: bool) -> None:
        self.path = path
        self.ops: list[Op] = []
        self._unbuffered = unbuffered
        self._next_flush_ns = 0
        self._file = path.open("wb") if path is not None else None

    def record(self, op: Op) -> Op:
        """Give ``op`` the next index, append it to the history, and return it."""
        op.index = len(self.ops)
        self.ops.append(op)
        if self._file is None:
            return op
        self._file.write(encode(op))
        if self._unbuffered:
            is_flush_due = op.time >= self._next_flush_ns or op.process == NEMESIS
            if is_flush_due:
                self._next_flush_ns = op.time + FLUSH_GAP_NS
                self._file.flush()
        return op

    def close(self) -> None:
        if self._file is not None:
            self._file.close()
