"""Decides whether the failures of a hunt with ``--upgrade-from`` all belong to the old version.

    python .ci/upgrade_failures.py HUNT_DIRECTORY

A release keeps the defects that were fixed after it, and a hunt finds them while nodes run that release. A failure
belongs to the old version if it recurs in a replay in which no node is upgraded. Any other makes the exit code 1.
A hunt stores only the first few short runs with each anomaly, so only those are replayed.
The new version may have such a failure too; the hunts without upgrades look for that.
"""

from __future__ import annotations

import json
import os
import sys
from pathlib import Path

from harness.shrinking.experiments import BUDGET_VARIABLE, experiment
from harness.storage.experiments import read_experiments
from nemeses import upgrade

REPLAYS_S = 120


def belongs_to_old_version(run: Path) -> bool:
    experiment(run)
    experiments = read_experiments(run)
    if experiments is None:
        return False
    return any(replay.outcome == "same failure" for replay in experiments.without(upgrade.NAME))


def main(hunt: Path) -> int:
    os.environ[BUDGET_VARIABLE] = str(REPLAYS_S)
    runs = json.loads((hunt / "campaign.json").read_bytes())["runs"]
    failed = [run for run in runs if run["verdict"] not in ("valid", "unknown")]
    own = 0
    for run in failed:
        is_old = run["verdict"] == "invalid" and belongs_to_old_version(hunt / run["folder"])
        own += not is_old
        origin = "recurs without an upgrade" if is_old else "did NOT recur without an upgrade"
        print(f"{run['sign'] or run['verdict']}: {origin}: {hunt / run['folder']}")
    if not failed:
        print(f"{hunt} lists no failed run; expected those that made the hunt fail")
    return 1 if own or not failed else 0


if __name__ == "__main__":
    sys.exit(main(Path(sys.argv[1])))
