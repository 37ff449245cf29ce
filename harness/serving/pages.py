"""Renders the store's pages, for ``splitbrain serve`` and as the static files of an artifact.

All links are relative. Static pages are in the store's own directory, and the server has the store under ``store/``.
"""

from __future__ import annotations

import math
import shlex
from collections import Counter
from collections.abc import Iterable, Iterator
from contextlib import closing
from datetime import datetime
from pathlib import Path
from typing import Any
from urllib.parse import urlencode

import msgspec

from harness.campaigns.output.failure_cards import UNKNOWN_NEEDS, Card, FailureEvidence, evidence
from harness.campaigns.results.recurrence import STATE_WORDS
from harness.diagnosis.identity import NAMING
from harness.errors import UsageError
from harness.executing.entries.verdict_counts import LABELS
from harness.failures import accepted_lines, bisection_wording
from harness.failures.record import Record, Sample
from harness.failures.stored_records import KNOWN_DIRECTORY
from harness.failures.systems import project_root
from harness.report import assets
from harness.report.commands import Command
from harness.running.replay import recorded_failures
from harness.serving import failures
from harness.serving.catalogue import Catalogue, View
from harness.serving.directories import files_in, quoted, readable
from harness.serving.executions import RUNNING, Execution
from harness.serving.failures import Failure
from harness.serving.files import PAGE, inside, is_ours
from harness.serving.rows import Row, of_folder
from harness.serving.search import VERDICTS, Found, Query, search
from harness.storage.gate_origin import GATES
from harness.storage.marker import PAGES
from harness.storage.run_ids import id_in_store
from harness.storage.store import RUN_FILE, run_argument, utc_now
from splitbrain_io.english import count

FAILURES, EXECUTIONS, SINGLE_RUNS = PAGES
ALL_RUNS = "runs.html"
ROWS = 50
"""runs on a page"""
RUNS_OF_FAILURE = 8
COMPARABLE = 200
TONES = {"passed": "valid", "failed": "invalid", RUNNING: "running", "stopped": "missed"}
"""the classes of results; all others look like the verdict unknown"""
TIMES = (("", "any time"), ("1", "last day"), ("7", "last 7 days"), ("30", "last 30 days"))


class Site:
    """The pages about the store in ``root``. Those that are not ``is_served`` link only to files."""

    def __init__(self, root: Path, view: View, *, is_served: bool = True) -> None:
        self.root = root
        self.view = view
        self.is_served = is_served
        self.failures = {
            failure.record.id: failure for failure in failures.failures_of(view.records.values())
        }
        self.single_runs = [row for row in view.runs if not row.campaign]
        self.total = sum(row.count for row in view.runs)
        self.executions = {execution.directory: execution for execution in view.executions}
        self.top = "./"
        """the URL of the first page's directory, from the page that is being rendered"""

    def _render(self, name: str, title: str, tab: str, depth: int = 0, /, **values: Any) -> str:
        self.top = "../" * depth or "./"
        return assets.render(
            f"store_{name}.html.j2",
            ("commands.js", "store.js") if self.is_served else ("commands.js",),
            site=self,
            title=title,
            tab=tab,
            project=project_root().name,
            words=failures,
            count=count,
            labels=LABELS,
            tones=TONES,
            naming=NAMING,
            **values,
        )

    # The pages

    def failures_page(self) -> str:
        listed = list(self.failures.values())
        running = [execution for execution in self.view.executions if execution.result == RUNNING]
        latest = [one for one in self.view.executions if one.result != RUNNING and one.kind != "gate"][:1]
        return self._render("failures", "Failures", FAILURES, listed=listed, latest=[*running, *latest])

    def failure_page(self, failure: Failure) -> str:
        record = failure.record
        rows = [row for row in self.view.runs if row.shows(record)]
        self.top = "../"
        return self._render(
            "failure",
            f"{record.id} {record.title}",
            FAILURES,
            1,
            failure=failure,
            shown=self._card(failure),
            rows=rows[:RUNS_OF_FAILURE],
            stored=len(rows),
            bisection=bisection_wording,
        )

    def executions_page(self) -> str:
        comparable = [one for one in self.view.executions if _is_comparable(one)] if self.is_served else []
        previous: dict[str, str] = {}
        older: dict[str, Execution] = {}
        for execution in reversed(comparable):
            if execution.name in older and _setups(execution) & _setups(older[execution.name]):
                previous[execution.directory] = older[execution.name].directory
            older[execution.name] = execution
        return self._render(
            "executions",
            "Hunts and gates",
            EXECUTIONS,
            kinds=Counter(execution.kind for execution in self.view.executions),
            previous=previous,
            comparable=comparable[:COMPARABLE],
        )

    def single_runs_page(self, first: int = 0) -> str:
        rows, size = self.single_runs, ROWS if self.is_served else len(self.single_runs)
        status = f"{count(len(rows), 'run')} of `splitbrain test`, newest first." if rows else "No runs yet."
        values = _one_page(rows, first, size, SINGLE_RUNS, {})
        return self._render("runs", "Single runs", SINGLE_RUNS, query=None, status=status, **values)

    def all_runs_page(self, query: Query, first: int = 0) -> str:
        found = search(self.root, self.view, query)
        parameters = {name: value for name, value in msgspec.to_builtins(query).items() if value}
        return self._render(
            "runs",
            "All runs",
            ALL_RUNS,
            query=query,
            choices=_choices(self.view, query),
            status=_matches(self.total, found),
            **_one_page(found.runs, first, ROWS, ALL_RUNS, parameters),
        )

    def directory_page(self, path: Path) -> str:
        """List the files of a directory. For a run's, include the verdict."""
        parts = path.relative_to(self.root.resolve()).parts
        name = "/".join(parts)
        is_run = is_ours(self.root, path) and (path / RUN_FILE).is_file()
        return self._render(
            "directory",
            readable(name),
            "",
            len(parts) + 1,
            above=[(readable(part), "../" * (len(parts) - n) or "./") for n, part in enumerate(parts, 1)],
            name=name,
            row=of_folder(path, name, "") if is_run else None,
            replay=Command("Replay", readable(f"splitbrain replay {run_argument(path)}")),
            files=files_in(path),
        )

    def message_page(self, title: str, text: str, depth: int) -> str:
        return self._render("message", title, "", depth, text=text)

    # What the templates ask

    def link(self, directory: str, file: str = PAGE) -> str:
        """Return the URL of a file in the store, or "" if it is gone. Only the server can show a directory."""
        path = inside(self.root, f"{directory}/{file}") if directory else None
        if path is None or not (file or self.is_served):
            return ""
        return f"{self.top}{'store/' * self.is_served}{quoted(directory)}/{file}"

    def zip_link(self, directory: str) -> str:
        return f"{self.top}zip/{quoted(directory)}.zip"

    def failure_link(self, failure: str) -> str:
        return f"{self.top}{page_of(failure)}" if failure in self.failures else ""

    def runs_link(self, **query: str) -> str:
        return f"{self.top}{ALL_RUNS}?{urlencode(query, errors='replace')}" if self.is_served else ""

    def kind_of(self, sample: Sample) -> str:
        """Name the command that took a sample. CI may not have kept its directory."""
        if sample.source in self.executions:
            return self.executions[sample.source].kind
        name = sample.source.partition("/")[0]
        if name == GATES:
            return "gate"
        if name.startswith("hunt-"):
            return "hunt"
        return {0: "repetition", 1: "test"}.get(sample.runs, "campaign")

    def commit_of(self, execution: Execution) -> str:
        project = execution.header and execution.header.project
        return f"{project.commit[: failures.COMMIT_DIGITS]}{'+' * project.has_changes}" if project else ""

    def state_in(self, status: str) -> str:
        """Name the state that a failure had in a hunt."""
        return {str(state): word for state, word in STATE_WORDS.items()}[status]

    def progress(self, execution: Execution) -> tuple[float | None, str]:
        """Return the fraction of a running execution that is done, if that is known, and its description."""
        header, runs = execution.header, execution.tally.runs if execution.tally else 0
        if header and header.planned:
            return runs / header.planned, f"{runs:,} of {count(header.planned, 'run')}"
        if not (header and header.seconds):
            return None, "no time limit" if header else "testing the change"
        elapsed_s = (
            datetime.fromisoformat(utc_now()) - datetime.fromisoformat(header.started)
        ).total_seconds()
        left = count(max(1, math.ceil((header.seconds - elapsed_s) / 60)), "minute")
        return min(1.0, elapsed_s / header.seconds), f"up to {left} left"

    def _card(self, failure: Failure) -> Card:
        record = failure.record
        found = self._evidence(record)
        smallest = found.smallest.relative_to(self.root).as_posix() if found else ""
        needs = UNKNOWN_NEEDS if record.needs is None else record.needs_in_words
        return Card(
            id=record.id,
            title=record.title,
            state=failure.state,
            tone=failure.tone,
            count=f"in {failure.runs}" if failure.runs else "",
            headline=found.headline if found else "",
            is_named_unlike=bool(found and found.is_named_unlike),
            needs=found.needs if found else needs,
            note=failure.note,
            link=self.link(smallest),
            commands=list(self._commands(failure, smallest)),
        )

    def _evidence(self, record: Record) -> FailureEvidence | None:
        """Describe the newest run of a failure that still has its files."""
        for seen in (record.last, *reversed(record.trend), record.first):
            if seen is None or not seen.run or inside(self.root, f"{seen.run}/{RUN_FILE}") is None:
                continue
            try:
                shown = recorded_failures(self.root / seen.run)
            except UsageError, OSError:
                continue
            if failure := next((one for one in shown if one.includes(record.key)), None):
                return evidence(self.root / seen.run, failure, record)
        return None

    def _commands(self, failure: Failure, smallest: str) -> Iterator[Command]:
        """Static pages assume that the artifact is unpacked in a clone, where it is the default store."""
        record = failure.record
        name = run_argument(self.root / smallest) if self.is_served else ""
        store = "".join(name.partition(" --store ")[1:])
        if smallest:
            yield Command("Replay", f"splitbrain replay {id_in_store(smallest)}{store}")
        if accepted_lines.is_line(record) or failure.state == "fixed":
            return
        failure_id = shlex.quote(record.id)
        if record.bisection is None or failure.is_bisection_outdated:
            good = (
                record.decided.commit[: failures.COMMIT_DIGITS] if failure.returned and record.decided else ""
            )
            yield Command("Bisect", f"splitbrain bisect {failure_id} --good {good or 'COMMIT'}{store}")
        yield Command("Verify a fix", f"splitbrain known verify {failure_id}{store}")
        if failure.state != "accepted":
            yield Command("Accept", f"splitbrain known accept {failure_id} --because REASON{store}")


def page_of(failure: str) -> str:
    return f"{KNOWN_DIRECTORY}/{quoted(failure)}.html"


def static_pages(root: Path) -> Iterator[tuple[str, str]]:
    """Yield the pages of a store that need no server, each after its path in the store."""
    with closing(Catalogue(root)) as catalogue:
        site = Site(root, catalogue.view(None), is_served=False)
    yield FAILURES, site.failures_page()
    yield EXECUTIONS, site.executions_page()
    yield SINGLE_RUNS, site.single_runs_page()
    for name, failure in site.failures.items():
        yield page_of(name), site.failure_page(failure)


def _is_comparable(execution: Execution) -> bool:
    """``compare`` needs the files of runs. A hunt chooses other runs each time, and compares by its failures."""
    return execution.kind == "campaign" and bool(execution.runs) and not execution.is_pruned


def _setups(execution: Execution) -> set[tuple[object, ...]]:
    return {(row.system, row.workload, row.nemesis, row.env) for row in execution.runs}


def _one_page(rows: list[Row], first: int, size: int, page: str, query: dict[str, Any]) -> dict[str, Any]:
    def link(start: int) -> str:
        return f"{page}?{urlencode({**query, 'from': max(0, start)})}"

    return {
        "rows": rows[first : first + size],
        "newer": link(first - size) if first else "",
        "older": link(first + size) if len(rows) > first + size else "",
    }


def _matches(total: int, result: Found) -> str:
    found = sum(row.count for row in result.runs)
    if not (total or found):
        return "No runs yet."
    first_day, last_day = result.span
    days = f" from {first_day}" + (f" to {last_day}" if last_day != first_day else "") if first_day else ""
    if not found:
        return f"No match among {count(total, 'run')}{days and f'; searched the runs{days}'}."
    closest = "" if result.all_words else "No run matches all of these words; showing the closest matches. "
    return f"{closest}{found:,} of {count(max(total, found), 'run')}{days and f',{days}'}, newest first."


def _choices(view: View, query: Query) -> list[tuple[str, str, list[tuple[str, str]], str]]:
    """Return the drop-down fields of the search form as (name, label, [(value, text)], selected value)."""
    systems = {row.system for row in view.runs} | {query.system}
    faults = {name.partition(":")[0] for row in view.runs for name in row.nemesis} | {query.fault}

    def options(names: Iterable[str]) -> list[tuple[str, str]]:
        return [("", "any"), *((name, name) for name in names if name)]

    return [
        ("verdict", "Verdict", options(VERDICTS), query.verdict),
        ("system", "System", options(sorted(systems)), query.system),
        ("fault", "Fault", options(sorted(faults)), query.fault),
        ("days", "Time", list(TIMES), str(query.days or "")),
    ]
