"""A real-time check for operations whose order is already known from reads.

A *block* is a run of operations that must be contiguous in the linearization. It is divided into ordered *stages*;
within a stage, any order is allowed. A block respects real time unless an operation ends before one of an earlier
stage begins.
"""

from __future__ import annotations

from typing import NamedTuple

import numpy as np

from checkers.columns import Int64


class Staged(NamedTuple):
    """Operations with ordering constraints, as parallel arrays.

    Operation i runs from ``begin[i]`` to ``end[i]`` (``Timeline`` positions). Operations with the same ``block``
    number are on the same key, and must take effect in ascending order of ``stage``, which counts from 0.
    """

    begin: Int64
    end: Int64
    block: Int64
    stage: Int64


def backwards(staged: Staged) -> Int64:
    """Find real-time violations: operations that completed before one that must precede them was invoked.

    Returns, for each such operation, the latest invocation time among the operations that must precede it.
    """
    begin, end, block, stage = staged
    n = len(begin)
    if not n:
        return begin
    order = np.lexsort((stage, block))
    begin, end, block, stage = begin[order], end[order], block[order], stage[order]
    first = np.concatenate(([True], block[1:] != block[:-1]))
    level = np.flatnonzero(first | np.concatenate(([True], stage[1:] != stage[:-1])))
    latest = np.maximum.reduceat(begin, level)
    sizes = np.diff(np.concatenate((level, [n])))
    # The running maximum must restart at each block. Shifting each block's times above those of the previous block
    # achieves that without a loop.
    width = int(begin.max()) + 2
    if int(block.max()) < (1 << 62) // width:
        lifted = latest + block[level] * width
        before = np.concatenate(([-1], np.maximum.accumulate(lifted)[:-1])) - block[level] * width
    else:
        before = _before(latest, block[level])
    earlier = np.repeat(np.maximum(before, -1), sizes)
    bad = earlier > end
    return earlier[bad]


def _before(latest: Int64, block: Int64) -> Int64:
    out = np.full(len(latest), -1)
    for at in range(1, len(latest)):
        if block[at] == block[at - 1]:
            out[at] = max(out[at - 1], latest[at - 1])
    return out
