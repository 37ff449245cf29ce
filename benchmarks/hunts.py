"""How many runs a minute a hunt makes on real clusters, beside the hunt of an earlier commit.

    python benchmarks/hunts.py [--minutes 5] [--commit c7ec365] [--systems service,etcd]
    python benchmarks/hunts.py --false-alarms 200

The service is that of ``splitbrain init``, repaired. The hunts have default settings and follow one another. A hunt's
time is that of the whole command, and only runs with a verdict count. Partitions need root.

``--false-alarms`` hunts the service for that many runs, and fails if one is invalid.
"""

from __future__ import annotations

import argparse
import json
import os
import subprocess
import sys
import tempfile
import time
from collections import Counter
from contextlib import nullcontext
from pathlib import Path

from benchmarks.earlier import ROOT, checkout

SYSTEMS = {"service": "splitbrain/client.py", "etcd": "etcd"}


def splitbrain(build: Path, folder: Path, *arguments: str) -> subprocess.CompletedProcess[str]:
    command = [sys.executable, "-P", "-m", "harness.cli", *arguments]
    environment = {**os.environ, "PYTHONPATH": str(build)}
    return subprocess.run(command, cwd=folder, env=environment, capture_output=True, text=True, check=False)


def hunt(build: Path, system: str, *flags: str) -> tuple[Counter[str], float]:
    """Return the runs of a hunt by verdict, and the minutes that it took. Print the runs that were not valid."""
    with tempfile.TemporaryDirectory() as scratch:
        folder = Path(scratch)
        splitbrain(ROOT, folder, "init")
        service = folder / "splitbrain/service.py"
        service.write_text(service.read_text().replace("BACKUP_READS = True", "BACKUP_READS = False"))
        began = time.monotonic()
        fixed = ("--system", SYSTEMS[system], "--seed", "1", "--no-shrink", "--store", "store")
        done = splitbrain(build, folder, "hunt", *fixed, *flags)
        minutes = (time.monotonic() - began) / 60
        state = folder / "store/latest/campaign.json"
        if not state.is_file():
            sys.exit(done.stderr)
        runs = json.loads(state.read_bytes())["runs"]
    for run in runs:
        if run["why"] and (run["verdict"] != "valid" or run.get("reason") == "starved"):
            print(f"    {run['verdict']}: {run['folder']}: {run['why'][:200]}", flush=True)
    return Counter(run["verdict"] for run in runs), minutes


def shown(name: str, verdicts: Counter[str], minutes: float) -> float:
    """Print the outcome of a hunt, and return its runs with a verdict a minute."""
    rate = (verdicts["valid"] + verdicts["invalid"]) / minutes
    counts = ", ".join(f"{verdicts[verdict]} {verdict}" for verdict in ("valid", "invalid", "unknown"))
    print(
        f"{name}: {counts} in {minutes:.1f} min: {rate:.1f} a minute; load {os.getloadavg()[1]:.1f}",
        flush=True,
    )
    return rate


def main() -> None:
    parser = argparse.ArgumentParser()
    parser.add_argument("--minutes", default="5", help="of each hunt")
    parser.add_argument("--commit", default="c7ec365")
    parser.add_argument("--built", type=Path, help="a directory in which that commit is built already")
    parser.add_argument("--systems", default=",".join(SYSTEMS))
    parser.add_argument("--false-alarms", metavar="RUNS")
    args = parser.parse_args()
    if args.false_alarms:
        verdicts, minutes = hunt(ROOT, "service", "--runs", args.false_alarms, "--minutes", "600")
        shown("service", verdicts, minutes)
        sys.exit(bool(verdicts["invalid"]))
    with nullcontext(args.built) if args.built else checkout(args.commit, compiled=True) as earlier:
        for system in args.systems.split(","):
            before = shown(f"{system} at {args.commit}", *hunt(earlier, system, "--minutes", args.minutes))
            now = shown(system, *hunt(ROOT, system, "--minutes", args.minutes))
            print(f"{system}: ratio {now / before:.1f}", flush=True)


if __name__ == "__main__":
    main()
