"""Executes a campaign's runs, evaluates its pass criteria, and writes its result files.

``runs.jsonl`` is an append-only journal: a header, then one line per finished run. The other files are derived
from it, so an interrupted campaign can be resumed.
"""

from __future__ import annotations

import shutil
from collections import deque
from collections.abc import Iterable, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Any, Literal, Protocol

import msgspec

from harness.campaigns.campaign import Campaign, Keep, Planned, baselines, digest
from harness.campaigns.expected_bugs import Hunt, hunts
from harness.campaigns.gate import Gate, Judgement, judge
from harness.campaigns.hunt_coverage import Tried
from harness.campaigns.jobs import Batch, Failure, Job, Place, attempt, blank, heartbeat, results
from harness.campaigns.journal_entry import Entry, Figures, figures
from harness.campaigns.junit import junit
from harness.campaigns.known_failures import FIRST, PLACE, asks, recurrences, tries
from harness.campaigns.known_failures import Failure as KnownFailure
from harness.campaigns.markdown_summary import summary
from harness.campaigns.recovery_calibration import Recoveries
from harness.campaigns.recurrence import Recurrence
from harness.campaigns.worker_pool import LocalPool
from harness.planning.spec import RunSpec
from harness.storage.store import CAMPAIGN_FILE, Store, slug, utc_now, write_atomic

JOURNAL_FILE = "runs.jsonl"
TREND_FILE = "trend.jsonl"
BASELINE = "baseline"


class Progress(Protocol):
    """A display of a campaign's progress."""

    def begin(self, name: str, total: int, done: Sequence[Entry]) -> None: ...
    def started(self, folder: str) -> None:
        """Report that a run has started. ``folder`` is its path relative to the campaign folder."""

    def waiting(self) -> None:
        """Note that no run has ended for a while."""

    def finished(self, entry: Entry, remaining: int) -> None: ...
    def end(self) -> None: ...


class Header(msgspec.Struct):
    """The first line of the journal. ``digest`` is the hash of the campaign's plan."""

    name: str
    digest: str
    started: str
    format: Literal[1] = 1


class GateState(msgspec.Struct):
    """Whether the campaign met its pass criteria, with one line per criterion, as stored in ``campaign.json``."""

    passed: bool
    lines: list[str]


class State(msgspec.Struct, kw_only=True):
    """The content of ``campaign.json``. ``state`` is ``running`` until the end.

    ``hunts`` records whether each expected bug was caught. ``trend`` has the totals of every execution of the
    campaign, ending with this one.
    """

    format: Literal[1] = 1
    name: str
    file: str
    state: Literal["running", "finished"]
    started: str
    seeds: str
    digest: str
    code: int
    gate: GateState
    figures: Figures
    hunts: list[Hunt] = []
    runs: list[Entry]
    baseline: list[Entry]
    trend: list[Figures]
    known: list[Recurrence] = []
    """what became of the failures that earlier campaigns found, and which failures are new"""
    tried: Tried | None = None
    """what the runs have tested, if the campaign is a hunt (it draws its runs at random)"""


class _Lane:
    """A queue of planned runs.

    An ``exclusive`` queue holds the runs that try to catch one expected bug. It hands them out one at a time and
    drops the rest once the bug is caught.
    """

    def __init__(self, *, live: bool, exclusive: bool) -> None:
        self.waiting: deque[Planned] = deque()
        self.live = live
        self.exclusive = exclusive
        self.busy = 0
        self.made: list[Entry] = []

    def take(self) -> Planned | None:
        if not self.waiting or (self.exclusive and self.busy):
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


def _lanes(planned: Iterable[Planned]) -> dict[tuple[bool, int], _Lane]:
    """Split the planned runs into ordered queues: one per configuration that is expected to fail, one for the other
    simulated runs, and one for the other real-time runs.
    """
    lanes: dict[tuple[bool, int], _Lane] = {}
    for run in planned:
        lane = lanes.setdefault(
            _lane_of(run), _Lane(live=not run.spec.simulated, exclusive=run.expect == "invalid")
        )
        lane.waiting.append(run)
    return lanes


def _lane_of(run: Planned) -> tuple[bool, int]:
    return not run.spec.simulated, run.cell if run.expect == "invalid" else 0


class Conductor:
    """The executor of a campaign's planned runs. When resuming a campaign, it skips the runs that
    already finished.
    """

    def __init__(
        self,
        campaign: Campaign,
        planned: Sequence[Planned],
        source: str,
        store: Store,
        progress: Progress,
        known: Sequence[KnownFailure] = (),
    ) -> None:
        """Prepare the run queues. ``known`` lists failures from earlier campaigns, which are retried first."""
        self.campaign = campaign
        self.planned = planned
        self.source = source
        self.store = store
        self.progress = progress
        self.digest = digest(planned)
        self.folder = Path()
        self.started = ""
        self.resumed = False
        self.state: State
        self.entries: dict[int, Entry] = {}
        self.baseline_runs = [
            Planned(-n, 0, BASELINE, "valid", spec) for n, spec in enumerate(baselines(planned), 1)
        ]
        if not campaign.baseline:
            self.baseline_runs = []
        self._known = known
        everything = [*tries(known), *self.baseline_runs, *planned]
        self._recoveries = Recoveries()
        self._lanes = _lanes(everything)
        self._lane_by_number = {run.number: self._lanes[_lane_of(run)] for run in everything}

    def open(self, *, resume: bool) -> bool:
        """Create the campaign's folder or, with ``resume``, reopen the newest unfinished one with the same plan.

        Return whether an earlier execution is being resumed.
        """
        for folder in self.store.campaigns(self.campaign.name) if resume else ():
            header, entries = read_journal(folder)
            state = read_state(folder)
            if header and header.digest == self.digest and state and state.state == "running":
                self.folder, self.started, self.resumed = folder, header.started, True
                done = (e for e in entries if e.number > FIRST and not (e.failed or e.refused))
                self.entries = {e.number: e for e in done}
                _cut_to_lines(folder / JOURNAL_FILE)
                break
        else:
            self.folder = self.store.new(self.campaign.name, self.planned[0].spec.seed)
            self.started = utc_now()
            header = Header(self.campaign.name, self.digest, self.started)
            (self.folder / JOURNAL_FILE).write_bytes(msgspec.json.encode(header) + b"\n")
        for lane in self._lanes.values():
            lane.waiting = deque(r for r in lane.waiting if r.number not in self.entries)
        for entry in self.entries.values():
            lane = self._lane_by_number[entry.number]
            lane.busy += 1
            lane.back(entry)
        return self.resumed

    def run(self, jobs: int | Place) -> Judgement:
        """Execute the remaining runs and evaluate the pass criteria.

        ``jobs`` is the number of local workers, or a worker pool, for simulated runs. Real-time runs execute
        sequentially.
        """
        self._write("running")
        self.progress.begin(self.campaign.name, self._remaining() + len(self.entries), self._runs())
        try:
            place: Place | None = None if isinstance(jobs, int) else jobs
            if isinstance(jobs, int) and (at_once := min(jobs, self.simulated())) > 1:
                place = LocalPool(at_once)
            if place is not None:
                with place:
                    for made, result in results(place, lambda: self._next(live=False), self.progress.waiting):
                        self._finished(made, result)
            while (job := self._next(live=True)) is not None:
                with heartbeat(self.progress.waiting):
                    outcome = attempt(job)
                self._finished(job, outcome)
        finally:
            self.progress.end()
            self._write("running")
        return self._write("finished")

    def tried(self) -> Tried | None:
        """Return coverage statistics, or None. Overridden by the ``hunt`` command, which generates runs at
        random.
        """
        return None

    def simulated(self) -> int:
        """Return the number of simulated runs that are still queued."""
        return sum(len(lane.waiting) for lane in self._lanes.values() if not lane.live)

    def more(self) -> Planned | Batch | None:
        """Return more work once the plan is exhausted, or None. Overridden by the ``hunt`` command."""
        return None

    def gate(self) -> Gate:
        """Return the campaign's pass criteria."""
        return self.campaign.gate

    def _next(self, *, live: bool) -> Job | Batch | None:
        runs = (lane.take() for lane in self._lanes.values() if live or not lane.live)
        run = next((run for run in runs if run is not None), None) or self._another()
        return self._job(run) if isinstance(run, Planned) else run

    def _another(self) -> Planned | Batch | None:
        run = self.more()
        if not isinstance(run, Planned):
            return run
        lane = self._lanes.setdefault(_lane_of(run), _Lane(live=not run.spec.simulated, exclusive=False))
        self._lane_by_number[run.number] = lane
        lane.busy += 1
        return run

    def _job(self, run: Planned) -> Job:
        spec = self._recoveries.with_recovery_time(run.spec)
        system = Path(spec.bin).name if spec.bin else spec.system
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
        return Job(msgspec.structs.replace(run, spec=spec), str(folder), relative, keep, self.campaign.limits)

    def _finished(self, job: Job | Batch, result: Any) -> None:
        assert isinstance(job, Job)
        if isinstance(result, Failure):
            entry = blank(job)
            entry.failed, entry.refused = not result.usage, result.usage
            blamed = "it could not run" if result.usage else "splitbrain itself failed"
            entry.why = f"{blamed}: {result.message}"
            Path(job.folder).mkdir(parents=True, exist_ok=True)
            write_atomic(Path(job.folder) / "error.txt", result.traceback or result.message)
        else:
            entry = result
        self.entries[entry.number] = entry
        self._lane_by_number[entry.number].back(entry)
        with (self.folder / JOURNAL_FILE).open("ab") as journal:
            journal.write(msgspec.json.encode(entry) + b"\n")
        # Rewrite campaign.json after every run at first, then less often as the file grows.
        if len(self.entries) % (len(self.entries) // 50 + 1) == 0:
            self._write("running")
        self.progress.finished(entry, self._remaining())

    def _remaining(self) -> int:
        return sum(len(lane.waiting) + lane.busy for lane in self._lanes.values())

    def _runs(self) -> list[Entry]:
        return [self.entries[n] for n in sorted(self.entries) if n >= 0]

    def _baseline(self) -> list[Entry]:
        return [self.entries[n] for n in sorted(self.entries, reverse=True) if FIRST < n < 0]

    def recurrences(self) -> list[Recurrence]:
        """Return the status of each known failure (reproduced or not), followed by any new failures."""
        tried = [entry for number, entry in self.entries.items() if number <= FIRST]
        return recurrences(self._known, tried, self._runs(), self.asks, utc_now())

    def asks(self, failure: RunSpec) -> bool:
        """Return whether the campaign expects the configuration of a previously failing run to pass.

        If it does not, reproducing ``failure`` does not fail the campaign.
        """
        cells = {run.cell: run.spec for run in self.planned if run.expect == "valid"}
        return any(asks(spec, failure) for spec in cells.values())

    def _write(self, state: Literal["running", "finished"]) -> Judgement:
        runs, baseline = self._runs(), self._baseline()
        known = self.recurrences()
        tried = self.tried()
        judgement = judge(
            self.gate(), runs, baseline, self._remaining(), known, tried.short if tried else None
        )
        total = figures(runs, self.started)
        trend_file = self.folder.parent / TREND_FILE
        trend = [*read_trend(trend_file), total]
        seeds = sorted({run.spec.seed for run in self.planned})
        data = State(
            name=self.campaign.name,
            file=self.source,
            state=state,
            started=self.started,
            seeds=f"{seeds[0]}..{seeds[-1]}" if len(seeds) > 1 else str(seeds[0]),
            digest=self.digest,
            code=judgement.code,
            gate=GateState(judgement.passed, judgement.lines),
            figures=total,
            hunts=hunts(runs),
            runs=runs,
            baseline=baseline,
            trend=trend,
            known=known,
            tried=tried,
        )
        self.state = data
        write_atomic(self.folder / CAMPAIGN_FILE, msgspec.json.encode(data))
        if state == "finished":
            with trend_file.open("ab") as file:
                file.write(msgspec.json.encode(total) + b"\n")
            name = self.campaign.name
            write_atomic(self.folder / "junit.xml", junit(name, runs, judgement))
            write_atomic(self.folder / "summary.md", summary(name, runs, baseline, trend, judgement, known))
        return judgement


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
    with suppress(OSError, msgspec.MsgspecError):
        return msgspec.json.decode((folder / CAMPAIGN_FILE).read_bytes(), type=State)
    return None


def read_trend(path: Path) -> list[Figures]:
    """Read the totals of a campaign's earlier executions, oldest first, skipping unreadable lines."""
    found: list[Figures] = []
    with suppress(OSError):
        for line in path.read_bytes().splitlines():
            with suppress(msgspec.MsgspecError):
                found.append(msgspec.json.decode(line, type=Figures))
    return found
