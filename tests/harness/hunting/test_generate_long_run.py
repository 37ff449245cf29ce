"""The long runs that ``splitbrain hunt`` generates."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from harness.hunting.recipes.long_runs import drawn
from harness.hunting.search_space.space import SearchSpace, search_space
from harness.planning.plan import make_plan
from harness.planning.spec import RunSpec


def test_tendermint_clients_wait_for_several_rounds() -> None:
    space = search_space(RunSpec(system="bft"))
    for run in (drawn(space, seed) for seed in range(60)):
        assert run.op_timeout >= 2.9 * run.recovery_s, run.seed


@pytest.mark.parametrize("recovery_s", [0.5, 11.0, 30.0])
def test_faults_on_the_leader_of_a_real_cluster_outlast_its_failover(recovery_s: float) -> None:
    base = RunSpec(env="process", recovery_s=recovery_s)
    space = SearchSpace(base, ["register"], {"kill": ["kill:leader"]})
    for seed in range(10):
        spec = drawn(replace(space, stated={"recovery_s"}, nemesis=["kill:leader"]), seed)
        first = make_plan(spec).schedule.faults[0]
        assert first.stop_ms - first.start_ms >= 1000 * min(2 * recovery_s, recovery_s + 20)
        assert 200 * recovery_s <= first.start_ms < first.stop_ms <= 1000 * spec.time_limit


def test_a_crash_of_a_whole_real_cluster_leaves_time_for_the_restart() -> None:
    for seed in range(10):
        spec = RunSpec(env="process", recovery_s=30.0, time_limit=76.0, nemesis=["kill:all"], seed=seed)
        assert make_plan(spec).schedule.faults[0].stop_ms <= 40_000


def test_a_stated_rate_holds_for_all_long_runs() -> None:
    space = search_space(RunSpec(system="gossip", rate=7.0))
    assert {drawn(replace(space, stated={"rate"}), seed).rate for seed in range(60)} == {7.0}
