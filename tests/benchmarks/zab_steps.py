"""Steps that the scenarios of Zab share."""

from pathlib import Path
from typing import Any

from splitbrain import Stepper

PROTOCOL = str(Path(__file__).parents[2] / "benchmarks/protocols/zab.py")
READ = {"type": "read", "key": 1}


def write(cluster: Stepper, node: str, value: int, *reached: str) -> Any:
    call = cluster.request(node, {"type": "write", "key": 1, "value": value}, client=f"writer{value}")
    cluster.settle(node, *reached)
    cluster.take()
    return call.reply


def read(cluster: Stepper, node: str, *reached: str) -> Any:
    call = cluster.request(node, READ)
    cluster.settle(node, *reached)
    assert call.reply is not None
    return call.reply.get("value")


def stand(cluster: Stepper, node: str) -> None:
    cluster.take()
    cluster.now_ns += 10**9
    while cluster.cores[node].role != "looking":
        cluster.fire(node, "election")


def elect(cluster: Stepper, node: str, *voters: str) -> None:
    for voter in (*voters, node):
        stand(cluster, voter)
    cluster.settle(node, *voters)
    cluster.take()
    assert cluster.cores[node].role == "leader"


def exchange(cluster: Stepper, leader: str, follower: str) -> None:
    """Let the leader's pending messages reach itself and a follower, and deliver the replies."""
    cluster.sync(leader)
    cluster.deliver(leader, follower)
    cluster.deliver(leader, leader)
    cluster.sync(leader, follower)
    cluster.deliver(leader, leader)
    cluster.deliver(follower, leader)
