"""Does the gate know which changed lines of a compiled program ran? Compares its breakpoints with a coverage build.

    python -m benchmarks.detection.changed_lines [--seed 1] [--verbose] [PROGRAM...]

The programs are hashicorp/raft (`go build`) and beanstalkd, as its Makefile builds it and with Debian's -O2.
They need Debian 12, and root to install the sources of the first. Each build serves the same scripted clients.

The truth comes from `go tool cover`, and from gcov without optimization. The seed draws 30 of the lines for which
they have a counter, and only those get breakpoints. A second row watches all such lines. Timing decides whether some
lines run, so those that vary between three runs of one build are left out. The exit code is 1 if, of 30 lines, more
than one is wrongly said to have run, more than one wrongly never to have run, or more than six are not measured.
"""

from __future__ import annotations

import argparse
import json
import linecache
import os
import re
import signal
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import contextmanager, suppress
from functools import partial
from pathlib import Path
from typing import Any, NamedTuple

from benchmarks import compiled_programs as programs
from benchmarks.compiled_programs import shell
from harness.gating.real.changed_lines.breakpoints import Observed
from harness.live.processes.breakpoints import tracing
from harness.planning.run_options import BREAKPOINTS
from harness.planning.spec import RunSpec
from harness.sim.probes import Statement

RUNS = 3
WRONG_MAX, UNMEASURED_MAX = 1, 6
TRIES, PAUSE_S = 600, 0.05
ADDRESSES = [f"127.83.{os.getpid() % 256}.{number}" for number in (1, 2, 3)]

Truth = dict[Statement, bool]
"""whether each line ran"""

C_EXIT = """\
#include <signal.h>
#include <stdlib.h>
__attribute__((constructor)) static void write_counters_on_signal(void) { signal(SIGUSR2, exit); }
"""
GO_EXIT = """\
package raft

import ("fmt"; "os"; "os/signal"; "syscall")

func init() {
    ending := make(chan os.Signal, 1)
    signal.Notify(ending, syscall.SIGUSR2)
    go func() {
        <-ending
        file, _ := os.Create(fmt.Sprint(os.Getpid(), ".counters"))
        write := func(name string, counts, places []uint32) {
            for n, count := range counts {
                columns := places[3*n+2]
                fmt.Fprintln(file, name, places[3*n], columns&0xffff, places[3*n+1], columns>>16, count)
            }
        }
        %s
        os.Exit(0)
    }()
}
"""
FIRST_SESSION = (
    "use a|put 1 0 60 2|hi|put 2 0 60 2|ho|put 3 60 60 1|x|watch a|ignore default|reserve|touch 1|release 1 5 0|"
    "reserve-with-timeout 1|bury 2 1|peek-buried|kick 1|peek 1|peek-ready|peek-delayed|stats|stats-job 1|"
    "stats-tube a|list-tubes|list-tube-used|list-tubes-watched|delete 2|delete 99|nonsense|quit"
)
SECOND_SESSION = (
    "watch a|reserve-with-timeout 1|delete 1|kick-job 3|pause-tube a 0|"
    + "".join(f"put 0 0 60 3000|{'x' * 3000}|" for _ in range(20))
    + "".join(f"delete {job}|" for job in range(4, 22))
    + "quit"
)


class Nodes(NamedTuple):
    """Starts a build's programs. A coverage build writes its counters when it gets its ``ending`` signal."""

    tree: Path
    await_tracer: Callable[[], None] | None
    ending: signal.Signals

    @contextmanager
    def running(self, *command: str) -> Iterator[None]:
        quiet: dict[str, Any] = {"stdout": subprocess.DEVNULL, "stderr": subprocess.DEVNULL}
        with subprocess.Popen(command, cwd=self.tree, preexec_fn=self.await_tracer, **quiet) as node:  # noqa: PLW1509
            try:
                yield
            finally:
                node.send_signal(self.ending)


def until_true(attempt: Callable[[], object]) -> None:
    for _ in range(TRIES):
        with suppress(OSError, ValueError):
            if attempt():
                return
        time.sleep(PAUSE_S)
    raise SystemExit("a node did not respond")


def use_beanstalkd(nodes: Nodes, data: str) -> None:
    def converse(session: str) -> bytes:
        with socket.create_connection((ADDRESSES[0], 11300), timeout=10) as connection:
            connection.sendall(f"{session}|".replace("|", "\r\n").encode())
            return connection.makefile("rb").read()

    for session in (FIRST_SESSION, SECOND_SESSION):
        with nodes.running("./beanstalkd", "-l", ADDRESSES[0], "-b", data, "-f0", "-s16384", "-z8192"):
            until_true(partial(converse, session))
            time.sleep(4 * PAUSE_S)  # so that it is idle when it ends


def use_raft(nodes: Nodes, data: str) -> None:
    def ask(address: str, **request: object) -> Any:
        with socket.create_connection((address, 9000), timeout=10) as connection:
            connection.sendall(json.dumps(request).encode() + b"\n")
            return json.loads(connection.makefile().readline())

    def write(addresses: Sequence[str]) -> None:
        for _ in range(60):
            until_true(
                lambda: any(ask(one, type="write", key=1, value=1)["outcome"] == "ok" for one in addresses)
            )
        time.sleep(1.5)  # for a snapshot

    def node(address: str) -> Any:
        Path(data, address).mkdir(exist_ok=True)
        return nodes.running("bin/kvnode", f"{data}/{address}", address, *ADDRESSES)

    first, second, third = ADDRESSES
    with node(first), node(second):
        write([first, second])
        for _ in range(2):  # it is sent a snapshot, and the second time it has one of its own
            with node(third):
                until_true(lambda: ask(third, type="status")["knows_leader"])
                write(ADDRESSES)
            write([first, second])


def gcov_runs(tree: Path, _names: Sequence[str]) -> Iterator[Truth]:
    (tree / "exit.c").write_text(C_EXIT)
    shell("cc -c exit.c && make USE_SYSTEMD=no CFLAGS='-O0 --coverage' LDFLAGS='--coverage exit.o'", tree)
    for _ in range(RUNS):
        serve(use_beanstalkd, Nodes(tree, None, signal.SIGUSR2))
        reports = map(json.loads, shell("gcov --json-format --stdout *.gcda && rm *.gcda", tree).splitlines())
        files = (file for report in reports for file in report["files"])
        yield {
            (file["file"], line["line_number"]): line["count"] > 0 for file in files for line in file["lines"]
        }


def go_cover_runs(tree: Path, names: Sequence[str]) -> Iterator[Truth]:
    """A line counts as the block in which its first word lies."""
    starts = {}
    for name, line in programs.code_lines(tree, names):
        text = linecache.getline(str(tree / name), line)
        starts[name, line] = len(text) - len(re.sub(r"^\s*(} else )?", "", text)) + 1
    writes = []
    for number, name in enumerate(names):
        (tree / name).write_text(shell(f"go tool cover -mode=set -var=Cover{number} {name}", tree))
        writes.append(f'write("{name}", Cover{number}.Count[:], Cover{number}.Pos[:])')
    (tree / programs.RAFT / "exit.go").write_text(GO_EXIT % "\n".join(writes))
    shell(programs.GO_BUILD, tree)
    for _ in range(RUNS):
        serve(use_raft, Nodes(tree, None, signal.SIGUSR2))
        truth: Truth = {}
        for name, *numbers in map(str.split, shell("cat *.counters && rm *.counters", tree).splitlines()):
            first, first_column, last, last_column, count = map(int, numbers)
            for line in range(first, last + 1):
                column = starts.get((name, line))
                if column and (first, first_column) <= (line, column) < (last, last_column):
                    truth[name, line] = truth.get((name, line), False) or count > 0
        yield truth


class Program(NamedTuple):
    copy: Callable[[Path], list[str]]
    builds: Sequence[str]
    path: str
    use: Callable[[Nodes, str], None]
    coverage_runs: Callable[[Path, Sequence[str]], Iterator[Truth]]


PROGRAMS = {
    "raft": Program(programs.copy_raft, [programs.GO_BUILD], "bin/kvnode", use_raft, go_cover_runs),
    "beanstalkd": Program(
        programs.copy_beanstalkd, ["make", "make -B CFLAGS='-g -O2'"], "beanstalkd", use_beanstalkd, gcov_runs
    ),
}


def serve(use: Callable[[Nodes, str], None], nodes: Nodes) -> None:
    with tempfile.TemporaryDirectory() as data:
        use(nodes, data)


def observe(program: Program, tree: Path, lines: Iterable[Statement]) -> Observed:
    watch = programs.watch_of(lines, tree, program.path, tree / "breakpoints")
    with tracing(BREAKPOINTS.of(watch.added_to(RunSpec()))) as await_tracer:
        serve(program.use, Nodes(tree, await_tracer, signal.SIGKILL))
    return watch.observed()


def compare(seen: Observed, tree: Path, truth: Truth, *, is_verbose: bool) -> tuple[int, int, int]:
    """Print a row for the lines of ``truth``, and return its three counts."""
    groups = {
        'wrongly "never ran"': [line for line in seen.never_ran & truth.keys() if truth[line]],
        'wrongly "ran"': [line for line in seen.ran & truth.keys() if not truth[line]],
        "not measured": list(seen.unmeasured & truth.keys()),
    }
    counts = ", ".join(f"{len(lines)} {words}" for words, lines in groups.items())
    print(f"  {len(truth)} lines, of which {sum(truth.values())} ran: {counts}", flush=True)
    for words, lines in groups.items() if is_verbose else ():
        for name, line in sorted(lines):
            print(
                f"    {words}: {Path(name).name}:{line}: {linecache.getline(str(tree / name), line).strip()}"
            )
    missed, invented, unmeasured = map(len, groups.values())
    return missed, invented, unmeasured


def measure(title: str, program: Program, top: Path, options: argparse.Namespace) -> bool:
    """Print a program's rows, and return whether its drawn lines are within the limits."""
    tree = top / "build"
    names = program.copy(tree)
    runs = list(program.coverage_runs(top / "coverage", program.copy(top / "coverage")))
    counted = [line for line in programs.code_lines(tree, names) if line in runs[0]]
    steady = {line: runs[0][line] for line in counted if len({run[line] for run in runs}) == 1}
    is_accurate = True
    for build in program.builds:
        shell(build, tree)
        seen = [observe(program, tree, steady) for _ in range(RUNS)]
        truth = {line: ran for line, ran in steady.items() if len({line in one.ran for one in seen}) == 1}
        print(f"{title}, built by `{build}`; {len(counted) - len(truth)} lines vary between runs")
        change = {line: truth[line] for line in programs.drawn(truth, options.seed)}
        *wrong, unmeasured = compare(observe(program, tree, change), tree, change, is_verbose=options.verbose)
        is_accurate &= max(wrong) <= WRONG_MAX and unmeasured <= UNMEASURED_MAX
        compare(seen[0], tree, truth, is_verbose=options.verbose)
    return is_accurate


def main() -> int:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument(
        "programs", nargs="*", default=list(PROGRAMS), metavar="PROGRAM", help=" or ".join(PROGRAMS)
    )
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument(
        "--verbose", action="store_true", help="list the lines that are wrong or not measured"
    )
    options = parser.parse_args()
    if unknown := set(options.programs) - PROGRAMS.keys():
        parser.error(f"unknown program {min(unknown)}; expected {' or '.join(PROGRAMS)}")
    with tempfile.TemporaryDirectory() as top:
        results = [
            measure(name, PROGRAMS[name], Path(top, name).resolve(), options) for name in options.programs
        ]
    return int(not all(results))


if __name__ == "__main__":
    sys.exit(main())
