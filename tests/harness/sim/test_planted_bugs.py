"""Each planted bug of the campaigns is caught in simulation, by all that should see it."""

from __future__ import annotations

from itertools import groupby
from pathlib import Path

import pytest

from harness.campaigns.campaign import Overrides, Planned, load, plan
from harness.running.run import execute

CAMPAIGNS = (Path("planted-bugs"), Path("gossip-bugs"), Path("fleet-bugs"), Path("hybrid-bugs"))
FIRST = {
    "acknowledges-before-sync": 6,
    "early-change": 14,
    "index-before-term": 11,
    "no-checksums": 5,
    "no-sessions": 3,
    "vote-not-persisted": 3,
}
"""seeds that show a bug which most do not; where a change has moved them, the others are tried"""

HUNTS = [
    list(runs)
    for campaign in CAMPAIGNS
    for _, runs in groupby(plan(load(campaign), Overrides(), str(campaign)), lambda run: run.cell)
]


@pytest.mark.parametrize(
    "hunt", [pytest.param(hunt, id=hunt[0].spec.bug) for hunt in HUNTS if hunt[0].expect == "invalid"]
)
def test_a_planted_bug_is_caught(hunt: list[Planned], tmp_path: Path) -> None:
    first = FIRST.get(hunt[0].spec.bug or "", 1)
    missing = set(hunt[0].signs)
    for run in sorted(hunt, key=lambda run: (run.spec.seed != first, run.spec.seed)):
        results = execute(run.spec, tmp_path / str(run.spec.seed), report=False).results
        missing -= {f"{result.checker}:{anomaly.type}" for result in results for anomaly in result.anomalies}
        if not missing:
            return
    raise AssertionError(f"nobody saw {missing}")
