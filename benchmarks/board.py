"""Measures the throughput and latency of a fleet's board, and the start-up time and memory of `splitbrain-mcp`.

    python benchmarks/board.py [--seconds 5] [--agents 1 20 100] [--members 1 3]
    python benchmarks/board.py --commit 4181557 [--rounds 3]
    python benchmarks/board.py --large
    python benchmarks/board.py --bft [--seconds 5] [--agents 1 20 100]
    python benchmarks/board.py --footprint

Members are processes on loopback, with fsync, authentication and TLS. Each agent is an `AsyncFleet` in this
process and has one request in flight. "notes" writes 100 bytes to one of 64 keys. "claims" acquires and releases an
uncontended lock; its latency is that of acquiring. The last two columns are CPU time (user and system) per note or
claim.

The figures for `splitbrain-mcp` are medians of 20 starts, taken when it has answered `initialize`. The time to the
first note includes `splitbrain fleet up` in an empty directory.

`--commit` runs this benchmark and that commit's own in alternating rounds, with `--bft` too if the commit has it, and
prints the medians and their ratios. It exits with status 1 if a rate is more than 20 % lower than the commit's.

`--large` measures a node's CPU time per request on a board of 100,000 notes and 50,000 tasks, and on one a tenth of
that size, in alternating rounds. It also times `splitbrain fleet add --file` with 1,000 tasks. It exits with status 1
if a request takes 20 ms or twice as long as on the small board, or if the file takes two seconds.

`--bft` starts three Raft nodes and four Tendermint validators with `splitbrain fleet up`, one fleet after the other,
and prints a Markdown table of the claims per second and their latency.

`--footprint` gives both fleets 10,000 tasks, and overwrites a note of 1 MB 1,000 times. It prints the most resident
memory and disk space that any node used. It exits with status 1 if a validator used over twice a Raft node's.
"""

from __future__ import annotations

import argparse
import asyncio
import json
import os
import re
import subprocess
import sys
import tempfile
import time
from collections import defaultdict
from collections.abc import Awaitable, Callable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from statistics import median

from benchmarks.earlier import ROOT, checkout
from benchmarks.peers.load import Load, Measured, percentile
from benchmarks.tcp_cluster import Running, cpu_of, leader, own_cpu, running
from fleet.client import AsyncFleet, Fleet
from fleet.local import Local
from fleet.overview import fetch_overview

KEYS = 64
VALUE = "v" * 100
STARTS = 20
SPLITBRAIN = [sys.executable, "-m", "harness.cli", "fleet"]
NOTES, TASKS, IN_FILE = 100_000, 50_000, 1000
ROUNDS, REQUESTS = 5, 20
REQUEST_MS_MAX, GROWTH_MAX, FILE_S_MAX = 20.0, 2.0, 2.0
RATE_RATIO_MIN = 0.8
RAFT, BFT = ("--members", "3"), ("--strategy", "bft")
FOOTPRINT_TASKS, OVERWRITES, NOTE_BYTES, FOOTPRINT_RATIO_MAX = 10_000, 1000, 1_000_000, 2.0
PROBES: dict[str, Callable[[Fleet], object]] = {
    "a page of ten notes": lambda fleet: fleet.find_keys("note-", after="note-002000", limit=10),
    "a page of ten tasks": lambda fleet: fleet.find(after="task-002000", limit=10),
    "a claim": lambda fleet: fleet.claim(holder="benchmark", lease_s=3600),
    "status": lambda fleet: fetch_overview(fleet, {}),
}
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


async def drive(step: Step, address: str, key_file: Path | None, agents: int, seconds: float) -> Measured:
    fleets = [AsyncFleet(address, str(key_file or ""), patience_s=60) for _ in range(agents)]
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


@contextmanager
def started(options: tuple[str, ...]) -> Iterator[Path]:
    """Yield the directory of a new fleet, which `splitbrain fleet up` has started with these options."""
    with tempfile.TemporaryDirectory(dir=".") as name, ExitStack() as stack:
        folder = Path(name).absolute()
        os.environ["XDG_CONFIG_HOME"] = str(folder / "config")  # for the operator's key
        stack.callback(Local(folder).stop)
        (folder / ".fleet").mkdir()
        subprocess.run([*SPLITBRAIN, "up", *options], cwd=folder, stdout=subprocess.DEVNULL, check=True)
        yield folder


def disk_bytes(directory: Path) -> int:
    """Return the size of the files of a running node, which may delete some meanwhile."""
    total = 0
    for path in directory.iterdir():
        with suppress(FileNotFoundError):
            total += path.stat().st_size
    return total


def peak_memory_bytes(pid: int) -> int:
    (kilobytes,) = re.findall(r"VmHWM:\s*(\d+)", Path(f"/proc/{pid}/status").read_text())
    return 1024 * int(kilobytes)


def footprint(options: tuple[str, ...]) -> tuple[int, int]:
    """Fill a new fleet and overwrite a note. Return the most bytes of memory and of disk that a node used."""
    with started(options) as folder, Fleet(str(folder), patience_s=120) as fleet:
        asyncio.run(fill(folder, 0, FOOTPRINT_TASKS))
        local, disk = Local(folder), 0
        processes = local.processes
        for number in range(OVERWRITES):
            fleet.put("plan", str(number).ljust(NOTE_BYTES, "x"))
            disk = max(disk, *(disk_bytes(local.root / name) for name in processes))
        return max(peak_memory_bytes(process.pid) for process in processes.values()), disk


def measure_footprint() -> bool:
    """Print the footprints of a Raft node and of a validator. Return whether their ratios are within the limit."""
    rows = list(zip(("memory", "disk"), footprint(RAFT), footprint(BFT), strict=True))
    print(f"{'peak MB':8} {'Raft':>6} {'bft':>6}  ratio")
    for name, raft, bft in rows:
        print(f"{name:8} {raft / 1e6:6.0f} {bft / 1e6:6.0f} {bft / raft:6.2f}")
    return all(bft <= FOOTPRINT_RATIO_MAX * raft for _, raft, bft in rows)


def measure_bft(agent_counts: list[int], seconds: float) -> None:
    cells: dict[int, list[str]] = defaultdict(list)
    for options in (RAFT, BFT):
        with started(options) as folder:
            for agents in agent_counts:
                m = asyncio.run(drive(claim, str(folder), None, agents, seconds))
                p50, p99 = (percentile(m.latencies, percent) * 1e3 for percent in (50, 99))
                cells[agents].append(f"{m.rate:,.0f} ({p50:.1f}, {p99:.1f})")
    print(
        "| Agents | Raft, 3 nodes: claims/s (p50, p99 latency in ms) | `bft`, 4 validators |\n|---|---|---|"
    )
    for agents, row in cells.items():
        print(f"| {agents} | {' | '.join(row)} |")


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
    begun = time.perf_counter()
    subprocess.run([*SPLITBRAIN, "up"], cwd=folder, stdout=subprocess.DEVNULL, check=True)
    with Fleet(str(folder)) as fleet:
        fleet.put("first", VALUE)
        assert fleet.get("first").value == VALUE
    took = time.perf_counter() - begun
    subprocess.run([*SPLITBRAIN, "down"], cwd=folder, stdout=subprocess.DEVNULL, check=True)
    return took


async def fill(folder: Path, notes: int, tasks: int) -> None:
    """Write notes, and add tasks of which every other one waits for the one before it."""

    async def write(first: int) -> None:
        for i in range(first, notes, 100):
            await fleet.put(f"note-{i:06}", VALUE)

    async with AsyncFleet(str(folder), patience_s=120) as fleet:
        await asyncio.gather(*map(write, range(100)))
        for first in range(0, tasks, 1000):
            await fleet.add_all(
                {"name": f"task-{i:06}", "what": VALUE, "after": [f"task-{i - 1:06}"] * (i % 2)}
                for i in range(first, first + 1000)
            )


def request_ms(pid: int, fleet: Fleet, probe: Callable[[Fleet], object]) -> float:
    """Return the CPU time of all of a node's threads per request."""

    def ran_ns() -> int:
        return sum(int(path.read_text().split()[0]) for path in Path(f"/proc/{pid}/task").glob("*/schedstat"))

    before = ran_ns()
    for _ in range(REQUESTS):
        probe(fleet)
    return (ran_ns() - before) / REQUESTS / 1e6


def add_file(folder: Path, pid: int) -> tuple[float, float]:
    """Add a chain of tasks from a YAML file. Return the wall time, and the CPU time of command and node, in s."""
    lines = (
        f"- name: file-{i}\n  what: step {i}\n  after: [{f'file-{i - 1}' * (i > 0)}]\n"
        for i in range(IN_FILE)
    )
    (folder / "plan.yaml").write_text("".join(lines))
    begun, ran = time.perf_counter(), sum(os.times()[2:4]) + cpu_of([pid])
    subprocess.run(
        [*SPLITBRAIN, "add", "--file", "plan.yaml"], cwd=folder, stdout=subprocess.DEVNULL, check=True
    )
    return time.perf_counter() - begun, sum(os.times()[2:4]) + cpu_of([pid]) - ran


def measure_large() -> bool:
    """Print the costs on a small and on a large board. Return whether they are within their limits."""
    boards, within = [], True
    with ExitStack() as stack:
        for share in (10, 1):
            folder = Path(stack.enter_context(tempfile.TemporaryDirectory()))
            local = Local(folder)
            stack.callback(local.stop)
            subprocess.run([*SPLITBRAIN, "up"], cwd=folder, stdout=subprocess.DEVNULL, check=True)
            asyncio.run(fill(folder, NOTES // share, TASKS // share))
            boards.append((local.processes["n1"].pid, stack.enter_context(local.client())))
        print(f"node's CPU ms for      a tenth  {NOTES:,} notes, {TASKS:,} tasks")
        for name, probe in PROBES.items():
            rounds = [[request_ms(*board, probe) for board in boards] for _ in range(ROUNDS)]
            small, large = map(median, zip(*rounds, strict=True))
            within &= large < REQUEST_MS_MAX and large <= GROWTH_MAX * small
            print(f"{name:21} {small:8.2f} {large:8.2f}", flush=True)
        wall, ran = add_file(folder, boards[-1][0])
        print(f"{IN_FILE:,} tasks from a file: {wall:.2f} s, {ran:.2f} s of CPU")
    return within and wall < FILE_S_MAX


def output_of(source: Path, arguments: list[str]) -> list[str]:
    """Run the benchmark of the project directory ``source``, with its data under the working directory."""
    environment = {**os.environ, "PYTHONPATH": str(source), "PYTHONDONTWRITEBYTECODE": ""}
    command = [sys.executable, str(source / "benchmarks" / "board.py"), *arguments]
    with tempfile.TemporaryDirectory(dir=".") as name:
        return subprocess.check_output(command, cwd=name, env=environment, text=True).splitlines()


def bft_figures(source: Path, arguments: list[str]) -> dict[str, float]:
    found = {}
    for row in output_of(source, [*arguments, "--bft"])[2:]:
        agents, _, bft = row.strip("| ").split(" | ")
        found[f"bft, {agents} agents: claims/s"] = float(bft.split()[0].replace(",", ""))
    return found


def figures(source: Path, arguments: list[str]) -> dict[str, float]:
    mcp, first, _, *rows = output_of(source, arguments)
    found = dict(
        zip(("mcp ms", "mcp CPU ms", "mcp MB"), map(float, re.findall(r"[\d.]+", mcp)), strict=False)
    )
    found["first note s"] = float(first.split()[-2])
    for what, members, agents, rate, _, _, member_us, client_us in map(str.split, rows):
        case = f"{members} members, {agents} agents: {what}"
        found |= {f"{case}/s": float(rate), f"{case}, CPU µs": float(member_us) + float(client_us)}
    return found


def compare(commit: str, rounds: int, arguments: list[str]) -> bool:
    """Print the figures of a commit and of this tree. Return whether all rates are within their limit."""
    samples: dict[str, dict[Path, list[float]]] = defaultdict(lambda: defaultdict(list))
    with checkout(commit) as earlier:
        has_bft = (earlier / "fleet" / "bft").is_dir()
        for number in range(rounds):
            for source in (ROOT, earlier) if number % 2 else (earlier, ROOT):
                measured = figures(source, arguments) | (bft_figures(source, arguments) if has_bft else {})
                for name, figure in measured.items():
                    samples[name][source].append(figure)
    print(f"{'':38} {commit:>9} {'now':>9}  ratio")
    within = True
    for name, found in samples.items():
        before, now = median(found[earlier]), median(found[ROOT])
        within &= not name.endswith("/s") or now >= RATE_RATIO_MIN * before
        print(f"{name:38} {before:9.1f} {now:9.1f} {now / before:6.2f}")
    return within


def main() -> None:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("--seconds", type=float, default=5.0)
    parser.add_argument("--agents", type=int, nargs="+", default=[1, 20, 100])
    parser.add_argument("--members", type=int, nargs="+", default=[1, 3])
    parser.add_argument("--large", action="store_true", help="measure the costs on a large board instead")
    parser.add_argument("--bft", action="store_true", help="compare the strategies bft and raft instead")
    parser.add_argument("--footprint", action="store_true", help="compare their memory and disk use instead")
    parser.add_argument("--commit", help="compare with this commit")
    parser.add_argument("--rounds", type=int, default=3, help="with --commit: how often each is measured")
    options = parser.parse_args()
    if options.commit:
        arguments = ["--seconds", options.seconds, "--agents", *options.agents, "--members", *options.members]
        sys.exit(0 if compare(options.commit, options.rounds, list(map(str, arguments))) else 1)
    if options.bft:
        measure_bft(options.agents, options.seconds)
        return
    if options.footprint:
        sys.exit(0 if measure_footprint() else 1)
    if options.large:
        sys.exit(0 if measure_large() else 1)
    wall, ran, resident, private = (
        median(column) for column in zip(*(measure_mcp_start() for _ in range(STARTS)), strict=True)
    )
    print(
        f"splitbrain-mcp: {wall:.0f} ms, {ran:.0f} ms of a processor; {resident:.1f} MB, {private:.1f} MB its own"
    )
    with tempfile.TemporaryDirectory() as name:
        print(f"from `splitbrain fleet up` to the first note: {first_note(Path(name)):.1f} s")
    print("what     members  agents        /s   p50 ms   p99 ms members µs  clients µs")
    os.environ["SPLITBRAIN_GUARDED"] = os.environ["SPLITBRAIN_ENCRYPT"] = "1"
    for members in options.members:
        with tempfile.TemporaryDirectory(dir=".") as name:
            key_file = Path(name) / "key"
            key_file.write_text("benchmark")
            with running("fleet", members, Path(name)) as nodes:
                measure(nodes, key_file, options.agents, options.seconds)


if __name__ == "__main__":
    main()
