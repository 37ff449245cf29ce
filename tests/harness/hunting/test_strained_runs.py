"""The short runs with large values on slow links."""

from __future__ import annotations

import pytest

from checkers.liveness.quorums import allowance_s
from harness.diagnosis.severity import signatures
from harness.hunting.recipes.recipe import Draft, Recipe, generate
from harness.hunting.recipes.simulated.recipe_chances import RECIPES
from harness.hunting.recipes.simulated.short_runs import usual_short_run
from harness.hunting.search_space.space import never_generated, search_space
from harness.inspecting.inspection import activities
from harness.planning.plan import make_plan
from harness.planning.random_streams import Streams
from harness.planning.spec import RunSpec
from harness.running.run import Recording, execute
from nodes.bft.transfers import LARGE_BYTES, SLOWDOWN_MAX, Transfers
from tests.sample_size import sized

STRAINED = [recipe for recipe in RECIPES if recipe.name == "large-values"]
OTHER = Recipe("other", lambda draft, _: draft.space.base)
"""takes the remaining seeds without the cost of generating their runs"""


def strained_run(space, seed):
    run = generate([*STRAINED, OTHER], Draft(space, Streams(seed), usual_short_run))
    return None if run.recipe == OTHER.name else run.spec


def strained(system, count):
    space = search_space(RunSpec(system=system))
    found = (spec for seed in range(100_000) if (spec := strained_run(space, seed)))
    return [next(found) for _ in range(count)]


def recorded(spec):
    recording = Recording(make_plan(spec), None)
    recording.make(None)
    return recording


@pytest.mark.nightly
@pytest.mark.parametrize("system", ["raft", "fleet", "bft", "fleet-bft"])
def test_a_protocol_serves_large_values_on_slow_links(system):
    for spec in strained(system, sized(1, 40)):
        assert not [*signatures(recorded(spec).results())], spec.seed


def test_the_allowance_outlasts_tendermints_wait_for_a_large_batch_that_never_comes():
    for spec in strained("bft", 30):
        ticks = Transfers(1, 1).ticks(5 * spec.options["value_bytes"], round_=1)
        assert (
            1000 * allowance_s(spec.recovery_s, simulated=True) > ticks * spec.options["config"]["status_ms"]
        )


def test_no_link_is_slower_than_tendermints_timeouts_allow_for():
    space = search_space(RunSpec(system="bft"))
    always = [recipe._replace(share_ppm=1_000_000) for recipe in RECIPES if recipe.name == "large-values"]
    slowest = 4278905890
    for seed in (slowest, *range(300)):
        spec = generate(always, Draft(space, Streams(seed), usual_short_run)).spec
        size, bytes_s = spec.options["value_bytes"], spec.options["link_bytes_s"]
        allowed_ms = size // LARGE_BYTES * SLOWDOWN_MAX * spec.options["config"]["status_ms"]
        assert 1000 * size / bytes_s < allowed_ms, spec.seed


def test_a_write_takes_the_transfer_of_its_value_and_the_history_has_the_small_one():
    options = {"value_bytes": 10_000, "link_bytes_s": 200_000, "workload": {"keys": 1}}
    history = recorded(RunSpec(nodes=3, seed=1, rate=3, time_limit=5, nemesis=[], options=options)).history
    began, written = {}, set()
    for op in history:
        if op.type == "invoke":
            began[op.process] = op.time
        elif op.type == "ok" and op.f in ("write", "cas"):
            assert op.time - began[op.process] >= 50_000_000
            written.add(op.value if op.f == "write" else op.value[1])
    read = {op.value for op in history if (op.type, op.f) == ("ok", "read")} - {None}
    assert read
    assert read <= written


def test_the_hunt_says_that_synchronized_clocks_never_drift():
    space = search_space(RunSpec(system="fleet-bft"))
    assert any("clock:drift" in one.names for one in never_generated(space))


def test_other_systems_get_no_such_run():
    space = search_space(RunSpec(system="gossip"))
    assert not any(strained_run(space, seed) for seed in range(300))


@pytest.mark.nightly
def test_the_messages_of_a_run_on_slow_links_can_be_replayed(tmp_path):
    options = {"value_bytes": 10_000, "link_bytes_s": 200_000}
    spec = RunSpec(nodes=3, seed=1, rate=3, time_limit=1, nemesis=[], options=options)
    execute(spec, tmp_path, report=False)
    assert any(activity.type == "append" for activity in activities(tmp_path))
