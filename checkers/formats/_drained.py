"""Support for Jepsen's queue histories, in which ``dequeue`` operations are nested inside a ``drain``."""

from __future__ import annotations

import numpy as np

from checkers.columns import INVOKE, History


def drained(history: History) -> History:
    """Remove each ``drain`` operation that has dequeues nested in it. The dequeues carry the same information."""
    drain, dequeue = history.code_of("drain"), history.code_of("dequeue")
    if drain < 0 or dequeue < 0:
        return history
    order = np.argsort(history.process, kind="stable")
    process, f, began = history.process[order], history.f[order], history.type[order] == INVOKE
    nested = (f == drain) & began
    nested[:-1] &= (f[1:] == dequeue) & began[1:] & (process[1:] == process[:-1])
    nested[-1:] = False
    if not nested.any():
        return history
    starts, ends = np.flatnonzero(nested), np.flatnonzero((f == drain) & ~began)
    after = np.searchsorted(ends, starts)
    ended = ends[after[after < len(ends)]]
    ended = ended[process[ended] == process[starts[after < len(ends)]]]
    kept = np.ones(len(history), bool)
    kept[order[starts]] = kept[order[ended]] = False
    return history.rows(kept)
