"""Plans the faults of an application: one at a time, with each requested fault taking its turn.

Its services have no spare capacity, and take seconds to start. A fault during or soon after another would mostly hit
a service that does nothing, so each waits until the services are ready. Within a series, only ``rolling`` does.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from msgspec.structs import replace

from nemeses.aiming import without_leader
from nemeses.draws import Draws, weighted
from nemeses.family import LENGTH_MS_MIN, LIFE, Family, Shape, Slot
from nemeses.fault import Fault

CRASH_PERCENT, OTHER_PERCENT = (20, 100), (70, 130)
"""the ranges of a fault's length, in percent of the interval"""
AFTER_CRASH_PERCENT, AFTER_OTHER_PERCENT = (100, 150), (10, 40)
"""the same for the calm after it"""


def in_turns(
    turns: Sequence[tuple[Family, Sequence[Shape]]],
    nodes: tuple[str, ...],
    time_limit_ms: int,
    interval_ms: int,
    stream: Draws,
) -> Iterator[Fault]:
    """Yield rounds of faults, with one for each of ``turns``. Crashes come last, and the first round always fits."""
    interval_ms = min(interval_ms, time_limit_ms * 2 // (1 + 5 * len(turns)))

    def span_ms(percent: tuple[int, int]) -> int:
        return interval_ms * stream.between(*percent) // 100

    start = interval_ms // 2
    while turns:
        for family, shapes in sorted(stream.shuffle(turns), key=lambda turn: LIFE in turn[0].takes):
            is_crash = LIFE in family.takes
            length = max(LENGTH_MS_MIN, span_ms(CRASH_PERCENT if is_crash else OTHER_PERCENT))
            unled = [shape for shape in shapes if not shape.succession] or shapes  # no election would be seen
            shape = weighted(stream, [(shape, shape.likelihood(len(nodes))) for shape in unled])
            series = shape.series(family.name, shape, Slot(start, length, nodes, stream, max(1, interval_ms)))
            if start + length > time_limit_ms:
                return
            for number, fault in enumerate(series):
                if fault.end_ms <= time_limit_ms:
                    when_ready = number == 0 or shape.name == "rolling"
                    yield replace(without_leader(family, fault, len(nodes)), when_ready=when_ready)
            start = series[-1].end_ms + span_ms(AFTER_CRASH_PERCENT if is_crash else AFTER_OTHER_PERCENT)
