"""Looks for one bug with and without a recipe or cost scenario. Exits with 0 if that is needed.

python -m benchmarks.detection.needed.experiments NAME SYSTEM BUG BASE
"""

from __future__ import annotations

import sys
import tempfile
import time
from collections.abc import Callable, Iterator, Sequence
from itertools import islice
from pathlib import Path
from typing import Any
from unittest.mock import patch

from msgspec.structs import replace

from benchmarks.earlier import ROOT
from harness.gating import unexecuted_statements
from harness.gating.costs.results import WORSE
from harness.gating.simulated.costs import performance
from harness.gating.simulated.costs.paired_runs import CostTrial
from harness.gating.simulated.coverage import guiding_values
from harness.gating.simulated.failures.settings_read_by_change import read_settings
from harness.gating.simulated.inquiry import Inquiry
from harness.gating.simulated.measuring.stress_faults import BACKLOGS, REPEATED
from harness.gating.simulated.mutation import selection
from harness.gating.versions.change import Change
from harness.gating.versions.edits import Edit
from harness.hunting.preparing.preparation import prepare
from harness.hunting.recipes.rare_behaviours import Corpus
from harness.hunting.recipes.recipe import Draft, generate
from harness.hunting.recipes.simulated import recipe_chances
from harness.hunting.recipes.simulated.short_runs import usual_short_run
from harness.hunting.search_space.space import SearchSpace
from harness.hunting.search_space.varied_settings import open_settings
from harness.hunting.simulating import execute_short_runs
from harness.planning.random_settings import drawn_settings
from harness.planning.random_streams import Streams
from harness.planning.spec import RunSpec
from harness.sim.probes import probing

FINDS, FINDS_WITHOUT = 4, 2
"""In the runs that a recipe takes for ``FINDS`` failures, the others must have fewer than ``FINDS_WITHOUT``."""
RUNS_MAX = 3_000
DIRECTED = ("focused", "setting")
"""the recipes that only the hunt of a change uses"""
UNLIMITED_S = 36_000


def edits_since(base: str) -> list[Edit]:
    files = [
        file for name in ("nodes", "fleet", "benchmarks/protocols") for file in (ROOT / name).rglob("*.py")
    ]
    return Change(ROOT, Path(base)).edits(files)


def failing_seeds(space: SearchSpace, runs: int, base: str | None, only: str = "") -> Iterator[int]:
    """Hunt, and begin anew after each failure. ``only`` skips other recipes, once the rates of messages are known."""
    corpus = Corpus()
    for seed in range(1, runs + 1):
        recipe = (
            generate(recipe_chances.RECIPES, Draft(space, Streams(seed), usual_short_run, corpus)).recipe
            if only
            else ""
        )
        if recipe != only and corpus.recoveries:
            continue
        made = execute_short_runs.batch(space, range(seed, seed + 1), corpus, base=base)
        if made.totals.invalid and recipe == only:
            yield seed
            corpus = Corpus()


def needs_recipe(name: str, spec: RunSpec, base: str) -> bool:
    space = prepare(spec).space
    if name == "dense":  # it serves the hunts that have no rounds, such as those with a stated rate
        space = replace(space, stated=frozenset({"rate"}))
    if name not in DIRECTED:
        return finds_more(name, space, None)
    changed = edits_since(base)
    settings = drawn_settings(space.system).intersection(read_settings(changed, open_settings(space)))
    space = replace(space, focused_settings=tuple(sorted(settings)))
    with probing(unexecuted_statements.statements(changed)) as probes:
        of_nodes = selection.of_nodes(spec, changed)
        probes.profile(guiding_values.sites(Change(ROOT, Path(base)), of_nodes, selection.node_files(spec)))
        return finds_more(name, space, base)


def finds_more(name: str, space: SearchSpace, directed_at: str | None) -> bool:
    only = "" if directed_at else name
    found = list(islice(failing_seeds(space, RUNS_MAX, directed_at, only), FINDS))
    if len(found) < FINDS:
        print(f"found only {len(found)} times in {RUNS_MAX} runs")
        return False
    others = [recipe for recipe in recipe_chances.RECIPES if recipe.name != name]
    with patch.object(execute_short_runs, "RECIPES", others):
        without = list(islice(failing_seeds(space, found[-1], directed_at), FINDS_WITHOUT))
    print(f"found in the runs {found}; without it in {without or 'none of as many'}")
    return len(without) < FINDS_WITHOUT


def kind_of(scenario: str) -> str:
    """Return the name under which a scenario needs a case. Those that differ only in their fault share one."""
    if scenario in REPEATED:
        return "repeated fault"
    return "backlog" if scenario in BACKLOGS else scenario


def worse_scenarios(spec: RunSpec, base: str, is_kept: Callable[[str], bool]) -> set[str]:
    """Compare the costs in some scenarios, and return those that show a slowdown."""
    run_pairs = performance._run_pairs  # noqa: SLF001
    kept: list[CostTrial[Any]] = []

    def run_kept(inquiry: Inquiry, trials: Sequence[CostTrial[Any]], after_pair: Callable[[], None]) -> None:
        kept.extend(trial for trial in trials if is_kept(trial.setup.scenario))
        run_pairs(inquiry, kept, after_pair)

    changed = edits_since(base)
    with (
        tempfile.TemporaryDirectory() as directory,
        probing(unexecuted_statements.statements(changed)),
        patch.object(performance, "_run_pairs", run_kept),
    ):
        until = time.monotonic() + UNLIMITED_S
        performance.answer(
            Inquiry(spec, base, 1, 1, Path(directory), until, lambda _: None, changed=changed), {}
        )
    if failed := next((trial for trial in kept if trial.error), None):
        sys.exit(f"{failed.setup}: {failed.error}")
    return {
        trial.setup.scenario for trial in kept for result in trial.results.values() if result.outcome == WORSE
    }


def needs_scenario(name: str, spec: RunSpec, base: str) -> bool:
    if not worse_scenarios(spec, base, lambda scenario: kind_of(scenario) == name):
        print("not found")
        return False
    others = worse_scenarios(spec, base, lambda scenario: kind_of(scenario) != name)
    print(f"also found by {sorted(others)}" if others else "missed without it")
    return not others


def main() -> None:
    name, system, bug, base = sys.argv[1:]
    is_recipe = any(recipe.name == name for recipe in recipe_chances.RECIPES)
    needs = needs_recipe if is_recipe else needs_scenario
    sys.exit(0 if needs(name, RunSpec(system=system, bug=bug or None), base) else 1)


if __name__ == "__main__":
    main()
