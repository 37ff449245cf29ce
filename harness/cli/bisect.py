"""``splitbrain bisect``: names the commit that brought a failure."""

from __future__ import annotations

import time
from collections.abc import Iterable, Mapping
from contextlib import suppress
from pathlib import Path
from typing import Annotated

import typer

from harness.bisecting.commit_runs import CommitRuns, search_for
from harness.bisecting.git_history import read_history, read_subjects
from harness.bisecting.search import Search
from harness.campaigns.output.time_left import left_text
from harness.cli.common import DEFAULT_STORE, StoreOption, open_store, say
from harness.errors import VERDICT_CODES, UsageError
from harness.executing.executor import Executor
from harness.failures import bisection_wording as wording
from harness.failures.known import Known
from harness.failures.record import Record
from harness.failures.repeating import Trials, reproducing
from harness.planning.versions import label, repository_of
from harness.storage.bisection import Bisection, Counts
from harness.storage.store import Store, short_path
from splitbrain_io.english import count
from splitbrain_io.progress import say_progress, status_line

MINUTES = 60.0


def register(app: typer.Typer) -> None:
    app.command("bisect")(bisect)


def bisect(
    failure: Annotated[str, typer.Argument(help="Id of a failure; see: splitbrain known.", metavar="ID")],
    good: Annotated[str, typer.Option(help="A commit that lacks the failure.", metavar="REF")],
    bad: Annotated[
        str | None,
        typer.Option(
            help="A commit that has it (default: where it was last seen, else HEAD).", metavar="REF"
        ),
    ] = None,
    minutes: Annotated[float, typer.Option(min=0.01, max=10_000, help="Time limit.", metavar="N")] = MINUTES,
    clusters: Annotated[
        int | None,
        typer.Option(
            min=1, max=64, help="Number of real clusters at once (default: as many as fit).", metavar="N"
        ),
    ] = None,
    store: StoreOption = Path(DEFAULT_STORE),
) -> int:
    """Search for a failure's commit, and save the result in its record. Return 2 if no commit is named."""
    until, where = time.monotonic() + minutes * 60, open_store(store.absolute())
    known = Known.load(where)
    record = known.named(failure)
    with reproducing(known, record) as spec, Executor(clusters=clusters) as executor:
        repository = repository_of(Path.cwd())
        history = read_history(repository, good, bad, record.last.commit if record.last else None)
        subjects = read_subjects(repository, history)
        say(f"{record.id}: {record.title}")
        say(
            f"searching {count(len(history.parents), 'commit')} in {label(history.good)}..{label(history.bad)}"
        )
        search = search_for(record, spec, history)
        directory = where.new(f"failure-{record.id}", spec.seed, latest=False)
        try:
            _search(
                search, CommitRuns(Trials(known, record, executor, directory, until), spec), subjects, until
            )
        except KeyboardInterrupt:
            _conclude(search, subjects, record, where)
            raise
        finally:
            with suppress(OSError):  # It stays if real runs have files in it.
                directory.rmdir()
    code = _conclude(search, subjects, record, where)
    if directory.is_dir():
        say(f"runs: {short_path(directory)}")
    return code


def _search(search: Search, runs: CommitRuns, subjects: Mapping[str, str], until: float) -> None:
    """Take the search's steps until it ends or time is up. Raises UsageError if the bad commit does not build."""
    with status_line("bisecting") as show:
        while time.monotonic() < until and (step := search.next_step()):
            commit, name = step.commit, label(step.commit)
            if commit not in search.counts:
                say_progress(
                    f"{count(search.commits_left(), 'commit')} left; trying {name} {subjects[commit]}"
                )
                try:
                    runs.build(commit)
                except UsageError as error:
                    if commit == search.history.bad:
                        raise UsageError(f"bisect: cannot test the bad commit {name}: {error}") from error
                    search.skip(commit, str(error))
                    say_progress(f"{name} is skipped: {error}")
                    continue
                search.add(commit, Counts())
            search.add(commit, runs.run(commit, search.counts[commit].runs, step.runs))
            show(
                f"at {name}, {wording.counted(search.counts[commit])}; {left_text(until - time.monotonic())}"
            )


def _conclude(search: Search, subjects: Mapping[str, str], record: Record, store: Store) -> int:
    result = search.result(subjects)
    _save(store, record, result, search.counts.values())
    is_found = result.outcome == "found"
    say(wording.headline(result), "bold" if is_found else "bold yellow")
    for line in wording.evidence(result):
        say(line)
    if advice := wording.advice(result, record.id):
        say(advice)
    return 0 if is_found else VERDICT_CODES["unknown"]


def _save(store: Store, searched: Record, result: Bisection, counts: Iterable[Counts]) -> None:
    """Save the result, and the rate at the commits that have the failure, on which ``known verify`` relies."""
    known = Known.load(store)  # A hunt may have changed the record meanwhile.
    record = known.records.get(searched.id, searched)
    record.bisection = result
    if (reproducer := record.reproducer) and reproducer == searched.reproducer:
        for at_commit in counts:
            if at_commit.failed:
                reproducer.failed += at_commit.failed
                reproducer.runs += at_commit.runs - at_commit.unknown
    known.save(record)
