"""No recipe or cost scenario is added without a stored bug that needs it (benchmarks/detection/needed/)."""

import pytest
import yaml

from benchmarks.detection.needed.experiments import kind_of, needs_recipe
from benchmarks.earlier import ROOT
from harness.gating.resources.long_runs import ABSENCE, BOUNDED, GROWING
from harness.gating.resources.troubles import TROUBLES
from harness.gating.scenarios import SCENARIOS
from harness.hunting import generate_long_run, short_recipes
from harness.planning.spec import RunSpec


def test_every_recipe_and_scenario_is_listed_once():
    parts = yaml.safe_load((ROOT / "benchmarks/detection/needed/cases.yaml").read_text())
    recipes = [recipe.name for recipe in (*short_recipes.RECIPES, *generate_long_run.RECIPES)]
    scenarios = {*SCENARIOS, GROWING, BOUNDED, ABSENCE, *map(kind_of, TROUBLES)}
    assert sorted(name for part in parts.values() for name in part) == sorted([*recipes, *scenarios])


@pytest.mark.nightly
def test_a_bug_that_every_recipe_finds_justifies_none():
    assert not needs_recipe("long-tail", RunSpec(bug="acknowledges-before-sync"), str(ROOT))
