"""Decides whether the failures of a hunt with ``--upgrade-from`` all belong to the old version.

    python .ci/upgrade_failures.py HUNT_DIRECTORY

A release keeps the defects that were fixed after it, and a hunt finds them while nodes run that release. A failure
belongs to the old version if it occurs in a run or a replay in which no node is upgraded. Any other makes the exit
code 1, and so does a hunt that was also inconclusive.
A hunt stores only the first few short runs with each anomaly, so only those are replayed.
The new version may have such a failure too; the hunts without upgrades look for that.
"""

from __future__ import annotations

import json
import os
import sys
from pathlib import Path

from checkers.replicas.compatibility import Compatibility
from harness.diagnosis.case import of_run
from harness.diagnosis.findings import findings
from harness.errors import INVALID, OK
from harness.running.replay import load_spec
from harness.shrinking.experiments import BUDGET_VARIABLE, experiment
from harness.storage import run_reader
from harness.storage.experiments import EXPERIMENTS_FILE, read_experiments
from harness.storage.shrunk import FOLDER, read_shrunk
from harness.storage.store import CAMPAIGN_FILE
from nemeses.types import upgrade

REPLAYS_S = 120


def recurred_without_upgrade(run: Path) -> bool:
    experiments = read_experiments(run)
    return experiments is not None and upgrade.NAME not in experiments.remaining


def belongs_to_old_version(run: Path, anomalies: list[str]) -> bool:
    # Replays look only for the worst anomaly, and an incompatibility takes both versions.
    if any(sign.partition(":")[0] == Compatibility.name for sign in anomalies):
        return False
    if read_shrunk(run / FOLDER) is not None:
        run /= FOLDER
    if load_spec(run)[0].upgrade_from is None:
        return False
    faults = findings(of_run(run_reader.read(run)), []).faults
    if not any(fault.family == upgrade.NAME and fault.start is not None for fault in faults):
        return True
    if not recurred_without_upgrade(run):
        (run / EXPERIMENTS_FILE).unlink(missing_ok=True)  # the hunt had less time for its replays
        experiment(run)
    return recurred_without_upgrade(run)


def main(hunt: Path) -> int:
    os.environ[BUDGET_VARIABLE] = str(REPLAYS_S)
    state = json.loads((hunt / CAMPAIGN_FILE).read_bytes())
    failed = [run for run in state["runs"] if run["verdict"] == "invalid"]
    own = 0
    for run in failed:
        is_old = belongs_to_old_version(hunt / run["folder"], run["anomalies"])
        own += not is_old
        origin = "occurs without an upgrade" if is_old else "NOT explained by the old version"
        print(f"{run['sign']}: {origin}: {hunt / run['folder']}")
    if not failed:
        print(f"{hunt} lists no failed run; expected those that made the hunt fail")
    # The exit code of a hunt with an invalid run hides these.
    criteria = zip(state["gate"]["lines"], state["gate"]["codes"], strict=True)
    unmet = [line for line, code in criteria if code not in (OK, INVALID)]
    for line in unmet:
        print(line)
    return 1 if own or unmet or not failed else 0


if __name__ == "__main__":
    sys.exit(main(Path(sys.argv[1])))
