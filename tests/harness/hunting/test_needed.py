"""No recipe or cost scenario is added without a stored bug that needs it (benchmarks/detection/needed/)."""

import pytest
import yaml

from benchmarks.detection.needed.experiments import kind_of, needs_recipe
from benchmarks.earlier import ROOT
from harness.gating.simulated.costs.long_scenarios import ABSENCE, BOUNDED, GROWING
from harness.gating.simulated.measuring.scenarios import SCENARIOS
from harness.gating.simulated.measuring.stress_faults import STRESS_FAULTS
from harness.hunting.recipes import long_runs
from harness.hunting.recipes.simulated import recipe_chances
from harness.planning.spec import RunSpec


def test_every_recipe_and_scenario_is_listed_once():
    parts = yaml.safe_load((ROOT / "benchmarks/detection/needed/cases.yaml").read_text())
    recipes = [recipe.name for recipe in (*recipe_chances.RECIPES, *long_runs.RECIPES)]
    scenarios = {*SCENARIOS, GROWING, BOUNDED, ABSENCE, *map(kind_of, STRESS_FAULTS)}
    assert sorted(name for part in parts.values() for name in part) == sorted([*recipes, *scenarios])


@pytest.mark.nightly
def test_a_bug_that_every_recipe_finds_justifies_none():
    assert not needs_recipe("long-tail", RunSpec(bug="acknowledges-before-sync"), str(ROOT))
