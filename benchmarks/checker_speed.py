"""The CPU time of the checkers and readers, as ratios to an earlier release in the same run.

    python -m benchmarks.checker_speed [--commit c998dac2 | --checkout DIR] [--ops 20000] [--rounds 7] [--only TEXT]

A process of each version checks the same records in turn. A row has the least times, and the median of the rounds'
ratios, which a change in the machine's speed affects less. The records are the
histories of benchmarks/streams.py, some of them also as files, and simulated runs with all their checkers.
``--commit`` compiles that commit's kernels first; ``--checkout`` names a directory in which they are compiled.
"""

from __future__ import annotations

import argparse
import json
import pickle
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from contextlib import ExitStack
from itertools import chain
from pathlib import Path
from statistics import median

from benchmarks import streams
from benchmarks.earlier import ROOT, checkout
from checkers import formats, history, registry
from checkers.columns import History
from checkers.record import Record, TraceEvent
from harness.checking.run_folder import options_of
from harness.running.replay import recorded_results

RUNS = (
    ("fleet", "tasks"),
    ("fleet", "lock"),
    ("raft", "bank"),
    ("raft", "kafka"),
    ("gossip", "pn-counter"),
    ("bft", "register"),
)
FLAGS = "--nemesis partition,kill --interval 2 --time-limit 6 --seed 1"
FILES = ("register", "list-append", "set-full")
WORKER = """
import gc, pickle, sys, time
import checkers

while sys.stdin.buffer.peek():
    name, given = pickle.load(sys.stdin.buffer) or (name, given)
    gc.collect()
    start, count = time.process_time(), 0
    while time.process_time() - start < 0.03:
        result = checkers.check(given, name) if isinstance(given, str) else checkers.create(name).check(given)
        count += 1
    print((time.process_time() - start) / count, result.verdict, flush=True)
"""
"""times each job that it reads; None repeats the last one"""

Job = tuple[str, Record | str]
"""a checker, and a record or the path of a history"""


def generated(ops: int, scratch: Path) -> Iterator[tuple[str, Job]]:
    for label, case in streams.CASES.items():
        steps = case.make(ops)
        if not isinstance(steps, History):
            yield label, (case.checker, streams.record(steps, case.options))
            continue
        yield label, (case.checker, Record(steps, options=dict(case.options)))
        for form in ("jsonl", "edn") if label in FILES else ():
            with (scratch / form).open("wb") as out:
                formats.write(steps, out, form)
            yield f"{label}, from {form}", (case.checker, str(scratch / form))


def simulated(scratch: Path) -> Iterator[tuple[str, Job]]:
    """Yield each checker of ``RUNS`` with the first run that uses it."""
    seen = set()
    for system, workload in RUNS:
        flags = f"--system {system} --workload {workload} {FLAGS}"
        command = [sys.executable, "-m", "splitbrain", "test", *flags.split(), "--store", str(scratch)]
        subprocess.run(command, cwd=ROOT, stdout=subprocess.DEVNULL, check=True)
        run = scratch / "latest"
        trace = [TraceEvent(**json.loads(line)) for line in (run / "trace.jsonl").read_bytes().splitlines()]
        options = options_of(run)
        record = Record(list(history.read(run / "history.jsonl")), trace, tuple(options["nodes"]), options)
        for name in (result.checker for result in recorded_results(run)):
            if name not in seen and registry.is_built_in(name):
                seen.add(name)
                yield f"{name}, of {system}", (name, record)


def timed(worker: subprocess.Popen[bytes], job: Job | None) -> tuple[float, str]:
    """Return the seconds that a worker takes for a job, and its verdict."""
    assert worker.stdin is not None
    assert worker.stdout is not None
    pickle.dump(job, worker.stdin)
    worker.stdin.flush()
    seconds, verdict = worker.stdout.readline().decode().split()
    return float(seconds), verdict


def main() -> None:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("--commit", default="c998dac2")
    parser.add_argument("--checkout", type=Path)
    parser.add_argument("--ops", type=int, default=20_000)
    parser.add_argument("--rounds", type=int, default=7)
    parser.add_argument("--only", default="")
    args = parser.parse_args()
    with ExitStack() as stack:
        before = args.checkout or stack.enter_context(checkout(args.commit, compiled=True))
        scratch = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        command, pipe = [sys.executable, "-c", WORKER], subprocess.PIPE
        workers = [
            stack.enter_context(subprocess.Popen(command, cwd=root, stdin=pipe, stdout=pipe))
            for root in (before, ROOT)
        ]
        for label, job in chain(generated(args.ops, scratch), simulated(scratch / "store")):
            if args.only not in label:
                continue
            rounds = [[timed(one, None if turn else job) for one in workers] for turn in range(args.rounds)]
            (old, was), (new, verdict) = map(min, zip(*rounds, strict=True))
            ratio = median(second[0] / first[0] for first, second in rounds)
            verdicts = verdict if verdict == was else f"{was} -> {verdict}"
            print(
                f"{label:<34}{old * 1000:8.1f} ->{new * 1000:8.1f} ms  ratio {ratio:.2f}  {verdicts}",
                flush=True,
            )


if __name__ == "__main__":
    main()
