"""Executes a campaign's runs, evaluates its pass criteria, and writes its result files.

Each finished run is appended to a journal (``results/journal.py``). The other files are derived from the journal, so
an interrupted campaign can be resumed.

A run's number tells its kind. Planned runs count upwards from 0, baseline runs downwards from -1, and the reruns of
known failures downwards from ``FIRST_RERUN_NUMBER``.

A run is *doubtful* if other clusters may have caused its failure by starving it of CPU (``doubtful_runs.py``).
"""

from __future__ import annotations

import shutil
import time
from collections import deque
from collections.abc import Generator, Iterator, Sequence
from contextlib import ExitStack
from pathlib import Path
from typing import Any, Literal, Protocol

import msgspec
from msgspec.structs import replace

from harness.campaigns.calibration.recovery_time import Recoveries
from harness.campaigns.criteria.conclusion import StoredGate
from harness.campaigns.criteria.expected_bugs import expected_failure_results
from harness.campaigns.criteria.pass_criteria import Judgement, judge
from harness.campaigns.defining.campaign import Campaign, baselines, digest
from harness.campaigns.defining.matrix_labels import program_names
from harness.campaigns.failures.campaign_failures import CampaignFailures
from harness.campaigns.failures.distinct_failures import is_example
from harness.campaigns.failures.reruns import FIRST_RERUN_NUMBER, covers, is_rerun, plan_reruns
from harness.campaigns.output.campaign_cards import describe_failures
from harness.campaigns.output.campaign_json import State, decode_state
from harness.campaigns.output.junit import junit
from harness.campaigns.output.markdown_summary import SUMMARY_FILE, summary
from harness.campaigns.results import campaign_limitations
from harness.campaigns.results.counts import run_counts
from harness.campaigns.results.journal import (
    JOURNAL_FILE,
    TREND_FILE,
    Header,
    append_line,
    read_journal,
    read_trend,
    remove_incomplete_line,
)
from harness.campaigns.results.tested_code import CodeRecord
from harness.campaigns.scheduling import doubtful_runs
from harness.campaigns.scheduling.doubtful_runs import DoubtfulRun
from harness.campaigns.scheduling.failed_starts import FailedStarts
from harness.campaigns.scheduling.run_queues import RunQueue, split_into_queues
from harness.campaigns.scheduling.work_source import Summary, WorkSource
from harness.errors import HarnessError, UsageError
from harness.executing.admission import Admission
from harness.executing.capacity import saturates
from harness.executing.entries.journal_entry import Entry, figures
from harness.executing.entries.starved_failures import is_doubtful
from harness.executing.executor import Ended, Executor
from harness.executing.jobs import Batch, Job, JobError, blank, system_name
from harness.executing.planned_run import Keep, Planned
from harness.executing.worker_pool import WorkerPool
from harness.failures.known import Known
from harness.failures.stored_records import KNOWN_DIRECTORY
from harness.planning.spec import RunSpec
from harness.storage import locks, logs, node_data
from harness.storage.store import CAMPAIGN_FILE, Store, run_argument, slug, utc_now, write_atomic

BASELINE = "baseline"
"""Baseline runs have this group, and are stored in a directory of this name."""
RUNS_PER_SAVE_STEP = 50
"""``campaign.json`` is rewritten after every run, after every second run once this many have ended, and so on."""
SAVE_S = 2.0
"""Short runs count like one run in that, once this many seconds have passed."""


class Progress(Protocol):
    """Shows how a campaign advances. A run is identified by its directory, relative to the campaign's."""

    def begin(self, name: str, total: int, done: Sequence[Entry]) -> None:
        """Report that a campaign of ``total`` runs begins. If it is resumed, some are already ``done``."""

    def started(self, folder: str) -> None:
        """Report that a run has started."""

    def waiting(self) -> None:
        """Report that no run has ended for a while."""

    def note(self, text: str, ended: str = "") -> None:
        """Show ``text`` unless it is empty. ``ended`` names a run that has ended without a journal entry."""

    def finished(self, entry: Entry, remaining: int) -> None:
        """Report that a run has been added to the journal."""

    def end(self) -> None:
        """Report that no further run will start."""


class CampaignRunner:
    """Executes a campaign's planned runs, and then those that ``work`` generates. Call ``open``, then ``run``."""

    def __init__(
        self,
        campaign: Campaign,
        planned: Sequence[Planned],
        source: str,
        store: Store,
        progress: Progress,
        failures: CampaignFailures | None = None,
        work: WorkSource | None = None,
    ) -> None:
        """Prepare the run queues.

        ``source`` names the campaign file. Without ``failures``, none is known beforehand. Only
        a hunt passes ``work``.
        """
        self.campaign = campaign
        self.planned = planned
        self.source = source
        self.store = store
        self.progress = progress
        self.digest = digest(planned)
        self.failures = failures or CampaignFailures(Known())
        self._work = WorkSource() if work is None else work
        self._is_resumable = work is None
        self._program_names = program_names(run.spec.bin for run in planned if run.spec.bin)
        self._is_partial = _omits_groups(campaign, planned)
        self._recoveries = Recoveries()

        # ``open`` sets these.
        self.folder = Path()
        self.started = ""
        self.resumed = False
        self._tested_code = CodeRecord(self.folder)
        self._locked = ExitStack()

        self.state: State
        """This is what was last written to ``campaign.json``."""
        self._saved_at = time.monotonic()
        self.entries: dict[int, Entry] = {}
        """The finished runs are kept here by their numbers."""
        self.baseline_runs = _plan_baselines(planned) if campaign.baseline else []
        self._queues = split_into_queues([*plan_reruns(self.failures.reruns), *self.baseline_runs, *planned])
        self._queue_by_number = {run.number: queue for queue in self._queues for run in queue.waiting}

        self._under_way: dict[str, Job | Batch] = {}
        """The jobs that the executor has taken are kept here by their names."""

        # The rest concerns only runs on real clusters.
        self.admission = self._work.admission or Admission(campaign.clusters)
        self._failed_starts = FailedStarts(self.admission)
        self._doubtful: dict[int, DoubtfulRun] = {}
        """The runs whose failures wait for confirmation are kept here by their numbers."""
        self._signatures_paused_for: set[str] = set()
        """A hunt has already paused to confirm a failure with each of these signatures."""

    # Opening the campaign's directory

    def open(self, *, resume: bool) -> bool:
        """Create the campaign's directory or, with ``resume``, reopen the newest unfinished one of this plan.

        Return whether one was reopened. Raises UsageError if it is still running, or if the code that its runs
        tested has changed. The directory stays locked until ``run`` ends.
        """
        if resume:
            self._reopen_unfinished()
        if not self.resumed:
            self._create_directory()
        return self.resumed

    def _create_directory(self) -> None:
        self.folder = self.store.new(self.campaign.name, self._seeds()[0])
        self._lock(self.folder)
        self._tested_code = CodeRecord(self.folder)
        self.started = utc_now()
        header = Header(
            self.campaign.name,
            self.digest,
            self.started,
            project=self.failures.project,
            planned=len(self.planned),
            seconds=self._work.time_limit_s(),
        )
        append_line(self.folder / JOURNAL_FILE, header)

    def _reopen_unfinished(self) -> None:
        for directory in self.store.campaigns(self.campaign.name):
            header, _ = read_journal(directory)
            if header is None or header.digest != self.digest or _is_finished(directory):
                continue
            with self._locked:
                self._lock(directory)
                if read_state(directory) is None or _is_finished(directory):  # It may have ended just now.
                    continue
                self._reopen(directory, header, read_journal(directory)[1])
                self._locked = self._locked.pop_all()
                return

    def _lock(self, directory: Path) -> None:
        if (lock := locks.take(directory / JOURNAL_FILE)) is None:
            raise UsageError(
                f"--resume: the campaign in {directory} is still running; wait for it, or stop it"
            )
        self._locked.enter_context(lock)

    def _reopen(self, directory: Path, header: Header, entries: Sequence[Entry]) -> None:
        """Continue the journal in ``directory``, and take its finished runs out of the queues."""
        self.folder = directory
        self.started = header.started
        self.resumed = True
        self.entries = {entry.number: entry for entry in entries if _is_kept_on_resume(entry)}
        self._tested_code = CodeRecord(directory)
        self._tested_code.resume(directory / entry.folder for entry in self.entries.values())
        remove_incomplete_line(directory / JOURNAL_FILE)
        for queue in self._queues:
            queue.waiting = deque(run for run in queue.waiting if run.number not in self.entries)
        specs = {run.number: run.spec for run in (*self.baseline_runs, *self.planned)}
        for entry in self.entries.values():
            self._queue_by_number[entry.number].add_result(entry)
            self.failures.identify(entry, specs[entry.number])
            self.failures.add(entry, specs[entry.number])

    # Executing the runs

    def run(self, jobs: int | WorkerPool) -> Judgement:
        """Execute the remaining runs and evaluate the pass criteria.

        ``jobs`` is the number of local workers, or a worker pool, for simulated runs. Runs on real clusters follow,
        as many at once as ``admission`` allows.
        """
        with self._locked:
            for _ in self.results(jobs):
                pass
            return self.finish()

    def results(self, jobs: int | WorkerPool) -> Generator[object]:
        """Execute the remaining runs, and yield the result of each job. None begins while the caller handles one."""
        self._work.start(self.folder)
        self._write_results("running")
        done = list(self.entries.values())
        self.progress.begin(self.campaign.name, self._remaining() + len(done), done)
        interrupted = True
        try:
            yield from self._execute_all(jobs)
            interrupted = False
        finally:
            for doubtful in list(self._doubtful.values()):
                self._record_unconfirmed(doubtful)
            self.progress.end()
            self._write_results("running", interrupted=interrupted)

    def finish(self) -> Judgement:
        """Evaluate the runs that have ended, and write the result files."""
        with self._locked:
            return self._write_results("finished")

    def _execute_all(self, jobs: int | WorkerPool) -> Iterator[object]:
        remote = None if isinstance(jobs, int) else jobs
        workers = max(1, min(jobs, self._simulated_jobs_left())) if isinstance(jobs, int) else 1
        self._tested_code.has_remote_runs = remote is not None
        work = self._work
        with Executor(workers, self.admission, remote) as executor:
            for ended in executor.results(self._next_job, work.real_base, waiting=self.progress.waiting):
                del self._under_way[ended.job.name]
                self._review_result(ended)
                yield ended.result
                if ended.shared and work.is_over():
                    break
        # A hunt may end while workers are busy. Leaving the executor has stopped those runs.
        for job in self._under_way.values():
            if isinstance(job, Job):
                self._discard(job)
        self._under_way.clear()

    # Choosing the next job

    def _next_job(self) -> Job | Batch | None:
        """Return the next job, or None if there is none until another has ended."""
        job = self._next_simulated_job()
        simulates = any(other.spec.simulated for other in self._under_way.values())
        if job is None and not simulates:  # Simulated runs take all the CPU time, and would starve a cluster.
            job = self._next_real_job()
        if job is not None:
            self._under_way[job.name] = job
        return job

    def _next_simulated_job(self) -> Job | Batch | None:
        if queue := self._ready_queue(is_simulated=True):
            return self._start_job(queue.take())
        return None if self._is_real_hunt else self._next_generated_job()

    def _next_real_job(self) -> Job | Batch | None:
        """Return the next job on a real cluster. The reruns of doubtful runs come last, unless they are urgent."""
        is_idle = not self._under_way
        if urgent := self._urgent_doubtful_run():
            if not is_idle:
                return None
            self._signatures_paused_for.add(urgent.entry.sign)
            return self._start_job(urgent.job.planned, is_alone=True)
        if self._failed_starts.waiting:
            is_alone = self._failed_starts.next_must_run_alone
            return self._start_job(self._failed_starts.waiting.popleft(), is_alone=is_alone)
        if queue := self._ready_queue(is_simulated=False):
            # Measuring a recovery time takes a run in this process, which other clusters should not disturb.
            must_wait = not is_idle and self._recoveries.must_measure(queue.waiting[0].spec)
            return None if must_wait else self._start_job(queue.take())
        job = self._next_generated_job() if self._is_real_hunt else None
        return self._next_rerun() if job is None and is_idle else job

    def _ready_queue(self, *, is_simulated: bool) -> RunQueue | None:
        return next(
            (queue for queue in self._queues if queue.is_ready and queue.is_simulated == is_simulated), None
        )

    def _next_generated_job(self) -> Job | Batch | None:
        work = self._work.next(self._doubtful.values())
        return self._start_job(work) if isinstance(work, Planned) else work

    @property
    def _is_real_hunt(self) -> bool:
        """Whether the runs come from a hunt on real clusters."""
        return self._work.real_base is not None

    def _urgent_doubtful_run(self) -> DoubtfulRun | None:
        """Return the doubtful run that must be repeated before further runs begin, if there is one.

        A hunt generates runs until its time is over, and would then have no time for reruns. It therefore pauses for
        the first failure with each signature.
        """
        if not self._is_real_hunt:
            return None
        for doubtful in self._doubtful.values():
            if doubtful.entry.sign in self._signatures_paused_for or self._was_seen_before(doubtful.entry):
                continue
            if self._has_time_for(doubtful.job.spec):
                return doubtful
        return None

    def _next_rerun(self) -> Job | None:
        """Return a job that repeats a doubtful run.

        A doubtful run is recorded without a rerun if other runs have shown its failures, or if no time is left.
        """
        for doubtful in list(self._doubtful.values()):
            if self._was_seen_before(doubtful.entry):
                del self._doubtful[doubtful.entry.number]
                self._accept_result(doubtful.job, doubtful.entry)
            elif self._has_time_for(doubtful.job.spec):
                return self._start_job(doubtful.job.planned, is_alone=True)
            else:
                self._record_unconfirmed(doubtful)
        return None

    def _has_time_for(self, spec: RunSpec) -> bool:
        return self._work.expected_s(spec) < self._work.within_s() + self._work.overtime_s

    def _start_job(self, run: Planned, *, is_alone: bool = False) -> Job:
        """Report that a run starts, and return the job that executes it."""
        run = replace(run, spec=self._recoveries.with_recovery_time(run.spec))
        program = self._program_names.get(run.spec.bin or "", "")
        relative = _run_directory(run, program)
        directory = self.folder / relative
        shutil.rmtree(directory, ignore_errors=True)  # An interrupted run may have left it.
        self.progress.started(relative)
        self._tested_code.starting(run.number)
        within_s = self._work.within_s()
        if run.number in self._doubtful:
            within_s += self._work.overtime_s
        keep: Keep = "all" if _is_baseline(run.number) else self.campaign.keep
        return Job(
            planned=run,
            folder=str(directory),
            relative=relative,
            keep=keep,
            limits=self.campaign.limits,
            within_s=within_s,
            program=program,
            # Few of a hunt's valid runs are ever read.
            reports_valid=keep == "all" or not self._is_real_hunt,
            is_alone=is_alone,
        )

    # Handling a job's result

    def _review_result(self, ended: Ended) -> None:
        """Accept the result of a job, unless other clusters or the end of the time may have caused it."""
        job, result, shared = ended.job, ended.result, ended.shared
        if isinstance(job, Batch):
            self._accept_result(job, result)
            return
        reason_to_ignore = self._work.attempt_ended(job, result, shared=shared)
        self._failed_starts.restore_limit(ended)
        first_attempt = self._doubtful.pop(job.planned.number, None)
        if first_attempt is not None and doubtful_runs.stays_unconfirmed(first_attempt.entry, result):
            shutil.rmtree(job.folder, ignore_errors=True)
            self.progress.note("", ended=job.relative)
            self._record_unconfirmed(first_attempt)
        elif isinstance(result, JobError) and result.cut_off:
            self._discard(job, f"{job.relative}: {result.message}")
        elif reason_to_ignore:
            node_data.delete(Path(job.folder))
            self._end_without_entry(job, reason_to_ignore)
        elif ended.may_be_crowded:
            notice = self._failed_starts.add(ended)
            self.progress.note(notice, ended=job.relative)
        elif isinstance(result, Entry) and shared and self._needs_rerun(job, result):
            self._postpone(job, result)
        else:
            if first_attempt is not None:
                doubtful_runs.explain_rerun(result, first_attempt.entry)
            self._accept_result(job, result)

    def _needs_rerun(self, job: Job, entry: Entry) -> bool:
        if not is_doubtful(entry, job.spec):
            return False
        is_repeated_by_hunt = job.spec.time_limit <= self._work.examines_up_to_s and not saturates(job.spec)
        return not is_repeated_by_hunt and not self._was_seen_before(entry)

    def _was_seen_before(self, entry: Entry) -> bool:
        """Return whether the runs in the journal have shown all the failures of this one."""
        seen = {failure for earlier in self.entries.values() for failure in earlier.failures}
        return seen.issuperset(entry.failures)

    def _postpone(self, job: Job, entry: Entry) -> None:
        """Keep a doubtful run out of the journal until it has been repeated alone."""
        notice = (
            f"{job.relative}: {entry.sign} occurred under CPU starvation. The run will be repeated "
            "in isolation to confirm the failure."
        )
        self.progress.note(notice, ended=job.relative)
        directory = doubtful_runs.set_aside(job, entry)
        node_data.keep(self.store, directory, spare=True)
        self._doubtful[entry.number] = DoubtfulRun(doubtful_runs.job_for_rerun(job, directory), entry)

    def _record_unconfirmed(self, doubtful: DoubtfulRun) -> None:
        self._doubtful.pop(doubtful.entry.number, None)
        doubtful_runs.mark_unconfirmed(doubtful.entry)
        self._accept_result(doubtful.job, doubtful.entry)

    def _accept_result(self, job: Job | Batch, result: Any) -> None:
        """Take the final result of a job. A run goes into the journal, unless the work source rejects it."""
        if isinstance(result, Entry):
            self.failures.identify(result, job.spec)
        if isinstance(job, Batch):
            if isinstance(result, JobError):
                raise HarnessError(f"{job.name}: {result.message}")
            self._work.batch_ended(job, result)
            if time.monotonic() - self._saved_at > SAVE_S * self._save_interval:
                self._write_results("running")
        elif isinstance(result, JobError):
            self._record(job, _store_error(job, result))
        elif self._work.run_ended(job, result):
            self._record(job, result)
        else:
            self._discard(job)

    def _discard(self, job: Job, notice: str = "") -> None:
        shutil.rmtree(job.folder, ignore_errors=True)
        self._end_without_entry(job, notice)

    def _end_without_entry(self, job: Job, notice: str) -> None:
        if queue := self._queue_by_number.get(job.planned.number):
            queue.release()
        self.progress.note(notice, ended=job.relative)

    def _record(self, job: Job, entry: Entry) -> None:
        """Add a finished run to the journal."""
        directory = self.folder / entry.folder
        if not job.spec.simulated:
            # When the store is full, spare data is deleted first.
            node_data.keep(self.store, directory, spare=not is_example(entry, self.entries.values()))
            logs.record_templates(self.folder, entry.folder, entry.system, entry.verdict, entry.sign)
        if self._is_resumable and _is_kept_on_resume(entry):
            self._tested_code.add(entry.number, job.spec, directory)
        self.entries[entry.number] = entry
        self.failures.add(entry, job.spec)
        if queue := self._queue_by_number.get(entry.number):
            queue.release()
            queue.add_result(entry)
        append_line(self.folder / JOURNAL_FILE, entry)
        if len(self.entries) % self._save_interval == 0:
            self._write_results("running")
        self.progress.finished(entry, self._remaining())

    # Summing up

    @property
    def _save_interval(self) -> int:
        return 1 + len(self.entries) // RUNS_PER_SAVE_STEP

    def _remaining(self) -> int:
        return sum(len(queue.waiting) + queue.in_progress for queue in self._queues)

    def _simulated_jobs_left(self) -> int:
        if not self.planned:  # A hunt plans no runs.
            return self._work.simulated_jobs
        return sum(len(queue.waiting) for queue in self._queues if queue.is_simulated)

    def _seeds(self) -> list[int]:
        return [*(run.spec.seed for run in self.planned), *self._work.seeds]

    def _main_entries(self) -> list[Entry]:
        """Return the finished runs in their planned order, without baselines and reruns of known failures."""
        return [self.entries[number] for number in sorted(self.entries) if number >= 0]

    def _baseline_entries(self) -> list[Entry]:
        return [self.entries[number] for number in sorted(self.entries, reverse=True) if _is_baseline(number)]

    def _covers(self, failure: RunSpec) -> bool:
        """Return whether ``failure``'s configuration is expected to pass, so that a recurrence fails the campaign."""
        if self._work.covers(failure):
            return True
        spec_by_cell = {run.cell: run.spec for run in self.planned if run.expect == "valid"}
        return any(covers(spec, failure) for spec in spec_by_cell.values())

    def _write_results(
        self, stage: Literal["running", "finished"], *, interrupted: bool = False
    ) -> Judgement:
        """Evaluate the runs so far and write ``campaign.json``. At the end, write the other result files too."""
        is_finished = stage == "finished"
        runs = self._main_entries()
        baseline = self._baseline_entries()
        known = self.failures.recurrences(self._covers)
        work_summary = self._work.summary(runs, is_final=is_finished)
        if work_summary is None:
            work_summary = Summary(self.campaign.criteria)
            missing_runs = self._remaining()
        else:
            missing_runs = 0  # A hunt may end at any time.
        coverage = work_summary.tried
        judgement = judge(
            work_summary.gate,
            runs,
            baseline,
            missing_runs,
            known,
            short=coverage.short if coverage else None,
            limitations=[*campaign_limitations.limitations(runs, coverage), *self.failures.lapsed()],
            is_partial=self._is_partial,
        )
        totals = replace(
            figures(runs, self.started), tally=run_counts(runs, coverage.short if coverage else None)
        )
        trend_file = self.folder.parent / TREND_FILE
        self.state = State(
            name=self.campaign.name,
            file=self.source,
            state=stage,
            started=self.started,
            seeds=_seed_range(self._seeds()),
            digest=self.digest,
            code=judgement.code,
            gate=StoredGate(judgement.passed, judgement.lines, judgement.codes, judgement.runs),
            figures=totals,
            hunts=expected_failure_results(runs),
            runs=runs,
            baseline=baseline,
            trend=[*read_trend(trend_file), totals],
            known=known,
            tried=coverage,
            interrupted=interrupted,
        )
        write_atomic(self.folder / CAMPAIGN_FILE, msgspec.json.encode(self.state))
        self._saved_at = time.monotonic()
        if is_finished:
            append_line(trend_file, totals)
        if is_finished or (interrupted and self._is_resumable):
            self._write_summaries(judgement)
        return judgement

    def _write_summaries(self, judgement: Judgement) -> None:
        state = self.state
        runs = [_with_id_in_replay_command(run, self.folder) for run in state.runs]
        write_atomic(self.folder / "junit.xml", junit(state.name, runs, judgement))
        text = summary(state, self.folder, describe_failures(state, self.folder))
        write_atomic(self.folder / SUMMARY_FILE, text)


def read_state(folder: Path) -> State | None:
    """Read ``campaign.json``. Return None if it is missing or cannot be parsed."""
    try:
        return decode_state((folder / CAMPAIGN_FILE).read_bytes())
    except OSError, ValueError, RecursionError, msgspec.MsgspecError:
        return None


def _is_finished(directory: Path) -> bool:
    state = read_state(directory)
    return state is not None and state.state == "finished"


def _omits_groups(campaign: Campaign, planned: Sequence[Planned]) -> bool:
    """Return whether ``--group`` has left some of the campaign's groups out of the plan."""
    planned_groups = {run.group for run in planned}
    all_groups = {group.name for group in campaign.runs or ()}
    return len(planned_groups) < len(all_groups)


def _plan_baselines(planned: Sequence[Planned]) -> list[Planned]:
    return [
        Planned(number=-position, cell=0, group=BASELINE, expect="valid", spec=spec)
        for position, spec in enumerate(baselines(planned), 1)
    ]


def _is_baseline(number: int) -> bool:
    return FIRST_RERUN_NUMBER < number < 0


def _is_kept_on_resume(entry: Entry) -> bool:
    """Return whether a resumed campaign keeps this result. If not, it executes the run again."""
    return not is_rerun(entry.number) and not entry.has_error


def _run_directory(run: Planned, program: str) -> str:
    """Return a run's directory relative to the campaign's, such as ``runs/00001-raft-register-kill-7``."""
    spec = run.spec
    subject = spec.bug or system_name(spec, program)
    faults = spec.disturbances() or ["no-faults"]
    title = "-".join([subject, spec.workload, *faults])
    if is_rerun(run.number):
        position = FIRST_RERUN_NUMBER - run.number + 1
        return f"{KNOWN_DIRECTORY}/{position:02d}-{slug(title)}"
    if _is_baseline(run.number):
        title = f"{spec.env}-{title}"
        return f"{BASELINE}/{slug(title)}-{abs(run.number)}"
    return f"runs/{run.number + 1:05d}-{slug(title)}-{spec.seed}"


def _store_error(job: Job, error: JobError) -> Entry:
    """Write ``error.txt`` for a run that has no verdict, and return the run's journal entry."""
    entry = blank(job)
    if error.usage:
        entry.refused = True
        verb = "finish" if error.timed_out else "start"
        entry.why = f"the run could not {verb}: {error.message}"
    else:
        entry.failed = True
        entry.why = f"internal error in splitbrain: {error.message}"
    directory = Path(job.folder)
    directory.mkdir(parents=True, exist_ok=True)
    write_atomic(directory / "error.txt", error.traceback or error.message)
    return entry


def _seed_range(seeds: Sequence[int]) -> str:
    first, last = min(seeds), max(seeds)
    return str(first) if first == last else f"{first}..{last}"


def _with_id_in_replay_command(entry: Entry, campaign_directory: Path) -> Entry:
    """Shorten the replay command of a run that did not pass.

    The journal names the run by its path, because a worker does not know the store and so cannot know the id.
    """
    if entry.verdict == "valid" or entry.failed:
        return entry
    return replace(entry, replay=f"splitbrain replay {run_argument(campaign_directory / entry.folder)}")
