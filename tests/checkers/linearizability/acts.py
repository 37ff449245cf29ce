"""Decides by the compiled search whether the operations on a register can be ordered."""

from __future__ import annotations

from array import array

from checkers.kernels import register_search_loop as search
from checkers.linearizability.budget import Allowance, Budget

CRASHED = 1 << 62
INITIAL, NONE = 0, -1


def cut(act, position):
    """Return the part of an operation known at ``position``: None, the operation without its end, or all of it."""
    if act.end is not None and act.end <= position:
        return act
    return act._replace(end=None) if act.begin <= position and act.put != NONE else None


def impossible(acts):
    """Return whether no order explains the operations."""
    if not acts:
        return False
    need, put, begin, ends = zip(*sorted(acts, key=lambda act: act.begin), strict=True)
    allowance = Allowance(Budget(3600, 500), 1)
    found = allowance.search = search.Search(allowance.look)
    end = array("q", [CRASHED if at is None else at for at in ends])
    found.load(array("q", begin), end, 2 + max(*need, *put), len(acts))
    values = found.number(0, 0, len(acts), array("q", need), array("q", put), INITIAL)
    return not found.settle(0, len(acts), values)


def first_refuted(acts):
    """Return the position of the first completion up to which no order explains the operations, or None."""
    if not impossible(acts):
        return None
    acts = sorted(acts, key=lambda act: act.begin)
    need, put, begin, ends = (list(column) for column in zip(*acts, strict=True))
    found = search.Search(lambda explored, held: 1 << 40)  # noqa: ARG005
    end = array("q", [CRASHED if at is None else at for at in ends])
    found.load(array("q", begin), end, 2 + max(*need, *put), len(acts))
    values = found.number(0, 0, len(acts), array("q", need), array("q", put), 0)
    return found.first_impossible(0, len(acts), values, 1 << 40)
