"""The gate's question "Did it get slower?": runs both versions in pairs until each metric is decided.

A *trial* collects the pairs of one setup. A *series* has one metric's values in those pairs. A *look* tests the
series that are still undecided, each time that the number of pairs reaches one of ``LOOKS``.
"""

from __future__ import annotations

import math
import time
from collections import Counter
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import partial
from statistics import median
from typing import Any

from msgspec.inspect import DataclassType, Field, NamedTupleType, StructType, Type, TypedDictType, type_info
from msgspec.structs import astuple, replace

from harness.comparing import sequential
from harness.comparing.comparison import Answer as Tested
from harness.comparing.metrics import METRICS, OF_SIMULATIONS
from harness.comparing.sequential import LOOKS
from harness.errors import UsageError, one_line
from harness.executing.executor import Executor
from harness.executing.jobs import Batch, JobError
from harness.executing.planned_run import Limits
from harness.executing.time_and_memory_limits import SpentError, within
from harness.gating.answers import Answer, Finding
from harness.gating.costs.rejected_requests import Response, new_rejections
from harness.gating.costs.results import (
    HEADINGS,
    STALLS,
    WORSE,
    Ranking,
    Result,
    describe,
    ranked,
    with_floor,
)
from harness.gating.costs.slowdowns import slowdowns
from harness.gating.simulated.costs import paired_runs, resource_decision
from harness.gating.simulated.costs.long_scenarios import long_setups, measure_pair
from harness.gating.simulated.costs.paired_runs import CostTrial, Series
from harness.gating.simulated.costs.resource_decision import LongTrial
from harness.gating.simulated.costs.stress_scheduling import StressTrials
from harness.gating.simulated.costs.stress_setups import stress_setups
from harness.gating.simulated.inquiry import Inquiry
from harness.gating.simulated.measuring.scenarios import (
    NO_CATCH_UP,
    REPAIR_MESSAGES,
    Key,
    Measurements,
    measure,
)
from harness.gating.simulated.measuring.setups import setups
from harness.gating.versions.acceptance import Acceptance
from harness.limitations import Kind, Limitation
from harness.planning.other_version import in_version
from harness.planning.random_settings import drawn_settings
from harness.planning.random_streams import Streams
from harness.planning.run_options import CONFIG
from harness.planning.spec import RunSpec
from nodes.description import System
from splitbrain_io.english import count, listing

IDENTICAL_PAIRS = 2
"""After this many pairs in which every step had the same time, equal values need no test. One pair is enough if
the versions differ in no setup.
"""
STRESS_SHARE = 0.25
"""Optional setups must begin within this share of the question's time, counted from the first of them."""
SERIES_MAX = 8
"""One scenario measures at most this many series, including its stalls."""
FIELD_BYTES = 20
"""If messages have gained a field, each may grow by this much on top of the default tolerance."""
MESSAGE_SERIES_OF = {"bytes": "messages", "idle_bytes": "idle_messages", "repair_bytes": REPAIR_MESSAGES}
"""This maps each metric that counts bytes to the series that counts the same messages."""
BASE_SIDE = 0
"""The base's run has this index in a pair."""
CHANGE_SIDE = 1
"""The working tree's run has this index in a pair."""

Pair = tuple[Measurements, Measurements]


@dataclass(eq=False, kw_only=True)
class _ShortTrial(CostTrial[Measurements]):
    """Short runs, whose series get a rank test each time that the wanted number of pairs is reached."""

    peers: list[_ShortTrial]
    """These are all short trials, including this one."""
    field_bytes: int
    """Each message may grow by this much because of new fields."""
    _looks_worse: bool = False

    @property
    def urgency(self) -> tuple[int, int]:
        """The trial with the lowest value gets the next pair.

        Trials that lack a first confidence interval come first, then those that look worse, and then the others.
        Within the first and the last group, the trial that wants the fewest pairs comes first.
        """
        pairs_for_first_interval = LOOKS[1]
        lacks_interval = self.wanted <= pairs_for_first_interval
        if lacks_interval:
            return 0, self.wanted
        if self._looks_worse and self.wanted <= sequential.PATIENCE:
            return 1, 0
        return 2, self.wanted

    def add(self, number: int, pair: Pair) -> None:
        self.pairs[number] = pair
        old, new = pair
        if old != new:
            self._reopen_peers()
        if len(self.pairs) == self.wanted:
            self.look()

    def _reopen_peers(self) -> None:
        """Make all short trials want ``IDENTICAL_PAIRS``. One pair is too few once the versions differ anywhere."""
        for trial in self.peers:
            has_too_few = max(trial.begun, trial.wanted) < IDENTICAL_PAIRS
            if has_too_few and not trial.error:
                trial.wanted = IDENTICAL_PAIRS
                trial.results = {}

    def look(self, *, last: bool = False) -> None:
        """Test the open series, and decide how many pairs are wanted next."""
        pairs = [self.pairs[number] for number in sorted(self.pairs)]
        last = last or len(pairs) >= LOOKS[-1]
        is_identical = all(old.digest == new.digest for old, new in pairs)
        series = paired_runs.series_of(pairs)
        significance = sequential.level(SERIES_MAX * len(self.peers))
        compared = [(name, when) for name, when in series if name in METRICS]
        self._looks_worse = False
        rejections = new_rejections(self._responses(BASE_SIDE), self._responses(CHANGE_SIDE))
        for key in compared:
            if not self.is_open(key):
                continue
            name, when = key
            values = series[key]
            tolerance = self._tolerance(key, series)
            tested = sequential.look(with_floor(name), values, tolerance, significance, last=last)
            if is_identical and all(old == new for old, new in values):
                tested = sequential.unchanged(tested)
            least_growth = tested.low or 0
            if tested.outcome == "unsure" and least_growth > tested.tolerance:
                self._looks_worse = True
            result = self._result_of(tested, when, values)
            self.results[key] = result._replace(setup=str(self.setup), rejections=rejections)
        is_decided = not any(self.is_open(key) for key in compared)
        if last or is_decided or self.results[STALLS, ""].outcome == WORSE:
            self.wanted = 0
        else:
            self.wanted = next(size for size in LOOKS if size > len(pairs))

    def _responses(self, side: int) -> Counter[Response]:
        """Count the responses in all runs of one version."""
        return sum((pair[side].responses for pair in self.pairs.values()), Counter())

    def _tolerance(self, key: Key, series: Series) -> float:
        """Return the share by which a series may grow. The default for bytes has room for new fields."""
        name, when = key
        tolerance = METRICS[name].allowed(self.tolerances)
        if name not in MESSAGE_SERIES_OF or name in self.tolerances:
            return tolerance
        base_bytes = median(old for old, _ in series[key])
        base_messages = median(old for old, _ in series[MESSAGE_SERIES_OF[name], when])
        if not base_bytes:
            return tolerance
        return tolerance + round(self.field_bytes * base_messages / base_bytes, 2)

    def _result_of(self, tested: Tested, when: str, values: Sequence[sequential.Pair]) -> Result:
        """Return the result of a rank test, with words that say where it was measured."""
        if tested.name != STALLS:
            return Result.of(tested, f"{when} on {self.setup.cluster}".strip(), values)
        result = Result.of(tested, f"in the scenario {self.setup.scenario!r} on {self.setup.cluster}", values)
        more_stalls_per_pair = (result.new - result.old) / result.pairs
        return result._replace(change=more_stalls_per_pair, source=self.stall(CHANGE_SIDE))


def answer(
    inquiry: Inquiry, tolerances: Mapping[str, float], accepting: Collection[Acceptance] = ()
) -> Answer:
    """Compare the working tree with the base. ``tolerances`` has the percentages that the user has set.

    The changed statements must have probes.
    """
    old, new = inquiry.systems
    chosen = setups(inquiry.spec, inquiry.base, old, new)
    if not chosen:
        why = "no workload runs on both versions"
        return Answer(summary="Performance was not measured.", limitations=[Limitation(Kind.NO_VERDICT, why)])
    has_new_fields = _count_fields(new.as_protocol) > _count_fields(old.as_protocol)
    field_bytes = FIELD_BYTES if has_new_fields else 0
    short: list[_ShortTrial] = []
    for setup in chosen:
        trial = _ShortTrial(setup, _short_pair, tolerances, peers=short, field_bytes=field_bytes)
        short.append(trial)
    long = [LongTrial(setup, measure_pair, tolerances) for setup in long_setups(chosen, inquiry.base, old)]
    inquiry.note(
        f"measuring both versions in {count(len(short) + len(long), 'setup')}, and then under faults"
    )
    setups_with_faults = stress_setups(inquiry, [trial.setup for trial in long])
    stress = StressTrials(setups_with_faults, inquiry.changed, tolerances)
    _run_pairs(inquiry, [*long, *short, *stress.all], stress.update)

    unmeasured = list(_unmeasured_warnings([*short, *long]))
    measured_stress = [trial for trial in stress.all if trial.pairs]
    long = [*measured_stress, *long]
    for trial in short:
        was_cut_short = trial.wanted > 0 or trial.error
        if trial.pairs and was_cut_short:
            trial.look(last=True)
    short_results = [result for trial in short for result in trial.results.values()]
    long_results = resource_decision.worst(long).values()
    ranking = ranked([*short_results, *long_results])

    warnings = [*resource_decision.possible_leaks(long, new.as_protocol), *unmeasured, *stress.errors()]
    undone = paired_runs.undecided([*short, *long], ranking)
    return Answer(
        summary=_summary(short, long, ranking, len(stress.unfinished)),
        findings=[*slowdowns(ranking, inquiry.name, accepting), *warnings],
        brief=describe(ranking),
        limitations=[*([undone] if undone else []), *_untried_settings(inquiry)],
        table=_table(ranking),
    )


def _untried_settings(inquiry: Inquiry) -> Iterator[Limitation]:
    """Warn if the change adds settings that its hunts vary, and that kept their defaults in these runs."""
    old, new = inquiry.systems
    if names := sorted(drawn_settings(new).difference(drawn_settings(old), CONFIG.of(inquiry.spec))):
        lack = f"costs were measured only with the default of {listing(names)}, which the change adds"
        yield Limitation(Kind.UNTRIED, lack, "set it with `--option config=` to measure its costs")


def _table(ranking: Ranking) -> list[list[str]]:
    """Return a row for the worst result of each metric. Stalls get a row only if the working tree had some."""
    rows = [HEADINGS]
    for worst, *_ in ranking.values():
        if worst.metric != STALLS or worst.new:
            rows.append(worst.row())
    return rows


def _run_pairs(inquiry: Inquiry, trials: Sequence[CostTrial[Any]], after_pair: Callable[[], None]) -> None:
    """Run the trials' pairs in the workers, while there is time."""
    running: dict[str, tuple[CostTrial[Any], int]] = {}
    stress_s = STRESS_SHARE * inquiry.left_s()
    stress_until = math.inf  # it is set when the first optional trial begins

    def may_begin(trial: CostTrial[Any]) -> bool:
        is_late = trial.is_optional and not trial.begun and time.monotonic() > stress_until
        return trial.begun < trial.wanted and inquiry.left_s() > 0 and not is_late

    def next_pair() -> Batch | None:
        nonlocal stress_until
        trial = min(filter(may_begin, trials), key=lambda trial: trial.urgency, default=None)
        if trial is None:
            return None
        if trial.is_optional:
            stress_until = min(stress_until, time.monotonic() + stress_s)
        name = f"{trial.setup}, pair {trial.begun}{trial.suffix}"
        running[name] = trial, trial.begun
        trial.begun += 1
        seed = Streams(inquiry.seed).stream(name).bits() >> 1  # 63 bits fit in a signed 64-bit integer.
        spec = replace(trial.setup.spec, seed=seed)
        measure_both = partial(trial.measure, spec, trial.setup.scenario, inquiry.base)
        return Batch(name, partial(_measure_in_time, measure_both, inquiry.left_s()), spec)

    with Executor(inquiry.jobs, remote=inquiry.pool(), is_isolated=True) as executor:
        for job, pair, *_ in executor.results(next_pair):
            trial, number = running.pop(job.name)
            if isinstance(pair, JobError):
                trial.error, trial.wanted = pair.message, 0
            elif pair is not None:
                trial.add(number, pair)
                after_pair()


def _short_pair(spec: RunSpec, scenario: str, base: str) -> Pair:
    return measure(in_version(spec, base), scenario), measure(spec, scenario)


def _measure_in_time[T](measure_both: Callable[[], T], left_s: float) -> T | JobError | None:
    """In a worker, run a scenario on the base and on the working tree. Return None if time runs out."""
    end = time.monotonic() + left_s
    limit_s = math.ceil(max(left_s, 1))
    try:
        with within(Limits(real_s=limit_s)):
            return measure_both()
    except SpentError as e:
        return None if time.monotonic() >= end else JobError(str(e), "")
    except UsageError as e:
        return JobError(str(e), "")
    except Exception as e:  # noqa: BLE001  such as an error in a function of the protocol's description
        return JobError(one_line(f"{type(e).__name__}: {e}"), "")


def _count_fields(system: System) -> int:
    """Return the number of fields in a protocol's messages, and in the classes inside them."""
    pending: list[object] = [type_info(system.messages)]
    seen_classes: set[type] = set()
    fields = 0
    while pending:
        part = pending.pop()
        if isinstance(part, StructType | DataclassType | NamedTupleType | TypedDictType):
            if part.cls not in seen_classes:  # A class may contain itself.
                seen_classes.add(part.cls)
                pending += part.fields
        elif isinstance(part, Field):
            fields += 1
            pending.append(part.type)
        elif isinstance(part, Type):
            pending += astuple(part)
        elif isinstance(part, tuple):
            pending += part
    return fields


def _unmeasured_warnings(trials: Sequence[CostTrial[Any]]) -> Iterator[Finding]:
    """Warn of the scenarios that the base does not get through.

    A node that stays behind gets no warning: many protocols repair a replica only when a request needs it.
    """
    stuck = [trial for trial in trials if trial.base_always_stalls and not _base_stays_behind(trial)]
    if not stuck:
        return
    scenarios = sorted({repr(trial.setup.scenario) for trial in stuck})
    first_stall = stuck[0].stall(BASE_SIDE)
    yield Finding(
        text=f"Costs were not compared in {listing(scenarios)}: even without the change, {first_stall}. "
        "If the protocol should get through that, run `splitbrain hunt` on the base.",
        level="warning",
        details=[f"{trial.setup}: {trial.stall(BASE_SIDE)}" for trial in stuck],
    )


def _base_stays_behind(trial: CostTrial[Any]) -> bool:
    """Return whether the base stalls in every pair, and first did so because a node does not catch up."""
    return trial.base_always_stalls and NO_CATCH_UP in trial.stall(BASE_SIDE)


def _summary(short: list[_ShortTrial], long: list[LongTrial], ranking: Ranking, unfinished: int) -> str:
    """Say what was compared and what was not. ``unfinished`` is the number of stress setups that did not finish."""
    long = [trial for trial in long if trial.is_compared or not trial.is_optional]
    trials: list[CostTrial[Any]] = [*short, *long]
    short_pairs = [pair for trial in short for pair in trial.pairs.values()]
    long_pairs = [pair for trial in long for pair in trial.pairs.values()]

    pairs = count(len(short_pairs) + len(long_pairs), "pair")
    text = f"Compared {count(len(_table(ranking)) - 1, 'metric')} in {pairs} of simulated runs"
    workloads = sorted({trial.setup.spec.workload for trial in trials if trial.pairs})
    if workloads:
        text += f" of {listing(workloads, len(workloads))}"
    cluster_sizes = sorted({trial.setup.spec.nodes for trial in short})
    sizes = listing([str(size) for size in cluster_sizes])
    text += f", spread over {count(len(trials), 'setup')} on {sizes} nodes"

    short_are_same = all(old == new for old, new in short_pairs)
    long_traffic_is_same = all(old.sent_bytes == new.sent_bytes for old, new in long_pairs)
    if short_pairs and short_are_same and long_traffic_is_same:
        text += "; traffic, syncs and times were the same"
    if unfinished:
        text += f"; {count(unfinished, 'further setup')} with faults did not finish"
    left_out = sorted({repr(trial.setup.scenario) for trial in trials if _base_stays_behind(trial)})
    if left_out:
        text += f"; {listing(left_out)} left out, as the base's nodes do not catch up by themselves"
    absent_metrics = [name for name in OF_SIMULATIONS if name not in ranking]
    if short_pairs and absent_metrics:
        text += f"; not measured: {', '.join(absent_metrics)}"
    return f"{text}."
