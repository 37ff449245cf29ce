"""Detection of faults that had no effect because another fault masked ("hid") them.

For example, a clock fault cannot be observed on a node that has been killed. Fault A masks fault B if A had an
effect, was active on B's targets at the same time, and removed a capability that B requires. Faults record these
capabilities as ``takes`` and ``needs`` (docs/formats.md). Masked faults count as neither effective nor ineffective.
"""

from __future__ import annotations

from collections.abc import Sequence

from checkers.faults import Fault


def hidden(fault: Fault, others: Sequence[Fault]) -> bool:
    """Return whether ``others``, the effective faults, masked ``fault`` on all targets, as a kill masks a pause."""
    verified = fault.stop or fault.kept
    if fault.start is None or verified is None or not fault.targets:
        return False
    needs = frozenset(fault.needs)
    hit: set[str] = set()
    for other in others:
        if other is fault or other.start is None or needs.isdisjoint(other.takes):
            continue
        ended = other.stop.time if other.stop is not None else verified.time
        if other.start.time < verified.time and ended > fault.start.time:
            hit.update(other.targets)
    return hit.issuperset(fault.targets)
