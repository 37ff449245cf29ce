"""Explanations of edges between transactions that append to lists and read them."""

from __future__ import annotations

from checkers.formatting import who
from checkers.txn.descriptions import Reason, named, shown, text
from checkers.txn.graph import RWS, WR
from checkers.txn.kinds import Edge
from checkers.txn.lists import Lists
from checkers.txn.micro import APPEND


class ListReasons:
    """An explainer of dependency edges between list-append transactions. It recomputes each reason on demand."""

    def __init__(self, lists: Lists) -> None:
        self._lists = lists
        self._micro = lists.micro

    def because(self, edge: Edge, first: str, second: str) -> Reason:
        a, b, cls = edge
        if cls == WR:
            return self._wr(a, b, first, second)
        return self._rw(a, b, first, second) if RWS >> cls & 1 else self._ww(a, b, first, second)

    def _place(self, m: int) -> int:
        """Return read ``m``'s index in ``Lists.before`` (last committed append seen) and ``after`` (first missed)."""
        key = int(self._micro.key[m])
        return int(self._lists.offsets[key]) + key + int(self._lists.span[m])

    def _last(self, key: int) -> int:
        """Return the last committed append in the longest read of ``key``, or -1."""
        return int(self._lists.before[int(self._lists.offsets[key + 1]) + key])

    def _reads(self, txn: int) -> list[int]:
        found = self._lists
        return [m for m in self._micro.of(txn) if found.span[m] >= 0 and not found.not_prefix[m]]

    def _unread(self, txn: int, key: int) -> int:
        """Return an append by ``txn`` to ``key`` that is missing from the key's longest read, or -1."""
        for m in self._micro.of(txn):
            if self._micro.f[m] == APPEND and self._micro.key[m] == key and self._lists.position[m] < 0:
                return m
        return -1

    def _ww(self, a: int, b: int, first: str, second: str) -> Reason:
        micro, lists = self._micro, self._lists
        for m in micro.of(b):
            if micro.f[m] != APPEND:
                continue
            key, name = int(micro.key[m]), micro.key_of(m)
            read = lists.position[m] >= 0
            before = int(lists.before[int(lists.position[m]) + key]) if read else self._last(key)
            if before >= 0 and micro.txn[before] == a:
                one, two = micro.value_of(before), micro.value_of(m)
                top = int(lists.top[key])
                reader = micro.operation(int(micro.txn[top]))
                seen = f"{who(reader.invoke)} (op {reader.indexes()[-1]}) read {shown(micro.value_of(top), one, two)}"
                where = " after it" if read else ", which was never read"
                done = f"{first} appended {text(one)} to {named(name)} and {second} appended {text(two)}"
                return Reason(f"{done}{where}: {seen}", name, int(micro.txn[top]))
        raise AssertionError("every ww edge must have a reason")

    def _wr(self, a: int, b: int, first: str, second: str) -> Reason:
        micro = self._micro
        for m in self._reads(b):
            before = int(self._lists.before[self._place(m)])
            if before >= 0 and micro.txn[before] == a:
                name = micro.key_of(m)
                return Reason(
                    f"{first} appended {text(micro.value_of(before))} to {named(name)} and {second} read that key as "
                    f"{self._seen(m)}",
                    name,
                )
        raise AssertionError("every wr edge must have a reason")

    def _rw(self, a: int, b: int, first: str, second: str) -> Reason:
        micro = self._micro
        for m in self._reads(a):
            key, name = int(micro.key[m]), micro.key_of(m)
            after = int(self._lists.after[self._place(m)])
            if after < 0:
                after = self._unread(b, key)
            if after >= 0 and micro.txn[after] == b:
                missed = f"did not see {text(micro.value_of(after))}, which {second} appended"
                return Reason(f"{first} read {named(name)} as {self._seen(m)} and {missed}", name)
        raise AssertionError("every rw edge must have a reason")

    def _seen(self, m: int) -> str:
        """Format the list that read ``m`` returned, without its transaction's own appends."""
        return shown((self._micro.value_of(m) or [])[: int(self._lists.span[m])])
