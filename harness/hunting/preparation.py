"""Prepares a hunt: finds the workloads that the system serves, its recovery time, and what a cluster costs."""

from __future__ import annotations

import math
import time
from collections.abc import Callable

import msgspec

from harness.campaigns.resource_use import Meter, Use
from harness.errors import UsageError, one_line
from harness.hunting.first_runs import telling
from harness.hunting.space import SearchSpace, measured, search_space
from harness.hunting.trials import SLOW_START_S, Trials, try_on_one_cluster
from harness.live.cut_off import CutOffError, cut_off_when
from harness.live.leftovers import scratch_prefix
from harness.planning.spec import RunSpec
from harness.planning.system_registry import described
from nemeses import registry as nemeses


class Prepared(msgspec.Struct, frozen=True):
    """The result of a hunt's preparation.

    The ``pending`` workloads of ``trials`` are not in ``space`` yet; the hunt tries them beside its runs. ``use`` is
    that of the last run on a real cluster, if there was one.
    """

    space: SearchSpace
    trials: Trials = msgspec.field(default_factory=lambda: Trials(pending=[]))
    use: Use | None = None


def prepare(
    base: RunSpec,
    until: float = math.inf,
    say: Callable[[str], None] = lambda _: None,
    on_step: Callable[[str], None] = lambda _: None,
) -> Prepared:
    """Prepare a hunt of ``base`` before the monotonic time ``until``. Raises UsageError.

    ``on_step`` is told what is being done, and ``say`` what was found.
    """
    space, protocol = search_space(base), described(base)
    if base.simulated:
        return Prepared(measured(space) if protocol is not None and protocol.recovery_s is None else space)
    trials, use = Trials(pending=[]), None
    try:
        with cut_off_when(lambda: time.monotonic() > until):
            if protocol is None:  # built-in systems declare their workloads
                with Meter(scratch_prefix()) as meter:
                    space, trials = _tried(space, on_step)
                use = meter.use
                for line in trial_lines(trials):
                    say(line)
            on_step("measuring the recovery time")
            with Meter(scratch_prefix()) as meter:
                space = measured(space, say)
    except CutOffError:
        until = -math.inf
    if time.monotonic() > until:
        raise UsageError("hunt: --minutes: the time ended during preparation; expected more minutes")
    return Prepared(space, trials, meter.use if meter.use.memory_mb or use is None else use)


def trial_lines(trials: Trials) -> list[str]:
    """Describe which workloads the system serves."""
    groups = (
        ("workloads", trials.served),
        ("left out, as it does not answer them", trials.left_out),
        ("to be tried later, on a new cluster", trials.pending),
    )
    return [f"{title}: {', '.join(names)}" for title, names in groups if names]


def _tried(space: SearchSpace, on_step: Callable[[str], None]) -> tuple[SearchSpace, Trials]:
    """Try the workloads, and return the search space with those that the system serves.

    If clusters start slowly, stop as soon as the most telling workloads are known.
    """
    base = space.base
    trials = Trials(pending=list(space.workloads))
    while trials.pending:
        best = telling([name for name in space.workloads if name not in trials.left_out])
        if trials.start_s > SLOW_START_S and set(best) <= set(trials.served):
            break
        trials.pending.sort(key=lambda name: best.index(name) if name in best else len(best))
        try_on_one_cluster(base, trials, on_step)
    if not trials.served:
        reason = next(iter(trials.left_out.values()))
        raise UsageError(
            one_line(f"hunt: {base.bin or base.system} serves no workload, even without faults: {reason}")
        )
    served = [name for name in space.workloads if name in trials.served]
    faults = {family: shapes if trials.led else _unled(shapes) for family, shapes in space.faults.items()}
    return msgspec.structs.replace(space, workloads=served, faults=faults), trials


def _unled(shapes: list[str]) -> list[str]:
    """Return ``shapes`` without the fault variants that are triggered by a leader election."""
    parsed = {name: nemeses.parse(name)[1] for name in shapes}
    return [name for name, shape in parsed.items() if shape is None or not shape.succession]
