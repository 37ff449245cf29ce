"""Proposes schedules under which a run's failure may be more frequent, the most promising first.

They keep only the faults around one suspect, and either lengthen these or repeat them within the run. Unlike the
candidates of shrinking, they keep their triggers, because a fixed time would miss the moment in another run.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from msgspec.structs import replace

from harness.planning.spec import RunSpec
from harness.planning.upgrades import is_upgrade
from nemeses.crash_points import RECOVERY
from nemeses.fault import Fault

LENGTH_MS = 20_000
"""The planned length of a schedule. One that was longer to begin with may double."""
STRETCH_MAX = 4.0
"""A fault gets at most this many times its length."""
CYCLES_MAX = 8
CALM_MS = 1_000
"""how long clients work before the first fault, between two cycles, and after the recovery from the last fault"""
SUSPECTS_MAX = 4


def stronger_schedules(spec: RunSpec, suspects: Sequence[int]) -> list[RunSpec]:
    """``suspects`` are positions in the run's faults, the likeliest cause first."""
    found: list[RunSpec] = []
    for candidate in _candidates(spec, suspects[:SUSPECTS_MAX]):
        if candidate not in found:
            found.append(candidate)
    return found


def _candidates(spec: RunSpec, suspects: Sequence[int]) -> Iterator[RunSpec]:
    faults = spec.faults
    if not faults:  # only the load, or the seed's own schedule, can go on for longer
        longest_s = 2 * max(spec.time_limit, LENGTH_MS / 2000)
        yield replace(spec, time_limit=min(STRETCH_MAX * spec.time_limit, longest_s))
    elif any(fault.permanent or is_upgrade(fault.family) for fault in faults):  # these build on one another
        yield _with_faults(spec, _stretched(faults))
    elif suspects:
        first, *others = suspects
        yield from _around(spec, first)
        yield _with_faults(spec, _repeated(_with_lead_up(faults, first)))
        latest_ms = max(fault.start_ms for number in suspects for fault in _overlapping(faults, number))
        yield _with_faults(spec, [fault for fault in faults if fault.start_ms <= latest_ms])
        for other in others:
            yield from _around(spec, other)
        yield _with_faults(spec, _stretched(_with_lead_up(faults, first)))
    yield spec


def _around(spec: RunSpec, suspect: int) -> Iterator[RunSpec]:
    """Yield a suspect repeated together with the faults that it meets, and lengthened on its own."""
    together = _overlapping(spec.faults, suspect)
    yield _with_faults(spec, _repeated(together))
    needs_others = any(map(_follows_another, together))
    yield _with_faults(spec, _stretched(together if needs_others else [spec.faults[suspect]]))


def _follows_another(fault: Fault) -> bool:
    """Return whether a fault waits for what another one causes, as a crash during a recovery does."""
    return bool(fault.trigger) or fault.after_write or fault.parameters.get("during") == RECOVERY


def _overlapping(faults: Sequence[Fault], number: int) -> list[Fault]:
    """Return a fault and those that may be active at the same time, or just before or after it."""
    own = faults[number]
    return [fault for fault in faults if fault.start_ms <= own.end_ms and own.start_ms <= fault.end_ms]


def _with_lead_up(faults: Sequence[Fault], number: int) -> list[Fault]:
    """Return the faults that overlap one, and those that overlap the last fault before them."""
    together = _overlapping(faults, number)
    before = _overlapping(faults, max(0, faults.index(together[0]) - 1))
    return [fault for fault in faults if fault in before or fault in together]


def _repeated(faults: Sequence[Fault]) -> list[Fault]:
    """Return cycles of these faults, of which each begins once the system serves again."""
    period_ms = _length_ms(faults) + CALM_MS
    cycles = min(CYCLES_MAX, max(2, LENGTH_MS // period_ms))
    repeated = []
    for cycle in range(cycles):
        first, *others = _moved(faults, CALM_MS + cycle * period_ms)
        repeated += [replace(first, when_ready=True, after_write=False), *others]
    return repeated


def _stretched(faults: Sequence[Fault]) -> list[Fault]:
    """Return the same faults in slow motion. A trigger keeps its delay, which is aimed at the system's own steps."""
    factor = min(STRETCH_MAX, max(2.0, LENGTH_MS / _length_ms(faults)))
    start_ms = min(CALM_MS, *(fault.start_ms for fault in faults))
    return _moved([_scaled(fault, factor) for fault in faults], start_ms)


def _scaled(fault: Fault, factor: float) -> Fault:
    parameters = dict(fault.parameters)
    if "down_ms" in parameters:  # a crash at a point has its length here
        parameters["down_ms"] = round(factor * int(parameters["down_ms"]))
    trigger = fault.trigger and replace(fault.trigger, hold_ms=round(factor * fault.trigger.hold_ms))
    start_ms, stop_ms = round(factor * fault.start_ms), round(factor * fault.stop_ms)
    return replace(fault, start_ms=start_ms, stop_ms=stop_ms, trigger=trigger, parameters=parameters)


def _moved(faults: Sequence[Fault], start_ms: int) -> list[Fault]:
    """Return the faults with the first one at ``start_ms``, and sorted by their starts."""
    ordered = sorted(faults, key=lambda fault: fault.start_ms)
    by_ms = start_ms - ordered[0].start_ms
    return [replace(one, start_ms=one.start_ms + by_ms, stop_ms=one.stop_ms + by_ms) for one in ordered]


def _length_ms(faults: Sequence[Fault]) -> int:
    return max(fault.end_ms for fault in faults) - min(fault.start_ms for fault in faults)


def _with_faults(spec: RunSpec, faults: list[Fault]) -> RunSpec:
    """Return a run that ends once the system has had time to recover from these faults."""
    end_ms = max(fault.end_ms for fault in faults) + CALM_MS
    return replace(spec, faults=faults, time_limit=round(end_ms / 1000 + (spec.recovery_s or 0.0), 3))
