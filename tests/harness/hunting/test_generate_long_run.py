"""The long runs that ``splitbrain hunt`` generates."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from checkers.replicas.growth import ENTRIES_SLACK, INTERVALS
from harness.hunting.generate_long_run import WRITES, drawn
from harness.hunting.space import SearchSpace, runnable, search_space
from harness.planning.plan import make_plan
from harness.planning.spec import RunSpec


def test_some_gossip_runs_are_bursts_of_writes_that_keep_the_users_settings() -> None:
    options = {"config": {"gossip_nodes": 2}}
    space = search_space(RunSpec(system="gossip", workload="g-set", options=options))
    runs = (drawn(space, seed) for seed in range(100))
    bursts = [run for run in runs if (run.rate, run.time_limit) == (WRITES, 1.0)]
    assert len(bursts) >= 3
    for burst in bursts:
        assert burst.options == {**options, "workload": {"read_percent": 0}}
        assert runnable(burst)


def test_some_tendermint_runs_miss_the_first_timeout_for_several_snapshot_intervals() -> None:
    space = search_space(RunSpec(system="bft"))
    late = [run for seed in range(60) if not (run := drawn(space, seed)).nemesis]
    assert len(late) >= 3
    assert all(map(runnable, late))
    assert any(run.options["latency"]["min_us"] > 1000 * run.options["config"]["propose_ms"] for run in late)
    for run in late:
        assert (
            run.rate * run.time_limit > INTERVALS * run.options["config"]["snapshot_heights"] + ENTRIES_SLACK
        )


def test_one_block_has_room_for_all_clients_of_a_run_whose_messages_are_late() -> None:
    space = search_space(RunSpec(system="fleet-bft"))
    late = [run for seed in range(60) if not (run := drawn(space, seed)).nemesis]
    assert late
    for run in late:
        assert run.clients() <= run.options["config"]["batch_max"], run.seed


def test_tendermint_clients_wait_for_several_rounds() -> None:
    space = search_space(RunSpec(system="bft"))
    for run in (drawn(space, seed) for seed in range(60)):
        assert run.op_timeout >= 2.9 * run.recovery_s, run.seed


@pytest.mark.nightly
def test_tendermint_clients_on_a_slow_network_wait_until_the_timeouts_have_grown() -> None:
    space = search_space(RunSpec(system="bft"))
    slow = 0
    for run in (drawn(space, seed) for seed in range(1500)):
        config, delay_ms = run.options["config"], run.options["latency"]["mean_us"] / 1000
        rounds = (delay_ms - config["propose_ms"]) / config["growth_ms"]
        if rounds > 4:
            slow += 1
            assert 1000 * run.op_timeout >= min(600_000, (rounds + 1) * 3 * delay_ms), run.seed
    assert slow >= 3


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
