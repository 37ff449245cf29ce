"""``run``, ``hunt`` and ``check``: they call what the commands call, and return an ``Outcome``."""

from __future__ import annotations

import os
import sys
import tempfile
import time
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import ExitStack, contextmanager
from functools import cached_property, partial
from pathlib import Path
from typing import TYPE_CHECKING, Any

import msgspec

from splitbrain._arguments import (
    BOOLEAN,
    NAME,
    NUMBER,
    PATH,
    POSITIVE_INTEGER,
    POSITIVE_NUMBER,
    brief_errors,
    expect,
)
from splitbrain_loader.names import own_packages
from splitbrain_loader.references import reference_of

with own_packages():
    from checkers import scope
    from checkers.result import NOT_CHECKED, Anomaly, Result, Verdict, merge
    from harness.campaigns.calibration.single_run import plan_of
    from harness.campaigns.output.html_report import campaign_report
    from harness.campaigns.results.recurrence import accepted_line
    from harness.checking.check import checked
    from harness.checking.request import Request
    from harness.checking.verdicts import result_lines
    from harness.diagnosis.case import of_run
    from harness.diagnosis.console import history_headline, run_headline
    from harness.diagnosis.identity import Identity
    from harness.diagnosis.severity import signatures, worst_first
    from harness.errors import FAILED, INVALID, OK, USAGE, HarnessError, UsageError, nearest, one_line
    from harness.executing.entries.workload_totals import WorkloadTotals, overall
    from harness.failures.known import Known
    from harness.failures.systems import system_of
    from harness.inspecting import inspection
    from harness.planning import project as projects
    from harness.planning.fields import HUNT_FIELDS, resolve, resolve_base
    from harness.planning.functions import PARAMETERS
    from harness.planning.options import warn_of_unused
    from harness.planning.project_root import user_directory, working_in
    from harness.planning.spec import RunSpec
    from harness.planning.working_build import with_build
    from harness.report import run_report
    from harness.running.replay import in_original_directory, load_spec, recorded_failures
    from harness.running.run import execute
    from harness.shrinking.experiments import experiment
    from harness.shrinking.regression import is_regression_run
    from harness.shrinking.search import report_with_messages
    from harness.storage import node_data, run_reader
    from harness.storage.messages_file import MESSAGE, MESSAGES_FILE, Activity
    from harness.storage.opening import open_store
    from harness.storage.provenance import local_objects
    from harness.storage.store import Store, default_root, run_argument, slug
    from nodes.description import Invariant, System
    from nodes.systems import SYSTEMS

if TYPE_CHECKING:
    from harness.hunting.orchestration import HuntResult
    from harness.hunting.scheduling.scheduler import Bounds, Scheduler

StrPath = str | os.PathLike[str]
Function = Callable[[Any, Any], object] | str
"""a driver or a check (docs/drivers.md), or its ``FILE.py:NAME``"""
Setup = Callable[[Any], object] | str
"""a function that prepares the stack for them, or its ``FILE.py:NAME``"""

RUNS = 1_000
"""runs of a hunt for which no limit is given"""
RUNS_PER_LONG = 100
"""one in so many runs of a simulated hunt is a long one"""
UNLIMITED_S = 1e9
"""the time limit of a hunt for which only the runs are limited"""
MESSAGES_S = 1.5
"""CPU seconds that a report may spend on recording all messages of a long run; a failing test waits for it"""


class Outcome:
    """What ``run``, ``hunt`` or ``check`` found. For a hunt that failed, it describes the smallest failing run."""

    def __init__(
        self,
        verdict: Verdict,
        results: list[Result],
        directory: Path | None,
        headline: Callable[[], list[str]],
        report: Callable[[], Path],
        runs: int = 1,
        *,
        is_run: bool = True,
    ) -> None:
        self.verdict = verdict
        self.runs = runs
        """how many runs were checked; for a hunt, long and short ones together, without those of shrinking"""
        self.results = results
        """one for each checker"""
        self.directory = directory
        """the directory of the run; None if there is no single run"""
        self.guarantees = list(scope.held(results).values())
        """the guarantees that the responses satisfied, under the options in force"""
        self.tolerated = {result.checker: result.tolerated for result in results if result.tolerated}
        """checker -> what it saw and tolerated, with the options that would make that a failure"""
        self.not_checked = [result.checker for result in results if result.reason == NOT_CHECKED]
        """the checkers that found nothing to check"""
        self.workloads: dict[str, WorkloadTotals] = {}
        """for a hunt: each workload's ``runs``, ``operations`` and ``ok``, and its ``guarantees``"""
        self.failures: list[Identity] = []
        """the failures of an invalid run, each with its ``id``, its ``title``, and whether it ``is_accepted``"""
        self._is_run = is_run
        self._headline, self._report = headline, report

    def __repr__(self) -> str:
        return f"<Outcome {' '.join((self.verdict, *self.signs))}>"

    def __bool__(self) -> bool:
        """Return whether it is valid or has only accepted failures, so that ``assert run(...)`` is a real test."""
        return self.verdict == "valid" or (
            bool(self.failures) and all(one.is_accepted for one in self.failures)
        )

    @property
    def anomalies(self) -> list[Anomaly]:
        """The anomalies, worst first."""
        return [anomaly for _, anomaly in worst_first(self.results)]

    @property
    def signs(self) -> list[str]:
        """The kinds of anomalies as ``checker:type``, worst first."""
        return list(dict.fromkeys(signatures(self.results)))

    @cached_property
    def report(self) -> Path:
        """The HTML report, which is written on first use."""
        with own_packages():
            return self._report()

    @cached_property
    def diagnosis(self) -> str:
        """The verdict and its explanation, as the command line prints them."""
        with own_packages():
            lines = result_lines(self.verdict, self.results, self._headline(), is_run=self._is_run)
            return "\n".join(line for line, _ in lines)

    def assert_valid(self, *, allow_unknown: bool = False) -> None:
        """Raise AssertionError with the diagnosis unless the verdict is valid, or all failures are accepted."""
        __tracebackhide__ = True
        if self or (allow_unknown and self.verdict == "unknown"):
            return
        named = [f"failure {one.id}: {one.title}" for one in self.failures if not one.is_accepted]
        lines = [self.diagnosis, *named, f"report: {self.report}"]
        if self.directory is not None and _has_messages(self.directory):
            lines.append(
                f"messages: splitbrain replay {run_argument(self.directory, is_absolute=True)} --messages"
            )
        raise AssertionError("\n".join(lines))

    @brief_errors
    def messages(self, *, everything: bool = False) -> list[Activity]:
        """List the messages between nodes; with ``everything`` also requests, writes, timers and changes of state."""
        with self._replaying() as folder:
            return [one for one in inspection.activities(folder) if everything or one.kind == MESSAGE]

    @brief_errors
    def state(self, node: str, step: int | None = None) -> Any:
        """Return the core of ``node`` after ``step``, or at the end; None if the node is down. It replays the run."""
        with self._replaying() as folder:
            return inspection.core_at(folder, node, step)

    @contextmanager
    def _replaying(self) -> Iterator[Path]:
        """Yield the run's directory, from the working directory to which the run's file names are relative."""
        if self.directory is None:
            raise UsageError(
                "this outcome has no run to replay. An outcome can be replayed only if it comes from run(), "
                "from a hunt() that found a failure, or from check() on a run directory."
            )
        with own_packages(), in_original_directory(load_spec(self.directory)[1]):
            yield self.directory


@brief_errors
def run(
    system: System | StrPath | None = None,
    *,
    seed: int | None = None,
    invariants: Iterable[Invariant | str] = (),
    setup: Setup | Iterable[Setup] = (),
    drivers: Iterable[Function] = (),
    always: Iterable[Function] = (),
    eventually: Iterable[Function] = (),
    store: StrPath | None = None,
    **fields: Any,
) -> Outcome:
    """Execute one run and check it. ``fields`` are those of a campaign's run. Raises UsageError."""
    caller = sys._getframe(2)  # noqa: SLF001 (the frame between is that of ``brief_errors``)
    if is_regression_run(caller.f_globals, seed):
        fields.setdefault("exact", True)
    fields |= {"setup": setup, "drivers": drivers, "always": always, "eventually": eventually}
    store = _absolute(store)
    with own_packages(), _in_project(_stated(system, invariants, fields, "test"), "test") as stated:
        planned = plan_of(resolve({**stated, "seed": _seed(seed)}, "test"))
        warn_of_unused([planned.spec], planned.sut)
        folder = _store(store).new(planned.spec.name, planned.spec.seed, latest=_test() is None)
        _note(folder, store)
        with node_data.trimming_afterwards(_store(store), folder):
            outcome = execute(planned, folder, report=False)
        result = _of_run(folder, outcome.verdict, outcome.results, [])
        if not result:
            _note_failure(folder)
        return result


@brief_errors
def hunt(
    system: System | StrPath | None = None,
    *,
    runs: int | None = None,
    minutes: float | None = None,
    seed: int | None = None,
    invariants: Iterable[Invariant | str] = (),
    setup: Setup | Iterable[Setup] = (),
    drivers: Iterable[Function] = (),
    always: Iterable[Function] = (),
    eventually: Iterable[Function] = (),
    jobs: int = 1,
    shrink: bool = True,
    store: StrPath | None = None,
    clusters: int | None = 1,
    workload: str | Sequence[str] | None = None,
    nemesis: str | Sequence[str] | None = None,
    **fields: Any,
) -> Outcome:
    """Search with random workloads, faults and settings until a run fails, and shrink that run. Raises UsageError.

    The search ends after ``runs`` runs or ``minutes``, whichever comes first. ``minutes`` includes preparation and
    shrinking. ``clusters`` is the number of real clusters at once; None: as many as the machine has room for.
    ``workload`` and ``nemesis`` limit the choice of workloads and faults. The verdict is unknown if the limits leave
    the first pass unfinished, or if a fault that applies cannot be injected.
    """
    expect("hunt: --runs", runs, POSITIVE_INTEGER, optional=True)
    expect("hunt: --minutes", minutes, POSITIVE_NUMBER, optional=True)
    expect("hunt: --jobs", jobs, POSITIVE_INTEGER)
    expect("hunt: shrink", shrink, BOOLEAN)
    expect("hunt: --clusters", clusters, POSITIVE_INTEGER, optional=True)
    began = time.monotonic()
    for name in fields.keys() - HUNT_FIELDS:
        raise UsageError(
            f"hunt: unknown argument {name!r}{nearest(name, (*HUNT_FIELDS, 'workload', 'nemesis'))}"
        )
    fields |= {"setup": setup, "drivers": drivers, "always": always, "eventually": eventually}
    limits = {"workload": workload, "nemesis": nemesis}
    fields |= {name: value for name, value in limits.items() if value is not None}
    store = _absolute(store)
    with own_packages(), _in_project(_stated(system, invariants, fields, "hunt"), "hunt") as stated:
        from harness.hunting import orchestration  # noqa: PLC0415 (only hunts need it)

        workload, nemesis = stated.pop("workload", None), stated.pop("nemesis", None)
        base, _ = resolve_base({**stated, "seed": _seed(seed)}, "hunt")
        if jobs > 1 and not _is_named(base):
            raise UsageError(
                "hunt: --jobs: worker processes cannot import the system or invariants; define them at the "
                "top level of a module"
            )
        request = orchestration.HuntRequest(
            base=base,
            stated=frozenset(stated),
            bounds=_bounds(base, runs, minutes, clusters),
            began=began,
            workloads=orchestration.listed_names("--workload", workload),
            nemesis=orchestration.listed_names("--nemesis", nemesis),
            jobs=jobs,
            shrink=shrink,
            failures="first",
            remembers=False,
            reports=False,
        )

        class Observer(orchestration.HuntObserver):
            def searching(self, directory: Path, _scheduler: Scheduler) -> None:
                _note(directory, store)

        result = orchestration.hunt(request, _store(store), Observer())
        if result.judgement.code != OK:
            _note_failure(result.directory)
        return _of_hunt(result)


def _bounds(base: RunSpec, runs: int | None, minutes: float | None, clusters: int | None) -> Bounds:
    """Return the limits of a hunt, multiplied by pytest's effort. ``runs`` counts long and short runs together."""
    from harness.hunting.scheduling.scheduler import Bounds  # noqa: PLC0415
    from harness.hunting.scheduling.simulated_scheduler import RUNS_MIN  # noqa: PLC0415

    effort = getattr(_test(), "effort", 1)
    seconds = minutes * 60 * effort if minutes else UNLIMITED_S
    if minutes and not runs:
        return Bounds(seconds, first=True, clusters=clusters)
    stated = runs or RUNS
    total = max(
        min(stated, RUNS_MIN), round(stated * effort)
    )  # Less effort must not cut the first pass short.
    long = max(1, total // RUNS_PER_LONG) if base.simulated else total
    return Bounds(seconds, long, first=True, short_runs=total - long, clusters=clusters)


def _of_hunt(result: HuntResult) -> Outcome:
    """Describe the failure that a hunt found, or else all its runs. Raises an error if they could not be executed."""
    from harness.hunting.display import lines, verdict_lines  # noqa: PLC0415

    if result.interrupted:
        raise KeyboardInterrupt
    if result.failures:
        failure = result.failures[0]
        is_minimal = failure.outcome is not None and failure.outcome.complete
        outcome = _of_failure(failure.directory, failure.smallest, is_minimal=is_minimal)
        outcome.runs = result.runs
        outcome.workloads = result.tried.by_workload
        return outcome
    entries = result.state.runs
    code = result.judgement.code
    if code in (USAGE, FAILED):
        why = next((entry.why for entry in entries if entry.failed or entry.refused), "")
        raise (UsageError if code == USAGE else HarnessError)(f"hunt: {why}")
    verdicts: dict[int, Verdict] = {OK: "valid", INVALID: "invalid"}
    verdict = verdicts.get(code, "unknown")
    accepted = [line] if (line := accepted_line(result.state.known)) else []
    summary = [*lines(entries, result.tried), *accepted]
    if (test := _test()) is not None:
        caveats = [one.line for one in result.judgement.limitations]
        test.hunts.append([*verdict_lines(entries, result.tried, together=True), *accepted, *caveats])
    outcome = Outcome(
        verdict, [], None, lambda: summary, lambda: campaign_report(result.directory), result.runs
    )
    return _with_totals(outcome, result.tried.by_workload)


@brief_errors
def check(
    history: StrPath,
    *,
    model: str | None = None,
    checker: str | None = None,
    format: str = "auto",  # noqa: A002
    trace: StrPath | None = None,
    engine: str | None = None,
    budget_s: float | None = None,
    budget_mb: float | None = None,
    **options: Any,
) -> Outcome:
    """Check a history file or a run's directory. ``options`` go to the checkers. Raises UsageError."""
    expect("check: history", history, PATH)
    expect("check: --format", format, NAME)
    for flag, value, kind in (
        ("model", model, NAME),
        ("checker", checker, NAME),
        ("trace", trace, PATH),
        ("engine", engine, NAME),
        ("budget-s", budget_s, NUMBER),
        ("budget-mb", budget_mb, NUMBER),
    ):
        expect(f"check: --{flag}", value, kind, optional=True)
    given = [
        f"{name}={msgspec.json.encode(value).decode()}" for name, value in _plain(options, "check").items()
    ]
    path = Path(history)
    request = Request(
        path, model, checker, format, Path(trace) if trace else None, engine, budget_s, budget_mb, given
    )
    with own_packages():
        found = checked(request)

    def report() -> Path:
        page = Path(tempfile.mkdtemp(prefix="splitbrain-check-")) / "report.html"
        checked(request._replace(report=page))
        return page

    def headline() -> list[str]:
        return [] if found.history is None else history_headline(found.history, found.results, found.trace)

    directory = path.resolve() if (path / "run.yaml").is_file() else None
    return Outcome(merge(found.results), found.results, directory, headline, report, is_run=False)


def _with_totals(outcome: Outcome, totals: dict[str, WorkloadTotals]) -> Outcome:
    """Make the outcome of a hunt without a failure describe all its runs."""
    total = overall(totals)
    outcome.workloads = totals
    outcome.guarantees = total.guarantees
    outcome.not_checked = total.never_checked
    for one in total.tolerated:
        outcome.tolerated.setdefault(one.checker, []).append(one.tolerated)
    return outcome


def spec_of(system: object, invariants: Any, fields: dict[str, Any], command: str = "test") -> RunSpec:
    """Turn the arguments of a call into the specification of a run, or of a hunt's base run."""
    with _in_project(_stated(system, invariants, fields, command), command) as stated:
        return resolve_base(stated, command)[0] if command == "hunt" else resolve(stated, command)


def _stated(system: object, invariants: Any, fields: dict[str, Any], command: str) -> dict[str, Any]:
    """Turn the arguments of a call into fields. The lists of functions that are empty are left out."""
    named: dict[str, str] = {}
    if isinstance(system, System):
        is_built_in = SYSTEMS.get(system.name) is system
        named["system"] = system.name if is_built_in else reference_of(system, system.name)
        named["name"] = slug(Path(system.name).stem)
    elif isinstance(system, str | os.PathLike):
        named["system"] = os.fspath(system)
    elif system is not None:
        raise UsageError(f"{command}: --system: expected a System, a name or a path, got {system!r}")
    functions = {"invariants": _references("invariants", invariants)}
    functions |= {kind: _references(kind, fields[kind]) for kind in PARAMETERS if kind in fields}
    plain = _plain(fields | functions, command)
    return named | {name: value for name, value in plain.items() if value or name not in functions}


@contextmanager
def _in_project(stated: dict[str, Any], command: str) -> Iterator[dict[str, Any]]:
    """Work in the root of the project, if the run is one of its own. Build it, and yield the run's fields."""
    project = projects.load()
    with ExitStack() as stack:
        if project is not None and project.tests(stated):
            stack.enter_context(working_in(project.root))
            stated = project.fields(stated, command)
        name = slug(Path(str(stated.get("bin") or stated.get("system", RunSpec().system))).stem)
        yield {"name": name, **with_build(stated)}


def _plain(fields: dict[str, Any], command: str) -> dict[str, Any]:
    """Convert arguments to what a campaign file can hold. A set is sorted: its order differs between processes."""
    plain = {}
    for name, value in fields.items():
        try:
            ordered = sorted(value) if isinstance(value, set | frozenset) else value
            plain[name] = msgspec.to_builtins(ordered, enc_hook=os.fspath)
        except (TypeError, RecursionError) as e:
            expected = "expected names, paths, numbers, or lists and mappings of them"
            raise UsageError(one_line(f"{command}: {name}: {expected}, got {value!r}")) from e
    return plain


def _references(field: str, functions: object) -> list[str]:
    if field == "setup" and (callable(functions) or isinstance(functions, str)):
        return [_reference(field, functions)]
    if isinstance(functions, str) or not isinstance(functions, Iterable):
        raise UsageError(f"{field}: expected a list of functions, got {functions!r}")
    return [_reference(field, function) for function in functions]


def _reference(field: str, function: object) -> str:
    if isinstance(function, str):
        return function
    if not callable(function):
        raise UsageError(one_line(f"{field}: expected a function, got {function!r}"))
    return reference_of(function, getattr(function, "__name__", "object"))


def _is_named(spec: RunSpec) -> bool:
    """Return whether another process can load what the run refers to."""
    return not local_objects(spec)


def _has_messages(folder: Path) -> bool:
    """Return whether ``splitbrain replay --messages`` can print the messages of a run."""
    spec = load_spec(folder)[0]
    return _is_named(spec) and (spec.simulated or (folder / MESSAGES_FILE).is_file())


def _of_failure(folder: Path, smallest: Path | None = None, *, is_minimal: bool = False) -> Outcome:
    """Describe the failed run of a hunt, or the ``smallest`` one to which it was shrunk."""
    folder = smallest or folder
    spec = load_spec(folder)[0]
    first = f"the {'smallest ' if smallest else ''}failing run has {of_run(run_reader.read(folder)).size}"
    if not is_minimal and _is_named(spec):
        first += f"; to shrink it further: splitbrain shrink {run_argument(folder, is_absolute=True)}"
    return _of_run(folder, "invalid", run_reader.read(folder).results, [first])


def _of_run(folder: Path, verdict: Verdict, results: list[Result], first: Sequence[str]) -> Outcome:
    def report() -> Path:
        if verdict != "invalid":
            return run_report(folder)
        inspection.record_steps(folder)
        until = time.process_time() + MESSAGES_S
        with in_original_directory(load_spec(folder)[1]):
            return report_with_messages(folder, lambda: time.process_time() >= until)

    def summary() -> list[str]:
        if verdict == "invalid":
            experiment(folder)
        return [*first, *run_headline(folder)]

    outcome = Outcome(verdict, results, folder, summary, report)
    if verdict == "invalid":
        known = Known.load(None)
        outcome.failures = known.identified(system_of(load_spec(folder)[0]), recorded_failures(folder))
        accepted = [known.records[one.id] for one in outcome.failures if one.is_accepted]
        if accepted and (test := _test()) is not None:
            test.hunts.append([f"accepted: {', '.join(f'{one.id} ({one.because})' for one in accepted)}"])
    return outcome


def _absolute(store: StrPath | None) -> Path | None:
    expect("--store", store, PATH, optional=True)
    return Path(store).absolute() if store else None


def _store(given: StrPath | None) -> Store:
    store = open_store(Path(given or user_directory() / default_root()))
    store.links_new = bool(given) or _test() is None  # the runs of a passing test are deleted
    return store


def _test() -> Any:
    """Return the pytest plugin's record of the running test; None outside of one."""
    return getattr(sys.modules.get("pytest_splitbrain"), "current", None)


def _seed(given: int | None) -> int:
    return getattr(_test(), "seed", 1) if given is None else given


def _note(folder: Path, store: StrPath | None) -> None:
    if (test := _test()) is not None:
        test.used = True
        test.directories += [] if store else [folder]
        test.link_last_run = partial(Store(folder.parents[1]).make_latest, folder)


def _note_failure(folder: Path) -> None:
    if (test := _test()) is not None:
        test.link_last_failure = partial(Store(folder.parents[1]).make_latest, folder)
