"""Executes the rounds of gating/attribution.py on real clusters."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from itertools import batched

from msgspec.structs import replace

from harness.diagnosis.identity import Identity
from harness.errors import UsageError
from harness.executing.executor import Priority
from harness.failures.stronger_schedules import stronger_schedules
from harness.gating.real.executing.runs import PAIR, RealRun, Runs
from harness.gating.real.versions.system_and_budget import Subject
from harness.gating.rounds import BASE, CHANGE, MIXED, Backend, ObservedRun, Round
from harness.planning.spec import RunSpec
from harness.shrinking.real_candidates import Failure, proof_of

ROUNDS_MAX = 40
CLUSTERS_MAX = 10
"""This many clusters hold five pairs, the fewest that can end a comparison."""
SPOILED_SHARE = 0.25
"""If a lack of CPU time may have spoiled more than this share of a turn's runs, the next has only one round."""


class RealBackend(Backend):
    """Repeats runs on both versions of a real system. The runs of a round start together."""

    def __init__(self, subject: Subject, runs: Runs) -> None:
        self._subject = subject
        self._runs = runs
        self._is_crowded = False

    @property
    def is_stopped(self) -> bool:
        return self._runs.admission.is_closed

    def in_arm(self, spec: RunSpec, arm: str) -> RunSpec:
        subject = self._subject
        converters = {BASE: subject.on_base, CHANGE: subject.on_change, MIXED: subject.unmarked}
        return converters[arm](replace(spec, system=subject.spec.system))

    def rounds_max(self, spec: RunSpec) -> int:
        del spec
        return ROUNDS_MAX

    def at_once(self, spec: RunSpec) -> int:
        return min(PAIR if self._is_crowded else CLUSTERS_MAX, self._runs.admission.at_once(spec))

    def execute(self, specs: Sequence[RunSpec], arms: Sequence[str]) -> list[Round]:
        if not self._runs.has_time():
            return []
        named = {
            f"{arm}-{number}": self.in_arm(spec, arm) for number, spec in enumerate(specs, 1) for arm in arms
        }
        ended = self._runs.execute(named, len(arms), Priority.CONFIRMATION)
        self._is_crowded = sum(map(_is_spoiled, ended)) > SPOILED_SHARE * len(ended)
        return [dict(zip(arms, runs, strict=True)) for runs in batched(ended, len(arms), strict=True)]

    def stronger(self, run: ObservedRun, failure: Identity) -> list[RunSpec]:
        return stronger_schedules(*_aim_at_suspects(run, failure.sign))


def _is_spoiled(run: RealRun) -> bool:
    return run.is_doubtful or not run.counts


def _aim_at_suspects(run: ObservedRun, signature: str) -> tuple[RunSpec, list[int]]:
    """Return the run with each suspect aimed at the role that it has hit, and the positions of the suspects.

    A suspect is a fault that may have caused the anomaly. If the run has no record of its faults, as after a failed
    start, all faults are suspects, and the latest is the likeliest cause.
    """
    faults = list(run.spec.faults)
    if not faults:
        return run.spec, []
    with suppress(UsageError, OSError):
        proof = proof_of(run.directory, signature)
        suspects = Failure(run.spec, run.directory, proof).suspects()
        if suspects:
            for position, fault in suspects.items():
                faults[position] = fault
            return replace(run.spec, faults=faults), list(suspects)
    latest_first = list(reversed(range(len(faults))))
    return run.spec, latest_first
