"""The time of ``splitbrain check`` as a whole process, as a ratio to an earlier release.

    python benchmarks/check_command.py [--commit ad3849b | --checkout DIR] [--ops 10000] [--pairs 15]

Both versions check the same register histories in turn, with cached bytecode. The ratios are medians over the pairs.
``--commit`` compiles that commit's kernels first; ``--checkout`` names a directory in which they are compiled.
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


def seconds(root: Path, history: Path, code: int) -> tuple[float, float]:
    """Return the wall time and the CPU time of one check by the version in ``root``. It must exit with ``code``."""
    cache = {"PYTHONDONTWRITEBYTECODE": "", "PYTHONPYCACHEPREFIX": str(history.with_name("bytecode"))}
    command = [sys.executable, "-m", "splitbrain", "check", history, "--model", "cas-register"]
    cpu, start = sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2]), time.perf_counter()
    done = subprocess.run(
        command, cwd=root, env=os.environ | cache, capture_output=True, text=True, check=False
    )
    wall = time.perf_counter() - start
    if done.returncode != code or done.stderr or "not compiled" in done.stdout:
        raise SystemExit(f"{root}: {history.name}: exit code {done.returncode}\n{done.stdout}{done.stderr}")
    return wall, sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2]) - cpu


def main() -> None:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("--commit", default="ad3849b")
    parser.add_argument("--checkout", type=Path)
    parser.add_argument("--ops", type=int, default=10_000)
    parser.add_argument("--pairs", type=int, default=15)
    args = parser.parse_args()
    earlier = nullcontext(args.checkout) if args.checkout else checkout(args.commit, compiled=True)
    with earlier as before, tempfile.TemporaryDirectory() as scratch:
        for form, stale in product(("jsonl", "edn"), (False, True)):
            history = Path(scratch) / f"history.{form}"
            with history.open("wb") as out:
                write(histories.register(args.ops, stale=stale), out, form)
            pairs = [
                [seconds(root, history, stale) for root in (before, ROOT)] for _ in range(args.pairs + 1)
            ]
            line = f"{form:<6}{'invalid' if stale else 'valid':<8}"
            for column, clock in enumerate(("wall", "CPU")):
                times = [(old[column], new[column]) for old, new in pairs[1:]]  # the first fills the cache
                old_s, new_s = map(median, zip(*times, strict=True))
                line += f"  {clock} {old_s:.3f} -> {new_s:.3f} s, ratio {median(new / old for old, new in times):.2f}"
            print(line, flush=True)


if __name__ == "__main__":
    main()
