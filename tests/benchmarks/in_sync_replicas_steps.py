"""Steps that the scenarios of the in-sync replica protocol share."""

from pathlib import Path
from typing import Any

from splitbrain import Stepper

PROTOCOL = str(Path(__file__).parents[2] / "benchmarks/protocols/in_sync_replicas.py")
A, B, C, CONTROLLER = "broker0", "broker1", "broker2", "controller"


def write(cluster: Stepper, node: str, value: int, *reached: str) -> Any:
    call = cluster.request(node, {"type": "write", "key": 1, "value": value}, client=f"writer{value}")
    cluster.settle(node, *reached)
    cluster.take()
    return call


def elect(cluster: Stepper, node: str, *informed: str) -> None:
    """Let the leader's session expire, so that the node takes over if it is in the ISR."""
    cluster.take()
    cluster.now_ns += 10**9
    cluster.fire(node, "tick")
    cluster.settle(node, CONTROLLER)
    for other in informed:
        cluster.deliver(CONTROLLER, other)
    cluster.sync()


def read(cluster: Stepper, *nodes: str) -> Any:
    cluster.take()
    cluster.run_for(1.5, CONTROLLER, *nodes)
    call = cluster.request(nodes[0], {"type": "read", "key": 1})
    cluster.run_for(0.2, CONTROLLER, *nodes)
    assert call.reply is not None
    return call.reply.get("value")
