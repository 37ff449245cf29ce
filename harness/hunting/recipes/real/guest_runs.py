"""A hunt in the deterministic guest, where waiting is cheap and requests are dear."""

from __future__ import annotations

from collections import deque
from statistics import median

from msgspec.structs import replace

from harness.hunting.recipes.real import first_pass
from harness.hunting.recipes.real_hunt_state import PassRun
from harness.hunting.recipes.recipe import Draft
from harness.hunting.search_space.space import SearchSpace
from harness.planning.random_streams import Stream
from harness.planning.spec import RunSpec

RECENT = 8
"""Estimates of a run's real time follow this many recent runs."""
RECIPE = "long-outages"
SETS = ("time_limit", "rate")
RATE_MAX = 30.0
OUTAGES = (
    "kill:one",
    "kill:leader",
    "kill:all",
    "pause:one",
    "partition:isolated-node",
    "partition:isolated-leader",
)
OUTAGES_MS = (40_000, 80_000, 160_000, 320_000, 640_000)
"""longer than the usual limits of sessions, leases and retries, from half a minute to ten minutes"""
BEFORE_MS, AFTER_MS = 10_000, 30_000
OPERATIONS = 600
"""the requests of a run with a long outage"""
IDLE_SHARE, REQUEST_S = 0.15, 0.01
"""A first guess at the CPU time of a simulated second, and of a request."""
START_S = 3.0
"""and at that of starting and checking a cluster"""


class Speed:
    """Estimates how long a run takes in the guest, from how far the guess was off for recent runs."""

    def __init__(self) -> None:
        self._factors: deque[float] = deque(maxlen=RECENT)

    def observe(self, spec: RunSpec, elapsed_s: float) -> None:
        self._factors.append(elapsed_s / _guess_s(spec))

    def expected_s(self, spec: RunSpec) -> float:
        return _guess_s(spec) * median(self._factors or [1.0])


def _guess_s(spec: RunSpec) -> float:
    return START_S + (spec.time_limit + first_pass.waiting_s(spec)) * (IDLE_SHARE + spec.rate * REQUEST_S)


def paced(space: SearchSpace, spec: RunSpec) -> RunSpec:
    """Return a run with a rate that the guest can afford, if it runs there."""
    return space.unless_stated(spec, rate=min(spec.rate, RATE_MAX)) if spec.traits.is_guest else spec


def outages(space: SearchSpace) -> list[str]:
    return list(filter(space.has, OUTAGES)) if space.base.traits.is_guest and not space.nemesis else []


def long_outage_run(draft: Draft, draws: Stream) -> RunSpec | None:
    """Return a run with a single outage that lasts minutes. Its workload is drawn as usual."""
    planned = PassRun(draft.usual.workload, (draws.choice(outages(draft.space)),))
    usual = first_pass.spec_of(draft.space, planned, draft.streams.seed)
    if not usual.faults:
        return None
    outage = replace(usual.faults[0], start_ms=BEFORE_MS, stop_ms=BEFORE_MS + draws.choice(OUTAGES_MS))
    time_limit = (outage.end_ms + AFTER_MS) / 1000
    return replace(usual, faults=[outage], time_limit=time_limit, rate=round(OPERATIONS / time_limit, 3))
