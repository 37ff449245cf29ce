"""A third-party system that is well does not wait for a whole recovery time before its final reads."""

import asyncio
import json

import pytest

from checkers.history import Op
from harness.live.trace import Follower
from harness.planning.plan import make_plan
from harness.planning.spec import SECOND, RunSpec
from harness.running.clients.phase_requests import agree_by
from harness.running.ending.quiet_period import Ending
from workloads.invocation import Invocation

CLIENT = """
port = 1

def command(place):
    return ["true"]

class Client:
    def open(self, host, port): ...
    def invoke(self, op): ...
    def close(self): ...
"""
LEADS, FOLLOWS, UNKNOWN = (("role", {"role": role}) for role in ("leader", "follower", "unknown"))


class Cluster:
    def __init__(self, settles_s):
        self.time, self.is_settled = 0, lambda _gone: self.time >= settles_s * SECOND

    def now(self):
        return self.time

    async def rest_until(self, time_ns):
        self.time = max(self.time, time_ns)


class Ledger:
    faults = ()

    def __init__(self, f):
        self.since_last_fault = [Op(index=1, time=0, process=0, type="ok", f=f, value=1)]


WRITTEN = [Invocation(at_us=0, client=0, f="write", key=0, value=1)]


@pytest.mark.parametrize(
    ("served", "settles_s", "operations", "waited_s"),
    [
        ("write", 0, [], 2),
        ("write", 5, [], 5),
        ("read", 0, [], 15),
        ("write", 99, [], 15),
        ("write", 0, WRITTEN, 15),
    ],
)
def test_only_a_settled_cluster_whose_reads_are_repeated_skips_the_rest(
    tmp_path, served, settles_s, operations, waited_s
):
    (tmp_path / "client.py").write_text(CLIENT)
    spec = RunSpec(
        system=str(tmp_path / "client.py"),
        env="process",
        nodes=3,
        recovery_s=15,
        quiet=2,
        operations=operations,
        options={"agree_s": 5},
    )
    cluster, planned = Cluster(settles_s), make_plan(spec)
    ending = Ending(planned, cluster, Ledger(served))
    asyncio.run(ending.rest())
    assert cluster.time == waited_s * SECOND
    assert agree_by(planned, cluster, ending.quiet_until_ns) == 20 * SECOND, "a lagging replica loses no time"


@pytest.mark.parametrize(
    ("first", "second", "is_settled"),
    [
        ([], [], True),
        ([LEADS], [LEADS, FOLLOWS], True),
        ([LEADS], [LEADS], False),
        ([FOLLOWS], [FOLLOWS], False),
        ([LEADS], [UNKNOWN], False),
        ([LEADS], [], False),
        ([LEADS], [FOLLOWS, ("ready", {"ready": False})], False),
    ],
)
def test_a_cluster_is_settled_with_one_leader_and_ready_nodes(tmp_path, first, second, is_settled):
    follower = Follower(lambda *_: None)
    for node, events in {"n0": first, "n1": second}.items():
        lines = (json.dumps({"time": 1, "kind": kind, "data": data}) + "\n" for kind, data in events)
        (tmp_path / node).write_text("".join(lines))
        follower.started(node, tmp_path / node)
    assert follower.is_settled(["n0", "n1"]) == is_settled
    follower.close()
