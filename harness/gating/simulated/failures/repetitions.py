"""Repeats a simulated failure on the base and on the change, so that gating/attribution.py can decide its origin.

A change of timing gives every seed another run, so the base may pass the failing run and still have the defect. Each
round of repetitions therefore runs the same schedule with another seed. An *arm* is a version that a round runs.
"""

from __future__ import annotations

import dataclasses
from collections.abc import Sequence
from contextlib import suppress

import msgspec
from msgspec.structs import replace

from checkers.result import Result
from harness.diagnosis.severity import signatures
from harness.errors import UsageError, one_line
from harness.executing.time_and_memory_limits import SpentError, within
from harness.gating.attribution import ALONE, BASE, Experiment, FailureCase, ObservedRun, Round, RoundLimits
from harness.hunting.simulating.execute_short_runs import LIMITS
from harness.planning.plan import Plan, make_plan
from harness.planning.run_options import NODE_CONFIG
from harness.planning.spec import RunSpec
from harness.planning.system_registry import under_test
from harness.planning.upgrades import old_settings
from harness.running.run import Recording

SHORT_RUN_ROUNDS = RoundLimits(if_known=8, if_unknown=40, if_leaning=80)
"""These limits apply to the rounds that repeat a short run."""
LONG_RUN_ROUNDS = RoundLimits(if_known=3, if_unknown=10, if_leaning=20)
"""A long run gets fewer rounds, because each takes longer."""
ERROR = "run:error"
"""A run that could not be completed has this signature in place of an anomaly."""


class SimulatedExperiment(Experiment):
    """An experiment that repeats runs in the simulator."""

    is_exact = True

    def __init__(self, base: str) -> None:
        super().__init__()
        self._base = base

    def in_arm(self, spec: RunSpec, arm: str) -> RunSpec:
        """Return the same run for the version that ``arm`` names."""
        return in_version(spec, self._base) if arm == BASE else spec

    def repeat(self, run: ObservedRun, arms: Sequence[str], done: int) -> Sequence[Round]:
        """Execute one more round after ``done`` earlier ones, with the next seed."""
        next_seed = run.spec.seed + done + 1
        return [self.round_of(replace(run.spec, seed=next_seed), arms)]

    def round_of(self, spec: RunSpec, arms: Sequence[str]) -> Round:
        """Execute a run once in each arm."""
        return {arm: observe(self.in_arm(spec, arm)) for arm in arms}

    def attribute(self, run: ObservedRun, arms: Sequence[str]) -> list[FailureCase]:
        """Find out which version the anomalies of a run belong to. The run has failed in the last of the ``arms``."""
        *other_arms, _failed_arm = arms
        same_run = self.round_of(run.spec, other_arms)
        absent_on_base = [anomaly for anomaly in run.anomalies if anomaly not in same_run[BASE].anomalies]
        # The worst anomaly comes first, and has probably caused the others.
        side_effects = absent_on_base[1:]
        return self.examine(dataclasses.replace(run, side_effects=side_effects), arms, same_run)


class FailureOrigins(SimulatedExperiment):
    """Decides for each failure of one hunt whether it is new, or the base has it too."""

    def __init__(self, base: str, *, base_is_complete: bool) -> None:
        super().__init__(base)
        self.base_is_complete = base_is_complete
        """If this is false, the base's runs would use changed code too, so every failure counts as new."""
        self.has_new = False
        """This is true once any failure has counted as new."""
        self._is_new_by_spec: dict[bytes, bool] = {}
        self._examined: list[FailureCase] = []

    @property
    def undecided(self) -> list[str]:
        """The signatures of the failures whose origin the rounds have left open."""
        cases = dict.fromkeys(self._examined)
        return [case.failure.sign for case in cases if self.origin(case) == "undecided"]

    def is_new(self, spec: RunSpec, signature: str) -> bool:
        """Return whether the run ``spec``, which fails with ``signature``, counts against the change."""
        if not self.base_is_complete:
            self.has_new = True
            return True
        encoded_spec = msgspec.msgpack.encode(spec)
        if encoded_spec not in self._is_new_by_spec:
            self._is_new_by_spec[encoded_spec] = self._rounds_blame_change(spec, signature)
        is_new = self._is_new_by_spec[encoded_spec]
        if is_new:
            self.has_new = True
        return is_new

    def _rounds_blame_change(self, spec: RunSpec, signature: str) -> bool:
        """Repeat a failed run on both versions, and return whether any of its anomalies is new."""
        is_short_run = bool(spec.short_ns)
        self.limits = SHORT_RUN_ROUNDS if is_short_run else LONG_RUN_ROUNDS
        anomalies = list(dict.fromkeys([signature, *signatures_of(spec)]))
        cases = self.attribute(ObservedRun(spec, anomalies=anomalies), arms=ALONE)
        self._examined += cases
        return any(case.is_new for case in cases)

    def fails_on_base(self, spec: RunSpec) -> bool:
        return bool(signatures_of(self.in_arm(spec, BASE)))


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
    """Execute a run and return its anomalies. An error counts as one, because it too may be due to one version."""
    try:
        _plan, _recording, results = execute(spec)
    except (Exception, SpentError) as error:  # noqa: BLE001
        return ObservedRun(spec, anomalies=[ERROR], why=one_line(str(error)))
    return ObservedRun(spec, anomalies=signatures(results))


def signatures_of(spec: RunSpec) -> list[str]:
    """Execute a run and return the checkers' anomalies. A run that the version cannot execute has none."""
    return [signature for signature in observe(spec).anomalies if signature != ERROR]
