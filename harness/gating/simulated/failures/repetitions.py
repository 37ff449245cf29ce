"""Executes the rounds of gating/attribution.py in the simulator.

A change of timing gives every seed another run, so the base may pass the failing run and still have the defect. Each
round therefore runs the same schedule with another seed.
"""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress

from msgspec.structs import replace

from checkers.result import Result
from harness.diagnosis.identity import Identity
from harness.errors import UsageError, one_line
from harness.executing.time_and_memory_limits import SpentError, within
from harness.gating.rounds import BASE, Backend, ObservedRun, Round
from harness.hunting.simulating.execute_short_runs import LIMITS
from harness.planning.plan import Plan, make_plan
from harness.planning.run_options import NODE_CONFIG
from harness.planning.spec import RunSpec
from harness.planning.system_registry import under_test
from harness.planning.upgrades import old_settings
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


def in_version(spec: RunSpec, version: str) -> RunSpec:
    """Return the same run for another version, without the settings that it does not know. Raises UsageError."""
    converted = replace(spec, version=version)
    system = under_test(converted).as_protocol
    # If the settings cannot be converted, that version cannot execute the run, and so does not fail it.
    with suppress(UsageError):
        _bug, settings = old_settings(converted, system)
        converted.options = {**converted.options, "config": settings}
        settings_by_node = {}
        for node in NODE_CONFIG.of(spec):
            _bug, node_settings = old_settings(spec, system, node)
            settings_by_node[node] = node_settings
        if settings_by_node:
            converted.options[NODE_CONFIG.name] = settings_by_node
    return converted


def execute(spec: RunSpec) -> tuple[Plan, Recording, list[Result]]:
    """Execute and check a run in memory. Raises SpentError at its limits, and whatever the protocol raises."""
    with within(LIMITS):
        plan = make_plan(spec)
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
