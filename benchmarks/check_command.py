"""The time of ``splitbrain check`` as a whole process, as a ratio to an earlier release or to ``--help``.

    python benchmarks/check_command.py [--commit ad3849b | --checkout DIR] [--ops 10000] [--pairs 15]
    python benchmarks/check_command.py --against-help [--pairs 15]

Both versions check the same register histories in turn, with cached bytecode. The ratios are medians over the pairs.
``--commit`` compiles that commit's kernels first; ``--checkout`` names a directory in which they are compiled.
``--against-help`` instead times this version's ``splitbrain --help`` against its check of 20 operations.
"""

from __future__ import annotations

import argparse
import os
import resource
import subprocess
import sys
import tempfile
import time
from contextlib import nullcontext
from itertools import product
from pathlib import Path
from statistics import median

sys.path[0] = str(Path(__file__).resolve().parents[1])

from benchmarks import histories  # noqa: E402
from benchmarks.earlier import ROOT, checkout  # noqa: E402
from checkers.formats import write  # noqa: E402

Times = tuple[float, float]
"""wall time and CPU time"""


def seconds(root: Path, history: Path, code: int, *, only_help: bool = False) -> Times:
    """Time one check, or ``--help``, by the version in ``root``. It must exit with ``code``."""
    cache = {"PYTHONDONTWRITEBYTECODE": "", "PYTHONPYCACHEPREFIX": str(history.with_name("bytecode"))}
    arguments = ["--help"] if only_help else ["check", history, "--model", "cas-register"]
    command = [sys.executable, "-m", "splitbrain", *arguments]
    cpu, start = sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2]), time.perf_counter()
    done = subprocess.run(
        command, cwd=root, env=os.environ | cache, capture_output=True, text=True, check=False
    )
    wall = time.perf_counter() - start
    if done.returncode != code or done.stderr or "not compiled" in done.stdout:
        raise SystemExit(f"{root}: {history.name}: exit code {done.returncode}\n{done.stdout}{done.stderr}")
    return wall, sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2]) - cpu


def compared(pairs: list[list[Times]]) -> str:
    """Describe the median times of both sides and their median ratio. The first pair only fills the cache."""
    line = ""
    for column, clock in enumerate(("wall", "CPU")):
        times = [(old[column], new[column]) for old, new in pairs[1:]]
        old_s, new_s = map(median, zip(*times, strict=True))
        line += f"  {clock} {old_s:.3f} -> {new_s:.3f} s, ratio {median(new / old for old, new in times):.2f}"
    return line


def against_help(count: int) -> None:
    with tempfile.TemporaryDirectory() as scratch:
        history = Path(scratch) / "history.jsonl"
        with history.open("wb") as out:
            write(histories.register(20, stale=False), out, "jsonl")
        pairs = [
            [seconds(ROOT, history, 0), seconds(ROOT, history, 0, only_help=True)] for _ in range(count + 1)
        ]
    print(f"check -> --help{compared(pairs)}")


def main() -> None:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("--commit", default="ad3849b")
    parser.add_argument("--checkout", type=Path)
    parser.add_argument("--ops", type=int, default=10_000)
    parser.add_argument("--pairs", type=int, default=15)
    parser.add_argument("--against-help", action="store_true")
    args = parser.parse_args()
    if args.against_help:
        against_help(args.pairs)
        return
    earlier = nullcontext(args.checkout) if args.checkout else checkout(args.commit, compiled=True)
    with earlier as before, tempfile.TemporaryDirectory() as scratch:
        for form, stale in product(("jsonl", "edn"), (False, True)):
            history = Path(scratch) / f"history.{form}"
            with history.open("wb") as out:
                write(histories.register(args.ops, stale=stale), out, form)
            pairs = [
                [seconds(root, history, stale) for root in (before, ROOT)] for _ in range(args.pairs + 1)
            ]
            print(f"{form:<6}{'invalid' if stale else 'valid':<8}{compared(pairs)}", flush=True)


if __name__ == "__main__":
    main()
