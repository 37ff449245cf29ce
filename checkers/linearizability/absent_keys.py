"""Counts a delete that was rejected because its key was absent as a read of that key.

Other failed operations assert nothing, but this one reports the state, so it must be up to date like any read.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence

import numpy as np
from msgspec.structs import replace

from checkers.columns import History
from checkers.history import Op
from checkers.result import Result
from checkers.runs.stats import NO_SUCH_KEY, error_code

NOTE = (
    "A delete that failed with error 20 counts as a get that found nothing; if the key may have been present, "
    "use another code"
)


def with_absent_keys(history: Sequence[Op], check: Callable[[Sequence[Op]], Result]) -> Result:
    """Check a history of the model ``kv``, and then again with its rejected deletes, if it is valid without them."""
    result = check(history)
    reads = _as_reads(history) if result.verdict == "valid" else {}
    if not reads:
        return result
    stricter = check([reads.get(position, op) for position, op in enumerate(history)])
    if stricter.verdict != "valid":
        for anomaly in stricter.anomalies:
            anomaly.explanation = f"{anomaly.explanation.rstrip('.')}. {NOTE}"
        stricter.coverage = result.coverage
        return stricter
    return result


def _as_reads(history: Sequence[Op]) -> dict[int, Op]:
    """Map the positions of the rejected deletes, and of their invocations, to the reads that replace them."""
    if isinstance(history, History):
        positions = np.flatnonzero(history.f == history.code_of("delete")).tolist()
    else:
        positions = [position for position, op in enumerate(history) if op.f == "delete"]
    invoked: dict[int | str, int] = {}
    reads: dict[int, Op] = {}
    for position in positions:
        op = history[position]
        if op.type == "invoke":
            invoked[op.process] = position
        elif op.type == "fail" and error_code(op.error) == NO_SUCH_KEY and op.process in invoked:
            begin = invoked.pop(op.process)
            reads[begin] = replace(history[begin], f="get", value=None)
            reads[position] = replace(op, type="ok", f="get", value=None, error=None)
    return reads
