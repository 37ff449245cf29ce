"""Does a hunt get past a frequent bug, and do several short hunts get as far as a long one?

    python -m benchmarks.detection.further deeper [NAME...] [--minutes 10] [--seeds 3] [--earlier BIN]
    python -m benchmarks.detection.further nights [--system FILE] [--minutes 5] [--nights 3] [--earlier BIN]

`deeper` hunts each system in benchmarks/two_bugs/ until a run shows its deep bug: beside its shallow bug, and once
that is fixed. The former should take at most twice as long. A simulated hunt has one worker, and its time is CPU
time. A model wrote these systems after the steering, so they are no fair sample.

`nights` compares so many hunts in one store with one hunt of their total length. The former should reach nine tenths
as many fault variants and crash points. The default system is the ledger without its bugs.

``--earlier`` names the bin directory of another installation, which is measured too.
The exit code is 1 if the present code misses a target.
"""

from __future__ import annotations

import argparse
import json
import math
import os
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from statistics import median
from typing import Any

import psutil

from benchmarks.earlier import ROOT

SYSTEMS = ("restarts", "registers", "ledger")
REAL = "ledger"
SOURCES = ("benchmarks/two_bugs/*.py", "benchmarks/protocols/chain.py", "examples/caspaxos.py")
SLOWDOWN_MAX, REACH_MIN = 2.0, 0.9


@contextmanager
def project() -> Iterator[Path]:
    with tempfile.TemporaryDirectory() as name:
        for file in (file for pattern in SOURCES for file in ROOT.glob(pattern)):
            shutil.copy(file, name)
        yield Path(name)


def start(programs: Path, directory: Path, bugs: str, **flags: object) -> psutil.Popen:
    options = [f"--{name}={value}" for name, value in flags.items() if value is not None]
    command = [programs / "splitbrain", "hunt", "--no-shrink", "--jobs=1", *options]
    return psutil.Popen(command, cwd=directory, env={**os.environ, "BUGS": bugs}, stdout=subprocess.DEVNULL)


def lines_of(directory: Path, pattern: str) -> Iterator[dict[str, Any]]:
    for file in directory.glob(f"store/*/2*/{pattern}"):
        yield from map(json.loads, file.read_bytes().split(b"\n")[:-1])


def has_deep_bug(run: dict[str, Any]) -> bool:
    """The deep bugs give wrong results, while the shallow ones only crash nodes."""
    return bool(run.get("sign")) and not run["sign"].startswith("startup:") and not run.get("is_liveness")


def cpu_s(hunt: psutil.Process) -> float:
    total_s = 0.0
    for process in (hunt, *hunt.children(recursive=True)):
        with suppress(psutil.Error):
            total_s += sum(process.cpu_times()[:4])
    return total_s


def seconds_to_deep_bug(programs: Path, name: str, bugs: str, seed: int, given: argparse.Namespace) -> float:
    with project() as directory:
        began, is_real = time.monotonic(), name == REAL
        # A busy machine must not cut a simulated hunt short, so only its CPU time limits it.
        flags = {"minutes": given.minutes, "clusters": given.clusters} if is_real else {"minutes": 10_000}
        hunt = start(programs, directory, bugs, system=f"{name}.py", seed=seed, **flags)
        try:
            while True:
                is_over = hunt.poll() is not None
                if is_over and hunt.returncode not in (0, 1, 2):
                    raise SystemExit(f"the hunt of {name} ended with {hunt.returncode}")
                spent_s = time.monotonic() - began if is_real or is_over else cpu_s(hunt)
                if any(map(has_deep_bug, lines_of(directory, "runs.jsonl"))):
                    return spent_s
                if is_over or spent_s > 60 * given.minutes:
                    return math.inf
                time.sleep(0.5)
        finally:
            if hunt.poll() is None:
                hunt.send_signal(signal.SIGTERM)
            hunt.wait()


def deeper(programs: Path, given: argparse.Namespace) -> bool:
    ratios = []
    for name in given.names or SYSTEMS:
        # A hunt takes consecutive seeds, so those of two hunts must be far apart.
        seeds = [given.seed + 1_000_000 * number for number in range(given.seeds)]
        both, fixed = (
            [seconds_to_deep_bug(programs, name, bugs, seed, given) for seed in seeds]
            for bugs in ("shallow deep", "deep")
        )
        ratios.append(median(both) / median(fixed))
        both_s, fixed_s = (" ".join(f"{seconds:.0f}" for seconds in times) for times in (both, fixed))
        print(
            f"  {name}: {both_s} s beside the shallow bug, {fixed_s} s without; {ratios[-1]:.1f}x", flush=True
        )
    return all(ratio <= SLOWDOWN_MAX for ratio in ratios)


def reach(programs: Path, hunts: int, minutes: float, given: argparse.Namespace) -> tuple[int, int]:
    """Return how many variants took effect in these hunts of one store, and at how many points nodes crashed."""
    with project() as directory:
        for night in range(hunts):
            flags = {"minutes": minutes, "clusters": given.clusters, "seed": given.seed + 1_000_000 * night}
            if (code := start(programs, directory, "", system=given.system, **flags).wait()) not in (0, 2):
                raise SystemExit(f"the hunt of {given.system} ended with {code}")
        states = [json.loads(file.read_bytes()) for file in directory.glob("store/*/2*/campaign.json")]
        variants = {name for state in states for name, faults in state["tried"]["shapes"].items() if faults}
        lines = lines_of(directory, "points-*.jsonl")
        points = {
            (line["role"], line["point"]) for line in lines if line.get("how") in ("kill", "power-loss")
        }
        return len(variants), len(points)


def nights(programs: Path, given: argparse.Namespace) -> bool:
    short = reach(programs, given.nights, given.minutes, given)
    long = reach(programs, 1, given.nights * given.minutes, given)
    for what, of_short, of_long in zip(("variants", "crash points"), short, long, strict=True):
        print(f"  {what}: {of_short} in {given.nights} short hunts, {of_long} in a long one", flush=True)
    return all(of_short >= REACH_MIN * of_long for of_short, of_long in zip(short, long, strict=True))


def main() -> int:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    questions = parser.add_subparsers(required=True)
    of_deeper, of_nights = questions.add_parser("deeper"), questions.add_parser("nights")
    of_deeper.add_argument("names", nargs="*", choices=SYSTEMS, metavar="NAME")
    of_deeper.add_argument("--seeds", type=int, default=3)
    of_nights.add_argument(
        "--system", default=f"{REAL}.py", help="an adapter, or the absolute path of a file"
    )
    of_nights.add_argument("--nights", type=int, default=3)
    for question, measure, minutes in ((of_deeper, deeper, 10), (of_nights, nights, 5)):
        question.set_defaults(measure=measure)
        question.add_argument("--minutes", type=float, default=minutes)
        question.add_argument("--seed", type=int, default=1)
        question.add_argument("--clusters", type=int)
        question.add_argument("--earlier", type=Path, metavar="BIN")
    given = parser.parse_args()
    if given.earlier:
        print("earlier:")
        given.measure(given.earlier.resolve(), given)
    print("present:")
    return 0 if given.measure(Path(sys.executable).parent, given) else 1


if __name__ == "__main__":
    sys.exit(main())
