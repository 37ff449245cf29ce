"""``splitbrain mutate``: lists the mistakes in a protocol that a hunt would not notice."""

from __future__ import annotations

import math
import os
import secrets
from pathlib import Path
from typing import Annotated

import typer

from harness.cli.common import AllRunsOption, JobsOption, say
from harness.cli.project_flags import in_project
from harness.errors import VERDICT_CODES, UsageError
lazy from harness.gating.simulated.mutation import survey
lazy from harness.gating.simulated.mutation.advice import advice
lazy from harness.gating.simulated.mutation.outcomes import MutantState, tally
lazy from harness.planning.fields import resolve_base
lazy from harness.planning.flags import parse_pairs
lazy from harness.planning.options import warn_of_unused
lazy from harness.planning.promises import with_fitting_workload


def register(app: typer.Typer) -> None:
    app.command("mutate")(in_project("mutate", mutate))


def mutate(
    system: Annotated[str | None, typer.Option(help="A protocol's file or name.", metavar="NAME")] = None,
    sample: Annotated[
        int, typer.Option(min=1, help="How many mutants to choose at random.", metavar="N")
    ] = 100,
    function: Annotated[
        list[str] | None,
        typer.Option(
            help="Mutate only this function or class; `*` matches anything; repeatable.", metavar="NAME"
        ),
    ] = None,
    cpu_seconds: Annotated[
        float, typer.Option(min=0.01, help="CPU time for each mutant.", metavar="N")
    ] = 10.0,
    short_runs: Annotated[
        int,
        typer.Option(
            min=1,
            max=10**7,
            help="Runs of the unmutated protocol, to find those that reach each mutant.",
            metavar="N",
        ),
    ] = 1000,
    seed: Annotated[
        int | None,
        typer.Option(
            min=0, max=1 << 62, help="Seed of the sample and the runs (default: random).", metavar="N"
        ),
    ] = None,
    options: AllRunsOption = None,
    jobs: JobsOption = None,
) -> int:
    """Hunt a sample of mutants, and list the survivors. These are no failure, because many do no harm."""
    if system is None:
        raise UsageError("mutate: expected a protocol, as in --system protocol.py")
    if not math.isfinite(cpu_seconds):
        raise UsageError(f"mutate: --cpu-seconds: expected a finite number, got {cpu_seconds}")
    parsed = parse_pairs(options or [], "mutate: --option")
    spec, sut = resolve_base({"system": system, "options": parsed, "name": Path(system).stem}, "mutate")
    if not sut.can_simulate:
        raise UsageError(
            f"mutate: --system: {system} is no protocol that can be simulated (docs/your-protocol.md)"
        )
    spec = with_fitting_workload(spec, (), sut)
    warn_of_unused([spec])
    seed = secrets.randbelow(1 << 32) if seed is None else seed
    mutants = survey.shuffled(spec, function or [], seed)
    say(f"chose {min(sample, len(mutants)):,} of {len(mutants):,} mutants with --seed {seed}")
    seeds = range(seed, seed + short_runs)
    outcomes = survey.measure(spec, mutants[:sample], seeds, cpu_seconds, jobs or os.cpu_count() or 1, say)
    say("")
    for line in survey.survivors(outcomes):
        say(line)
    if hint := advice(sut, outcomes):
        say(hint)
    say(tally(outcomes.values()))
    is_complete = all(outcome.state != MutantState.NOT_TRIED for outcome in outcomes.values())
    return VERDICT_CODES["valid" if is_complete else "unknown"]
