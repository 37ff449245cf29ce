"""Decides whether two reads differ only because of updates that were still in flight.

An update whose client got no reply may take effect much later: for example, a member may queue it until the cluster
recovers. Two reads that differ only by such updates do not prove divergence, unless the read that includes the
updates completed before the other read began.

An update counts as in flight until ``TAKES_EFFECT_S`` after its invocation or the last heal, whichever is later.
With the option ``holds_requests`` there is no such limit.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from typing import Any

import msgspec

from checkers.collections.counters import Sums
from checkers.formatting import canonical
from checkers.history import Op
from checkers.operations import Operation
from checkers.replicas.crdt_merges import delta

TAKES_EFFECT_S = 10.0


class InFlight(msgspec.Struct):
    """An update, and the time in ns until which it may still take effect."""

    asked: Op
    until: int


def separates(
    updates: Sequence[InFlight], one: Sequence[Operation], other: Sequence[Operation], *, ordered: bool
) -> bool:
    """Return whether ``updates`` can explain why the reads in ``one`` and in ``other`` returned different values.

    Within each group, all reads returned the same value. If ``ordered``, the order of list elements matters.
    """
    return _leads(updates, one, other, ordered) or _leads(updates, other, one, ordered)


def _leads(
    updates: Sequence[InFlight], before: Sequence[Operation], after: Sequence[Operation], ordered: bool
) -> bool:
    """Return whether some of the ``updates`` explain the change between the reads ``before`` and ``after``."""
    asked = max(read.begin for read in before)
    if any(read.end is not None and read.end < asked for read in after):
        return False
    last = max(read.invoke.time for read in before)
    possible = [update.asked for update in updates if update.until >= last]
    old, new = _answer(before[0]), _answer(after[0])
    if isinstance(old, list) and isinstance(new, list):
        gone, come = Counter(old), Counter(new)
        if ordered and [e for e in old if e in come] != [e for e in new if e in gone]:
            return False
        added = {canonical(op.value) for op in possible if op.f in ("add", "broadcast")}
        removed = {canonical(op.value) for op in possible if op.f == "remove"}
        return (come - gone).keys() <= added and (gone - come).keys() <= removed
    if any(op.f == "write" and canonical(op.value) == canonical(new) for op in possible):
        return True
    if type(old) is not int or type(new) is not int:
        return False
    sums = Sums()
    for op in possible:
        sums = sums.with_(delta(op) or 0)
    return sums.has(new - old)


def _answer(read: Operation) -> Any:
    """Return a read's result for comparison: a list with its elements canonically encoded, or the scalar itself."""
    assert read.completion is not None
    value = read.completion.value
    return [canonical(v) for v in value or ()] if value is None or isinstance(value, list | tuple) else value
