"""Decides which runs of a hunt on real clusters also have maintenance, such as compactions and checkpoints."""

from __future__ import annotations

from collections import Counter
from contextlib import suppress
from pathlib import Path

from msgspec.structs import replace

from checkers.faults import faults
from checkers.history import read
from harness.hunting.recipes.real import sweeps
from harness.hunting.search_space import load
from harness.hunting.search_space.space import SearchSpace
from harness.planning.maintenance import is_maintenance
from harness.planning.spec import RunSpec
from nemeses.types import maintenance

TURNS = {
    sweeps.SWEEP: (True, True, True, False),
    sweeps.HOLD_SWEEP: (True, True, False),
    load.LOAD: (False, True),
    "other": (False, True),
}
"""A recipe -> which of its runs have maintenance, in rotation. Maintenance slows the workload, so some runs go
without. Most sweeps have it, because it leads to crash points that requests seldom reach.
"""


class MaintenanceTurns:
    """Adds the fault ``maintenance`` to the runs whose turn it is."""

    def __init__(self) -> None:
        self._runs: Counter[str] = Counter()

    def added_to(self, spec: RunSpec, recipe: str, space: SearchSpace) -> RunSpec:
        """Count a new run, and return it with maintenance if that is due."""
        if space.nemesis or spec.faults or not any(map(is_maintenance, space.faults)):
            return spec
        kind = recipe if recipe in TURNS else "other"
        is_due = TURNS[kind][self._runs[kind] % len(TURNS[kind])]
        self._runs[kind] += 1
        if not is_due or any(map(is_maintenance, spec.nemesis)):
            return spec
        # A sweep of holds gives each point only a moment, in which the operations must reach it often.
        fault = f"{maintenance.NAME}:continuous" if kind == sweeps.HOLD_SWEEP else maintenance.NAME
        return replace(spec, nemesis=[*spec.nemesis, fault])


def operations_in(run: Path) -> set[str]:
    """Return the names of the maintenance operations that the stored run has tried."""
    with suppress(OSError, ValueError):  # A run that ended with an error may have no history.
        found = faults(list(read(run / "history.jsonl")))
        evidence = [fault.evidence for fault in found if fault.family == maintenance.NAME]
        return {name for outcomes in evidence for name in outcomes.get("operations", ())}
    return set()
