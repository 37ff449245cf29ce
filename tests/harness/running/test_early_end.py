"""A run whose nodes are all down ends early only if the checker ``startup`` will fail it."""

import asyncio
from types import SimpleNamespace

import pytest

from harness.planning.plan import make_plan
from harness.planning.spec import RunSpec
from harness.running.phases import _has_lost_all_nodes
from nemeses.port import NodeState

EXITED = NodeState(1, up=False, exit_status=1)
OUT_OF_REACH = NodeState(1, up=False)
STARTING = NodeState(2, up=False, exit_status=1, starting=True)
RUNNING = NodeState(1, up=True)


@pytest.mark.parametrize(
    ("n0", "n1", "gone", "ends"),
    [
        (EXITED, EXITED, (), True),
        (EXITED, EXITED, ("n0",), True),
        (EXITED, EXITED, ("n0", "n1"), False),
        (EXITED, OUT_OF_REACH, (), True),
        (EXITED, OUT_OF_REACH, ("n0",), False),
        (OUT_OF_REACH, OUT_OF_REACH, (), False),
        (EXITED, STARTING, (), False),
        (EXITED, RUNNING, (), False),
    ],
)
def test_only_a_node_that_exited_and_was_not_meant_to_stay_down_ends_a_run(n0, n1, gone, ends):
    states = {"n0": n0, "n1": n1}

    async def observe():
        return states

    cluster = SimpleNamespace(nodes=tuple(states), up=lambda node: states[node].up, observe=observe)
    planned = make_plan(RunSpec(env="process", nodes=2))
    assert asyncio.run(_has_lost_all_nodes(planned, cluster, frozenset(gone))) == ends
