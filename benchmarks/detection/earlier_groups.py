"""Groups stored runs as release 0.9.0 does, for ``grouping.py``, which starts it with that release's Python.

It reads lists of run directories as JSON. For each list, it prints the groups of those runs.
"""

from __future__ import annotations

import json
import sys
from functools import cache
from pathlib import Path
from types import SimpleNamespace

import msgspec

from harness.campaigns.failures.distinct_failures import distinct
from harness.diagnosis.identity import Identity, identities
from harness.diagnosis.severity import signatures
from harness.running.replay import recorded_results


@cache
def entry_of(directory: str) -> SimpleNamespace:
    """Return what ``distinct`` reads of a run's entry. That of a simulated run had only the worst anomaly."""
    results = recorded_results(Path(directory))
    is_simulated = msgspec.yaml.decode(Path(directory, "run.yaml").read_bytes()).get("env", "sim") == "sim"
    failures = [Identity(signatures(results)[0])] if is_simulated else identities(results)
    return SimpleNamespace(folder=directory, failures=failures, conditional=[])


def main() -> None:
    pools = (distinct(map(entry_of, pool)) for pool in json.load(sys.stdin))
    json.dump([[[run.folder for run in group.runs] for group in groups] for groups in pools], sys.stdout)


if __name__ == "__main__":
    main()
