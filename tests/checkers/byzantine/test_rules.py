"""No schedule and no lie makes an honest member look guilty, and every fork shows more liars than are tolerated."""

from __future__ import annotations

from collections.abc import Iterator
from random import Random  # noqa: TID251 - seeded, and it decides only which schedules are tried

import pytest

from checkers.byzantine.statement import convictions
from tests.checkers.byzantine.rounds import (
    Choose,
    Cluster,
    Member,
    Votes,
    World,
    forks,
    precommits,
    prevotes,
    step,
)


def everything(cluster: Cluster, rounds: int, choose: Choose = lambda options: options) -> list[World]:
    """Return every possible end of so many rounds."""
    worlds = [World(tuple(Member() for _ in cluster.honest))]
    for at in range(rounds):
        for rule in (prevotes, precommits):
            after = {w.votes: w for world in worlds for w in step(cluster, world, at, rule, choose)}
            worlds = list(after.values())
    return worlds


def guilty(votes: Votes) -> set[int]:
    return {int(proof.guilty[1:]) for proof in convictions(votes)}


def judged(cluster: Cluster, worlds: list[World], rounds: int) -> tuple[int, int, int]:
    """Return how many ends make an honest member look guilty, how many fork, and the fewest guilty of any fork."""
    framed = sum(not guilty(world.votes).isdisjoint(cluster.honest) for world in worlds)
    counts = [len(guilty(seen)) for world in worlds for seen in forks(cluster, world, rounds)]
    return framed, len(counts), min(counts, default=0)


@pytest.mark.parametrize(
    ("lying", "rounds"),
    [
        (1, 1),
        (2, 2),
        pytest.param(1, 2, marks=pytest.mark.nightly),
        pytest.param(2, 3, marks=pytest.mark.nightly),
    ],
)
def test_all_schedules_of_four_members(lying: int, rounds: int) -> None:
    cluster = Cluster(4, lying)
    framed, forked, least = judged(cluster, everything(cluster, rounds), rounds)
    assert framed == 0
    assert (forked > 0) == (lying > cluster.may_lie)
    assert not forked or least > cluster.may_lie


def walks(cluster: Cluster, rounds: int, count: int, seed: int) -> Iterator[World]:
    """Yield random schedules. Votes for a value are made more likely, or there would seldom be a quorum."""
    rng = Random(seed)
    for _ in range(count):
        yield from everything(cluster, rounds, lambda options: [rng.choice(options[1:] or options)])


@pytest.mark.nightly_except("4-2-5-300")
@pytest.mark.parametrize(
    ("n", "lying", "rounds", "count"),
    [(4, 2, 5, 300), (7, 4, 3, 200), pytest.param(7, 3, 4, 5000, marks=pytest.mark.nightly)],
)
def test_some_schedules_of_more_rounds_and_members(n: int, lying: int, rounds: int, count: int) -> None:
    cluster = Cluster(n, lying, values=3 if n == 4 else 2)
    framed, forked, least = judged(cluster, list(walks(cluster, rounds, count, seed=1)), rounds)
    assert framed == 0
    assert forked > 0
    assert least > cluster.may_lie


def test_the_papers_rule_for_prevotes_would_frame_the_honest() -> None:
    """By line 23, a member locked on v, then on w, may prevote w again though the proposal rests on nothing."""
    cluster = Cluster(4, 2, repeats=True)
    ends = walks(cluster, 3, 5000, seed=1)
    assert any(not guilty(world.votes).isdisjoint(cluster.honest) for world in ends)


def test_the_papers_quorum_of_prevotes_would_let_the_guilty_go() -> None:
    """By line 36, prevotes that rest on different rounds count together, so liars can name a round nobody saw."""
    cluster = Cluster(4, 2, mixed=True)
    _, forked, least = judged(cluster, everything(cluster, 2), 2)
    assert forked > 0
    assert least <= cluster.may_lie
