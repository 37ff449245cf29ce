"""How small failing runs become: the first failing run of each planted bug, shrunk.

python benchmarks/shrink.py [--campaign NAME] [--bug NAME] [--jobs N]

For each bug it prints what is left, how many runs and how much time that took, and whether the resulting test fails
with the bug and passes with the sound build. Exit status 1: one of the tests does not, or the median is over 2
faults.
"""

from __future__ import annotations

import argparse
import os
import statistics
import tempfile
import time
from itertools import groupby
from pathlib import Path

import msgspec

from harness.campaigns.campaign import Overrides, Planned, load, plan
from harness.cli.shrink import size
from harness.diagnosis.severity import signs
from harness.running.replay import load_spec
from harness.running.run import execute
from harness.shrinking.search import shown, shrink

MEDIAN_MAX = 2


def found(runs: list[Planned], folder: Path) -> bool:
    """Return whether one of the seeds fails. Its run is then in the folder."""
    return any(signs(execute(run.spec, folder, report=False).results) for run in runs)


def main() -> int:
    parser = argparse.ArgumentParser(description="How small failures become.")
    parser.add_argument("--campaign", default="planted-bugs")
    parser.add_argument("--bug")
    parser.add_argument("--jobs", type=int, default=os.cpu_count() or 1)
    given = parser.parse_args()
    planned = plan(load(Path(given.campaign)), Overrides(), given.campaign)
    left, wrong = [], 0
    for _, cell in groupby(planned, lambda run: run.cell):
        runs = list(cell)
        bug = runs[0].spec.bug
        if runs[0].expect != "invalid" or bug is None or given.bug not in (None, bug):
            continue
        with tempfile.TemporaryDirectory() as scratch:
            folder = Path(scratch)
            if not found(runs, folder):
                print(f"{bug}: not found", flush=True)
                continue
            started = time.perf_counter()
            smallest, outcome = shrink(folder, given.jobs, lambda *_: None)
            took = time.perf_counter() - started
            spec, _ = load_spec(smallest)
            sound = outcome.sign not in shown(msgspec.structs.replace(spec, bug=None))
            right = sound and outcome.sign in shown(spec)
        left.append(len(spec.faults))
        wrong += not right
        print(
            f"{bug}: {outcome.sign}, {size(spec)}; "
            f"{outcome.tried} runs in {took:.1f} s; test {'right' if right else 'WRONG'}",
            flush=True,
        )
        for fault in spec.faults:
            print(f"    {fault} {fault.parameters or ''}", flush=True)
    median = statistics.median(left)
    print(f"{len(left)} bugs: median {median} faults, at most {max(left)}; {wrong} tests wrong")
    return int(wrong > 0 or median > MEDIAN_MAX)


if __name__ == "__main__":
    raise SystemExit(main())
