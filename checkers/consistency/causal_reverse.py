"""Causal reverse ("causal-reverse"): does a read see a later write but miss an earlier one?

Strict serializability forbids this, serializability alone does not (Jepsen's test of that name; CockroachDB's
documents use the name). Each write (``write``, ``insert``, ``add``) of a key has a different value; a read returns
the list of all values it saw.

A read that saw a write w must also have seen all writes that were acknowledged before w began. For example, 1 and 2
are acknowledged, then 3 is written: a read that returns 3 must return 1 and 2, too.

The checker lists each key's writes in acknowledgement order, so the writes that precede any given write form a prefix
of that list. Each write that a read saw thus requires one prefix, and only the longest of these needs to be checked.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Hashable
from typing import Any

from checkers.declarations import Anomalies, AnomalyType
from checkers.formatting import canonical, identity, moment, who
from checkers.history import MalformedHistoryError, Op
from checkers.result import Result
from checkers.running import Running, conclude
from splitbrain_io.english import count, listing

WRITES = frozenset({"write", "insert", "add"})
SHOWN = 8


class _Key:
    def __init__(self) -> None:
        # value -> (number of writes acknowledged before this value's first write began, that write's invocation)
        self.writes: dict[Hashable, tuple[int, Op]] = {}
        self.rank: dict[Hashable, int] = {}  # value -> its rank among the acknowledged writes
        self.order: list[tuple[Hashable, Op]] = []  # acknowledged writes, in completion order


class CausalReverse(Running):
    """Every written value is kept in memory, because a later read may return it."""

    name = "causal-reverse"
    functions = WRITES | {"read"}
    summary = "Does a read see a later write but miss an earlier one?"
    guarantee = (
        "If one write completes before another begins, any read that sees the second "
        "write also sees the first."
    )
    accepts = ()
    anomalies = Anomalies(
        AnomalyType("causal-reverse", "a read saw a write but missed one that had completed before it began")
    )

    def __init__(self, options: Any = None) -> None:
        super().__init__(options)
        self._keys: defaultdict[Hashable, _Key] = defaultdict(_Key)
        self._reads = 0
        self._checked_reads = 0

    def began(self, op: Op, position: int) -> None:  # noqa: ARG002
        if op.f in WRITES:
            key = self._keys[identity(op.key)]
            key.writes.setdefault(identity(op.value), (len(key.order), op))

    def ended(self, invoke: Op, begin: int, op: Op, end: int) -> None:  # noqa: ARG002
        if op.type != "ok":
            return
        if invoke.f in WRITES:
            key, value = self._keys[identity(invoke.key)], identity(invoke.value)
            if value not in key.rank:
                key.rank[value] = len(key.order)
                key.order.append((value, op))
        elif invoke.f == "read":
            self._read(invoke, op)

    def _read(self, invoke: Op, op: Op) -> None:
        if not isinstance(op.value, list | tuple):
            raise MalformedHistoryError(
                f"op {op.index}: a read must return a list of values, got {op.value!r}"
            )
        key = self._keys[identity(invoke.key)]
        self._reads += 1
        seen = {identity(v) for v in op.value}
        known = [(key.writes[v][0], v) for v in map(identity, op.value) if v in key.writes]
        if not known:
            return
        due, last = max(known, key=lambda pair: pair[0])
        self._checked_reads += due > 0
        ranks = key.rank
        if sum(1 for v in seen if ranks.get(v, due) < due) == due:
            return
        if not self.found.room("causal-reverse"):
            return
        missing = [(v, done) for v, done in key.order[:due] if v not in seen]
        write = key.writes[last][1]
        shown = listing([canonical(done.value).decode() for _, done in missing], SHOWN)
        text = (
            f"{who(op)} read the value {canonical(write.value).decode()} at {moment(op)}, but missed "
            f"{count(len(missing), 'value')} ({shown}) written earlier. The write of "
            f"{canonical(write.value).decode()} began at {moment(write)}, after every missing write had "
            "been acknowledged"
        )
        ops = [invoke.index, op.index, write.index, *(done.index for _, done in missing[:SHOWN])]
        self.found.keep("causal-reverse", ops, text)

    def result(self) -> Result:
        coverage = {
            "keys": len(self._keys),
            "writes": sum(len(key.order) for key in self._keys.values()),
            "reads": self._reads,
            "reads_with_a_past": self._checked_reads,
        }
        unknown = (
            "" if self._checked_reads else "no read saw a write that began after another write had completed"
        )
        return conclude(self.name, self.anomalies, self.found, coverage, unknown)
