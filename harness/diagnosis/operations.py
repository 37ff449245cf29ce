"""Pair the invocations in a history with their completions. Malformed histories are tolerated."""

from __future__ import annotations

import re
from collections.abc import Callable, Collection, Iterator
from typing import Any, NamedTuple

import msgspec
import numpy as np

from checkers.columns import INVOKE, NEMESIS, TYPES, History, Int64
from checkers.history import Op
from harness.diagnosis import prose
from harness.diagnosis.responders import Responders

GOLDEN = 0x9E3779B9
"""2**32 divided by the golden ratio: the multiplier of the Fibonacci hash used to sample operations."""
RUN_DIRECTORY = re.compile(r"(?<![\w/.])/[^\s'\"]*?(?=/nodes/[^/\s]+/data\b)")
"""This matches the path of a run's directory where an error names a file of a node."""


class Operation(msgspec.Struct, gc=False):
    """An invocation paired with its completion. ``complete`` is None if no completion was recorded."""

    invoke: Op
    complete: Op | None

    @property
    def stop(self) -> int | None:
        """Return the completion time in ns; None without a completion, or with an indeterminate one (``info``)."""
        return self.complete.time if self.complete is not None and self.complete.type != "info" else None


class Chosen(NamedTuple):
    """A sample of a history's operations.

    ``lines`` holds the history positions of their invocations and completions. For each completed operation,
    ``begin`` and ``end`` hold the indexes into ``lines`` of its invocation and its completion.
    """

    history: History
    lines: Int64
    begin: Int64
    end: Int64
    responders: Responders


class Operations:
    """Operations in invocation order, with the history positions ``begin`` and ``end`` (-1 if never completed)."""

    def __init__(
        self,
        history: History,
        shown: Callable[[Op], Op] = lambda op: op,
        responders: Responders | None = None,
    ) -> None:
        """``shown`` converts each op that is looked up."""
        self.history = history
        self.responders = responders or Responders()
        self._shown = shown
        clients = np.flatnonzero(history.process != NEMESIS)
        order = clients[np.argsort(history.process[clients], kind="stable")]
        process, invokes = history.process[order], history.type[order] == INVOKE
        # an invocation is completed by the next op of its process, unless that is another invocation
        completed = np.zeros(len(order), np.bool_)
        completed[:-1] = (process[1:] == process[:-1]) & ~invokes[1:]
        end = np.where(completed, np.roll(order, -1), -1)[invokes]
        begin = order[invokes]
        sequence = np.argsort(begin)
        self.begin: Int64 = begin[sequence]
        self.end: Int64 = end[sequence]

    def __len__(self) -> int:
        return len(self.begin)

    def outcomes(self) -> dict[str, int]:
        """Count the operations by outcome: ok, fail, info, or ``open`` without a completion."""
        types = np.bincount(self.history.type[self.end[self.end >= 0]], minlength=len(TYPES)).tolist()
        return dict(zip(TYPES, types, strict=True)) | {"open": int((self.end < 0).sum())}

    def named(self, indexes: Collection[int]) -> np.ndarray[tuple[int], np.dtype[np.bool_]]:
        """Return a mask of the operations whose invocation or completion has a history index in ``indexes``."""
        # Add a trailing False as a sentinel: operations that never completed have ``end`` == -1 and index it.
        lines = np.zeros(len(self.history) + 1, np.bool_)
        lines[:-1] = np.isin(self.history.index, np.fromiter(indexes, np.int64, len(indexes)))
        return lines[self.begin] | lines[self.end]

    def by_index(self, indexes: Collection[int]) -> dict[int, Operation]:
        """Look up operations by history index. Each is keyed by both its invocation's and its completion's index."""
        return {index: o for o in self._decoded(self.named(indexes)) for index in history_indexes(o)}

    def at(self, lines: np.ndarray[tuple[int], np.dtype[np.bool_]]) -> list[Operation]:
        """Return the operations whose invocation or completion is in the mask ``lines``."""
        return self._decoded(lines[self.begin] | (lines[self.end] & (self.end >= 0)))

    def completed(
        self, lines: np.ndarray[tuple[int], np.dtype[np.bool_]], step: int = 1
    ) -> Iterator[Operation]:
        """Yield the operations that complete in the mask ``lines``, by that time; backwards if ``step`` is -1."""
        chosen = np.flatnonzero(lines[self.end] & (self.end >= 0))
        for n in chosen[np.argsort(self.history.time[self.end[chosen]], kind="stable")][::step]:
            yield self._operation(self.begin.item(n), self.end.item(n))

    def _operation(self, begin: int, end: int) -> Operation:
        completion = self.responders.completed(self._shown(self.history[end])) if end >= 0 else None
        return Operation(self._shown(self.history[begin]), completion)

    def _decoded(self, chosen: np.ndarray[tuple[int], np.dtype[np.bool_]]) -> list[Operation]:
        pairs = zip(self.begin[chosen].tolist(), self.end[chosen].tolist(), strict=True)
        return [self._operation(begin, end) for begin, end in pairs]

    def chosen(self, share: int, witnesses: Collection[int]) -> Chosen:
        """Sample about one in ``share`` operations, plus all whose history index is in ``witnesses``.

        Sampling uses a hash rather than a fixed stride, which could hide one of two clients that alternate.
        """
        hashes = np.arange(len(self), dtype=np.uint64) * np.uint64(GOLDEN) & np.uint64(0xFFFFFFFF)
        kept = self.named(witnesses) | (hashes * np.uint64(share) < 1 << 32)
        begin, end = self.begin[kept], self.end[kept]
        completed = end >= 0
        lines = np.sort(np.concatenate((begin, end[completed])))
        first, last = (np.searchsorted(lines, positions[completed]) for positions in (begin, end))
        return Chosen(self.history, lines, first, last, self.responders)


def of_nemesis(history: History) -> list[Op]:
    return [history[at] for at in np.flatnonzero(history.process == NEMESIS).tolist()]


def last_time(history: History) -> int:
    """Return the time of the last op in ns, or 0."""
    return int(history.time.max()) if len(history) else 0


def history_indexes(operation: Operation) -> list[int]:
    """Return the history indexes of the invocation and, if there is one, the completion."""
    complete = operation.complete
    return [operation.invoke.index] if complete is None else [operation.invoke.index, complete.index]


def end_time(operation: Operation) -> int:
    """Return the time in ns of the completion, or of the invocation if the operation never completed."""
    return operation.invoke.time if operation.complete is None else operation.complete.time


def contacted_node(operation: Operation) -> str:
    """Return the node to which the client sent the request, or "" if the history does not say."""
    return operation.invoke.node or (operation.complete and operation.complete.node) or ""


def responding_node(operation: Operation) -> str:
    """Return the node that responded, or else the one that was asked; "" if that is unknown, or several did."""
    nodes = responding_nodes(operation)
    return nodes[0] if len(nodes) == 1 else ""


def responding_nodes(operation: Operation) -> list[str]:
    """Return the nodes that responded, or else the one that was asked; none if that is unknown."""
    done = operation.complete
    if done is not None and done.responders is not None:
        return list(done.responders)
    node = (done and done.node) or operation.invoke.node
    return [node] if node else []


def error_of(operation: Operation) -> str:
    """Return the error with which the operation completed, in words, or ""."""
    if operation.complete is None:
        return ""
    error = prose.error(operation.complete.error)
    return prose.cut(RUN_DIRECTORY.sub("\u2026", error), 140)


def answered_by(operation: Operation) -> str:
    """Name the responding nodes, unless that is just the node that the client first contacted."""
    nodes = responding_nodes(operation)
    return "" if nodes == [contacted_node(operation)] else prose.listing(nodes)


def steps_on(operation: Operation, keys: Collection[str]) -> list[str]:
    """Format a transaction's reads and writes of ``keys``; an empty list for any other operation."""
    done = operation.complete
    value = done.value if done is not None and done.value is not None else operation.invoke.value
    steps = [s for s in value if prose.is_step(s)] if isinstance(value, list) else []
    answered = done is not None and done.type == "ok"
    return [
        prose.brief("txn", [[*step[:2], _abbreviate_to_duplicate(step[2])]])
        + (" = null" if answered and step[0] == "r" and step[2] is None else "")
        for step in steps
        if prose.compact(step[1]) in keys
    ]


def _abbreviate_to_duplicate(value: Any) -> Any:
    """Abbreviate a long list to the part around its first duplicate element. Return other values unchanged."""
    if isinstance(value, list) and len(value) > 5:
        again = next((i for i, item in enumerate(value) if item in value[:i]), None)
        if again is not None:
            first = value.index(value[again])
            between = value[first:again] if again - first < 3 else [value[again], "\u2026"]
            return [*["\u2026"] * (first > 0), *between, value[again], *["\u2026"] * (again + 1 < len(value))]
    return value
