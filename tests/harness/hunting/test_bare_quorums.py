"""Handovers between bare majorities, in hunts and in the gate's mixed clusters."""

from itertools import pairwise

import pytest
from msgspec.structs import replace

from harness.gating.real.asking.deployment import NEW_LAGS, OLD_LAGS, catch_up_runs
from harness.hunting.recipes.real import bare_quorums
from harness.hunting.recipes.real.bare_quorums import Handover
from harness.hunting.recipes.recipe import Draft
from harness.hunting.search_space.space import SearchSpace
from harness.planning.plan import make_plan
from harness.planning.random_streams import Streams
from harness.planning.spec import RunSpec
from harness.planning.timeouts import allowance_s

BASE = RunSpec(env="process", nodes=3, recovery_s=1.0)
FAULTS = {name: [f"{name}:one"] for name in bare_quorums.CRASHES} | {"partition": ["partition:isolated-node"]}
SPACE = SearchSpace(BASE, ["register"], FAULTS)


@pytest.mark.parametrize(("nodes", "shared"), [("abc", "b"), ("abcde", "c")])
def test_only_one_node_is_in_both_majorities(nodes, shared):
    lagging, leaving = Handover(nodes, 500, 3000).faults(0)
    assert set(nodes) - {*lagging.target, *leaving.target} == set(shared)
    assert lagging.start_ms < leaving.start_ms < lagging.stop_ms < leaving.stop_ms


@pytest.mark.parametrize("nodes", ["abc", "abcd", "abcde"])
@pytest.mark.parametrize("failover_ms", [1000, 60_000])
def test_in_a_relay_the_cluster_is_never_whole_and_each_majority_gets_a_turn(nodes, failover_ms):
    cuts = list(bare_quorums.relay(nodes, failover_ms, (), Streams(1).stream("test")))
    assert len(cuts) >= len(nodes)
    assert {len(cut.target) for cut in cuts} == {(len(nodes) - 1) // 2}
    for earlier, later in pairwise(cuts):
        assert later.start_ms < earlier.stop_ms < later.stop_ms
        assert set(earlier.target).isdisjoint(later.target)
    assert all(first.stop_ms < third.start_ms for first, third in zip(cuts, cuts[2:], strict=False))


@pytest.mark.parametrize("barred", [set(), {"power-loss"}])
def test_successive_runs_use_each_available_crash(barred):
    draft = Draft(SPACE, Streams(1), None)
    draft.hunt.barred = barred
    faults = []
    for seed in range(12):
        spec = bare_quorums.handover_run(draft, Streams(seed).stream("test"))
        draft.hunt.workloads[bare_quorums.RECIPE].append(spec.workload)
        faults += make_plan(spec).schedule.faults
    assert {fault.family for fault in faults} == FAULTS.keys() - barred
    assert {fault.target for fault in faults if fault.family != "partition"} == {("n0",), ("n1",), ("n2",)}


@pytest.mark.parametrize(("barred", "counts"), [(set(), {0, 1}), ({"disk"}, {0})])
def test_some_relays_have_a_slow_disk_that_half_of_their_majorities_outlast(barred, counts):
    draft = Draft(replace(SPACE, faults=FAULTS | {"disk": ["disk:slow"]}), Streams(1), None)
    draft.hunt.barred = barred
    found = set()
    for seed in range(12):
        faults = make_plan(bare_quorums.handover_run(draft, Streams(seed).stream("test"))).schedule.faults
        slow = [fault for fault in faults if fault.shape == "slow"]
        cuts = [fault for fault in faults if fault.family == "partition"]
        found.add(len(slow))
        for fault in slow:
            assert 0 < sum(cut.start_ms < fault.stop_ms for cut in cuts) <= len(cuts) / 2
    assert found == counts


@pytest.mark.parametrize(("stated", "clients"), [((), {6, 30}), (("concurrency",), {6})])
def test_some_relays_have_a_crowd_of_clients_unless_their_number_is_stated(stated, clients):
    draft = Draft(replace(SPACE, stated=frozenset(stated)), Streams(1), None)
    runs = [bare_quorums.handover_run(draft, Streams(seed).stream("test")) for seed in range(12)]
    assert {spec.clients() for spec in runs} == clients


@pytest.mark.parametrize(
    "fields",
    [
        {"base": replace(BASE, nodes=2)},
        {"base": replace(BASE, system="bft")},
        {"may_lose": 0},
        {"faults": {}},
        {"nemesis": ["kill"]},
        {"stated": frozenset({"time_limit"})},
    ],
)
def test_handovers_need_three_replicas_and_a_free_choice_of_faults(fields):
    assert bare_quorums.is_possible(SPACE)
    assert not bare_quorums.is_possible(replace(SPACE, **fields))


@pytest.mark.parametrize(("name", "new"), [(NEW_LAGS, [True, False]), (OLD_LAGS, [False, True])])
def test_each_version_must_serve_with_only_the_other(name, new):
    *steps, lagging, shared, leaving = dict(catch_up_runs(BASE))[name].faults
    assert [fault.target in [step.target for step in steps] for fault in (lagging, shared)] == new
    assert leaving.stop_ms - lagging.stop_ms > 1000 * allowance_s(make_plan(BASE))
