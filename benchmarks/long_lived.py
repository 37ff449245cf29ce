"""How three Raft members over TCP serve their users after long use.

    python benchmarks/long_lived.py writes [--count 1000000] [--tree FOLDER]
    python benchmarks/long_lived.py state [--megabytes 500] [--tree FOLDER]

``writes``: so many writes of 100 bytes to 1,000 keys; then the disk and memory of each member, and how long all of
them take to serve again after a restart. ``--tree`` has the members of another version of the project.

``state``: one member is gone while the others get so many megabytes. Then the longest silence of a member while it
takes a snapshot of all that, beside the longest one before; how long the member that was gone takes to catch up; and
how fast clients are served meanwhile, beside before.
"""

from __future__ import annotations

import argparse
import asyncio
import json
import os
import subprocess
import sys
import tempfile
import time
import urllib.request
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any

import msgspec

from benchmarks.tcp_cluster import leader
from harness.live.ports import free_ports

encode, decode = msgspec.json.encode, msgspec.json.decode

NODES = 3
OUTSTANDING = 1_000
"""the most writes outstanding on one connection, if they are no more than 1 MB together"""
PATIENT = {"election_ms_min": 1_000, "election_ms_max": 2_000}
"""settings with which no leader changes because the machine is busy"""
PROBE = b'{"type":"init","msg_id":1,"node_id":"nobody","node_ids":[]}\n'
"""a request that a member answers at once, whatever the cluster does"""


class Members:
    """Members that are started and killed one by one."""

    def __init__(self, folder: Path, tree: Path) -> None:
        self.folder = folder
        self._tree = tree
        ports = free_ports(3 * NODES)
        self._peers = ",".join(f"n{i}=127.0.0.1:{ports[i]}" for i in range(NODES))
        self.clients, self.metrics = ports[NODES : 2 * NODES], ports[2 * NODES :]
        self._running: dict[int, subprocess.Popen[bytes]] = {}

    def start(self, number: int) -> None:
        place = ["--data", str(self.folder / f"n{number}"), "--client-port", str(self.clients[number])]
        place += ["--config", json.dumps(PATIENT)]
        place += ["--metrics-port", str(self.metrics[number]), "--node", f"n{number}", "--peers", self._peers]
        environment = {**os.environ, "SPLITBRAIN_KEY": "benchmark", "PYTHONPATH": str(self._tree)}
        with (self.folder / f"n{number}.log").open("ab") as log:
            self._running[number] = subprocess.Popen(
                [sys.executable, "-m", "nodes", "raft", "--tcp", *place],
                stderr=log,
                env=environment,
                cwd=self._tree,
            )

    def kill(self, *numbers: int) -> None:
        for number in numbers:
            process = self._running.pop(number)
            process.kill()
            process.wait()

    def running(self) -> list[int]:
        return sorted(self._running)

    def pid(self, number: int) -> int:
        return self._running[number].pid

    def memory_mb(self, number: int) -> int:
        status = Path(f"/proc/{self.pid(number)}/status").read_text()
        return int(status.partition("VmRSS:")[2].split()[0]) >> 10

    def disk_mb(self, number: int) -> int:
        return sum(file.stat().st_size for file in (self.folder / f"n{number}").iterdir()) >> 20

    def snapshots(self, number: int) -> int:
        """Return how many snapshots were begun."""
        names = [file.name.partition(".")[2] for file in (self.folder / f"n{number}").glob("summary.*")]
        return max(map(int, names), default=0)

    def status(self, number: int) -> dict[str, Any]:
        with (
            suppress(OSError),
            urllib.request.urlopen(f"http://127.0.0.1:{self.metrics[number]}/healthz") as page,
        ):
            found: dict[str, Any] = json.load(page)
            return found
        return {}


@contextmanager
def members(tree: Path) -> Iterator[Members]:
    with tempfile.TemporaryDirectory(dir=".") as name:
        found = Members(Path(name).resolve(), tree)
        for number in range(NODES):
            found.start(number)
        try:
            yield found
        finally:
            found.kill(*found.running())


class Writer(asyncio.Protocol):
    """A client that keeps ``OUTSTANDING`` writes outstanding until ``ends(count)``, with the number of answers."""

    numbers = 0

    def __init__(self, keys: int, value: str, ends: Callable[[int], bool]) -> None:
        self.count = 0
        self.finished: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        self._keys, self._value, self._ends = keys, value, ends
        self._rest = b""

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport: Any = transport
        count = min(OUTSTANDING, 1_000_000 // len(self._value))
        self._transport.writelines([self._request(f"c{slot}") for slot in range(count)])

    def data_received(self, data: bytes) -> None:
        *lines, self._rest = (self._rest + data).split(b"\n")
        again = []
        for line in lines:
            reply = decode(line)
            self.count += reply["body"]["type"] == "write_ok"
            if not self._ends(self.count):
                again.append(self._request(reply["dest"]))
            elif not self.finished.done():
                self.finished.set_result(None)
        self._transport.write(b"".join(again))

    def _request(self, client: str) -> bytes:
        Writer.numbers += 1
        key = f"key-{Writer.numbers % self._keys}"
        body = {"type": "write", "msg_id": Writer.numbers, "key": key, "value": self._value}
        return encode({"src": client, "dest": "", "body": body}) + b"\n"


def write(port: int, keys: int, size: int, ends: Callable[[int], bool]) -> float:
    """Return the writes a second."""

    async def drive() -> float:
        loop, begun = asyncio.get_running_loop(), time.perf_counter()
        transport, writer = await loop.create_connection(
            lambda: Writer(keys, "v" * size, ends), "127.0.0.1", port
        )
        await writer.finished
        transport.close()
        return writer.count / (time.perf_counter() - begun)

    return asyncio.run(drive())


def for_seconds(seconds: float) -> Callable[[int], bool]:
    until = time.perf_counter() + seconds
    return lambda _: time.perf_counter() > until


def probe(port: int, pid: int) -> None:
    """Print for each answer when it came, how many ms it took, and how many of them the member's loop ran."""
    import socket  # noqa: PLC0415

    spent = Path(f"/proc/{pid}/task/{pid}/schedstat")
    with socket.create_connection(("127.0.0.1", port)) as connection:
        while True:
            asked, before = time.monotonic(), int(spent.read_text().split()[0])
            connection.sendall(PROBE)
            if not connection.recv(1000):
                return
            now, after = time.monotonic(), int(spent.read_text().split()[0])
            print(f"{now} {1000 * (now - asked)} {(after - before) / 1e6}", flush=True)
            time.sleep(0.002)


def measure_writes(count: int, tree: Path) -> None:
    with members(tree) as cluster:
        rate = write(cluster.clients[leader(cluster.metrics)], 1_000, 100, lambda done: done >= count)
        print(f"{count} writes, {rate:.0f} a second")
        for number in range(NODES):
            print(
                f"n{number}: {cluster.disk_mb(number)} MB on disk, {cluster.memory_mb(number)} MB of memory"
            )
        cluster.kill(*range(NODES))
        begun = time.perf_counter()
        for number in range(NODES):
            cluster.start(number)
        while all(cluster.status(number).get("role") != "leader" for number in range(NODES)):
            time.sleep(0.1)
        write(cluster.clients[leader(cluster.metrics)], 1, 1, lambda _: True)
        print(f"served again {time.perf_counter() - begun:.1f} s after a restart of all")


def measure_state(megabytes: int, tree: Path) -> None:
    size = 10_000
    keys = megabytes * 1_000_000 // size
    with members(tree) as cluster:
        first = leader(cluster.metrics)
        port, gone = cluster.clients[first], (first + 1) % NODES
        write(port, keys, size, for_seconds(2))  # members that know of one another take snapshots
        cluster.kill(gone)
        write(port, keys, size, lambda done: done >= keys)
        output = cluster.folder / "probe"
        with output.open("wb") as file:
            asked = ["probe", "--port", str(port), "--pid", str(cluster.pid(first))]
            prober = subprocess.Popen([sys.executable, __file__, *asked], stdout=file)
        begun, known = time.monotonic(), cluster.snapshots(first)
        rate = write(port, keys, size, lambda _: cluster.snapshots(first) > known)
        snapshot = time.monotonic()
        alone = write(port, keys, size, for_seconds(10))
        prober.kill()
        prober.wait()
        answers = [tuple(map(float, line.split())) for line in output.read_text().splitlines()[:-1]]
        print(f"n{first}: {cluster.memory_mb(first)} MB of memory, {cluster.disk_mb(first)} MB on disk")
        for when, since, until in (
            ("before", begun, snapshot),
            ("while it takes a snapshot", snapshot, 1e18),
        ):
            silence = max(ms for at, ms, _ in answers if since < at < until)
            busy = max(ms for at, _, ms in answers if since < at < until)
            print(
                f"longest silence {when}: {silence:.0f} ms, and {busy:.0f} ms of a processor's time at most"
            )
        print(f"clients: {rate:.0f} writes a second before the snapshot, {alone:.0f} meanwhile")
        cluster.start(gone)
        began = time.perf_counter()

        def caught_up(done: int) -> bool:
            if done % 200:
                return False
            there, here = cluster.status(gone).get("apply_index"), cluster.status(first).get("apply_index")
            return there is not None and here is not None and there > here - 1_000

        rate = write(port, keys, size, caught_up)
        print(f"n{gone} caught up in {time.perf_counter() - began:.0f} s")
        print(f"clients meanwhile: {rate:.0f} writes a second, {rate / alone:.2f} of before")


def main() -> None:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("what", choices=["writes", "state", "probe"])
    parser.add_argument("--count", type=int, default=1_000_000)
    parser.add_argument("--megabytes", type=int, default=500)
    parser.add_argument("--tree", type=Path, default=Path.cwd())
    parser.add_argument("--port", type=int, default=0, help=argparse.SUPPRESS)
    parser.add_argument("--pid", type=int, default=0, help=argparse.SUPPRESS)
    given = parser.parse_args()
    if given.what == "writes":
        measure_writes(given.count, given.tree.resolve())
    elif given.what == "state":
        measure_state(given.megabytes, given.tree.resolve())
    else:
        probe(given.port, given.pid)


if __name__ == "__main__":
    main()
