"""The same seeds in separate processes, with different hash seeds: the same bytes.

    python .ci/determinism.py [PYTHON...]    each with Splitbrain's dependencies; by default, the present one

The runs hold at least 5,000 ops, leader changes and faults that took effect, else their agreement would say little.
"""

from __future__ import annotations

import hashlib
import json
import os
import subprocess
import sys
import tempfile
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

ROOT = Path(__file__).resolve().parents[1]
NEMESIS = "partition,kill,power-loss,pause,link,clock"
RUNS = [
    ["--workload", "register", "--seed", "11"],
    ["--workload", "txn-list-append", "--seed", "11"],
]
HASH_SEEDS = ("1", "4294967295")
OPS_MIN = 5000


def digest(run: tuple[list[str], str, str], store: Path) -> tuple[str, str]:
    """Return the SHA-256 of a run's history and trace. The run stays in the store."""
    flags, python, hash_seed = run
    argv = [python, "-m", "harness.cli", "test", "--time-limit", "40", "--rate", "300", "--nemesis", NEMESIS]
    environment = {**os.environ, "PYTHONHASHSEED": hash_seed, "PYTHONPATH": str(ROOT)}
    done = subprocess.run(
        [*argv, *flags, "--store", str(store)],
        cwd=ROOT,
        env=environment,
        capture_output=True,
        text=True,
        check=False,
    )
    if done.returncode != 0:
        sys.exit(
            f"{python}, PYTHONHASHSEED={hash_seed}, {flags}: exit code {done.returncode}\n{done.stdout}{done.stderr}"
        )
    folder = (store / "latest").resolve()
    history, trace = (
        hashlib.sha256((folder / name).read_bytes()).hexdigest() for name in ("history.jsonl", "trace.jsonl")
    )
    return history, trace


def worth_comparing(folder: Path) -> str:
    """Return what happened in the run. Ends the program if that was too little."""
    summary = json.loads((folder / "results.json").read_bytes())["summary"]
    bitten = {family: counts["bit"] for family, counts in summary["bite"].items()}
    if (
        summary["ops"] < OPS_MIN
        or summary["leader_changes"] < 1
        or not all(bitten.values())
        or len(bitten) < 6
    ):
        sys.exit(f"{folder}: too little happened: {summary['ops']} ops, bitten {bitten}")
    return (
        f"{summary['ops']} ops, {summary['leader_changes']} leader changes, faults that took effect: {bitten}"
    )


def main() -> None:
    pythons = sys.argv[1:] or [sys.executable]
    runs = [(flags, python, hash_seed) for flags in RUNS for python in pythons for hash_seed in HASH_SEEDS]
    with tempfile.TemporaryDirectory() as scratch, ThreadPoolExecutor(os.cpu_count()) as pool:
        stores = [Path(scratch) / str(number) for number in range(len(runs))]
        digests = list(pool.map(digest, runs, stores))
        wanted: dict[str, tuple[str, str]] = {}
        for (flags, python, hash_seed), store, found in zip(runs, stores, digests, strict=True):
            name = " ".join(flags)
            if name not in wanted:
                wanted[name] = found
                print(
                    f"{name}: {worth_comparing(store / 'latest')}\n  history {found[0]}\n  trace   {found[1]}"
                )
            elif wanted[name] != found:
                sys.exit(f"{name}: {python}, PYTHONHASHSEED={hash_seed}: differs: {' '.join(found)}")
    print(f"{len(RUNS)} runs were identical in {len(runs) // len(RUNS)} processes each")


if __name__ == "__main__":
    main()
