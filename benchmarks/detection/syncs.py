"""How often does the gate's comparison of syncs suspect a change, and how often does it stop one?

    python -m benchmarks.detection.syncs NAME... [--times 5]

Each pull request to a project (see ``gate``) gets the gate's builds and first runs, and then only that comparison,
several times with different seeds. A line is printed for each result, with the pairs of runs that it took.
"""

from __future__ import annotations

import argparse
import os
import runpy
import sys
import tempfile
from pathlib import Path
from typing import NoReturn
from unittest.mock import patch

from benchmarks.detection import gate
from benchmarks.earlier import ROOT
from harness.gating.real.asking.removed_syncs import PAIRS_MAX, SyncComparison
from harness.gating.real.questions import RealQuestions

TIMES = "SYNC_COMPARISONS"
"""the variable that tells a project's gate how often to compare"""
MINUTES = 60


def only_compare(questions: RealQuestions, *_: object, **__: object) -> NoReturn:
    """Take the place of all questions about a system."""
    with questions._new_runs() as runs:  # noqa: SLF001
        bench = questions._set_up_bench(runs)  # noqa: SLF001
        for number in range(int(os.environ[TIMES])):
            for finding in SyncComparison(bench, questions.seed + number * PAIRS_MAX).findings():
                print(f"{finding.level}: {finding.text}", flush=True)
    sys.exit(0)


def compare(request: gate.PullRequest) -> int:
    assert request.project is not None
    with tempfile.TemporaryDirectory(prefix="splitbrain-syncs-") as name:
        clone = Path(name, "clone")
        gate.create_repository(request.project, clone)
        if not gate.is_applied(request, clone):
            sys.exit(f"{request.path.stem}: the patch does not apply")
        done = gate.run_gate(request, clone, ROOT, "benchmarks.detection.syncs", minutes=MINUTES, seed=1)
    print(request.path.stem, done.stderr if done.returncode else done.stdout, sep="\n", flush=True)
    return done.returncode


def main() -> int:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("names", nargs="+", metavar="NAME", help="parts of the pull requests' paths")
    parser.add_argument("--times", type=int, default=5, help="how many comparisons each gets")
    given = parser.parse_args()
    os.environ[TIMES] = str(given.times)
    named = gate.pull_requests(ROOT / "benchmarks/pull_requests", given.names)
    if not (requests := [request for request in named if request.project]):
        parser.error("no pull request to a project has such a name")
    return max([compare(request) for request in requests])


if __name__ == "__main__" and TIMES in os.environ:
    with patch.object(RealQuestions, "ask", only_compare):
        runpy.run_module("splitbrain", run_name="__main__")
elif __name__ == "__main__":
    sys.exit(main())
