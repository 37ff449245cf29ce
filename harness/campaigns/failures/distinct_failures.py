"""Groups the failures of many runs, so that each bug is counted, shrunk and remembered once."""

from __future__ import annotations

from collections.abc import Iterable
from typing import NamedTuple

from msgspec.structs import replace

from harness.campaigns.results.journal_entry import Entry
from harness.diagnosis.identity import Identity


class Distinct(NamedTuple):
    """One failure, and the runs that show it. Runs that have no worse failure are listed first."""

    forms: list[Identity]
    """The failure's details can differ between runs. ``forms[i]`` is its identity in ``runs[i]``."""
    runs: list[Entry]

    @property
    def identity(self) -> Identity:
        return self.forms[0]

    @property
    def example(self) -> Entry:
        """The entry of the first run, without that run's other failures."""
        run = self.runs[0]
        if not run.identities:
            # The entry has only the signature of one failure, as after a simulated run.
            return run
        return replace(run, sign=self.identity.sign, identities=[self.identity])


class _Occurrence(NamedTuple):
    """One failure in one run."""

    rank: int
    """This is the failure's position among those of its run. The worst has rank 0."""
    identity: Identity
    run: Entry


def distinct(entries: Iterable[Entry]) -> list[Distinct]:
    """Return the distinct failures of these runs."""
    occurrences = [
        _Occurrence(rank, identity, run) for run in entries for rank, identity in enumerate(run.failures)
    ]
    occurrences.sort(key=lambda occurrence: occurrence.rank)
    linked = _linked_anomalies(occurrence.identity for occurrence in occurrences)
    failures: list[Distinct] = []
    for _, identity, run in occurrences:
        same = _find_same(failures, identity, linked)
        if same is None:
            failures.append(Distinct([identity], [run]))
        else:
            same.forms.append(identity)
            same.runs.append(run)
    return failures


def _find_same(failures: list[Distinct], identity: Identity, linked: list[set[str]]) -> Distinct | None:
    """Return the first of ``failures`` of which ``identity`` is another form, if any."""
    for failure in failures:
        if failure.identity.matches(identity) or _are_linked(failure.identity, identity, linked):
            return failure
    return None


def _anomaly_types(identity: Identity) -> set[str]:
    """Return the anomalies that a failure's own checker reported.

    They lack the checker's name, because several checkers report the same anomalies.
    """
    checker, _, _ = identity.sign.partition(":")
    prefix = f"{checker}:"
    return {signature.removeprefix(prefix) for signature in identity.signs if signature.startswith(prefix)}


def _linked_anomalies(failures: Iterable[Identity]) -> list[set[str]]:
    """Divide the anomalies of isolation into groups. Those that came together in some run are in one group."""
    groups: list[set[str]] = []
    for failure in failures:
        if not failure.of_transactions:
            continue
        types = _anomaly_types(failure)
        overlapping = [group for group in groups if group & types]
        groups = [group for group in groups if not group & types]
        groups.append(types.union(*overlapping))
    return groups


def _are_linked(first: Identity, second: Identity, groups: Iterable[set[str]]) -> bool:
    """Return whether both are failures of isolation, and all their anomalies are in one of the ``groups``."""
    if not (first.of_transactions and second.of_transactions):
        return False
    types = _anomaly_types(first) | _anomaly_types(second)
    return any(types <= group for group in groups)
