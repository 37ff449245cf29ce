"""Groups the runs of a campaign by their failures."""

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

    identity: Identity
    """This is the failure as the first run showed it."""
    runs: list[Entry]

    @property
    def example(self) -> Entry:
        """The entry of the first run, without that run's other failures."""
        return replace(self.runs[0], sign=self.identity.sign, identities=[self.identity])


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
    """Return the distinct failures of these runs. Those of earlier releases have no id, but only a key."""
    groups: dict[str, list[_Occurrence]] = {}
    for run in entries:
        for rank, identity in enumerate(run.failures):
            groups.setdefault(identity.id or identity.key, []).append(_Occurrence(rank, identity, run))
    for group in groups.values():
        group.sort(key=lambda occurrence: (occurrence.is_conditional, occurrence.rank))
    return [Distinct(group[0].identity, [one.run for one in group]) for group in groups.values()]


def first_unseen(run: Entry, seen: Collection[str]) -> Identity | None:
    """Return the worst failure of ``run`` that is not accepted, and whose id has not been ``seen``."""
    return next((one for one in run.failures if not one.is_accepted and one.id not in seen), None)


def is_example(run: Entry, others: Iterable[Entry]) -> bool:
    """Return whether ``run`` is the example of a failure, in a campaign that also has the ``others``."""
    if not run.failures:
        return False
    runs = sorted((*others, run), key=lambda entry: entry.number)
    return any(failure.runs[0] is run for failure in distinct(runs))
