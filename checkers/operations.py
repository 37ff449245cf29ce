"""Pairs invocations with completions: ``pair`` into arrays, for long histories, and ``operations`` into objects."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any, NamedTuple

import msgspec
import numpy as np

from checkers.columns import NEMESIS as NEMESIS_CODE
from checkers.columns import NIL, Column, History, Int8, Int64
from checkers.history import NEMESIS, MalformedHistoryError, Op, OpType
from checkers.kernels import pairing, view


class Pairs(NamedTuple):
    """The m operations of a history as parallel arrays, in invocation order.

    ``begin`` and ``end`` int64[m] are positions in the history (``end`` is -1 if there is no completion). ``outcome``
    uint8[m] is OK, FAIL or INFO, and INFO if there is no completion.
    """

    begin: Int64
    end: Int64
    outcome: Int8


def pair(history: History) -> Pairs:
    """Match each client invocation with its completion, in O(n).

    Raises MalformedHistoryError if a process invokes while it has an operation pending, completes without an
    invocation, or completes with a different function or key. A completion may omit the key.
    """
    size = len(history) - int(np.count_nonzero(history.type))  # count the invocations (INVOKE == 0)
    begin, end, outcome = np.empty(size, np.int64), np.empty(size, np.int64), np.empty(size, np.uint8)
    process, high, places = _processes(history)
    shift = len(history.fs).bit_length()
    # pairing.pair bit-packs (operation, function) and (position, type) into one integer each. Use 32-bit arrays if
    # both fit.
    small = max(size << shift, 4 * len(history)) < 1 << 31
    cells: type[np.signedinteger[Any]] = np.int32 if small else np.int64
    problem = np.empty(3, np.int64)
    found = pairing.pair(
        view(process),
        high,
        view(history.type),
        view(history.f),
        view(history.key.kind),
        view(history.key.word),
        shift,
        view(np.empty(places, cells)),
        view(np.empty(size, cells)),
        view(begin),
        view(end),
        view(outcome),
        view(problem),
    )
    pairs = Pairs(begin[:found], end[:found], outcome[:found])
    what, position, otherwise = problem.tolist()
    if what != pairing.FINE:
        raise MalformedHistoryError(_pairing_error(history, pairs, what, position))
    if otherwise:
        _same_keys(history, pairs)
    return pairs


def _processes(history: History) -> tuple[Int64, int, int]:
    """Return (each op's process id, renumbered if sparse; the largest id, or 0 if renumbered; the table size)."""
    process = history.process
    high = int(process.max()) if len(process) else 0
    if high <= 4 * len(process) + 1024:
        return process, high, max(high, 0) + len(history.names) + 1
    _, codes = np.unique(process, return_inverse=True)
    return np.where(process == NEMESIS_CODE, NEMESIS_CODE, codes), 0, len(process)


def _pairing_error(history: History, pairs: Pairs, problem: int, position: int) -> str:
    op = history[position]
    here = f"op {op.index}: process {op.process}"
    if problem == pairing.NOTHING_OPEN:
        return f"{here} completes {op.f} ({op.type}) without having invoked anything"
    own = np.flatnonzero(history.process[pairs.begin] == history.process[position])
    opened = history[int(pairs.begin[own[-1]])]
    if problem == pairing.STILL_OPEN:
        return f"{here} invokes {op.f} while its {opened.f} (op {opened.index}) is still pending"
    return f"{here} completes {op.f}, but had invoked {opened.f} at op {opened.index}"


def _same_keys(history: History, pairs: Pairs) -> None:
    done = pairs.end >= 0
    begin, end = pairs.begin[done], pairs.end[done]
    key: Column = history.key
    differ = (key.kind[end] != NIL) & (
        (key.kind[begin] != key.kind[end]) | (key.word[begin] != key.word[end])
    )
    for at in np.flatnonzero(differ).tolist():
        invoked, completed = history[int(begin[at])], history[int(end[at])]
        if invoked.key != completed.key or type(invoked.key) is not type(completed.key):
            raise MalformedHistoryError(
                f"op {completed.index}: process {completed.process} completes {completed.f} on key "
                f"{completed.key!r}, but had invoked it on key {invoked.key!r} at op {invoked.index}"
            )


class Operation(msgspec.Struct, gc=False):
    """An invocation and its completion, at history positions ``begin`` and ``end`` (None without a completion)."""

    invoke: Op
    begin: int
    completion: Op | None = None
    end: int | None = None

    @property
    def type(self) -> OpType:
        """The completion's type; ``info`` without a completion."""
        return "info" if self.completion is None else self.completion.type

    @property
    def f(self) -> str:
        return self.invoke.f

    @property
    def key(self) -> Any:
        return self.invoke.key

    @property
    def asked(self) -> Any:
        """The value of the invocation."""
        return self.invoke.value

    @property
    def answer(self) -> Any:
        """The value of an ``ok`` completion; None without one."""
        return self.completion.value if self.completion is not None and self.completion.type == "ok" else None

    @property
    def node(self) -> str | None:
        done = self.completion
        return done.node if done is not None and done.node is not None else self.invoke.node

    def indexes(self) -> list[int]:
        """Return ``Op.index`` of the invocation and of the completion."""
        return [self.invoke.index] if self.completion is None else [self.invoke.index, self.completion.index]


def operations(history: Iterable[Op]) -> list[Operation]:
    """Match each client invocation with its completion, and return the operations in invocation order.

    Operations still pending at the end have no completion. Raises MalformedHistoryError if a process completes
    without an invocation, or invokes while it has an operation pending.
    """
    found: list[Operation] = []
    pending: dict[int | str, Operation] = {}
    for position, op in enumerate(history):
        process = op.process
        if process == NEMESIS:
            continue
        if op.type == "invoke":
            if process in pending:
                first = pending[process].invoke.index
                raise MalformedHistoryError(
                    f"op {op.index}: process {process} invokes {op.f} while its op {first} is still pending"
                )
            pending[process] = operation = Operation(op, position)
            found.append(operation)
        else:
            open_operation = pending.pop(process, None)
            if open_operation is None:
                raise MalformedHistoryError(
                    f"op {op.index}: process {process} has a completion ({op.type}) without an invocation"
                )
            open_operation.completion = op
            open_operation.end = position
    return found
