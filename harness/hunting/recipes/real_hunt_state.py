"""What the recipes of a hunt on real clusters know of its earlier runs, and of the time that is left."""

from __future__ import annotations

import math
from collections import Counter, defaultdict
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, field
from typing import NamedTuple

from harness.hunting.search_space.earlier_hunts import RECIPE, Tries
from harness.hunting.search_space.roles import Role
from harness.hunting.search_space.run_length_for_leases import Expiry
from harness.planning.spec import RunSpec

VARIANT_TRIES = 3
TURNS = 168
"""The count of earlier runs wraps at this multiple of the rotations' lengths."""


class PassRun(NamedTuple):
    """A run of the first pass: its workload, the names of its faults, and the roles at which some are aimed."""

    workload: str
    faults: tuple[str, ...]
    roles: Mapping[str, Role] = {}
    length_ms: int = 0
    """how long each fault lasts; 0: as long as its kind needs"""

    @property
    def types(self) -> set[str]:
        return {name.partition(":")[0] for name in self.faults}


@dataclass
class RealState:
    """The state of a hunt on real clusters. Only its scheduler changes it."""

    workloads: defaultdict[str, list[str]] = field(default_factory=lambda: defaultdict(list))
    """recipe -> the workload of each of its runs"""
    spent_s: defaultdict[str, float] = field(default_factory=lambda: defaultdict(float))
    """recipe -> the expected time of its runs. A main phase that saturates the machine counts for all clusters"""
    waiting: list[PassRun] = field(default_factory=list)
    """the runs of the first pass that have not begun"""
    has_spare_time: bool = False
    """whether those would begin in good time even beside other runs"""
    variants: set[str] = field(default_factory=set)
    """the fault variants that have taken effect, are in a run now, or have had their tries; also at each role"""
    effective: set[str] = field(default_factory=set)
    misses: Counter[str] = field(default_factory=Counter)
    """fault variant -> in how many runs it had no effect"""
    pairs: Counter[tuple[str, ...]] = field(default_factory=Counter)
    """how often each pair of faults was planned"""
    earlier: Tries = field(default_factory=Counter)
    """what earlier hunts have tried"""
    expiries: dict[str, Expiry] = field(default_factory=dict)
    too_short: list[str] = field(default_factory=list)
    """the workloads whose last run ended before their locks or leases could expire"""
    barred: set[str] = field(default_factory=set)
    """the fault types that no new run may have"""
    unproven: set[str] = field(default_factory=set)
    """the fault types under which the system has not started yet"""
    is_saturated: bool = False
    """whether there is no room for a run that takes all the CPU that it gets, as when one is under way"""
    has_one_cluster: bool = False
    """whether no cluster may run beside another"""
    load_runs_max: float = math.inf
    spare_s: Callable[[RunSpec], float] = lambda _: math.inf
    """returns the time that the hunt would have left after a run; negative if it would not end in time"""

    def count_variants(self, planned: Iterable[str], effective: Iterable[str]) -> None:
        """Note the end of a run. A variant that has never taken effect may get another one."""
        self.effective.update(effective)
        self.variants |= self.effective
        missed = set(planned) - self.effective
        self.misses.update(missed)
        self.variants -= {name for name in missed if self.misses[name] < VARIANT_TRIES}

    def turn(self, recipe: str) -> int:
        """Return the number of a recipe's next run in its rotation, which goes on from earlier hunts."""
        return self.earlier[RECIPE, recipe] % TURNS + self.runs[recipe]

    @property
    def runs(self) -> defaultdict[str, int]:
        """The number of runs of each recipe."""
        return defaultdict(int, {recipe: len(names) for recipe, names in self.workloads.items()})
