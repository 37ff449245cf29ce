"""Keeps shrinking on real clusters to one failure, and collects the other failures that its runs meet."""

from __future__ import annotations

import shutil
from collections.abc import Iterator
from itertools import count
from pathlib import Path

import msgspec

from harness.diagnosis.identity import Identity, identities
from harness.running.replay import recorded_results
from harness.storage.json_file import read_json
from harness.storage.shrunk import OTHER, OtherFailure
from harness.storage.store import write_atomic

OTHERS_MAX = 3
IDENTITY_FILE = "failure.json"
"""says for which of its failures a run was kept"""


class SameFailure:
    """Compares runs with the ``failure`` of the run in ``original``, in whose directory it keeps the ``others``."""

    def __init__(self, original: Path, failure: Identity) -> None:
        self.failure = failure
        self.others: list[OtherFailure] = []
        self._original = original
        self._known = identities(recorded_results(original))

    def confirmed(self, signs: list[str], run: Path) -> list[str]:
        """Return a run's ``signs`` that have the failure's requests and error. Only a failed run has files."""
        found = identities(recorded_results(run)) if run.is_dir() else []
        alike = [one for one in found if not one.contradicts(self.failure)]
        for one in found:
            if not any(_is_related(one, known) for known in self._known):
                self._keep(one, run)
        confirmed = [sign for sign in signs if any(sign in one.signs for one in alike)]
        return confirmed or [one.sign for one in alike if one.has_cause and one.matches(self.failure)]

    def _keep(self, failure: Identity, run: Path) -> None:
        if len(self.others) >= OTHERS_MAX:
            return
        directories = (self._original / f"{OTHER}-{number}" for number in count(1))
        directory = next(directory for directory in directories if not directory.exists())
        shutil.copytree(run, directory)
        write_atomic(directory / IDENTITY_FILE, msgspec.json.encode(failure))
        self._known.append(failure)
        self.others.append(OtherFailure(str(failure), directory.name))


def other_failures(original: Path) -> Iterator[tuple[Path, Identity]]:
    """Yield the other failures that shrinking the run in ``original`` has met, each after its run's directory."""
    for directory in sorted(original.glob(f"{OTHER}-*")):
        if failure := read_json(directory / IDENTITY_FILE, Identity):
            yield directory, failure


def _is_related(one: Identity, other: Identity) -> bool:
    """Return whether one may be a milder form of the other: a checker reports both, and no error differs."""
    checkers = [{sign.partition(":")[0] for sign in failure.signs} for failure in (one, other)]
    return not one.contradicts(other) and (one.matches(other) or not checkers[0].isdisjoint(checkers[1]))
