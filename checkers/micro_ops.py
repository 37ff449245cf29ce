"""Decomposition of transactions and single operations into micro-operations: reads, writes and appends."""

from __future__ import annotations

from typing import Any

from checkers.history import MalformedHistoryError, Op

R, W, APPEND = "r", "w", "append"
KINDS = {"r": R, "read": R, "w": W, "write": W, "append": APPEND}
PLAIN = {"read": R, "r": R, "write": W, "w": W, "put": W, "append": APPEND, "get": R}
FUNCTIONS = frozenset({*PLAIN, "cas", "txn"})

MicroOp = tuple[str, Any, Any]
"""(R, W or APPEND; key; value)"""


def micro_ops(op: Op) -> list[MicroOp]:
    """Return the micro-operations of an invocation or a completion; none for an operation of another kind.

    A ``cas`` with the value [from, to] counts as a read of ``from`` and a write of ``to``. This is accurate only if
    the cas succeeded. Raises MalformedHistoryError for a malformed transaction.
    """
    value = op.value
    if op.f == "cas":
        if isinstance(value, list | tuple) and len(value) == 2:
            return [(R, op.key, value[0]), (W, op.key, value[1])]
        return []
    plain = PLAIN.get(op.f)
    if plain is None and op.f != "txn":
        return []
    if op.f == "txn" or is_transaction(value):
        return _transaction(op)
    return [(plain or R, op.key, value)]


def outcome(invoke: Op, op: Op) -> list[MicroOp]:
    """Return a success's micro-operations. Reads take values from ``op``, plain writes from the invocation."""
    plain = PLAIN.get(invoke.f)
    if invoke.f == "cas" or (plain not in (None, R) and not is_transaction(op.value)):
        return micro_ops(invoke)
    if plain == R and not is_transaction(op.value):
        return [(R, invoke.key, op.value)]
    invoked, completed = micro_ops(invoke), micro_ops(op)
    if is_transaction(invoke.value) and not (
        len(invoked) == len(completed) and all(map(matches, completed, invoked))
    ):
        raise MalformedHistoryError(
            f"op {op.index}: this {invoke.f} does not match its invocation (op {invoke.index}): got "
            f"{op.value!r}, expected {invoke.value!r}"
        )
    return completed


def matches(completed: MicroOp, invoked: MicroOp) -> bool:
    """Return whether a micro-operation of a completion matches the corresponding one of the invocation."""
    return bool(completed[:2] == invoked[:2] and (invoked[0] == R or invoked[2] in (None, completed[2])))


def is_transaction(value: Any) -> bool:
    """Return whether a value is a list of reads, writes and appends."""
    return isinstance(value, (list, tuple)) and bool(value) and all(map(_is_micro_op, value))


def _is_micro_op(step: Any) -> bool:
    return (
        isinstance(step, (list, tuple)) and len(step) == 3 and isinstance(step[0], str) and step[0] in KINDS
    )


def _transaction(op: Op) -> list[MicroOp]:
    if op.value is None:
        return []
    found: list[MicroOp] = []
    for micro in op.value if isinstance(op.value, (list, tuple)) else (op.value,):
        if not _is_micro_op(micro):
            raise MalformedHistoryError(
                f"op {op.index}: expected a transaction as a list of [r | w | append, key, value], got {op.value!r}"
            )
        found.append((KINDS[micro[0]], micro[1], micro[2]))
    return found
