"""How often does the gate misjudge a failure on real clusters? The runs are scripted, and fail at random.

python -m benchmarks.detection.attribution [--gates 2000] [--seed 1]
"""

from __future__ import annotations

import argparse
import math
from collections import Counter
from collections.abc import Mapping
from typing import NamedTuple, cast

import numpy as np

from harness.errors import VERDICT_CODES
from harness.gating.answers import Answer
from harness.gating.attribution import FailureCase
from harness.gating.real.executing.runs import RealRun, Runs
from harness.gating.real.failures.findings import report_cases
from harness.gating.real.failures.repetitions import Attribution
from harness.gating.real.versions.system_and_budget import Subject
from harness.planning.spec import RunSpec
from nemeses.fault import Fault

SIGN = "set-full:lost"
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
    """

    base_rate: float
    change_rate: float
    failures: int = 1
    is_starved: bool = False
    is_accepted: bool = False
    longer_rate: float | None = None


SITUATIONS = (
    *(Situation(rate, rate, failures) for rate in (0.3, 0.5) for failures in (1, 3, 10)),
    *(Situation(rate, rate) for rate in (0.02, 0.05, 0.1)),
    Situation(0.05, 0.05, longer_rate=0.8),
    Situation(0, 0.15, longer_rate=0.8),
    Situation(0, 0.3),
    Situation(0, 0.3, is_starved=True),
    Situation(0, 0.3, is_accepted=True),
    *(Situation(0.1, 0.5, failures) for failures in (1, 5)),
    *(Situation(rate, 1) for rate in (0.3, 0.5)),
)


class ScriptedRuns:
    until = math.inf

    def __init__(self, situation: Situation, draws: np.random.Generator) -> None:
        self._situation = situation
        self._draws = draws
        self._guilty = FAULTS[draws.integers(len(FAULTS))].family

    def has_time(self) -> bool:
        return True

    def pairs_that_fit(self, _ended: object) -> int:
        return 1

    def execute(self, specs: Mapping[str, RunSpec], *_order: object) -> list[RealRun]:
        return [RealRun(spec, anomalies=[SIGN] if self._fails(spec) else []) for spec in specs.values()]

    def _fails(self, spec: RunSpec) -> bool:
        situation = self._situation
        rate = situation.base_rate if spec.upgrade_from else situation.change_rate
        lengths_ms = [fault.stop_ms - fault.start_ms for fault in spec.faults if fault.family == self._guilty]
        if not (rate and lengths_ms):
            return False
        if situation.longer_rate and max(lengths_ms) >= 2 * LENGTH_MS:
            rate = situation.longer_rate
        return self._draws.random() < rate


def exit_code(situation: Situation, draws: np.random.Generator) -> int:
    runs = cast("Runs", ScriptedRuns(situation, draws))
    attribution = Attribution(
        Subject(SPEC, "/"), runs, [SIGN] if situation.is_accepted else [], lambda _: None
    )
    cases: list[FailureCase] = []
    for _ in range(situation.failures):
        if not any(case.is_new for case in cases):
            cases += attribution.examine(RealRun(SPEC, anomalies=[SIGN], is_doubtful=situation.is_starved))
    answer = Answer(summary="")
    report_cases(attribution, cases, answer)
    return VERDICT_CODES[answer.verdict]


def shares(situation: Situation, gates: int, seed: int) -> list[float]:
    """Return the shares of gates that exit with 0, 1 and 2."""
    draws = np.random.default_rng(seed)
    codes = Counter(exit_code(situation, draws) for _ in range(gates))
    return [codes[code] / gates for code in range(3)]


def main() -> None:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("--gates", type=int, default=2000)
    parser.add_argument("--seed", type=int, default=1)
    given = parser.parse_args()
    for situation in SITUATIONS:
        found = shares(situation, given.gates, given.seed)
        print(situation, *(f"exit {code}: {share:.1%}" for code, share in enumerate(found)), sep="  ")


if __name__ == "__main__":
    main()
