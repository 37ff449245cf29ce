"""Answers "Did it get slower?" with pairs of runs without faults. A pair runs at once, so both have the same load."""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress

from msgspec.structs import replace

from harness.comparing.comparison import SURE
from harness.comparing.metrics import METRICS, WIDE_TOLERANCE
from harness.comparing.sequential import LOOKS, look
from harness.comparing.sides import WORST_UNANSWERED
from harness.errors import UsageError
from harness.gating.answers import Answer, Inquiry
from harness.gating.real.bench import Bench
from harness.gating.real.executing.runs import RealRun, plain_run
from harness.gating.results import skipped
from harness.gating.simulated.costs.cost_trials import (
    HEADINGS,
    MORE_TIME_OR_TOLERANCE,
    UNDECIDED,
    WORSE,
    CostTrial,
    Ended,
    NextTurn,
    Result,
    ranked,
    run_pairs,
    series_of,
    with_floor,
)
from harness.gating.simulated.costs.slowdowns import slowdowns
from harness.gating.simulated.measuring.rejections import Response, new_rejections, responses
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
SOURCES = {"unanswered": WORST_UNANSWERED}
"""metrics that come from another figure; served reads must not hide rejected writes"""
TOLERANCES = dict.fromkeys(("latency_p50", "unanswered"), 100 * WIDE_TOLERANCE)
"""percentages that differ from those of simulated runs"""
LEVEL = SURE / 6
"""A system has packets or messages, so six metrics share the significance level. Ten pairs can reach it."""
PAIRS_MIN, PAIRS_MAX = LOOKS[0], 24
RUN_S = 5.0
CALM = "without faults"

Pair = tuple[Measurements, Measurements]


class _RealTrial(CostTrial[Measurements]):
    """Real runs, which are few, so that every pair is followed by a rank test of all metrics."""

    @property
    def served(self) -> list[Pair]:
        return [(old, new) for old, new in self.pairs.values() if not (old.stall or new.stall)]

    def add(self, number: int, pair: Pair) -> None:
        self.pairs[number] = pair
        results = _results(self.served, DECIDING, self.tolerances)
        self.results = {(result.metric, ""): result for result in results}
        unsure = [result for result in results if result.outcome == UNDECIDED]
        has_enough = len(self.pairs) >= PAIRS_MIN
        self.is_optional = has_enough and not any(map(_looks_worse, unsure))
        self.wanted = 0 if has_enough and results and not unsure else PAIRS_MAX


def cost_run(space: SearchSpace, seed: int, *, counts_syncs: bool) -> RunSpec:
    """Return a run whose clients wait for slow requests, because a timeout would hide their latency."""
    patience_s = max(PATIENCE_S, space.base.op_timeout)
    spec = space.unless_stated(plain_run(space, seed, RUN_S), op_timeout=patience_s)
    options: dict[str, object] = {COUNT_SYNCS.name: True} if counts_syncs else {}
    if spec.functions:
        options[SETTLING_S.name] = 1.0
    return natively(replace(spec, options=options | spec.options))


def add_pair(bench: Bench, seed: int) -> None:
    spec = cost_run(bench.prepared.space, seed, counts_syncs=bench.counts_syncs)
    bench.without_faults.append(bench.pair(spec))


def answer(
    inquiry: Inquiry, bench: Bench, tolerances: Mapping[str, float], accepting: Collection[Acceptance] = ()
) -> Answer:
    """Run pairs until every metric is decided or the time is up. One that looks worse may take longer."""

    def measure(spec: RunSpec, _scenario: str, _base: str) -> Pair:
        bench.without_faults.append(bench.pair(spec))
        return _measured(*bench.without_faults[-1])

    def may_begin(trial: CostTrial[Measurements]) -> bool:
        is_late = trial.is_optional and inquiry.left_s() <= 0
        return bench.runs.has_time() and not (is_late or bench.has_failed)

    def execute(next_turn: NextTurn) -> Iterator[Ended]:
        for trial, number in iter(next_turn, None):
            yield (trial, number), trial.measure(replace(spec, seed=spec.seed + number), CALM, inquiry.base)

    spec = cost_run(bench.prepared.space, inquiry.seed, counts_syncs=bench.counts_syncs)
    trial = _RealTrial(
        CostSetup(CALM, spec), measure, {**TOLERANCES, **tolerances}, begun=len(bench.without_faults)
    )
    for number, runs in enumerate(bench.without_faults):
        trial.add(number, _measured(*runs))
    run_pairs([trial], may_begin, execute)
    if bench.has_failed:
        return skipped.after_failure()
    found = _answer(trial, [_measured(*runs) for runs in bench.under_kills])
    if worse := [result for result in trial.results.values() if result.outcome == WORSE]:
        pairs = [runs for runs in bench.without_faults if all(map(_has_served, runs))]
        rejections = new_rejections(*map(_responses, zip(*pairs, strict=True)))
        ranking = ranked(result._replace(rejections=rejections) for result in worse)
        found.findings += slowdowns(ranking, bench.subject.spec.name, accepting)
    if len(trial.served) < PAIRS_MIN:
        needed = f"a pass needs {PAIRS_MIN} pairs of runs"
        if stall := trial.stall(0) or trial.stall(1):
            found.limitations = [Limitation(Kind.NOT_COMPARABLE, f"{needed}, but {stall}")]
        else:
            found.limitations = [Limitation(Kind.TOO_FEW_RUNS, f"{needed}, but time ran out", MORE_TIME)]
    return found


def _has_served(run: RealRun) -> bool:
    return "latency_p50" in run.figures


def _measured(base: RealRun, change: RealRun) -> Pair:
    def of_run(run: RealRun) -> Measurements:
        stall = "" if _has_served(run) else run.why or "no request was served"
        return Measurements({(name, ""): value for name, value in run.figures.items()}, stall, digest=0)

    return of_run(base), of_run(change)


def _results(
    pairs: Sequence[Pair], names: Iterable[str], tolerances: Mapping[str, float], where: str = CALM
) -> list[Result]:
    """Compare those of the metrics that were measured in both versions."""
    series, found = series_of(pairs), []
    for name in names:
        if values := series.get((SOURCES.get(name, name), "")):
            metric = with_floor(name)
            tested = look(metric, values, metric.allowed(tolerances), LEVEL, last=False)
            found.append(Result.of(tested, where))
    return found


def _looks_worse(result: Result) -> bool:
    return result.change > result.tolerance


def _responses(runs: Iterable[RealRun]) -> Counter[Response]:
    counts: Counter[Response] = Counter()
    for run in runs:
        with suppress(UsageError):
            counts += responses(run_reader.read(run.directory).history)
    return counts


def _answer(trial: _RealTrial, under_kills: Sequence[Pair]) -> Answer:
    """Return the summary and the table, and say what is still open."""
    pairs, results = trial.served, trial.results.values()
    measured = [result.metric for result in results]
    absent = [name for name in DECIDING if name not in measured]
    rest = f"; not measured: {', '.join(absent)}" if absent else ""
    runs_of = f"{count(len(pairs), 'pair')} of runs" + (f" of {trial.setup.spec.workload}" if pairs else "")
    found = Answer(summary=f"Compared {listing(measured) or 'nothing'} in {runs_of}{rest}.")
    found.table = [HEADINGS, *(result.row() for result in results)]
    shown = _results(pairs, ["latency_p99"], {}) + _results(under_kills, ["failover", "gap"], {}, "restarts")
    for result in shown:
        found.table.append(
            [result.metric, result.where, *result.figures, "none", str(result.pairs), "only shown"]
        )
    unsure = [result for result in results if result.outcome == UNDECIDED]
    for result in filter(_looks_worse, unsure):
        subject = f"the {result}, which may be chance"
        found.limitations.append(Limitation(Kind.COST_UNDECIDED, subject, MORE_TIME_OR_TOLERANCE))
    if varied := [METRICS[result.metric].words for result in unsure if not _looks_worse(result)]:
        subject = f"the {listing(varied, len(varied))} varied too much to rule out a slowdown"
        found.limitations.append(Limitation(Kind.COST_UNMEASURED, subject, MORE_TIME))
    return found
