"""How well campaigns and hunts on real clusters use the machine, in two installations.

    python -m benchmarks.speed.clusters OLD_BIN NEW_BIN [--only REGEX] [--runs 24] [--seconds 15] [--minutes 10]

Each argument is the ``bin`` directory of an installation. The rows are a campaign of Redis, ``run protocols`` in
Docker, and hunts of Redis and etcd. They need root, Docker and both servers, and mean little unless the machine is
otherwise idle. The campaigns get no flags, so their wall time includes shrinking. The hunts only search. All rows
take an hour, and under half of that with ``--seconds 5 --minutes 3``.
"""

from __future__ import annotations

import argparse
import json
import re
import subprocess
import sys
import tempfile
import time
from collections import Counter
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Any, NamedTuple

import msgspec

from harness.running.recording.resource_use import Use

VERDICT_CODES = (0, 1, 2)
LOAD_RECIPE = "load"
"""A hunt's runs of this recipe take all the CPU time that they get."""
CAMPAIGN_FILE = "campaign.yaml"


class Measured(NamedTuple):
    wall_s: float
    runs_s: float
    """The last run had ended after this long."""
    runs: list[dict[str, Any]]


def measure(bin_directory: Path, arguments: Sequence[str], campaign: object) -> Measured:
    """Execute a command in an empty directory, and read its journal."""
    with tempfile.TemporaryDirectory(prefix="splitbrain-clusters-") as directory:
        Path(directory, CAMPAIGN_FILE).write_text(json.dumps(campaign))
        began = time.time()
        command = [str(bin_directory.absolute() / "splitbrain"), *arguments]
        ended = subprocess.run(command, cwd=directory, capture_output=True, text=True, check=False)
        wall_s = time.time() - began
        if ended.returncode not in VERDICT_CODES:
            sys.exit(f"{' '.join(command)} exited with {ended.returncode}:\n{ended.stdout}{ended.stderr}")
        journal = Path(directory, "store/latest/runs.jsonl")
        _header, *runs = map(json.loads, journal.read_text().splitlines())
        return Measured(wall_s, journal.stat().st_mtime - began, runs)


def figures(measured: Measured) -> dict[str, float]:
    runs = measured.runs
    verdicts = Counter(run["verdict"] for run in runs)
    starved = [run for run in runs if run["use"] and msgspec.convert(run["use"], Use).is_starved]
    return {
        "wall time, s": measured.wall_s,
        "until the last run ended, s": measured.runs_s,
        "runs": len(runs),
        "invalid": verdicts["invalid"],
        "unknown": verdicts["unknown"],
        "starved, %": 100 * len(starved) / max(1, len(runs)),
        "starved load runs": sum(run["recipe"] == LOAD_RECIPE for run in starved),
        "effective faults": sum(effects["bit"] for run in runs for effects in run["bite"].values()),
        "mean clusters at once": sum(run["elapsed_s"] for run in runs) / measured.runs_s,
        "mean CPUs used by runs": sum(run["use"]["cpu_s"] for run in runs if run["use"]) / measured.runs_s,
    }


def commands(minutes: float) -> Iterator[tuple[str, list[str]]]:
    yield "campaign of redis", ["run", CAMPAIGN_FILE]
    yield "run protocols", ["run", "protocols"]
    for system in ("redis", "etcd"):
        yield (
            f"hunt of {system}",
            ["hunt", f"--system={system}", f"--minutes={minutes}", "--seed=1", "--no-shrink"],
        )


def main() -> None:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("old", type=Path)
    parser.add_argument("new", type=Path)
    parser.add_argument("--only", default="", metavar="REGEX", help="measure only the matching rows")
    parser.add_argument("--runs", type=int, default=24, help="runs of the campaign of Redis")
    parser.add_argument("--seconds", type=float, default=15, help="length of each of those runs")
    parser.add_argument("--minutes", type=float, default=10, help="length of each hunt")
    given = parser.parse_args()
    defaults = {
        "system": "redis",
        "env": "process",
        "nodes": 3,
        "workload": "g-set",
        "nemesis": ["partition"],
        "time_limit": given.seconds,
        "interval": given.seconds / 5,
    }
    campaign = {"name": "redis-runs", "defaults": defaults, "seeds": given.runs}
    for name, arguments in commands(given.minutes):
        if not re.search(given.only, name):
            continue
        print(f"{name:32}{'old':>9}{'new':>9}{'new/old':>9}", flush=True)
        old, new = (figures(measure(place, arguments, campaign)) for place in (given.old, given.new))
        for label, before in old.items():
            ratio = f"{new[label] / before:.2f}" if before else ""
            print(f"  {label:30}{before:9.4g}{new[label]:9.4g}{ratio:>9}", flush=True)


if __name__ == "__main__":
    main()
