"""All failures that the store and the project know, and which of them a run has shown."""

from __future__ import annotations

import shutil
from collections.abc import Iterable, Iterator, Sequence
from itertools import count
from pathlib import Path

from msgspec.structs import replace

from harness.diagnosis.identity import Identity
from harness.errors import UsageError, nearest
from harness.failures import accepted_lines, committed_records, stored_records
from harness.failures.record import Record, failure_id
from harness.failures.systems import project_root
from harness.planning.project_root import repository_around
from harness.storage.redaction import PLACEHOLDER
from harness.storage.store import Store

PREFIX_MIN = 4
"""The beginning of an id names a failure if it has this many digits."""
NUMBERS_MAX = 20
"""No key has more failures than this with different needs."""
PRECEDENCE = ("accepted", "fixed", "open")
"""A run that fits several failures counts as the one whose state comes first."""


class Known:
    """The ``records`` by their ids. Without a ``store``, only those of the project are known, and none is saved."""

    def __init__(
        self, records: Iterable[Record] = (), store: Store | None = None, root: Path = Path()
    ) -> None:
        self.records = {record.id: record for record in records}
        self.store = store
        self.root = root
        self._directories: dict[str, Path] = {}
        """The store has each record in this directory."""

    @classmethod
    def load(cls, store: Store | None) -> Known:
        """Read the store's records, and those of the project. Raises UsageError."""
        root = project_root()
        known = cls(accepted_lines.read_all(repository_around(root) or root), store, root)
        for directory, record in stored_records.read_all(store) if store else ():
            if record.id in known.records:  # Earlier releases told more failures apart by their settings.
                record.id = known.new_id(record.system, record.key)
            known.records[record.id] = record
            known._directories[record.id] = directory
        for decided in committed_records.read_all(root):
            known.add_committed(decided)
        return known

    def add_committed(self, decided: Record) -> None:
        """Take what a file in the project says of a failure, and keep what only the store has."""
        fields = {name: getattr(decided, name) for name in committed_records.FIELDS}
        self.records[decided.id] = replace(self.records.get(decided.id, decided), **fields)

    def named(self, name: str) -> Record:
        """Return the failure whose id is or begins with ``name``. Raises UsageError."""
        found = [one for one in self.records if one.startswith(name.lower()) and len(name) >= PREFIX_MIN]
        if len(found) > 1:
            raise UsageError(f"the id {name!r} is ambiguous: {', '.join(found)}")
        if not found:
            hint = nearest(name, self.records) if self.records else "; a hunt or a test must find it first"
            raise UsageError(f"there is no known failure {name!r}{hint}")
        return self.records[found[0]]

    def is_earlier(self, record: Record) -> bool:
        """Return whether a record is of an earlier release, and so may lack its invariant or its cause."""
        return record.id in self._directories and self._directories[record.id].name != record.id

    def new_id(self, system: str, key: str) -> str:
        ids = (failure_id(system, key, number) for number in count(1))
        return next(one for one in ids if one not in self.records)

    def identified(self, system: str, failures: Sequence[Identity]) -> list[Identity]:
        """Return the failures of a run with their ids. This depends on no other run of the same campaign.

        An accepted failure covers only the anomalies that it is known to have, and a crash covers its outage. The
        anomalies beyond those are a further failure.
        """
        found = {one.id: one for failure in failures for one in self._with_uncovered(system, failure)}
        return list(found.values())

    def _with_uncovered(self, system: str, whole: Identity) -> Iterator[Identity]:
        failure, anomalies = whole, () if whole.crash else whole.anomalies
        covered: set[str] = set()
        while True:
            record = self._record_of(system, failure)
            is_accepted = record is not None and record.state == "accepted"
            found = self.new_id(system, failure.key) if record is None else record.id
            yield replace(failure, id=found, is_accepted=is_accepted)
            if record is None or not is_accepted:
                return
            covered |= {_kind(one, whole) for one in (failure.key, *(record.anomalies or [failure.sign]))}
            uncovered = [anomaly for anomaly in anomalies if _kind(anomaly, whole) not in covered]
            if not uncovered:
                return
            failure = whole.further(uncovered)

    def _record_of(self, system: str, failure: Identity) -> Record | None:
        fitting = (record for record in self.records.values() if _fits(record, system, failure))
        return min(
            fitting,
            key=lambda record: (
                PRECEDENCE.index("fixed" if accepted_lines.is_line(record) else record.state),
                record.needs is None,
                record.id,
            ),
            default=None,
        )

    def save(self, record: Record) -> None:
        """Write a record to the store."""
        self.records[record.id] = record
        if self.store is None or accepted_lines.is_line(record):
            return
        stored_records.write(self.store, record)
        if self.is_earlier(record):
            shutil.rmtree(self._directories[record.id])
        self._directories[record.id] = stored_records.directory_of(self.store, record)

    def commit(self, record: Record) -> Path:
        """Write an accepted or fixed failure to the store and to its file in the project, and return that."""
        self.save(record)
        return committed_records.write(self.root, record)

    def drop(self, record: Record) -> None:
        """Remove a record from the store."""
        del self.records[record.id]
        if directory := self._directories.pop(record.id, None):
            shutil.rmtree(directory)


def _kind(anomaly: str, failure: Identity) -> str:
    """Several checkers report the same anomalies of isolation, so it does not matter which one has."""
    return anomaly.rpartition(":")[2] if failure.of_transactions else anomaly


def _fits(record: Record, system: str, failure: Identity) -> bool:
    if accepted_lines.is_line(record):
        return accepted_lines.covers(record, system, failure)
    if record.state == "accepted" and record.is_beside_accepted and not failure.is_beside_accepted:
        return False
    return record.system == system and _has_key(record, failure.key) and record.can_follow(failure.faults)


def _has_key(record: Record, key: str) -> bool:
    """A committed key lacks whatever looked like a secret, but its id is derived from the whole key."""
    if not PLACEHOLDER.search(record.key):
        return record.key == key
    return any(record.id == failure_id(record.system, key, number) for number in range(1, NUMBERS_MAX + 1))


def shown_in(record: Record, failures: Iterable[Identity]) -> Identity | None:
    """Return the one among a run's identified ``failures`` that is this failure, or that hides it.

    Of several wrong results, only the first names a run's failure. The others have not gone for that reason.
    """
    for failure in failures:
        hides = failure.key != record.key and not failure.is_accepted and failure.includes(record.key)
        if failure.id == record.id or (hides and record.can_follow(failure.faults_before(record.key))):
            return failure
    return None
