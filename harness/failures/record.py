"""What is known about one failure."""

from __future__ import annotations

import hashlib
from collections.abc import Collection, Iterable
from typing import Annotated, Literal

import msgspec

from harness.diagnosis.fault_types import CRASH_POINT, alternatives_in_words
from harness.planning.spec import RunSpec
from harness.storage.bisection import Bisection
from harness.storage.gate_origin import GATES
from splitbrain_io.stored_files import STAMP

State = Literal["open", "accepted", "fixed"]
Count = Annotated[int, msgspec.Meta(ge=0, le=2**53)]

ID_DIGITS = 7
EXAMPLES_MAX = 12
TREND_MAX = 100
INCLUDE_A_KILL = frozenset({"kill", "power-loss", CRASH_POINT, "second-failure"})
"""A run with one of these faults has had a kill, which may have hit any crash point by chance."""
INCLUDE_A_RESTART = frozenset({"kill", "recreate", "upgrade"})
MISSED = 0.05
"""A failure counts as absent if so many runs of its reproducer have passed that this is the chance of missing it."""
CLEARING_RUNS_MIN, CLEARING_RUNS_MAX = 3, 100_000


class Seen(msgspec.Struct, frozen=True, omit_defaults=True):
    """When something was observed, and at which commit of the project."""

    at: str
    commit: str = ""
    run: str = ""
    """the directory of the run, relative to the store"""
    has_changes: bool = False
    """whether the working tree differed from the commit, which therefore may not have the failure"""
    faults: list[str] | None = None
    """the fewest types of faults after which the failure showed there"""


class Sample(Seen, frozen=True, omit_defaults=True):
    """What one hunt, campaign, gate or single run has shown of a failure: it was in ``failed`` of its ``runs``."""

    source: str = ""
    """that command's directory, relative to the store"""
    failed: int = 0
    runs: int = 0
    is_seen: bool = False
    """also true if only a repetition has shown it, which is not counted"""

    @property
    def began(self) -> str:
        """When the command began; ``at`` is when it ended. A repetition may use the directory of an older run."""
        name = self.source.rpartition("/")[2]
        return name.partition("-")[0] if self.runs and STAMP.fullmatch(name) else self.at

    @property
    def rate(self) -> float:
        return min(1.0, self.failed / self.runs) if self.runs else 0.0


class Example(msgspec.Struct, frozen=True):
    """A run that had a failure, and the types of the faults that had begun by then."""

    spec: RunSpec
    faults: list[str]


class Reproducer(msgspec.Struct, kw_only=True, omit_defaults=True):
    """The run that shows a failure best. It ``failed`` in so many of the ``runs`` that repeated it."""

    sign: str
    """its worst anomaly, as ``checker:type``"""
    faults: list[str] = []
    """the types of the faults that had begun by then"""
    failed: Count = 0
    runs: Count = 0
    is_shrunk: bool = False
    directory: str = "."
    """where the run's paths start, relative to the project's root"""
    spec: RunSpec = msgspec.field(name="run")


class Record(msgspec.Struct, kw_only=True, omit_defaults=True):
    """One failure of one ``system``. It showed in ``failed_runs`` of the ``runs`` since it was first seen."""

    id: str
    title: str
    state: State = "open"
    because: str = ""
    system: str
    key: str
    """``Identity.key`` of its runs"""
    needs: list[list[str]] | None = None
    """Sets of fault types, any of which suffices. None: no experiment has shown them."""
    anomalies: list[str] = []
    """``Identity.consequences`` of its runs. Accepting the failure accepts no others."""
    is_beside_accepted: bool = False
    """whether it has shown only beside an accepted failure. Accepting it then excuses no run that has it alone."""
    first: Seen | None = None
    last: Seen | None = None
    decided: Seen | None = None
    """when it was accepted, or verified as fixed"""
    failed_runs: Count = 0
    runs: Count = 0
    trend: list[Sample] = []
    """the latest samples, oldest first. They are here because CI keeps only the records from night to night"""
    gone: str = ""
    """since when its reproducer has passed"""
    reproducer: Reproducer | None = None
    examples: list[Example] = []
    """its runs with the fewest types of faults, which turn out to be another failure if they lack what it needs"""
    bisection: Bisection | None = None

    @property
    def has_returned(self) -> bool:
        """Whether it was seen again after it had been fixed."""
        return self.state == "fixed" and bool(self.last and self.decided and self.last.at > self.decided.at)

    @property
    def rate(self) -> tuple[int, int]:
        """How often the reproducer fails, and of how many runs. Until that is measured, random runs stand in for it.

        The run that found the failure does not count, because it was chosen for failing.
        """
        if self.reproducer and self.reproducer.runs:
            return self.reproducer.failed, self.reproducer.runs
        return max(0, self.failed_runs - 1), max(0, self.runs - 1, self.failed_runs - 1)

    @property
    def clearing_runs(self) -> int:
        """How many runs of the reproducer must pass before the failure counts as absent.

        A rate that rests on few runs may be much lower than it seems. The chance of a miss is therefore averaged over
        all rates that fit the counts, as in Laplace's rule of succession.
        """
        failed, runs = self.rate
        passes, missed = 0, 1.0
        while passes < CLEARING_RUNS_MIN or (missed > MISSED and passes < CLEARING_RUNS_MAX):
            missed *= (runs - failed + 1 + passes) / (runs + 2 + passes)
            passes += 1
        return passes

    @property
    def needs_in_words(self) -> str:
        return "unknown" if self.needs is None else alternatives_in_words(self.needs)

    def time_of(self, seen: Seen) -> str:
        """Return the time to show for a sighting, which is the one by which its hunt or test is listed."""
        return next(
            (sample.began for sample in self.trend if sample.is_seen and sample.at == seen.at), seen.at
        )

    def add_sample(self, sample: Sample) -> None:
        """Extend the trend. A gate hunts several times, but is one sample, and only if it has seen the failure."""
        if sample.source.startswith(f"{GATES}/") and not sample.is_seen:
            return
        if self.trend and sample.source and self.trend[-1].source == sample.source:
            earlier = self.trend.pop()
            sample = msgspec.structs.replace(
                earlier if earlier.is_seen else sample,
                failed=earlier.failed + sample.failed,
                runs=earlier.runs + sample.runs,
            )
        self.trend = [*self.trend, sample][-TREND_MAX:]

    def can_follow(self, faults: Collection[str]) -> bool:
        """Return whether a run with these types of faults had what the failure needs, as far as that is known."""
        had = implied_by(faults)
        return self.needs is None or any(had.issuperset(types) for types in self.needs)


def implied_by(faults: Collection[str]) -> set[str]:
    """Return these types of faults, and those that they include. A harsher way to stop a node includes a milder one.

    A real cluster gets too few runs to show that for a rare failure.
    """
    had = {*faults, "kill", CRASH_POINT} if INCLUDE_A_KILL.intersection(faults) else set(faults)
    return had | {"restart"} if INCLUDE_A_RESTART & had else had


def failure_id(system: str, key: str, number: int = 1) -> str:
    """Return the id of a failure. Those with one key and different needs are numbered as they are found."""
    text = f"{system}\n{key}\n{number}"
    return hashlib.sha256(text.encode(errors="replace")).hexdigest()[:ID_DIGITS]


def with_fewest_faults(examples: Iterable[Example]) -> list[Example]:
    """Return the examples whose types of faults include those of no other."""
    kept: list[Example] = []
    for example in sorted(examples, key=lambda example: (len(example.faults), example.faults)):
        if not any(set(example.faults).issuperset(other.faults) for other in kept):
            kept.append(example)
    return kept[:EXAMPLES_MAX]
