"""Keeps the other failures that the runs of shrinking meet on real clusters."""

from __future__ import annotations

import shutil
from collections.abc import Iterator
from itertools import count
from pathlib import Path

import msgspec

from harness.diagnosis.identity import Identity
from harness.running.replay import recorded_failures
from harness.storage.json_file import read_json
from harness.storage.shrunk import OTHER, OtherFailure
from harness.storage.store import write_atomic

OTHERS_MAX = 3
IDENTITY_FILE = "failure.json"
"""says for which of its failures a run was kept"""


class OtherFailures:
    """Copies runs into the directory ``original`` if they have a failure that its own run lacks."""

    def __init__(self, original: Path) -> None:
        self.kept: list[OtherFailure] = []
        self._original = original
        self._seen = recorded_failures(original)

    def look_at(self, run: Path) -> None:
        """Keep a run if it has another failure. Only a failed run has files."""
        for failure in recorded_failures(run) if run.is_dir() else ():
            is_seen = any(seen.includes(failure.key) for seen in self._seen)
            if not is_seen and len(self.kept) < OTHERS_MAX:
                self._keep(failure, run)

    def _keep(self, failure: Identity, run: Path) -> None:
        directories = (self._original / f"{OTHER}-{number}" for number in count(1))
        directory = next(directory for directory in directories if not directory.exists())
        shutil.copytree(run, directory)
        write_atomic(directory / IDENTITY_FILE, msgspec.json.encode(failure))
        self._seen.append(failure)
        self.kept.append(OtherFailure(failure.title, directory.name))


def other_failures(original: Path) -> Iterator[tuple[Path, Identity]]:
    """Yield the other failures that shrinking the run in ``original`` has met, each after its run's directory."""
    for directory in sorted(original.glob(f"{OTHER}-*")):
        if failure := read_json(directory / IDENTITY_FILE, Identity):
            yield directory, failure
