"""Executes the rounds of gating/attribution.py in the simulator.

A change of timing gives every seed another run, so the base may pass the failing run and still have the defect. Each
round therefore runs the same schedule with another seed.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence

from checkers.result import Result
from harness.diagnosis.identity import Identity
from harness.errors import one_line
from harness.executing.time_and_memory_limits import SpentError, within
from harness.gating.rounds import BASE, Backend, ObservedRun, Round
from harness.hunting.simulating.execute_short_runs import LIMITS
from harness.planning.other_version import in_version
from harness.planning.plan import Plan, make_plan
from harness.planning.spec import RunSpec
from harness.running.run import Recording

SHORT_RUN_ROUNDS, LONG_RUN_ROUNDS = 60, 15
ERROR = Identity("run:error")
"""A run that could not be completed has this failure."""


class SimulatedBackend(Backend):
    """Repeats runs in this process. Without ``has_base``, the runs of the ``base`` would use changed code too."""

    is_exact = True

    def __init__(self, base: str, *, has_base: bool = True) -> None:
        self._base = base
        self.has_base = has_base

    def in_arm(self, spec: RunSpec, arm: str) -> RunSpec:
        return in_version(spec, self._base) if arm == BASE else spec

    def execute(self, specs: Sequence[RunSpec], arms: Sequence[str]) -> list[Round]:
        return [{arm: observe(self.in_arm(spec, arm)) for arm in arms} for spec in specs]

    def rounds_max(self, spec: RunSpec) -> int:
        return SHORT_RUN_ROUNDS if spec.short_ns else LONG_RUN_ROUNDS


def execute(
    spec: RunSpec, on_step: Callable[..., None] | None = None
) -> tuple[Plan, Recording, list[Result]]:
    """Execute and check a run in memory. Raises SpentError at its limits, and whatever the protocol raises."""
    with within(LIMITS):
        plan = make_plan(spec)
        plan.on_step = on_step
        recording = Recording(plan, None)
        recording.make(on_progress=None)
        return plan, recording, recording.results()


def observe(spec: RunSpec) -> ObservedRun:
    """Execute a run and return its failures. An error counts as one, because it too may be due to one version."""
    try:
        _plan, recording, results = execute(spec)
    except (Exception, SpentError) as error:  # noqa: BLE001
        return ObservedRun(spec, failures=[ERROR], why=one_line(str(error)), is_doubtful=True)
    return ObservedRun(spec, failures=recording.failures(results))


def signatures_of(spec: RunSpec) -> list[str]:
    """Execute a run and return the checkers' anomalies. A run that the version cannot execute has none."""
    return [sign for failure in observe(spec).failures if failure != ERROR for sign in failure.signs]
