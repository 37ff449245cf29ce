"""Honest members of Tendermint agree, never look guilty, and get on after any storm."""

from __future__ import annotations

import pytest

from harness.planning.random_streams import Streams
from nodes.bft.bugs import BUGS
from tests.nodes.bft.bft_storm import Storm


def storms(count, n, liars, **options):
    """Yield (seed, what went wrong) for each storm that failed."""
    for seed in range(count):
        storm = Storm(Streams(seed).stream("storm"), n, liars, **options)
        storm.rage(150 * n)
        if not storm.wrong and not storm.calms(lying=seed % 2 == 0):
            storm.wrong = storm.wrong or "stuck"
        if storm.wrong:
            yield seed, storm.wrong


@pytest.mark.parametrize(
    ("count", "n", "liars"),
    [
        (150, 4, 1),
        (30, 7, 2),
        *(pytest.param(3000, n, f, marks=pytest.mark.nightly) for n, f in ((4, 1), (5, 1), (7, 2))),
    ],
)
def test_no_storm_parts_frames_or_stops_the_honest(count, n, liars):
    assert not [*storms(count, n, liars)]


@pytest.mark.parametrize(
    ("bug", "wrong"),
    [("lock-ignored", "looks guilty"), ("votes-counted-twice", "fork"), ("hidden-lock", "stuck")],
)
def test_a_storm_finds_weakened_rules(bug, wrong):
    assert any(wrong in found for _, found in storms(2000, 4, 1, protocol=BUGS[bug].core.protocol))
