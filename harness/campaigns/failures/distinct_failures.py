"""Groups the failures of many runs, so that each bug is counted, shrunk and remembered once."""

from __future__ import annotations

from collections.abc import Iterable
from typing import NamedTuple

from msgspec.structs import replace

from harness.campaigns.results.journal_entry import Entry
from harness.diagnosis.identity import Identity


class Distinct(NamedTuple):
    """A failure, and the runs that show it. If it is the worst failure of some runs, those come first."""

    forms: list[Identity]
    """how each of the runs shows it"""
    runs: list[Entry]

    @property
    def identity(self) -> Identity:
        return self.forms[0]

    @property
    def example(self) -> Entry:
        """The entry of its first run, as if that had no other failure."""
        run = self.runs[0]
        return replace(run, sign=self.identity.sign, identities=[self.identity]) if run.identities else run


def distinct(entries: Iterable[Entry]) -> list[Distinct]:
    """Return the distinct failures of these runs."""
    shown = [(rank, one, run) for run in entries for rank, one in enumerate(run.failures)]
    shown.sort(key=lambda item: item[0])
    linked = _linked_anomalies(one for _, one, _ in shown)
    found: list[Distinct] = []
    for _, identity, run in shown:
        for forms, alike in found:
            if forms[0].matches(identity) or _are_linked(forms[0], identity, linked):
                forms.append(identity)
                alike.append(run)
                break
        else:
            found.append(Distinct([identity], [run]))
    return found


def _types(identity: Identity) -> set[str]:
    """Return the anomalies of a failure's own checker, without its name, as several checkers share them."""
    checker = identity.sign.partition(":")[0] + ":"
    return {signature.removeprefix(checker) for signature in identity.signs if signature.startswith(checker)}


def _linked_anomalies(failures: Iterable[Identity]) -> list[set[str]]:
    """Divide the anomalies of isolation into groups. Those that came together in some run are in one group."""
    groups: list[set[str]] = []
    for types in (_types(one) for one in failures if one.of_transactions):
        joined = types.union(*(group for group in groups if group & types))
        groups = [*(group for group in groups if not group & types), joined]
    return groups


def _are_linked(one: Identity, other: Identity, groups: Iterable[set[str]]) -> bool:
    if not (one.of_transactions and other.of_transactions):
        return False
    return any(group >= _types(one) | _types(other) for group in groups)
