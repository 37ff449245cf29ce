"""Shrinks a failure in the guest that needs a rare timing, until it also occurs with other timings.

Only then can the two versions be compared: they never have the same timing, even with the same seed.
"""

from __future__ import annotations

import time
from contextlib import suppress
from dataclasses import replace

from harness.campaigns.cluster_pool import clusters_for
from harness.errors import UsageError
from harness.gating.attribution import Outcome
from harness.gating.real.runs import Runs
from harness.planning.guest import with_timing
from harness.planning.spec import RunSpec
from harness.running.replay import load_spec
from harness.shrinking.search import shrink

TIMINGS = 4
"""A failure recurs if at least half of this many other timings have it."""
SHRINKING_SHARE = 0.5
"""the share of the remaining time that shrinking may take; the rest is for the comparison"""
CANDIDATES = 12
"""After this many runs, the search pauses to see whether its best run recurs."""


def made_frequent(run: Outcome, runs: Runs) -> Outcome:
    """Return the outcome with a schedule under which its failure recurs, or else with the smallest one found."""
    until = time.monotonic() + SHRINKING_SHARE * (runs.until - time.monotonic())
    directory, spec = run.directory, run.spec
    while time.monotonic() < until and runs.has_time() and not _recurs(run, spec, runs):
        smallest = None
        with suppress(UsageError), clusters_for(spec, None) as clusters:
            smallest, _ = shrink(
                directory,
                1,
                lambda *_: None,
                tries=CANDIDATES,
                ends=lambda: not runs.has_time(),
                until=until,
                clusters=clusters,
                report=False,
            )
        if smallest is None:
            break
        directory, spec = smallest, load_spec(smallest)[0]
    return replace(run, spec=spec)


def _recurs(run: Outcome, spec: RunSpec, runs: Runs) -> bool:
    """Its seeds are not those of the comparison, which must not count runs that were chosen for failing."""
    specs = {f"timing-{number}": with_timing(spec, (1 << 32) + number) for number in range(TIMINGS)}
    failed = sum(again.has(run.failure(run.anomalies[0])) for again in runs.execute(specs, together=1))
    return 2 * failed >= TIMINGS
