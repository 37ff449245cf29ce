"""Executes the rounds that attribute a simulated failure. The rule that decides is in gating/attribution.py.

A change of timing gives every seed another run, so the base may pass the failing run and still have the defect. A
round therefore runs the same schedule with another seed.
"""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from dataclasses import replace as with_fields

import msgspec
from msgspec.structs import replace

from checkers.result import Result
from harness.campaigns.defining.run_limits import SpentError, within
from harness.diagnosis.severity import signatures
from harness.errors import UsageError, one_line
from harness.gating.attribution import ALONE, BASE, Experiment, FailureCase, ObservedRun, Round, RoundLimits
from harness.hunting.simulating.execute_short_runs import LIMITS
from harness.planning.plan import Plan, make_plan
from harness.planning.run_options import NODE_CONFIG
from harness.planning.spec import RunSpec
from harness.planning.system_registry import under_test
from harness.planning.upgrades import old_settings
from harness.running.run import Recording

SHORT, LONG = RoundLimits(8, 40, 80), RoundLimits(3, 10, 20)
"""the rounds for a short and for a long run"""
ERROR = "run:error"
"""in place of an anomaly: the run could not be completed"""


class SimulatedExperiment(Experiment):
    """An experiment whose arms are versions of a simulated run."""

    is_exact = True

    def __init__(self, base: str) -> None:
        super().__init__()
        self._base = base

    def in_arm(self, spec: RunSpec, arm: str) -> RunSpec:
        return in_version(spec, self._base) if arm == BASE else spec

    def repeat(self, run: ObservedRun, arms: Sequence[str], done: int) -> Sequence[Round]:
        return [self.round_of(replace(run.spec, seed=run.spec.seed + 1 + done), arms)]

    def round_of(self, spec: RunSpec, arms: Sequence[str]) -> Round:
        return {arm: outcome(self.in_arm(spec, arm)) for arm in arms}

    def attribute(self, run: ObservedRun, arms: Sequence[str]) -> list[FailureCase]:
        """Examine a failed run. The worst anomaly that the base lacks in that run may explain the others."""
        same = self.round_of(run.spec, arms[:-1])
        own = [signature for signature in run.anomalies if signature not in same[BASE].anomalies]
        return self.examine(with_fields(run, side_effects=own[1:]), arms, same)


class Origins(SimulatedExperiment):
    """The verdicts on the failures of one hunt.

    Without ``base_is_complete``, the change edits code that the base's runs would use too, so they show nothing.
    """

    def __init__(self, base: str, *, base_is_complete: bool) -> None:
        super().__init__(base)
        self.base_is_complete = base_is_complete
        self.has_new = False
        self._verdicts: dict[bytes, bool] = {}
        self._examined: list[FailureCase] = []

    @property
    def undecided(self) -> list[str]:
        return [
            case.failure.sign for case in dict.fromkeys(self._examined) if self.origin(case) == "undecided"
        ]

    def is_new(self, spec: RunSpec, signature: str) -> bool:
        """Return whether the run ``spec``, which fails with ``signature``, counts against the change."""
        if not self.base_is_complete:
            self.has_new = True
            return True
        key = msgspec.msgpack.encode(spec)
        if key not in self._verdicts:
            self.limits = SHORT if spec.short_ns else LONG
            failed = ObservedRun(spec, anomalies=list(dict.fromkeys([signature, *signatures_of(spec)])))
            cases = self.attribute(failed, ALONE)
            self._examined += cases
            self._verdicts[key] = any(case.is_new for case in cases)
            self.has_new |= self._verdicts[key]
        return self._verdicts[key]

    def fails_on_base(self, spec: RunSpec) -> bool:
        return bool(signatures_of(self.in_arm(spec, BASE)))


def in_version(spec: RunSpec, version: str) -> RunSpec:
    """Return a run for another version, without the settings that it does not know. Raises UsageError."""
    other = replace(spec, version=version)
    system = under_test(other)
    with suppress(UsageError):  # that version then cannot execute the run, and so does not fail it
        other.options = {**other.options, "config": old_settings(other, system)[1]}
        if nodes := NODE_CONFIG.of(spec):
            other.options[NODE_CONFIG.name] = {node: old_settings(spec, system, node)[1] for node in nodes}
    return other


def execute(spec: RunSpec) -> tuple[Plan, Recording, list[Result]]:
    """Execute a run without files. Raises SpentError, and whatever the protocol raises."""
    with within(LIMITS):
        planned = make_plan(spec)
        recording = Recording(planned, None)
        recording.make(None)
        return planned, recording, recording.results()


def outcome(spec: RunSpec) -> ObservedRun:
    """Execute a run. An error counts as an anomaly, because it too may belong to one version or to their mix."""
    try:
        _, _, results = execute(spec)
    except (Exception, SpentError) as e:  # noqa: BLE001
        return ObservedRun(spec, anomalies=[ERROR], why=one_line(str(e)))
    return ObservedRun(spec, anomalies=signatures(results))


def signatures_of(spec: RunSpec) -> list[str]:
    """Execute a run and return the checkers' anomalies. A run that the version cannot execute has none."""
    return [signature for signature in outcome(spec).anomalies if signature != ERROR]
