"""Chooses the tolerated events of real runs that a reviewer must read about. The report lists all of them."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence

from checkers.result import Tolerated
from harness.comparing.significance import fisher
from harness.gating.real.executing.runs import RealRun
from splitbrain_io.english import count

WEAKENING = ("dropped-output",)
"""These events weaken a verdict. A dropped line may be a wrong reply."""
LEVEL = 0.11
"""Fisher's test has this significance level, which three runs against none reach."""


def notable(of_change: Sequence[RealRun], pairs: Sequence[tuple[RealRun, RealRun]]) -> Iterator[str]:
    """Yield a line for each kind of event that weakens the verdict, or that the change had more often than the base.

    Only ``pairs`` of the base and the change with the same schedule can be compared.
    """
    examples = {}
    for run in reversed(of_change):  # An earlier run's example replaces that of a later run.
        for event in _tolerated_events(run):
            examples[event.type] = event
    for kind, event in examples.items():
        in_base = _count_runs_with(kind, (base for base, _ in pairs))
        in_change = _count_runs_with(kind, (change for _, change in pairs))
        what = f"tolerated: {event.what}"
        if event.example:
            what += f" ({event.example})"
        is_more_frequent = (
            in_change > in_base and fisher(in_base, in_change, (len(pairs), len(pairs))) <= LEVEL
        )
        if is_more_frequent:
            runs = count(len(pairs), "run")
            yield f"{what}, in {in_change} of {runs} of the change and in {in_base} of the base"
        elif kind in WEAKENING:
            runs = count(_count_runs_with(kind, of_change), "run")
            yield f"{what}, in {runs}"


def paired(runs: Iterable[RealRun]) -> list[tuple[RealRun, RealRun]]:
    """Pair the valid runs of the base and of the change that ran side by side, by names such as ``004-base-2``."""
    valid_runs = {run.directory.name: run for run in runs if run.entry and run.is_valid}
    pairs = []
    for name, run in valid_runs.items():
        twin_name = name.replace("-base", "-change")
        if "-base" in name and twin_name in valid_runs:
            pairs.append((run, valid_runs[twin_name]))
    return pairs


def _tolerated_events(run: RealRun) -> list[Tolerated]:
    if not run.entry:
        return []
    return [event for events in run.entry.scope.tolerated.values() for event in events]


def _count_runs_with(kind: str, runs: Iterable[RealRun]) -> int:
    return sum(1 for run in runs if any(event.type == kind for event in _tolerated_events(run)))
