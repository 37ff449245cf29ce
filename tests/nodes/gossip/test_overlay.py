"""Which members connect to each other, and how many may fail before the others are separated."""

from __future__ import annotations

import pytest

from nodes.gossip.overlay import SHAPES, cuts, neighbours
from tests.nodes.gossip.one import names


def reached(overlay, members, lost=()):
    """Return how many of the remaining ``members`` the first of them can reach."""
    left = [m for m in members if m not in lost]
    found, new = {left[0]}, [left[0]]
    while new:
        near = {m for one in new for m in neighbours(overlay, members, one) if m in left}
        new = sorted(near - found)
        found |= near
    return len(found)


@pytest.mark.parametrize("overlay", [*SHAPES, "mesh"])
@pytest.mark.parametrize("n", [2, 3, 5, 20])
def test_neighbours_are_mutual_and_everybody_is_reached(overlay, n):
    members = names(n)
    near = {m: set(neighbours(overlay, members, m)) for m in members}
    assert all(a in near[b] for a in members for b in near[a])
    assert reached(overlay, members) == n


@pytest.mark.parametrize("overlay", [*SHAPES, "mesh"])
@pytest.mark.parametrize("n", [3, 5, 14, 20])
def test_cuts_are_the_members_whose_loss_parts_the_others(overlay, n):
    members = names(n)
    assert cuts(overlay, members) == tuple(m for m in members if reached(overlay, members, (m,)) < n - 1)


def test_a_star_hangs_on_its_middle():
    assert cuts("star", names(6)) == ("n0",)
    assert cuts("hierarchy", names(14)) == ("n0", "n1", "n2", "n3", "n4")
    assert cuts("ring", names(6)) == cuts("random", names(20)) == ()
