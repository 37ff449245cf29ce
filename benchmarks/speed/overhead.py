"""Splitbrain's own CPU time for a 15-second run on a real cluster, beside that of an earlier commit.

    python -m benchmarks.speed.overhead [--commit REF] [--runs 8] [--only REGEX] [SYSTEM...]

The systems are ``redis``, ``etcd`` and ``nats``, with three nodes each. They need root, FUSE, and their servers on
the PATH. Each row is one campaign of four clusters at once, whose CPU time is divided by its runs. The row ``test``
is a single command, with its start-up and report. Splitbrain's time is that of the command and all its descendants,
except the nodes. The exit code is 1 if a row has unknown runs, or invalid ones of a system that should lose nothing.
"""

from __future__ import annotations

import argparse
import json
import os
import re
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from contextlib import ExitStack, suppress
from pathlib import Path
from typing import NamedTuple

import psutil

from benchmarks.earlier import ROOT, checkout
from benchmarks.orphans import adopt_orphans

SERVERS = {"redis": "redis-", "etcd": "etcd", "nats": "nats-server"}
"""system -> how the names of its processes begin"""
MAY_FAIL = ("redis", "nats")
"""These lose writes with their default settings."""
SECONDS = 15
CLUSTERS = 4
LOW_RATE = 10
"""At a much lower rate, runs are often unknown, because no compare-and-set succeeds."""
SAMPLE_S = 0.05
VERDICTS = {0: "valid", 1: "invalid", 2: "unknown"}


class Case(NamedTuple):
    nemesis: str
    rate: int | None = None
    is_campaign: bool = True

    @property
    def name(self) -> str:
        pace = f"{self.rate}/s" if self.rate else "default rate"
        return f"{self.nemesis}, {pace}" if self.is_campaign else "test"


CASES = (
    Case("partition", LOW_RATE),
    Case("power-loss", LOW_RATE),
    Case("partition"),
    Case("power-loss"),
    Case("partition", is_campaign=False),
)


class Cost(NamedTuple):
    """What one run took, in seconds."""

    own: float
    nodes: float
    elapsed: float
    verdict: str


def arguments(system: str, case: Case, runs: int, folder: Path) -> list[str]:
    """Return the command's arguments. A stated recovery time keeps a campaign from measuring one first."""
    store = ["--store", str(folder / "store")]
    if not case.is_campaign:
        flags = f"--system {system} --nodes 3 --nemesis {case.nemesis} --time-limit {SECONDS} --recovery-s 2 --seed 1"
        return ["test", *flags.split(), *store]
    fields = {
        "system": system,
        "env": "process",
        "nodes": 3,
        "nemesis": [case.nemesis],
        "time_limit": SECONDS,
    }
    fields |= {"recovery_s": 2, **({"rate": case.rate} if case.rate else {})}
    file = folder / "campaign.yaml"
    file.write_text(
        json.dumps(
            {"name": "overhead", "defaults": fields, "seeds": runs, "clusters": CLUSTERS, "runs": [{}]}
        )
    )
    return ["run", str(file), "--no-shrink", *store]


def servers(prefix: str) -> Iterator[tuple[psutil.Process, float]]:
    """Yield this process's descendants whose name begins with ``prefix``, each with its CPU time so far."""
    for process in psutil.Process().children(recursive=True):
        with suppress(psutil.Error):
            if process.name().startswith(prefix):
                yield process, sum(process.cpu_times()[:2])


def children_s() -> float:
    """Wait for all children, including orphans, and return the CPU time of those that have ended so far."""
    with suppress(ChildProcessError):
        while True:
            os.wait()
    return sum(os.times()[2:4])


def cost(root: Path, system: str, case: Case, runs: int) -> Cost:
    runs = runs if case.is_campaign else 1
    nodes_s: dict[psutil.Process, float] = {}
    with tempfile.TemporaryDirectory() as name, tempfile.TemporaryFile("w+") as output:
        command = [sys.executable, "-m", "splitbrain", *arguments(system, case, runs, Path(name))]
        before_s, began = children_s(), time.monotonic()
        with subprocess.Popen(command, cwd=root, stdout=output, stderr=output) as process:
            while process.poll() is None:
                nodes_s.update(servers(SERVERS[system]))
                time.sleep(SAMPLE_S)
        if process.returncode not in VERDICTS:
            output.seek(0)
            raise SystemExit(f"{root}: {system}: exit code {process.returncode}\n{output.read()}")
        total_s, elapsed_s = children_s() - before_s, time.monotonic() - began
    theirs_s = sum(nodes_s.values())
    return Cost((total_s - theirs_s) / runs, theirs_s / runs, elapsed_s / runs, VERDICTS[process.returncode])


def is_expected(system: str, verdict: str) -> bool:
    return verdict == "valid" or (verdict == "invalid" and system in MAY_FAIL)


def main() -> int:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("systems", nargs="*", default=list(SERVERS), metavar="SYSTEM")
    parser.add_argument("--commit")
    parser.add_argument("--runs", type=int, default=8)
    parser.add_argument("--only", default="", metavar="REGEX", help="the rows to measure")
    options = parser.parse_args()
    adopt_orphans()
    expected = []
    with ExitStack() as stack:
        roots = (
            {options.commit: stack.enter_context(checkout(options.commit, compiled=True))}
            if options.commit
            else {}
        )
        roots["this tree"] = ROOT
        for root in roots.values():
            subprocess.run(
                [sys.executable, "-m", "compileall", "-qq", "-x", r"\.venv|tests", root], check=False
            )
        for system in options.systems:
            for case in (case for case in CASES if re.search(options.only, case.name)):
                costs = {name: cost(root, system, case, options.runs) for name, root in roots.items()}
                first = next(iter(costs.values()))
                for name, one in costs.items():
                    own = f"Splitbrain {one.own:5.2f} s ({one.own / first.own:.2f})"
                    rest = f"nodes {one.nodes:5.2f} s  elapsed {one.elapsed:5.1f} s  {one.verdict}"
                    print(f"{system:<6} {case.name:<25} {name:<10} {own}  {rest}", flush=True)
                    expected.append(is_expected(system, one.verdict))
    return int(not all(expected))


if __name__ == "__main__":
    sys.exit(main())
