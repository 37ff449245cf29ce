"""How reliably faults find the bugs of examples/shop, and how often its corrected version raises a false alarm.

    python benchmarks/shop.py [--tries 3] [--runs 20] [TRIAL...]

| trial | the shop | what is counted |
|---|---|---|
| hunt | as it is | hunts of five minutes that find the double charge |
| lose-reply | as it is | runs with only `lose-reply`, and no pattern, that find it |
| lost-job | corrected, but it trusts Celery | hunts of five minutes that find a job that Celery lost |
| corrected | corrected | valid runs, under the faults of its test |

Where no image registry is reachable, first run `EXTRA=apt compose/base-image.sh splitbrain-debian`, and set
BASE_IMAGE=splitbrain-debian. The images are built before anything is timed.
"""

from __future__ import annotations

import argparse
import os
import secrets
import sys
import tempfile
import time
from collections.abc import Callable
from pathlib import Path
from statistics import median
from typing import NamedTuple

import splitbrain

SHOP = Path(__file__).parents[1] / "examples" / "shop"
COMPOSE, CHECKS = SHOP / "compose.yaml", SHOP / "test_shop.py"
FAULTS = ["kill:worker", "partition:worker/redis", "lose-reply:db/worker"]
MINUTES = 5


class Trial(NamedTuple):
    variables: dict[str, str]
    attempt: Callable[[int, str], splitbrain.Outcome]
    expected: str
    """what the diagnosis of a successful attempt contains"""


def hunt(seed: int, store: str) -> splitbrain.Outcome:
    return splitbrain.hunt(COMPOSE, checks=CHECKS, minutes=MINUTES, shrink=False, seed=seed, store=store)


def run_with(nemesis: list[str]) -> Callable[[int, str], splitbrain.Outcome]:
    return lambda seed, store: splitbrain.run(COMPOSE, checks=CHECKS, nemesis=nemesis, seed=seed, store=store)


TRIALS = {
    "hunt": Trial({"FIXED": "0", "REQUEUE": "1"}, hunt, "charged 2 times"),
    "lose-reply": Trial({"FIXED": "0", "REQUEUE": "1"}, run_with(["lose-reply"]), "charged 2 times"),
    "lost-job": Trial({"FIXED": "1", "REQUEUE": "0"}, hunt, "charged 0 times"),
    "corrected": Trial({"FIXED": "1", "REQUEUE": "1"}, run_with(FAULTS), "verdict: valid"),
}


def count(name: str, tries: int, store: str) -> bool:
    """Print each attempt and the trial's total. Return whether all attempts went as expected."""
    trial, times, hits = TRIALS[name], [], 0
    os.environ.update(trial.variables)
    for _ in range(tries):
        seed, began = secrets.randbelow(1 << 32), time.monotonic()
        outcome = trial.attempt(seed, store)
        times.append(time.monotonic() - began)
        is_hit = trial.expected in outcome.diagnosis
        hits += is_hit
        print(f"  {name}, seed {seed}: {outcome.verdict} after {times[-1]:.0f} s", flush=True)
        if not is_hit:
            print(f"{outcome.diagnosis}\n{outcome.report}", flush=True)
    print(
        f"{name}: {hits} of {tries} ({trial.expected}); median {median(times):.0f} s, longest {max(times):.0f} s"
    )
    return hits == tries


def main() -> int:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("trials", nargs="*", metavar="TRIAL", default=list(TRIALS))
    parser.add_argument("--tries", type=int, default=3)
    parser.add_argument("--runs", type=int, default=20, help="runs of the corrected shop")
    given = parser.parse_args()
    if unknown := set(given.trials) - TRIALS.keys():
        parser.error(f"unknown trial {unknown.pop()}")
    store = tempfile.mkdtemp(prefix="splitbrain-shop-")
    splitbrain.run(COMPOSE, time_limit=1, store=store).assert_valid()
    passed = [count(name, given.runs if name == "corrected" else given.tries, store) for name in given.trials]
    print(f"the runs are in {store}")
    return 0 if all(passed) else 1


if __name__ == "__main__":
    sys.exit(main())
