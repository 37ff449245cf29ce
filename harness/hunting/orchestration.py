"""The steps of a hunt, for the command and the Python API: prepare, search, shrink, and remember the failures."""

from __future__ import annotations

import io
import time
from collections.abc import Callable
from contextlib import AbstractContextManager, nullcontext
from pathlib import Path
from typing import Literal

import msgspec
from msgspec.structs import replace
from rich.console import Console

from harness.campaigns.criteria.pass_criteria import Judgement
from harness.campaigns.defining.campaign import Campaign
from harness.campaigns.defining.run_limits import Limits
from harness.campaigns.executing.jobs import WorkerPool
from harness.campaigns.failures.known_failures import KnownFailure, first_of_each_kind, of_systems, remember
from harness.campaigns.failures.shrink_failures import (
    CAMPAIGN_S,
    Minimized,
    OnProgress,
    minimized,
    no_progress,
)
from harness.campaigns.output.campaign_json import State
from harness.campaigns.results.hunt_coverage import Tried
from harness.campaigns.runner import CampaignRunner
from harness.errors import UsageError
from harness.hunting.display import HuntProgress
from harness.hunting.preparing import preparation
from harness.hunting.scheduling.application_scheduler import ApplicationScheduler
from harness.hunting.scheduling.real_scheduler import RealScheduler
from harness.hunting.scheduling.scheduler import Bounds, Scheduler
from harness.hunting.scheduling.simulated_scheduler import SimulatedScheduler
from harness.planning.options import warn_of_unused
from harness.planning.spec import RunSpec
from harness.storage.store import Store, utc_now

SHRINK_SHARE = 0.25
"""shrinking the failures of a hunt may take this share of its time"""


class HuntRequest(msgspec.Struct, frozen=True, kw_only=True):
    """What the user asks of a hunt."""

    base: RunSpec
    """the run from which all others are derived; its seed is that of the first one"""
    stated: frozenset[str]
    """the fields of ``base`` that the user has fixed"""
    bounds: Bounds
    """its ``seconds`` count from ``began``, and include preparation and shrinking"""
    began: float
    """the monotonic time at which the user started the hunt"""
    workloads: list[str] = []
    """the workloads to which the hunt is limited; empty: all"""
    nemesis: list[str] = []
    """the faults to which the hunt is limited; empty: all"""
    jobs: int = 1
    """the number of local workers for simulated runs"""
    place: WorkerPool | None = None
    """workers that search instead of the local ones"""
    shrink: bool = True
    failures: Literal["first", "each kind"] = "each kind"
    """which failures are shrunk and returned"""
    remembers: bool = True
    """whether the store's known failures are retried first, and new ones are added to them"""
    reports: bool = True
    """whether shrinking writes HTML reports, which takes replays"""

    def left_s(self) -> float:
        """Return the seconds until the hunt's time limit."""
        return self.began + self.bounds.seconds - time.monotonic()


class HuntResult(msgspec.Struct, frozen=True):
    """The result of a hunt. ``runs`` counts long and short runs, whereas ``state`` has only those with files."""

    directory: Path
    state: State
    tried: Tried
    runs: int
    judgement: Judgement
    failures: list[Minimized]
    interrupted: bool


class HuntObserver:
    """Is told of each step of a hunt. This one shows nothing."""

    def __init__(self) -> None:
        self.console = Console(file=io.StringIO(), force_terminal=False)
        """where the progress of the search is shown"""

    def preparing(self) -> AbstractContextManager[Callable[[str], None]]:
        """Return a context for the preparation, which yields a function that receives its steps."""
        return nullcontext(lambda _: None)

    def found(self, line: str) -> None:
        """Take a finding of the preparation."""

    def searching(self, directory: Path, scheduler: Scheduler) -> None:
        """Note that the hunt has its directory, and that its first run is about to begin."""

    def shrinking(self, time_s: float) -> None:
        """Note that failures will be shrunk for up to ``time_s``."""

    def shrinking_one(self) -> AbstractContextManager[OnProgress]:
        """Return a context for shrinking one failure, which yields a function that receives the progress."""
        return no_progress()

    def shrunk(self, failure: Minimized) -> None:
        """Take a failure after the attempt to shrink it."""

    def not_shrunk(self, failure: Minimized) -> None:
        """Take a failure that will not be shrunk."""


def listed_names(flag: str, given: object) -> list[str]:
    """Return the workloads or faults in a comma-separated text, or in a list of such texts. Raises UsageError."""
    if given is None:
        return []
    texts = given if isinstance(given, list | tuple) else [given]
    names = [name.strip() for text in texts for name in str(text).split(",")]
    if not names or not all(names) or "none" in names:
        raise UsageError(f"hunt: {flag}: expected one or more names, got {given!r}")
    return list(dict.fromkeys(names))


def hunt(request: HuntRequest, store: Store, observer: HuntObserver) -> HuntResult:
    """Hunt for failures, and keep the runs in ``store``. Raises UsageError.

    Ctrl-C ends the search or the shrinking, and sets ``interrupted``; the failures so far are then not shrunk.
    """
    warn_of_unused([request.base])
    scheduler = _scheduler(request, observer)
    known = of_systems(store, [scheduler.space.base]) if request.remembers else []
    runner = open_runner(scheduler, store, known, Limits())
    observer.searching(runner.folder, scheduler)
    began = time.monotonic()
    interrupted = False
    try:
        judgement = runner.run(request.place or request.jobs)
    except KeyboardInterrupt:
        interrupted = True
        judgement = runner.finish()
        request = replace(request, shrink=False)
    wanted_s = max(CAMPAIGN_S, scheduler.shrinking_s(), SHRINK_SHARE * (time.monotonic() - began))
    try:
        failures = _failures(request, runner, wanted_s, observer)
    except KeyboardInterrupt:
        interrupted = True
        failures = _failures(replace(request, shrink=False), runner, wanted_s, observer)
    state = runner.state
    if request.remembers:
        remember(store, runner.folder, state.runs, state.known, utc_now())
    assert state.tried is not None
    return HuntResult(runner.folder, state, state.tried, scheduler.runs, judgement, failures, interrupted)


def open_runner(
    scheduler: Scheduler, store: Store, known: list[KnownFailure], limits: Limits
) -> CampaignRunner:
    """Create the directory of a hunt, and return the runner of the ``known`` failures and the scheduler's runs."""
    campaign = Campaign(name=f"hunt-{scheduler.space.base.name}", limits=limits)
    runner = CampaignRunner(campaign, [], "hunt", store, scheduler.progress, known, scheduler)
    runner.open(resume=False)
    return runner


def _scheduler(request: HuntRequest, observer: HuntObserver) -> Scheduler:
    with observer.preparing() as on_step:
        prepared = preparation.prepare(
            replace(request.base, seed=1),  # what the preparation finds must not depend on the hunt's seed
            request.began + request.bounds.seconds,
            observer.found,
            on_step,
            workload=request.workloads,
            nemesis=request.nemesis,
            runs=request.bounds.runs,
            defers=request.bounds.runs is None,
        )
    space = prepared.space
    bounds = replace(request.bounds, seconds=request.left_s())
    progress = HuntProgress(space, observer.console, bounds.seconds)
    # A single server or an embedded library is no cluster, so the hunt must not vary its size.
    stated = request.stated | ({"nodes"} & space.system.run_defaults.keys())
    prepared = replace(prepared, space=replace(space, stated=stated))
    if space.base.simulated:
        return SimulatedScheduler(prepared, request.base.seed, bounds, progress)
    kind = ApplicationScheduler if space.turns else RealScheduler
    return kind(prepared, request.base.seed, bounds, progress)


def _failures(
    request: HuntRequest, runner: CampaignRunner, wanted_s: float, observer: HuntObserver
) -> list[Minimized]:
    """Return the failures that the request asks for, shrunk if there is time."""
    runs = first_of_each_kind(runner.state.runs)
    if request.failures == "first":
        runs = runs[:1]
    time_s = min(wanted_s, max(0.0, request.left_s()))
    has_time = request.base.simulated or any(run.elapsed_s <= time_s for run in runner.state.runs if run.sign)
    if not (runs and request.shrink and has_time):
        results = [Minimized(run, runner.folder / run.folder) for run in runs]
        for failure in results:
            observer.not_shrunk(failure)
        return results
    observer.shrinking(time_s)
    results = []
    for failure in minimized(
        runner.folder,
        runs,
        time_s,
        jobs=request.jobs,
        clusters=request.bounds.clusters,
        report=request.reports,
        progress=observer.shrinking_one,
    ):
        observer.shrunk(failure)
        results.append(failure)
    return results
