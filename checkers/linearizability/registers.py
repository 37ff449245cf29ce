"""Extraction of sub-histories of a register, for minimizing counterexamples (see checkers/kernels/parts.py)."""

from __future__ import annotations

import numpy as np

from checkers.columns import Int64
from checkers.kernels import parts as kernel
from checkers.kernels import view
from checkers.linearizability.engines import Groups, Part
from checkers.linearizability.objects import Objects, flat


def groups(objects: Objects, position: int) -> Groups:
    """Return a register's operations up to ``position``, latest first, and a builder of sub-histories from them."""
    effects = objects.effects
    found = kernel.Parts()
    found.load(
        flat(objects.begin),
        flat(objects.end),
        flat(effects.need),
        flat(effects.put),
        effects.size,
        effects.initial,
        position,
        view(np.zeros(position + 1, np.int64)),
        view(np.empty(5 * len(objects.begin) + 4 * effects.size, np.int64)),
    )

    def part(some: Int64) -> Part:
        which, end, need, put = np.empty((4, found.count), np.int64)
        count = found.part(view(some), view(which), view(end), view(need), view(put))
        left = objects.among(which[:count])
        left.end = end[:count]
        left.effects = effects._replace(need=need[:count], put=put[:count])
        return Part(left, which[:count])

    return Groups(np.arange(found.count)[::-1], part)
