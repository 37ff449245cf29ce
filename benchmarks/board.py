"""Measures the throughput and latency of a fleet's board, and the start-up time and memory of `splitbrain-mcp`.

    python benchmarks/board.py [--seconds 5] [--agents 1 20 100] [--members 1 3]

Members are processes on loopback, with fsync and authentication. Each agent is an `AsyncFleet` in this process and
has one request in flight. "notes" writes 100 bytes to one of 64 keys. "claims" acquires and releases an uncontended
lock; its latency is that of acquiring. The last two columns are CPU time (user and system) per note or claim.

The figures for `splitbrain-mcp` are medians of 20 starts, taken when it has answered `initialize`. The time to the
first note includes `splitbrain fleet up` in an empty directory.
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
from collections.abc import Awaitable, Callable
from pathlib import Path
from statistics import median

from benchmarks.peers.load import Load, Measured, percentile
from benchmarks.tcp_cluster import Running, cpu_of, leader, own_cpu, running
from fleet.client import AsyncFleet, Fleet

KEYS = 64
VALUE = "v" * 100
STARTS = 20
INITIALIZE = {
    "protocolVersion": "2025-11-25",
    "clientInfo": {"name": "benchmark", "version": "1"},
    "capabilities": {},
}

Step = Callable[[AsyncFleet, int, Load], Awaitable[bool]]


async def note(fleet: AsyncFleet, slot: int, load: Load) -> bool:
    number = load.begin(slot)
    await fleet.put(f"note-{number % KEYS}", VALUE)
    return load.done(slot)


async def claim(fleet: AsyncFleet, slot: int, load: Load) -> bool:
    load.begin(slot)
    held = await fleet.claim(f"lock-{slot}", holder=f"agent-{slot}")
    more = load.done(slot)
    assert held is not None
    await fleet.release(held)
    return more


async def drive(step: Step, address: str, key_file: Path, agents: int, seconds: float) -> Measured:
    fleets = [AsyncFleet(address, str(key_file)) for _ in range(agents)]
    await asyncio.gather(*(fleet.get("connect") for fleet in fleets))
    load = Load(seconds)

    async def work(slot: int, fleet: AsyncFleet) -> None:
        while await step(fleet, slot, load):
            pass
        fleet.close()

    await asyncio.gather(*(work(slot, fleet) for slot, fleet in enumerate(fleets)))
    return load.measured()


def measure(nodes: Running, key_file: Path, agent_counts: list[int], seconds: float) -> None:
    leader_index = leader(nodes.metrics_ports)
    ports = nodes.client_ports[leader_index:] + nodes.client_ports[:leader_index]
    address = ",".join(f"127.0.0.1:{port}" for port in ports)
    for step in (note, claim):
        for agents in agent_counts:
            member_cpu, client_cpu = cpu_of(nodes.pids), own_cpu()
            m = asyncio.run(drive(step, address, key_file, agents, seconds))
            member_cpu, client_cpu = cpu_of(nodes.pids) - member_cpu, own_cpu() - client_cpu
            print(
                f"{step.__name__ + 's':8} {len(nodes.pids):7d} {agents:7d} {m.rate:8.0f}"
                f" {percentile(m.latencies, 50) * 1e3:8.2f} {percentile(m.latencies, 99) * 1e3:8.2f}"
                f" {1e6 * member_cpu / m.count:11.0f} {1e6 * client_cpu / m.count:11.0f}",
                flush=True,
            )


def measure_mcp_start() -> tuple[float, float, float, float]:
    """Start `splitbrain-mcp`. Return its wall and CPU time in ms, and its resident and private memory in MB."""
    begun = time.perf_counter()
    command = [sys.executable, "-c", "from fleet.mcp import main; main()"]
    # allow cached bytecode, which an installed package has
    environment = {name: value for name, value in os.environ.items() if name != "PYTHONDONTWRITEBYTECODE"}
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, env=environment) as process:
        assert process.stdin is not None
        assert process.stdout is not None
        request = {"jsonrpc": "2.0", "id": 1, "method": "initialize", "params": INITIALIZE}
        process.stdin.write(json.dumps(request).encode() + b"\n")
        process.stdin.flush()
        process.stdout.readline()
        wall = time.perf_counter() - begun
        ran_ns = int(Path(f"/proc/{process.pid}/schedstat").read_text().split()[0])
        lines = Path(f"/proc/{process.pid}/smaps_rollup").read_text().splitlines()[1:]
        kilobytes = {name: int(rest.split()[0]) for name, _, rest in (line.partition(":") for line in lines)}
        process.stdin.close()
    private = kilobytes["Private_Clean"] + kilobytes["Private_Dirty"]
    return wall * 1e3, ran_ns / 1e6, kilobytes["Rss"] / 1e3, private / 1e3


def first_note(folder: Path) -> float:
    """Return the seconds that it takes to start a fleet, write a note and read it back."""
    splitbrain = [sys.executable, "-m", "harness.cli", "fleet"]
    begun = time.perf_counter()
    subprocess.run([*splitbrain, "up"], cwd=folder, stdout=subprocess.DEVNULL, check=True)
    with Fleet(str(folder)) as fleet:
        fleet.put("first", VALUE)
        assert fleet.get("first").value == VALUE
    took = time.perf_counter() - begun
    subprocess.run([*splitbrain, "down"], cwd=folder, stdout=subprocess.DEVNULL, check=True)
    return took


def main() -> None:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("--seconds", type=float, default=5.0)
    parser.add_argument("--agents", type=int, nargs="+", default=[1, 20, 100])
    parser.add_argument("--members", type=int, nargs="+", default=[1, 3])
    options = parser.parse_args()
    wall, ran, resident, private = (
        median(column) for column in zip(*(measure_mcp_start() for _ in range(STARTS)), strict=True)
    )
    print(
        f"splitbrain-mcp: {wall:.0f} ms, {ran:.0f} ms of a processor; {resident:.1f} MB, {private:.1f} MB its own"
    )
    with tempfile.TemporaryDirectory() as name:
        print(f"from `splitbrain fleet up` to the first note: {first_note(Path(name)):.1f} s")
    print("what     members  agents        /s   p50 ms   p99 ms members µs  clients µs")
    os.environ["SPLITBRAIN_GUARDED"] = "1"
    for members in options.members:
        with tempfile.TemporaryDirectory(dir=".") as name:
            key_file = Path(name) / "key"
            key_file.write_text("benchmark")
            with running("fleet", members, Path(name)) as nodes:
                measure(nodes, key_file, options.agents, options.seconds)


if __name__ == "__main__":
    main()
