"""What the runs of a campaign or a hunt checked, tolerated and achieved, for each workload."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence

import msgspec

from checkers import scope
from checkers.result import NOT_CHECKED, SHORT_FAULTS, Result, Tolerated


class CheckedScope(msgspec.Struct, omit_defaults=True):
    """What the checkers of one run covered. ``held`` and ``tolerated`` are by checker (checkers/scope.py)."""

    held: dict[str, str] = {}
    tolerated: dict[str, list[Tolerated]] = {}
    checked: list[str] = []
    not_checked: list[str] = []
    short_faults: bool = False
    """whether all faults were too short to test service during them"""
    long_fault: bool = False
    """whether some fault was long enough for that. Neither holds if no fault left a quorum"""

    @classmethod
    def of(cls, results: Sequence[Result]) -> CheckedScope:
        """Collect the scope of a run from its results."""
        return cls(
            scope.held(results),
            {result.checker: result.tolerated for result in results if result.tolerated},
            [result.checker for result in results if result.reason != NOT_CHECKED],
            [result.checker for result in results if result.reason == NOT_CHECKED],
            any(result.reason == SHORT_FAULTS for result in results),
            any(map(_had_long_fault, results)),
        )


def _had_long_fault(result: Result) -> bool:
    longest_ms = result.coverage.get("longest_with_quorum_ms") if result.checker == "progress" else None
    return bool(longest_ms) and result.reason != SHORT_FAULTS


class ToleratedTotal(msgspec.Struct):
    """One kind of tolerated thing, with its count over ``runs`` runs."""

    checker: str
    tolerated: Tolerated
    runs: int = 1


class WorkloadTotals(msgspec.Struct, kw_only=True):
    """Totals over the runs of one workload. ``guarantees`` are those that held in at least one valid run."""

    runs: int = 0
    operations: int = 0
    ok: int = 0
    guarantees: list[str] = []
    tolerated: list[ToleratedTotal] = []
    checked: list[str] = []
    not_checked: list[str] = []

    @classmethod
    def of_run(cls, operations: int, ok: int, covered: CheckedScope, *, is_valid: bool) -> WorkloadTotals:
        """Return the totals of a single run."""
        return cls(
            runs=1,
            operations=operations,
            ok=ok,
            guarantees=list(covered.held.values()) if is_valid else [],
            tolerated=[ToleratedTotal(name, one) for name, some in covered.tolerated.items() for one in some],
            checked=covered.checked,
            not_checked=covered.not_checked,
        )

    def add(self, other: WorkloadTotals) -> None:
        """Add the totals of further runs."""
        self.runs += other.runs
        self.operations += other.operations
        self.ok += other.ok
        self.guarantees = list(dict.fromkeys((*self.guarantees, *other.guarantees)))
        self.checked = list(dict.fromkeys((*self.checked, *other.checked)))
        self.not_checked = list(dict.fromkeys((*self.not_checked, *other.not_checked)))
        kinds = {(one.checker, one.tolerated.type): one for one in self.tolerated}
        for one in other.tolerated:
            kind = (one.checker, one.tolerated.type)
            kinds[kind] = _sum(kinds[kind], one) if kind in kinds else one
        self.tolerated = list(kinds.values())

    @property
    def never_checked(self) -> list[str]:
        """The checkers that found nothing to check in any of the runs."""
        return [name for name in self.not_checked if name not in self.checked]


def _sum(first: ToleratedTotal, second: ToleratedTotal) -> ToleratedTotal:
    both = msgspec.structs.replace(first.tolerated, count=first.tolerated.count + second.tolerated.count)
    return ToleratedTotal(first.checker, both, first.runs + second.runs)


def add_totals(into: dict[str, WorkloadTotals], totals: Mapping[str, WorkloadTotals]) -> None:
    """Add totals to those of the same workloads, without sharing any object that later changes."""
    for workload, more in totals.items():
        into.setdefault(workload, WorkloadTotals()).add(more)


def overall(totals: Mapping[str, WorkloadTotals]) -> WorkloadTotals:
    """Return the totals of all workloads together."""
    total = WorkloadTotals()
    for one in totals.values():
        total.add(one)
    return total


def workload_lines(totals: Mapping[str, WorkloadTotals]) -> Iterator[str]:
    """Yield the successful operations of each workload, and each guarantee with the workloads in which it held."""
    counts = [f"{name} {one.ok:,} of {one.operations:,}" for name, one in totals.items() if one.operations]
    if counts:
        yield f"successful operations: {', '.join(counts)}"
    for guarantee in overall(totals).guarantees:
        names = (name for name, one in totals.items() if guarantee in one.guarantees)
        yield f"Guarantee in valid runs of {', '.join(names)}: {guarantee}"
