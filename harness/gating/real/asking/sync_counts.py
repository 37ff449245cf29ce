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
lazy from harness.live.faults.intercept import file_pattern

REMAINING_MAX = 0.6
"""A sync has vanished only if at most this share of a step's syncs remains. Of two in a commit, half remain."""
FOLLOWERS = 3
"""This many different operations of a thread count as being just after a step."""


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
    """This counts how often each step occurred."""
    synced: Counter[SyncStep] = field(default_factory=Counter)
    """This counts how often each step was the last change to its target before a sync."""
    discarded: Counter[SyncStep] = field(default_factory=Counter)
    """This counts how often each step was the last change to a file that was deleted or replaced without any sync."""
    followers: defaultdict[SyncStep, Counter[str]] = field(default_factory=lambda: defaultdict(Counter))
    """For each step, this counts the crash points that its thread reached next."""
    directories: set[str] = field(default_factory=set)
    """These synced targets are directories."""

    def rate(self, step: SyncStep) -> float:
        """Return the share of a step's occurrences that were synced."""
        return self.synced[step] / self.reached[step]


@dataclass
class _File:
    """A file or a directory. It keeps the ``name`` that it had first, so that a sync may come after a rename."""

    name: str
    last_step: SyncStep | None
    """This is the file's latest step that no sync has followed. It is None while all changes are synced."""
    was_synced: bool = False


class _NodeLife:
    """Follows a node's files from one of its starts to the next."""

    def __init__(self, counts: SyncCounts) -> None:
        self._counts = counts
        self._files: dict[str, _File] = {}
        self._recent_steps: defaultdict[int, deque[SyncStep]] = defaultdict(lambda: deque(maxlen=FOLLOWERS))
        """This maps each thread to its latest steps."""
        self._has_synced_all = False

    def apply(self, operation: Operation) -> None:
        """Count an operation: as a sync, as a step of its own, and as a follower of its thread's latest steps."""
        if operation.verb == SYNC_ALL:
            self._has_synced_all = True
            for file in self._files.values():
                self._sync(file)
            return
        path = operation.new_path if operation.verb == "link" else operation.path
        point = f"{operation.verb} {file_pattern(path)}"
        recent_steps = self._recent_steps[operation.thread]
        for earlier_step in recent_steps:
            self._counts.followers[earlier_step][point] += 1
        for file in self._update_files(operation):
            step = SyncStep(point, file.name)
            file.last_step = step
            self._counts.reached[step] += 1
            if step not in recent_steps:
                recent_steps.append(step)

    def _update_files(self, operation: Operation) -> list[_File]:
        """Apply an operation to the files, and return those that need a sync because of it."""
        path = operation.path
        new_path = operation.new_path
        match operation.verb:
            case "sync":
                self._sync(self._file(path))
                if operation.is_directory:
                    self._counts.directories.add(self._file(path).name)
                return []
            case "create":
                self._files[path] = _File(file_pattern(path), None)
                return [self._files[path], self._parent(path)]
            case "delete":
                self._discard(path)
                return [self._parent(path)]
            case "link":
                self._files[new_path] = self._file(path)
                return [self._parent(new_path)]
            case "rename":
                self._move(path, new_path)
                if dirname(path) == dirname(new_path):
                    return [self._parent(path)]
                return [self._parent(path), self._parent(new_path)]
        return [self._file(path)]

    def _file(self, path: str) -> _File:
        """Return the file at a path. If it is from before the node's start, it may need a sync since then."""
        if path not in self._files:
            start = SyncStep(START, file_pattern(path))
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
        file.last_step = None
        file.was_synced = True

    def _discard(self, path: str) -> None:
        """Forget a path, and count its file as discarded if that was its last name and it was never synced."""
        file = self._files.pop(path, None)
        if file and file.last_step and not file.was_synced:
            has_other_name = any(other is file for other in self._files.values())
            if not has_other_name:
                self._counts.discarded[file.last_step] += 1

    def _move(self, path: str, new_path: str) -> None:
        """Rename a file, or a directory with all that is below it. This replaces what was at the new path."""
        moved_files = {}
        for old_path in list(self._files):
            if old_path == path or old_path.startswith(f"{path}/"):
                moved_files[new_path + old_path.removeprefix(path)] = self._files.pop(old_path)
        self._discard(new_path)
        self._files |= moved_files


def counted(operations: Iterable[Operation]) -> SyncCounts:
    """Count the steps and syncs in the operations of a run."""
    counts = SyncCounts()
    life = _NodeLife(counts)
    for operation in operations:
        if operation.verb == START:
            life = _NodeLife(counts)
        else:
            life.apply(operation)
    return counts


def operations_of(run: Path) -> Iterator[Operation]:
    """Yield the operations of one node after another."""
    for log in sorted(run.glob(f"nodes/*/{FILE}")):
        for line in log.read_bytes().splitlines():
            with suppress(msgspec.MsgspecError):  # A kill has cut the line, or a name is not UTF-8.
                yield msgspec.json.decode(line, type=Operation)


Pair = tuple[SyncCounts, SyncCounts]
"""A pair has the counts of a run of the base, and then those of the same run of the change."""


def missing_syncs(pairs: Sequence[Pair]) -> dict[SyncStep, list[Pair]]:
    """Return each step that lacks a sync in all pairs whose two runs have reached it, with these pairs."""
    missing = {}
    synced_by_base = {step for base, _ in pairs for step in base.synced}
    for step in sorted(synced_by_base):
        reaching_pairs = [
            (base, change) for base, change in pairs if base.reached[step] and change.reached[step]
        ]
        if not reaching_pairs:
            continue
        if _is_discarded(step, reaching_pairs, pairs) or _is_synced_less(step, reaching_pairs):
            missing[step] = reaching_pairs
    return missing


def _is_discarded(step: SyncStep, reaching_pairs: Sequence[Pair], all_pairs: Sequence[Pair]) -> bool:
    """Return whether only the change leaves some files without any sync, however many others it syncs."""
    if any(base.discarded[step] for base, _ in all_pairs):
        return False
    return all(base.synced[step] and change.discarded[step] for base, change in reaching_pairs)


def _is_synced_less(step: SyncStep, pairs: Sequence[Pair]) -> bool:
    """Return whether the change syncs clearly less after a step, in each of the pairs, which all reach it."""
    for base, change in pairs:
        has_fewer_syncs = change.synced[step] <= REMAINING_MAX * base.synced[step]
        has_lower_rate = change.rate(step) <= REMAINING_MAX * base.rate(step)
        if not (has_fewer_syncs and has_lower_rate):
            return False
    highest_of_change = max(change.rate(step) for _, change in pairs)
    lowest_of_base = min(base.rate(step) for base, _ in pairs)
    return highest_of_change < lowest_of_base and not _has_moved(step, pairs)


def _has_moved(step: SyncStep, pairs: Sequence[Pair]) -> bool:
    """Return whether the change syncs the target after a new step, or makes up for half of the loss elsewhere."""
    base_syncs: Counter[SyncStep] = Counter()
    change_syncs: Counter[SyncStep] = Counter()
    for base, change in pairs:
        base_syncs += base.synced
        change_syncs += change.synced
    synced_steps = base_syncs.keys() | change_syncs.keys()
    other_steps = [other for other in synced_steps if other.target == step.target and other != step]

    new_steps = [other for other in other_steps if other not in base_syncs]
    for new_step in new_steps:
        if all(change.synced[new_step] for _, change in pairs):
            return True
    lost = base_syncs[step] - change_syncs[step]
    gained = sum(change_syncs[other] - base_syncs[other] for other in other_steps)
    return 2 * gained >= lost
