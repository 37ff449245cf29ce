"""Linear-time linearizability of registers whose observed values have unique writes; see kernels/zones.py."""

from __future__ import annotations

from typing import NamedTuple

import numpy as np

from checkers.columns import Int8, Int64
from checkers.kernels import view, zones
from checkers.linearizability import registers
from checkers.linearizability.budget import Budget
from checkers.linearizability.engines import DECLINED, INVALID, VALID, Decisions, Engine, undecided
from checkers.linearizability.objects import CRASHED, NONE, Objects
from checkers.models import Model, Role

REUSED = "a value that was observed may have been written more than once"
OTHER = "some operations are not reads, writes or compare-and-sets of a single register"
MISMATCH = "it cannot check failed compare-and-sets"

BOUNDED_MAX = 1000
"""for how many invalid keys the first impossible completion is estimated; for others the last completion is taken"""


class Case(NamedTuple):
    """The input of the linear-time register check, as parallel arrays of operations.

    Key k has the operations ``start[k]:start[k + 1]``. Each runs from ``begin`` to ``end``, expects the value
    ``need`` and writes the value ``put``. Value ids are below ``size``; ``positions`` is the length of the history.
    """

    start: Int64
    begin: Int64
    end: Int64
    need: Int64
    put: Int64
    size: int
    initial: int
    positions: int


class Scan(NamedTuple):
    """The linear-time check's verdict per key, and where each violation is; see ``decide`` in kernels/zones.py."""

    status: Int8
    witness: Int64
    member: Int64
    low: Int64
    high: Int64
    block: Int64


def decide(objects: Objects, _model: Model, _budget: Budget) -> Decisions:
    """Check each key; DECLINED if it has non-register operations or an observed value with several writers."""
    unsupported = objects.with_role(Role.OTHER)
    if len(unsupported) == objects.keys:
        declined = undecided(objects.keys)
        declined.why.update(dict.fromkeys(unsupported, OTHER))
        return declined
    case = case_of(objects)
    scan = scanned(case)
    decisions = Decisions(scan.status.copy(), np.full(objects.keys, -1, np.int64), {})
    for key in np.flatnonzero(scan.status == DECLINED).tolist():
        decisions.why[key] = REUSED
    _decline(objects, decisions)
    invalid = np.flatnonzero(decisions.status == INVALID)
    if len(invalid):
        ends = np.where(case.end == CRASHED, -1, case.end)
        decisions.position[invalid] = np.maximum.reduceat(ends, case.start[:-1])[invalid]
        for key in invalid[:BOUNDED_MAX].tolist():
            decisions.position[key] = min(int(decisions.position[key]), bound(case, scan, key))
    return decisions


def _decline(objects: Objects, decisions: Decisions) -> None:
    """Mark a key DECLINED if it has operations that the linear-time register check ignores: failed compare-and-sets
    or non-register operations.

    Failed compare-and-sets only add constraints, so they do not overturn an INVALID verdict.
    """
    for role, why, saved in ((Role.MISMATCH, MISMATCH, VALID), (Role.OTHER, OTHER, None)):
        for key in objects.with_role(role):
            if saved is None or decisions.status[key] == saved:
                decisions.status[key] = DECLINED
                decisions.why[key] = why


def case_of(objects: Objects) -> Case:
    need, put, size, initial = objects.effects[:4]
    put = np.where(need == put, NONE, put)  # a cas that changes nothing is a read
    return Case(objects.start, objects.begin, objects.end, need, put, size, initial, len(objects.history))


def scanned(case: Case) -> Scan:
    keys, m = len(case.start) - 1, len(case.begin)
    empty, word = np.empty, np.int64
    late, head, source = empty(case.size, word), empty(case.size, word), empty(case.size, word)
    owner, following, now = empty(m, word), empty(m, word), empty(keys, word)
    low, high, child, block = (empty(m + keys, word) for _ in range(4))
    mark = np.zeros(case.positions, word)
    status, witness = empty(keys, np.uint8), empty(3 * keys, word)
    zones.decide(
        view(case.start),
        view(owner),
        view(case.begin),
        view(case.end),
        view(case.need),
        view(case.put),
        case.initial,
        view(late),
        view(head),
        view(source),
        view(following),
        view(low),
        view(high),
        view(child),
        view(block),
        view(mark),
        view(now),
        view(status),
        view(witness),
    )
    return Scan(status, witness.reshape(keys, 3), following, low, high, block)


def bound(case: Case, scan: Scan, key: int) -> int:
    """Return a history index by which the invalid ``key`` is certain to have violated linearizability.

    The index is derived from the conflicting operations recorded in ``scan``. If they give no bound, the result is
    CRASHED, which exceeds every index.
    """
    first, last = int(case.start[key]), int(case.start[key + 1])
    begin, end = case.begin[first:last], case.end[first:last]
    what, one, other = scan.witness[key].tolist()
    if what == zones.UNWRITTEN:
        return int(case.end[other])
    if what == zones.EARLY:
        return int(case.end[one])
    if what == zones.BACKWARD:
        late = first + int(np.searchsorted(begin, scan.high[other]))
        return max(int(scan.low[one]), -1 if case.put[late] != NONE else int(case.end[late]))
    if what == zones.PAIR and len(case.start) == 2:
        block = np.where(scan.member >= 0, scan.block[scan.member], NONE)
        low_one, low_other = scan.low[[one, other]]
        after = end[(block == other) & (begin > low_one)]
        before = end[(block == one) & (begin > low_other)]
        return int(max(low_one, low_other, after.min(), before.min()))
    return CRASHED


ENGINE = Engine("zones", decide, registers.groups)
