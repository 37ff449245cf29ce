"""Executes short runs, which are simulated without files, and returns totals and failures to repeat with files."""

from __future__ import annotations

import math
import time
from collections import Counter
from collections.abc import Iterator, Sequence
from contextlib import nullcontext, suppress

import msgspec

from checkers.faults import PHASE, faults
from checkers.history import Op
from checkers.result import Result
from harness.campaigns.results.hunt_coverage import Reason, ShortRuns, add_counts
from harness.diagnosis.identity import Identity
from harness.diagnosis.run_summary import why
from harness.executing.entries.workload_totals import CheckedScope, WorkloadTotals, add_totals
from harness.executing.planned_run import Limits
from harness.executing.time_and_memory_limits import SpentError, within
from harness.hunting.recipes.long_runs import drawn
from harness.hunting.recipes.rare_behaviours import Corpus
from harness.hunting.recipes.recipe import Draft, Generated, generate, on_detour
from harness.hunting.recipes.simulated.directed_runs import is_compared
from harness.hunting.recipes.simulated.recipe_chances import RECIPES
from harness.hunting.recipes.simulated.short_runs import message_types, usual_short_run
from harness.hunting.search_space.space import SearchSpace
from harness.hunting.search_space.steering import NO_DETOUR
from harness.hunting.search_space.varied_settings import varied_settings
from harness.hunting.simulating import code_coverage
from harness.hunting.simulating.run_features import FeatureCollector
from harness.planning.plan import Plan, make_plan
from harness.planning.random_streams import Stream, Streams
from harness.planning.rounds import rounds_of
from harness.planning.spec import RunSpec
from harness.running.recording.fault_statistics import effect_counts
from harness.running.run import Recording
from harness.sim.environment import seldom_collecting
from harness.sim.step_faults import tag_of
from nemeses.types import request, step

LIMITS = Limits(real_s=60)
ABORTED = "limits"
"""in place of a checker that could not decide: the run exceeded ``LIMITS``"""


class Made(msgspec.Struct):
    """The result of a batch. ``failed`` has pairs of a run and its failures; none after an internal error."""

    totals: ShortRuns
    corpus: Corpus
    failed: list[tuple[Generated, list[Identity]]] = []
    arcs: code_coverage.Arcs = {}
    elapsed_s: float = 0.0
    measured: int = 0
    """the number of runs that ``arcs`` comes from"""
    differing: set[int] = set()
    """the seeds of the runs in which the base version would have acted differently"""
    left_out: Counter[tuple[str, str]] = msgspec.field(default_factory=Counter)
    """how many runs have left out each of a detour's ``reasons``"""


def batch(
    space: SearchSpace,
    seeds: range,
    corpus: Corpus | None = None,
    *,
    first: bool = False,
    measure: bool = False,
    base: str | None = None,
    limit_s: float = math.inf,
) -> Made:
    """Execute as many short runs as there are ``seeds``, or with ``first`` those up to the first failure.

    Each seed chooses one of ``RECIPES``. A branch of an earlier run keeps the seed of that one.
    ``corpus`` is that of the batch before, if this one continues a series. No run begins after ``limit_s``.

    With ``measure``, code coverage is measured. One long run is then added to the sample, for the code that only a
    large state reaches.

    With the version ``base``, many runs are directed at what has changed since then (directed_runs.py).
    """
    made = Made(ShortRuns(), corpus or Corpus())
    began, started = time.process_time(), time.monotonic()
    files = code_coverage.sources(space) if measure else {}
    steering = made.corpus.steering
    detour = steering.detour(space) if steering else NO_DETOUR

    def of_seed(seed: int) -> Generated:
        return _generated(space, made.corpus, seed)[1]

    with seldom_collecting(), code_coverage.measuring(files, made.arcs) if files else nullcontext():
        for seed in seeds:
            draft, run = _generated(space, made.corpus, seed)
            # A branch must begin exactly as its parent did.
            is_usual = steering is None or steering.is_usual(seed) or draft.origin is not None
            steered = None if is_usual else on_detour(space, detour, run, of_seed)
            made.left_out.update(detour.reasons if steered else ())
            _execute(draft, steered or run, made, base)
            if (first and made.failed) or time.monotonic() - started > limit_s:
                break
            if ABORTED in made.totals.unknowns:  # every further run may take as long
                break
        made.totals.cpu_s = time.process_time() - began
        if files and not made.failed:
            with suppress(Exception, SpentError), within(LIMITS):  # only its coverage counts
                Recording(make_plan(drawn(space, seeds[0])), None).make(None)
    made.measured = made.totals.runs + (not made.failed) if files else 0
    made.elapsed_s = time.monotonic() - started
    return made


def _generated(space: SearchSpace, corpus: Corpus, seed: int) -> tuple[Draft, Generated]:
    draft = Draft(space, Streams(seed), usual_short_run, corpus)
    run = generate(RECIPES, draft)
    run.spec.faults = [fault for fault in run.spec.faults if space.allows(fault)]
    return draft, run


def _execute(draft: Draft, run: Generated, made: Made, base: str | None) -> None:
    """Execute one run, and add it to ``made``."""
    draws = draft.streams.stream("derive")
    try:
        collector = None
        if base is not None:
            compares = is_compared(made.corpus, draws, is_focused=draft.origin is not None)
            collector = FeatureCollector(run.spec, draft.origin or run.origin, base if compares else None)
        if failures := _explored(run.spec, made, draws, collector):
            made.failed.append((run, failures))
        if made.corpus.steering:
            made.corpus.steering.observe(draft.space, run.spec, failures)
    except Exception:  # noqa: BLE001  the error shows again, and is reported, when the run is repeated
        made.failed.append((run, []))
    add_counts(made.totals.recipes, {run.recipe: 1})
    add_counts(made.totals.settings, varied_settings(draft.space, run.spec))


def _explored(spec: RunSpec, made: Made, draws: Stream, collector: FeatureCollector | None) -> list[Identity]:
    """Execute a short run, and add what it showed to the corpus. Return its failures."""
    planned = make_plan(spec)
    recording = Recording(planned, None)
    kinds: list[type] = []
    planned.on_message = lambda _time, _node, message: kinds.append(type(message))
    planned.on_step = None if collector is None else collector.step
    failures = _counted(planned, recording, made.totals)
    sent = Counter({tag_of(kind): count for kind, count in Counter(kinds).items()})
    if rounds_of(spec) is None:  # time jumps in rounds, so they say nothing about the rates of messages
        made.corpus.sent += sent
        made.corpus.recoveries += recording.history[-1].time / spec.short_ns if recording.history else 0
    add_counts(
        made.totals.messages, {**dict.fromkeys(message_types(planned.sut.as_protocol.messages), 0), **sent}
    )
    add_counts(made.totals.points, Counter(_points(recording.history)))
    if collector is not None and collector.differs:
        made.differing.add(spec.seed)
    if collector is not None and not failures:
        origin_ns = next((op.time for op in recording.history if op.f == PHASE), 0)
        collector.add_to(made.corpus, origin_ns, draws)
    return failures


def _points(history: Sequence[Op]) -> Iterator[str]:
    """Yield the point (``hunt_coverage.POINT_FAULTS``) of each message at which a step fault fired."""
    for fault in faults(history):
        if fault.family == step.FAMILY.name:
            name = fault.detail.get("how", fault.detail.get("shape"))
            yield from (f"{name} {s['message']}" for s in fault.evidence.get("strikes", ()) if "message" in s)


def _counted(planned: Plan, recording: Recording, totals: ShortRuns) -> list[Identity]:
    """Execute a short run and add it to ``totals``. Return its failures."""
    spec = planned.spec
    try:
        with within(LIMITS):
            results = recording.make_and_check(None)
    except SpentError as e:
        totals.count_unknown(ABORTED, Reason(1, spec.seed, str(e)))
        return []
    history, reads = recording.history, planned.workload.reads
    struck = {
        shape: counts["bit"] for shape, counts in effect_counts(results, "shapes").items() if counts["bit"]
    }
    disturbed = any(not shape.startswith(f"{request.FAMILY.name}:") for shape in struck)
    wrote = any(op.type == "ok" and op.f not in reads for op in history)
    add_counts(totals.shapes, struck)
    operations = sum(op.type == "invoke" for op in history)
    totals.operations += operations
    totals.leader_changes += recording.leader_changes
    totals.telling += disturbed and wrote
    failures = recording.failures(results)
    signature = failures[0].sign if failures else None
    doubt = _doubt([r for r in results if r.checker in planned.checkers], disturbed=disturbed, wrote=wrote)
    ok = sum(op.type == "ok" for op in history)
    run = WorkloadTotals.of_run(
        operations, ok, CheckedScope.of(results), is_valid=signature is None and doubt is None
    )
    add_totals(totals.by_workload, {spec.workload: run})
    if signature is not None:
        add_counts(totals.failures, {signature: 1})
        totals.examples.setdefault(failures[0].key, f"seed {spec.seed}: {why(results, 'invalid').strip()}")
    elif doubt is not None:
        totals.count_unknown(doubt[0], Reason(1, spec.seed, doubt[1]))
        return []
    else:
        totals.valid += 1
    add_counts(totals.workloads, {spec.workload: 1})
    return failures


def _doubt(results: Sequence[Result], *, disturbed: bool, wrote: bool) -> tuple[str, str] | None:
    """Return the checker and the reason that keep a run without anomalies from being valid.

    ``results`` are those of the workload's checkers. Whether every fault and every kind of request had an effect
    ("bite", "stats") is not asked of a run this short: the hunt answers that for all its runs together.
    """
    if not wrote:
        return "stats", "no write was acknowledged"
    if not disturbed:
        return "bite", "no fault took effect"
    unknown = (r for r in results if r.verdict == "unknown" and r.checker != "stats")
    return next(((r.checker, r.why) for r in unknown), None)
