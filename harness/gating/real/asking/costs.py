"""Answers "Did it get slower?" with pairs of runs without faults. A pair runs at once, so both have the same load."""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress

from msgspec.structs import replace

from harness.comparing.comparison import SURE
from harness.comparing.metrics import WIDE_TOLERANCE
from harness.comparing.sequential import LOOKS, look
from harness.comparing.sides import WORST_UNANSWERED
from harness.errors import UsageError
from harness.gating.answers import Answer, Inquiry
from harness.gating.real.executing.runs import RealRun, plain_run
from harness.gating.real.shared_state import Bench
from harness.gating.results import skipped
from harness.gating.simulated.costs.paired_runs import (
    HEADINGS,
    UNDECIDED,
    WORSE,
    CostTrial,
    Ended,
    NextTurn,
    Result,
    describe,
    lack_of_pairs,
    ranked,
    run_pairs,
    series_of,
    with_floor,
)
from harness.gating.simulated.costs.rejected_requests import new_rejections
from harness.gating.simulated.costs.slowdowns import slowdowns
from harness.gating.simulated.measuring.responses import Response, responses
from harness.gating.simulated.measuring.scenarios import Measurements
from harness.gating.simulated.measuring.setups import CostSetup
from harness.gating.versions.acceptance import Acceptance
from harness.hunting.search_space.load import PATIENCE_S
from harness.hunting.search_space.space import SearchSpace
from harness.limitations import MORE_TIME, Kind, Limitation
from harness.planning.guest import natively
from harness.planning.run_options import COUNT_SYNCS, SETTLING_S
from harness.planning.spec import RunSpec
from harness.storage import run_reader
from splitbrain_io.english import count, listing

DECIDING = ("cpu", "bytes", "packets", "messages", "syncs", "latency_p50", "unanswered")
"""A rise in one of these metrics can stop the change."""
SOURCES = {"unanswered": WORST_UNANSWERED}
"""These metrics are read from a figure with another name, because served reads must not hide rejected writes."""
TOLERANCES = dict.fromkeys(("latency_p50", "unanswered"), 100 * WIDE_TOLERANCE)
"""By default these metrics may rise by this percentage, which differs from that of simulated runs."""
LEVEL = SURE / 6
"""A system has packets or messages, so six metrics share the significance level. Ten pairs can reach it."""
PAIRS_MIN = LOOKS[0]
"""A pass needs this many pairs in which both versions served requests."""
PAIRS_MAX = 24
"""The comparison ends after this many pairs, even if a metric is undecided."""
RUN_S = 5.0
"""The clients of each run send requests for this long."""
CALM = "without faults"
"""The reports give this name to the setup of these runs."""

Pair = tuple[Measurements, Measurements]
"""A pair has the measurements of the base, and then those of the change."""


class _RealTrial(CostTrial[Measurements]):
    """Compares the costs of real runs. They are few, so a rank test of all metrics follows every pair."""

    @property
    def served(self) -> list[Pair]:
        """The pairs in which both versions served requests."""
        return [(old, new) for old, new in self.pairs.values() if not (old.stall or new.stall)]

    def add(self, number: int, pair: Pair) -> None:
        self.pairs[number] = pair
        results = _compare_metrics(self.served, DECIDING, self.tolerances)
        self.results = {(result.metric, ""): result for result in results}
        undecided = [result for result in results if result.outcome == UNDECIDED]
        has_enough_pairs = len(self.pairs) >= PAIRS_MIN
        may_be_slower = any(result.change > result.tolerance for result in undecided)
        self.is_optional = has_enough_pairs and not may_be_slower
        is_decided = has_enough_pairs and bool(results) and not undecided
        self.wanted = 0 if is_decided else PAIRS_MAX


def cost_run(space: SearchSpace, seed: int, *, counts_syncs: bool) -> RunSpec:
    """Return a run whose clients wait for slow requests, because a timeout would hide their latency."""
    patience_s = max(PATIENCE_S, space.base.op_timeout)
    spec = space.unless_stated(plain_run(space, seed, RUN_S), op_timeout=patience_s)
    default_options: dict[str, object] = {}
    if counts_syncs:
        default_options[COUNT_SYNCS.name] = True
    if spec.functions:
        default_options[SETTLING_S.name] = 1.0
    return natively(replace(spec, options=default_options | spec.options))


def add_pair(bench: Bench, seed: int) -> None:
    """Run a pair ahead of the question. ``answer`` counts it among its own."""
    spec = cost_run(bench.prepared.space, seed, counts_syncs=bench.counts_syncs)
    bench.without_faults.append(bench.pair(spec))


def answer(
    inquiry: Inquiry, bench: Bench, tolerances: Mapping[str, float], accepting: Collection[Acceptance] = ()
) -> Answer:
    """Compare the costs of both versions, and return the answer with a finding for each slowdown."""
    trial = _run_trial(inquiry, bench, tolerances)
    if bench.has_failed:
        return skipped.after_failure()
    pairs_under_kills = [_measurements_of_pair(base, change) for base, change in bench.under_kills]
    is_worse = any(result.outcome == WORSE for result in trial.results.values())
    rejections = _describe_new_rejections(bench.without_faults) if is_worse else ""
    ranking = ranked(result._replace(rejections=rejections) for result in trial.results.values())
    undone = _lack_of_service(trial) if len(trial.served) < PAIRS_MIN else lack_of_pairs(ranking)
    return Answer(
        summary=_summary(trial),
        brief=describe(ranking),
        findings=list(slowdowns(ranking, bench.subject.spec.name, accepting)),
        limitations=[undone] if undone else [],
        table=_table(trial, pairs_under_kills),
    )


def _run_trial(inquiry: Inquiry, bench: Bench, tolerances: Mapping[str, float]) -> _RealTrial:
    """Run pairs until every metric is decided or the time is up. A metric that looks worse may take longer."""
    first_spec = cost_run(bench.prepared.space, inquiry.seed, counts_syncs=bench.counts_syncs)

    def measure(spec: RunSpec, _scenario: str, _base: str) -> Pair:
        base, change = bench.pair(spec)
        bench.without_faults.append((base, change))
        return _measurements_of_pair(base, change)

    def may_begin(trial: CostTrial[Measurements]) -> bool:
        is_too_late = trial.is_optional and inquiry.left_s() <= 0
        return bench.runs.has_time() and not (is_too_late or bench.has_failed)

    def execute(next_turn: NextTurn) -> Iterator[Ended]:
        while (turn := next_turn()) is not None:
            trial, number = turn
            spec = replace(first_spec, seed=first_spec.seed + number)
            yield turn, trial.measure(spec, CALM, inquiry.base)

    earlier_pairs = list(bench.without_faults)
    trial = _RealTrial(
        CostSetup(CALM, first_spec), measure, {**TOLERANCES, **tolerances}, begun=len(earlier_pairs)
    )
    for number, (base, change) in enumerate(earlier_pairs):
        trial.add(number, _measurements_of_pair(base, change))
    run_pairs([trial], may_begin, execute)
    return trial


def _has_served(run: RealRun) -> bool:
    return "latency_p50" in run.figures


def _measurements_of_pair(base: RealRun, change: RealRun) -> Pair:
    return _measurements_of_run(base), _measurements_of_run(change)


def _measurements_of_run(run: RealRun) -> Measurements:
    stall = ""
    if not _has_served(run):
        stall = run.why or "no request was served"
    values = {(name, ""): value for name, value in run.figures.items()}
    return Measurements(values, stall, digest=0)


def _compare_metrics(
    pairs: Sequence[Pair], names: Iterable[str], tolerances: Mapping[str, float], where: str = CALM
) -> list[Result]:
    """Compare those of the named metrics that were measured in both versions."""
    series = series_of(pairs)
    results = []
    for name in names:
        figure = SOURCES.get(name, name)
        if values := series.get((figure, "")):
            metric = with_floor(name)
            rank_test = look(metric, values, metric.allowed(tolerances), LEVEL, last=False)
            results.append(Result.of(rank_test, where, values))
    return results


def _describe_new_rejections(pairs: Iterable[tuple[RealRun, RealRun]]) -> str:
    """Say which requests the change rejects more often than the base. The text is empty if there are none."""
    served_pairs = [(base, change) for base, change in pairs if _has_served(base) and _has_served(change)]
    of_base = _count_responses(base for base, _ in served_pairs)
    of_change = _count_responses(change for _, change in served_pairs)
    return new_rejections(of_base, of_change)


def _count_responses(runs: Iterable[RealRun]) -> Counter[Response]:
    counts: Counter[Response] = Counter()
    for run in runs:
        with suppress(UsageError):
            counts += responses(run_reader.read(run.directory).history)
    return counts


def _summary(trial: _RealTrial) -> str:
    measured = [result.metric for result in trial.results.values()]
    summary = f"Compared {listing(measured) or 'nothing'} in {count(len(trial.served), 'pair')} of runs"
    if trial.served:
        summary += f" of {trial.setup.spec.workload}"
    if unmeasured := [name for name in DECIDING if name not in measured]:
        summary += f"; not measured: {', '.join(unmeasured)}"
    return f"{summary}."


def _table(trial: _RealTrial, pairs_under_kills: Sequence[Pair]) -> list[list[str]]:
    """Return the headings, a row for each deciding metric, and then the rows of those that are only shown."""
    table = [HEADINGS]
    table += [result.row() for result in trial.results.values()]
    only_shown = _compare_metrics(trial.served, ["latency_p99"], {})
    only_shown += _compare_metrics(pairs_under_kills, ["failover", "gap"], {}, "restarts")
    for result in only_shown:
        table.append([result.metric, result.where, *result.figures, "none", str(result.pairs), "only shown"])
    return table


def _lack_of_service(trial: _RealTrial) -> Limitation:
    """Say why there are too few pairs for a pass."""
    needed = f"a pass needs {PAIRS_MIN} pairs of runs"
    if stall := trial.stall(side=0) or trial.stall(side=1):
        return Limitation(Kind.NO_VERDICT, f"{needed}, but {stall}")
    return Limitation(Kind.TOO_FEW_RUNS, f"{needed}, but time ran out", MORE_TIME)
