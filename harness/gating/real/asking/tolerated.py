"""Chooses which of the things that real runs tolerated a reviewer must read. The report has them all."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence

from checkers.liveness.repairs import CRASH
from checkers.result import Tolerated
from harness.comparing.significance import fisher
from harness.gating.real.executing.runs import RealRun
from splitbrain_io.english import count

WEAKENING = (CRASH, "dropped-output")
"""A crash that no fault explains may be a defect, and a dropped line may have been a wrong reply."""
LEVEL = 0.11
"""the level of Fisher's test, which three runs against none reach"""


def notable(of_change: Sequence[RealRun], pairs: Sequence[tuple[RealRun, RealRun]]) -> Iterator[str]:
    """Yield a line for each thing that weakens the verdict, or that the change had more often than the base.

    Only ``pairs`` of the base and the change with the same schedule can be compared.
    """
    examples = {one.type: one for run in reversed(of_change) for one in _tolerated(run)}
    for kind, example in examples.items():
        base, change = (_runs_with(kind, (pair[side] for pair in pairs)) for side in (0, 1))
        what = f"tolerated: {example.what}" + (f" ({example.example})" if example.example else "")
        if change > base and fisher(base, change, (len(pairs), len(pairs))) <= LEVEL:
            yield f"{what}, in {change} of {count(len(pairs), 'run')} of the change and in {base} of the base"
        elif kind in WEAKENING:
            yield f"{what}, in {count(_runs_with(kind, of_change), 'run')}"


def paired(runs: Iterable[RealRun]) -> list[tuple[RealRun, RealRun]]:
    """Pair the valid runs of the base and of the change that ran side by side, by names such as ``004-base-2``."""
    named = {run.directory.name: run for run in runs if run.entry and run.is_valid}
    twins = ((run, name.replace("-base", "-change")) for name, run in named.items() if "-base" in name)
    return [(run, named[twin]) for run, twin in twins if twin in named]


def _tolerated(run: RealRun) -> list[Tolerated]:
    return [one for some in run.entry.scope.tolerated.values() for one in some] if run.entry else []


def _runs_with(kind: str, runs: Iterable[RealRun]) -> int:
    return sum(any(one.type == kind for one in _tolerated(run)) for run in runs)
