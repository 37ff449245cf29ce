"""How fast the simulator is: five-node Raft at 200 ops/s with every checker and monitor on.

    python -m benchmarks.speed.simulation [--seeds N] [--nemesis partition]
    python -m benchmarks.speed.simulation --short [--seconds 20] [--commit c7ec365]
    python -m benchmarks.speed.simulation --memory 100000
    python -m benchmarks.speed.simulation --commands OLD/bin NEW/bin [--turns 3]

Prints simulated seconds a second, delivered messages a second, messages an operation, and where the time goes
(by module, from a profile of one run), all a second of processor time. The peer, measured in the same process,
is a bare heap of virtual time whose nodes only bounce messages: what is left of it is the price of real cores,
disks, checks and records.

``--short`` prints, for each system, a hunt's short runs per processor second beside the runs of the hunt of an
earlier commit, measured in turns. Short runs count only if a fault took effect and a write was acknowledged.
``--memory`` prints the resident memory of a process that executes that many short runs of Raft.
``--commands`` prints the CPU seconds of a failing and a valid ``splitbrain test`` in two installations.
The exit code is 1 if a verdict is not the expected one, or if the two installations give different histories.
"""

from __future__ import annotations

import argparse
import cProfile
import os
import pickle
import pstats
import subprocess
import sys
import tempfile
import time
from collections import Counter
from heapq import heappop, heappush
from pathlib import Path
from statistics import median

import msgspec

from benchmarks.earlier import ROOT, checkout
from checkers import history
from checkers.history import NEMESIS
from harness.campaigns.results.hunt_coverage import ShortRuns
from harness.executing.time_and_memory_limits import resident_mb
from harness.hunting.recipes.rare_behaviours import Corpus
from harness.hunting.search_space.space import SearchSpace, search_space
from harness.hunting.simulating.execute_short_runs import batch
from harness.planning.spec import RunSpec
from harness.running.run import execute


def bare_heap(messages: int = 300_000) -> float:
    """Return the messages a second of a bare event heap, whose five nodes answer each message with another."""
    heap = [(i, i, i % 5) for i in range(20)]
    sequence, start = 20, time.process_time()
    for _ in range(messages):
        now, _, node = heappop(heap)
        sequence += 1
        heappush(heap, (now + 700 + sequence % 600, sequence, (node + 1) % 5))
    return messages / (time.process_time() - start)


def spec(seed: int, nemesis: list[str]) -> RunSpec:
    return RunSpec(name="bench", seed=seed, nemesis=nemesis, rate=200.0, time_limit=30.0)


def room(path: str) -> str:
    """Return the file of a profiled function, relative to the project."""
    try:
        return str(Path(path).resolve().relative_to(ROOT))
    except ValueError:
        return "built-in and libraries"


EARLIER = """
import sys, tempfile, time
from pathlib import Path
from harness.hunting.draw import drawn
from harness.hunting.space import search_space
from harness.run import execute
from harness.spec import RunSpec

space, seed = search_space(RunSpec(system=sys.argv[1])), 0
for seconds in sys.stdin:
    start, first = time.process_time(), seed
    while time.process_time() - start < float(seconds):
        with tempfile.TemporaryDirectory() as folder:
            execute(drawn(space, seed), Path(folder), report=False)
        seed += 1
    print(seed - first, time.process_time() - start, flush=True)
"""
"""the earlier hunt: for each line of input, it executes runs for that many seconds, and prints how many it made"""
TURNS = 5
BATCH, MEMORY_BATCH = 10, 250


def short_runs(commit: str, seconds: float) -> None:
    with checkout(commit, compiled=True) as earlier:
        for system in ("raft", "gossip", "bft", "fleet"):
            long, short = in_turns(system, earlier, seconds)
            print(
                f"{system:7}{short:6.1f} short runs/s  {long:5.2f} runs/s at {commit}  ratio {short / long:4.1f}"
            )


def go_on(space: SearchSpace, totals: ShortRuns, corpus: Corpus, size: int = BATCH) -> Corpus:
    """Make the next batch of a series, as a hunt does, which sends the corpus to a worker and back."""
    began = time.process_time()
    made = batch(space, range(totals.runs, totals.runs + size), sent(corpus))
    corpus = sent(made.corpus)
    made.totals.cpu_s = time.process_time() - began
    totals.add(made.totals)
    if made.failed:
        failed, failures = made.failed[0]
        sys.exit(f"invalid: {[one.sign for one in failures]} {msgspec.json.encode(failed.spec).decode()}")
    return corpus


def sent(corpus: Corpus) -> Corpus:
    received: Corpus = pickle.loads(pickle.dumps(corpus))
    return received


def in_turns(system: str, earlier: Path, seconds: float) -> tuple[float, float]:
    """Return the runs a second of the earlier hunt, and the short runs a second of this one."""
    space, totals, runs, spent_s = search_space(RunSpec(system=system)), ShortRuns(), 0, 0.0
    command, corpus = [sys.executable, "-c", EARLIER, system], Corpus()
    with subprocess.Popen(
        command, cwd=earlier, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True
    ) as other:
        assert other.stdin is not None
        assert other.stdout is not None
        for turn in range(TURNS + 1):
            print(seconds / TURNS if turn else 1, file=other.stdin, flush=True)
            made, took_s = other.stdout.readline().split()
            if not turn:  # both sides import their checkers first
                batch(space, range(10**6, 10**6 + 3 * BATCH))
                continue
            runs, spent_s = runs + int(made), spent_s + float(took_s)
            while totals.cpu_s < turn * seconds / TURNS / 2:
                corpus = go_on(space, totals, corpus)
    return runs / spent_s, totals.telling / totals.cpu_s


def memory(runs: int) -> None:
    space, totals, corpus = search_space(RunSpec()), ShortRuns(), Corpus()
    for tenth in range(1, 11):
        while totals.runs < runs * tenth // 10:
            corpus = go_on(space, totals, corpus, MEMORY_BATCH)
        print(f"{resident_mb():4} MB after {totals.verdicts}", flush=True)


COMMANDS = {
    "failing test, 30 s, explained": (1, "--bug short-read-quorum --nemesis partition --time-limit 30"),
    "valid test of Raft, 100 s": (0, "--time-limit 100"),
}
"""row -> the expected exit code, and the arguments"""


def timed_test(installation: Path, arguments: str, code: int) -> tuple[float, str]:
    """Return the CPU seconds and the clients' operations of one ``splitbrain test``."""
    with tempfile.TemporaryDirectory() as scratch:
        command = [installation.absolute() / "splitbrain", "test", "--nodes=3", "--seed=1", "--store=store"]
        process = subprocess.Popen([*command, *arguments.split()], cwd=scratch, stdout=subprocess.DEVNULL)
        _, status, usage = os.wait4(process.pid, 0)
        process.returncode = os.waitstatus_to_exitcode(status)
        if process.returncode != code:
            sys.exit(f"{installation}: test {arguments} exited with {process.returncode}")
        ops = history.read(Path(scratch, "store/latest/history.jsonl"))
        # Releases differ in what else they record.
        requests = repr(
            [(op.time, op.process, op.type, op.f, op.value) for op in ops if op.process != NEMESIS]
        )
        return usage.ru_utime + usage.ru_stime, requests


def commands(installations: list[Path], turns: int) -> None:
    for installation in installations:
        timed_test(installation, "--time-limit 1", 0)  # compiles its source files
    print(f"{'CPU seconds, least of ' + str(turns):32}{'first':>7}{'second':>8}{'ratio':>7}")
    for row, (code, arguments) in COMMANDS.items():
        made = [timed_test(one, arguments, code) for _ in range(turns) for one in installations]
        if len({requests for _, requests in made}) > 1:
            sys.exit(f"{row}: the histories differ")
        first, second = (min(seconds for seconds, _ in made[side::2]) for side in (0, 1))
        print(f"{row:32}{first:7.1f}{second:8.1f}{second / first:7.2f}", flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("--seeds", type=int, default=5)
    parser.add_argument("--nemesis", default="", help="families of faults; without, all 200 ops/s arrive")
    parser.add_argument("--short", action="store_true", help="compare short runs with an earlier hunt")
    parser.add_argument("--commit", default="c7ec365")
    parser.add_argument("--seconds", type=float, default=20.0, help="of the earlier hunt, for each system")
    parser.add_argument("--memory", type=int, metavar="RUNS", help="watch memory over this many short runs")
    parser.add_argument("--commands", type=Path, nargs=2, metavar="BIN", help="compare two installations")
    parser.add_argument("--turns", type=int, default=3, help="of each command")
    args = parser.parse_args()
    if args.commands:
        commands(args.commands, args.turns)
        return
    if args.short:
        short_runs(args.commit, args.seconds)
        return
    if args.memory:
        memory(args.memory)
        return
    nemesis = [n for n in args.nemesis.split(",") if n]
    rows = []
    with tempfile.TemporaryDirectory() as scratch:
        for seed in range(1, args.seeds + 1):
            start = time.process_time()
            outcome = execute(spec(seed, nemesis), Path(scratch) / str(seed), report=False)
            elapsed = time.process_time() - start
            if outcome.verdict != "valid":
                sys.exit(f"the run of seed {seed} is {outcome.verdict}")
            summary = outcome.summary
            world = summary["world"]
            virtual_s = world["virtual_ns"] / 1e9
            rows.append(
                (
                    virtual_s / elapsed,
                    world["delivered"] / elapsed,
                    world["delivered"] / summary["operations"],
                    summary["operations"] / elapsed,
                    summary["check_s"] / elapsed,
                )
            )
            print(
                f"seed {seed}: {rows[-1][0]:6.1f}x real time  {rows[-1][1]:9,.0f} messages/s  "
                f"{rows[-1][3]:7,.0f} operations/s  {rows[-1][2]:5.1f} messages/operation  "
                f"{rows[-1][4]:4.0%} in checkers after the run"
            )
        profile = cProfile.Profile()
        profile.runcall(execute, spec(1, nemesis), Path(scratch) / "profiled", report=False)
    speed, delivered = median(r[0] for r in rows), median(r[1] for r in rows)
    peer = median(bare_heap() for _ in range(5))
    print(f"median: {speed:.1f}x real time, {delivered:,.0f} messages/s on one core")
    print(f"ratio to a bare heap ({peer:,.0f} messages/s): {delivered / peer:.3f}")
    shares: Counter[str] = Counter()
    for (path, _, _), (_, _, own, _, _) in pstats.Stats(profile).stats.items():  # type: ignore[attr-defined]
        shares[room(path)] += own
    total = sum(shares.values())
    for name, own in shares.most_common(15):
        print(f"  {own / total:5.1%}  {name}")


if __name__ == "__main__":
    main()
