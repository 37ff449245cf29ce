"""Grouping of container operations by element, for minimizing counterexamples.

The minimizer may drop only operations whose absence cannot create a violation. It can drop all operations on one
element together, and it can drop a removal that returned "empty". It must keep removals with an unknown outcome,
since they may have removed any element.
"""

from __future__ import annotations

import numpy as np

from checkers.columns import NIL, Int64
from checkers.linearizability.engines import Groups, Part
from checkers.linearizability.objects import CRASHED, NONE, Objects


def groups(objects: Objects, position: int) -> Groups:
    """Group one container's operations by the element that they insert or remove, so that a counterexample can be
    minimized element by element. Only operations invoked before history index ``position`` are included.
    """
    begun = int(np.searchsorted(objects.begin, position))
    arguments = objects.arguments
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
