"""Four Tendermint members over TCP on loopback with fsync, beside three of Raft in the same run.

    python benchmarks/bft.py [--seconds 5] [--outstanding 1 16 64] [--sizes 4 7 10 13 16]

Writes of 100-byte values over 64 keys. Clients of Raft ask the leader; clients of Tendermint sign what they ask, ask
all members, and go on when f+1 of them have answered the same. Decisions are heights, each a batch of requests.

Then messages a decision as the cluster grows, counted in simulation, against theory: a proposal to each other member,
two votes of each member to each other one, (n-1)(2n+1). And where the processor time of a member goes.
"""

from __future__ import annotations

import argparse
import asyncio
import json
import tempfile
import time
import urllib.request
from collections import Counter
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import Any

import msgspec

from benchmarks.peers.load import Load, Measured
from benchmarks.tcp_cluster import (
    KEYS,
    PARTS,
    VALUE,
    Row,
    Running,
    cpu_of,
    own_cpu,
    run_ours,
    running,
    show,
    show_shares,
    threads_cpu,
)
from harness.planning.random_streams import Streams
from harness.planning.spec import RunSpec
from harness.running.caller import Caller
from harness.sim.cluster import SimCluster
from nodes.bft.system import SYSTEM, sign

MEMBERS = 4
SHARES = {
    **PARTS,
    "bft/ed25519.py": "signatures",
    **dict.fromkeys(
        (f"bft/{name}.py" for name in ("core", "member", "tally", "backlog", "ledger", "pool", "testimony")),
        "protocol",
    ),
    **dict.fromkeys(("bft/messages.py:value_of", "bft/messages.py:command_bytes"), "signatures"),
    "bft/messages.py": "protocol",
}


class Client(asyncio.Protocol):
    """A connection to one member, which passes replies to its ``Crowd``."""

    def __init__(self, crowd: Crowd) -> None:
        self._crowd = crowd
        self._rest = b""

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self.transport: Any = transport

    def data_received(self, data: bytes) -> None:
        *lines, self._rest = (self._rest + data).split(b"\n")
        for line in lines:
            reply = msgspec.json.decode(line)
            self._crowd.answered(reply["dest"], reply["body"])


class Crowd:
    """Clients that send every request to all members. Each has one request outstanding."""

    def __init__(self, load: Load) -> None:
        self.members: list[Client] = []
        self._load = load
        self._open: dict[str, int] = {}
        self._answers: Counter[str] = Counter()

    def ask(self, slot: int) -> None:
        number, client = self._load.begin(slot), f"c{slot}"
        self._open[client] = number
        self._answers[client] = 0
        body = SYSTEM.sign({}, client, number, {"type": "write", "key": number % KEYS, "value": VALUE})
        line = msgspec.json.encode({"src": client, "dest": "", "body": {**body, "msg_id": number}}) + b"\n"
        for member in self.members:
            member.transport.write(line)

    def answered(self, client: str, body: dict[str, Any]) -> None:
        if body["type"] != "write_ok":
            raise RuntimeError(f"refused: {body}")
        if self._open.get(client) == body["in_reply_to"]:
            self._answers[client] += 1
            if self._answers[client] == SYSTEM.answers(MEMBERS):
                del self._open[client]
                if self._load.done(int(client[1:])):
                    self.ask(int(client[1:]))


async def drive(ports: list[int], outstanding: int, seconds: float, first: int) -> Measured:
    load = Load(seconds, first)
    crowd = Crowd(load)
    for port in ports:
        _, client = await asyncio.get_running_loop().create_connection(
            lambda: Client(crowd), "127.0.0.1", port
        )
        crowd.members.append(client)
    for slot in range(outstanding):
        crowd.ask(1000 + slot)
    await load.finished
    for client in crowd.members:
        client.transport.close()
    return load.measured()


def decided(port: int) -> int:
    with urllib.request.urlopen(f"http://127.0.0.1:{port}/healthz") as page:
        return int(json.load(page)["apply_index"])


def ready(nodes: Running) -> None:
    """Wait until all members are connected with each other."""
    links = f"splitbrain_accepted_total {MEMBERS - 1}\n"
    for port in nodes.metrics_ports:
        for _ in range(600):
            with suppress(OSError), urllib.request.urlopen(f"http://127.0.0.1:{port}/metrics") as page:
                if links in page.read().decode():
                    break
            time.sleep(0.1)
        else:
            raise TimeoutError("the members did not find one another in a minute")


def growth(sizes: list[int], heights: int = 50) -> None:
    """Print the number of messages a decision for clusters of these sizes, without faults."""
    print("\nmembers  messages a decision  (n-1)(2n+1)")
    for n in sizes:
        spec = msgspec.convert({"system": "bft", "workload": "register", "nodes": n, "seed": 1}, RunSpec)
        cluster = SimCluster(spec, SYSTEM, Streams(1))
        caller = Caller(
            cluster,
            cluster.nodes,
            0,
            10**10,
            sessions=True,
            answers=SYSTEM.answers(n),
            sign=partial(sign, {}),
        )
        cluster.drive(ask_often(cluster, caller, heights))
        count = sum(link.delivered for link in cluster.links().values())
        print(f"{n:7d} {count / heights:20.1f} {(n - 1) * (2 * n + 1):12d}")


async def ask_often(cluster: SimCluster, caller: Caller, times: int) -> None:
    await cluster.start_all()
    for value in range(times):
        await caller("n0", {"type": "write", "key": "x", "value": value})
    await cluster.sleep_until(cluster.now() + 50_000_000)


def run_bft(seconds: float, wanted: list[int]) -> None:
    with tempfile.TemporaryDirectory(dir=".") as name, running("bft", MEMBERS, Path(name)) as nodes:
        ready(nodes)
        for number, outstanding in enumerate(wanted):
            before, theirs, mine = decided(nodes.metrics_ports[0]), cpu_of(nodes.pids), own_cpu()
            first = 10_000_000 * (number + 1)
            measured = asyncio.run(drive(nodes.client_ports, outstanding, seconds, first))
            theirs, mine = cpu_of(nodes.pids) - theirs, own_cpu() - mine
            heights = decided(nodes.metrics_ports[0]) - before
            per_op = 1e6 / measured.count
            show(Row("bft (fsync)", outstanding, measured, theirs * per_op, mine * per_op))
            each = measured.count / heights
            print(f"{'':24} {heights / measured.seconds:13.0f} decisions/s, {each:.1f} requests in each")


def shares(seconds: float, outstanding: int) -> None:
    """Print where the first member spends its processor time."""
    with tempfile.TemporaryDirectory(dir=".") as name:
        folder = Path(name)
        with running("bft", MEMBERS, folder, folder / "profile") as nodes:
            ready(nodes)
            before = threads_cpu(nodes.pids[0])
            measured = asyncio.run(drive(nodes.client_ports, outstanding, seconds, 1))
            spent = {t: cpu - before.get(t, 0) for t, cpu in threads_cpu(nodes.pids[0]).items()}
        samples = json.loads((folder / "profile-0").read_bytes())
    print(f"\na member's time at {outstanding} outstanding, while {measured.rate:.0f} ops/s:")
    show_shares(samples, spent, nodes.pids[0], measured.count, SHARES)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seconds", type=float, default=5.0)
    parser.add_argument("--outstanding", type=int, nargs="+", default=[1, 16, 64])
    parser.add_argument("--sizes", type=int, nargs="*", default=[4, 7, 10, 13, 16])
    given = parser.parse_args()
    print("system           outstanding    ops/s   p50 ms   p99 ms   CPU us/op: nodes  client")
    run_ours(given.seconds, given.outstanding)
    run_bft(given.seconds, given.outstanding)
    for outstanding in (given.outstanding[0], given.outstanding[-1]):
        shares(given.seconds, outstanding)
    growth(given.sizes)


if __name__ == "__main__":
    main()
