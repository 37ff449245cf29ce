"""Do two readers see two independent writes in opposite orders? ("long-fork") After Jepsen's test of that name.

Snapshot isolation forbids this, parallel snapshot isolation (Sovran et al., SOSP'11) allows it. Each key is written
at most once; a read transaction reads a group of keys. Under snapshot isolation, the sets of writes that two reads
saw must be nested: one contains the other. Reads are compared with others of the same group of keys.

Readers also agree if they all miss a write, so each node's final read of a key must show its acknowledged write.

An operation's value is a list of ["r", key, value] and ["w", key, value]; a plain ``read`` or ``write`` of one key
counts as a list of length one.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Hashable
from typing import Any, NamedTuple

from checkers import options as shared
from checkers.declarations import Anomalies, AnomalyType, Detects, Evidence, Requires
from checkers.faults import FINAL, phase_of
from checkers.formatting import canonical, identity, moment, who
from checkers.history import MalformedHistoryError, Op
from checkers.micro_ops import R, micro_ops, outcome
from checkers.result import Result
from checkers.running import Findings, Running, conclude
from splitbrain_io.english import listing

SAME_ORDER = "All readers see independent writes in the same order."
NONE_LOST = "The final reads show every acknowledged write."


class _Read(NamedTuple):
    seen: frozenset[Hashable]
    invoke: Op
    done: Op


class LongFork(Running):
    """Every write is kept in memory. So are up to k + 1 reads for each group of k keys that are read together: one
    read that found none of the keys written, one that found one written, and so on.
    """

    name = "long-fork"
    requires = Requires("snapshot-isolation", transactional=True)
    detects = Detects(isolation=1)
    functions = frozenset({"read", "write", "txn"})
    summary = "Do two readers see two independent writes in opposite orders?"
    guarantee = f"{SAME_ORDER} {NONE_LOST}"
    checked_results = True
    initial_state = "nil"
    accepts = (shared.INITIAL, shared.FINAL_FROM)
    anomalies = Anomalies(
        AnomalyType(
            "long-fork",
            "two reads of the same keys each saw a write that the other did not",
            guarantee=SAME_ORDER,
            title="long fork",
        ),
        AnomalyType(
            "lost-write",
            "an acknowledged write is missing from a final read",
            guarantee=NONE_LOST,
            title="lost write",
            evidence=Evidence.MISSED_WRITE,
            lagging=True,
        ),
        AnomalyType(
            "unwritten-value",
            "a read saw a value that was never written to the key, or whose write failed or had not begun",
        ),
    )

    def __init__(self, options: Any = None) -> None:
        super().__init__(options)
        self._initial = identity(self.options.get("initial"))
        # key -> (written value, invocation, whether the write failed)
        self._writes: dict[Hashable, tuple[Hashable, Op, bool]] = {}
        self._unsettled: dict[Hashable, list[tuple[Op, Op, Any, Any]]] = {}
        """key -> reads that returned the value of its write before the write had ended"""
        self._twice: dict[Hashable, Any] = {}  # keys written more than once
        # keys that are read together -> their reads, sorted by how many of the keys they found written
        self._chains: dict[frozenset[Hashable], list[_Read]] = {}
        self._reads = 0
        self._early = 0
        self._late = 0
        self._acknowledged: dict[Hashable, tuple[Op, Op]] = {}
        """key -> the invocation and completion of its write"""
        self._is_final = False
        self._final_from = self.option("final_from")
        self._missing: dict[tuple[Hashable, str | None], tuple[Any, Op, Op]] = {}
        """(key, node) -> the key, and the node's last final read of it, if that lacked the acknowledged write"""

    def disturbed(self, op: Op, position: int) -> None:  # noqa: ARG002
        self._is_final |= phase_of(op) == FINAL

    def began(self, op: Op, position: int) -> None:  # noqa: ARG002
        self._is_final |= self._final_from is not None and op.index >= self._final_from
        for kind, key, value in micro_ops(op):
            if kind != R:
                name = identity(key)
                if value is not None and identity(value) == self._initial:
                    raise MalformedHistoryError(
                        f"op {op.index}: long-fork requires written values to differ from the initial value, "
                        f"{value!r}"
                    )
                if name in self._writes and not self._writes[name][2]:
                    self._twice.setdefault(name, key)
                self._writes[name] = identity(value), op, False
                self._unsettled[name] = []

    def ended(self, invoke: Op, begin: int, op: Op, end: int) -> None:  # noqa: ARG002
        for kind, key, _ in micro_ops(invoke):
            name = identity(key)
            written = self._writes.get(name) if kind != R else None
            if written is None or written[1] is not invoke:
                continue
            readers = self._unsettled.pop(name, [])
            if op.type == "ok":
                self._acknowledged[name] = invoke, op
            elif op.type == "fail":
                self._writes[name] = written[0], invoke, True
                for reader in readers:
                    self._judge_value(*reader)
        if op.type == "ok":
            done = outcome(invoke, op)
            found = {
                identity(key): (key, None if identity(value) == self._initial else value)
                for kind, key, value in done
                if kind == R
            }
            if len(found) > 1 and not any(kind != R for kind, _, _ in done):
                self._read(invoke, op, found)

    def _read(self, invoke: Op, op: Op, found: dict[Hashable, tuple[Any, Any]]) -> None:
        self._reads += 1
        is_final = self._is_final and invoke.index >= (self._final_from or 0)
        for name, (key, value) in found.items():
            if value is not None and name not in self._twice:
                self._judge_value(invoke, op, key, value)
            if is_final and name in self._acknowledged:
                self._missing.pop((name, invoke.node), None)
                if value is None and self._acknowledged[name][1].index < invoke.index:
                    self._missing[name, invoke.node] = key, invoke, op
        seen = frozenset(name for name, (_, value) in found.items() if value is not None)
        self._early += not seen
        self._late += len(seen) == len(found)
        if self._twice.keys() & found.keys():
            return
        read = _Read(seen, invoke, op)
        chain = self._chains.setdefault(frozenset(found), [])
        at = bisect_left(chain, len(seen), key=lambda r: len(r.seen))
        if at < len(chain) and chain[at].seen == seen:
            return
        for other in chain[max(0, at - 1) : at + 1]:
            if not (other.seen <= seen or seen <= other.seen):
                self._fork(other, read, found)
                return
        chain.insert(at, read)

    def _judge_value(self, invoke: Op, op: Op, key: Any, value: Any) -> None:
        written = self._writes.get(identity(key))
        if written is not None and written[0] == identity(value) and not written[2]:
            if identity(key) in self._unsettled:
                self._unsettled[identity(key)].append((invoke, op, key, value))
            return
        if self.found.room("unwritten-value"):
            why = "whose write failed" if written is not None and written[2] else "which was never written"
            text = (
                f"at {moment(op)}, {who(op)} read key {canonical(key).decode()} as "
                f"{canonical(value).decode()}, {why}"
            )
            ops = [invoke.index, op.index] + ([written[1].index] if written is not None else [])
            self.found.keep("unwritten-value", ops, text)

    def _fork(self, one: _Read, two: _Read, found: dict[Hashable, tuple[Any, Any]]) -> None:
        if not self.found.room("long-fork"):
            return

        def keys(names: frozenset[Hashable]) -> str:
            return listing([canonical(found[n][0]).decode() for n in found if n in names])

        def saw(read: _Read, other: _Read) -> str:
            return (
                f"{who(read.done)} at {moment(read.done)} saw the write to key {keys(read.seen - other.seen)} "
                f"but not the write to key {keys(other.seen - read.seen)}"
            )

        only = (one.seen | two.seen) - (one.seen & two.seen)
        writes = [self._writes[n][1].index for n in found if n in only and n in self._writes]
        text = f"{saw(one, two)}, whereas {saw(two, one)}. No order of these writes explains both reads"
        ops = (one.invoke.index, one.done.index, two.invoke.index, two.done.index, *writes)
        self.found.keep("long-fork", ops, text)

    def _with_lost_writes(self) -> Findings:
        """Return the anomalies so far, and one for each write that a node's last read lacks."""
        found = self.found.copy()
        by_key = {name: read for (name, _), read in self._missing.items() if name not in self._twice}
        for name, (key, invoke, op) in by_key.items():
            if found.room("lost-write"):
                asked, done = self._acknowledged[name]
                text = (
                    f"key {canonical(key).decode()} was written by {who(done)} at {moment(done)}, but the final "
                    f"read by {who(op)} at {moment(op)} found it unwritten. If replicas take longer to catch up, "
                    "run the test again with a greater `agree_s`"
                )
                found.keep("lost-write", (asked.index, done.index, invoke.index, op.index), text)
        return found

    def result(self) -> Result:
        coverage = {
            "reads": self._reads,
            "early_reads": self._early,
            "late_reads": self._late,
            "groups": len(self._chains),
            "keys_written_twice": len(self._twice),
        }
        unknown = ""
        if self._twice:
            first = canonical(next(iter(self._twice.values()))).decode()
            unknown = f"key {first} was written more than once, so reads of it cannot be ordered"
        elif not self._reads:
            unknown = "no multi-key read succeeded"
        elif self._early + self._late == self._reads:
            unknown = (
                "no read could reveal a fork, because every read saw either all or none of the writes "
                "to its keys"
            )
        result = conclude(self.name, self.anomalies, self._with_lost_writes(), coverage, unknown)
        result.guarantee = self.guarantee if self._is_final else SAME_ORDER
        return result
