"""Explanations of edges between transactions that write and read registers."""

from __future__ import annotations

import numpy as np

from checkers.columns import OK
from checkers.formatting import who
from checkers.txn.descriptions import Reason, named, text
from checkers.txn.evidence import LINEARIZABLE, SEQUENTIAL, WFR, Pairs, Source, Touches, touches, used_pairs
from checkers.txn.graph import RWS, WR
from checkers.txn.kinds import Edge
from checkers.txn.micro import R
from checkers.txn.registers import CONTRADICTS, EXTERNAL, Registers
from checkers.txn.weighing import Step


class RegisterReasons:
    """An explainer of dependency edges between register transactions. It recomputes each reason on demand."""

    def __init__(self, found: Registers, pairs: Pairs, used: list[Source]) -> None:
        self._found = found
        self._micro = found.micro
        self._used = used
        self._codes, _ = used_pairs(pairs, found.versions)
        self._met: Touches | None = None
        self.steps: dict[Edge, Step] = {}
        """inferred edge -> its reason (checkers/txn/weighing.py)"""

    def because(self, edge: Edge, first: str, second: str) -> Reason:
        a, b, cls = edge
        if edge in self.steps:
            return self._step(self.steps[edge], a, first, second)
        if cls == WR:
            return self._wr(a, b, first, second)
        return self._over(a, b, first, second, reading=bool(RWS >> cls & 1))

    def _reads(self, txn: int) -> list[int]:
        return [m for m in self._micro.of(txn) if self._found.role[m] in (EXTERNAL, CONTRADICTS)]

    def _writes(self, txn: int) -> list[int]:
        return [m for m in self._micro.of(txn) if self._micro.f[m] != R and not self._found.later[m]]

    def _writer(self, read: int) -> int:
        """Return the transaction that wrote what a read returned, or -1."""
        write = int(self._found.writer[self._found.version[read]])
        return int(self._micro.txn[write]) if write >= 0 else -1

    def _wr(self, a: int, b: int, first: str, second: str) -> Reason:
        for m in self._reads(b):
            if self._writer(m) == a:
                key, value = self._micro.key_of(m), text(self._micro.value_of(m))
                return Reason(f"{first} wrote {value} to {named(key)} and {second} read it", key)
        raise AssertionError("every wr edge must have a reason")

    def _over(self, a: int, b: int, first: str, second: str, *, reading: bool) -> Reason:
        """Explain an rw or ww edge: transaction ``a`` read (if ``reading``) or wrote a version, and ``b`` wrote a
        later one. ``first`` and ``second`` are their display names. Returns the text and the key.
        """
        micro, found = self._micro, self._found
        for m in self._reads(a) if reading else self._writes(a):
            for other in self._writes(b):
                if micro.key[m] != micro.key[other]:
                    continue
                one, two = int(found.version[m]), int(found.version[other])
                initial = one < micro.keys
                if one == two or not (initial or self._ordered(one, two)):
                    continue
                key, seen, new = micro.key_of(m), text(micro.value_of(m)), text(micro.value_of(other))
                if initial:
                    return Reason(
                        f"{first} read {named(key)} as {seen}, before {second} or any other transaction wrote to it",
                        key,
                    )
                did = (
                    f"{first} read {named(key)} as {seen}"
                    if reading
                    else f"{first} wrote {seen} to {named(key)}"
                )
                evidence = self._evidence(one, two, b, second)
                return Reason(f"{did} and {second} wrote {new}, which is a later version ({evidence})", key)
        raise AssertionError("every edge between versions must have a reason")

    def _step(self, step: Step, a: int, first: str, second: str) -> Reason:
        """Explain an edge inferred by this rule: if R read a key from W, any other writer of that key must precede W
        or follow R. Returns the text and the key.
        """
        read, micro = step.read, self._micro
        m = next(
            m for m in self._reads(read.reader) if micro.key[m] == read.key and self._writer(m) == read.writer
        )
        key, value = micro.key_of(m), text(micro.value_of(m))
        ops = [f"op {self._op(txn)}" for txn in (step.path[0][0], *(edge[1] for edge in step.path))]
        path = " < ".join(ops)
        for edge, one, two in zip(step.path, ops, ops[1:], strict=False):
            if edge in self.steps:
                path += f"; {self._step(self.steps[edge], edge[0], one, two)[0]}, so {one} < {two}"
        if a == read.reader:
            return Reason(
                f"{first} read {named(key)} as {value} (written by {self._who(read.writer)}), and {second} must "
                f"have written a later version of that key ({path})",
                key,
            )
        return Reason(
            f"{first} must have written {named(key)} before {self._who(read.reader)} read "
            f"{second}'s value {value} from that key ({path})",
            key,
            read.reader,
        )

    def _ordered(self, one: int, two: int) -> bool:
        code = one * self._found.versions + two
        at = int(np.searchsorted(self._codes, code))
        return at < len(self._codes) and int(self._codes[at]) == code

    def _evidence(self, one: int, two: int, writer: int, second: str) -> str:
        """Explain why version ``one`` comes before ``two``."""
        micro, found = self._micro, self._found
        if any(s.name == WFR for s in self._used):
            for m in self._writes(writer):
                read = int(found.updates[m])
                if found.version[m] == two and read >= 0 and found.version[read] == one:
                    return f"{second} read the earlier version before writing"
        if self._met is None:
            self._met = touches(found)
        met = self._met
        before, after = np.flatnonzero(met.last == one), np.flatnonzero(met.first == two)
        names = {s.name for s in self._used}
        for b in after.tolist():
            for a in before.tolist():
                x, y = int(met.txn[a]), int(met.txn[b])
                timed = micro.outcome[x] == OK and micro.end[x] < micro.begin[y]
                if LINEARIZABLE in names and timed:
                    return (
                        f"{self._who(x)} accessed the earlier version and committed before the start "
                        f"of {self._who(y)}, which accessed the later version"
                    )
                if SEQUENTIAL in names and x < y and micro.process[x] == micro.process[y]:
                    return (
                        f"{self._who(x)} accessed the earlier version, and the same process then accessed "
                        f"the later version (op {self._op(y)})"
                    )
        raise AssertionError("every ordered pair of versions must have evidence for its order")

    def _op(self, txn: int) -> int:
        return self._micro.operation(txn).indexes()[-1]

    def _who(self, txn: int) -> str:
        return f"{who(self._micro.operation(txn).invoke)} (op {self._op(txn)})"
