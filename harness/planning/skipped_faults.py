"""Works out which faults the promise ``skip_faults`` leaves out of a hunt."""

from __future__ import annotations

from collections.abc import Iterable

from nemeses import registry as nemeses
from nemeses.crash_points import CRASH_AT, KILL, POWER_LOSS, SWEEP, SWEEP_POWER

NEED_SYNCS = (f"step:{SWEEP_POWER}", "disk:failed-sync")
"""the variants of other types that also lose what a node has not synced"""
INCLUDES = {POWER_LOSS: NEED_SYNCS, KILL: (f"step:{SWEEP}",)}
"""fault type -> the variants of other types that are left out with it"""


def skipped_faults(names: Iterable[str]) -> set[str]:
    """Return the fault types and variants that ``names`` leave out. Raises ValueError for an unknown name."""
    skipped = set()
    for name in names:
        family, variant = nemeses.parse(name)
        if variant is not None:
            skipped.add(f"{family.name}:{variant.name}")
            continue
        skipped.add(family.name)
        if family.name in INCLUDES:
            skipped.update(INCLUDES[family.name], _simulated_crashes())
    return skipped


def _simulated_crashes() -> list[str]:
    """Return the variants of ``step`` that choose between a kill and a power loss at random."""
    return [
        f"step:{variant.name}"
        for variant in nemeses.get("step").shapes
        if variant.name != CRASH_AT and any(parameter.name == "how" for parameter in variant.parameters)
    ]
