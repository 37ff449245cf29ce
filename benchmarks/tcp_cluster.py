"""Three nodes over TCP on loopback with fsync: operations a second and latency at 1, 16 and 64 outstanding.

    python benchmarks/tcp_cluster.py [--seconds 5] [--outstanding 1 16 64] [--peer pysyncobj] [--peer etcd]
        [--python PATH] [--etcd PATH] [--shares] [--commit c7ec365]

Writes of 100-byte values over 64 keys, by clients on one connection to the leader. Every acknowledged write of ours
is fsynced on a majority. Peers run in the same way in the same run, and are shown as ratios:

- ``pysyncobj``: a replicated dictionary with its journal (which it never fsyncs), batching on and off, and in memory,
  asked by calls inside its leader's process; the package in this Python or in the one that ``--python`` names
- ``etcd``: three members with fsync, asked through the JSON gateway, one connection for each outstanding request

``--commit`` also measures the nodes of an earlier commit, in turns with ours, and gives the ratio of the medians.

CPU is user and system time of all members together, and of the client. ``--shares`` samples our leader in a run of
its own: where its processor time goes. The thread that syncs is the disk's.
"""

from __future__ import annotations

import argparse
import asyncio
import importlib.util
import json
import os
import resource
import shutil
import signal
import subprocess
import sys
import tempfile
import time
import urllib.request
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any, NamedTuple

import msgspec

from benchmarks.earlier import ROOT, checkout
from benchmarks.peers import etcd, pysyncobj
from benchmarks.peers.load import Load, Measured, percentile
from harness.live.ports import free_ports

KEYS = 64
VALUE = "v" * 100
NODES = 3
TURNS = 5
OURS = "splitbrain (fsync)"
PARTS = {
    **dict.fromkeys(("raft/core.py", "raft/log.py", "raft/messages.py", "kv.py", "kernel.py"), "protocol"),
    **dict.fromkeys(("host.py", "clock.py"), "protocol"),
    **dict.fromkeys(("tcp/seal.py", "tcp/frames.py"), "codec"),
    **dict.fromkeys(("tcp/clients.py:_line", "tcp/clients.py:answer"), "codec"),
    **dict.fromkeys(("tcp/node.py:_send", "tcp/node.py:received", "tcp/incoming.py:_frame"), "codec"),
    **dict.fromkeys(("wal.py", "files.py"), "disk"),
}
"""file of the package nodes, or file:function -> the part of the work it counts for; the rest is the event loop's"""


def cpu_of(pids: list[int]) -> float:
    ticks = 0
    for pid in pids:
        stat = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
        ticks += int(stat[11]) + int(stat[12])
    return ticks / os.sysconf("SC_CLK_TCK")


def own_cpu() -> float:
    usage = resource.getrusage(resource.RUSAGE_SELF)
    return usage.ru_utime + usage.ru_stime


class Row(NamedTuple):
    system: str
    outstanding: int
    measured: Measured
    nodes_us: float
    client_us: float


class Running(NamedTuple):
    """Our running nodes, with their ports."""

    client_ports: list[int]
    metrics_ports: list[int]
    pids: list[int]


@contextmanager
def running(
    system: str, nodes: int, folder: Path, profile: Path | None = None, source: Path = ROOT
) -> Iterator[Running]:
    """Run nodes from the project directory ``source`` for as long as the context lasts."""
    ports = free_ports(3 * nodes)
    book = ",".join(f"n{i}=127.0.0.1:{ports[i]}" for i in range(nodes))
    processes = []
    for i in range(nodes):
        place = ["--data", str(folder.resolve() / f"n{i}"), "--client-port", str(ports[nodes + i])]
        place += ["--metrics-port", str(ports[2 * nodes + i])]
        extra = ["--profile", f"{profile.resolve()}-{i}"] if profile is not None else []
        command = [sys.executable, "-m", "nodes", system, "--tcp", "--node", f"n{i}", "--peers", book]
        environment = {**os.environ, "SPLITBRAIN_KEY": "benchmark"}
        with (folder / f"n{i}.log").open("wb") as log:
            processes.append(
                subprocess.Popen([*command, *place, *extra], stderr=log, env=environment, cwd=source)
            )
    try:
        yield Running(ports[nodes : 2 * nodes], ports[2 * nodes :], [p.pid for p in processes])
    finally:
        for process in processes:
            process.send_signal(signal.SIGTERM)
        for process in processes:
            process.wait(20)


@contextmanager
def ours(
    folder: Path, profile: Path | None = None, source: Path = ROOT
) -> Iterator[tuple[int, int, list[int]]]:
    """Run three nodes. Returns (the leader's number, its port for clients, all process ids)."""
    with running("raft", NODES, folder, profile, source) as nodes:
        number = leader(nodes.metrics_ports)
        yield number, nodes.client_ports[number], nodes.pids


class Client(asyncio.Protocol):
    """A connection that many clients share."""

    def __init__(self) -> None:
        self.load: Load | None = None
        self._rest = b""

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self.transport: Any = transport

    def data_received(self, data: bytes) -> None:
        *lines, self._rest = (self._rest + data).split(b"\n")
        again = []
        for line in lines:
            reply = msgspec.json.decode(line)
            assert self.load is not None
            if reply["body"]["type"] == "write_ok":
                slot = int(reply["dest"][1:])
                if self.load.done(slot):
                    again.append(self.request(slot))
            else:
                raise RuntimeError(f"refused: {reply}")
        self.transport.write(b"".join(again))

    def request(self, slot: int) -> bytes:
        assert self.load is not None
        number = self.load.begin(slot)
        body = {"type": "write", "msg_id": number, "key": number % KEYS, "value": VALUE}
        return msgspec.json.encode({"src": f"c{slot}", "dest": "n0", "body": body}) + b"\n"


async def drive_ours(port: int, outstanding: int, seconds: float, first: int) -> Measured:
    _, client = await asyncio.get_running_loop().create_connection(Client, "127.0.0.1", port)
    client.load = load = Load(seconds, first)
    client.transport.write(b"".join([client.request(1000 + slot) for slot in range(outstanding)]))
    await load.finished
    client.transport.close()
    return load.measured()


def leader(status_ports: list[int]) -> int:
    """Return the leader, as /healthz reports it."""
    for _ in range(200):
        for number, port in enumerate(status_ports):
            with suppress(OSError), urllib.request.urlopen(f"http://127.0.0.1:{port}/healthz") as page:
                if json.load(page)["role"] == "leader":
                    return number
        time.sleep(0.1)
    raise RuntimeError("nobody leads")


def measure(
    system: str,
    pids: list[int],
    wanted: list[int],
    drive: Callable[[int, int], Measured],
) -> list[Row]:
    rows = []
    for number, outstanding in enumerate(wanted):
        theirs, mine = cpu_of(pids), own_cpu()
        measured = drive(outstanding, number)
        theirs, mine = cpu_of(pids) - theirs, own_cpu() - mine
        per_op = 1e6 / max(1, measured.count)
        rows.append(Row(system, outstanding, measured, theirs * per_op, mine * per_op))
        show(rows[-1])
    return rows


def show(row: Row) -> None:
    m = row.measured
    print(
        f"{row.system:24} {row.outstanding:4d} {m.rate:8.0f} {percentile(m.latencies, 50) * 1e3:8.2f}"
        f" {percentile(m.latencies, 99) * 1e3:8.2f} {row.nodes_us:8.0f} {row.client_us:8.0f}",
        flush=True,
    )


def run_ours(seconds: float, wanted: list[int], title: str = OURS, source: Path = ROOT) -> list[Row]:
    with tempfile.TemporaryDirectory(dir=".") as name, ours(Path(name), source=source) as (_, port, pids):

        def drive(outstanding: int, number: int) -> Measured:
            return asyncio.run(drive_ours(port, outstanding, seconds, 10_000_000 * (number + 1)))

        return measure(title, pids, wanted, drive)


def run_in_turns(commit: str, seconds: float, wanted: list[int]) -> list[Row]:
    """Measure our nodes and those of ``commit`` in turns. Return the median row of each."""
    with checkout(commit) as earlier:
        sources = ((OURS, ROOT), (commit, earlier))
        # Neither always goes first, in case the machine gets faster or slower.
        order = [pair for turn in range(TURNS) for pair in sources[:: -1 if turn % 2 else 1]]
        rows = [row for pair in order for row in run_ours(seconds, wanted, *pair)]
    rows.sort(key=lambda row: (row.system, row.outstanding, row.measured.rate))
    return rows[TURNS // 2 :: TURNS]


def shares(seconds: float, outstanding: int) -> None:
    """Print where the leader spends its processor time, by sampling."""
    with tempfile.TemporaryDirectory(dir=".") as name:
        folder = Path(name)
        with ours(folder, folder / "profile") as (number, port, pids):
            before = threads_cpu(pids[number])
            measured = asyncio.run(drive_ours(port, outstanding, seconds, 1))
            spent = {t: cpu - before.get(t, 0) for t, cpu in threads_cpu(pids[number]).items()}
        samples = json.loads((folder / f"profile-{number}").read_bytes())
    print(f"\nthe leader's time at {outstanding} outstanding, while {measured.rate:.0f} ops/s:")
    show_shares(samples, spent, pids[number], measured.count)


def show_shares(
    samples: list[tuple[str, str, int]],
    spent: dict[int, float],
    pid: int,
    count: int,
    parts: Mapping[str, str] = PARTS,
) -> None:
    """Print where a node spent its time, from samples of its main thread and the time of each thread."""
    total, disk = sum(spent.values()), sum(cpu for thread, cpu in spent.items() if thread != pid)
    sums = dict.fromkeys([*dict.fromkeys(parts.values()), "loop"], 0.0)
    sums["disk"] = disk
    per_sample = (total - disk) / sum(seen for _, _, seen in samples)
    for place, name, seen in samples:
        part = place.partition("/nodes/")[2]
        sums[parts.get(f"{part}:{name}") or parts.get(part, "loop")] += seen * per_sample
    for group, took in sums.items():
        print(f"  {group:10} {took / total:5.0%}  {took / count * 1e6:6.1f} us/op")


def threads_cpu(pid: int) -> dict[int, float]:
    """Return the processor seconds of each thread. The main thread has the process's id."""
    found = {}
    for task in Path(f"/proc/{pid}/task").iterdir():
        stat = (task / "stat").read_text().rpartition(")")[2].split()
        found[int(task.name)] = (int(stat[11]) + int(stat[12])) / os.sysconf("SC_CLK_TCK")
    return found


def run_pysyncobj(given: argparse.Namespace) -> list[Row]:
    rows: list[Row] = []
    for batching, journal in ((True, True), (False, True), (False, False)):
        title = f"pysyncobj{'' if batching else ' unbatched'}{' journal' if journal else ' memory'}"
        with (
            tempfile.TemporaryDirectory(dir=".") as name,
            pysyncobj.cluster(
                given.python, Path(name), free_ports(NODES), batching=batching, journal=journal
            ) as (pids, drive),
        ):
            rows += measure(title, pids, given.outstanding, lambda n, _, drive=drive: drive(n, given.seconds))
    return rows


def run_etcd(given: argparse.Namespace) -> list[Row]:
    if given.etcd is None:
        print("etcd: no such program")
        return []
    ports = free_ports(2 * NODES)
    with (
        tempfile.TemporaryDirectory(dir=".") as name,
        etcd.cluster(given.etcd, Path(name), ports) as (pids, drive),
    ):
        return measure("etcd (fsync)", pids, given.outstanding, lambda n, _: drive(n, given.seconds))


PEERS = {"pysyncobj": run_pysyncobj, "etcd": run_etcd}


def ratios(rows: list[Row]) -> None:
    base = {row.outstanding: row for row in rows if row.system == OURS}
    for row in rows:
        if row.system != OURS and row.outstanding in base:
            ratio = base[row.outstanding].measured.rate / row.measured.rate
            print(f"ratio at {row.outstanding:3d}: splitbrain / {row.system}: {ratio:.2f}")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seconds", type=float, default=5.0)
    parser.add_argument("--outstanding", type=int, nargs="+", default=[1, 16, 64])
    parser.add_argument("--peer", action="append", default=[], choices=sorted(PEERS))
    parser.add_argument("--python", default=sys.executable, help="a Python that has pysyncobj")
    parser.add_argument("--etcd", default=shutil.which("etcd"), help="the program")
    parser.add_argument("--shares", action="store_true")
    parser.add_argument("--commit", help="also measure the nodes of this commit")
    given = parser.parse_args()
    loop = "uvloop" if importlib.util.find_spec("uvloop") else "asyncio"
    print(f"three nodes on loopback, values of {len(VALUE)} bytes, {given.seconds:g} s each, loop: {loop}")
    print("system           outstanding    ops/s   p50 ms   p99 ms   CPU us/op: nodes  client")
    sizes = given.seconds, given.outstanding
    rows = run_in_turns(given.commit, *sizes) if given.commit else run_ours(*sizes)
    for name in given.peer:
        rows += PEERS[name](given)
    ratios(rows)
    if given.shares:
        shares(given.seconds, given.outstanding[-1])


if __name__ == "__main__":
    main()
