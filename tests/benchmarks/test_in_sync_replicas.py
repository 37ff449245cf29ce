"""Each regression of the in-sync replica protocol harms a client in a scenario that the correct protocol survives."""

from collections.abc import Callable
from typing import Any

import pytest

from splitbrain import Stepper
from tests.benchmarks.in_sync_replicas_steps import CONTROLLER, PROTOCOL, A, B, C, elect, read, write


def truncate_to_watermark(cluster: Stepper) -> Any:
    call = write(cluster, A, 2, B, C)
    elect(cluster, B, C)
    elect(cluster, C)
    return call.reply is not None, read(cluster, C, A)


def truncate_to_leader_offset(cluster: Stepper) -> Any:
    write(cluster, A, 2)
    elect(cluster, B)
    write(cluster, B, 3)
    values = []
    for leader, *followers in ((A, B, C), (B, A, C), (A, B, C)):
        elect(cluster, leader, *followers)
        values.append(read(cluster, leader, *followers))
    return values


def join_at_stale_watermark(cluster: Stepper) -> Any:
    cluster.run_for(0.5, A, B, CONTROLLER)
    call = write(cluster, A, 2, B)
    elect(cluster, B, C)
    for src, dst in ((C, B), (B, C), (C, B)):
        cluster.deliver(src, dst)
        cluster.sync()
    cluster.settle(B, CONTROLLER)
    elect(cluster, C)
    return call.reply is not None, read(cluster, C, A)


def unconfirmed_shrink(cluster: Stepper) -> Any:
    cluster.run_for(0.5, A, C)
    call = write(cluster, A, 2, C)
    elect(cluster, B)
    return call.reply is not None, read(cluster, B, C)


def fetch_before_sync(cluster: Stepper) -> Any:
    call = cluster.request(A, {"type": "write", "key": 1, "value": 2}, client="writer2")
    cluster.settle(A, C)
    cluster.deliver(A, B)
    cluster.redeliver(cluster.take(B, A))
    cluster.restart(B, power_loss=True)
    cluster.sync()
    elect(cluster, B)
    return call.reply is not None, read(cluster, B, C)


def unversioned_isr_change(cluster: Stepper) -> Any:
    cluster.run_for(0.5, A, B, CONTROLLER)
    cluster.take()
    cluster.fire(C, "tick")
    cluster.settle(A, C)
    expansion = cluster.deliver(A, CONTROLLER)
    cluster.run_for(0.5, A, B, CONTROLLER)
    call = write(cluster, A, 2, B)
    cluster.redeliver(expansion)
    cluster.sync()
    elect(cluster, C)
    return call.reply is not None, read(cluster, C, B)


@pytest.mark.parametrize(
    ("scenario", "legal", "harmful"),
    [
        (truncate_to_watermark, (True, 2), (True, 1)),
        (truncate_to_leader_offset, [2, 2, 2], [2, 3, 2]),
        (join_at_stale_watermark, (True, 2), (True, 1)),
        (unconfirmed_shrink, (False, 1), (True, 1)),
        (fetch_before_sync, (False, 1), (True, 1)),
        (unversioned_isr_change, (True, 2), (True, 1)),
    ],
)
def test_regression_harms_a_client(scenario: Callable[[Stepper], Any], legal: Any, harmful: Any) -> None:
    for bug, expected in ((None, legal), (scenario.__name__.replace("_", "-"), harmful)):
        cluster = Stepper(PROTOCOL, bug=bug)
        elect(cluster, A, B, C)
        cluster.settle()
        assert write(cluster, A, 1, B, C).reply == {"type": "write_ok"}
        assert scenario(cluster) == expected
