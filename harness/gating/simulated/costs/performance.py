"""The gate's question "Did it get slower?": runs both versions in pairs until each metric is decided."""

from __future__ import annotations

import math
import time
from collections import Counter
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import partial
from statistics import median
from typing import Any, TypeVar

from msgspec.inspect import Field, StructType, Type, type_info
from msgspec.structs import astuple, replace

from harness.campaigns.defining.run_limits import Limits, SpentError, within
from harness.campaigns.executing.jobs import Batch, JobError, results
from harness.comparing import sequential
from harness.comparing.comparison import Answer as Tested
from harness.comparing.metrics import METRICS, OF_SIMULATIONS
from harness.comparing.sequential import LOOKS
from harness.errors import UsageError, one_line
from harness.gating.answers import Answer, Finding, Inquiry
from harness.gating.simulated.costs import cost_trials, resource_trials
from harness.gating.simulated.costs.cost_trials import (
    HEADINGS,
    STALLS,
    WORSE,
    CostTrial,
    Ended,
    NextTurn,
    Ranking,
    Result,
    Series,
    Turn,
    with_floor,
)
from harness.gating.simulated.costs.resource_trials import LongTrial
from harness.gating.simulated.costs.slowdowns import slowdowns
from harness.gating.simulated.costs.stress_setups import stress_setups
from harness.gating.simulated.costs.stress_trials import StressTrials
from harness.gating.simulated.measuring.long_runs import long_setups, measure_pair
from harness.gating.simulated.measuring.rejections import Response, new_rejections
from harness.gating.simulated.measuring.scenarios import (
    NO_CATCH_UP,
    REPAIR_MESSAGES,
    Key,
    Measurements,
    measure,
)
from harness.gating.simulated.measuring.setups import setups
from harness.gating.versions.acceptance import Acceptance
from harness.gating.versions.edits import Edit
from harness.limitations import Kind, Limitation
from harness.planning.random_streams import Streams
from harness.planning.spec import RunSpec
from harness.planning.system_under_test import SystemUnderTest
from harness.storage.store import slug
from splitbrain_io.english import count, listing

IDENTICAL = 2
"""After this many pairs in which every step had the same time, equal values need no test. One pair is enough if
the versions differ in no setup.
"""
STRESS_SHARE = 0.25
"""optional setups begin within this share of the question's time, counted from the first one"""
SERIES_MAX = 8
"""the most series that one scenario measures, including its stalls"""
FIELD_BYTES = 20
"""If messages have gained a field, each may grow by this much on top of the default tolerance."""
COUNTED_BY = {"bytes": "messages", "idle_bytes": "idle_messages", "repair_bytes": REPAIR_MESSAGES}

T = TypeVar("T")
Pair = tuple[Measurements, Measurements]


@dataclass(eq=False, kw_only=True)
class _ShortTrial(CostTrial[Measurements]):
    """Short runs, whose series get a rank test each time that the wanted number of pairs is reached."""

    peers: list[_ShortTrial]
    """all short trials, including this one"""
    field_bytes: int
    """the room for new fields in each message"""
    _looks_worse: bool = False

    @property
    def urgency(self) -> tuple[int, int]:
        """A first interval for everything comes first, then what looks worst, then the fewest pairs."""
        if self.wanted <= LOOKS[1]:
            return 0, self.wanted
        return (1, 0) if self._looks_worse and self.wanted <= sequential.PATIENCE else (2, self.wanted)

    def add(self, number: int, pair: Pair) -> None:
        self.pairs[number] = pair
        if pair[0] != pair[1]:
            for trial in self.peers:
                if max(trial.begun, trial.wanted) < IDENTICAL and not trial.error:
                    trial.wanted, trial.results = IDENTICAL, {}
        if len(self.pairs) == self.wanted:
            self.look()

    def look(self, *, last: bool = False) -> None:
        """Test the open series, and decide how many pairs are wanted next."""
        pairs = [self.pairs[number] for number in sorted(self.pairs)]
        last = last or len(pairs) >= LOOKS[-1]
        is_identical = all(old.digest == new.digest for old, new in pairs)
        series, sure = cost_trials.series_of(pairs), sequential.level(SERIES_MAX * len(self.peers))
        compared = [key for key in series if key[0] in METRICS]
        self._looks_worse = False
        rejections = new_rejections(self._responses(0), self._responses(1))
        for key in filter(self.is_open, compared):
            metric, values = with_floor(key[0]), series[key]
            tested = sequential.look(metric, values, self._tolerance(key, series), sure, last=last)
            if is_identical and all(old == new for old, new in values):
                tested = sequential.unchanged(tested)
            self._looks_worse |= tested.outcome == "unsure" and (tested.low or 0) > tested.tolerance
            result = self._located(tested, key[1])
            self.results[key] = result._replace(setup=str(self.setup), rejections=rejections)
        is_over = last or not any(map(self.is_open, compared)) or self.results[STALLS, ""].outcome == WORSE
        self.wanted = 0 if is_over else next(size for size in LOOKS if size > len(pairs))

    def _responses(self, side: int) -> Counter[Response]:
        return sum((pair[side].responses for pair in self.pairs.values()), Counter())

    def _tolerance(self, key: Key, series: Series) -> float:
        name, when = key
        tolerance = METRICS[name].allowed(self.tolerances)
        if name not in COUNTED_BY or name in self.tolerances:
            return tolerance
        size, messages = (median(old for old, _ in series[one, when]) for one in (name, COUNTED_BY[name]))
        return tolerance + round(self.field_bytes * messages / size, 2) if size else tolerance

    def _located(self, tested: Tested, when: str) -> Result:
        if tested.name != STALLS:
            return Result.of(tested, f"{when} on {self.setup.cluster}".strip())
        result = Result.of(tested, f"in the scenario {self.setup.scenario!r} on {self.setup.cluster}")
        return result._replace(change=(result.new - result.old) / result.pairs, source=self.stall(1))


def answer(
    inquiry: Inquiry,
    tolerances: Mapping[str, float],
    changed: Sequence[Edit] = (),
    accepting: Collection[Acceptance] = (),
) -> Answer:
    """Compare the working tree with the base. ``tolerances`` has the percentages that the user has set.

    The statements of ``changed`` must have probes.
    """
    old, new = inquiry.systems
    chosen = setups(inquiry.spec, inquiry.base, old, new)
    if not chosen:
        why = "no workload runs on both versions"
        return Answer(
            summary="Performance was not measured.", limitations=[Limitation(Kind.NOT_COMPARABLE, why)]
        )
    field_bytes = FIELD_BYTES if _fields(new) > _fields(old) else 0
    short: list[_ShortTrial] = []
    short += [
        _ShortTrial(one, _short_pair, tolerances, peers=short, field_bytes=field_bytes) for one in chosen
    ]
    long = [LongTrial(setup, measure_pair, tolerances) for setup in long_setups(chosen, inquiry.base, old)]
    inquiry.note(
        f"measuring both versions in {count(len(short) + len(long), 'setup')}, and then under faults"
    )
    stress = StressTrials(stress_setups(inquiry, [trial.setup for trial in long]), changed, tolerances)
    _run_pairs(inquiry, [*long, *short, *stress.all], stress.update)
    unmeasured = list(_unmeasured([*short, *long]))
    long = [*(trial for trial in stress.all if trial.pairs), *long]
    for trial in short:
        if trial.pairs and (trial.wanted or trial.error):
            trial.look(last=True)
    of_short = (result for trial in short for result in trial.results.values())
    ranking = cost_trials.ranked([*of_short, *resource_trials.worst(long).values()])
    shown = (worst for worst, *_ in ranking.values() if worst.metric != STALLS or worst.new)
    warnings = [*resource_trials.possible_leaks(long, new), *unmeasured, *stress.errors()]
    still_open = cost_trials.undecided([*short, *long], ranking)
    return Answer(
        summary=_summary(short, long, ranking, len(stress.unfinished)),
        findings=[*slowdowns(ranking, slug(new.name), accepting), *warnings],
        limitations=[*stress.weaknesses(), *([still_open] if still_open else [])],
        table=[HEADINGS, *(result.row() for result in shown)],
    )


def _run_pairs(inquiry: Inquiry, trials: Sequence[CostTrial[Any]], after_pair: Callable[[], None]) -> None:
    """Run the trials' pairs in the workers, while there is time."""
    running: dict[str, Turn] = {}
    stress_s, stress_until = STRESS_SHARE * inquiry.left_s(), math.inf

    def may_begin(trial: CostTrial[Any]) -> bool:
        is_late = trial.is_optional and not trial.begun and time.monotonic() > stress_until
        return inquiry.left_s() > 0 and not is_late

    def job_of(turn: Turn | None) -> Batch | None:
        nonlocal stress_until
        if turn is None:
            return None
        trial, number = turn
        if trial.is_optional:
            stress_until = min(stress_until, time.monotonic() + stress_s)
        name = f"{trial.setup}, pair {number}{trial.suffix}"
        running[name] = turn
        spec = replace(trial.setup.spec, seed=Streams(inquiry.seed).stream(name).bits() >> 1)
        measured = partial(trial.measure, spec, trial.setup.scenario, inquiry.base)
        return Batch(name, partial(_pair, measured, inquiry.left_s()), spec)

    def execute(next_turn: NextTurn) -> Iterator[Ended]:
        for job, pair in results(pool, lambda: job_of(next_turn())):
            yield running.pop(job.name), pair

    with inquiry.pool() as pool:
        cost_trials.run_pairs(trials, may_begin, execute, after_pair)


def _short_pair(spec: RunSpec, scenario: str, base: str) -> Pair:
    return measure(replace(spec, version=base), scenario), measure(spec, scenario)


def _pair(measured: Callable[[], T], left_s: float) -> T | JobError | None:
    """In a worker, run a scenario on the base and on the working tree. Return None if time runs out."""
    end = time.monotonic() + left_s
    try:
        with within(Limits(real_s=math.ceil(max(left_s, 1)))):
            return measured()
    except SpentError as e:
        return None if time.monotonic() >= end else JobError(str(e), "")
    except UsageError as e:
        return JobError(str(e), "")
    except Exception as e:  # noqa: BLE001  such as an error in a function of the protocol's description
        return JobError(one_line(f"{type(e).__name__}: {e}"), "")


def _fields(system: SystemUnderTest) -> int:
    """Return the number of fields in a protocol's messages, and in the structs inside them."""
    pending: list[object] = [type_info(system.messages)]
    structs: set[type] = set()
    fields = 0
    for part in pending:  # grows while it is read
        if isinstance(part, StructType):
            pending += () if part.cls in structs else part.fields
            structs.add(part.cls)
        elif isinstance(part, Field):
            fields += 1
            pending.append(part.type)
        elif isinstance(part, Type):
            pending += astuple(part)
        elif isinstance(part, tuple):
            pending += part
    return fields


def _unmeasured(trials: Sequence[CostTrial[Any]]) -> Iterator[Finding]:
    """Warn of the scenarios that the base does not get through.

    A node that stays behind is no reason: many protocols repair a replica only when a request needs it.
    """
    stuck = [trial for trial in trials if trial.base_always_stalls and NO_CATCH_UP not in trial.stall(0)]
    if stuck:
        scenarios = sorted({repr(trial.setup.scenario) for trial in stuck})
        yield Finding(
            text=f"Costs were not compared in {listing(scenarios)}: even without the change, {stuck[0].stall(0)}. "
            "If the protocol should get through that, run `splitbrain hunt` on the base.",
            level="warning",
            details=[f"{trial.setup}: {trial.stall(0)}" for trial in stuck],
        )


def _summary(short: list[_ShortTrial], long: list[LongTrial], ranking: Ranking, late: int) -> str:
    pairs = [pair for trial in short for pair in trial.pairs.values()]
    long = [trial for trial in long if trial.is_compared or not trial.is_optional]
    usages = [pair for trial in long for pair in trial.pairs.values()]
    trials: list[CostTrial[Any]] = [*short, *long]
    has_same_backlogs = all(old.sent_bytes == new.sent_bytes for old, new in usages)
    sizes = listing([str(size) for size in sorted({trial.setup.spec.nodes for trial in short})])
    workloads = sorted({trial.setup.spec.workload for trial in trials if trial.pairs})
    behind = {
        repr(trial.setup.scenario)
        for trial in trials
        if trial.base_always_stalls and NO_CATCH_UP in trial.stall(0)
    }
    absent = [name for name in OF_SIMULATIONS if name not in ranking]
    return (
        f"Compared {count(len(ranking), 'metric')} in {count(len(pairs) + len(usages), 'pair')} of simulated runs"
        + (f" of {listing(workloads, len(workloads))}" if workloads else "")
        + f", spread over {count(len(trials), 'setup')} on {sizes} nodes"
        + (
            "; traffic, syncs and times were the same"
            if pairs and has_same_backlogs and all(old == new for old, new in pairs)
            else ""
        )
        + (f"; {count(late, 'further setup')} with faults did not finish" if late else "")
        + (
            f"; {listing(sorted(behind))} left out, as the base's nodes do not catch up by themselves"
            if behind
            else ""
        )
        + (f"; not measured: {', '.join(absent)}." if pairs and absent else ".")
    )
