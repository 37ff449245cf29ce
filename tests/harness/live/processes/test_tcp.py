"""Nodes with links of their own, through the harness's proxies: what these do, seen from inside the nodes."""

from __future__ import annotations

import asyncio
import urllib.request
from collections import Counter
from pathlib import Path
from typing import Any

import pytest

from harness.errors import UsageError
from harness.live.cluster import LiveCluster
from harness.live.containers.node import METRICS, GatedSlot
from harness.live.members.channel import TcpChannel
from harness.live.processes.tcp import LocalPorts
from harness.planning.plan import checked
from harness.planning.spec import RunSpec
from harness.running.run import execute
from nemeses.fault import Fault
from nemeses.port import Link, LinkRule
from nemeses.schedule import Schedule
from tests.harness.live.clusters import Client, live, until
from tests.harness.live.played import bites, fault, has_secret_keys, valid


def test_a_run_under_faults_is_valid_and_each_bites(tmp_path: Path) -> None:
    """A whole run on real processes. For other places and faults see test_environments and test_every_fault."""
    faults = [
        fault(500, 1500, "partition:isolated-leader", "leader"),
        fault(2500, 3200, "kill:explicit", ("n1",)),
    ]
    outcome = valid("tcp", tmp_path / "run", faults, nodes=3, time_limit=4)
    assert bites(outcome) == {"partition": (1, 1), "kill": (1, 1)}


@pytest.mark.nightly
def test_validators_sign_with_keys_of_their_own(tmp_path: Path) -> None:
    valid("tcp", tmp_path / "run", [], system="bft", nodes=4, time_limit=1, quiet=0.5, rate=20)
    assert has_secret_keys(tmp_path / "run")


# --- the port -------------------------------------------------------------------------------------------------


def counters(cluster: LiveCluster, node: str) -> dict[str, float]:
    """Return a node's counts of its links from its /metrics, by ``name>peer`` or ``name``."""
    channel = cluster.member(node).channel
    assert isinstance(channel, TcpChannel)
    if isinstance(channel.port, LocalPorts):
        port = channel.port.ports["metrics"]
    else:
        assert isinstance(channel.port, GatedSlot)
        port = channel.port.ports[METRICS]
    with urllib.request.urlopen(f"http://127.0.0.1:{port}/metrics") as page:
        lines = page.read().decode().splitlines()
    found: dict[str, float] = {}
    for line in lines:
        if line.startswith("splitbrain_link_"):
            name, _, value = line.removeprefix("splitbrain_link_").rpartition(" ")
            name, _, peer = name.partition("{")
            found[f"{name.removesuffix('_total')}>{peer[6:-2]}"] = float(value)
    return found


LINKS: list[Link] = [("n0", "n1"), ("n1", "n0")]
FRAMES_MIN = 5


class Frames:
    """Counts for the links between n0 and n1: frames that the proxy altered, and the nodes' own counts."""

    def __init__(self, cluster: LiveCluster) -> None:
        self._cluster = cluster
        self._before = self._counted()

    def _counted(self) -> Counter[str]:
        counts = Counter(altered=sum(self._cluster.links()[link].altered for link in LINKS))
        for node, peer in LINKS:
            own = {name: int(count) for name, count in counters(self._cluster, node).items()}
            counts.update({name: own[f"{name}_frames>{peer}"] for name in ("received", "forged", "replayed")})
            counts["missing"] += own[f"sent_frames>{peer}"] - own[f"received_frames>{peer}"]
        return counts

    def is_at_rest(self) -> bool:
        """Count from now on, and return whether nothing has moved since the last call.

        A frame that is on its way at the beginning would count as missing.
        """
        earlier, self._before = self._before, self._counted()
        return earlier == self._before and not self._before["missing"]

    def seen(self) -> dict[str, int]:
        return {name: count - self._before[name] for name, count in self._counted().items()}


@pytest.mark.nightly
@pytest.mark.parametrize(
    ("rule", "told"),
    [
        (LinkRule(corrupt_ppm=300_000), {"forged": 1, "replayed": 0}),
        (LinkRule(duplicate_ppm=300_000), {"forged": 0, "replayed": 1}),
        (LinkRule(loss_ppm=300_000), {"forged": 0, "replayed": 0, "missing": 1}),
        (LinkRule(reorder_ppm=300_000, reorder_us_max=30_000), {"forged": 0, "replayed": 0, "missing": 0}),
    ],
    ids=["corruption", "duplication", "loss", "reordering"],
)
def test_nodes_see_from_inside_what_the_proxy_does_to_whole_frames(
    tmp_path: Path, rule: LinkRule, told: dict[str, int]
) -> None:
    """The nodes' counts of received, forged and replayed frames match what the proxy altered."""

    async def main(cluster: LiveCluster) -> None:
        await Client(cluster).patient("n0", type="write", key=1, value=1)
        frames = Frames(cluster)
        await until(frames.is_at_rest)
        handle = await cluster.shape(LINKS, rule)
        await until(lambda: frames.seen()["altered"] >= FRAMES_MIN)
        await cluster.release(handle)
        received = frames.seen()["received"]

        def counted() -> bool:
            """Once what was on its way has arrived."""
            seen = frames.seen()
            agreed = all(seen[kind] == share * seen["altered"] for kind, share in told.items())
            return agreed and seen["received"] > received + FRAMES_MIN

        await until(counted)

    live(main, tmp_path / "run", nodes=2, transport="tcp")


@pytest.mark.nightly
def test_a_cut_is_one_way_and_leaves_the_connection(tmp_path: Path) -> None:
    async def main(cluster: LiveCluster) -> None:
        client = Client(cluster)
        await client.patient("n0", type="write", key=1, value=1)
        dials = counters(cluster, "n0")["dials>n1"]
        first = await cluster.cut([("n0", "n1")])
        second = await cluster.cut([("n0", "n1")])
        await cluster.release(first)
        before = cluster.links()
        await until(lambda: cluster.links()["n0", "n1"].refused >= 3)
        assert cluster.links()["n0", "n1"].delivered == before["n0", "n1"].delivered
        assert cluster.links()["n1", "n0"].refused == 0
        await until(lambda: cluster.links()["n1", "n0"].delivered > before["n1", "n0"].delivered)
        await cluster.release(second)
        refused = cluster.links()["n0", "n1"].refused
        await client.patient("n1", type="write", key=1, value=2)
        assert cluster.links()["n0", "n1"].refused == refused
        assert counters(cluster, "n0")["dials>n1"] == dials

    live(main, tmp_path / "run", nodes=2, transport="tcp")


@pytest.mark.nightly
def test_a_call_whose_connection_breaks_has_no_answer_and_the_next_one_has(tmp_path: Path) -> None:
    """The outcome is unknown, not a failure: the harness never guesses."""

    async def main(cluster: LiveCluster) -> None:
        client = Client(cluster)
        await client.patient("n0", type="write", key=1, value=1)
        channel = cluster.member("n0").channel
        assert isinstance(channel, TcpChannel)
        assert channel._connection._socket is not None
        await cluster.pause("n0")
        waiting = asyncio.ensure_future(client.once("n0", 1, type="read", key=1))
        await asyncio.sleep(0.1)
        channel._connection._hung_up()
        await cluster.resume("n0")
        assert await waiting is None
        assert (await client.patient("n0", type="read", key=1))["value"] == 1

    live(main, tmp_path / "run", transport="tcp")


@pytest.mark.parametrize(
    ("fields", "line"),
    [
        ({"env": "sim"}, "transport: tcp .*simulation.*`process`"),
        ({"env": "process", "bin": "/bin/cat"}, "transport: `tcp` .*built-in"),
        ({"env": "process", "nodes": 51}, "at most 50 nodes"),
    ],
)
def test_what_tcp_cannot_do_is_refused_before_the_run(fields: dict[str, Any], line: str) -> None:
    with pytest.raises(UsageError, match=line):
        checked(RunSpec(transport="tcp", **fields))


def test_a_schedule_that_an_environment_cannot_play_is_refused_before_the_run(tmp_path: Path) -> None:
    def refused(line: str, *faults: Fault, **fields: Any) -> None:
        with pytest.raises(UsageError, match=line):
            execute(RunSpec(**fields), tmp_path / "run", schedule=Schedule(faults=list(faults)), report=False)
        assert not (tmp_path / "run").exists()

    one = fault(1, 2, "clock:jump", ("n0",), offset_ms=5)
    refused(
        "faults.0.: 'clock' is not supported in environment 'process'", one, env="process", bin="/bin/cat"
    )
    refused("faults.1.: unknown node 'n7'", one, fault(1, 2, "kill:explicit", ("n7",)), nodes=3)
