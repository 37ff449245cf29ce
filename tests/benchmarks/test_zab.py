"""Each regression of Zab harms a client in a scenario that the correct protocol survives."""

from collections.abc import Callable
from typing import Any

import pytest

from splitbrain import Stepper
from tests.benchmarks.zab_steps import PROTOCOL, READ, elect, exchange, read, stand, write


def early_new_leader_ack(cluster: Stepper) -> Any:
    call = cluster.request("n0", {"type": "write", "key": 1, "value": 2}, client="writer2")
    cluster.settle("n0")
    stand(cluster, "n0")
    exchange(cluster, "n0", "n1")
    exchange(cluster, "n0", "n1")
    cluster.settle("n0")
    cluster.deliver("n0", "n1")
    cluster.redeliver(cluster.take("n1", "n0"))
    cluster.restart("n1", power_loss=True)
    elect(cluster, "n1", "n2")
    assert call.reply is None
    assert write(cluster, "n1", 3, "n2") == {"type": "write_ok"}
    elect(cluster, "n0", "n2")
    return read(cluster, "n0", "n2")


def rank_by_zxid(cluster: Stepper) -> Any:
    write(cluster, "n0", 2)
    elect(cluster, "n2", "n1")
    write(cluster, "n2", 3)
    elect(cluster, "n1", "n0")
    first = read(cluster, "n1", "n0")
    elect(cluster, "n2", "n1")
    second = read(cluster, "n2", "n1")
    elect(cluster, "n0", "n2")
    return first, second, read(cluster, "n0", "n2")


def empty_diff_keeps_tail(cluster: Stepper) -> Any:
    write(cluster, "n0", 2)
    elect(cluster, "n1", "n2")
    cluster.fire("n1", "heartbeat")
    cluster.settle()
    assert write(cluster, "n1", 3, "n0") == {"type": "write_ok"}
    first = read(cluster, "n1", "n0")
    elect(cluster, "n0", "n2")
    return first, read(cluster, "n0", "n2")


def accepted_epoch_forgotten(cluster: Stepper) -> Any:
    stand(cluster, "n2")
    exchange(cluster, "n2", "n1")
    exchange(cluster, "n2", "n1")
    cluster.settle("n2")
    late = cluster.take("n2", "n1")
    cluster.restart("n1")
    acknowledged = write(cluster, "n0", 2, "n1") == {"type": "write_ok"}
    cluster.redeliver(late)
    cluster.settle("n1", "n2")
    elect(cluster, "n2", "n1")
    return acknowledged, read(cluster, "n2", "n1")


def deliver_on_recovery(cluster: Stepper) -> Any:
    write(cluster, "n0", 2)
    cluster.restart("n0")
    elect(cluster, "n1", "n2")
    assert write(cluster, "n1", 3, "n2") == {"type": "write_ok"}
    elect(cluster, "n0", "n2")
    return read(cluster, "n0", "n2")


def read_joins_round(cluster: Stepper) -> Any:
    cluster.request("n0", READ, client="first")
    cluster.settle("n0")
    cluster.deliver("n0", "n1")
    late = cluster.take("n1", "n0")
    elect(cluster, "n1", "n2")
    assert write(cluster, "n1", 2, "n2") == {"type": "write_ok"}
    call = cluster.request("n0", READ, client="second")
    cluster.redeliver(late)
    return call.reply and call.reply["value"]


@pytest.mark.parametrize(
    ("scenario", "legal", "harmful"),
    [
        (early_new_leader_ack, 3, 2),
        (rank_by_zxid, (1, 1, 1), (2, 3, 2)),
        (empty_diff_keeps_tail, (3, 3), (3, 2)),
        (accepted_epoch_forgotten, (False, 1), (True, 1)),
        (deliver_on_recovery, 3, 2),
        (read_joins_round, None, 1),
    ],
)
def test_regression_harms_a_client(scenario: Callable[[Stepper], Any], legal: Any, harmful: Any) -> None:
    for bug, expected in ((None, legal), (scenario.__name__.replace("_", "-"), harmful)):
        cluster = Stepper(PROTOCOL, bug=bug)
        elect(cluster, "n0", "n1", "n2")
        assert write(cluster, "n0", 1, "n1", "n2") == {"type": "write_ok"}
        assert scenario(cluster) == expected
