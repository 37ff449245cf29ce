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
"""A stronger schedule is planned to last this long. One that was longer to begin with may double."""
STRETCH_MAX = 4.0
"""A fault gets at most this many times its length."""
CYCLES_MAX = 8
"""A schedule repeats its faults at most this many times."""
CALM_MS = 1_000
"""Clients work for this long before the first fault, between two cycles, and after the last recovery."""
SUSPECTS_MAX = 4
"""Schedules are built around at most this many suspects."""


def stronger_schedules(spec: RunSpec, suspects: Sequence[int]) -> list[RunSpec]:
    """Return different schedules to try, the most promising first. The run's own schedule is among them.

    ``suspects`` are positions in the run's faults, the likeliest cause first.
    """
    distinct: list[RunSpec] = []
    for candidate in _candidates(spec, suspects[:SUSPECTS_MAX]):
        if candidate not in distinct:
            distinct.append(candidate)
    return distinct


def with_repeated_faults(spec: RunSpec) -> RunSpec:
    """Return a run that has all of its faults several times, unless they build on one another."""
    if not spec.faults or _build_on_one_another(spec.faults):
        return spec
    return _with_faults(spec, _repeated(spec.faults))


def _build_on_one_another(faults: Sequence[Fault]) -> bool:
    return any(fault.permanent or is_upgrade(fault.family) for fault in faults)


def _candidates(spec: RunSpec, suspects: Sequence[int]) -> Iterator[RunSpec]:
    faults = spec.faults
    if not faults:  # Only the load, or the seed's own schedule, can go on for longer.
        longest_s = max(2 * spec.time_limit, LENGTH_MS / 1000)
        yield replace(spec, time_limit=min(STRETCH_MAX * spec.time_limit, longest_s))
    elif _build_on_one_another(faults):
        yield _with_faults(spec, _stretched(faults))
    elif suspects:
        likeliest, *other_suspects = suspects
        with_lead_up = _with_lead_up(faults, likeliest)
        yield from _around(spec, likeliest)
        yield _with_faults(spec, _repeated(with_lead_up))
        yield _with_faults(spec, _up_to_suspects(faults, suspects))
        for suspect in other_suspects:
            yield from _around(spec, suspect)
        yield _with_faults(spec, _stretched(with_lead_up))
    yield spec


def _around(spec: RunSpec, suspect: int) -> Iterator[RunSpec]:
    """Yield a schedule that repeats a suspect with the faults that it overlaps, and one that lengthens it.

    It is lengthened on its own, unless one of those faults waits for another.
    """
    overlapping = _overlapping(spec.faults, suspect)
    yield _with_faults(spec, _repeated(overlapping))
    needs_others = any(_follows_another(fault) for fault in overlapping)
    to_stretch = overlapping if needs_others else [spec.faults[suspect]]
    yield _with_faults(spec, _stretched(to_stretch))


def _follows_another(fault: Fault) -> bool:
    """Return whether a fault waits for what another one causes, as a crash during a recovery does."""
    return bool(fault.trigger) or fault.after_write or fault.parameters.get("during") == RECOVERY


def _overlapping(faults: Sequence[Fault], position: int) -> list[Fault]:
    """Return the fault at a position, and those that may be active at the same time or just before or after it."""
    chosen = faults[position]
    return [fault for fault in faults if fault.start_ms <= chosen.end_ms and chosen.start_ms <= fault.end_ms]


def _with_lead_up(faults: Sequence[Fault], position: int) -> list[Fault]:
    """Return the faults that overlap the one at a position, and those that overlap the last fault before them."""
    overlapping = _overlapping(faults, position)
    previous_position = max(0, faults.index(overlapping[0]) - 1)
    lead_up = _overlapping(faults, previous_position)
    return [fault for fault in faults if fault in lead_up or fault in overlapping]


def _up_to_suspects(faults: Sequence[Fault], suspects: Sequence[int]) -> list[Fault]:
    """Return the faults without those that start after the last one that overlaps a suspect."""
    latest_start_ms = max(fault.start_ms for suspect in suspects for fault in _overlapping(faults, suspect))
    return [fault for fault in faults if fault.start_ms <= latest_start_ms]


def _repeated(faults: Sequence[Fault]) -> list[Fault]:
    """Return cycles of these faults, of which each begins once the system serves again."""
    period_ms = _length_ms(faults) + CALM_MS
    cycles = min(CYCLES_MAX, max(2, LENGTH_MS // period_ms))
    repeated = []
    for cycle in range(cycles):
        first, *others = _moved(faults, CALM_MS + cycle * period_ms)
        repeated.append(replace(first, when_ready=True, after_write=False))
        repeated.extend(others)
    return repeated


def _stretched(faults: Sequence[Fault]) -> list[Fault]:
    """Return the same faults in slow motion. A trigger keeps its delay, which is aimed at the system's own steps."""
    factor = min(STRETCH_MAX, max(2.0, LENGTH_MS / _length_ms(faults)))
    first_start_ms = min(fault.start_ms for fault in faults)
    scaled = [_scaled(fault, factor) for fault in faults]
    return _moved(scaled, min(CALM_MS, first_start_ms))


def _scaled(fault: Fault, factor: float) -> Fault:
    """Return a fault whose start and length are multiplied by ``factor``."""
    parameters = dict(fault.parameters)
    if "down_ms" in parameters:  # A crash at a point has its length here.
        parameters["down_ms"] = round(factor * int(parameters["down_ms"]))
    trigger = fault.trigger
    if trigger is not None:
        trigger = replace(trigger, hold_ms=round(factor * trigger.hold_ms))
    start_ms = round(factor * fault.start_ms)
    stop_ms = round(factor * fault.stop_ms)
    return replace(fault, start_ms=start_ms, stop_ms=stop_ms, trigger=trigger, parameters=parameters)


def _moved(faults: Sequence[Fault], start_ms: int) -> list[Fault]:
    """Return the faults with the first one at ``start_ms``, and sorted by their starts."""
    ordered = sorted(faults, key=lambda fault: fault.start_ms)
    shift_ms = start_ms - ordered[0].start_ms
    return [
        replace(fault, start_ms=fault.start_ms + shift_ms, stop_ms=fault.stop_ms + shift_ms)
        for fault in ordered
    ]


def _length_ms(faults: Sequence[Fault]) -> int:
    return max(fault.end_ms for fault in faults) - min(fault.start_ms for fault in faults)


def _with_faults(spec: RunSpec, faults: list[Fault]) -> RunSpec:
    """Return a run that ends once the system has had time to recover from these faults."""
    end_ms = max(fault.end_ms for fault in faults) + CALM_MS
    recovery_s = spec.recovery_s or 0.0
    return replace(spec, faults=faults, time_limit=round(end_ms / 1000 + recovery_s, 3))
