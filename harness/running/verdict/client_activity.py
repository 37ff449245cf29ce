"""Notices when a run of a third-party system had fewer clients at work than it seems, so that no race could show."""

from __future__ import annotations

import math
from collections.abc import Iterator, Sequence
from itertools import groupby, pairwise

from msgspec.structs import replace

from checkers.errors import ErrorKind, classify
from checkers.faults import FINAL, faults, phase_position
from checkers.history import Op
from checkers.operations import Operation, operations
from checkers.result import Result
from checkers.runs.stats import NO_OVERLAP, UNOPENED, Stats, answered
from harness.planning.spec import SECOND, RunSpec
from splitbrain_io.client_errors import CANNOT_OPEN

RELAPSES_MIN = 5
"""Clients keep failing to open if a node alternates this often between that and serving. A restart does so once."""
LASTING_NS = SECOND // 2
"""They must also do so for this long, and for half of the time between faults. Clients may collide at the start."""
REQUESTS_MIN = 20
"""with fewer requests, it says nothing that they do not overlap"""


def with_client_activity(result: Result, history: Sequence[Op], spec: RunSpec) -> Result:
    """Make the result of ``stats`` unknown if clients could not open, or add a warning if they only took turns."""
    if result.checker != Stats.name:
        return result
    if why := _failed_opens(history):
        return replace(result, verdict="unknown", why=why, reason=UNOPENED)
    is_generated = not (spec.operations or spec.drivers)
    if result.verdict == "valid" and is_generated and spec.clients() > 1 and _took_turns(history, spec):
        why = (
            f"no two requests of the {spec.clients()} clients overlapped, so no race could show; raise --rate"
        )
        return replace(result, why=why, reason=NO_OVERLAP)
    return result


def _failed_opens(history: Sequence[Op]) -> str:
    """Describe the clients that kept failing to open on a node that served others; "" if there were none."""
    if not any(map(_open_error, history)):
        return ""
    for requests in _between_faults(history):
        failed = [one for one in requests if _open_error(one.completion)]
        relapses = sum(answered(one) and not answered(following) for one, following in pairwise(requests))
        if relapses >= RELAPSES_MIN and _span_ns(failed) >= max(LASTING_NS, _span_ns(requests) // 2):
            return (
                f"clients failed to open {len(failed):,} times while {failed[-1].invoke.node} served others: "
                f"{_open_error(failed[-1].completion)}; lower --concurrency, or declare `open_once` for an embedded "
                "library that allows only one handle"
            )
    return ""


def _between_faults(history: Sequence[Op]) -> Iterator[list[Operation]]:
    """Yield the served requests and failed opens of each node, for each period without a fault."""
    spans = [
        (fault.since, fault.stop.time if fault.stop else math.inf)
        for fault in faults(history)
        if fault.start is not None and fault.takes
    ]

    def period(request: Operation) -> tuple[str, int]:
        return request.invoke.node or "", sum(end < request.invoke.time for _, end in spans)

    undisturbed = [
        one
        for one in operations(history)
        if one.completion is not None and (answered(one) or _open_error(one.completion))
        if not any(start <= one.completion.time and one.invoke.time <= end for start, end in spans)
    ]
    for _, requests in groupby(sorted(undisturbed, key=period), period):
        yield list(requests)


def _open_error(completion: Op | None) -> str:
    match completion:
        case Op(error=[_, str(text)]) if ErrorKind.UNOPENED in classify(text):
            return text.removeprefix(CANNOT_OPEN) or "no message"
    return ""


def _span_ns(requests: Sequence[Operation]) -> int:
    return requests[-1].invoke.time - requests[0].invoke.time


def _took_turns(history: Sequence[Op], spec: RunSpec) -> bool:
    """Return whether each served request of the main phase ended before the next began. Final reads begin at once."""
    main = operations(history[: phase_position(history, FINAL)])
    limit_ns = spec.time_limit * SECOND
    served = [one for one in main if answered(one) and one.invoke.time - main[0].invoke.time < limit_ns]
    return len(served) >= REQUESTS_MIN and all(
        (one.end or 0) < later.begin for one, later in pairwise(served)
    )
