"""Checks reads of committed offsets in Kafka-style logs.

Commit A is definitely superseded once a commit that began after A completed has succeeded. A read may return the
offset of any commit that was not definitely superseded when the read began. So only a few commits per key need to be
remembered.

A log may return the next offset to read, which is the committed one plus one, provided that it always does.

A read that returns less has missed a commit. Only its node's last read can tell a late commit from a lost one.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from enum import Enum, auto
from typing import Any, NamedTuple

import msgspec

from checkers.collections.kafka_log import Witness
from checkers.formatting import moment, who
from checkers.history import MalformedHistoryError, Op

Report = Callable[[str, Witness, str], None]


class Fate(Enum):
    """What later reads say about a commit that a read has missed, the gravest first."""

    LOST = auto()
    """this is the node's last final read"""
    UNSETTLED = auto()
    """any other read of a node that did not catch up"""
    STALE = auto()
    """the node has caught up since, or it took no part in the final reads"""


class Miss(NamedTuple):
    """A ``read`` of ``key`` that returned less than an acknowledged ``commit``. ``text`` lacks its subject."""

    key: str
    commit: Witness
    read: Witness
    text: str


class _Commit(msgspec.Struct, eq=False):
    offset: int
    begin: int
    end: int | None = None
    failed: bool = False


class _Key(msgspec.Struct):
    current: list[_Commit] = []
    acknowledged: Witness | None = None
    """the commit that completed last"""
    offsets: set[int] = set()
    """the offsets that were committed while the log's shift was unknown"""
    greatest: int = -1
    """the greatest offset committed so far, failed commits included"""


class _Read(msgspec.Struct, eq=False):
    """A read of committed offsets. ``candidates``: key -> the commits whose offset the read may return."""

    candidates: dict[str, list[_Commit]]
    acknowledged: dict[str, Witness]
    """key -> the last commit that completed before the read began"""
    is_final: bool


class Commits:
    """A checker for reads of committed offsets. It passes each offset that is too high to the callback ``report``."""

    def __init__(self, report: Report) -> None:
        self._report = report
        self._keys: dict[str, _Key] = {}
        self._open: dict[int | str, list[tuple[str, _Commit]]] = {}
        self._reads: dict[int | str, _Read] = {}
        self._time = 0
        self._shift: int | None = None
        """what the log adds to a committed offset, 0 or 1; None until a read shows it"""
        self.counts = {"commits": 0, "commits_read": 0}
        self.misses: list[Miss] = []
        self._last_reads: dict[tuple[str, str], Witness] = {}
        """(key, node) -> the node's last read of the key"""
        self._final_reads: dict[str, set[str]] = {}
        """key -> the nodes that have answered a final read of it"""

    def began(self, op: Op, *, is_final: bool = False) -> None:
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
            acknowledged = {
                key: state.acknowledged for key, state in self._keys.items() if state.acknowledged
            }
            candidates = {key: list(self._keys[key].current) for key in acknowledged}
            self._reads[op.process] = _Read(candidates, acknowledged, is_final)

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
                    state.acknowledged = Witness(invoke, op)
                    commit.end = self._time
                    state.current = [
                        c for c in state.current if c is commit or c.end is None or c.end > commit.begin
                    ]
        elif invoke.f == "committed":
            read = self._reads.pop(op.process)
            if op.type == "ok":
                self._judge(read, invoke, op)

    def fates(self) -> Iterator[tuple[Miss, Fate]]:
        """Yield each read that missed a commit, with what became of the commit on its node."""
        missed = {(miss.key, miss.read.invoke.index) for miss in self.misses}
        for miss in self.misses:
            node = _node(miss.read)
            last = self._last_reads[miss.key, node]
            has_caught_up = (miss.key, last.invoke.index) not in missed
            final = self._final_reads.get(miss.key)
            if has_caught_up or (final is not None and node not in final):
                yield miss, Fate.STALE
            else:
                yield miss, Fate.LOST if final is not None and miss.read is last else Fate.UNSETTLED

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
            self._last_reads[key, _node(by)] = by
            if read.is_final:
                self._final_reads.setdefault(key, set()).add(_node(by))
            low = min((c.offset for c in candidates if not c.failed), default=-1)
            if got.get(key, -1) < low + shift:
                shown = f"offset {got[key]}" if key in got else "no offset"
                commit = read.acknowledged[key]
                text = (
                    f"read the committed offset of key {key} and got {shown}, but {who(commit.done)} had committed "
                    f"offset {_offsets(commit.invoke)[key]} at {moment(commit.done)}"
                    + (", and this log returns the committed offset plus one" if shift else "")
                )
                self.misses.append(Miss(key, commit, by, text))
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


def _node(read: Witness) -> str:
    """Return the node that answered a read, or its client if the history names no nodes."""
    return read.done.node or read.invoke.node or who(read.invoke)


def _offsets(op: Op) -> dict[str, int]:
    value: Any = op.value if op.value is not None else {}
    if not isinstance(value, dict) or any(type(offset) is not int for offset in value.values()):
        raise MalformedHistoryError(f"op {op.index}: expected a map from keys to offsets, got {value!r}")
    return {str(key): offset for key, offset in value.items()}
