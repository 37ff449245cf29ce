"""How a hunt chooses among its recipes, and what it records of them."""

import pickle
from collections import Counter

import pytest
from msgspec.structs import replace

from harness.campaigns.runner import read_state
from harness.executing.capacity import saturates
from harness.hunting.display import HuntProgress
from harness.hunting.preparing.preparation import Prepared
from harness.hunting.recipes.long_runs import long_run
from harness.hunting.recipes.recipe import Draft, Recipe, generate
from harness.hunting.recipes.simulated.recipe_chances import RECIPES
from harness.hunting.recipes.simulated.short_runs import usual_short_run
from harness.hunting.scheduling.real_scheduler import RealScheduler
from harness.hunting.scheduling.scheduler import Bounds, Goal
from harness.hunting.search_space.space import SearchSpace, search_space
from harness.planning.random_streams import Streams
from harness.planning.spec import RunSpec
from splitbrain_io.console import console
from tests.harness.campaigns.fakes import install

SLOW = Recipe("slow", lambda draft, _: replace(draft.usual, rate=1.0), 500_000, sets=("rate",))


@pytest.fixture(scope="module")
def space():
    return search_space(RunSpec(system="bft", op_timeout=7.0), ["register"])


def runs(space, *added):
    return [generate((*added, *RECIPES), Draft(space, Streams(seed), usual_short_run)) for seed in range(60)]


def test_a_new_recipe_takes_its_share_and_leaves_the_other_seeds_their_runs(space):
    changed = Counter(
        new.recipe for old, new in zip(runs(space), runs(space, SLOW), strict=True) if old != new
    )
    assert changed == {"slow": pytest.approx(30, abs=10)}


def test_a_recipe_that_does_not_fit_is_skipped(space):
    usual = runs(space)
    assert all(run.recipe != "slow" for run in runs(replace(space, stated={"rate"}), SLOW))
    assert runs(space, SLOW._replace(applies=lambda _: False)) == usual
    assert runs(space, SLOW._replace(build=lambda *_: None)) == usual


def test_every_recipe_keeps_a_stated_timeout(space):
    space = replace(space, stated={"op_timeout"})
    assert {
        run.spec.op_timeout for run in [*runs(space), *(long_run(space, seed) for seed in range(60))]
    } == {7.0}


@pytest.mark.parametrize("may_saturate", [True, False])
def test_runs_that_saturate_wait_until_the_goal_allows_them(may_saturate):
    space = SearchSpace(RunSpec(env="process", recovery_s=1.0), ["register"], {"kill": ["kill:all"]})
    goal, progress = Goal(may_saturate=lambda: may_saturate), HuntProgress(space, console(), 600)
    scheduler = RealScheduler(Prepared(space), 1, Bounds(600), progress, goal)
    assert any(saturates(scheduler.next([]).spec) for _ in range(4)) == may_saturate


def test_a_worker_resolves_the_system_itself(space):
    assert space.system.name == pickle.loads(pickle.dumps(space)).system.name


@pytest.mark.usefixtures("no_code_coverage")
def test_every_run_records_its_recipe(call, monkeypatch, tmp_path):
    install(monkeypatch, lambda _: "valid")
    call("hunt", "--runs", "2", "--short-runs", "4", "--seed", "1", "--jobs", "1", "--store", str(tmp_path))
    state = read_state(tmp_path / "latest")
    assert [run.recipe for run in state.runs] == ["faults", "faults"]
    assert sum(state.tried.short.recipes.values()) == 4
