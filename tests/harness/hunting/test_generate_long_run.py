"""The long runs that ``splitbrain hunt`` generates."""

from __future__ import annotations

from checkers.replicas.growth import ENTRIES_SLACK, INTERVALS
from harness.hunting.generate_long_run import WRITES, drawn
from harness.hunting.space import runnable, search_space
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
