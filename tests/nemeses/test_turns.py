"""The schedule of an application, and the order of its hunt."""

from __future__ import annotations

from itertools import pairwise

import pytest

from harness.hunting.services import aimed, service_run
from harness.hunting.space import SearchSpace
from harness.planning.random_streams import Streams
from harness.planning.spec import RunSpec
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


def test_a_hunt_disturbs_each_service_and_connection_before_it_combines_faults() -> None:
    space = SearchSpace(RunSpec(groups=GROUPS), ["drivers"], {})
    space = aimed(space, [("worker", "db"), ("clients", "api")])
    runs = [service_run(space, number, number).nemesis for number in range(len(space.turns) + 5)]
    alone = {name for nemesis in runs if len(nemesis) == 1 for name in nemesis}
    assert {f"{family}:{name}" for family in ("kill", "restart", "pause") for name in GROUPS} < alone
    assert {"partition:db/worker", "link:db/worker", "lose-reply:db/worker", "lose-reply:api/clients"} < alone
    assert all(len(nemesis) > 1 for nemesis in runs[-5:])
    assert all(aim(name, PLACES) for name in alone)
