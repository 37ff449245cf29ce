"""The CPU time of a run with breakpoints on 30 changed lines, beside that of the same run without them.

    python -m benchmarks.speed.breakpoints [--pairs 3] [--seconds 10] [--seed 1] [PROGRAM...]

The programs are three nodes of hashicorp/raft (Go), and beanstalkd (C, with -O2). They need what
``benchmarks.detection.changed_lines`` needs. The two runs of a pair execute at the same time, with kills and pauses.
Each observed run begins with all breakpoints, and some lines never run, so its nodes are traced to the end. The time
is that of `splitbrain test` and all its descendants. The exit code is 1 if observing costs more than 5 %,
or if a run is not valid.
"""

from __future__ import annotations

import argparse
import os
import subprocess
import sys
import tempfile
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import NamedTuple

from benchmarks import compiled_programs as programs
from benchmarks.earlier import ROOT
from benchmarks.orphans import adopt_orphans

PERCENT_MAX = 5
FLAGS = ("--nemesis=kill,pause", "--interval=3", "--recovery-s=1", "--rate=200")
TIMED = "--timed"


class Program(NamedTuple):
    copy: Callable[[Path], list[str]]
    build: str
    path: str
    flags: Sequence[str]


PROGRAMS = {
    "raft": Program(
        programs.copy_raft,
        programs.GO_BUILD,
        "bin/kvnode",
        ["--system=ci/client.py", "--nodes=3", "--workload=register"],
    ),
    "beanstalkd": Program(
        programs.copy_beanstalkd,
        "make CFLAGS='-g -O2'",
        "beanstalkd",
        # A log of this size needs no compaction, during which a kill can lose a job (docs/bugs-found.md).
        [f"--system={ROOT / 'examples/beanstalkd.py'}", "--nodes=1", "--option=config={flags: -s33554432}"],
    ),
}


def timed(command: Sequence[str]) -> None:
    """Run a command, wait for its orphans too, and print the CPU time of all."""
    adopt_orphans()
    code = subprocess.run(command, stdout=sys.stderr, check=False).returncode
    try:
        while True:
            os.wait()
    except ChildProcessError:
        print(sum(os.times()[2:4]))
    sys.exit(code)


def cpu_s(tree: Path, flags: Sequence[str]) -> float:
    with tempfile.TemporaryDirectory() as store:
        test = [sys.executable, "-m", "splitbrain", "test", *flags, f"--store={store}"]
        variables = {**os.environ, "PATH": f"{tree}{os.pathsep}{os.environ['PATH']}", "PYTHONPATH": str(ROOT)}
        command = [sys.executable, "-m", __spec__.name, TIMED, *test]
        done = subprocess.run(command, cwd=tree, env=variables, capture_output=True, text=True, check=False)
    if done.returncode:
        raise SystemExit(f"{' '.join(test)}\n{done.stderr}")
    return float(done.stdout)


def measure(name: str, program: Program, tree: Path, options: argparse.Namespace) -> float:
    """Print a program's rows, and return by how many percent the observed runs cost more."""
    files = program.copy(tree)
    programs.shell(program.build, tree)
    lines = programs.drawn(programs.code_lines(tree, files), options.seed)
    plain_s = observed_s = 0.0
    for pair in range(options.pairs):
        watch = programs.watch_of(lines, tree, program.path, tree / "breakpoints")
        plain = [*program.flags, *FLAGS, f"--time-limit={options.seconds}", f"--seed={options.seed + pair}"]
        both = [plain, [*plain, f"--option=breakpoints={tree / 'breakpoints'}"]]
        order = slice(None, None, -1 if pair % 2 else 1)
        with ThreadPoolExecutor(len(both)) as pool:
            without, within = list(pool.map(lambda flags: cpu_s(tree, flags), both[order]))[order]
        seen = watch.observed()
        if not (seen.ran and seen.never_ran):
            raise SystemExit(f"{name}: expected some lines to run and some not to; {seen}")
        print(
            f"{name:<10}  without {without:5.2f} s  with {within:5.2f} s  {len(seen.ran)} lines ran",
            flush=True,
        )
        plain_s += without
        observed_s += within
    percent = 100 * (observed_s / plain_s - 1)
    print(
        f"{name:<10}  without {plain_s:5.2f} s  with {observed_s:5.2f} s  in all: {percent:+.1f} %",
        flush=True,
    )
    return percent


def main() -> int:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("programs", nargs="*", default=list(PROGRAMS), metavar="PROGRAM")
    parser.add_argument("--pairs", type=int, default=3)
    parser.add_argument("--seconds", type=float, default=10)
    parser.add_argument("--seed", type=int, default=1)
    options = parser.parse_args()
    if unknown := set(options.programs) - PROGRAMS.keys():
        parser.error(f"unknown program {min(unknown)}; expected {' or '.join(PROGRAMS)}")
    with tempfile.TemporaryDirectory() as top:
        percents = [
            measure(name, PROGRAMS[name], Path(top, name).resolve(), options) for name in options.programs
        ]
    return int(max(percents) > PERCENT_MAX)


if __name__ == "__main__":
    if sys.argv[1:2] == [TIMED]:
        timed(sys.argv[2:])
    sys.exit(main())
