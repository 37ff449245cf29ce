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
from harness.systems.port import STATEMENT

CITED_MAX, CONCURRENT_MAX = 6, 3


def involved_transactions(cited: Sequence[Operation], history_file: Path | None) -> list[Transaction]:
    """Return the ``cited`` transactions, and a few that wrote to their keys at the same time, aborted ones last."""
    spans = [(one.invoke, one.complete) for one in cited if one.complete and _is_transaction(one.complete)]
    spans = spans[:CITED_MAX]
    if history_file is None or not spans:
        return []
    own = {done.index for _, done in spans}
    found = []
    concurrent = []
    for invoke, done in _recorded(history_file, max(own)):
        if done.index in own:
            found.append(_transaction(invoke, done))
        elif any(
            invoke.index < end.index and begin.index < done.index and _writes_to(invoke, begin)
            for begin, end in spans
        ):
            concurrent.append((invoke, done))
    concurrent.sort(key=lambda span: span[1].type == "fail")
    return found + [_transaction(*span, prefix="concurrent: ") for span in concurrent[:CONCURRENT_MAX]]


def _is_transaction(done: Op) -> bool:
    """Return whether a completion may be that of a transaction, such as the bank's read of all balances."""
    if done.f == "read":
        return done.key is None and (done.type != "ok" or isinstance(done.value, dict))
    return done.f in ("txn", "transfer")


def _transaction(invoke: Op, done: Op, prefix: str = "") -> Transaction:
    name = f"{prefix}client {invoke.process}, {prose.span(invoke.time, done.time, 3)}"
    match done.error:
        case [_, str(text)]:
            outcome = "failed" if done.type == "fail" else "outcome unknown"
            name += f", {outcome}: {text.partition(STATEMENT)[0]}"
    return Transaction(name, [str(statement) for statement in done.statements])


def _writes_to(writer: Op, other: Op) -> bool:
    """Return whether a transaction writes a key of the other. The bank's read has all keys."""
    written = _keys(writer, ignored="r")
    return bool(written if other.f == "read" else written & _keys(other))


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
    if invoke.f == "transfer" and isinstance(invoke.value, dict):
        return {canonical(invoke.value.get(side)) for side in ("from", "to")}
    steps = invoke.value if isinstance(invoke.value, list | tuple) else ()
    return {
        canonical(step[1])
        for step in steps
        if isinstance(step, list | tuple) and step[1:] and step[0] != ignored
    }
