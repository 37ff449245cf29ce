"""``splitbrain run --dry-run``: lists a campaign's runs without executing them."""

from __future__ import annotations

import math
from collections.abc import Iterator, Sequence

from harness.campaigns.runner import BASELINE
from harness.executing.planned_run import Planned
from harness.planning.plan import looked_up
from harness.planning.spec import RunSpec
from splitbrain_io.columns import columns
from splitbrain_io.english import count

HEAD = ("run", "group", "system", "workload", "nodes", "env", "seconds", "seed", "expect", "faults")


def listing(planned: Sequence[Planned], baselines: Sequence[RunSpec]) -> Iterator[str]:
    """Yield a line for each run, with the number that its directory would have, and then what they add up to."""
    runs = [*(Planned(-1, -n, BASELINE, "valid", spec) for n, spec in enumerate(baselines, 1)), *planned]
    # Durations in the names of faults may extend the time limit, which is the same for all seeds of a cell.
    cells = {run.cell: run.spec for run in runs}
    limits_s = {cell: looked_up(spec).spec.time_limit for cell, spec in cells.items()}
    rows = [_row(run, limits_s[run.cell]) for run in runs]
    used = [at for at in range(len(HEAD)) if any(row[at] for row in rows)]
    yield from columns([[row[at] for at in used] for row in (HEAD, *rows)])
    if real := [run for run in runs if not run.spec.simulated]:
        minutes = math.ceil(sum(limits_s[run.cell] + run.spec.quiet for run in real) / 60)
        yield f"{count(len(real), 'run')} on real clusters: {minutes:,} min in all, without starting them"
    if any(run.expect == "invalid" for run in planned):
        yield "once a cell has failed as expected, its other seeds are skipped"


def _row(run: Planned, limit_s: float) -> tuple[str, ...]:
    spec = run.spec
    system = spec.bin or spec.system
    return (
        str(run.number + 1) if run.number >= 0 else "",
        run.group,
        f"{system} ({spec.bug})" if spec.bug else system,
        f"{spec.workload} ({run.setting})" if run.setting else spec.workload,
        str(spec.nodes),
        spec.env,
        f"{limit_s:g}",
        str(spec.seed),
        run.expect,
        ",".join(spec.disturbances()) or "none",
    )
