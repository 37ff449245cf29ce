"""Counts the failures of one command's runs, and adds them to the store's records."""

from __future__ import annotations

import time
from collections import Counter
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path

from msgspec.structs import asdict, replace

from harness.diagnosis.identity import Identity
from harness.errors import UsageError
from harness.failures.known import Known, shown_in
from harness.failures.record import Example, Record, Reproducer, Sample, Seen, with_fewest_faults
from harness.failures.repeating import attempt, simulated_trial
from harness.failures.systems import system_of
from harness.planning.spec import RunSpec
from harness.running.replay import load_spec, recorded_failures
from harness.shrinking.search import as_played, shrunk_directory
from harness.storage import project_commit
from harness.storage.project_commit import ProjectCommit
from harness.storage.shrunk import read_shrunk
from harness.storage.store import utc_now
from splitbrain_io.stored_files import STAMP

RATE_RUNS, RATE_S = 30, 1.0
"""The rate of a simulated reproducer is measured in this many runs, or for this much CPU time."""


@dataclass
class Sighted:
    """One failure in the runs so far."""

    system: str
    failure: Identity
    runs: int = 0
    first: Seen | None = None
    """when an earlier release first saw it, under another name"""
    anomalies: dict[str, None] = field(default_factory=dict)
    is_beside_accepted: bool = True
    """whether that holds for all of these runs"""
    examples: list[Example] = field(default_factory=list)


class Sightings:
    """The failures that runs have shown, by their ids."""

    def __init__(self, known: Known) -> None:
        self.known = known
        self.by_id: dict[str, Sighted] = {}
        self.runs: Counter[str] = Counter()
        """how many runs each system has had, whether they failed or not"""

    def add(self, system: str, spec: RunSpec, failures: Sequence[Identity], runs: int = 1) -> None:
        """Note the identified failures of a run. A repetition counts as 0 ``runs``."""
        for failure in failures:
            sighted = self.by_id.setdefault(failure.id, Sighted(system, failure))
            sighted.runs += runs
            sighted.anomalies |= dict.fromkeys(failure.consequences)
            sighted.is_beside_accepted &= failure.is_beside_accepted
            sighted.examples = with_fewest_faults([*sighted.examples, Example(spec, list(failure.faults))])

    def remember(self, directories: Mapping[str, Path], source: Path, project: ProjectCommit | None) -> None:
        """Save what the command in the directory ``source`` has seen at the ``project``'s commit.

        ``directories`` has the run that shows each failure best, if one has files.
        """
        known = self.known
        tested = _seen_at(project)
        changed = {record.id for record in known.records.values() if self.runs[record.system]}
        for sighted in self.by_id.values():
            failure = sighted.failure
            new = Record(id=failure.id, title=failure.title, system=sighted.system, key=failure.key)
            record = known.records.setdefault(failure.id, new)
            record.last = replace(tested, faults=sighted.examples[0].faults)
            _add_sighting(known, record, sighted, directories.get(failure.id))
        for record in [known.records[one] for one in {*changed, *self.by_id}]:
            record.runs += self.runs[record.system]
            record.add_sample(self._sample(record, tested, _command_of(known, source)))
            if record.id in self.by_id or not known.is_earlier(record):
                known.save(record)

    def _sample(self, record: Record, tested: Seen, source: str) -> Sample:
        sighted = self.by_id.get(record.id)
        seen = record.last if sighted and record.last else tested
        return Sample(
            **asdict(seen),
            source=source,
            failed=sighted.runs if sighted else 0,
            runs=self.runs[record.system],
            is_seen=sighted is not None,
        )


def _add_sighting(known: Known, record: Record, sighted: Sighted, directory: Path | None) -> None:
    if record.state != "accepted":  # Only its file says what that covers.
        record.anomalies = list(dict.fromkeys([*record.anomalies, *sighted.anomalies]))
        record.is_beside_accepted = sighted.is_beside_accepted and (
            record.is_beside_accepted or not record.first
        )
    record.failed_runs += sighted.runs
    if record.needs is None:
        record.examples = with_fewest_faults([*record.examples, *sighted.examples])
    if directory is not None:
        with suppress(OSError, UsageError):  # The run's files may have been deleted.
            found = reproducer_in(known, record, sighted.failure, directory)
            record.last = replace(_seen_in(known, directory), faults=found.faults)
            old = record.reproducer
            if old is None or (record.state == "open" and (record.gone or found.is_shrunk > old.is_shrunk)):
                record.reproducer, record.gone = found, ""
                _measure_rate(known, record, found)
    record.first = sighted.first or record.first or record.last


def _measure_rate(known: Known, record: Record, reproducer: Reproducer) -> None:
    """Find out how often a minimal simulated run fails with other seeds. Any edit has the effect of another seed."""
    if not (reproducer.spec.simulated and reproducer.is_shrunk):
        return
    until = time.process_time() + RATE_S
    for number in range(1, RATE_RUNS + 1):
        if time.process_time() < until:
            result = simulated_trial(known, record, attempt(reproducer.spec, number)).result
            reproducer.failed += result == "shown"
            reproducer.runs += result != "unclear"


def _seen_in(known: Known, directory: Path) -> Seen:
    return _seen_at(project_commit.recorded(load_spec(directory)[1]), _in_store(known, directory))


def _seen_at(project: ProjectCommit | None, run: str = "") -> Seen:
    return Seen(utc_now(), project.commit if project else "", run, bool(project and project.has_changes))


def _in_store(known: Known, directory: Path) -> str:
    store, place = (known.store.root if known.store else Path()).resolve(), directory.resolve()
    return place.relative_to(store).as_posix() if place.is_relative_to(store) else ""


def _command_of(known: Known, directory: Path) -> str:
    """Return the directory that the store has made for a command, given that or one in it."""
    parts = _in_store(known, directory).split("/")
    return next(("/".join(parts[:depth]) for depth, part in enumerate(parts, 1) if STAMP.fullmatch(part)), "")


def reproducer_in(known: Known, record: Record, failure: Identity, run: Path) -> Reproducer:
    """Return the reproducer that a failed run gives, which is its smallest form. Raises UsageError."""
    smallest = shrunk_directory(run, failure)
    shrunk = read_shrunk(smallest)
    source = run if shrunk is None else smallest
    spec, made_by = load_spec(source)
    shown = shown_in(record, known.identified(record.system, recorded_failures(source))) or failure
    directory = Path(str(made_by.get("folder") or Path.cwd()))
    is_inside = directory.is_relative_to(known.root)
    return Reproducer(
        sign=shown.sign,
        faults=list(shown.faults),
        failed=shrunk.recurred if shrunk else 0,
        runs=shrunk.reruns if shrunk else 0,
        is_shrunk=shrunk is not None,
        directory=directory.relative_to(known.root).as_posix() if is_inside else ".",
        spec=replace(as_played(spec, source), version=None, checks_from=None),
    )


def remember_run(known: Known, directory: Path, *, is_repetition: bool = False) -> list[Identity]:
    """Add the failures of a single stored run to the records, and return them. Raises UsageError."""
    spec, made_by = load_spec(directory)
    system, sightings = system_of(spec), Sightings(known)
    failures = known.identified(system, recorded_failures(directory))
    if failures:
        sightings.add(system, spec, failures, runs=int(not is_repetition))
        sightings.runs[system] += not is_repetition
        directories = {failure.id: directory for failure in failures}
        sightings.remember(directories, directory, project_commit.recorded(made_by))
    return failures
