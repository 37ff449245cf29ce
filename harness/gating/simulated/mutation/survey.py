"""Measures a sample of a whole protocol's mutants, for ``splitbrain mutate``."""

from __future__ import annotations

import os
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from fnmatch import fnmatchcase
from functools import partial
from itertools import groupby

from harness.campaigns.output.time_left import SHOWN_FROM_S, left_text
from harness.campaigns.results.hunt_coverage import ShortRuns
from harness.errors import HarnessError, UsageError
from harness.executing.executor import Executor
from harness.executing.jobs import Batch, JobError
from harness.gating.simulated.mutation.operators import Mutant
from harness.gating.simulated.mutation.outcomes import MutantResult, MutantState
from harness.gating.simulated.mutation.scheduling import MutantHunts
from harness.gating.simulated.mutation.selection import of_protocol
from harness.hunting.preparing.preparation import prepare
from harness.hunting.recipes.rare_behaviours import Corpus
from harness.hunting.search_space.space import SearchSpace
from harness.hunting.simulating.execute_short_runs import ABORTED, batch
from harness.planning.random_streams import Streams
from harness.planning.spec import RunSpec
from harness.sim.probes import probing
from splitbrain_io.english import count

SERIES = 250
"""short runs of the unmutated protocol in one job for a worker"""


def shuffled(spec: RunSpec, patterns: Sequence[str], seed: int) -> list[Mutant]:
    """Return the mutants of the functions that match a pattern, or of all, in random order. Raises UsageError."""
    mutants = of_protocol(spec)
    if not mutants:
        raise UsageError(f"mutate: --system: {spec.system} has no code to mutate outside installed packages")
    for pattern in patterns:
        if not any(_matches(mutant, pattern) for mutant in mutants):
            example = mutants[0].function
            raise UsageError(
                f"mutate: --function: no mutant is in {pattern!r}; expected a name such as {example}"
            )
    chosen = [one for one in mutants if any(_matches(one, pattern) for pattern in patterns or ["*"])]
    return Streams(seed).stream("mutants").shuffle(chosen)


def _matches(mutant: Mutant, pattern: str) -> bool:
    name = mutant.function
    return any(fnmatchcase(part, pattern) for part in (name, *name.split(".")))


def measure(
    spec: RunSpec,
    mutants: Sequence[Mutant],
    seeds: range,
    cpu_s: float,
    jobs: int,
    say: Callable[[str], None],
) -> dict[Mutant, MutantResult]:
    """Run the unmutated protocol once for each seed, and then hunt each mutant for ``cpu_s``. Raises UsageError."""
    space = prepare(spec).space
    say(f"looking for runs that reach the mutants, among {len(seeds):,} of the unmutated protocol")
    with probing([], [mutant.trigger for mutant in mutants]) as probes:
        short = _unmutated_runs(space, seeds, jobs)
        sightings = probes.triggers.sightings()
    if not short.valid:
        raise UsageError("mutate: no run of the unmutated protocol was valid; `splitbrain hunt` shows why")

    began = time.monotonic()
    hunted = sum(sightings[mutant.trigger].is_met for mutant in mutants)
    done: list[Mutant] = []

    def show(mutant: Mutant, outcome: MutantResult) -> None:
        done.append(mutant)
        left_s = (time.monotonic() - began) * (hunted - len(done)) / len(done)
        left = f"; about {left_text(left_s)}" if left_s >= SHOWN_FROM_S else ""
        say(f"  {mutant.function}, line {mutant.line}: {outcome.text}{left}")

    hunts = MutantHunts(space, short, set(short.failures), sightings, seeds[0], cpu_s, on_outcome=show)
    outcomes = hunts.run(mutants, jobs)
    if failures := sorted({*short.failures, *hunts.unmutated_failures}):
        say(f"warning: the unmutated protocol fails too, so these do not count: {', '.join(failures)}")
    return outcomes


def _unmutated_runs(space: SearchSpace, seeds: range, jobs: int) -> ShortRuns:
    """Return the totals of one short run for each seed. They are added in order, so timing cannot change them."""
    series = {str(seeds[start]): seeds[start : start + SERIES] for start in range(0, len(seeds), SERIES)}
    batches = (Batch(name, partial(_series, space, part), space.base) for name, part in series.items())
    ended = {}
    with Executor(jobs, is_isolated=True) as executor:
        for job, totals, *_ in executor.results(partial(next, batches, None)):
            if isinstance(totals, JobError):
                raise HarnessError(f"mutate: {totals.message}")
            if reason := totals.unknowns.get(ABORTED):
                raise UsageError(
                    f"mutate: the unmutated protocol may hang (seed {reason.seed}: {reason.why})"
                )
            ended[job.name] = totals
    short = ShortRuns()
    for name in series:
        short.add(ended[name])
    return short


def _series(space: SearchSpace, seeds: range) -> ShortRuns:
    totals, corpus = ShortRuns(), Corpus()
    for seed in seeds:
        totals.add(batch(space, range(seed, seed + 1), corpus).totals)
        if ABORTED in totals.unknowns:
            break
    return totals


def survivors(outcomes: Mapping[Mutant, MutantResult]) -> Iterator[str]:
    """Yield the lines that list, by function, the mutants that were not noticed."""
    ordered = sorted(outcomes)
    for (file, function), group in groupby(ordered, lambda one: (one.trigger.file, one.function)):
        mutants = list(group)
        left = [mutant for mutant in mutants if outcomes[mutant].state != MutantState.NOTICED]
        if left:
            noticed = f"noticed {len(mutants) - len(left)} of {count(len(mutants), 'mutant')}"
            yield f"{function} ({os.path.relpath(file)}): {noticed}"
        for mutant in left:
            yield f"  line {mutant.line}: {mutant.description}"
            yield f"    {outcomes[mutant].text}"
