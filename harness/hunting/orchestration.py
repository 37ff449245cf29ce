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
from harness.campaigns.failures.campaign_failures import CampaignFailures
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
from harness.executing.planned_run import Limits
from harness.executing.worker_pool import WorkerPool
from harness.failures.known import Known
from harness.hunting.display import HuntProgress
from harness.hunting.preparing import preparation
from harness.hunting.scheduling.application_scheduler import ApplicationScheduler
from harness.hunting.scheduling.real_scheduler import RealScheduler
from harness.hunting.scheduling.scheduler import Bounds, Scheduler
from harness.hunting.scheduling.simulated_scheduler import SimulatedScheduler
from harness.hunting.search_space.earlier_hunts import EarlierHunts
from harness.planning.options import warn_of_unused
from harness.planning.spec import RunSpec
from harness.storage.store import Store
from splitbrain_io.english import count

SHRINK_SHARE = 0.25
"""Shrinking the failures of a hunt may take this share of its time."""


class HuntRequest(msgspec.Struct, frozen=True, kw_only=True):
    """What the user asks of a hunt."""

    base: RunSpec
    """All runs are derived from these settings. Their seed is that of the hunt's first run."""
    stated: frozenset[str]
    """The user has fixed these fields of ``base``, so the hunt does not vary them."""
    bounds: Bounds
    """The ``seconds`` of these limits count from ``began``, and include preparation and shrinking."""
    began: float
    """The user started the hunt at this monotonic time."""
    workloads: list[str] = []
    """The hunt is limited to these workloads, unless the list is empty."""
    nemesis: list[str] = []
    """The hunt is limited to these faults, unless the list is empty."""
    jobs: int = 1
    """This many local workers execute simulated runs."""
    place: WorkerPool | None = None
    """If this pool is set, its workers execute the runs instead of the local ones."""
    shrink: bool = True
    failures: Literal["first", "each kind"] = "each kind"
    """The hunt shrinks and returns either its first failure, or the first of each kind."""
    remembers: bool = True
    """If this is true, the store's open failures are retried after the fixed ones, and new ones are added to them.

    The hunt then also continues after the store's earlier hunts.
    """
    reports: bool = True
    """If this is true, shrinking writes HTML reports, for which it must replay runs."""


class HuntResult(msgspec.Struct, frozen=True):
    """The result of a hunt.

    ``runs`` counts long and short runs, whereas ``state`` lists only the runs that have files.
    """

    directory: Path
    state: State
    tried: Tried
    runs: int
    judgement: Judgement
    failures: list[Minimized]
    interrupted: bool


class HuntObserver:
    """Is told of each step of a hunt. This base class shows nothing."""

    def __init__(self) -> None:
        self.console = Console(file=io.StringIO(), force_terminal=False)
        """The progress of the search is shown on this console."""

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
    if not names or "" in names or "none" in names:
        raise UsageError(f"hunt: {flag}: expected one or more names, got {given!r}")
    return list(dict.fromkeys(names))


def hunt(request: HuntRequest, store: Store, observer: HuntObserver) -> HuntResult:
    """Hunt for failures, and keep the runs in ``store``. Raises UsageError.

    Ctrl-C ends the search or the shrinking, and sets ``interrupted``; the failures so far are then not shrunk.
    An interrupted search does not pass.
    """
    warn_of_unused([request.base])
    known = Known.load(store if request.remembers else None)
    scheduler = _prepare_scheduler(request, store, observer)
    failures_so_far = CampaignFailures(known, [scheduler.space.base], is_hunt=True)
    runner = open_runner(scheduler, store, failures_so_far, Limits())
    observer.searching(runner.folder, scheduler)

    search_began = time.monotonic()
    interrupted = False
    try:
        judgement = runner.run(request.place or request.jobs)
    except KeyboardInterrupt:
        interrupted = scheduler.is_interrupted = True
        judgement = runner.finish()
        request = replace(request, shrink=False)

    searched_s = time.monotonic() - search_began
    wanted_s = max(CAMPAIGN_S, scheduler.shrinking_s(), SHRINK_SHARE * searched_s)
    time_s = min(wanted_s, max(0.0, scheduler.left_s()))
    try:
        failures = _collect_failures(request, runner, time_s, observer)
    except KeyboardInterrupt:
        interrupted = True
        failures = _collect_failures(replace(request, shrink=False), runner, time_s, observer)

    state = runner.state
    if request.remembers:
        runner.failures.remember(runner.folder)
    assert state.tried is not None
    return HuntResult(runner.folder, state, state.tried, scheduler.runs, judgement, failures, interrupted)


def open_runner(
    scheduler: Scheduler, store: Store, failures: CampaignFailures, limits: Limits
) -> CampaignRunner:
    """Create the directory of a hunt, and return the runner of its reruns and of the scheduler's runs."""
    campaign = Campaign(name=f"hunt-{scheduler.space.base.name}", limits=limits)
    # A hunt plans no runs in advance. The scheduler supplies them all.
    runner = CampaignRunner(campaign, [], "hunt", store, scheduler.progress, failures, scheduler)
    scheduler.failures = failures
    runner.open(resume=False)
    return runner


def _prepare_scheduler(request: HuntRequest, store: Store, observer: HuntObserver) -> Scheduler:
    """Prepare the hunt, and return the scheduler that suits its system."""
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
            store=store.root,
        )
    space = prepared.space
    bounds = replace(request.bounds, seconds=request.began + request.bounds.seconds - time.monotonic())
    progress = HuntProgress(space, observer.console, bounds.seconds)
    stated = request.stated
    if "nodes" in space.system.run_defaults:
        # A single server or an embedded library is no cluster, so the hunt must not vary its size.
        stated = stated | {"nodes"}
    earlier = EarlierHunts.read(store if request.remembers else None, space.base)
    if earlier.hunts and not space.base.simulated:
        observer.found(
            f"continuing after {count(earlier.hunts, 'hunt')}; to start over, delete {earlier.directory}"
        )
    prepared = replace(prepared, space=replace(space, stated=stated), earlier=earlier)
    if space.base.simulated:
        return SimulatedScheduler(prepared, request.base.seed, bounds, progress)
    is_application = bool(space.turns)  # Only an application has this list of faults on its services.
    if is_application:
        return ApplicationScheduler(prepared, request.base.seed, bounds, progress)
    return RealScheduler(prepared, request.base.seed, bounds, progress)


def _collect_failures(
    request: HuntRequest, runner: CampaignRunner, time_s: float, observer: HuntObserver
) -> list[Minimized]:
    """Return the failures that the request asks for. If there is time, shrink them for up to ``time_s``."""
    runs = runner.failures.to_examine(runner.state.known, runner.folder)
    if request.failures == "first":
        runs = runs[:1]
    # On a real cluster, shrinking needs the time to repeat a failed run at least once.
    failed_runs = [run for run in runner.state.runs if run.sign]
    has_time = request.base.simulated or any(run.elapsed_s <= time_s for run in failed_runs)
    if not (runs and request.shrink and has_time):
        for failure in runs:
            observer.not_shrunk(failure)
        return runs
    observer.shrinking(time_s)
    results = []
    for failure in minimized(
        runs,
        time_s,
        jobs=request.jobs,
        admission=runner.admission,
        report=request.reports,
        progress=observer.shrinking_one,
    ):
        observer.shrunk(failure)
        results.append(failure)
    return results
