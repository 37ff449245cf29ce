"""``splitbrain known accept`` and ``splitbrain known verify``, which change the state of a failure."""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path

from harness.cli.run_output import command_for, say_lines, say_report
from harness.errors import INVALID, OK, UNKNOWN, UsageError
from harness.executing.executor import Executor
from harness.failures import accepted_lines, verifying
from harness.failures.known import Known
from harness.failures.needs import NeedsSearch, split_off
from harness.failures.record import Record, Seen
from harness.failures.repeating import Trial, Trials, reproducing
from harness.failures.sightings import remember_run
from harness.planning import working_build
from harness.planning.plan import make_plan
from harness.planning.spec import RunSpec
from harness.report import run_report
from harness.running.replay import in_original_directory, load_spec, moving_paths
from harness.running.run import execute
from harness.storage import project_commit
from harness.storage.store import Store, short_path, utc_now
from harness.storage.supplied_secrets import filled, require_variables
from splitbrain_io.console import say
from splitbrain_io.english import count, listing
from splitbrain_io.progress import status_line


def accept(store: Store, names: Sequence[str], because: str, minutes: float) -> int:
    known = Known.load(store)
    records = {record.id: record for name in names for record in _named(known, store, name)}
    for record in records.values():
        if accepted_lines.is_line(record):
            raise UsageError(
                f"known accept: {record.id} is a line of {accepted_lines.FILE}; remove that, let a hunt find the "
                "failure, and accept it then"
            )
        say_lines([f"failure {record.id}: {record.title}"], "bold")
        with _trials(known, store, record, minutes) as (trials, spec, note):
            search = NeedsSearch(trials, spec, note)
            search.run()
            if known.is_earlier(record) and not search.has_recurred:
                raise UsageError(
                    f"known accept: {record.id} is of an earlier release; let a hunt retry it first"
                )
            _say_others(known, record, trials, search.results)
            other = split_off(known, record)
            record.state, record.because, record.decided = "accepted", because, _now(spec)
        file = known.commit(record)
        say(f"needs: {record.needs_in_words} ({count(len(search.results), 'run')})")
        further = [anomaly for anomaly in record.anomalies if anomaly != record.key]
        if further and not record.key.startswith("crash: "):
            say_lines([f"covers: {', '.join(further)}"])
        if not search.has_recurred:
            say("it did not recur, so it is taken to need all the faults of its run", "yellow")
        elif trials.is_over:
            say("the time ended the experiments; with more --minutes, it may cover more runs", "yellow")
        say(f"accepted; commit {short_path(file)}", "bold green")
        if other is not None:
            known.save(other)
            assert other.reproducer is not None
            faults = listing(other.reproducer.faults) or "no fault"
            say(
                f"runs without those faults, such as one with {faults}, are now the open failure {other.id}",
                "yellow",
            )
            say(f"next: if that is the same bug, splitbrain known accept {other.id} --because REASON")
    return OK


def _named(known: Known, store: Store, name: str) -> list[Record]:
    """Return the failure with this id, or else those of the run that has it. Raises UsageError."""
    try:
        return [known.named(name)]
    except UsageError as error:
        try:
            directory = store.find(name).absolute()
            made_by = load_spec(directory)[1]
        except UsageError:
            raise UsageError(f"known accept: {error}") from None
    require_variables(directory)
    with in_original_directory(made_by), moving_paths(filled):
        failures = remember_run(known, directory)
    if not failures:
        raise UsageError(f"known accept: the run {name} has no failure")
    return [known.records[one.id] for one in [one for one in failures if not one.is_accepted] or failures]


def verify(store: Store, name: str, minutes: float) -> int:
    known = Known.load(store)
    record = known.named(name)
    say_lines([f"failure {record.id}: {record.title}"], "bold")
    if known.is_earlier(record):
        raise UsageError(
            f"known verify: {record.id} is of an earlier release; let a hunt retry it, or use --drop"
        )
    with _trials(known, store, record, minutes) as (trials, spec, note):
        found = verifying.verify(trials, spec, note)
        decided = _now(spec)
        _say_others(known, record, trials, found.trials)
        if shown := found.having("shown"):
            directory = _stored(known, trials, shown[0])
            say(f"not fixed: it recurred in {len(shown)} of {count(len(found.trials), 'run')}", "bold red")
            say_report(short_path(directory / "report.html"), command_for("replay", directory))
            return INVALID
    if not found.is_gone:
        unclear = found.having("unclear")
        why = "allow more --minutes" if trials.is_over else f"the others could not show it: {unclear[-1].why}"
        say_lines(
            [f"inconclusive: {found.passed} of the {found.needed} runs that it needs passed; {why}"],
            "bold yellow",
        )
        return UNKNOWN
    failed, runs = record.rate
    assert record.reproducer is not None
    record.reproducer.failed, record.reproducer.runs = failed, runs
    record.state, record.because, record.decided = "fixed", "", decided
    before = f", after {failed:,} of {runs:,} before" if runs else ""
    say(f"fixed: it recurred in none of {count(found.passed, 'run')}{before}", "bold green")
    say(f"commit {short_path(known.commit(record))}, and every hunt and gate will begin with its reproducer")
    return OK


def _say_others(known: Known, record: Record, trials: Trials, results: Sequence[Trial]) -> None:
    """Record and name the other failures that the runs had, unless they are accepted."""
    others = {
        failure.id: (failure, trial)
        for trial in results
        for failure in trial.failures
        if not failure.is_accepted and failure.id != record.id and trial.result != "shown"
    }
    for failure, trial in others.values():
        _stored(known, trials, trial)
        say_lines([f"its runs had another failure, {failure.id}: {failure.title}"], "yellow")


def _stored(known: Known, trials: Trials, trial: Trial) -> Path:
    """Give a failed trial its files and its report, record its failures, and return its directory."""
    directory = trial.directory or trials.directory / f"seed-{trial.spec.seed}"
    if trial.directory is None:
        execute(trial.spec, directory, report=False)
    run_report(directory)
    remember_run(known, directory, is_repetition=True)
    return directory


@contextmanager
def _trials(
    known: Known, store: Store, record: Record, minutes: float
) -> Iterator[tuple[Trials, RunSpec, Callable[[str], None]]]:
    """Build the working tree. Yield the trials of a failure, its reproducer, and a function that shows progress."""
    with reproducing(known, record) as spec:
        working_build.rebuild(spec)
        make_plan(
            spec
        )  # A reproducer that no longer fits the project is an error, and says nothing about the failure.
        directory = store.new(f"failure-{record.id}", spec.seed, latest=False)
        with Executor() as executor, status_line("starting") as note:
            yield Trials(known, record, executor, directory, time.monotonic() + 60 * minutes), spec, note
        if not any(directory.iterdir()):
            directory.rmdir()


def _now(spec: RunSpec) -> Seen:
    project = project_commit.tested_by(spec)
    return Seen(utc_now(), project.commit if project else "")
