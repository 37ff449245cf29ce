"""The schedule of an application."""

from __future__ import annotations

from itertools import pairwise

import pytest

from harness.planning.random_streams import Streams
from nemeses.aiming import aim
from nemeses.schedule import check_faults, plan

GROUPS = {"api": ["api"], "db": ["db"], "worker": ["worker0", "worker1"]}
NODES = [node for nodes in GROUPS.values() for node in nodes]
PLACES = {**GROUPS, **{node: [node] for node in NODES}}


@pytest.mark.parametrize("limit_ms", [5_000, 20_000])
def test_every_name_gets_a_turn_and_no_faults_overlap(limit_ms: int) -> None:
    names = [
        "kill:worker",
        "restart:api",
        "partition:worker/db",
        "lose-reply:db/worker",
        "lose-reply:api/clients",
    ]
    for seed in range(30):
        faults = plan(
            names, NODES, limit_ms, 3_000, Streams(seed).stream("s"), places=PLACES, take_turns=True
        ).faults
        check_faults(faults)
        assert all(any(map(aim(name, PLACES).covers, faults)) for name in names)
        assert all(one.end_ms <= after.start_ms for one, after in pairwise(faults))
        assert faults[-1].end_ms <= limit_ms
