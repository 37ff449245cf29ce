"""Works out which faults the promise ``skip_faults`` leaves out: wholly from hunts, or on some nodes."""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from nemeses import registry as nemeses
from nemeses.aiming import Aim, Places, aim
from nemeses.crash_points import CRASH_AT, KILL, POWER_LOSS, SWEEP, SWEEP_POWER

NEED_SYNCS = (f"step:{SWEEP_POWER}", "disk:failed-sync")
"""the variants of other types that also lose what a node has not synced"""
INCLUDES = {POWER_LOSS: NEED_SYNCS, KILL: (f"step:{SWEEP}",)}
"""fault type -> the variants of other types that are left out with it"""


def skipped_faults(names: Iterable[str]) -> set[str]:
    """Return the fault types and variants that ``names`` leave out wholly."""
    skipped = set()
    for name in names:
        try:
            family, variant = nemeses.parse(name)
        except nemeses.UnknownNameError:  # It has nodes or a duration.
            continue
        if variant is not None:
            skipped.add(f"{family.name}:{variant.name}")
            continue
        skipped.add(family.name)
        if family.name in INCLUDES:
            skipped.update(INCLUDES[family.name], _simulated_crashes())
    return skipped


def skipped_aims(names: Iterable[str], places: Places) -> Iterator[Aim]:
    """Yield what ``names`` leave out only on some nodes, or from some length on. Raises ValueError for a bad name."""
    for name in names:
        named = aim(name, places)
        if not (named.nodes or named.length_ms):
            continue
        yield named
        if named.shape is None:
            for included in sorted(skipped_faults([named.family.name]) - {named.family.name}):
                family, variant = nemeses.parse(included)
                yield named._replace(family=family, shape=variant)


def _simulated_crashes() -> list[str]:
    """Return the variants of ``step`` that choose between a kill and a power loss at random."""
    return [
        f"step:{variant.name}"
        for variant in nemeses.get("step").shapes
        if variant.name != CRASH_AT and any(parameter.name == "how" for parameter in variant.parameters)
    ]
