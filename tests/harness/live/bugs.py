"""Runs the campaign of live bugs in any environment: buggy builds must be caught, sound ones must be valid."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path
from typing import Any

import msgspec

from harness.campaigns.defining.campaign import Overrides, load, plan
from harness.executing.planned_run import Planned
from harness.running.run import execute

CAMPAIGN = Path("live-bugs")
CAUGHT = ("forgotten-votes", "early-reads")
SOUND = ("votes-kept", "reads-in-time")
SEEDS = 5
"""most runs show their bug, but a machine that stalls may miss the moment that counts"""


def planned(group: str, **where: Any) -> Iterator[Planned]:
    overrides = Overrides(seeds=SEEDS, groups=(group,))
    for run in plan(load(CAMPAIGN), overrides, str(CAMPAIGN)):
        yield msgspec.structs.replace(run, spec=msgspec.structs.replace(run.spec, **where))


def assert_caught(group: str, folder: Path, **where: Any) -> None:
    """Check that one of the seeds shows the group's bug by all its expected signs."""
    seen: list[set[str]] = []
    for run in planned(group, stop_on_violation=True, **where):
        outcome = execute(run.spec, folder / str(run.spec.seed), report=False)
        invalid = [result for result in outcome.results if result.verdict == "invalid"]
        seen.append({f"{result.checker}:{a.type}" for result in invalid for a in result.anomalies})
        if seen[-1].issuperset(run.signs):
            return
    raise AssertionError(f"{group}: of {run.signs} seeds showed {seen}")


def assert_sound(group: str, folder: Path, **where: Any) -> None:
    """Check that every run is valid, and that a partition took effect in one of them.

    The partition waits for a moment that a busy machine may miss, so there are several seeds.
    """
    for run in planned(group, **where):
        outcome = execute(run.spec, folder / str(run.spec.seed), report=False)
        judged = {result.checker: result.verdict for result in outcome.results}
        assert "invalid" not in judged.values(), judged
        assert (judged["linearizability"], judged["raft-invariants"]) == ("valid", "valid")
        if outcome.summary["bite"]["partition"]["bit"]:
            return
    raise AssertionError(f"{group}: no partition came in time")
