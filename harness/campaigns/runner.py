"""Executes a campaign's runs, evaluates its pass criteria, and writes its result files.

``runs.jsonl`` is an append-only journal: a header, then one line per finished run. The other files are derived
from it, so an interrupted campaign can be resumed.
"""

from __future__ import annotations

import shutil
from collections import Counter, deque
from collections.abc import Iterable, Sequence
from contextlib import nullcontext, suppress
from functools import partial
from pathlib import Path
from typing import Any, Literal, Protocol

import msgspec

from harness.campaigns.calibration.recovery_time import Recoveries
from harness.campaigns.criteria.conclusion import StoredGate
from harness.campaigns.criteria.expected_bugs import hunts
from harness.campaigns.criteria.pass_criteria import Judgement, judge
from harness.campaigns.defining.campaign import CLUSTERS_MAX, Campaign, Keep, Planned, baselines, digest
from harness.campaigns.defining.matrix_labels import program_names
from harness.campaigns.executing.cluster_concurrency import SideBySide, is_doubtful, most_clusters, saturates
from harness.campaigns.executing.jobs import (
    Batch,
    Job,
    JobError,
    Nearest,
    WorkerPool,
    attempt,
    blank,
    heartbeat,
    results,
)
from harness.campaigns.executing.shared_machine import SharedMachine
from harness.campaigns.executing.work_source import Summary, WorkSource
from harness.campaigns.executing.worker_pool import LocalPool
from harness.campaigns.failures.known_failures import FIRST, PLACE, KnownFailure, asks, recurrences, tries
from harness.campaigns.output.campaign_json import State
from harness.campaigns.output.junit import junit
from harness.campaigns.output.markdown_summary import summary
from harness.campaigns.results import caveats
from harness.campaigns.results.journal_entry import Entry, Figures, figures
from harness.campaigns.results.recurrence import Recurrence
from harness.campaigns.results.tested_code import CodeRecord
from harness.errors import HarnessError
from harness.live.cut_off import cut_off_when
from harness.planning.spec import RunSpec
from harness.shrinking.search import as_played
from harness.storage import logs, node_data
from harness.storage.json_file import read_json
from harness.storage.store import CAMPAIGN_FILE, Store, run_argument, slug, utc_now, write_atomic
from nemeses.crash_points import SWEEPS

JOURNAL_FILE = "runs.jsonl"
TREND_FILE = "trend.jsonl"
BASELINE = "baseline"
STARVED = "-starved"
"""ends the folder's name of a run whose timing anomaly had to be confirmed"""


class Progress(Protocol):
    def begin(self, name: str, total: int, done: Sequence[Entry]) -> None: ...
    def started(self, folder: str) -> None:
        """Report that a run has started. ``folder`` is its path relative to the campaign folder."""

    def waiting(self) -> None:
        """Note that no run has ended for a while."""

    def note(self, text: str, ended: str = "") -> None:
        """Show a line. ``ended`` is the folder of a run that has ended without counting."""

    def finished(self, entry: Entry, remaining: int) -> None: ...
    def end(self) -> None: ...


class Header(msgspec.Struct):
    """The first line of the journal. ``digest`` is the hash of the campaign's plan."""

    name: str
    digest: str
    started: str
    format: Literal[1] = 1


class _Lane:
    """A queue of runs. An ``exclusive`` one hunts one expected bug, a run at a time, and ends when it is caught."""

    def __init__(self, *, live: bool, exclusive: bool) -> None:
        self.waiting: deque[Planned] = deque()
        self.live = live
        self.exclusive = exclusive
        self.busy = 0
        self.made: list[Entry] = []

    @property
    def is_ready(self) -> bool:
        return bool(self.waiting) and not (self.exclusive and self.busy)

    def take(self) -> Planned | None:
        if not self.is_ready:
            return None
        self.busy += 1
        return self.waiting.popleft()

    def back(self, entry: Entry) -> None:
        self.busy -= 1
        if not self.exclusive:
            return
        self.made.append(entry)
        if all(hunt.caught for hunt in hunts(self.made)):
            self.waiting.clear()


def _lanes(planned: Iterable[Planned]) -> list[_Lane]:
    """Split the runs into ordered queues: one per expected failure, one for simulated runs, one for the rest."""
    lanes: dict[tuple[bool, int], _Lane] = {}
    for run in planned:
        new = _Lane(live=not run.spec.simulated, exclusive=run.expect == "invalid")
        lane = lanes.setdefault((new.live, run.cell if new.exclusive else 0), new)
        lane.waiting.append(run)
    if (real := lanes.get((True, 0))) is not None:
        real.waiting = deque(_interleaved(real.waiting))
    return list(lanes.values())


def _interleaved(runs: Iterable[Planned]) -> list[Planned]:
    """Let the cells take turns, so that a change in the machine's load affects them alike. Baselines stay first."""
    seen: Counter[int] = Counter()
    turns = []
    for run in runs:
        seen[run.cell] += run.number >= 0
        turns.append((seen[run.cell] if run.number >= 0 else 0, run))
    return [run for _, run in sorted(turns, key=lambda turn: turn[0])]


class CampaignRunner:
    """Executes a campaign's planned runs, then those of ``work``. When resuming, it skips those that finished."""

    def __init__(
        self,
        campaign: Campaign,
        planned: Sequence[Planned],
        source: str,
        store: Store,
        progress: Progress,
        known: Sequence[KnownFailure] = (),
        work: WorkSource | None = None,
    ) -> None:
        """Prepare the run queues. ``known`` lists failures from earlier campaigns, which are retried first."""
        self.campaign = campaign
        self.planned = planned
        self.source = source
        self.store = store
        self.progress = progress
        self._work = work or WorkSource()
        self.digest = digest(planned)
        self.folder = Path()
        self.started = ""
        self.resumed = False
        self._is_resumable = work is None
        self._code = CodeRecord(self.folder)
        self.state: State
        self.entries: dict[int, Entry] = {}
        self.baseline_runs = [
            Planned(-n, 0, BASELINE, "valid", spec) for n, spec in enumerate(baselines(planned), 1)
        ]
        if not campaign.baseline:
            self.baseline_runs = []
        self._known = known
        self._programs = program_names(run.spec.bin for run in planned if run.spec.bin)
        self._is_partial = len({run.group for run in planned}) < len(
            {group.name for group in campaign.runs or ()}
        )
        self._recoveries = Recoveries()
        self._lanes = _lanes([*tries(known), *self.baseline_runs, *planned])
        self._lane_by_number = {run.number: lane for lane in self._lanes for run in lane.waiting}
        self.clusters = self._work.clusters or SideBySide(campaign.clusters)
        self.machine = SharedMachine()
        """is replaced by one whose other users take some of these clusters"""
        self._restarts: deque[Planned] = deque()
        """runs whose cluster failed to start alongside others, waiting for a retry"""
        self._in_workers = 0
        self._is_remote = False
        """whether the latest run on a real cluster could go to another machine"""
        self._beside: dict[str, Job] = {}
        """by their names, the runs on real clusters that are under way in workers"""
        self._failed_starts: Counter[int] = Counter()
        self._has_retried_sharing = False
        self._doubtful: dict[int, tuple[Job, Entry]] = {}
        """by their numbers, the runs whose timing anomalies wait for confirmation"""
        self._repeated_signatures: set[str] = set()

    def open(self, *, resume: bool) -> bool:
        """Create the folder or, with ``resume``, reopen the newest unfinished one of this plan; True if reopened.

        Raises UsageError if the code that its runs tested has changed.
        """
        for folder in self.store.campaigns(self.campaign.name) if resume else ():
            header, entries = read_journal(folder)
            state = read_state(folder)
            if header and header.digest == self.digest and state and state.state == "running":
                self.folder, self.started, self.resumed = folder, header.started, True
                self.entries = {e.number: e for e in entries if _is_kept_on_resume(e)}
                self._code = CodeRecord(folder)
                self._code.resume(folder / e.folder for e in self.entries.values())
                _cut_to_lines(folder / JOURNAL_FILE)
                break
        else:
            self.folder = self.store.new(self.campaign.name, self._seeds()[0])
            self._code = CodeRecord(self.folder)
            self.started = utc_now()
            header = Header(self.campaign.name, self.digest, self.started)
            (self.folder / JOURNAL_FILE).write_bytes(msgspec.json.encode(header) + b"\n")
        for lane in self._lanes:
            lane.waiting = deque(r for r in lane.waiting if r.number not in self.entries)
        for entry in self.entries.values():
            lane = self._lane_by_number[entry.number]
            lane.busy += 1
            lane.back(entry)
        return self.resumed

    def run(self, jobs: int | WorkerPool) -> Judgement:
        """Execute the remaining runs and evaluate the pass criteria.

        ``jobs`` is the number of local workers, or a worker pool, for simulated runs. Runs on real clusters follow,
        as many at once as ``clusters`` allows.
        """
        self._work.start(self.folder)
        self._write("running")
        self.progress.begin(
            self.campaign.name, self._remaining() + len(self.entries), [*self.entries.values()]
        )
        interrupted = True
        try:
            remote = None if isinstance(jobs, int) else jobs
            self._code.has_remote_runs = remote is not None
            with remote or nullcontext():
                if isinstance(jobs, int) and (at_once := min(jobs, self.simulated())) > 1:
                    with LocalPool(at_once) as pool:
                        self._run_simulated(pool)
                elif remote is not None and self.simulated():
                    self._run_simulated(remote)
                with LocalPool(CLUSTERS_MAX) as pool:
                    self._run_rest(pool, remote)
            for job in self._beside.values():  # the pools have stopped them
                shutil.rmtree(job.folder, ignore_errors=True)
                self._forget(job, "")
            interrupted = False
        finally:
            for job, entry in tuple(self._doubtful.values()):
                self._unconfirmed(job, entry)
            self.progress.end()
            self._write("running", interrupted=interrupted)
        return self.finish()

    def finish(self) -> Judgement:
        """Evaluate the runs that have ended, and write the result files."""
        return self._write("finished")

    def _run_simulated(self, place: WorkerPool) -> None:
        for job, result in results(place, lambda: self._next(live=False), self.progress.waiting):
            self._finished(job, result)

    def _run_rest(self, local: WorkerPool, remote: WorkerPool | None) -> None:
        """Execute runs side by side in workers for as long as possible, then one alone in this process, and so on."""
        place = local if remote is None else Nearest(remote, local)
        machine, source = self.machine, partial(self._next_admitted, remote)
        while True:
            for job, result in results(place, source, self.progress.waiting, machine):
                self._in_workers -= 1
                self._ended(job, result)
                if self._work.is_over():
                    return
            with machine.alone():
                if machine.is_closed or (alone := self._next_alone()) is None:
                    return
                with heartbeat(self.progress.waiting), cut_off_when(lambda: machine.is_closed):
                    outcome = attempt(alone)
            self._ended(alone, outcome)

    def _next_admitted(self, remote: WorkerPool | None) -> Job | Batch | None:
        """Return the next job for a worker, if the machine's other users leave room for it."""
        limit = self.clusters.limit
        if remote is not None and self._is_remote:  # a run that waits in a queue there would end too late
            limit = min(limit, remote.capacity())
        is_admitted = self.machine.admit(self._in_workers, limit)
        job = self._next_beside(remote) if is_admitted else None
        self._in_workers += job is not None
        self.machine.count(self._in_workers)
        return job

    def _next_beside(self, remote: WorkerPool | None) -> Job | Batch | None:
        """Return the next job for a real cluster in a worker, or None if there is no room or it must run alone."""
        lane = next((lane for lane in self._lanes if lane.live and lane.is_ready), None)
        spec = (
            self._restarts[0].spec
            if self._restarts
            else lane.waiting[0].spec
            if lane
            else self._work.real_base
        )
        if spec is None or spec.env == "ssh" or self._urgent() is not None:
            return None
        machines = 0 if remote is None else remote.machines_for(spec)
        self.clusters.machines, self._is_remote = max(1, machines), machines > 0
        most = most_clusters(spec)
        if not self.clusters.has_room(most) or (min(self.clusters.limit, most) == 1 and not machines):
            return None
        if self._restarts and self._failed_starts[self._restarts[0].number] > 1:
            return None
        if self.clusters.is_busy and self._recoveries.must_measure(spec):
            return None  # the measurement is a run in this process, and should be undisturbed
        run = self._restarts.popleft() if self._restarts else lane.take() if lane else self._another()
        job = self._job(run) if isinstance(run, Planned) else run
        if job is None:
            return None
        delay_s = self.clusters.begin(job.name, is_saturating=isinstance(job, Job) and saturates(job.spec))
        if isinstance(job, Job):
            job = self._beside[job.name] = msgspec.structs.replace(job, delay_s=delay_s)
        return job

    def _next_alone(self) -> Job | Batch | None:
        """Return the next job for this process. Most confirmations come last, because they must run alone."""
        if (urgent := self._urgent()) is not None:
            first, entry = urgent
            self._repeated_signatures.add(entry.sign)
            return self._job(first.planned)
        job = self._job(self._restarts.popleft()) if self._restarts else self._next(live=True)
        while job is None and self._doubtful:
            first, entry = next(iter(self._doubtful.values()))
            if self._is_established(entry):
                del self._doubtful[entry.number]
                self._finished(first, entry)
            elif self._fits(first.spec):
                return self._job(first.planned)
            else:
                self._unconfirmed(first, entry)
        return job

    def _urgent(self) -> tuple[Job, Entry] | None:
        """Return the doubtful run that is confirmed before further runs begin, if there is one.

        A hunt generates runs until its time is over, and would then have none left. It therefore stops for the
        first failure of each kind.
        """
        if self._work.real_base is None:
            return None
        for job, entry in self._doubtful.values():
            is_new = entry.sign not in self._repeated_signatures and not self._is_established(entry)
            if is_new and self._fits(job.spec):
                return job, entry
        return None

    def _ended(self, job: Job | Batch, result: Any) -> None:
        """Count the result of a job, unless other clusters or the end of the time may have caused it."""
        had_guests = self._beside.pop(job.name, None) is not None and self.machine.has_guests
        is_typical = isinstance(job, Job) and isinstance(result, Entry) and not saturates(job.spec)
        self.clusters.guests = self.machine.guests
        shared = self.clusters.end(job.name, result.use if is_typical else None) or had_guests
        if isinstance(job, Batch):
            self._finished(job, result)
            return
        excuse = self._work.attempt_ended(job, result, shared=shared)
        self._recover(job, result, shared=shared)
        first = self._doubtful.pop(job.planned.number, None)
        if isinstance(result, JobError) and first is not None:
            shutil.rmtree(job.folder, ignore_errors=True)
            self.progress.note("", job.relative)
            self._unconfirmed(*first)
        elif isinstance(result, JobError) and result.cut_off:
            shutil.rmtree(job.folder, ignore_errors=True)
            self._forget(job, f"{job.relative}: {result.message}")
        elif excuse:
            node_data.delete(Path(job.folder))
            self._forget(job, excuse)
        elif isinstance(result, JobError) and result.at_start and shared:
            self._restart(job, result)
        elif isinstance(result, Entry) and shared and self._needs_rerun(job, result):
            self._postpone(job, result)
        else:
            if first is not None:
                _explain_rerun(result, first[1])
            self._finished(job, result)

    def _needs_rerun(self, job: Job, entry: Entry) -> bool:
        is_examined = job.spec.time_limit <= self._work.examines_up_to_s and not saturates(job.spec)
        return is_doubtful(entry, job.spec) and not is_examined

    def _forget(self, job: Job, why: str) -> None:
        if lane := self._lane_by_number.get(job.planned.number):
            lane.busy -= 1
        self.progress.note(why, job.relative)

    def _restart(self, job: Job, failure: JobError) -> None:
        """Retry a run whose cluster failed to start alongside others: first with fewer clusters, then alone."""
        self._failed_starts[job.planned.number] += 1
        self._restarts.append(job.planned)
        text = ""
        if self.clusters.halve(job.name):
            pace = "one at a time" if self.clusters.limit == 1 else f"{self.clusters.limit} at once"
            text = (
                f"a cluster failed to start while others were running, so clusters now run {pace}: "
                f"{failure.message}"
            )
        self.progress.note(text, job.relative)

    def _recover(self, job: Job, result: Entry | JobError, *, shared: bool) -> None:
        """Raise the number of clusters again, if a result shows that failed starts need not have lowered it."""
        failed_starts = self._failed_starts[job.planned.number]
        if isinstance(result, JobError):
            if result.at_start and failed_starts and not shared:  # the other clusters were not the cause
                self.clusters.recover(job.name, CLUSTERS_MAX)
        elif shared:
            self.clusters.recover(job.name)
        elif failed_starts and not self._has_retried_sharing:  # one failed start may be chance
            self._has_retried_sharing = True
            self.clusters.recover(job.name)

    def _postpone(self, job: Job, entry: Entry) -> None:
        if self._is_established(entry):
            self._finished(job, entry)
            return
        self.progress.note(
            (
                f"{job.relative}: {entry.sign} occurred under CPU starvation. The run will be repeated "
                "in isolation to confirm the failure."
            ),
            job.relative,
        )
        shutil.rmtree(job.folder + STARVED, ignore_errors=True)
        Path(job.folder).replace(job.folder + STARVED)
        entry.folder, entry.replay = entry.folder + STARVED, entry.replay + STARVED
        node_data.keep(self.store, self.folder / entry.folder, spare=True)
        self._doubtful[entry.number] = _repeatable(job, self.folder / entry.folder), entry

    def _is_established(self, entry: Entry) -> bool:
        """Return whether earlier runs have shown all the failures of this one."""
        known = [one for earlier in self.entries.values() for one in earlier.failures]
        return all(any(map(one.matches, known)) for one in entry.failures)

    def _unconfirmed(self, job: Job, entry: Entry) -> None:
        self._doubtful.pop(entry.number, None)
        entry.why = f"a failure under CPU starvation has not been confirmed by a rerun: {entry.brief}"
        entry.verdict, entry.undecided, entry.sign = "unknown", "starved", ""
        entry.anomalies, entry.caught, entry.caught_by = [], False, []
        entry.identities = []
        self._finished(job, entry)

    def _fits(self, spec: RunSpec) -> bool:
        return self._work.expected_s(spec) < self._work.within_s() + self._work.overtime_s

    def _seeds(self) -> list[int]:
        return [*(run.spec.seed for run in self.planned), *self._work.seeds]

    def simulated(self) -> int:
        """Return how many simulated jobs are left for workers."""
        queued = sum(len(lane.waiting) for lane in self._lanes if not lane.live)
        return queued if self.planned else self._work.simulated_jobs

    def _next(self, *, live: bool) -> Job | Batch | None:
        runs = (lane.take() for lane in self._lanes if live or not lane.live)
        run = next((run for run in runs if run is not None), None) or self._another()
        return self._job(run) if isinstance(run, Planned) else run

    def _another(self) -> Planned | Batch | None:
        return self._work.next(self._doubtful.values())

    def _job(self, run: Planned) -> Job:
        spec = self._recoveries.with_recovery_time(run.spec)
        program = self._programs.get(spec.bin or "", "")
        system = (program or Path(spec.bin).name) if spec.bin else spec.system
        parts = [spec.bug or system, spec.workload, *(spec.disturbances() or ["no-faults"])]
        if run.number <= FIRST:
            relative = f"{PLACE}/{FIRST - run.number + 1:02d}-{slug('-'.join(parts))}"
        elif run.number < 0:
            relative = f"{BASELINE}/{slug('-'.join([spec.env, *parts]))}-{-run.number}"
        else:
            relative = f"runs/{run.number + 1:05d}-{slug('-'.join(parts))}-{spec.seed}"
        folder = self.folder / relative
        shutil.rmtree(folder, ignore_errors=True)  # an interrupted run may have left the folder
        keep: Keep = "all" if FIRST < run.number < 0 else self.campaign.keep
        self.progress.started(relative)
        self._code.starting(run.number)
        run = msgspec.structs.replace(run, spec=spec)
        within_s = self._work.within_s() + (self._work.overtime_s if run.number in self._doubtful else 0.0)
        job = Job(run, str(folder), relative, keep, self.campaign.limits, within_s=within_s, program=program)
        # Few of a hunt's valid runs are ever read.
        return msgspec.structs.replace(job, reports_valid=keep == "all" or self._work.real_base is None)

    def _finished(self, job: Job | Batch, result: Any) -> None:
        if isinstance(job, Batch):
            if isinstance(result, JobError):
                raise HarnessError(f"{job.name}: {result.message}")
            self._work.batch_ended(job, result)
        elif isinstance(result, JobError) or self._work.run_ended(job, result):
            self._record(job, result)
        else:
            shutil.rmtree(job.folder, ignore_errors=True)
            self._forget(job, "")

    def _record(self, job: Job, result: Entry | JobError) -> None:
        if isinstance(result, JobError):
            entry = blank(job)
            entry.failed, entry.refused = not result.usage, result.usage
            blamed = "the run could not start" if result.usage else "internal error in splitbrain"
            entry.why = f"{blamed}: {result.message}"
            Path(job.folder).mkdir(parents=True, exist_ok=True)
            write_atomic(Path(job.folder) / "error.txt", result.traceback or result.message)
        else:
            entry = result
        if not job.spec.simulated:
            is_new = bool(entry.sign) and not self._is_established(entry)
            node_data.keep(self.store, self.folder / entry.folder, spare=not is_new)
            logs.record_templates(self.folder, entry.folder, entry.system, entry.verdict, entry.sign)
        if self._is_resumable and _is_kept_on_resume(entry):
            self._code.add(entry.number, job.spec, self.folder / entry.folder)
        self.entries[entry.number] = entry
        if lane := self._lane_by_number.get(entry.number):
            lane.back(entry)
        with (self.folder / JOURNAL_FILE).open("ab") as journal:
            journal.write(msgspec.json.encode(entry) + b"\n")
        # Rewrite campaign.json after every run at first, then less often as the file grows.
        if len(self.entries) % (len(self.entries) // 50 + 1) == 0:
            self._write("running")
        self.progress.finished(entry, self._remaining())

    def _remaining(self) -> int:
        return sum(len(lane.waiting) + lane.busy for lane in self._lanes)

    def _runs(self) -> list[Entry]:
        return [self.entries[n] for n in sorted(self.entries) if n >= 0]

    def _baseline(self) -> list[Entry]:
        return [self.entries[n] for n in sorted(self.entries, reverse=True) if FIRST < n < 0]

    def recurrences(self) -> list[Recurrence]:
        """Return the status of each known failure (reproduced or not), followed by any new failures."""
        tried = [entry for number, entry in self.entries.items() if number <= FIRST]
        return recurrences(self._known, tried, self._runs(), self.asks, utc_now(), self._programs)

    def asks(self, failure: RunSpec) -> bool:
        """Return whether ``failure``'s configuration is expected to pass, so that a recurrence fails the campaign."""
        cells = {run.cell: run.spec for run in self.planned if run.expect == "valid"}
        return self._work.covers(failure) or any(asks(spec, failure) for spec in cells.values())

    def _write(self, state: Literal["running", "finished"], *, interrupted: bool = False) -> Judgement:
        runs, baseline = self._runs(), self._baseline()
        known = self.recurrences()
        of_work = self._work.summary(runs, is_final=state == "finished")
        gate, tried, overview = of_work or Summary(self.campaign.gate)
        short = tried.short if tried else None
        judgement = judge(
            gate,
            runs,
            baseline,
            0 if of_work else self._remaining(),  # a hunt may end at any time
            known,
            short,
            caveats.limitations(runs, tried),
            is_partial=self._is_partial,
        )
        total = figures(runs, self.started)
        trend_file = self.folder.parent / TREND_FILE
        trend = [*read_trend(trend_file), total]
        seeds = sorted(set(self._seeds()))
        data = State(
            name=self.campaign.name,
            file=self.source,
            state=state,
            started=self.started,
            seeds=f"{seeds[0]}..{seeds[-1]}" if len(seeds) > 1 else str(seeds[0]),
            digest=self.digest,
            code=judgement.code,
            gate=StoredGate(
                judgement.passed, judgement.lines, judgement.codes, judgement.runs, judgement.weak
            ),
            figures=total,
            hunts=hunts(runs),
            runs=runs,
            baseline=baseline,
            trend=trend,
            known=known,
            tried=tried,
            interrupted=interrupted,
        )
        self.state = data
        write_atomic(self.folder / CAMPAIGN_FILE, msgspec.json.encode(data))
        if state == "finished":
            with trend_file.open("ab") as file:
                file.write(msgspec.json.encode(total) + b"\n")
        if state == "finished" or (interrupted and self._is_resumable):
            name = self.campaign.name
            runs = [_with_id(run, self.folder) if run.verdict != "valid" else run for run in runs]
            write_atomic(self.folder / "junit.xml", junit(name, runs, judgement))
            text = summary(name, runs, baseline, trend, judgement, known, overview)
            write_atomic(self.folder / "summary.md", text)
        return judgement


def _with_id(entry: Entry, campaign: Path) -> Entry:
    """Name a run by its id in its command. The record has its path, because a worker does not know the store."""
    command = f"splitbrain replay {run_argument(campaign / entry.folder)}"
    return entry if entry.failed else msgspec.structs.replace(entry, replay=command)


def _is_kept_on_resume(entry: Entry) -> bool:
    return entry.number > FIRST and not (entry.failed or entry.refused)


def _repeatable(job: Job, record: Path) -> Job:
    """Return the job with the crashes in its ``record`` if it is a sweep, which would otherwise choose others."""
    if set(job.spec.nemesis).isdisjoint(SWEEPS):
        return job
    planned = msgspec.structs.replace(job.planned, spec=as_played(job.spec, record))
    return msgspec.structs.replace(job, planned=planned)


def _explain_rerun(rerun: Entry, first: Entry) -> None:
    """Add to a rerun's entry that it has not confirmed the failure of the ``first`` attempt, unless it failed too."""
    occurred = f"a failure ({first.brief}) occurred in {first.folder} under CPU starvation"
    if rerun.verdict == "valid":
        rerun.reason = "starved"
        rerun.why = f"{occurred}, but did not recur when the run was repeated in isolation"
    elif rerun.verdict == "unknown":
        rerun.undecided = "starved"
        rerun.why = f"{occurred}, and its rerun had no verdict: {rerun.why}"


def _cut_to_lines(path: Path) -> None:
    """Remove an incomplete last line from the file, so that new lines can be appended safely."""
    data = path.read_bytes()
    if not data.endswith(b"\n"):
        write_atomic(path, data[: data.rfind(b"\n") + 1])


def read_journal(folder: Path) -> tuple[Header | None, list[Entry]]:
    """Read the journal's header and finished runs, ignoring a truncated last line."""
    entries: list[Entry] = []
    header: Header | None = None
    with suppress(OSError, msgspec.MsgspecError), (folder / JOURNAL_FILE).open("rb") as file:
        header = msgspec.json.decode(file.readline(), type=Header)
        entries.extend(msgspec.json.decode(line, type=Entry) for line in file if line.endswith(b"\n"))
    return header, entries


def read_state(folder: Path) -> State | None:
    """Read ``campaign.json``. Return None if it is missing or cannot be parsed."""
    return read_json(folder / CAMPAIGN_FILE, State)


def read_trend(path: Path) -> list[Figures]:
    """Read the totals of a campaign's earlier executions, oldest first, skipping unreadable lines."""
    found: list[Figures] = []
    with suppress(OSError):
        for line in path.read_bytes().splitlines():
            with suppress(msgspec.MsgspecError):
                found.append(msgspec.json.decode(line, type=Figures))
    return found


Conductor = CampaignRunner  # released name
