"""The steps of ``splitbrain doctor`` for one system. It stops after the first step that finds a problem.

The cheapest step that names most mistakes comes first: the examination of one cluster. The hunt's preparation then
tries each workload, further examinations send the remaining request types, and brief runs try each fault type.
"""

from __future__ import annotations

import re
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, suppress
from dataclasses import dataclass, field
from pathlib import Path

from msgspec.structs import replace

from checkers import history
from harness.doctor import fault_trials, gate_time
from harness.doctor.rows import Row, Status, has_problem
from harness.errors import HarnessError, UsageError
from harness.executing.admission import Admission
from harness.executing.entries.journal_entry import Entry
from harness.executing.executor import ALONE, Executor
from harness.executing.jobs import Job, JobError, attempt
from harness.executing.planned_run import Planned
from harness.gating.real.versions.system_and_budget import Subject
from harness.gating.results.minimum_work import MinimumWork
from harness.hunting.preparing import setup_mistakes
from harness.hunting.preparing.preparation import Prepared, prepare
from harness.hunting.preparing.setup_mistakes import Examination, Mistake, Severity, examine, with_advice
from harness.hunting.preparing.workload_trials import trial_of
from harness.hunting.search_space.space import SearchSpace, search_space, tried
from harness.limitations import Effect, Kind
from harness.live.cut_off import CutOffError, cut_off_when
from harness.live.members.start_failures import advice_for, error_lines
from harness.planning.spec import RunSpec
from harness.storage.store import short_path, slug, write_atomic
from splitbrain_io.console import is_verbose
from splitbrain_loader import UserFileError
from workloads import registry as workloads

LIMIT_S = 280.0
"""after this time, no run goes on, so that the command ends within five minutes"""
PREPARATION_S = 160.0
"""of this time, the preparation gives a quarter to trials, and a quarter to measuring the recovery time"""
IMAGES_S = 3600.0
"""the further time for a first start in containers, which may build their images"""
LOG_LINES, LOG_COLUMNS = 6, 240
TRACEBACK_FILE = "traceback.txt"
LIMITS = "runs are short, so make the limits for snapshots, log segments and compaction small, or none reaches them"
STARTS = (setup_mistakes.START, setup_mistakes.RESTART)
FINE = {
    setup_mistakes.DATA: "the nodes keep their data in their own directories",
    setup_mistakes.HOOKS: "`leads` names the leader",
    setup_mistakes.OUTCOMES: "the client does not hide a lost connection",
    setup_mistakes.RESTART: "the nodes start again after a crash",
}

Result = Entry | JobError


@dataclass
class Checkup:
    """``subject`` has the system and the user's choices, and ``directory`` receives the runs and logs.

    ``show`` gets the rows of each step when that ends. ``separate`` tries the two versions of a gate, if there are
    any, and raises UsageError.
    """

    subject: Subject
    minimum: MinimumWork
    directory: Path
    on_step: Callable[[str], None]
    show: Callable[[Sequence[Row]], None]
    separate: Callable[[Prepared, float], None] | None = None
    has_builds: bool = False
    rows: list[Row] = field(default_factory=list)

    def __post_init__(self) -> None:
        self._until = time.monotonic() + LIMIT_S
        self._admission = Admission(self.subject.choices.clusters)
        self._allows_one_cluster = False
        self._shown = 0
        self._examined: list[str] = []
        """the workloads that have had an examination"""
        self._timed: list[gate_time.Timed] = []

    def run(self) -> list[Row]:
        """Return the rows of the table."""
        try:
            self._check()
        except (UsageError, UserFileError) as e:
            self.rows.append(Row("setup", Status.PROBLEM, with_advice(str(e).removeprefix("hunt: "))))
        except CutOffError:
            text = "the system is too slow for five minutes; state --recovery-s and --workload, or use `hunt`"
            self.rows.append(Row("time", Status.UNTRIED, text))
        finally:
            self._show_new()
        return self.rows

    def _show_new(self) -> None:
        self.show(self.rows[self._shown :])
        self._shown = len(self.rows)

    def _begin(self, step: str) -> None:
        self._show_new()
        self.on_step(step)

    def _check(self) -> None:
        spec, choices = self.subject.spec, self.subject.choices
        space = self._with_stated(search_space(spec, choices.workloads, choices.nemesis))
        if space.system.has_client and not space.system.is_application:
            self.on_step("starting a cluster, and sending it requests")
            with self._limited(may_build_images=spec.traits.has_containers):
                self._add_examination(examine(space))
        if has_problem(self.rows):
            return
        self._show_new()
        began = time.monotonic()
        prepared = self._prepared()
        preparation_s = time.monotonic() - began
        space = prepared.space
        self._admission.start_s = prepared.trials.start_s
        if prepared.use is not None:
            self._admission.capacity.add_use(spec, prepared.use)
        self._try_workloads(prepared)
        if self.separate is not None and not has_problem(self.rows):
            self._begin("running both versions without faults")
            self.separate(prepared, self._until)
            self.rows += _of_versions(self.subject)
        if not has_problem(self.rows):
            self._try_faults(space)
        if not has_problem(self.rows):
            self.rows += self._advice(space, preparation_s)

    def _limited(self, *, may_build_images: bool) -> AbstractContextManager[None]:
        return cut_off_when(lambda: time.monotonic() > self._until + IMAGES_S * may_build_images)

    def _with_stated(self, space: SearchSpace) -> SearchSpace:
        return replace(
            space, stated=self.subject.choices.stated | ({"nodes"} & space.system.run_defaults.keys())
        )

    def _add_examination(self, found: Examination) -> None:
        self._examined.append(found.workload)
        served = sum(op.type == "ok" for op in found.history)
        fine = FINE | {
            setup_mistakes.START: f"a cluster of {found.nodes} started in {found.start_s:.1f} s",
            setup_mistakes.REQUESTS: f"{served} requests of {found.workload} succeeded",
        }
        if self.subject.spec.traits.has_containers:  # it may have built its images
            self._until += found.start_s
        for part in found.checked:
            own = [one for one in found.mistakes if one.part == part]
            self.rows += [] if own else [Row(part, Status.OK, fine[part])]
            for one in own:
                status = Status.WARNING if one.severity is Severity.WARNING else Status.PROBLEM
                is_first = status is Status.PROBLEM and not has_problem(self.rows)
                self.rows.append(Row(part, status, one.text, self._evidence(found, one) if is_first else ()))

    def _evidence(self, found: Examination, mistake: Mistake) -> list[str]:
        """Store the logs and the history, and quote the nodes' errors if they may say why nothing works."""
        where = self._stored(found, "examination")
        has_served = mistake.part not in STARTS and any(op.type == "ok" for op in found.history)
        if has_served or mistake.part == setup_mistakes.DATA or advice_for(mistake.text):
            return [where]
        return [*_logged_errors(found.logs, mistake.text), where]

    def _stored(self, found: Examination, name: str) -> str:
        """Store the logs and the history in the directory ``name``, and return a line that says where they are."""
        directory = self.directory / name
        directory.mkdir(parents=True, exist_ok=True)
        for node, log in found.logs.items():
            write_atomic(directory / f"{node}.log", log)
        if found.history:
            history.write(directory / "history.jsonl", found.history)
        return f"logs and history: {short_path(directory)}"

    def _prepared(self) -> Prepared:
        spec, choices = self.subject.spec, self.subject.choices
        began = time.monotonic()
        builds_images = spec.traits.has_containers and not self.rows
        with self._limited(may_build_images=builds_images):
            prepared = prepare(
                replace(spec, seed=1),
                began + (IMAGES_S if builds_images else PREPARATION_S),
                on_step=self.on_step,
                workload=choices.workloads,
                nemesis=choices.nemesis,
                runs=0,
            )
        if builds_images:
            self._until += prepared.trials.start_s
            self.rows.append(
                Row("start", Status.OK, f"the containers started in {prepared.trials.start_s:.0f} s")
            )
        if time.monotonic() > self._until:
            raise CutOffError
        return replace(prepared, space=self._with_stated(prepared.space))

    def _try_workloads(self, prepared: Prepared) -> None:
        """Add what the trials have shown, and run the workloads that had none, or a doubtful one."""
        space, trials = prepared.space, prepared.trials
        failed = {
            failure.spec.workload: failure.spec
            for failure in space.observed_failures
            if not failure.spec.faults
        }
        specs = {
            name: failed.get(name) or self._trial(space, name)
            for name in space.workloads
            if name in (*failed, *trials.unserved, *trials.undecided) or name not in trials.expiries
        }
        ended = dict(self._execute(specs))
        wrong = {name: text for name, result in ended.items() if (text := _against_workload(result))}
        suspects = {*failed, *wrong}
        mistakes = self._client_mistakes(prepared, suspects)
        self._add_unexamined(prepared, suspects)
        wrong |= {name: found.client_mistake for name, found in mistakes.items()}
        untried = [*trials.pending, *(name for name in specs if name not in ended and name not in wrong)]
        if working := [name for name in space.workloads if name not in wrong and name not in untried]:
            self.rows.append(Row("workloads", Status.OK, ", ".join(working)))
        if untried:
            self.rows.append(Row("workloads", Status.NOTE, f"no time was left for {', '.join(untried)}"))
        for failure in space.observed_failures:
            if failure.is_proof and failure.spec.workload in working:
                self.rows.append(
                    Row(failure.spec.workload, Status.WARNING, f"{failure.why}; a second run passed")
                )
        is_named = bool(space.system.workloads or self.subject.choices.workloads)
        has_others = bool(working) and not (is_named or space.base.simulated)
        others = list(dict.fromkeys([*working, *untried]))
        declaration = f"declare __splitbrain__ = {{'workloads': {others}}}"
        remedy = declaration if space.system.has_client else f"pass --workload {','.join(others)}"
        advice = f"; if the system does not support it, {remedy}" if has_others else ""
        for name, text in wrong.items():
            if name in mistakes:
                again = [self._stored(mistakes[name], f"examination-{slug(name)}")]
            else:
                again = [f"next: {result.replay}"] if isinstance(result := ended[name], Entry) else []
            self.rows.append(Row(name, Status.PROBLEM, f"without faults: {text}{advice}", again))
        self._add_left_out(prepared, is_named=is_named)

    def _client_mistakes(self, prepared: Prepared, suspects: set[str]) -> dict[str, Examination]:
        """Examine the ``suspects``, and the workloads with new request types. Return those that show a mistake.

        A trial is too small to notice every ignored request. If clusters start slowly, only suspects are examined.
        """
        space = prepared.space
        starts_slowly = prepared.trials.starts_slowly
        mistakes = {}
        with suppress(CutOffError), self._limited(may_build_images=False):
            for name in space.workloads if self._examined else ():
                if name in suspects or (self._has_new_requests(space, name) and not starts_slowly):
                    self._begin(f"examining the requests of {name}")
                    found = setup_mistakes.examine_requests(space, name)
                    self._examined.append(name)
                    if found.client_mistake:
                        mistakes[name] = found
        return mistakes

    def _has_new_requests(self, space: SearchSpace, workload: str) -> bool:
        """Return whether a workload sends a request type that no examination has sent."""
        sent = {request for one in self._examined for request in workloads.get(one).requests}
        return not sent.issuperset(space.system.requests & {*workloads.get(workload).requests})

    def _add_unexamined(self, prepared: Prepared, suspects: set[str]) -> None:
        """Name the workloads that needed an examination, but had none."""
        space = prepared.space
        skipped = [
            name
            for name in space.workloads
            if name not in self._examined and (name in suspects or self._has_new_requests(space, name))
        ]
        if not self._examined or not skipped:
            return
        is_late = time.monotonic() > self._until
        why = "no time was left" if is_late else f"a cluster takes {prepared.trials.start_s:.1f} s to start"
        text = (
            f"{why}, so {', '.join(skipped)} had no examination for requests that the client ignores; "
            f"run this command with one workload at a time, such as --workload {skipped[0]}"
        )
        self.rows.append(Row("requests", Status.WARNING, text))

    def _add_left_out(self, prepared: Prepared, *, is_named: bool) -> None:
        """A workload that fails its trial may just not be meant, if others send all of its requests."""
        space, trials = prepared.space, prepared.trials
        sent = {request for name in space.workloads for request in workloads.get(name).requests}
        for name, why in (trials.left_out | prepared.skipped).items():
            is_meant = is_named or not sent.issuperset(
                space.system.requests & {*workloads.get(name).requests}
            )
            if is_meant and not space.base.simulated:
                self.rows.append(Row(name, Status.PROBLEM, why))
            elif is_meant or is_verbose():
                self.rows.append(Row(name, Status.NOTE, f"left out: {why}"))

    def _trial(self, space: SearchSpace, workload: str) -> RunSpec:
        base = space.base
        return replace(
            trial_of(base, workload), quiet=base.quiet, recovery_s=base.recovery_s, options=base.options
        )

    def _try_faults(self, space: SearchSpace) -> None:
        seed = self.subject.spec.seed
        specs = fault_trials.planned(space, seed)
        if self.subject.base is not None:
            specs |= fault_trials.rolling_upgrade(space, self.subject.base, seed)
        ended: dict[str, Result] = {}
        try:
            for family, result in self._execute(specs):
                ended[family] = result
                if space.base.simulated and isinstance(result, Entry) and len(ended) == 1:
                    self.rows.append(self._determinism(specs[family], result))
                if has_problem(fault_trials.rows(space, specs, ended)):
                    break
        finally:  # also after an error of ours
            rows = fault_trials.rows(space, specs, ended)
            self.rows += rows
        if (untried := [family for family in specs if family not in ended]) and not has_problem(rows):
            text = f"no time was left for {', '.join(untried)}; try them with --nemesis"
            self.rows.append(Row("faults", Status.WARNING if ended else Status.UNTRIED, text))
        for one in tried(space, []).limitations:
            if one.kind is Kind.FAULTS_MISSING:
                self.rows.append(Row("faults", Status.MISSING, one.text, one.details if is_verbose() else ()))
            elif one.kind is Kind.UNREACHED and one.remedy:  # the others say only that no hunt was run
                self.rows.append(Row("requests", Status.WARNING, one.text))
            elif one.kind is Kind.INAPPLICABLE and is_verbose():
                self.rows.append(Row("faults", Status.NOTE, one.text))

    def _determinism(self, spec: RunSpec, first: Entry) -> Row:
        again = attempt(self._job("again", spec))
        hashes = first.history_sha256, first.trace_sha256
        if isinstance(again, Entry) and (again.history_sha256, again.trace_sha256) != hashes:
            advice = "take the time from `now` and random numbers from `Start`, and keep no global state"
            return Row("replay", Status.PROBLEM, f"one seed gave two different runs; {advice}")
        return Row("replay", Status.OK, "one seed gave the same run twice")

    def _advice(self, space: SearchSpace, preparation_s: float) -> Iterator[Row]:
        if space.base.simulated:
            yield gate_time.simulated_row(self.minimum)
        elif self._timed:
            clusters = 1 if self._allows_one_cluster else self._admission.at_once(space.base)
            yield gate_time.row(
                space, self._timed, clusters, self.minimum, preparation_s, has_builds=self.has_builds
            )
        yield Row("limits", Status.NOTE, LIMITS)

    def _execute(self, specs: Mapping[str, RunSpec]) -> Iterator[tuple[str, Result]]:
        """Yield the results of the runs that end in time."""
        names = {slug(name): name for name in specs}

        def jobs() -> Iterator[Job]:
            for name, spec in specs.items():
                if spec.simulated or time.monotonic() + spec.time_limit < self._until:
                    self._begin(f"trying {name}")
                    yield self._job(slug(name), spec)

        is_alone = self._allows_one_cluster or len(specs) == 1
        with Executor(1, 1 if is_alone else self._admission) as executor:
            for job, result, _, first_error in executor.each(jobs()):
                name = names[job.name.removesuffix(ALONE)]
                if first_error is not None:
                    self._add_second_try(name, result, first_error)
                if isinstance(result, Entry):
                    self._timed.append((job.spec, result.elapsed_s))
                    result.replay = f"splitbrain replay {short_path(Path(job.folder))}"
                    yield name, result
                elif result.usage:
                    yield name, result if first_error is None else _with_first_error(result, first_error)
                elif not result.cut_off:
                    raise self._own_error(job, result)

    def _add_second_try(self, name: str, result: Result, first: JobError) -> None:
        """Say what became of a cluster that did not start beside others."""
        if isinstance(result, Entry) and not self._allows_one_cluster:
            self._allows_one_cluster = True
            text = (
                f"a cluster started alone, but not beside others ({first.message}); "
                "if they share a port or a file, declare __splitbrain__ = {'max_clusters': 1}"
            )
            self.rows.append(Row("clusters", Status.WARNING, text))
        elif isinstance(result, JobError) and result.cut_off:
            text = (
                f"{name} did not start beside others, and no time was left to try it alone: {first.message}"
            )
            self.rows.append(Row("clusters", Status.WARNING, text))

    def _own_error(self, job: Job, failure: JobError) -> HarnessError:
        path = Path(job.folder, TRACEBACK_FILE)
        path.parent.mkdir(parents=True, exist_ok=True)
        write_atomic(path, failure.traceback)
        return HarnessError(f"while trying {job.name} (see {short_path(path)}), {failure.message}")

    def _job(self, name: str, spec: RunSpec) -> Job:
        planned = Planned(0, 0, "", "valid", spec)
        within_s = self._until - time.monotonic()
        folder = str(self.directory / name)
        return Job(planned, folder, name, "failing", within_s=within_s, reports_valid=False)


def _with_first_error(second: JobError, first: JobError) -> JobError:
    """Return the error of both tries. The second is left out if only its numbers and its directory differ."""
    if re.sub(rf"\d+|{ALONE}", "", second.message) == re.sub(rf"\d+|{ALONE}", "", first.message):
        return replace(second, message=first.message)
    return replace(second, message=f"{first.message}; then, without other clusters: {second.message}")


def _of_versions(subject: Subject) -> list[Row]:
    """Return what the first runs of both versions have shown, if they raised no error."""
    limitations = subject.evidence.limitations() if subject.evidence else ()
    shared = [
        Row("versions", Status.PROBLEM if one.effect is Effect.INCONCLUSIVE else Status.WARNING, one.text)
        for one in limitations
    ]
    if subject.base is None:
        return shared or [
            Row("versions", Status.NOTE, "both have the same images, so they were not compared")
        ]
    return shared or [Row("versions", Status.OK, "the base and the working tree each run their own files")]


def _logged_errors(logs: Mapping[str, bytes], said: str) -> list[str]:
    """Return the last errors of all nodes, which share ``LOG_LINES``. Leave out the lines that ``said`` quotes."""
    errors = {
        node: lines
        for node, log in logs.items()
        if (lines := [line for line in error_lines(log.decode(errors="replace")) if line not in said])
    }
    return [
        f"{node}| {line[:LOG_COLUMNS]}"
        for node, lines in errors.items()
        for line in lines[-max(1, LOG_LINES // len(errors)) :]
    ]


def _against_workload(result: Result) -> str:
    """Return why a run without faults was not valid; "" if it was."""
    if isinstance(result, JobError):
        return with_advice(result.message)
    return "" if result.verdict == "valid" else result.why
