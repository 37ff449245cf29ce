"""The first pass of a hunt on real clusters, and how the recipes share the time after it."""

from pathlib import Path
from unittest.mock import Mock

import pytest
from msgspec.structs import replace

from harness.campaigns.runner import read_state
from harness.executing.entries.journal_entry import FaultEffects
from harness.executing.executor import Ended
from harness.hunting.recipes.real import first_pass, sweeps
from harness.hunting.recipes.real_hunt_state import PassRun, RealState
from harness.hunting.search_space.space import search_space
from harness.planning.plan import make_plan
from harness.planning.random_streams import Streams
from harness.planning.spec import RunSpec
from tests.harness.campaigns.fakes import install, side_by_side
from tests.harness.hunting.scripted_hunts import BASE, FAULTS, SPACE, client, hunted  # noqa: F401
from tests.text import mentions

WIDE = replace(
    SPACE,
    faults=FAULTS
    | {
        "pause": ["pause:one"],
        "link": ["link:delay"],
        "power-loss": ["power-loss:one", "power-loss:all"],
        "disk": ["disk:full", "disk:failed-sync"],
        "step": [sweeps.KILLS, sweeps.HOLDS],
    },
)


def specs(space):
    return [first_pass.spec_of(space, run, 1) for run in first_pass.fault_runs(space)]


def test_sweeps_follow_a_pass_over_all_fault_types_and_workloads(call, monkeypatch):
    side_by_side(monkeypatch)
    made = install(monkeypatch, lambda _: "valid")
    assert hunted(call, monkeypatch, "--runs=40", "--clusters=1", space=WIDE)[0] == 0
    runs = read_state(Path("store/latest")).runs
    recipes = [run.recipe for run in runs]
    first = recipes.index("pairs")
    assert set(recipes[:first]) == {"load", "first-pass"}
    assert set(recipes[first:]) - {"load"} == {"pairs", "sweep", "holds", "faults"}
    passed = [run for run in runs if run.recipe == "first-pass"]
    assert {name.partition(":")[0] for run in passed for name in run.nemesis} == WIDE.faults.keys() - {"step"}
    assert {run.workload for run in passed} == set(WIDE.workloads)
    swept_s = sum(spec.time_limit for spec in made if sweeps.KILLS in spec.nemesis)
    assert 0.2 < swept_s / sum(spec.time_limit for spec in made[first:]) < 0.55


def test_handovers_follow_the_pass_if_a_minority_may_fail(call, monkeypatch):
    side_by_side(monkeypatch)
    install(monkeypatch, lambda _: "valid")
    space = replace(SPACE, faults={"partition": ["partition:isolated-node"]}, may_lose=1)
    assert hunted(call, monkeypatch, "--runs=15", "--clusters=1", space=space)[0] == 0
    recipes = [run.recipe for run in read_state(Path("store/latest")).runs]
    assert set(recipes[recipes.index("bare-quorums") :]) - {"load"} == {"bare-quorums", "faults"}


@pytest.mark.parametrize("stated", [frozenset(), frozenset({"nodes"})])
def test_runs_of_untried_variants_reach_each_one_and_then_end(stated):
    space = replace(
        search_space(RunSpec(env="process", nodes=3, recovery_s=1.0), ["register"]), stated=stated
    )
    wanted = {variant for name in first_pass.SHARING for variant in space.faults.get(name, ())}
    tried = set()
    for seed in range(2 * len(wanted)):
        if run := first_pass.untried_run(space, tried, Streams(seed).stream("test")):
            spec = make_plan(first_pass.spec_of(space, run, seed)).spec
            assert tried.isdisjoint(first_pass.aimed_variants(space, spec))
            assert wanted <= tried or run.faults[0] not in tried
            tried.update(spec.disturbances(), first_pass.aimed_variants(space, spec))
    assert wanted | {"disk:full at leader", "disk:full at follower"} <= tried
    assert run is None


def test_faults_share_a_run_in_which_crashes_come_first():
    first = specs(WIDE)[0]
    assert (first.workload, first.nodes) == ("g-set", 3)
    assert [fault.family for fault in first.faults] == ["kill", "kill", "partition", "link"]
    assert all(fault.when_ready for fault in first.faults)


def test_a_slow_failover_gets_the_first_run_to_itself():
    [fault] = specs(replace(WIDE, base=replace(BASE, recovery_s=30.0)))[0].faults
    assert fault.family == "partition"
    assert fault.stop_ms - fault.start_ms > 30_000


@pytest.mark.parametrize("base", [BASE, replace(BASE, nodes=1), RunSpec(env="process", recovery_s=1.0)])
def test_every_run_can_be_planned(base):
    space = replace(search_space(base, ["register"]), stated=frozenset({"nodes"}))
    planned = {fault.family for spec in specs(space) for fault in make_plan(spec).schedule.faults}
    assert planned == space.faults.keys() - {"step"}


@pytest.mark.parametrize("time_limit", [1.0, 7.0])
def test_the_pass_keeps_the_users_faults_and_time(time_limit):
    space = search_space(replace(BASE, time_limit=time_limit), ["g-set"], ["kill:all", "pause:n1"])
    runs = specs(replace(space, stated=frozenset({"time_limit"})))
    assert [run.disturbances() for run in runs] == [["kill:all"], ["pause:n1"]]
    assert {run.time_limit for run in runs} == {time_limit}
    assert all(fault.end_ms <= 1000 * time_limit for fault in runs[0].faults)


def test_the_faults_after_a_failure_get_another_run():
    waiting = []
    progress = first_pass.FirstPassProgress(SPACE, waiting)
    progress.begin(0)
    progress.end(
        Mock(number=0, shapes={"kill:all": FaultEffects(1), "kill:leader": FaultEffects(unfired=1)}),
        lambda *_: False,
    )
    assert waiting[0] == PassRun("g-set", ("partition:isolated-leader", "kill:leader"))
    assert progress.tried == 1


def test_a_hunt_says_that_its_pass_is_unfinished(call, monkeypatch):
    side_by_side(monkeypatch)
    install(monkeypatch, lambda _: "valid")
    _, out = hunted(call, monkeypatch, "--minutes=0.01", "--clusters=1")
    assert mentions(out.splitlines()[-2], "unfinished", "--minutes")


def test_a_starved_sweep_is_confirmed_with_the_crashes_that_it_chose(call, monkeypatch):
    played = specs(WIDE)[0].faults[:1]
    monkeypatch.setattr("harness.shrinking.search.Schedule", Mock(load=lambda _: Mock(faults=played)))
    side_by_side(monkeypatch, starved=0.9)
    made = install(monkeypatch, lambda _: "invalid", lambda _: ("progress", "slow-recovery"))
    space = replace(WIDE, nemesis=[sweeps.KILLS])
    monkeypatch.setattr(Ended, "shared", property(lambda ended: not ended.job.is_alone))
    assert hunted(call, monkeypatch, "--runs=1", "--clusters=1", space=space)[0] == 1
    assert [(spec.nemesis, spec.faults) for spec in made] == [([sweeps.KILLS], []), ([], played)]


@pytest.mark.parametrize(("nodes", "stalls"), [(3, 1), (1, 0)])
def test_a_disk_stalls_for_a_whole_failover_if_there_can_be_one(nodes, stalls):
    base = replace(BASE, nodes=nodes, recovery_s=2.0)
    space = replace(WIDE, base=base, faults={"disk": ["disk:full", "disk:slow"]})
    slow = [fault for spec in specs(space) for fault in spec.faults if fault.shape == "slow"]
    assert [fault.parameters["delay_us"] > 2e6 for fault in slow] == [True] * stalls


@pytest.mark.needs("fuse")
def test_the_pass_of_a_client_file_stalls_a_disk_unasked():
    space = search_space(replace(BASE, nodes=3, recovery_s=2.0), ["register"])
    [stall] = [fault for spec in specs(space) for fault in spec.faults if fault.shape == "slow"]
    assert stall.parameters["delay_us"] > 2e6
    assert not space.has("disk:read-only")


def test_a_variant_without_an_effect_gets_three_runs():
    state, is_wanted = RealState(), []
    for _ in range(3):
        state.variants.update(["kill:one", "link:loss"])
        state.count_variants(["kill:one", "link:loss"], ["kill:one", "pause:one"])
        is_wanted.append("link:loss" not in state.variants)
    assert is_wanted == [True, True, False]
    assert {"kill:one", "pause:one"} <= state.variants


@pytest.mark.parametrize(("system", "parameters"), [("db.py", {"torn_writes": "none"}), ("raft", {})])
def test_the_first_power_losses_of_a_third_party_system_tear_no_writes(system, parameters):
    space = replace(WIDE, base=replace(BASE, system=system))
    losses = [fault for spec in specs(space) for fault in spec.faults if fault.family == "power-loss"]
    assert losses
    assert all(fault.parameters == parameters for fault in losses)
