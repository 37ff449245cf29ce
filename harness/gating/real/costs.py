"""Answers "Did it get slower?" with pairs of runs without faults. A pair runs at once, so both have the same load."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence

from msgspec.structs import replace

from harness.comparing import sentences
from harness.comparing.comparison import SURE
from harness.comparing.comparison import Answer as Result
from harness.comparing.metrics import METRICS, WIDE_TOLERANCE
from harness.comparing.sequential import LOOKS, look
from harness.comparing.sides import WORST_UNANSWERED
from harness.gating import skipped
from harness.gating.answers import Answer, Finding, Inquiry
from harness.gating.performance import FLOORS, HEADINGS, table_row
from harness.gating.real.bench import Bench
from harness.gating.real.runs import Run, plain_run
from harness.hunting.load import PATIENCE_S
from harness.hunting.space import SearchSpace
from harness.planning.guest import natively
from harness.planning.run_options import COUNT_SYNCS, SETTLING_S
from harness.planning.spec import RunSpec
from nemeses.phrases import count, listing

DECIDING = ("cpu", "bytes", "packets", "messages", "syncs", "latency_p50", "unanswered")
SOURCES = {"unanswered": WORST_UNANSWERED}
"""metrics that come from another figure; served reads must not hide rejected writes"""
TOLERANCES = dict.fromkeys(("latency_p50", "unanswered"), 100 * WIDE_TOLERANCE)
"""percentages that differ from those of simulated runs"""
LEVEL = SURE / 6
"""A system has packets or messages, so six metrics share the significance level. Ten pairs can reach it."""
PAIRS_MIN, PAIRS_MAX = LOOKS[0], 24
RUN_S = 5.0

Pairs = Sequence[tuple[Run, Run]]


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


def answer(inquiry: Inquiry, bench: Bench, tolerances: Mapping[str, float]) -> Answer:
    """Run pairs until every metric is decided or the time is up. One that looks worse may take longer."""
    tolerances = {**TOLERANCES, **tolerances}
    for number in range(len(bench.without_faults), PAIRS_MAX):
        results = _results(_measured(bench.without_faults), DECIDING, tolerances)
        unsure = [result for result in results if result.outcome == "unsure"]
        is_needed = number < PAIRS_MIN or any(map(_looks_worse, unsure))
        is_useful = inquiry.left_s() > 0 and (bool(unsure) or not results)
        if not (is_needed or is_useful) or bench.has_failed or not bench.runs.has_time():
            break
        add_pair(bench, inquiry.seed + number)
    if bench.has_failed:
        return skipped.after_failure()
    pairs = _measured(bench.without_faults)
    found = _answer(pairs, bench.under_kills, tolerances)
    if len(pairs) < PAIRS_MIN:
        idle = (run for pair in bench.without_faults for run in pair if not _has_served(run))
        trouble = next(
            (run.why or "no request was served" for run in idle), "time ran out; allow more --minutes"
        )
        found.undecided = f"a pass needs {PAIRS_MIN} pairs of runs, but {trouble}"
    return found


def _has_served(run: Run) -> bool:
    return "latency_p50" in run.figures


def _measured(pairs: Pairs) -> Pairs:
    return [pair for pair in pairs if all(map(_has_served, pair))]


def _results(pairs: Pairs, names: Iterable[str], tolerances: Mapping[str, float]) -> list[Result]:
    """Compare those of the metrics that were measured in both versions."""
    found = []
    for name in names:
        source = SOURCES.get(name, name)
        measured = (pair for pair in pairs if all(source in run.figures for run in pair))
        if values := [(base.figures[source], change.figures[source]) for base, change in measured]:
            metric = replace(METRICS[name], least=FLOORS.get(name, METRICS[name].least))
            found.append(look(metric, values, metric.allowed(tolerances), LEVEL, last=False))
    return found


def _looks_worse(result: Result) -> bool:
    return result.change is not None and result.change > result.tolerance


def _described(result: Result) -> str:
    values = f"from {sentences.figure(result, 0)} to {sentences.figure(result, 1)}"
    return f"{result.words} went {values}: {sentences.change(result)}"


def _answer(pairs: Pairs, under_kills: Pairs, tolerances: Mapping[str, float]) -> Answer:
    results = _results(pairs, DECIDING, tolerances)
    measured = [result.name for result in results]
    absent = [name for name in DECIDING if name not in measured]
    rest = f"; not measured: {', '.join(absent)}" if absent else ""
    runs_of = f"{count(len(pairs), 'pair')} of runs" + (f" of {pairs[0][0].spec.workload}" if pairs else "")
    found = Answer(summary=f"Compared {listing(measured) or 'nothing'} in {runs_of}{rest}.")
    found.table = [HEADINGS, *(table_row(result, "no faults") for result in results)]
    for where, runs, names in (
        ("no faults", pairs, ["latency_p99"]),
        ("restarts", under_kills, ["failover", "gap"]),
    ):
        found.table += [table_row(result, where, decides=False) for result in _results(runs, names, {})]
    for result in results:
        if result.outcome == "worse":
            text = f"The {_described(result)}. The tolerance is {100 * result.tolerance:.4g} %."
            found.findings.append(
                Finding(text=text, key=result.name, percent=round(100 * (result.change or 0), 1))
            )
        elif result.outcome == "unsure" and _looks_worse(result):
            found.undecided = f"the {_described(result)}; allow more --minutes, or change the tolerance"
        elif result.outcome == "unsure":
            found.weak.append(f"the {result.words} varied too much to rule out a slowdown")
    return found
