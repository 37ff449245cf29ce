"""Executes one run: from a specification to a recorded history, a verdict and a report.

The fault schedule is generated from the specification. The interpreter (clients) and the nemesis driver (faults)
then act on the cluster and record what happens. Checkers read only that record, and their results go to
``results.json`` and ``report.html``.
"""

from __future__ import annotations

import gc
import time
from collections.abc import Awaitable, Callable, Sequence
from functools import partial
from io import BytesIO
from itertools import takewhile
from pathlib import Path
from typing import Any

import msgspec

from checkers import undurable_reads
from checkers.byzantine import evidence
from checkers.faults import PHASE
from checkers.formatting import seconds
from checkers.history import NEMESIS, Op
from checkers.honest_trace import HonestTrace
from checkers.liveness.storm import Storm
from checkers.lost_disks import inputs
from checkers.record import Record
from checkers.result import Result, Verdict, merge
from checkers.runs import antithesis
from checkers.runs.well_formed import WellFormed
from harness.diagnosis import leader_changes
from harness.diagnosis.run_summary import convergence
from harness.errors import UserCodeError
from harness.planning.checker_options import derived_options, options_of
from harness.planning.environment import Cluster, Observer
from harness.planning.plan import Plan, check_spec, make_plan  # noqa: F401 (programs import check_spec from here)
from harness.planning.promises import with_assumptions
from harness.planning.spec import MS, SECOND, RunSpec
from harness.running import phases
from harness.running.clients.request_needs import RequestNeeds
from harness.running.faults.nemesis_driver import Triggers
from harness.running.recording.history_recorder import Recorder
from harness.running.recording.ledger import Ledger
from harness.running.recording.resource_use import ResourceMeter, Use, mark_of
from harness.running.recording.write_outages import outages_s
from harness.running.verdict.assumptions import with_durability_assumptions
from harness.running.verdict.checking import Monitors, judge, own_histories, with_other_version
from harness.running.verdict.client_activity import with_client_activity
from harness.running.verdict.client_mistakes import with_type_hint
from harness.running.verdict.dropped_output import dropped_output
from harness.running.verdict.online_checking import OnlineChecks, online_checkers
from harness.running.verdict.quoted_logs import with_safe_examples
from harness.running.verdict.rejected_cas import with_rejected_cas
from harness.running.verdict.self_checks import EventCounter, raise_on, uncovered, unseen
from harness.running.verdict.storm_results import storm_results
from harness.running.verdict.unused_versions import unused_versions
from harness.storage.history_cache import write_cache
from harness.storage.provenance import made_by, named_files, options_entry, system_identity
from harness.storage.store import NEEDS_FILE, RESULTS_FILE, RUN_FILE, write_atomic
from harness.storage.trace_file import Elections, TraceFile
from nemeses.crash_points import is_at_points
from nemeses.schedule import Schedule
from nemeses.types.disk import LOST
from splitbrain_loader import UserFileError

LATE_S = 1.0
"""the summary reports faults that began more than this later than planned"""


class Outcome(msgspec.Struct):
    """The outcome of a run. ``summary`` holds these statistics, which are also written to ``results.json``:

    - ``operations``, ``ok``, ``ops``: client operations, successful ones, and lines of the history.
    - ``anomalies``: the anomaly types, sorted.
    - ``bite``, ``shapes``: for each fault type and each ``type:variant``, the number of faults that ``bit``,
      ``did_not_bite``, or were ``hidden``, ``unfired`` or ``unhealed``.
    - ``late_s``: the longest delay of a fault behind its schedule, if it exceeds ``LATE_S``.
    - ``starved``: if the run lacked CPU for long, in how many ``seconds``, and ``of`` how many.
    - ``leaders``, ``leader_changes``: elections won, and those after the first. ``deposed_by`` counts, for each
      fault type, the changes during such a fault or within a second after it.
    - ``convergence``: quantiles of the replication lag, in total (``lag_ms``) and in its longest fault-free stretch
      (``lag_without_faults_ms``).
    - ``failover_s``, ``quorum_recovery_s``: the longest outages (recording/write_outages.py), if there were any.
    - ``stopped``: with ``stop_on_violation``, the ``op`` and ``checker`` that ended the main phase, or null.
    - ``skipped``: the checkers that did not run, because the system's promises leave them out.
    - ``draws``: the number of draws from each random stream.
    - ``world``: the environment's own counters, such as ``delivered``, and the ``means`` of link faults.
    - ``run_s``, ``check_s``, ``elapsed_s``: wall-clock seconds.
    """

    verdict: Verdict
    results: list[Result]
    summary: dict[str, Any]
    folder: Path
    use: Use | None = None
    """what the phases of a run on a real cluster used"""


def execute(
    run: RunSpec | Plan,
    folder: Path,
    *,
    schedule: Schedule | None = None,
    report: bool = True,
    on_progress: phases.OnProgress | None = None,
    points_file: Path | None = None,
) -> Outcome:
    """Execute a run and write its files to ``folder``. ``schedule`` overrides the generated fault schedule.
    Runs with the same ``points_file`` share the crash points that their sweeps have tried.

    Raises UsageError (before anything is written) for an invalid specification, and HarnessError if a self-check
    fails (harness/running/self_checks). Files recorded before an error remain readable.
    """
    started = time.perf_counter()
    planned = run if isinstance(run, Plan) else make_plan(run, schedule)
    planned.points_file = points_file
    outcome: Outcome
    if planned.environment.execute_elsewhere is None:
        outcome = _execute_here(planned, folder, on_progress, started)
    else:
        outcome = planned.environment.execute_elsewhere(planned, folder)
    if report:
        from harness.report import run_report  # noqa: PLC0415  campaigns of many runs do not need it

        run_report(folder)
    return outcome


def _execute_here(
    planned: Plan, folder: Path, on_progress: phases.OnProgress | None, started: float
) -> Outcome:
    recording = Recording(planned, folder)
    recording.make(on_progress)
    ran = time.perf_counter()
    results = recording.results()
    write_cache(folder)
    summary = {
        **recording.summary(results),
        "run_s": round(ran - started, 3),
        "check_s": round(time.perf_counter() - ran, 3),
        "elapsed_s": round(time.perf_counter() - started, 3),
    }
    outcome = Outcome(merge(results), results, summary, folder, recording.use)
    write_outcome(outcome, planned.spec.seed)
    return outcome


def describe(planned: Plan, folder: Path) -> None:
    """Write the specification and the fault schedule of a run."""
    spec = planned.spec
    folder.mkdir(parents=True, exist_ok=True)
    origin = {**made_by(), **named_files(spec), **options_entry(derived_options(planned))}
    origin |= system_identity(spec, planned.sut)
    described = {**spec.stored(), "made_by": origin}
    write_atomic(folder / RUN_FILE, msgspec.yaml.encode(described))
    planned.schedule.dump(folder / "schedule.yaml")


class Recording:
    """A run in progress: executes it, records it in its folder, and runs the checkers on the result.

    A simulated run needs no folder. It then leaves no files, and is checked all the same.
    """

    def __init__(self, planned: Plan, folder: Path | None) -> None:
        """Save the specification and fault schedule up front, so that even an interrupted run can be replayed."""
        spec = planned.spec
        if folder is None:
            gc.collect(0)  # the last run of a series is cheapest to free now, while it is in the CPU's cache
        else:
            describe(planned, folder)
        self._planned = planned
        self._folder = folder
        self._trace = TraceFile(b"" if folder is None else folder / "trace.jsonl")
        self._options = options_of(planned)
        self._recorder = Recorder(folder and folder / "history.jsonl", unbuffered=not spec.simulated)
        # Disable online checking if a disk will be wiped: writes lost with the disk are not violations, and
        # identifying them takes the complete history (checkers/lost_disks.py).
        watched = spec.stop_on_violation and not any(
            (fault.family, fault.shape) == ("disk", LOST) for fault in planned.schedule.faults
        )
        watching = planned.checkers if watched else ()
        if not undurable_reads.OPTION.value_in(self._options):
            watching = tuple(name for name in watching if not undurable_reads.applies_to(name))
        judges = online_checkers(watching, self._options, None if spec.simulated else time.perf_counter)
        self._guard = OnlineChecks(
            self._recorder, judges, threaded=not spec.simulated, sees=planned.workload.sees
        )
        self._elections, self._tally = Elections(planned.roles), EventCounter()
        self._monitors = Monitors(planned, self._options)
        self._world: dict[str, Any] = {}
        self._meter: ResourceMeter | None = None
        if folder is not None and spec.traits.can_starve:
            # The hosts of a hosts file may be containers on this machine.
            has_containers = spec.traits.has_containers or spec.traits.has_remote_hosts
            self._meter = ResourceMeter(mark_of(folder), has_containers=has_containers)
        self._cut_short = ""
        """why the run ended early; empty if it did not"""

    def make(self, on_progress: phases.OnProgress | None, *others: Observer) -> None:
        """Execute the run and record its history and trace. ``others`` then see every trace event.

        An error in user code ends the run early, and is re-raised only if no operation has succeeded yet. Raises
        HarnessError if the recorded history fails a self-check.
        """
        planned, recorder = self._planned, self._recorder
        ledger, triggers = Ledger(self._guard), Triggers(planned.roles)
        needs = RequestNeeds(planned.needs) if planned.sut.needs is not None else None
        if planned.spec.simulated:  # one more task would change the order of its events
            on_progress = None
        main = partial(phases.take, planned, ledger, self._guard, triggers, on_progress, needs=needs)
        if self._meter is not None:
            main = partial(_metered, self._meter, main)
        folder, schedule = self._folder, planned.schedule
        trace = BytesIO() if folder is None else (folder / "trace.jsonl").open("wb")
        try:
            self._world = planned.environment.drive(
                planned, folder or Path(), trace, [self._tally.observe], triggers.observe, main
            )
        except (UserCodeError, UserFileError) as e:
            if not any(op.type == "ok" for op in recorder.ops):
                raise UserCodeError(str(e)) from e
            ended = seconds(recorder.ops[-1].time)
            self._cut_short = f"the run ended early at {ended} and was checked up to that point: {e}"
        finally:
            if isinstance(trace, BytesIO):
                self._trace = TraceFile(trace.getvalue())
            trace.close()
            self._guard.close()
            recorder.close()
            if folder is not None and planned.schedule != schedule:  # faults have chosen crashes or files
                planned.schedule.dump(folder / "schedule.yaml")
            if needs is not None:
                self._options["needs"] = needs.table()
                if folder is not None:
                    write_atomic(folder / NEEDS_FILE, msgspec.json.encode(self._options["needs"]))
        for events in self._trace.blocks():
            self._monitors.read(events)
            for observe in (self._elections.observe, *others):
                for event in events:
                    observe(event.index, event.time, event.node, event.kind, event.data)
        raise_on(ledger.discrepancy(recorder.ops, recorder.path))
        raise_on(WellFormed().check(Record(recorder.ops, options={"whole": not self._cut_short})).why)

    def results(self) -> list[Result]:
        """Run the checkers. Raises HarnessError if one of them did not cover the whole history or trace."""
        planned, ops = self._planned, self._recorder.ops
        trace = HonestTrace(self._trace)
        sees = planned.workload.sees
        input_of = inputs(Record(ops, trace, planned.spec.member_names(), self._options), sees)
        record = input_of("")
        names = (*planned.checkers, *planned.sut.monitors, *_simulator_checkers(planned), "bite")
        results = judge([name for name in names if name not in sees], record, self._monitors.all)
        if planned.sut.is_probed:
            results = leader_changes.annotate(results, ops, self._trace)
        raise_on(unseen(self._tally, self._trace, results, self._monitors.counted()))
        raise_on(uncovered(results, record.history))
        for name in reversed(sees):
            results = judge([name], input_of(name), ()) + results
            raise_on(uncovered(results[:1], input_of(name).history))
        raise_on(self._guard.discrepancy(results))
        if planned.spec.checks_from is not None:
            results = with_other_version(planned.spec, results, input_of)
        if planned.sut.is_probed:
            results = [with_client_activity(result, ops, planned.spec) for result in results]
            results = [with_durability_assumptions(result, input_of(result.checker)) for result in results]
            results = [with_type_hint(result, ops) for result in results]
        if self._folder is not None:
            results = [with_rejected_cas(result, input_of(result.checker)) for result in results]
            results = [with_safe_examples(result, self._folder, record.nodes) for result in results]
            results += own_histories(planned.spec, self._folder) + antithesis.check_run(self._folder)
            results += unused_versions(self._world.get("unused_versions", ()))
            results += dropped_output(self._world.get("garbage", {}), self._folder)
        results = with_assumptions(results, self._options.get("assumed", ()), names)
        if self._cut_short:
            results = [Result("unknown", "run", why=self._cut_short), *results]
        return storm_results(results, record) if self._tally.kinds.get(Storm.name) else results

    @property
    def use(self) -> Use | None:
        return None if self._meter is None else self._meter.use

    @property
    def history(self) -> Sequence[Op]:
        return self._recorder.ops

    @property
    def leader_changes(self) -> int:
        return self._elections.changes()

    def summary(self, results: Sequence[Result]) -> dict[str, Any]:
        """Return the run's statistics for campaigns and reports."""
        ops, lags = self._recorder.ops, convergence(results)
        late = late_s(self._planned.schedule, ops)
        return {
            "operations": sum(op.type == "invoke" for op in ops),
            "ok": sum(op.type == "ok" for op in ops),
            "ops": len(ops),
            "anomalies": sorted({a.type for r in results for a in r.anomalies}),
            "bite": effect_counts(results, "families"),
            "shapes": effect_counts(results, "shapes"),
            "leaders": self._elections.count(),
            "leader_changes": self._elections.changes(),
            "deposed_by": self._elections.deposed_by(ops),
            **outages_s(self._planned, ops),
            **({"convergence": lags} if lags else {}),
            **({"late_s": round(late, 3)} if late > LATE_S else {}),
            **({"starved": starved} if (starved := self._meter and self._meter.starvation()) else {}),
            **({"skipped": skipped} if (skipped := self._skipped()) else {}),
            "draws": self._planned.streams.counts(),
            "world": self._world,
            **(
                {"stopped": msgspec.to_builtins(self._guard.stop)}
                if self._planned.spec.stop_on_violation
                else {}
            ),
        }

    def _skipped(self) -> list[str]:
        planned = self._planned
        usual = dict.fromkeys((*planned.workload.checkers, *planned.sut.skipped_monitors))
        return [name for name in usual if name not in planned.checkers]


async def _metered(
    meter: ResourceMeter, main: Callable[[Cluster], Awaitable[None]], cluster: Cluster
) -> None:
    """Measure only the phases: building an image or checking a history slows no node down."""
    with meter:
        await main(cluster)


def _simulator_checkers(planned: Plan) -> list[str]:
    """Return the checkers that report what the simulator finds. With two versions it checks no step invariants."""
    spec, sut = planned.spec, planned.sut
    is_mixed = spec.upgrade_from is not None
    applies = {
        "invariants": sut.invariants or (sut.step_invariants and not is_mixed),
        "compatibility": is_mixed,
    }
    return [name for name in applies if applies[name] and spec.simulated]


def late_s(schedule: Schedule, ops: Sequence[Op]) -> float:
    """Return the longest delay, in seconds, of any fault relative to its schedule. Event-triggered faults are
    ignored, and so are all from the first that waits for service, because that moves the schedule on purpose.
    """
    timed = takewhile(lambda fault: not fault.waits_for_service, schedule.faults)
    began = {
        op.value["fault"]: op.time
        for op in ops
        if op.process == NEMESIS and isinstance(op.value, dict) and op.value.get("phase") == "start"
    }
    origin = next((op.time for op in ops if op.process == NEMESIS and op.f == PHASE), 0)
    late = (
        (began[number] - origin - fault.start_ms * MS) / SECOND
        for number, fault in enumerate(timed)
        if number in began and fault.trigger is None and not is_at_points(fault)
    )
    return max(late, default=0.0)


def write_outcome(outcome: Outcome, seed: int) -> None:
    """Write ``results.json``, and ``evidence.json`` if there is signed proof of Byzantine behaviour."""
    written = {
        "verdict": outcome.verdict,
        "seed": seed,
        "results": outcome.results,
        "summary": outcome.summary,
    }
    write_atomic(outcome.folder / RESULTS_FILE, msgspec.json.encode(written))
    proof = evidence.gathered(outcome.results)
    if proof:
        write_atomic(outcome.folder / "evidence.json", proof)
    else:
        # Remove any stale evidence file from an earlier run in this folder.
        (outcome.folder / "evidence.json").unlink(missing_ok=True)


def effect_counts(results: Sequence[Result], by: str) -> dict[str, Any]:
    """Return how many faults had an effect, had none, or were never triggered.

    The counts are grouped by fault family if ``by`` is "families", or by variant if it is "shapes".
    """
    return next((r.coverage.get(by, {}) for r in results if r.checker == "bite"), {})
