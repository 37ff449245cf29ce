"""Answers "Did it get slower?" with pairs of runs without faults. A pair runs at once, so both have the same load."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence

from msgspec.structs import replace

from harness.comparing import sentences
from harness.comparing.comparison import SURE
from harness.comparing.comparison import Answer as Result
from harness.comparing.metrics import METRICS, WIDE_TOLERANCE
from harness.comparing.sequential import LOOKS, look
from harness.gating.answers import Answer, Finding, Inquiry
from harness.gating.performance import FLOORS, HEADINGS, table_row
from harness.gating.real.bench import Bench
from harness.gating.real.runs import Run, plain_run
from harness.hunting.space import SearchSpace
from harness.planning.run_options import COUNT_SYNCS, SETTLING_S
from harness.planning.spec import RunSpec
from nemeses.phrases import count, listing

DECIDING = ("cpu", "bytes", "packets", "messages", "syncs", "latency_p50")
TOLERANCES = {"latency_p50": 100 * WIDE_TOLERANCE}
"""percentages that differ from those of simulated runs"""
LEVEL = SURE / 5
"""A system has packets or messages, so five metrics share the significance level. Nine pairs can reach it."""
PAIRS_MIN, PAIRS_MAX = LOOKS[0], 24
RUN_S = 5.0

Pairs = Sequence[tuple[Run, Run]]


def cost_run(space: SearchSpace, seed: int, *, counts_syncs: bool) -> RunSpec:
    spec = plain_run(space, seed, RUN_S)
    options: dict[str, object] = {COUNT_SYNCS.name: True} if counts_syncs else {}
    if spec.functions:
        options[SETTLING_S.name] = 1.0
    return replace(spec, options=options | spec.options)


def answer(inquiry: Inquiry, bench: Bench, tolerances: Mapping[str, float]) -> Answer:
    """Run pairs until every metric is decided or the time is up. One that looks worse may take longer."""
    tolerances = {**TOLERANCES, **tolerances}
    pairs: list[tuple[Run, Run]] = []
    trouble = "time ran out; allow more --minutes"
    for number in range(PAIRS_MAX):
        results = _results(pairs, DECIDING, tolerances)
        unsure = [result for result in results if result.outcome == "unsure"]
        is_needed = number < PAIRS_MIN or any(map(_looks_worse, unsure))
        is_useful = inquiry.left_s() > 0 and (bool(unsure) or not results)
        if not (is_needed or is_useful) or bench.has_new_failure or not bench.runs.has_time():
            break
        pair = bench.pair(
            cost_run(bench.prepared.space, inquiry.seed + number, counts_syncs=bench.counts_syncs)
        )
        if unmeasured := [run for run in pair if "latency_p50" not in run.figures]:
            trouble = unmeasured[0].why or "no request was served"
        else:
            pairs.append(pair)
    if bench.has_new_failure:
        return Answer(summary="The change fails, so its costs were not compared.", skipped=True)
    found = _answer(pairs, bench.under_kills, tolerances)
    if len(pairs) < PAIRS_MIN:
        found.undecided = f"a pass needs {PAIRS_MIN} pairs of runs, but {trouble}"
    return found


def _results(pairs: Pairs, names: Iterable[str], tolerances: Mapping[str, float]) -> list[Result]:
    """Compare those of the metrics that were measured in both versions."""
    found = []
    for name in names:
        measured = (pair for pair in pairs if all(name in run.figures for run in pair))
        if values := [(base.figures[name], change.figures[name]) for base, change in measured]:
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
    found = Answer(
        summary=f"Compared {listing(measured) or 'nothing'} in {count(len(pairs), 'pair')} of runs{rest}."
    )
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
