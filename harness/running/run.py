"""Executes one run: from a specification to a recorded history, a verdict and a report.

The fault schedule is generated from the specification. The interpreter (clients) and the nemesis driver (faults)
then act on the cluster and record what happens. Checkers read only that record, and their results go to
``results.json`` and ``report.html``.
"""

from __future__ import annotations

import gc
import time
from collections.abc import Awaitable, Callable, Coroutine, Sequence
from contextlib import suppress
from functools import partial
from io import BytesIO
from pathlib import Path
from typing import Any

import msgspec

from checkers import lost_disks, undurable_reads
from checkers.byzantine import evidence
from checkers.formatting import seconds
from checkers.history import Op
from checkers.honest_trace import HonestTrace
from checkers.liveness.hang import Hang
from checkers.liveness.storm import Storm
from checkers.online import Online
from checkers.record import Record
from checkers.result import Result, Verdict, merge
from checkers.runs.well_formed import WellFormed
from harness.diagnosis import leader_changes
from harness.diagnosis.fault_types import changed_settings
from harness.diagnosis.identity import Identity, stored_identities
from harness.diagnosis.run_summary import convergence
from harness.errors import EarlyEndError, HarnessError, HungClientError, UserCodeError
from harness.planning.checker_options import derived_options, options_of
from harness.planning.environment import Cluster, Observer
from harness.planning.plan import Plan, make_plan
from harness.planning.spec import SECOND, RunSpec
from harness.running import phases
from harness.running.clients.request_needs import RequestNeeds
from harness.running.faults.nemesis_driver import Triggers
from harness.running.recording.fault_statistics import FAULT_EFFECT_CHECKER, effect_counts, late_s
from harness.running.recording.history_checksums import Ledger
from harness.running.recording.history_recorder import Recorder
from harness.running.recording.resource_use import ResourceMeter, Use, mark_of
from harness.running.recording.write_outages import outages_s
from harness.running.verdict.adjustments import CheckedRun, adjust
from harness.running.verdict.checking import Monitors, run_checkers
from harness.running.verdict.cut_off_runs import cut_off_options, without_liveness
from harness.running.verdict.failures import failures_of
from harness.running.verdict.self_checks import EventCounter, raise_on, uncovered, unseen
from harness.running.verdict.stop_at_first_violation import OnlineChecks, online_checkers
from harness.running.verdict.storm_results import halted_results
from harness.storage import project_commit
from harness.storage.provenance import made_by, named_files, options_entry, system_identity
from harness.storage.store import NEEDS_FILE, RESULTS_FILE, RUN_FILE, write_atomic
from harness.storage.trace_file import Elections, TraceFile
from nemeses.schedule import Schedule
from nemeses.types.disk import LOST
from nodes.systems import OWN
from splitbrain_loader import UserFileError
lazy from harness.report import run_report

LATE_S = 1.0
"""The summary mentions a fault that began more than this many seconds later than planned."""


class Outcome(msgspec.Struct):
    """The outcome of a run. ``summary`` holds these statistics, which are also written to ``results.json``:

    - ``operations``, ``ok``, ``ops``: client operations, successful ones, and lines of the history.
    - ``anomalies``: the anomaly types, sorted.
    - ``failures``: those of an invalid run (diagnosis/identity.py).
    - ``bite``, ``shapes``: for each fault type and each ``type:variant``, how many faults took effect (``bit``),
      took none (``did_not_bite``), or were ``hidden``, ``unfired`` or ``unhealed``.
    - ``late_s``: the longest delay of a fault behind its schedule, if it exceeds ``LATE_S``.
    - ``starved``: if the run lacked CPU time for long, for how many ``seconds``, and the run's length (``of``).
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
    """A run on a real cluster used this CPU time and memory during its phases. Other runs are not measured."""

    @property
    def failures(self) -> list[Identity]:
        return stored_identities(self.results, self.summary)


def execute(
    run: RunSpec | Plan,
    folder: Path,
    *,
    schedule: Schedule | None = None,
    report: bool = True,
    on_progress: phases.OnProgress | None = None,
    points_file: Path | None = None,
) -> Outcome:
    """Execute a run and write its files to the directory ``folder``.

    ``schedule`` overrides the generated fault schedule. Runs with the same ``points_file`` share the crash points
    that their sweeps have tried.

    Raises UsageError (before anything is written) for an invalid specification, and HarnessError if a self-check
    fails (verdict/self_checks.py). Files recorded before an error remain readable.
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
        run_report(folder)
    return outcome


def _execute_here(
    planned: Plan, directory: Path, on_progress: phases.OnProgress | None, started: float
) -> Outcome:
    """Execute a run in this process. ``started`` is when its planning began, by ``time.perf_counter``."""
    recording = Recording(planned, directory)
    results = recording.make_and_check(on_progress)
    checking_began = recording.ended
    summary = {
        **recording.summary(results),
        "run_s": round(checking_began - started, 3),
        "check_s": round(time.perf_counter() - checking_began, 3),
        "elapsed_s": round(time.perf_counter() - started, 3),
    }
    outcome = Outcome(merge(results), results, summary, directory, recording.use)
    write_outcome(outcome, planned.spec.seed)
    return outcome


def describe(planned: Plan, folder: Path, *, asks_git: bool = True) -> None:
    """Write the specification and the fault schedule of a run."""
    spec = planned.spec
    folder.mkdir(parents=True, exist_ok=True)
    files = named_files(spec)
    provenance = {
        **made_by(),
        **files,
        **(project_commit.entry(spec, has_user_files=bool(files)) if asks_git else {}),
        **options_entry(derived_options(planned), is_built_in=not spec.bin and spec.system in OWN),
        **system_identity(spec, planned.sut),
    }
    described = {**msgspec.to_builtins(spec), "made_by": provenance}
    write_atomic(folder / RUN_FILE, msgspec.yaml.encode(described))
    planned.schedule.dump(folder / "schedule.yaml")


class Recording:
    """A run in progress: executes it, records it in its directory, and runs the checkers on the result.

    A simulated run needs no directory. It then leaves no files, and is checked all the same.
    """

    def __init__(self, planned: Plan, folder: Path | None) -> None:
        """Save the specification and fault schedule up front, so that even an interrupted run can be replayed."""
        spec = planned.spec
        if folder is None:
            # In a series of runs, the previous run's garbage is cheapest to free now, while it is in the CPU's cache.
            gc.collect(0)
        else:
            # In a guest, the repository would become an input of the run.
            describe(planned, folder, asks_git=not spec.traits.is_guest)
        self._planned = planned
        self._directory = folder
        self._trace = TraceFile(b"" if folder is None else folder / "trace.jsonl")
        """Without a directory, the trace is kept in memory, and is empty until the run has ended."""
        self._options = options_of(planned)
        history_path = None if folder is None else folder / "history.jsonl"
        self._recorder = Recorder(history_path, unbuffered=not spec.simulated)
        # In a combination of workloads, some checkers are given only the ops that pass their filter.
        op_filters = planned.workload.sees
        self._online_checks = OnlineChecks(
            self._recorder,
            _online_checkers_of(planned, self._options),
            threaded=not spec.simulated,
            sees=op_filters,
        )
        self._elections = Elections(planned.roles)
        self._event_counter = EventCounter()
        self._monitors = Monitors(planned, self._options)
        self._world: dict[str, Any] = {}
        """The environment returns these counters, such as that of delivered messages, when the run ends."""
        self._meter: ResourceMeter | None = None
        if folder is not None and spec.traits.can_starve:
            # Hosts that are reached by SSH may really be containers on this machine.
            has_containers = spec.traits.has_containers or spec.traits.has_remote_hosts
            self._meter = ResourceMeter(mark_of(folder), has_containers=has_containers)
        self._why_cut_short = ""
        self._client_hung_ns: int | None = None
        """If the run ended early, this says why. Otherwise it is empty."""
        self._is_cut_off = False
        """This is true if a hang or a limit ended it."""
        self.ended = 0.0
        """``make_and_check`` began to check the run at this time, by ``time.perf_counter``."""

    def make_and_check(self, on_progress: phases.OnProgress | None) -> list[Result]:
        """Execute the run and return its results.

        If a limit cuts the run off, its history is checked. The EarlyEndError is re-raised unless that shows harm.
        """
        try:
            self.make(on_progress)
        except EarlyEndError:
            self.ended = time.perf_counter()
            if self._is_cut_off and self.history:
                with suppress(
                    HarnessError
                ):  # The interruption may have come between two records of one event.
                    self._read_trace(())
                    if merge(results := self.results()) == "invalid":
                        return results
            raise
        self.ended = time.perf_counter()
        return self.results()

    def make(self, on_progress: phases.OnProgress | None, *others: Observer) -> None:
        """Execute the run and record its history and trace. The observers ``others`` then get every trace event.

        An error in user code ends the run early, and is re-raised only if no operation has succeeded yet. Raises
        HarnessError if the recorded history fails a self-check.
        """
        planned = self._planned
        # Each op goes from the ledger, which takes its checksum, through the online checks to the recorder, which
        # writes the history.
        ledger = Ledger(sink=self._online_checks)
        triggers = Triggers(planned.roles)
        # A system with groups of nodes may declare which groups each request needs in order to be served.
        needs = RequestNeeds(planned.needs) if planned.sut.needs is not None else None
        if planned.spec.simulated:
            # A task that reports progress would change the order of the simulated events.
            on_progress = None
        main = partial(
            phases.run_phases, planned, ledger, self._online_checks, triggers, on_progress, needs=needs
        )
        if self._meter is not None:
            main = partial(_metered, self._meter, main)
        self._drive(main, triggers, needs)
        if self._has_hung:
            self._cut_off("a node hangs")
        self._read_trace(others)
        ops = self._recorder.ops
        raise_on(ledger.discrepancy(ops, self._recorder.path))
        is_complete = not self._why_cut_short
        well_formed = WellFormed().check(Record(ops, options={"whole": is_complete}))
        if ops or not self._has_hung:  # A node can hang before the first op.
            raise_on(well_formed.why)

    def _drive(
        self,
        main: Callable[[Cluster], Coroutine[Any, Any, None]],
        triggers: Triggers,
        needs: RequestNeeds | None,
    ) -> None:
        """Have the environment create a cluster and run ``main`` on it. Close the run's files in any case."""
        planned = self._planned
        directory = self._directory
        original_schedule = planned.schedule
        trace = BytesIO() if directory is None else (directory / "trace.jsonl").open("wb")
        try:
            self._world = planned.environment.drive(
                planned, directory or Path(), trace, [self._event_counter.observe], triggers.observe, main
            )
        except EarlyEndError as error:
            self._cut_off(str(error))
            raise
        except (UserCodeError, UserFileError) as error:
            ops = self._recorder.ops
            if not any(op.type == "ok" for op in ops):
                raise UserCodeError(str(error)) from error
            if isinstance(error, HungClientError):
                self._client_hung_ns = ops[-1].time - int(error.seconds * SECOND)
            self._end_early(str(error))
        finally:
            if isinstance(trace, BytesIO):
                self._trace = TraceFile(trace.getvalue())
            trace.close()
            self._online_checks.close()
            self._recorder.close()
            # A fault that chooses its crash points or files during the run writes its choices into the schedule.
            if directory is not None and planned.schedule != original_schedule:
                planned.schedule.dump(directory / "schedule.yaml")
            if needs is not None:
                self._options["needs"] = needs.table()
                if directory is not None:
                    write_atomic(directory / NEEDS_FILE, msgspec.json.encode(self._options["needs"]))

    def _end_early(self, why: str) -> None:
        ended = seconds(self.history[-1].time if self.history else 0)
        self._why_cut_short = f"the run ended early at {ended} and was checked up to that point: {why}"

    def _cut_off(self, why: str) -> None:
        self._is_cut_off = True
        self._options |= cut_off_options(self.history)
        self._end_early(why)

    @property
    def _has_hung(self) -> bool:
        return self._planned.spec.simulated and Hang.name in self._event_counter.kinds

    def _read_trace(self, observers: Sequence[Observer]) -> None:
        """Pass each event of the finished trace to the monitors, the count of elections and ``observers``."""
        for events in self._trace.blocks():
            self._monitors.read(events)
            for observe in (self._elections.observe, *observers):
                for event in events:
                    observe(event.index, event.time, event.node, event.kind, event.data)

    def results(self) -> list[Result]:
        """Run the checkers and adjust their results. Raises HarnessError if one missed part of its input."""
        planned = self._planned
        ops = self._recorder.ops
        whole_record = Record(ops, HonestTrace(self._trace), planned.spec.member_names(), self._options)
        # A checker's input may differ from the whole record: what a wiped disk lost is excused, and in a combination
        # of workloads a checker may get only its own part.
        input_of = lost_disks.inputs(whole_record, planned.workload.sees)
        default_input = input_of("")  # Any name without a part of its own gives this input.
        run = CheckedRun(
            planned=planned,
            ops=ops,
            record=default_input,
            input_of=input_of,
            checker_names=(
                *planned.checkers,
                *planned.sut.monitors,
                *_simulator_checkers(planned),
                FAULT_EFFECT_CHECKER,
            ),
            checker_options=self._options,
            directory=self._directory,
            world=self._world,
            why_cut_short=self._why_cut_short,
            client_hung_ns=self._client_hung_ns,
            had_storm=Storm.name in self._event_counter.kinds,
        )
        results = adjust(self._check(run), run)
        if self._is_cut_off:
            results = without_liveness(results)
        if self._has_hung:
            results = halted_results(Hang(), results, Record(ops, self._trace))
        return results

    def _check(self, run: CheckedRun) -> list[Result]:
        """Run the checkers, and verify that each saw all of its input."""
        # In a combination of workloads, these checkers each get only their own workload's part of the history.
        part_checkers = run.planned.workload.sees
        whole_checkers = [name for name in run.checker_names if name not in part_checkers]
        results = run_checkers(whole_checkers, run.record, self._monitors.all)
        # The harness polls third-party nodes for their roles, so it can tell who led when a write was lost.
        if run.planned.sut.is_probed:
            results = leader_changes.annotate(results, self._recorder.ops, self._trace)
        raise_on(unseen(self._event_counter, self._trace, results, self._monitors.counted()))
        raise_on(uncovered(results, run.record.history))
        # Their results go in front, so going backwards leaves them in the workload's order.
        for name in reversed(part_checkers):
            part = run.input_of(name)
            part_results = run_checkers([name], part)
            raise_on(uncovered(part_results, part.history))
            results = part_results + results
        raise_on(self._online_checks.discrepancy(results))
        return results

    @property
    def use(self) -> Use | None:
        return None if self._meter is None else self._meter.use

    @property
    def history(self) -> Sequence[Op]:
        return self._recorder.ops

    @property
    def leader_changes(self) -> int:
        return self._elections.changes()

    def failures(self, results: Sequence[Result]) -> list[Identity]:
        settings = changed_settings(self._planned.sut.setting_values, self._planned.config)
        return failures_of(results, self._recorder.ops, self._trace, settings)

    def summary(self, results: Sequence[Result]) -> dict[str, Any]:
        """Return the run's statistics for campaigns and reports."""
        ops = self._recorder.ops
        summary: dict[str, Any] = {
            "operations": sum(op.type == "invoke" for op in ops),
            "ok": sum(op.type == "ok" for op in ops),
            "ops": len(ops),
            "anomalies": sorted({anomaly.type for result in results for anomaly in result.anomalies}),
            "bite": effect_counts(results, "families"),
            "shapes": effect_counts(results, "shapes"),
            "leaders": self._elections.count(),
            "leader_changes": self._elections.changes(),
            "deposed_by": self._elections.deposed_by(ops),
            **outages_s(self._planned, ops),
        }
        if failures := self.failures(results):
            summary["failures"] = msgspec.to_builtins(failures)
        lags = convergence(results)
        if lags:
            summary["convergence"] = lags
        delay_s = late_s(self._planned.schedule, ops)
        if delay_s > LATE_S:
            summary["late_s"] = round(delay_s, 3)
        starvation = {} if self._meter is None else self._meter.starvation()
        if starvation:
            summary["starved"] = starvation
        skipped = self._skipped_checkers()
        if skipped:
            summary["skipped"] = skipped
        summary["draws"] = self._planned.streams.counts()
        summary["world"] = self._world
        if self._planned.spec.stop_on_violation:
            summary["stopped"] = msgspec.to_builtins(self._online_checks.stop)
        return summary

    def _skipped_checkers(self) -> list[str]:
        """Return the usual checkers that did not run, because the system does not promise what they check."""
        planned = self._planned
        usual = dict.fromkeys((*planned.workload.checkers, *planned.sut.skipped_monitors))
        return [name for name in usual if name not in planned.checkers]


def _online_checkers_of(planned: Plan, options: dict[str, Any]) -> list[Online]:
    """Return the checkers that follow the run as it happens, so that it can stop at the first violation."""
    # Writes that are lost with a wiped disk are no violations, and it takes the complete history to identify them
    # (checkers/lost_disks.py).
    wipes_disk = any(fault.family == "disk" and fault.shape == LOST for fault in planned.schedule.faults)
    names = planned.checkers
    if wipes_disk or not planned.spec.stop_on_violation:
        names = ()
    must_keep_what_was_read = undurable_reads.OPTION.value_in(options)
    if not must_keep_what_was_read:
        # What looks like a violation to these checkers may be explained by a later crash.
        names = tuple(name for name in names if not undurable_reads.applies_to(name))
    clock = None if planned.spec.simulated else time.perf_counter
    return online_checkers(names, options, clock)


async def _metered(
    meter: ResourceMeter, main: Callable[[Cluster], Awaitable[None]], cluster: Cluster
) -> None:
    """Run ``main`` under the meter. Building images and checking are not measured, as no node runs meanwhile."""
    with meter:
        await main(cluster)


def _simulator_checkers(planned: Plan) -> list[str]:
    """Return the checkers that report the violations which the simulator itself detects.

    The simulator checks step invariants only if all nodes run the same version.
    """
    if not planned.spec.simulated:
        return []
    sut = planned.sut
    has_two_versions = planned.spec.upgrade_from is not None
    names = []
    if sut.invariants or (sut.step_invariants and not has_two_versions):
        names.append("invariants")
    if has_two_versions:
        names.append("compatibility")
    return names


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
        # Remove any stale evidence file from an earlier run in this directory.
        (outcome.folder / "evidence.json").unlink(missing_ok=True)
