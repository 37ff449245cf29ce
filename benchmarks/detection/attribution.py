"""How often does the gate misjudge a failure on real clusters? The runs are scripted, and fail at random.

python -m benchmarks.detection.attribution [--gates 2000] [--seed 1]
"""

from __future__ import annotations

import argparse
from collections import Counter
from collections.abc import Mapping
from typing import NamedTuple, cast

import numpy as np

from harness.errors import VERDICT_CODES
from harness.gating.answers import Answer
from harness.gating.attribution import Case
from harness.gating.real.attribution import Attribution
from harness.gating.real.runs import Run, Runs
from harness.gating.real.subject import Subject
from harness.planning.spec import RunSpec

SPEC, SIGN = RunSpec(name="kv", bin="kv", env="process"), "set-full:lost"


class Situation(NamedTuple):
    """A gate that meets ``failures`` failed runs. The rates are the shares of repetitions that fail."""

    base_rate: float
    change_rate: float
    failures: int = 1
    is_starved: bool = False
    is_accepted: bool = False


SITUATIONS = (
    *(Situation(rate, rate, failures) for rate in (0.3, 0.5) for failures in (1, 3, 10)),
    Situation(0, 0.3),
    Situation(0, 0.3, is_starved=True),
    Situation(0, 0.3, is_accepted=True),
    *(Situation(0.1, 0.5, failures) for failures in (1, 5)),
)


class ScriptedRuns:
    def __init__(self, situation: Situation, draws: np.random.Generator) -> None:
        self._rates = {"base": situation.base_rate, "change": situation.change_rate}
        self._draws = draws

    def has_time(self) -> bool:
        return True

    def pairs_that_fit(self, _ended: object) -> int:
        return 1

    def execute(self, specs: Mapping[str, RunSpec], *_sizes: int) -> list[Run]:
        rates = (self._rates[name.partition("-")[0]] for name in specs)
        return [Run(SPEC, anomalies=[SIGN] if self._draws.random() < rate else []) for rate in rates]


def exit_code(situation: Situation, draws: np.random.Generator) -> int:
    runs = cast("Runs", ScriptedRuns(situation, draws))
    attribution = Attribution(
        Subject(SPEC, "/"), runs, [SIGN] if situation.is_accepted else [], lambda _: None
    )
    cases: list[Case] = []
    for _ in range(situation.failures):
        if not any(case.is_new for case in cases):
            cases += attribution.examine(Run(SPEC, anomalies=[SIGN], is_doubtful=situation.is_starved))
    answer = Answer(summary="")
    attribution.report(cases, answer)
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
