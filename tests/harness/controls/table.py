"""Injects each kind of fault into real servers, and compares Splitbrain's claim with what the server itself shows.

    python -m tests.harness.controls.table [REGEX] [--splitbrain PATH] [--at-once N] [--keep DIR] [--write]
                                           [--traced] [--sample SEED/NIGHTS]

A cell is named server/environment/mechanism. The last "mechanism", pair, runs the server's campaign from
examples/controls. The exit code is 1 if a cell disagrees or proves nothing. All cells together need root, FUSE,
cc, Docker, the guest's kernel, and the servers on the PATH; the nightly step `controls` installs them.
"""

from __future__ import annotations

import argparse
import os
import re
import shutil
import sys
import tempfile
from collections import Counter
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from benchmarks import sampling
from tests.harness.controls import manual, traced
from tests.harness.controls.cells import CELLS, Cell, FaultCell, Outcome, PairCell
from tests.harness.controls.compare import Result
from tests.harness.controls.mechanisms import MECHANISMS

SPLITBRAIN = Path(sys.executable).with_name("splitbrain")
TRIES = 3


def _attempt(cell: Cell, seed: int, options: argparse.Namespace) -> Outcome:
    """Run a cell in a temporary directory, because a server's user may be unable to reach any other."""
    with tempfile.TemporaryDirectory(prefix="controls-") as temporary:
        directory = Path(temporary)
        directory.chmod(0o755)
        plan = directory / "breakpoints"
        if options.traced:
            traced.prepare(cell.server, plan)
        outcome = cell.run(
            options.splitbrain, directory, seed, {plan.name: str(plan)} if options.traced else {}
        )
        if options.traced and outcome.result is not Result.OUT_OF_REACH and (lack := traced.lack(plan)):
            outcome = Outcome(Result.UNPROVEN, f"{lack}; {outcome.detail}")
        if options.keep:
            kept = options.keep / cell.name.replace("/", "_")
            shutil.rmtree(kept, ignore_errors=True)
            shutil.copytree(directory, kept, symlinks=True, ignore=shutil.ignore_patterns("data", "data.*"))
    return outcome


def _run(cell: Cell, options: argparse.Namespace) -> Outcome:
    """A fault that proved nothing is tried with further seeds. A disagreement is final."""
    for seed in range(1, TRIES + 1):
        outcome = _attempt(cell, seed, options)
        if outcome.result is not Result.UNPROVEN or isinstance(cell, PairCell) or seed == TRIES:
            break
        print(f"{cell.name:<31} {'again':<12}  {outcome.detail}", flush=True)  # noqa: T201
    print(f"{cell.name:<31} {outcome.result.value:<12}  {outcome.detail}", flush=True)  # noqa: T201
    return outcome


def _run_all(cells: Sequence[Cell], at_once: int, options: argparse.Namespace) -> dict[Cell, Outcome]:
    pool = ThreadPoolExecutor(at_once)
    try:
        return dict(zip(cells, pool.map(lambda cell: _run(cell, options), cells), strict=True))
    finally:
        pool.shutdown(cancel_futures=True)


def _options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument(
        "regex", nargs="?", default="", type=re.compile, help="selects cells, such as '^etcd/.*/pause'"
    )
    parser.add_argument(
        "--splitbrain", metavar="PATH", type=Path, default=SPLITBRAIN, help="the program to test"
    )
    parser.add_argument("--at-once", metavar="N", type=int, default=2 * len(os.sched_getaffinity(0)))
    parser.add_argument("--keep", metavar="DIR", type=Path, help="keep each cell's output and runs there")
    parser.add_argument("--write", action="store_true", help="put the table into docs/systems.md")
    parser.add_argument(
        "--traced",
        action="store_true",
        help="run the cells of local processes with breakpoints, as a gate does",
    )
    parser.add_argument("--sample", **sampling.OPTION)
    options = parser.parse_args()
    options.cells = [cell for cell in CELLS if options.regex.search(cell.name)]
    if options.traced:
        options.cells = [cell for cell in options.cells if cell.environment == "process"]
    options.cells = options.sample.of(options.cells, lambda cell: cell.name)
    if not options.cells:
        parser.error(f"no cell matches; their names are like {CELLS[0].name}")
    if options.write and len(options.cells) < len(CELLS):
        parser.error("--write: the manual needs all cells, so leave out the regular expression and --sample")
    if options.at_once < 1:
        parser.error("--at-once: expected at least 1")
    if not (program := shutil.which(options.splitbrain)):
        parser.error(f"--splitbrain: {options.splitbrain} is no program")
    options.splitbrain = Path(program).absolute()
    return options


def main() -> int:
    options = _options()
    faults = [cell for cell in options.cells if isinstance(cell, FaultCell)]
    faults.sort(
        key=lambda cell: MECHANISMS.index(cell.mechanism)
    )  # so that heavy servers run beside light ones
    pairs = [cell for cell in options.cells if isinstance(cell, PairCell)]
    outcomes = _run_all(faults, options.at_once, options)
    outcomes |= _run_all(pairs, 1, options)  # a campaign runs its own clusters side by side
    table = manual.markdown(outcomes)
    if options.write:
        manual.write(table)
    counts = Counter(outcome.result for outcome in outcomes.values())
    summary = ", ".join(f"{result.value.lower()}: {counts[result]}" for result in Result)
    print(f"\n{table}\n{len(outcomes)} cells; {summary}")  # noqa: T201
    return int(not all(result.is_right for result in counts))


if __name__ == "__main__":
    sys.exit(main())
