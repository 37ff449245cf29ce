"""Estimates the budget with which a gate gets through the work that a pass needs."""

from __future__ import annotations

import math
from collections.abc import Iterable, Sequence
from statistics import median

from harness.doctor.rows import Row, Status
from harness.gating.budget import HUNT_SHARE, REAL_COSTS_SHARE
from harness.gating.real.asking import costs
from harness.gating.real.executing.runs import PAIR
from harness.gating.results.minimum_work import MinimumWork
from harness.hunting.recipes.real import first_pass
from harness.hunting.recipes.real.service_runs import grouped, service_run
from harness.hunting.search_space.space import SearchSpace
from harness.planning.spec import RunSpec
from splitbrain_io.english import count

Timed = tuple[RunSpec, float]
"""a run, and the seconds that it took"""


def row(
    space: SearchSpace,
    ended: Sequence[Timed],
    clusters: int,
    minimum: MinimumWork,
    preparation_s: float,
    *,
    has_builds: bool,
) -> Row:
    """Return the estimate, from what the ``ended`` runs took beyond their main phases."""
    overhead_s = max(0.0, median(took_s - _main_s(spec) for spec, took_s in ended))
    runs_s = [_main_s(spec) + overhead_s for spec in _first_pass(space)] or [overhead_s]
    work_s = max(minimum.fault_runs * sum(runs_s), minimum.runs * median(runs_s))
    hunt_s = max(work_s / clusters, *runs_s) / HUNT_SHARE
    costs_s = costs.PAIRS_MIN * (costs.RUN_S + overhead_s) * PAIR / min(PAIR, clusters) / REAL_COSTS_SHARE
    minutes = math.ceil((preparation_s + max(hunt_s, costs_s)) / 60)
    budget = minimum.budget_s / 60
    needs = f"a gate needs about {count(minutes, 'minute')} here, with {count(clusters, 'cluster')} at once"
    if minutes > budget:
        return Row("time", Status.WARNING, f"{needs}, but its budget is {budget:g}; pass --minutes {minutes}")
    limit = _job_limit(minimum) + (", plus the time to build both versions" if has_builds else "")
    return Row("time", Status.OK, f"{needs}, so --minutes {budget:g} is enough", [limit])


def simulated_row(minimum: MinimumWork) -> Row:
    text = f"a gate simulates as many runs as fit in --minutes {minimum.budget_s / 60:g}"
    return Row("time", Status.OK, text, [_job_limit(minimum)])


def _job_limit(minimum: MinimumWork) -> str:
    longest = math.ceil((minimum.budget_s + minimum.extra_s) / 60)
    return f"it can run over that budget, so give its CI job {count(longest, 'minute')}"


def _main_s(spec: RunSpec) -> float:
    return spec.time_limit + first_pass.waiting_s(spec)


def _first_pass(space: SearchSpace) -> Iterable[RunSpec]:
    seed = space.base.seed
    if space.turns:
        return [
            service_run(space, names, seed).spec for names in grouped(space, space.turns[: space.first_pass])
        ]
    return [first_pass.spec_of(space, run, seed) for run in first_pass.fault_runs(space)]
