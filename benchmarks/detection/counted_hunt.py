"""Counts the runs of one hunt with the Splitbrain on Python's path, for ``search.py``. Prints a line of JSON.

python -P benchmarks/detection/counted_hunt.py FILE BUG RUNS SEED

An empty BUG means the correct protocol. It is started by its path, because the checkout that it measures may have no
such module, or an older one.
"""

from __future__ import annotations

import json
import sys
import tempfile
from pathlib import Path
from runpy import run_path
from typing import Any

import splitbrain


def hunt(file: str, bug: str | None, runs: int, seed: int) -> dict[str, Any]:
    """Hunt with a Splitbrain that may be too old to load the file or count runs."""
    if not hasattr(splitbrain, "regressions"):
        present = run_path(str(Path(__file__).parents[2] / "nodes/description.py"))
        vars(splitbrain).update({name: present[name] for name in ("regressions", "builder", "Draws")})
    with tempfile.TemporaryDirectory() as store:
        outcome = splitbrain.hunt(file, bug=bug, runs=runs, seed=seed, shrink=False, store=store)
        state = json.loads(next(Path(store).glob("*/*/campaign.json")).read_bytes())
    short = state["tried"].get("short") or {"valid": 0, "failures": {}, "unknowns": {}}
    made = sum(run.get("group") != "short" for run in state["runs"]) + short["valid"]
    made += sum(short["failures"].values()) + sum(reason["runs"] for reason in short["unknowns"].values())
    return {"verdict": outcome.verdict, "runs": made, "sign": next(iter(outcome.signs), "")}


def main() -> None:
    file, bug, runs, seed = sys.argv[1:]
    print(json.dumps(hunt(file, bug or None, int(runs), int(seed))))


if __name__ == "__main__":
    main()
