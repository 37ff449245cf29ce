"""Checks reads of committed offsets in Kafka-style logs.

Commit A is definitely superseded once a commit that began after A completed has succeeded. A read may return the
offset of any commit that was not definitely superseded when the read began. So only a few commits per key need to be
remembered.

A log may return the next offset to read, which is the committed one plus one, provided that it always does.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

import msgspec

from checkers.collections.kafka_log import Witness
from checkers.history import MalformedHistoryError, Op

Report = Callable[[str, Witness, str], None]


class _Commit(msgspec.Struct, eq=False):
    offset: int
    begin: int
    end: int | None = None
    failed: bool = False


class _Key(msgspec.Struct):
    current: list[_Commit] = []
    acknowledged: bool = False
    offsets: set[int] = set()
    """the offsets that were committed while the log's shift was unknown"""
    greatest: int = -1
    """the greatest offset committed so far, failed commits included"""


class _Read(msgspec.Struct, eq=False):
    """A read of committed offsets. ``candidates``: key -> the commits whose offset the read may return."""

    candidates: dict[str, list[_Commit]]


class Commits:
    """A checker for reads of committed offsets. It passes each anomaly to the callback ``report``."""

    def __init__(self, report: Report) -> None:
        self._report = report
        self._keys: dict[str, _Key] = {}
        self._open: dict[int | str, list[tuple[str, _Commit]]] = {}
        self._reads: dict[int | str, _Read] = {}
        self._time = 0
        self._shift: int | None = None
        """what the log adds to a committed offset, 0 or 1; None until a read shows it"""
        self.counts = {"commits": 0, "commits_read": 0}

    def began(self, op: Op) -> None:
        self._time += 1
        if op.f == "commit":
            mine = self._open[op.process] = []
            for key, offset in _offsets(op).items():
                commit = _Commit(offset, self._time)
                state = self._keys.setdefault(key, _Key())
                state.current.append(commit)
                state.greatest = max(state.greatest, offset)
                if self._shift is None:
                    state.offsets.add(offset)
                mine.append((key, commit))
                for read in self._reads.values():
                    if key in read.candidates:
                        read.candidates[key].append(commit)
        elif op.f == "committed":
            self._reads[op.process] = _Read(
                {key: list(state.current) for key, state in self._keys.items() if state.acknowledged}
            )

    def ended(self, invoke: Op, op: Op) -> None:
        self._time += 1
        if invoke.f == "commit":
            for key, commit in self._open.pop(op.process, []):
                state = self._keys[key]
                if op.type == "fail":
                    commit.failed = True
                    state.current.remove(commit)
                elif op.type == "ok":
                    self.counts["commits"] += 1
                    state.acknowledged = True
                    commit.end = self._time
                    state.current = [
                        c for c in state.current if c is commit or c.end is None or c.end > commit.begin
                    ]
        elif invoke.f == "committed":
            read = self._reads.pop(op.process)
            if op.type == "ok":
                self._judge(read, invoke, op)

    def _shift_in(self, got: dict[str, int]) -> int | None:
        """Return the shift if only one explains an offset of a read."""
        for key, offset in got.items():
            committed = self._keys[key].offsets if key in self._keys else set()
            shifts = [shift for shift in (0, 1) if offset - shift in committed]
            if offset > 0 and len(shifts) == 1:
                return shifts[0]
        return None

    def _judge(self, read: _Read, invoke: Op, op: Op) -> None:
        by = Witness(invoke, op)
        got = _offsets(op)
        if self._shift is None:
            self._shift = self._shift_in(got)
        shift = self._shift or 0
        asked = {str(key) for key in invoke.value} if isinstance(invoke.value, list | tuple) else None
        for key, candidates in read.candidates.items():
            if asked is not None and key not in asked:
                continue
            self.counts["commits_read"] += 1
            low = min((c.offset for c in candidates if not c.failed), default=-1)
            if got.get(key, -1) < low + shift:
                shown = f"offset {got[key]}" if key in got else "no offset"
                self._report(
                    "lost-commit",
                    by,
                    f"read the committed offset of key {key} and got {shown}, but an offset of at least "
                    f"{low} had been committed"
                    + (", and this log returns the committed offset plus one" if shift else ""),
                )
        for key, offset in got.items():
            state = self._keys.get(key)
            # Offset 0 is always valid: a client with no commits starts at the beginning of the log.
            if offset > max(0, state.greatest + shift if state is not None else 0):
                most = "nothing" if state is None else f"no offset above {state.greatest}"
                self._report(
                    "unexpected-commit",
                    by,
                    f"read the committed offset of key {key} and got offset {offset}, but {most} had been "
                    "committed",
                )


def _offsets(op: Op) -> dict[str, int]:
    value: Any = op.value if op.value is not None else {}
    if not isinstance(value, dict) or any(type(offset) is not int for offset in value.values()):
        raise MalformedHistoryError(f"op {op.index}: expected a map from keys to offsets, got {value!r}")
    return {str(key): offset for key, offset in value.items()}
