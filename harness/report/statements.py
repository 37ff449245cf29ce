"""Finds the SQL statements of the transactions that an anomaly without a cycle involves."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import suppress
from pathlib import Path

from checkers import history
from checkers.formatting import canonical
from checkers.history import MalformedHistoryError, Op
from harness.diagnosis import prose
from harness.diagnosis.operations import Operation
from harness.report.cycle import Transaction

CITED_MAX, CONCURRENT_MAX = 6, 3


def involved_transactions(cited: Sequence[Operation], history_file: Path | None) -> list[Transaction]:
    """Return the ``cited`` transactions, and a few that wrote to their keys at the same time."""
    spans = [(one.invoke, one.complete) for one in cited if one.complete and one.invoke.f == "txn"][
        :CITED_MAX
    ]
    if history_file is None or not spans:
        return []
    own = {done.index for _, done in spans}
    found = []
    concurrent = []
    for invoke, done in _recorded(history_file, max(own)):
        name = f"client {invoke.process}, {prose.span(invoke.time, done.time, 3)}"
        statements = [str(statement) for statement in done.statements]
        if done.index in own:
            found.append(Transaction(name, statements))
        elif any(
            invoke.index < end.index
            and begin.index < done.index
            and _keys(begin) & _keys(invoke, ignored="r")
            for begin, end in spans
        ):
            concurrent.append(Transaction(f"concurrent: {name}", statements))
    return found + concurrent[:CONCURRENT_MAX]


def _recorded(history_file: Path, last: int) -> Iterator[tuple[Op, Op]]:
    """Yield the invocation and completion of each transaction with statements that began before the op ``last``."""
    pending: dict[int | str, Op] = {}
    with suppress(OSError, MalformedHistoryError):
        for op in history.read(history_file):
            if op.type == "invoke" and op.index < last:
                pending[op.process] = op
            elif (invoke := pending.pop(op.process, None)) and isinstance(op.statements, list):
                yield invoke, op
            if op.index >= last and not pending:
                return


def _keys(invoke: Op, ignored: str = "") -> set[bytes]:
    """Return the keys of a transaction's steps, except for those of the ``ignored`` kind."""
    steps = invoke.value if isinstance(invoke.value, list | tuple) else ()
    return {
        canonical(step[1])
        for step in steps
        if isinstance(step, list | tuple) and step[1:] and step[0] != ignored
    }
