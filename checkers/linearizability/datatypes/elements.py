"""Grouping of container operations by element, for minimizing counterexamples.

A linearizable history stays linearizable when all operations on one element are dropped, or a removal that found the
container empty. Removals with an unknown outcome are never dropped, since they may have taken any element.
"""

from __future__ import annotations

import numpy as np

from checkers.columns import NIL, Int64
from checkers.linearizability.engines import Groups, Part
from checkers.linearizability.objects import CRASHED, NONE, Objects


def groups(objects: Objects, position: int) -> Groups:
    """Group the operations on a single container that were invoked before ``position`` by their element."""
    begun = int(np.searchsorted(objects.begin, position))
    arguments = objects.arguments
    # The element is an insertion's argument or a removal's result. A removal without a result gets its own group.
    asked, got = arguments.invoked[:begun], arguments.completed[:begun]
    kind, crashed = objects.history.value.kind, objects.end[:begun] == CRASHED
    puts = kind[objects.begin[:begun]] != NIL
    element = np.where(puts, asked, got)
    alone = ~puts & (crashed | (kind[np.where(crashed, 0, objects.end[:begun])] == NIL))
    element[alone] = arguments.size + np.flatnonzero(alone)
    always = ~puts & crashed
    last = np.full(arguments.size + begun, NONE)
    last[element[~always]] = np.flatnonzero(~always)

    def part(some: Int64) -> Part:
        chosen = np.zeros(len(last), bool)
        chosen[element[some]] = True
        numbers = np.flatnonzero(always | chosen[element])
        return Part(objects.among(numbers), numbers)

    return Groups(np.sort(last[last != NONE])[::-1], part)
