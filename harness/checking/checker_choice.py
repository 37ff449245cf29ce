"""Selects suitable checkers for a history file and runs them."""

from __future__ import annotations

import re
import shlex
import time
from collections.abc import Callable, Iterable, Iterator, Sequence
from pathlib import Path
from typing import Any

import msgspec

from checkers import options as of_checkers
from checkers import registry
from checkers.attempts import LINEARIZABILITY, attempt, remembering, stated_model
from checkers.columns import History, columnar
from checkers.declarations import Topic
from checkers.formats import Meant
from checkers.history import MalformedHistoryError, Op
from checkers.honest_trace import HonestTrace
from checkers.large_values import with_values_cut
from checkers.lost_disks import checked, inputs
from checkers.rechecks import Checked, settle
from checkers.record import Checker, Record, TraceEvent
from checkers.result import UNUSED, Result
from checkers.runs import antithesis
from checkers.stepwise import Stepwise
from checkers.unused import Options, flags, merged
from harness.checking import guesses, inference, run_folder
from harness.checking.aliases import checker_of_model
from harness.checking.histories import opened
from harness.checking.request import Found, Request
from harness.errors import UsageError, as_usage_error, refused_file
from splitbrain_io.errors import check_output
lazy from harness.report import history_report
lazy from harness.storage.trace_file import load_trace
lazy from workloads import registry as workloads
lazy from workloads import user_file
lazy from workloads.registry import WORKLOADS

HISTORY_FILE = "history.jsonl"
TRACE_FILE = "trace.jsonl"
_READING = "(?:fields|types|names|keys|initial|prefilled|returns)"
PROPOSED = re.compile(
    rf"(?P<counter>--model counter )?"
    rf"(?P<options>(?:--option (?:'{_READING}=[^']*'|{_READING}=[\w.-]+)(?: (?=--option))?)+)"
)
"""options in a message. It may quote the history, so this matches none that could load code."""

UNWRITTEN = (
    "no operation writes the values that were read, so this is not a register history. Use --workload "
    "monotonic if the values must increase, or --workload unique-ids if they must be unique."
)


def judge(request: Request) -> Found:
    """Check a history. Raises UsageError if it is unreadable or the requested check does not apply to it."""
    started = time.perf_counter()
    given = given_options(request.option or ())
    chosen = {"workload": request.workload} if request.workload is not None else {}
    with opened(request.history, request.form) as (path, read):
        if request.report is not None:  # only now is it known which file of a directory has the history
            check_output(request.report, "check: --report", (path, request.trace))
        check = _Check(request, path, remembering(read))
        options = {**given, **flag_options(request, request.model), **chosen}
        try:
            check.read(given)
            loaded = time.perf_counter()
            found = check.settled(options)
        except (UsageError, MalformedHistoryError) as e:
            raise UsageError(check.completed(options, " ".join(str(e).split()))) from e
        for result in found.results:
            result.why = check.completed(options, result.why) if result.reason == UNUSED else result.why
    checked = time.perf_counter()
    ops, results, trace = found.history, found.results, check.trace
    if check.of_run and request.model is request.workload is None:
        results = [*results, *antithesis.check_run(_folder(request.history))]
    names = tuple(check.names.get(result.checker, result.checker) for result in results)
    if _is_whole_run(request):
        is_changed = bool(given or request.trace or flag_options(request, None))
        results = run_folder.with_recorded(_folder(request.history), results, is_changed=is_changed)
    pinned = flags({}, options) if check.of_run else guesses.pinned(request, found, given)
    if request.report is not None:
        traced = ["--trace", str(request.trace)] if request.trace else []
        command = f"splitbrain check {shlex.join([str(request.history), *traced])} {pinned}"
        write_page(request.report, ops, results, history=request.history, command=command, trace=trace)
    context = (
        run_folder.other_failures(_folder(request.history), [result.checker for result in results])
        if check.of_run
        else guesses.described(request, found, given)
    )
    notes = (*context, *ops.notes, *found.notes, *([f"assumptions: {pinned}"] if request.assumptions else ()))
    return Found(
        path, names, results, inference.operations(ops), loaded - started, checked - loaded, notes, ops, trace
    )


def _is_whole_run(request: Request) -> bool:
    """Return whether the request is for the verdict of a stored run, and not for a particular checker's."""
    history = request.history
    names_run = run_folder.is_run(_folder(history)) and (history.is_dir() or history.name == HISTORY_FILE)
    return names_run and request.model is request.workload is None


class _Check:
    """The checks of one history: with the user's options, and with others that use more of it."""

    def __init__(self, request: Request, path: Path, read: Callable[[Options], History]) -> None:
        self.read = read
        self.of_run = run_options(request.history, given_options(request.option or ()))
        beside = request.history / TRACE_FILE
        self.trace = request.trace or (beside if request.history.is_dir() and beside.is_file() else None)
        self._request, self._path = request, path
        self.names: dict[str, str] = {}
        """a checker's own name -> the name by which it was asked for, such as that of its file"""
        self._is_first = True

    def settled(self, options: Options) -> Checked:
        """Check the history, and account for what that did not use. Raises UsageError."""
        try:
            return settle(self.attempt, options)
        except (ValueError, registry.UnknownCheckerError) as e:
            raise UsageError(f"{self._path}: {' '.join(str(e).split())}") from e

    def completed(self, options: Options, message: str) -> str:
        """Extend the first option that a message proposes by those that further messages would ask for."""
        more: Options = {}
        said = [message]
        while len(said) < 5 and (proposed := PROPOSED.search(said[-1])):
            if proposed["counter"]:
                more = merged(more, {"model": "counter"})
            more = merged(more, given_options(shlex.split(proposed["options"])[1::2]))
            try:
                results = self.settled(merged(options, more)).results
                said.append(next((result.why for result in results if result.reason == UNUSED), ""))
            except UsageError as e:
                said.append(str(e).removeprefix(f"{self._path}: "))
        if said[-1] or len(said) < 3:
            return message
        reasons = (PROPOSED.sub("an option above", one, 1) for one in said[1:-1])
        return "; then ".join([PROPOSED.sub(lambda _: flags(options, more), message, 1), *reasons])

    def attempt(self, given: Options) -> Checked:
        """Choose checkers and run them. Errors of usage end the command in the first attempt only."""
        is_first, self._is_first = self._is_first, False
        ops = self.read(given)
        request = self._request._replace(model=given.get("model"), workload=given.get("workload"))
        if not self.of_run:
            ops = inference.with_transactions(ops)
        stated = list(stated_model(ops, request.model, guessed=request.model is request.workload is None))
        try:
            model, workload, names = choose_checkers(request, self._path, ops, traced=self.trace is not None)
        except UsageError as e:
            unused = [*stated, *ops.unused]
            if is_first and not unused:
                raise
            return Checked(ops, [], unused, error=ValueError(str(e).removeprefix(f"{self._path}: ")))
        if is_first:
            skipped = (*Meant._fields, *flag_options(request, request.model), "workload")
            readers = (*names, LINEARIZABILITY) if any(part.readings for part in stated) else names
            check_options(
                request, {name: value for name, value in given.items() if name not in skipped}, readers
            )
        options = {**self.of_run, **given, **({} if model is None else {"model": model})}
        judges = [registry.create(name) for name in names]
        self.names.update({judge.name: name for judge, name in zip(judges, names, strict=True)})

        def run(fitted: History, passed: dict[str, Any]) -> list[Result]:
            testimony = HonestTrace(_Trace(self.trace)) if self.trace is not None else ()
            input_of = inputs(
                Record(fitted, testimony, tuple(passed.get("nodes", ())), passed), _sees(request)
            )
            results = [
                registry.with_declarations(
                    checked(judge, _record_for(judge, input_of(judge.name), names)), judge, passed
                )
                for judge in judges
            ]
            if request.model is None and model is not None and inference.is_unwritten(fitted):
                return [Result("unknown", names[0], why=UNWRITTEN)]
            return list(map(with_values_cut, results))

        if self.of_run:  # its clients recorded what its checkers read
            options = run_folder.early_end_options(_folder(request.history), ops) | options
            return Checked(ops, run(ops, options), options=options)
        guessed = self._request.model is None and self._request.workload is None
        found = attempt(
            ops, judges, options, run, guessed=guessed and request.model is request.workload is None
        )
        others = guesses.alternatives(names[0], model, found.history, given) if guessed and names else ()
        named = {"workload": workload} if workload else {}
        return found._replace(unused=[*found.unused, *others], options={**found.options, **named})


def _record_for(judge: Checker, record: Record, names: Sequence[str]) -> Record:
    """Return the input for the checker ``judge``, omitting ``watch`` operations if another checker handles them."""
    if judge.name == inference.WATCH or inference.WATCH not in names:
        return record
    return msgspec.structs.replace(record, history=inference.without_watches(columnar(record.history)))


def choose_checkers(
    request: Request, path: Path, ops: History, *, traced: bool
) -> tuple[str | None, str | None, tuple[str, ...]]:
    """Choose the model or the workload, and the checkers: as requested, or else inferred from the history."""
    model, workload = request.model, request.workload
    is_known = run_folder.is_run(request.history) and run_folder.workload_of(request.history) is not None
    if model is None and workload is None and not is_known:
        model = inference.model_of(ops)
    if model == "kv" and inference.absent_is_text(ops):
        model = "append-kv"
    if model is not None:
        name = checker_of_model(model, inference.writes(ops))
        watched = request.model is None and inference.WATCH in inference.functions(ops)
        return model, None, (name, inference.WATCH) if watched else (name,)
    if workload is None:
        workload = workload_of(request.history, path, ops)
    names = checkers_of(workload, ops, traced=traced)
    if request.workload is None and "checks" in run_options(request.history):
        names = ("assertions", *names)
    is_open = names[:1] == ("linearizability",) and not run_folder.is_run(request.history)
    return inference.model_of(ops) if is_open else None, workload, names


def _sees(request: Request) -> dict[str, Callable[[Op], bool]]:
    """Return which ops each checker sees, if the history is of a combination of workloads."""
    folder = _folder(request.history)
    workload = run_folder.workload_of(folder) if run_folder.is_run(folder) else None
    if request.workload is not None and not (workload and workload.sees):
        workload = WORKLOADS.get(request.workload)
    return workload.sees if workload is not None else {}


def check_options(request: Request, given: dict[str, Any], names: Sequence[str]) -> None:
    """Raise UsageError for an option that none of these checkers reads."""
    if request.engine is not None and "linearizability" not in names:
        raise UsageError(
            f"check: --engine applies only to linearizability, but the selected checkers are {', '.join(names)}"
        )
    with as_usage_error(ValueError, "check: --option "):
        of_checkers.check(given, names)
        of_checkers.check_read(given, names)


def flag_options(request: Request, model: str | None) -> dict[str, Any]:
    """Collect the checkers' options that the user gave by a flag, such as ``--engine``, and not by ``--option``."""
    flags = {
        "budget_s": request.budget_s,
        "budget_mb": request.budget_mb,
        "engine": request.engine,
        "model": model,
    }
    return {name: value for name, value in flags.items() if value is not None}


class _Trace:
    """A trace that is read only when a checker iterates it: some need it only to explain anomalies."""

    def __init__(self, path: Path) -> None:
        self._path = path

    def __iter__(self) -> Iterator[TraceEvent]:
        return iter(load_trace(self._path))


def write_page(
    path: Path, ops: History, results: list[Result], *, history: Path, command: str, trace: Path | None
) -> None:
    """Write the HTML report of a history. Raises UsageError if the file cannot be written."""
    try:
        history_report(path, ops, results, name=str(history), command=command, trace=trace)
    except OSError as e:
        raise refused_file(path, e, "a writable file for the report") from e


def workload_of(history: Path, path: Path, ops: History) -> str:
    """Return the workload name recorded in the run folder, if any. Otherwise infer it from the operations."""
    if run_folder.is_run(history) and (workload := run_folder.workload_of(history)) is not None:
        return workload.name
    return inference.workload_of(path, ops)


def run_options(history: Path, given: Iterable[str] = ()) -> dict[str, Any]:
    """Return the checker options recorded in the run folder ``history``, or {} if it is not a run folder."""
    folder = _folder(history)
    return run_folder.options_of(folder, given) if run_folder.is_run(folder) else {}


def _folder(history: Path) -> Path:
    return history if history.is_dir() else history.parent


def given_options(given: Sequence[str]) -> dict[str, Any]:
    """Parse options of checkers, each ``name=value``."""
    found: dict[str, Any] = {}
    for text in given:
        name, equals, value = text.partition("=")
        if not name or not equals:
            raise UsageError(f"check: --option: expected NAME=VALUE, got {text!r}")
        try:
            found[name] = msgspec.json.decode(value)
        except msgspec.DecodeError:
            found[name] = value
        if name in ("model", "workload") and not isinstance(found[name], str):
            raise UsageError(f"check: --option {name}: expected a name, got {value}")
    return found


def checkers_of(workload: str, ops: History, *, traced: bool = False) -> tuple[str, ...]:
    """Return the names of the workload's checkers that apply to this history.

    ``traced`` says whether a trace is available. The ``convergence`` checker applies only if the history marks its
    final reads. If ``workload`` is itself a checker name, return just that name.
    """
    with as_usage_error(ValueError, "check: --workload: "):
        if user_file.judges_only(workload):
            return (workload,)
    if workload not in workloads.names() and (registry.is_built_in(workload) or workload in registry.names()):
        if is_traced(workload) and not traced:
            raise UsageError(
                f"check: --workload: {workload!r} needs a trace; pass --trace FILE or a run directory"
            )
        return (workload,)
    with as_usage_error(ValueError, "check: --workload: "):
        names = workloads.get(workload).checkers
    final = inference.has_final_reads(ops)
    return tuple(name for name in names if _applies(name, final=final) and (traced or not is_traced(name)))


def _applies(name: str, *, final: bool) -> bool:
    """Return whether a workload's checker applies to a history without its run."""
    checker = registry.describe(name)
    return checker.topic is Topic.CORRECTNESS and (final or not checker.requires.final_reads)


def is_traced(name: str) -> bool:
    try:
        found = registry.create(name)
    except registry.UnknownCheckerError:
        return False  # its caller reports unknown checkers
    return isinstance(found, Stepwise) and found.is_traced()
