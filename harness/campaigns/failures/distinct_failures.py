"""Groups the failures of many runs, so that each bug is counted, shrunk and remembered once."""

from __future__ import annotations

from collections.abc import Collection, Iterable
from typing import NamedTuple

from msgspec.structs import replace

from harness.diagnosis.identity import Identity
from harness.executing.entries.journal_entry import Entry


class Distinct(NamedTuple):
    """One failure, and the runs that show it.

    Runs that no weaker promise allows are listed first, and among them those that have no worse failure.
    """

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

    @property
    def is_conditional(self) -> bool:
        """Whether a weaker promise may allow the failure in this run."""
        return self.identity.sign in self.run.conditional


def distinct(entries: Iterable[Entry]) -> list[Distinct]:
    """Return the distinct failures of these runs."""
    occurrences = [
        _Occurrence(rank, identity, run) for run in entries for rank, identity in enumerate(run.failures)
    ]
    occurrences.sort(key=lambda occurrence: occurrence.rank)
    linked = _linked_anomalies(occurrence.identity for occurrence in occurrences)
    groups: list[list[_Occurrence]] = []
    for occurrence in occurrences:
        same = _find_same(groups, occurrence.identity, linked)
        if same is None:
            groups.append([occurrence])
        else:
            same.append(occurrence)
    for group in groups:
        group.sort(key=lambda occurrence: occurrence.is_conditional)
    return [Distinct([one.identity for one in group], [one.run for one in group]) for group in groups]


def first_unseen(run: Entry, seen: Collection[Identity]) -> Identity | None:
    """Return the worst failure of ``run`` that is none of those already ``seen``."""
    return next((one for one in run.failures if not any(map(one.matches, seen))), None)


def is_example(run: Entry, others: Iterable[Entry]) -> bool:
    """Return whether ``run`` is the example of a failure, in a campaign that also has the ``others``."""
    if not run.failures:
        return False
    runs = sorted((*others, run), key=lambda entry: entry.number)
    return any(failure.runs[0] is run for failure in distinct(runs))


def _find_same(
    groups: list[list[_Occurrence]], identity: Identity, linked: list[set[str]]
) -> list[_Occurrence] | None:
    """Return the first of the ``groups`` of whose failure ``identity`` is another form, if any."""
    for group in groups:
        first = group[0].identity
        if first.matches(identity) or _are_linked(first, identity, linked):
            return group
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
