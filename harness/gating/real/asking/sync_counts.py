"""Counts a run's syncs by the step that they follow, and compares these counts between two versions.

The rules are in README.md.
"""

from __future__ import annotations

from collections import Counter, defaultdict, deque
from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path
from posixpath import dirname
from typing import NamedTuple

import msgspec

from harness.live.faults.file_log import FILE, START, SYNC_ALL

REMAINING_MAX = 0.6
"""The share of a step's syncs that may remain if one has vanished. Of two syncs in a commit, half remain."""
FOLLOWERS = 3
"""how many different operations of a thread count as just after a step"""


class Operation(msgspec.Struct):
    """A line of ``file-operations.jsonl``."""

    verb: str
    path: str = ""
    new_path: str = ""
    thread: int = 0
    is_directory: bool = False


class SyncStep(NamedTuple):
    """A crash point, or ``START``, and the file or directory that needs a sync after it."""

    point: str
    target: str


@dataclass
class SyncCounts:
    """What the nodes of one run did."""

    reached: Counter[SyncStep] = field(default_factory=Counter)
    synced: Counter[SyncStep] = field(default_factory=Counter)
    """how often the step was the last change to its target before a sync"""
    discarded: Counter[SyncStep] = field(default_factory=Counter)
    """how often it was the last change to a file that was deleted or replaced, and never synced"""
    followers: defaultdict[SyncStep, Counter[str]] = field(default_factory=lambda: defaultdict(Counter))
    """the crash points that its thread reached next"""
    directories: set[str] = field(default_factory=set)
    """the synced targets that are directories"""

    def rate(self, step: SyncStep) -> float:
        return self.synced[step] / self.reached[step]


@dataclass
class _File:
    """A file or a directory. It keeps the ``name`` that it had first, so that a sync may come after a rename."""

    name: str
    last_step: SyncStep | None
    """None while all its changes are synced"""
    was_synced: bool = False


class _Life:
    """Follows a node's files from one of its starts to the next."""

    def __init__(self, counts: SyncCounts) -> None:
        self._counts = counts
        self._files: dict[str, _File] = {}
        self._recent: defaultdict[int, deque[SyncStep]] = defaultdict(lambda: deque(maxlen=FOLLOWERS))
        self._has_synced_all = False

    def apply(self, operation: Operation) -> None:
        verb = operation.verb
        if verb == SYNC_ALL:
            self._has_synced_all = True
            for file in self._files.values():
                self._sync(file)
            return
        point = f"{verb} {_pattern(operation.new_path if verb == 'link' else operation.path)}"
        recent = self._recent[operation.thread]
        for step in recent:
            self._counts.followers[step][point] += 1
        for file in self._changed_by(operation):
            file.last_step = SyncStep(point, file.name)
            self._counts.reached[file.last_step] += 1
            if file.last_step not in recent:
                recent.append(file.last_step)

    def _changed_by(self, operation: Operation) -> list[_File]:
        """Apply an operation to the files, and return those that need a sync because of it."""
        path, new_path = operation.path, operation.new_path
        match operation.verb:
            case "sync":
                self._sync(self._file(path))
                if operation.is_directory:
                    self._counts.directories.add(self._file(path).name)
                return []
            case "create":
                self._files[path] = _File(_pattern(path), None)
                return [self._files[path], self._parent(path)]
            case "delete":
                self._discard(path)
                return [self._parent(path)]
            case "link":
                self._files[new_path] = self._file(path)
                return [self._parent(new_path)]
            case "rename":
                self._move(path, new_path)
                parents = {dirname(one): self._parent(one) for one in (path, new_path)}
                return list(parents.values())
        return [self._file(path)]

    def _file(self, path: str) -> _File:
        if path not in self._files:  # an earlier life may have left it unsynced
            start = SyncStep(START, _pattern(path))
            self._files[path] = _File(start.target, start, was_synced=True)
            self._counts.reached[start] += 1
            if self._has_synced_all:
                self._sync(self._files[path])
        return self._files[path]

    def _parent(self, path: str) -> _File:
        return self._file(dirname(path) or ".")

    def _sync(self, file: _File) -> None:
        if file.last_step:
            self._counts.synced[file.last_step] += 1
        file.last_step, file.was_synced = None, True

    def _discard(self, path: str) -> None:
        file = self._files.pop(path, None)
        if file and file.last_step and not file.was_synced:
            has_other_name = any(other is file for other in self._files.values())
            self._counts.discarded[file.last_step] += not has_other_name

    def _move(self, path: str, new_path: str) -> None:
        moved = [one for one in self._files if (one + "/").startswith(path + "/")]
        files = {new_path + one.removeprefix(path): self._files.pop(one) for one in moved}
        self._discard(new_path)
        self._files |= files


def _pattern(path: str) -> str:
    from harness.live.faults.intercept import file_pattern  # noqa: PLC0415 (it loads only on Unix)

    return file_pattern(path)


def counted(operations: Iterable[Operation]) -> SyncCounts:
    counts = SyncCounts()
    life = _Life(counts)
    for operation in operations:
        if operation.verb == START:
            life = _Life(counts)
        else:
            life.apply(operation)
    return counts


def operations_of(run: Path) -> Iterator[Operation]:
    """Yield the operations of one node after another."""
    for log in sorted(run.glob(f"nodes/*/{FILE}")):
        for line in log.read_bytes().splitlines():
            with suppress(msgspec.MsgspecError):  # a kill has cut the line, or a name is no UTF-8
                yield msgspec.json.decode(line, type=Operation)


Pair = tuple[SyncCounts, SyncCounts]
"""a run of the base, and the same run of the change"""


def missing_syncs(pairs: Sequence[Pair]) -> dict[SyncStep, list[Pair]]:
    """Return each step that lacks a sync in all pairs whose two runs have reached it, with these pairs."""
    found = {}
    for step in sorted({step for base, _ in pairs for step in base.synced}):
        telling = [(base, change) for base, change in pairs if base.reached[step] and change.reached[step]]
        is_missing = _is_discarded(step, telling, pairs) or _is_synced_less(step, telling)
        if telling and is_missing:
            found[step] = telling
    return found


def _is_discarded(step: SyncStep, telling: Sequence[Pair], pairs: Sequence[Pair]) -> bool:
    """Return whether only the change leaves some files without any sync, however many others it syncs."""
    if any(base.discarded[step] for base, _ in pairs):
        return False
    return all(base.synced[step] and change.discarded[step] for base, change in telling)


def _is_synced_less(step: SyncStep, pairs: Sequence[Pair]) -> bool:
    for base, change in pairs:
        has_fewer = change.synced[step] <= REMAINING_MAX * base.synced[step]
        if not (has_fewer and change.rate(step) <= REMAINING_MAX * base.rate(step)):
            return False
    is_apart = all(change.rate(step) < base.rate(step) for base, _ in pairs for _, change in pairs)
    return is_apart and not _has_moved(step, pairs)


def _has_moved(step: SyncStep, pairs: Sequence[Pair]) -> bool:
    """Return whether the change syncs the target after a new step, or makes up for half of the loss elsewhere."""
    before = sum((base.synced for base, _ in pairs), Counter[SyncStep]())
    after = sum((change.synced for _, change in pairs), Counter[SyncStep]())
    others = [other for other in before | after if other.target == step.target and other != step]
    has_new_step = any(other not in before and all(c.synced[other] for _, c in pairs) for other in others)
    gained = sum(after[other] - before[other] for other in others)
    return has_new_step or 2 * gained >= before[step] - after[step]
