"""How often does ``splitbrain bisect`` name the right commit? The histories are scripted, and runs fail at random.

python -m benchmarks.detection.bisection [--histories 1000] [--seed 1]
"""

from __future__ import annotations

import argparse
import math
import random  # noqa: TID251
from collections import Counter
from collections.abc import Callable, Mapping, Sequence
from typing import NamedTuple

from harness.bisecting.history import History
from harness.bisecting.search import Search
from harness.storage.bisection import Bisection, Counts
from splitbrain_io.columns import columns

COMMITS = 64


class Situation(NamedTuple):
    """A failure that one of 64 commits brings, and what else is wrong with them."""

    name: str
    rate: float = 0.2
    recorded_rate: float = 0.2
    other_ends: float = 0.0
    """the share of the remaining runs that another failure ends early, at every commit"""
    unknown: float = 0.0
    broken: float = 0.0
    """the share of commits that do not build"""
    merges: bool = False
    later_rate: float | None = None
    """the rate from a later commit on"""
    runs_max: float = math.inf


SITUATIONS = (
    Situation("20 %, and another failure ends all other runs", other_ends=1),
    Situation("20 %, and another failure ends half of them", other_ends=0.5),
    Situation("20 %, and other failures end none"),
    Situation("always", rate=1, recorded_rate=1),
    Situation("20 %, recorded as always", recorded_rate=1),
    Situation("2 %, recorded as 20 %", rate=0.02),
    Situation("20 %, and 80 % from a later commit on", later_rate=0.8, recorded_rate=0.8),
    Situation("20 %, with merges", merges=True),
    Situation("20 %, and half of the runs are unknown", unknown=0.5),
    Situation("20 %, and a fifth of the commits do not build", broken=0.2),
    Situation("20 %, and time for 100 runs", runs_max=100),
)


def linear(length: int) -> History:
    """Return the commits ``1`` to ``length``, after the good commit ``0``."""
    return History({str(number): [str(number - 1)] for number in range(1, length + 1)}, "0", str(length))


def with_merges(length: int, chance: random.Random) -> History:
    """Return a history whose branches start from recent commits of the main one, and are merged into it."""
    parents: dict[str, Sequence[str]] = {}
    main = ["0"]

    def commit(*named: str) -> str:
        parents[name := str(len(parents) + 1)] = named
        return name

    while (left := length - len(parents)) > 0:
        tip = chance.choice(main[-4:])
        branch = [tip := commit(tip) for _ in range(min(chance.randrange(5), left - 1))]
        main.append(commit(main[-1], *branch[-1:]))
    return History(parents, "0", main[-1])


def searched(search: Search, run: Callable[[str], Counts | None], runs_max: float = math.inf) -> Bisection:
    """Drive a search. ``run`` makes one run of a commit, or returns None if that does not build."""
    runs = 0
    while runs < runs_max and (step := search.next_step()):
        for _ in range(step.runs):
            if (counts := run(step.commit)) is None:
                search.skip(step.commit, "does not build")
                break
            search.add(step.commit, counts)
            runs += 1
    return search.result({})


def bisected(situation: Situation, chance: random.Random) -> Mapping[str, int]:
    """Bisect one random history, and count its outcome, builds and runs."""
    history = with_merges(COMMITS, chance) if situation.merges else linear(COMMITS)
    culprit = chance.choice(list(history.parents))
    later = str(chance.randint(int(culprit), COMMITS))
    broken = {commit for commit in history.commits[1:-1] if chance.random() < situation.broken}

    def run(commit: str) -> Counts | None:
        rate = situation.rate if history.contents[commit] & history.bit(culprit) else 0
        if situation.later_rate and history.contents[commit] & history.bit(later):
            rate = situation.later_rate
        if commit in broken:
            return None
        if chance.random() < situation.unknown:
            return Counts(unknown=1)
        if chance.random() < rate:
            return Counts(failed=1)
        return Counts(ended_by={"other": 1}) if chance.random() < situation.other_ends else Counts(passed=1)

    search = Search(history, situation.recorded_rate)
    result = searched(search, run, situation.runs_max)
    has_culprit = culprit in (commit.hash for commit in result.suspects)
    if result.outcome == "found":
        outcome = "right" if has_culprit else "wrong"
    elif result.outcome == "range":
        outcome = "right range" if has_culprit else "wrong range"
    else:
        outcome = "not reproduced"
    return {outcome: 1, "builds": len(search.counts), "runs": sum(at.runs for at in search.counts.values())}


def measure(situation: Situation, histories: int, seed: int) -> Counter[str]:
    chance, totals = random.Random(seed), Counter[str]()
    for _ in range(histories):
        totals.update(bisected(situation, chance))
    return totals


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--histories", type=int, default=1000)
    parser.add_argument("--seed", type=int, default=1)
    arguments = parser.parse_args()
    outcomes = ("right", "wrong", "right range", "wrong range", "not reproduced")
    rows: list[tuple[str, ...]] = [("the failure's rate", *outcomes, "mean builds", "mean runs")]
    for situation in SITUATIONS:
        totals = measure(situation, arguments.histories, arguments.seed)
        means = (f"{totals[cost] / arguments.histories:.1f}" for cost in ("builds", "runs"))
        rows.append((situation.name, *(str(totals[outcome]) for outcome in outcomes), *means))
    print("\n".join(columns(rows)))


if __name__ == "__main__":
    main()
