"""Answers "Did it get slower?" with pairs of runs without faults. A pair runs at once, so both have the same load."""

from __future__ import annotations

import time
from collections import Counter
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from itertools import chain

from msgspec.structs import replace

from harness.comparing.comparison import SURE
from harness.comparing.metrics import WIDE_TOLERANCE
from harness.comparing.sequential import LOOKS, look
from harness.comparing.sides import WORST_UNANSWERED
from harness.errors import UsageError
from harness.gating.answers import Answer
from harness.gating.costs.rejected_requests import Response, new_rejections, responses
from harness.gating.costs.results import (
    HEADINGS,
    UNDECIDED,
    WORSE,
    Result,
    describe,
    lack_of_pairs,
    ranked,
    with_floor,
)
from harness.gating.costs.slowdowns import slowdowns
from harness.gating.real.executing.runs import RealRun, plain_run
from harness.gating.real.shared_state import Bench
from harness.gating.results import skipped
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

Pair = tuple[RealRun, RealRun]
"""A pair has a run of the base, and then the same run of the change."""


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
    """Run the next pair. ``answer`` also counts those that were run ahead of the question."""
    seed += len(bench.without_faults)
    bench.without_faults.append(
        bench.pair(cost_run(bench.prepared.space, seed, counts_syncs=bench.counts_syncs))
    )


def answer(
    bench: Bench,
    seed: int,
    until: float,
    tolerances: Mapping[str, float],
    accepting: Collection[Acceptance] = (),
) -> Answer:
    """Compare the costs of both versions, and return the answer with a finding for each slowdown.

    Real runs are few, so a rank test of all metrics follows every pair. The answer is due at ``until``.
    """
    pairs = bench.without_faults
    while not bench.has_failed:
        served = [pair for pair in pairs if all(map(_has_served, pair))]
        results = _compare_metrics(served, DECIDING, {**TOLERANCES, **tolerances})
        if bench.runs.has_time() and _needs_pair(len(pairs), results, until):
            add_pair(bench, seed)
            continue
        is_worse = any(result.outcome == WORSE for result in results)
        rejections = _describe_new_rejections(served) if is_worse else ""
        ranking = ranked(result._replace(rejections=rejections) for result in results)
        undone = _lack_of_service(pairs) if len(served) < PAIRS_MIN else lack_of_pairs(ranking)
        return Answer(
            summary=_summary(served, results),
            brief=describe(ranking),
            findings=list(slowdowns(ranking, bench.subject.spec.name, accepting)),
            limitations=[undone] if undone else [],
            table=[HEADINGS, *(result.row() for result in results), *_only_shown(served, bench.under_kills)],
        )
    return skipped.after_failure()


def _needs_pair(pairs: int, results: Sequence[Result], until: float) -> bool:
    """Return whether so many ``pairs`` are too few. Only a metric that looks worse may go on after ``until``."""
    undecided = [result for result in results if result.outcome == UNDECIDED]
    may_be_slower = any(result.change > result.tolerance for result in undecided)
    is_open = bool(undecided) or not results
    return pairs < PAIRS_MIN or (
        pairs < PAIRS_MAX and is_open and (may_be_slower or time.monotonic() < until)
    )


def _has_served(run: RealRun) -> bool:
    return "latency_p50" in run.figures


def _compare_metrics(
    pairs: Sequence[Pair], names: Iterable[str], tolerances: Mapping[str, float], where: str = CALM
) -> list[Result]:
    """Compare those of the named metrics that were measured in both versions."""
    results = []
    for name in names:
        figure, metric = SOURCES.get(name, name), with_floor(name)
        values = [
            (old.figures[figure], new.figures[figure])
            for old, new in pairs
            if figure in old.figures and figure in new.figures
        ]
        if values:
            rank_test = look(metric, values, metric.allowed(tolerances), LEVEL, last=False)
            results.append(Result.of(rank_test, where, values))
    return results


def _describe_new_rejections(served: Sequence[Pair]) -> str:
    """Say which requests the change rejects more often than the base. The text is empty if there are none."""
    of_base, of_change = zip(*served, strict=True)
    return new_rejections(_count_responses(of_base), _count_responses(of_change))


def _count_responses(runs: Iterable[RealRun]) -> Counter[Response]:
    counts: Counter[Response] = Counter()
    for run in runs:
        with suppress(UsageError):
            counts += responses(run_reader.read(run.directory).history)
    return counts


def _summary(served: Sequence[Pair], results: Sequence[Result]) -> str:
    measured = [result.metric for result in results]
    summary = f"Compared {listing(measured) or 'nothing'} in {count(len(served), 'pair')} of runs"
    if served:
        summary += f" of {served[0][0].spec.workload}"
    if unmeasured := [name for name in DECIDING if name not in measured]:
        summary += f"; not measured: {', '.join(unmeasured)}"
    return f"{summary}."


def _only_shown(served: Sequence[Pair], under_kills: Sequence[Pair]) -> Iterator[list[str]]:
    """Yield the table's rows for the metrics that decide nothing."""
    results = _compare_metrics(served, ["latency_p99"], {})
    results += _compare_metrics(under_kills, ["failover", "gap"], {}, "restarts")
    for result in results:
        yield [result.metric, result.where, *result.figures, "none", str(result.pairs), "only shown"]


def _lack_of_service(pairs: Sequence[Pair]) -> Limitation:
    """Say why there are too few pairs for a pass."""
    needed = f"a pass needs {PAIRS_MIN} pairs of runs"
    if idle := next((run for run in chain(*pairs) if not _has_served(run)), None):
        return Limitation(Kind.NO_VERDICT, f"{needed}, but {idle.why or 'no request was served'}")
    return Limitation(Kind.TOO_FEW_RUNS, f"{needed}, but time ran out", MORE_TIME)
