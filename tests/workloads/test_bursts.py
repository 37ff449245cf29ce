"""Bursty load keeps its size and its pauses."""

from __future__ import annotations

from collections import Counter
from itertools import pairwise

from tests.workloads.drive import drive, invoked
from workloads import generators as g
from workloads.generators.bursts import bursts


def test_operations_come_in_bursts_with_drawn_pauses_between():
    writes = g.count(lambda _ctx, n: ("w", None, n))
    sizes = Counter(op.time for op in invoked(drive(g.limit(40, bursts(4, 1000, writes)), threads=4)))
    assert list(sizes.values()) == [4] * 10
    pauses = {b - a for a, b in pairwise(sizes)}
    assert len(pauses) > 1
    assert all(500 <= pause <= 1500 for pause in pauses)
