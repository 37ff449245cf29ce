"""What a gate knows about a system's failures before its runs, and what it adds to their records."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from contextlib import suppress
from dataclasses import dataclass
from functools import cache
from pathlib import Path
from typing import NamedTuple

from msgspec.structs import replace

from harness.campaigns.failures.reruns import Rerun, rerun_beside, reruns_for
from harness.diagnosis.identity import Identity
from harness.errors import UsageError
from harness.failures import accepted_lines, committed_records
from harness.failures.known import Known
from harness.failures.record import Record, Reproducer, Seen
from harness.failures.sightings import Sightings
from harness.failures.systems import system_of
from harness.planning import versions
from harness.planning.run_options import BREAKPOINTS
from harness.planning.spec import RunSpec
from harness.planning.upgrades import is_upgrade
from harness.storage import project_commit
from harness.storage.store import Store
from nemeses.fault import Fault

HISTORY = ("first", "last", "failed_runs", "runs", "trend", "bisection")
"""the fields of a ``Record`` to which any command adds"""


@dataclass(frozen=True)
class BaseHistory:
    """Where a gate learns of earlier failures. Without a ``store``, it knows of none, and records none."""

    store: Store | None = None
    root: Path = Path()
    commit: str = ""
    """This is the base's commit in the repository at ``root``. It is empty if the base is a directory or an image."""
    before: Callable[[Path], bytes] = lambda _: b""
    """This returns the content that a file of the working tree has in the base."""


class Sighting(NamedTuple):
    """A failure that so many of a gate's ``runs`` have shown, one of which has its files in ``directory``."""

    failure: Identity
    spec: RunSpec
    directory: Path | None
    runs: int
    is_on_base: bool


class KnownFailures:
    """The records of the system that ``setup`` runs in the working tree."""

    def __init__(self, setup: RunSpec, history: BaseHistory, known: Known | None = None) -> None:
        self.setup = setup
        self.system = system_of(setup)
        self.known = known or (Known.load(history.store) if history.store else Known())
        self._history = history
        self._keep_fixed_of_base()
        is_before_base = cache(self._is_before_base)
        self.faults_on_base = {
            record.id: seen.faults
            for record in self._records("open")
            for seen in (record.first, record.last)
            if seen and seen.faults is not None and not seen.has_changes
            if is_before_base(seen.commit)
        }
        """The base's own history has had each of these open failures, after these types of faults.

        A record's reproducer does not tell, because any version may have supplied it.
        """

    def _keep_fixed_of_base(self) -> None:
        """What the base has fixed stays fixed. A change that reverts a fix also reverts the failure's file."""
        history, known = self._history, self.known
        if not (history.commit and known.root.is_relative_to(history.root)):
            return
        copy = versions.tree_of(history.root, history.commit) / known.root.relative_to(history.root)
        with suppress(UsageError):  # The change may repair a malformed file.
            for record in committed_records.read_all(known.root, copy):
                present = known.records.get(record.id)
                if record.state == "fixed" and (present is None or present.state != "fixed"):
                    known.add_committed(record)

    def _records(self, state: str) -> list[Record]:
        records = self.known.records.values()
        return [record for record in records if record.system == self.system and record.state == state]

    def _is_before_base(self, commit: str) -> bool:
        history = self._history
        try:
            versions.git(history.root, "merge-base", "--is-ancestor", "--", commit, history.commit)
        except UsageError:
            return False
        return True

    def identified(self, failures: Sequence[Identity]) -> list[Identity]:
        return self.known.identified(self.system, failures)

    def record_of(self, failure: Identity) -> Record | None:
        return self.known.records.get(failure.id)

    def is_known(self, failure: Identity) -> bool:
        """Return whether a failure is accepted, or the store has seen it on the base's own history."""
        return failure.is_accepted or failure.id in self.faults_on_base

    def reproducer_of(self, record: Record | None) -> RunSpec | None:
        """Return a failure's reproducer for the system under test, if it has one that fits."""
        rerun = record and rerun_beside(self.setup, record)
        return rerun.spec if rerun else None

    def reruns(self, base_run: RunSpec) -> list[Rerun]:
        """Return the reproducers with which a hunt begins.

        They are those of fixed failures, and of the failures that the change itself accepts. Open ones follow only in
        simulation, where they take no time.
        """
        usual = reruns_for(self.known, [(self.system, base_run)])
        added = [
            rerun_beside(base_run, record) for record in self._records("accepted") if self._is_added(record)
        ]
        fixed = [rerun for rerun in usual if rerun.record.state == "fixed"]
        return [*fixed, *filter(None, added), *(usual[len(fixed) :] if base_run.simulated else ())]

    def _is_added(self, record: Record) -> bool:
        file, history = committed_records.file_of(self.known.root, record), self._history
        if not (history.commit and file.is_file() and file.is_relative_to(history.root)):
            return False
        return file.read_bytes() != history.before(file)

    def open(self, failure: Identity, spec: RunSpec, *, is_on_base: bool) -> Record:
        """Return the record of a failure that the run ``spec`` has shown. A new one is open.

        The gate will rely on the reproducer of a failure of the base, so that of another change is replaced.
        """
        new = Record(id=failure.id, title=failure.title, system=self.system, key=failure.key)
        record = self.known.records.setdefault(failure.id, new)
        is_replaced = is_on_base and record.state == "open" and not self.is_known(failure)
        if is_replaced or (record.reproducer is None and not accepted_lines.is_line(record)):
            here, root = Path.cwd(), self.known.root
            record.reproducer = Reproducer(
                sign=failure.sign,
                faults=list(_without_upgrade(failure).faults),
                directory=here.relative_to(root).as_posix() if here.is_relative_to(root) else ".",
                spec=self._in_working_tree(spec),
            )
            record.gone = ""
        if is_replaced:
            self.faults_on_base[record.id] = list(_without_upgrade(failure).faults)
        return record

    def _in_working_tree(self, spec: RunSpec) -> RunSpec:
        """Return a run of the gate without anything that refers to its copies of the versions."""
        return replace(
            spec,
            system=self.setup.system,
            version=None,
            upgrade_from=None,
            checks_from=None,
            faults=[restart_if_upgrade(fault) for fault in spec.faults],
            options={name: value for name, value in spec.options.items() if name != BREAKPOINTS.name},
        )

    def _reload_histories(self) -> None:
        """Take over what other commands, and the gate's other questions, have added to the store meanwhile."""
        known = self.known
        for stored in Known.load(known.store).records.values() if known.store else ():
            record = known.records.setdefault(stored.id, stored)
            for name in HISTORY:
                setattr(record, name, getattr(stored, name))

    def remember(self, seen: Iterable[Sighting], runs: int, gate: Path) -> None:
        """Add what so many ``runs`` of the gate in this directory have shown to the store."""
        seen = list(seen)
        self._reload_histories()
        sightings = Sightings(self.known)
        sightings.runs[self.system] = runs
        examples_before = {}
        for failure, spec, _, failed_runs, is_on_base in seen:
            examples_before[failure.id] = self.open(failure, spec, is_on_base=is_on_base).examples
            sightings.add(self.system, self._in_working_tree(spec), [_without_upgrade(failure)], failed_runs)
        directories = {sighting.failure.id: sighting.directory for sighting in seen if sighting.directory}
        sightings.remember(directories, gate, project_commit.tested_by(self.setup))
        for sighting in seen:
            record = self.known.records[sighting.failure.id]
            if record.state == "open" and record.reproducer:
                record.reproducer.spec = self._in_working_tree(record.reproducer.spec)
            if not sighting.is_on_base:  # A change that was stopped must not widen what the failure needs.
                record.examples = examples_before[record.id]
            elif record.last:
                faults = self.faults_on_base.get(record.id)
                on_base = Seen(record.last.at, self._history.commit, record.last.run, faults=faults)
                record.first = on_base if record.first == record.last else record.first
                record.last = on_base
            self.known.save(record)


def _without_upgrade(failure: Identity) -> Identity:
    """Return a failure as one version has it alone, whose nodes restart where they would have been upgraded."""
    faults = {"restart" if is_upgrade(name) else name for name in failure.faults}
    return replace(failure, faults=tuple(sorted(faults)))


def restart_if_upgrade(fault: Fault) -> Fault:
    return replace(fault, family="restart", shape="explicit") if is_upgrade(fault.family) else fault
