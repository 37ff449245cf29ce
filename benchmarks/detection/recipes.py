"""Each recipe's CPU time and finds, over all planted bugs.

    python -m benchmarks.detection.recipes [SYSTEM ...] [--seconds 10] [--seed 1] [--only BUG ...] [--jobs N]

Each bug gets ``--seconds`` of CPU time, which long and short runs share as in a hunt. The search goes on after a
failure, so that every recipe has its chance. No run writes files, and preparation is not counted. The systems are the
built-in protocols and those in ``benchmarks/protocols/`` and ``examples/`` by default.

*Bugs* counts those that a recipe found, *first* those that it found before any other, and *only* those that no other
found. Only the gate makes focused runs.
"""

from __future__ import annotations

import argparse
import time
from collections import Counter, defaultdict
from collections.abc import Iterator
from concurrent.futures import ProcessPoolExecutor
from contextlib import suppress
from itertools import count
from pathlib import Path

from benchmarks.earlier import ROOT
from harness.diagnosis.severity import signatures
from harness.executing.time_and_memory_limits import SpentError, within
from harness.hunting.preparing.preparation import prepare
from harness.hunting.recipes import long_runs
from harness.hunting.recipes.rare_behaviours import Corpus
from harness.hunting.recipes.simulated import recipe_chances
from harness.hunting.scheduling.simulated_scheduler import LONG_SHARE
from harness.hunting.search_space.space import SearchSpace
from harness.hunting.simulating.execute_short_runs import LIMITS, batch
from harness.planning.plan import make_plan
from harness.planning.spec import RunSpec
from harness.planning.system_registry import under_test
from harness.running.run import Recording
from nodes.systems import SYSTEMS

Totals = dict[str, Counter[str]]
"""recipe -> column -> value"""
FIRST_BATCH_S = 3
"""about how long a hunt makes only short runs"""
COUNTS = ("runs", "failed", "bugs", "first", "only")


def short_runs(space: SearchSpace, first: int) -> Iterator[tuple[str, bool, float]]:
    """Execute a series of short runs. Yield each one's recipe, whether it failed, and its CPU time."""
    corpus = Corpus()
    for seed in count(first):
        made = batch(space, range(seed, seed + 1), corpus)
        [recipe] = made.totals.recipes
        if any(not failures for _, failures in made.failed):
            print(f"the harness failed in a {recipe} run of {space.base.bug}, seed {seed}", flush=True)
        yield recipe, made.totals.invalid > 0, made.totals.cpu_s


def execute_long_runs(space: SearchSpace, first: int) -> Iterator[tuple[str, bool, float]]:
    """The same for long runs."""
    for seed in count(first):
        began = time.process_time()
        run = long_runs.long_run(space, seed)
        failed = False
        with suppress(SpentError), within(LIMITS):
            recording = Recording(make_plan(run.spec), None)
            recording.make(None)
            failed = bool(signatures(recording.results()))
        yield run.recipe, failed, time.process_time() - began


def hunt(system: str, bug: str, seconds: float, seed: int) -> Totals:
    space = prepare(RunSpec(system=system, bug=bug)).space
    short, long = short_runs(space, seed), execute_long_runs(space, seed)
    spent_s = {short: 0.0, long: 0.0}
    totals: Totals = defaultdict(Counter)
    finders: list[str] = []
    while (total_s := sum(spent_s.values())) < seconds:
        runs = long if total_s > FIRST_BATCH_S and spent_s[long] <= LONG_SHARE * total_s else short
        recipe, failed, cpu_s = next(runs)
        spent_s[runs] += cpu_s
        totals[recipe].update(runs=1, failed=int(failed), cpu_s=cpu_s)
        if failed and recipe not in finders:
            finders.append(recipe)
    for recipe in finders:
        totals[recipe].update(bugs=1, first=int(recipe == finders[0]), only=int(len(finders) == 1))
    print(f"{Path(system).stem:<18} {bug:<38} {', '.join(finders) or '-'}", flush=True)
    return totals


def main() -> None:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("systems", nargs="*", metavar="SYSTEM")
    parser.add_argument("--seconds", type=float, default=10)
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--only", nargs="+", metavar="BUG")
    parser.add_argument("--jobs", type=int)
    given = parser.parse_args()
    files = sorted([*ROOT.glob("benchmarks/protocols/*.py"), *ROOT.glob("examples/*.py")])
    systems = given.systems or [
        *SYSTEMS,
        *(str(file) for file in files if "regressions(" in file.read_text()),
    ]
    totals: Totals = {recipe.name: Counter() for recipe in (*long_runs.RECIPES, *recipe_chances.RECIPES)}
    with ProcessPoolExecutor(given.jobs) as pool:
        hunts = [
            pool.submit(hunt, system, bug, given.seconds, given.seed)
            for system in systems
            for bug in under_test(RunSpec(system=system)).bugs
            if not given.only or bug in given.only
        ]
        for one in hunts:
            for recipe, row in one.result().items():
                totals[recipe].update(row)
    print(f"\n{'recipe':<16}{'CPU s':>8}", *(f"{column:>7}" for column in COUNTS))
    for recipe, row in totals.items():
        print(f"{recipe:<16}{row['cpu_s']:8.1f}", *(f"{row[column]:7,}" for column in COUNTS))
    print(f"{sum(row['first'] for row in totals.values())} of {len(hunts)} bugs found")


if __name__ == "__main__":
    main()
