"""How often does the gate misjudge a failure on real clusters? The runs are scripted, and fail at random.

python -m benchmarks.detection.attribution [--gates 500] [--seed 1]

Each situation is measured with unlimited time, and with the default budget on a machine that runs two pairs at once.
"""

from __future__ import annotations

import argparse
from collections import Counter
from collections.abc import Mapping
from types import SimpleNamespace
from typing import NamedTuple, cast

import numpy as np

from harness.diagnosis.fault_types import types_in
from harness.diagnosis.identity import Identity
from harness.errors import VERDICT_CODES
from harness.failures.known import Known
from harness.failures.record import Record, Reproducer
from harness.gating.answers import Answer
from harness.gating.attribution import Attribution
from harness.gating.budget import Budget
from harness.gating.failure_findings import report_cases
from harness.gating.known_failures import BaseHistory, KnownFailures
from harness.gating.real.executing.runs import RealRun, Runs
from harness.gating.real.repetitions import RealBackend
from harness.gating.real.versions.system_and_budget import MINUTES, Subject
from harness.planning.spec import RunSpec
from nemeses.fault import Fault

SIGN = "set-full:lost"
START_S = 3.0
"""A run takes this much longer than its schedule."""
LENGTH_MS = 2_000
FAULTS = [
    Fault(start_ms=start_ms, stop_ms=start_ms + LENGTH_MS, family=family, shape="explicit", target=("n0",))
    for start_ms, family in ((1_000, "partition"), (5_000, "kill"), (9_000, "pause"), (13_000, "restart"))
]
SPEC = RunSpec(name="kv", bin="kv", env="process", faults=FAULTS, time_limit=17)


class Situation(NamedTuple):
    """A gate that meets ``failures`` failed runs. The rates are the shares of repetitions that fail.

    One of a run's four faults causes the failure, and the gate is not told which. Once that fault is twice as long,
    a version that can fail does so at the ``longer_rate``, if there is one. Repeating the fault changes nothing.
    If the failure is accepted, it is said to need ``accepted_needs``, which by default is that fault.
    """

    base_rate: float
    change_rate: float
    failures: int = 1
    is_starved: bool = False
    is_accepted: bool = False
    longer_rate: float | None = None
    accepted_needs: str = ""


SITUATIONS = (
    *(Situation(rate, rate, failures=10) for rate in (0.3, 0.5)),
    *(Situation(rate, rate) for rate in (0.02, 0.05, 0.1)),
    Situation(0.05, 0.05, is_accepted=True),
    Situation(0.05, 0.05, longer_rate=0.8),
    Situation(0, 0.15, longer_rate=0.8),
    Situation(0, 0.3),
    Situation(0, 0.3, is_starved=True),
    Situation(0, 0.3, is_accepted=True),
    Situation(0, 0.02),
    Situation(0, 0.02, is_accepted=True, accepted_needs="power-loss"),
    Situation(0.1, 0.5),
    *(Situation(rate, 1) for rate in (0.3, 0.5)),
    Situation(0.3, 0.3, is_accepted=True),
    Situation(0.05, 0.9, is_accepted=True),
)


class ScriptedRuns:
    """Stands in for ``Runs`` on so many ``clusters``, and keeps the time that they would take."""

    def __init__(self, situation: Situation, draws: np.random.Generator, clusters: int) -> None:
        self.admission = SimpleNamespace(is_closed=False, at_once=lambda _spec: clusters)
        self.elapsed_s = 0.0
        self.guilty = FAULTS[draws.integers(len(FAULTS))].family
        self._situation = situation
        self._draws = draws

    def has_time(self) -> bool:
        return True

    def execute(self, specs: Mapping[str, RunSpec], *_options: object) -> list[RealRun]:
        self.elapsed_s += START_S + max(spec.time_limit for spec in specs.values())
        return [failed_run(spec) if self._fails(spec) else RealRun(spec) for spec in specs.values()]

    def _fails(self, spec: RunSpec) -> bool:
        situation = self._situation
        rate = situation.base_rate if spec.upgrade_from else situation.change_rate
        lengths_ms = [fault.stop_ms - fault.start_ms for fault in spec.faults if fault.family == self.guilty]
        if not (rate and lengths_ms):
            return False
        if situation.longer_rate and max(lengths_ms) >= 2 * LENGTH_MS:
            rate = situation.longer_rate
        return self._draws.random() < rate


def failed_run(spec: RunSpec, *, is_doubtful: bool = False) -> RealRun:
    """Return a run whose final reads show a loss, so that any of its faults may have caused it."""
    return RealRun(
        spec, failures=[Identity(SIGN, faults=tuple(types_in(spec.faults)))], is_doubtful=is_doubtful
    )


def accepted(needs: str, failed: int, runs: int) -> Record:
    """Return the accepted failure, whose reproducer has failed in so many runs."""
    reproducer = Reproducer(sign=SIGN, faults=[needs], failed=failed, runs=runs, spec=SPEC)
    record = Record(id="3cc8e1f", title="Lost write", system=SPEC.name, key=SIGN, reproducer=reproducer)
    record.state, record.because, record.needs = "accepted", "it is rare", [[needs]]
    return record


def exit_code(situation: Situation, draws: np.random.Generator, *, is_timed: bool) -> int:
    runs = ScriptedRuns(situation, draws, clusters=4 if is_timed else 2)
    # The reproducer's rate is measured on the version that has the failure.
    failed = int(draws.binomial(10, situation.change_rate))
    records = [accepted(situation.accepted_needs or runs.guilty, failed, 10)] if situation.is_accepted else []
    attribution = Attribution(
        RealBackend(Subject(SPEC, "/"), cast("Runs", runs)),
        KnownFailures(SPEC, BaseHistory(), Known(records)),
        Budget(60 * MINUTES, lambda: runs.elapsed_s if is_timed else 0.0),
    )
    for _ in range(situation.failures):
        if not attribution.is_decided:
            attribution.examine(failed_run(SPEC, is_doubtful=situation.is_starved))
    answer = Answer(summary="")
    report_cases(attribution, attribution.cases, answer)
    return VERDICT_CODES[answer.verdict]


def stopped(situation: Situation, gates: int, seed: int, *, is_timed: bool = False) -> float:
    """Return the share of gates that exit with 1. All others exit with 0."""
    draws = np.random.default_rng(seed)
    codes = Counter(exit_code(situation, draws, is_timed=is_timed) for _ in range(gates))
    assert codes.keys() <= {0, 1}
    return codes[1] / gates


def main() -> None:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("--gates", type=int, default=500)
    parser.add_argument("--seed", type=int, default=1)
    given = parser.parse_args()
    for situation in SITUATIONS:
        unlimited, timed = (
            stopped(situation, given.gates, given.seed, is_timed=flag) for flag in (False, True)
        )
        print(situation, f"stopped: {unlimited:.1%} with unlimited time, {timed:.1%} in the budget", sep="  ")


if __name__ == "__main__":
    main()
