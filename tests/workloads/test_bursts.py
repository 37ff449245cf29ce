"""Bursty load keeps its size and its pauses."""

from __future__ import annotations

from collections import Counter
from itertools import pairwise

import pytest

from tests.workloads.drive import drive, invoked
from workloads import generators as g
from workloads.generators.bursts import SENDING_NS, bursts, intermittent


def test_operations_come_in_bursts_with_drawn_pauses_between():
    writes = g.count(lambda _ctx, n: ("w", None, n))
    sizes = Counter(op.time for op in invoked(drive(g.limit(40, bursts(4, 1000, writes)), threads=4)))
    assert list(sizes.values()) == [4] * 10
    pauses = {b - a for a, b in pairwise(sizes)}
    assert len(pauses) > 1
    assert all(500 <= pause <= 1500 for pause in pauses)


@pytest.mark.parametrize(("latency_ms", "period_ms"), [(10, 400), (70, 560), (350, 1200)])
def test_intermittent_load_uses_all_clients_and_rests_longer_for_a_slow_system(latency_ms, period_ms):
    writes = g.count(lambda _ctx, n: ("w", None, n))
    history = drive(intermittent(25, 0, writes), lambda op: (latency_ms * 10**6, "ok", op.value), threads=4)
    sizes = Counter(op.time for op in invoked(history)[:40])
    assert set(sizes.values()) == {4}
    times = [op.time for op in invoked(history)]
    starts = [0, *(later for earlier, later in pairwise(times) if later - earlier > SENDING_NS)]
    assert {later - earlier for earlier, later in pairwise(starts)} == {period_ms * 10**6}
