"""Relates the failures of a campaign's runs to those that are known, and remembers them."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import suppress
from pathlib import Path

import msgspec

from harness.campaigns.failures.distinct_failures import distinct
from harness.campaigns.failures.reruns import Rerun, is_rerun, rerun_cell, reruns_for
from harness.campaigns.failures.shrink_failures import Minimized
from harness.campaigns.results.hunt_coverage import SHORT
from harness.campaigns.results.recurrence import Recurrence, Status, urgency
from harness.diagnosis.identity import Identity
from harness.errors import UsageError
from harness.executing.entries.journal_entry import Entry
from harness.failures import committed_records
from harness.failures.known import Known, shown_in
from harness.failures.record import Record
from harness.failures.repeating import is_telling
from harness.failures.sightings import Sightings
from harness.failures.systems import config_of, system_of
from harness.limitations import Kind, Limitation
from harness.planning.spec import RunSpec
from harness.running.replay import load_spec
from harness.shrinking.other_failures import other_failures
from harness.storage import project_commit
from harness.storage.store import utc_now


class CampaignFailures:
    """The failures of one campaign, whose runs that should pass have the ``specs``.

    A hunt gives only its base run, and ``is_hunt``. With ``retries``, the campaign begins with ``reruns``.
    """

    def __init__(
        self, known: Known, specs: Iterable[RunSpec] = (), *, is_hunt: bool = False, retries: bool = True
    ) -> None:
        self.known = known
        self.sightings = Sightings(known)
        self._began = utc_now()
        self._systems: dict[bytes, str] = {}
        setups = [(self._system_of_setup(spec), spec) for spec in _one_of_each_setup(specs)]
        self._hunted = setups[0][0] if is_hunt else ""
        self.project = project_commit.tested_by(setups[0][1]) if setups else None
        self.reruns = reruns_for(known, setups) if retries else []
        self._entries: list[Entry] = []
        """These runs were expected to pass, or retried a known failure."""

    def _system_of_setup(self, spec: RunSpec) -> str:
        setup = _setup(spec)
        if setup not in self._systems:
            self._systems[setup] = system_of(spec)
        return self._systems[setup]

    def system_of(self, spec: RunSpec) -> str:
        return self._hunted or self._system_of_setup(spec)

    def _system_of_run(self, entry: Entry, spec: RunSpec) -> str:
        """A reproducer belongs to the system of its failure, whose settings the campaign may lack."""
        retried = (rerun.record for index, rerun in enumerate(self.reruns) if rerun_cell(index) == entry.cell)
        record = next(retried, None) if is_rerun(entry.number) else None
        return self.system_of(spec) if record is None else record.system

    def identify(self, entry: Entry, spec: RunSpec) -> None:
        """Give the failures of a run their ids."""
        if entry.failures and (entry.expect == "valid" or is_rerun(entry.number)):
            entry.identities = self.known.identified(self._system_of_run(entry, spec), entry.failures)

    def add(self, entry: Entry, spec: RunSpec) -> None:
        """Count an identified run. One that repeats a short run or a reproducer says nothing about their rates."""
        if entry.expect == "valid" or is_rerun(entry.number):
            self._entries.append(entry)
            is_repetition = is_rerun(entry.number) or entry.group == SHORT
            self.sightings.add(
                self._system_of_run(entry, spec), spec, entry.failures, runs=int(not is_repetition)
            )
            self.sightings.runs[self._system_of_run(entry, spec)] += not (is_repetition or entry.has_error)

    def add_short_run(self, spec: RunSpec, failures: Sequence[Identity]) -> list[Identity]:
        """Count a failed short run of a hunt, and return its failures with their ids."""
        identified = self.known.identified(self._hunted, failures)
        self.sightings.add(self._hunted, spec, identified)
        return identified

    def count_short_runs(self, runs: int) -> None:
        self.sightings.runs[self._hunted] += runs

    def _examples(self) -> dict[str, Entry]:
        """Return the run that shows each failure best. The campaign's own runs are preferred to reruns."""
        entries = sorted(self._entries, key=lambda entry: (entry.number < 0, abs(entry.number)))
        examples = {one.identity.id: one.example for one in distinct(entries)}
        own = distinct(entry for entry in entries if entry.number >= 0)
        return examples | {one.identity.id: one.example for one in own}

    def _attempts(self) -> Iterator[tuple[Rerun, list[Entry]]]:
        for index, rerun in enumerate(self.reruns):
            yield (
                rerun,
                [one for one in self._entries if is_rerun(one.number) and one.cell == rerun_cell(index)],
            )

    def lapsed(self) -> Iterator[Limitation]:
        """Yield a limitation for each fixed failure whose reproducer no longer gets a verdict."""
        for (record, _), attempts in self._attempts():
            file = committed_records.file_of(self.known.root, record)
            has_verdict = any(attempt.failures or is_telling(record, attempt) for attempt in attempts)
            if record.state == "fixed" and attempts and not has_verdict and file.is_file():
                subject = f"the fixed failure {record.id} could not be retried ({attempts[-1].brief})"
                name = file.relative_to(self.known.root)
                yield Limitation(
                    Kind.NO_VERDICT, subject, f"repair the reproducer in {name}, or delete that file"
                )

    def _successors(self) -> list[tuple[str, Record]]:
        """Pair the id of a failure with each record of an earlier release whose reproducer has shown it."""
        return [
            (failure.id, rerun.record)
            for rerun, attempts in self._attempts()
            if self.known.is_earlier(rerun.record) and rerun.record.id not in self.sightings.by_id
            for attempt in attempts
            for failure in attempt.failures
            if set(attempt.wanted) & set(failure.signs)
        ]

    def recurrences(self, is_covered: Callable[[RunSpec], bool]) -> list[Recurrence]:
        """Return the status of each failure that was seen or retried, the most urgent first."""
        examples, successors = self._examples(), self._successors()
        earlier = dict(successors)
        succeeded = {record.id for _, record in successors}
        statuses = {
            found: self._status_of_seen(sighted.failure, examples.get(found), earlier.get(found))
            for found, sighted in self.sightings.by_id.items()
        }
        covered_cells = set()
        for rerun, attempts in self._attempts():
            record = rerun.record
            is_required = record.state == "fixed" or is_covered(rerun.spec)
            covered_cells |= {attempt.cell for attempt in attempts if is_required}
            if record.id not in statuses and record.id not in succeeded:
                statuses[record.id] = _status_of_retried(rerun, attempts, self._began, counts=is_required)
        for found, status in statuses.items():
            if status.is_only_in_reruns and status.state != "returned" and found in examples:
                status.counts = examples[found].cell in covered_cells
        return sorted(statuses.values(), key=urgency)

    def _status_of_seen(self, failure: Identity, example: Entry | None, earlier: Record | None) -> Recurrence:
        sighted = self.sightings.by_id[failure.id]
        record = self.known.records.get(failure.id, earlier)
        status = Recurrence(
            state="new",
            id=failure.id,
            sign=failure.sign,
            description=failure.title,
            system=sighted.system,
            workload=sighted.examples[0].spec.workload if example is None else example.workload,
            folder="" if example is None else example.folder,
            runs=sighted.runs,
            of_runs=self.sightings.runs[sighted.system],
            faults=[run.faults for run in sighted.examples],
            key=failure.key,
            is_liveness=example is not None and example.sign == failure.sign and example.is_liveness,
        )
        if record is not None:
            status.state = _STATE_IF_SEEN[record.state]
            status.since = record.time_of(record.first) if record.first else ""
            status.because, status.needs = record.because, record.needs
        return status

    def to_examine(self, statuses: Iterable[Recurrence], campaign: Path) -> list[Minimized]:
        """Return a run for each failure that counts against the campaign, in the order of their ``statuses``."""
        examples = self._examples()
        return [
            Minimized(examples[status.id], campaign / status.folder, status=status)
            for status in statuses
            if status.is_failing and status.id in examples
        ]

    def remember(self, campaign: Path) -> None:
        """Add the campaign's results to the store. Call it after shrinking, which improves the reproducers."""
        successors = self._successors()
        # Other commands may have changed the records meanwhile.
        self.known = self.sightings.known = Known.load(self.known.store)
        for found, record in successors:
            self.sightings.by_id[found].first = record.first
            if record.id in self.known.records:
                self.known.drop(record)
        for rerun, attempts in self._attempts():
            if present := self.known.records.get(rerun.record.id):
                self._add_attempts(rerun._replace(record=present), attempts)
                self._add_if_hidden(present, rerun.spec, attempts)
        directories = {found: campaign / run.folder for found, run in self._examples().items()}
        for run in list(directories.values()):
            for directory, failure in other_failures(run):
                with suppress(UsageError):
                    spec, _ = load_spec(directory)
                    system = self.system_of(spec)
                    identified = self.known.identified(system, [failure])
                    self.sightings.add(system, spec, identified, runs=0)
                    directories = {one.id: directory for one in identified} | directories
        self.sightings.remember(directories, campaign, self.project)

    def _add_if_hidden(self, record: Record, spec: RunSpec, attempts: list[Entry]) -> None:
        """Count a failure as seen if its reproducer has shown it, but only behind another one."""
        if record.id in self.sightings.by_id or self.known.is_earlier(record):
            return
        if hiding := next(filter(None, (shown_in(record, attempt.failures) for attempt in attempts)), None):
            hidden = msgspec.structs.replace(
                hiding.further([record.key]), id=record.id, is_beside_accepted=record.is_beside_accepted
            )
            self.sightings.add(record.system, spec, [hidden], runs=0)

    def _add_attempts(self, rerun: Rerun, attempts: list[Entry]) -> None:
        """Note whether a reproducer still fails. Passes lower its rate only if the failure is still there."""
        record, reproducer = rerun.record, rerun.record.reproducer
        telling = [attempt for attempt in attempts if is_telling(record, attempt)]
        failed = sum(shown_in(record, attempt.failures) is not None for attempt in attempts)
        if failed or telling:
            record.gone = "" if failed else record.gone or self._began
        if reproducer and not rerun.spec.simulated and (failed or record.id in self.sightings.by_id):
            reproducer.failed += failed
            reproducer.runs += max(failed, len(telling))


_STATE_IF_SEEN: dict[str, Status] = {"open": "again", "accepted": "accepted", "fixed": "returned"}


def _status_of_retried(rerun: Rerun, attempts: list[Entry], now: str, *, counts: bool) -> Recurrence:
    """Return the status of a failure that has named no run's failure, although another one may hide it."""
    record = rerun.record
    showing = [attempt for attempt in attempts if shown_in(record, attempt.failures)]
    status = Recurrence(
        state="gone" if any(is_telling(record, attempt) for attempt in attempts) else "untried",
        id=record.id,
        sign=record.reproducer.sign if record.reproducer else "",
        description=record.title,
        system=record.system,
        workload=rerun.spec.workload,
        since=record.gone or now,
        counts=counts,
        is_fixed=record.state == "fixed",
    )
    if showing:
        status.state, status.folder = _STATE_IF_SEEN[record.state], showing[0].folder
        status.since = record.time_of(record.first) if record.first else ""
    return status


def _setup(spec: RunSpec) -> bytes:
    fields = (spec.system, spec.bin, spec.args, spec.bug, spec.upgrade_from, spec.env, config_of(spec))
    return msgspec.json.encode(fields)


def _one_of_each_setup(specs: Iterable[RunSpec]) -> Iterable[RunSpec]:
    """Most runs differ only in what does not matter here."""
    return {_setup(spec): spec for spec in specs}.values()
