"""Do two insert-if-absent transactions on the same key both succeed? ("adya-g2")

Each ``insert`` of a key is a transaction that first queries by a predicate whether the key has a row, and fails if
there is one. If two inserts of a key both succeed, neither saw the other's row, so each must come before the other.
This is an anti-dependency cycle over a predicate, Adya's G2 (thesis, section 4.2.2). The value is
``[key, [a_id, b_id]]`` (Jepsen's ``independent`` format), or ``[a_id, b_id]`` with the key in the op.
"""

from __future__ import annotations

from typing import Any

from checkers.declarations import Anomalies, AnomalyType
from checkers.formatting import canonical, moment, who
from checkers.history import Op
from checkers.result import Result
from checkers.running import Running, conclude


class AdyaG2(Running):
    """Memory grows with the number of keys, because any key may be inserted again later."""

    name = "adya-g2"
    functions = frozenset({"insert"})
    summary = "Do two insert-if-absent transactions on the same key both succeed?"
    guarantee = "At most one insert-if-absent transaction succeeds for each key."
    accepts = ()
    anomalies = Anomalies(
        AnomalyType("G2-predicate", "two insert-if-absent transactions on the same key both succeeded")
    )

    def __init__(self, options: Any = None) -> None:
        super().__init__(options)
        self._first: dict[bytes, tuple[Op, Op]] = {}
        self._attempts = 0
        self._inserts = 0

    def began(self, op: Op, position: int) -> None:  # noqa: ARG002
        self._attempts += op.f == "insert"

    def ended(self, invoke: Op, begin: int, op: Op, end: int) -> None:  # noqa: ARG002
        if invoke.f != "insert" or op.type != "ok":
            return
        self._inserts += 1
        key = _key(invoke)
        first = self._first.setdefault(key, (invoke, op))
        if first[1] is op:
            return
        if self.found.room("G2-predicate"):
            text = (
                f"key {key.decode()} was inserted twice, by {who(first[1])} at {moment(first[1])} and by "
                f"{who(op)} at {moment(op)}. Each transaction must have found the key absent, so each missed "
                "the other's insert"
            )
            ops = (first[0].index, first[1].index, invoke.index, op.index)
            self.found.keep("G2-predicate", ops, text)

    def result(self) -> Result:
        coverage = {"attempts": self._attempts, "inserts": self._inserts, "keys": len(self._first)}
        return conclude(
            self.name, self.anomalies, self.found, coverage, "" if self._inserts else "no insert succeeded"
        )


def _key(op: Op) -> bytes:
    value = op.value
    if op.key is None and isinstance(value, list | tuple) and len(value) == 2:
        if isinstance(value[1], list | tuple):
            return canonical(value[0])
        return b"null"
    return canonical(op.key)
