"""Finds changes of timing, which the hunt cannot see: it ignores timeouts and the order of a step's messages."""

from __future__ import annotations

import time
from contextlib import suppress

from harness.executing.time_and_memory_limits import SpentError, within
from harness.hunting.recipes.simulated.short_runs import short_run
from harness.hunting.search_space.space import SearchSpace
from harness.hunting.simulating.execute_short_runs import LIMITS
from harness.planning.other_version import in_version
from harness.planning.plan import make_plan
from harness.planning.spec import RunSpec
from harness.running.run import Recording
from harness.sim.environment import seldom_collecting

CPU_S = 5.0
PAIRS_PER_DIFFERENCE = 30
"""the comparison gives up if differences are rarer than one in so many pairs"""


def retimed_runs(space: SearchSpace, base: str, seed: int, enough: int) -> int:
    """Execute short runs on both versions, and count up to ``enough`` whose steps come at other times."""
    found, until = 0, time.process_time() + CPU_S
    for number in range(enough * PAIRS_PER_DIFFERENCE):
        if found >= enough or number >= PAIRS_PER_DIFFERENCE * (found + 1) or time.process_time() > until:
            break
        with suppress(Exception, SpentError):  # a run that one version cannot execute shows nothing
            spec = short_run(space, seed + number)
            found += _steps(spec) != _steps(in_version(spec, base))
    return found


def _steps(spec: RunSpec) -> list[tuple[int, str]]:
    steps: list[tuple[int, str]] = []
    with within(LIMITS), seldom_collecting():
        planned = make_plan(spec)
        planned.on_step = lambda time_ns, node, *_: steps.append((time_ns, node))
        Recording(planned, None).make(None)
    return steps
