"""How long a hunt of three real nodes takes until every fault type has had a run, and how many runs it decides.

    python -m benchmarks.first_pass [--system etcd] [--minutes 3] [FLAGS OF THE HUNT, such as --clusters 2]

The time includes the preparation. Sweeps are not part of the pass. It needs root and the extra `fuse`, and fails if
the pass takes more than two minutes.
"""

from __future__ import annotations

import argparse
import subprocess
import sys
import tempfile
import time
from pathlib import Path

from harness.campaigns.runner import read_journal, read_state
from harness.hunting.first_pass import RECIPE
from nemeses.registry import SIMULATED

TARGET_S = 120.0
POLL_S = 0.5


def watch(command: list[str], directory: Path) -> dict[str, float]:
    """Run a hunt, and return after how many seconds the first pass had ended a run with each fault type."""
    began = time.monotonic()
    reached_s: dict[str, float] = {}
    with subprocess.Popen(command) as hunt:
        while hunt.poll() is None:
            time.sleep(POLL_S)
            for run in read_journal(directory)[1]:
                for name in run.bite if run.recipe == RECIPE else ():
                    reached_s.setdefault(name, time.monotonic() - began)
    return reached_s


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--system", default="etcd")
    parser.add_argument("--minutes", default="3")
    options, flags = parser.parse_known_args()
    with tempfile.TemporaryDirectory() as store:
        Path(store).chmod(0o755)
        command = [sys.executable, "-m", "splitbrain", "hunt", "--no-shrink", f"--store={store}", *flags]
        command += [f"--system={options.system}", f"--minutes={options.minutes}"]
        reached_s = watch(command, Path(store, "latest"))
        state = read_state(Path(store, "latest"))
    if state is None or state.tried is None:
        return 2
    missed = {name.partition(":")[0] for name in state.tried.shapes}.difference(SIMULATED, reached_s)
    for name, seconds in reached_s.items():
        print(f"{name}: {seconds:.0f} s")
    print(f"not reached: {', '.join(sorted(missed)) or 'none'}; {state.figures.verdicts}")
    return int(bool(missed) or max(reached_s.values()) > TARGET_S)


if __name__ == "__main__":
    sys.exit(main())
