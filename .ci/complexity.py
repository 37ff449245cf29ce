"""Limits the complexity of functions (ruff's rule C901), except those that are older than the limit."""

import json
import subprocess
import sys
from collections import Counter
from pathlib import Path

ROOT = Path(__file__).resolve().parents[1]
LIMIT = 15

OLDER = (
    "checkers/kernels/edn_ops.py:op",
    "checkers/kernels/edn_ops.py:extent",
    "checkers/kernels/effects.py:collect",
    "checkers/kernels/graph.py:components",
    "checkers/kernels/json_ops.py:op",
    "checkers/kernels/visibility.py:know",
    "checkers/kernels/zones.py:gather",
    "fleet/session.py:ask",
    "nodes/raft/invariants/steps.py:__call__",
    "tests/checkers/collections/test_kafka.py:again",
    "tests/checkers/txn/scrambling.py:scrambled",
)
"""Add nothing here. Remove a function once it is within the limit, and correct its entry if it moves."""


def too_complex(root: Path) -> list[str]:
    """Return each function above the limit as ``path:name``, including those with a ``noqa`` comment."""
    command = [sys.executable, "-m", "ruff", "check", "--select=C901", "--ignore-noqa", "--exit-zero"]
    command += [f"--config=lint.mccabe.max-complexity={LIMIT}", "--output-format=json"]
    output = subprocess.run(command, cwd=root, stdout=subprocess.PIPE, check=True).stdout
    functions = []
    for finding in json.loads(output):
        if finding["code"] == "C901":  # `ruff check` itself reports syntax errors
            path = Path(finding["filename"]).relative_to(root)
            name = finding["message"].split("`")[1]
            functions.append(f"{path}:{name}")
    return functions


def problems(root: Path, older: tuple[str, ...]) -> list[str]:
    """Return a line for each new function above the limit, and for each entry that is no longer needed."""
    found = Counter(too_complex(root))
    allowed = Counter(older)
    new = [f"{name} has a complexity above {LIMIT}: split it" for name in found - allowed]
    stale = [f"{name} is gone or within the limit: update .ci/complexity.py" for name in allowed - found]
    return new + stale


if __name__ == "__main__":
    sys.exit("\n".join(problems(ROOT, OLDER)) or None)
