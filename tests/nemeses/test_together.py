"""Faults of several families at once leave enough members to serve, most of the time."""

from __future__ import annotations

from itertools import pairwise

import pytest

from harness.planning.random_streams import Streams
from nemeses.fault import Fault
from nemeses.schedule import plan

LIMIT_MS = 60_000


def planned(seed: int, nodes: int, *nemesis: str, scale_ms: int | None = None) -> list[Fault]:
    names = tuple(f"n{i}" for i in range(nodes))
    stream = Streams(seed).stream("schedule")
    return plan(nemesis, names, LIMIT_MS, 1000, stream, scale_ms=scale_ms).faults


def overlaps(faults: list[Fault]) -> int:
    """Count the pairs of timed faults of different families that are in force at once."""
    timed = [fault for fault in faults if fault.trigger is None]
    return sum(
        a.family != b.family and a.start_ms < b.end_ms and b.start_ms < a.end_ms
        for n, a in enumerate(timed)
        for b in timed[n + 1 :]
    )


@pytest.mark.parametrize("nodes", [1, 2])
def test_where_no_member_may_fail_faults_come_one_at_a_time(nodes: int) -> None:
    for seed in range(20):
        assert overlaps(planned(seed, nodes, "kill:one", "pause:one", "clock")) == 0


def test_three_nodes_mostly_lose_only_one_at_a_time() -> None:
    three = sum(overlaps(planned(seed, 3, "kill:one", "pause:one")) for seed in range(20))
    seven = sum(overlaps(planned(seed, 7, "kill:one", "pause:one")) for seed in range(20))
    assert 0 < 2 * three < seven


def test_what_takes_no_member_may_always_come() -> None:
    assert all(overlaps(planned(seed, 3, "kill:one", "clock:jump")) for seed in range(20))


def test_lengths_are_drawn_around_the_time_that_the_system_takes_to_recover() -> None:
    scale_ms = 3_000
    faults = [f for seed in range(60) for f in planned(seed, 5, "partition:halves", scale_ms=scale_ms)]
    lengths = sorted(fault.stop_ms - fault.start_ms for fault in faults)
    assert lengths[0] < scale_ms / 4
    assert lengths[-1] > 3 * scale_ms
    assert scale_ms / 2 < lengths[len(lengths) // 2] < 2 * scale_ms


def test_faults_of_two_families_often_hit_the_same_members_at_the_same_moment() -> None:
    runs = [planned(seed, 5, "pause:leader", "disk:slow", scale_ms=1_000) for seed in range(40)]
    joint = sum((a.start_ms, a.target) == (b.start_ms, b.target) for run in runs for a, b in pairwise(run))
    assert 10 * joint > sum(map(len, runs))


def test_members_that_may_lie_stay_the_same_beside_other_faults() -> None:
    for seed in range(40):
        run = planned(seed, 7, "byzantine", "pause", "clock", scale_ms=1_000)
        assert len({fault.target for fault in run if fault.family == "byzantine"}) == 1


def test_some_faults_last_for_most_of_a_run() -> None:
    longest = [
        max(fault.stop_ms - fault.start_ms for fault in planned(seed, 5, "partition:halves", scale_ms=1_000))
        for seed in range(40)
    ]
    assert 4 < sum(length > LIMIT_MS // 8 for length in longest) < 20


def test_a_cluster_that_shrinks_to_one_loses_no_member_besides_for_most_of_the_time() -> None:
    shrunk = sum(overlaps(planned(seed, 5, "membership:shrink", "kill:one")) for seed in range(20))
    whole = sum(overlaps(planned(seed, 5, "membership:add", "kill:one")) for seed in range(20))
    assert 0 < 2 * shrunk < whole


def test_a_member_that_is_killed_and_cut_off_together_restarts_while_it_is_cut_off() -> None:
    runs = [planned(seed, 5, "kill:one", "partition:isolated-node", scale_ms=1_000) for seed in range(20)]
    pairs = [(a, b) for run in runs for a, b in pairwise(run) if a.target == b.target != "one"]
    together = [(kill, cut) for kill, cut in pairs if kill.start_ms == cut.start_ms]
    assert together
    assert all(kill.stop_ms < cut.stop_ms for kill, cut in together)


@pytest.mark.parametrize("family", ["kill", "power-loss"])
def test_members_in_a_crash_loop_are_back_long_before_others_could_notice(family: str) -> None:
    crashes = planned(1, 5, f"{family}:crash-loop", scale_ms=1_000)
    assert len(crashes) >= 6
    assert all(crash.stop_ms - crash.start_ms <= 50 for crash in crashes)
    assert all(a.stop_ms < b.start_ms for a, b in pairwise(crashes))
