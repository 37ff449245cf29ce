"""Render the HTML report of one run or history."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

import msgspec

from checkers import exemptions, scope
from harness.diagnosis import prose, references, run_limitations, verdict_summary
from harness.diagnosis.case import Case
from harness.diagnosis.findings import Findings, findings, of_smallest
from harness.diagnosis.headline import headline
from harness.diagnosis.identity import NAMING, Identity
from harness.report import assets
from harness.report.diagram import diagram
from harness.report.tested import Tested
from harness.report.views import view
from harness.storage.redaction import Redactor

# Bytes of encoded history per report. This leaves room for HTML, CSS and scripts within the file size limit.
_DATA_BUDGET = 3_600_000
_SCRIPTS = (
    "decode.js",
    "words.js",
    "elements.js",
    "viewport.js",
    "drawing.js",
    "tracks.js",
    "charts.js",
    "track_layout.js",
    "timeline.js",
    "tabs.js",
    "details.js",
    "row_window.js",
    "operation_search.js",
    "operations_table.js",
    "log_table.js",
    "address.js",
    "commands.js",
    "served.js",
)
_STEP_SCRIPTS = ("step_model.js", "step_diagram.js", "step_states.js", "step_panel.js", "step_controls.js")


class About(msgspec.Struct, kw_only=True):
    """What a page displays besides the case itself.

    ``rows`` maps each process to its row in the timeline. ``commands`` lists (description, shell command) pairs that
    reproduce the run. ``notes`` are warnings about missing or truncated files.
    """

    title: str
    place: str
    """the name of the run or history, and when it was made"""
    rows: Mapping[str, int]
    commands: list[tuple[str, str]]
    facts: list[tuple[str, str]]
    notes: list[str] = []
    failures: list[Identity] = []
    parents: list[tuple[str, str]] = []
    """the name and the URL of the reports that this run belongs to: its campaign, and the run it was shrunk from"""
    gate: tuple[str, str] | None = None
    """for a run of a gate: the change that the gate tested, and the URL of its report"""
    replay_command: str = ""
    """the command that replays the run, if it is simulated"""
    smallest_directory: str = ""
    """the relative URL of the shrunk run's directory"""
    smallest_command: str = ""
    """the command that replays the shrunk run"""
    origin: str = ""
    directories: Mapping[str, str] = {}
    """the words by which commands name a run, and the URL of its directory (commands.py)"""
    smallest_rows: Mapping[str, int] = {}
    checker_options: Mapping[str, Any] = {}
    tested: Tested | None = None
    redactor: Redactor | None = None
    """for the logs of a run"""


def _stand_ins(case: Case, found: Findings) -> list[str]:
    """Say what the numbers in the worst anomaly's operations stand for."""
    if case.stand_ins is None or not found.incidents:
        return []
    return case.stand_ins.legend(
        op for one in found.incidents[0].operations for op in (one.invoke, one.complete) if op
    )


def draw(case: Case, about: About) -> str:
    """Return the report as HTML."""
    notes = list(about.notes)
    found = findings(case, notes)
    smallest = of_smallest(case)
    summarized = smallest or (case, found)
    runs = [("minimized", *smallest, about.smallest_rows)] if smallest else []
    runs.append(("original", case, found, about.rows))
    summary = headline(*summarized)
    is_named_unlike = summary and any(
        failure.is_named_unlike(f"{summary.heading} {summary.title}") for failure in about.failures[:1]
    )
    times = [event.time for event in summary.events] if summary else []
    budget = _DATA_BUDGET // len(runs)
    views = [
        view(*run, budget, about.checker_options, about.redactor, times if run is runs[0] else ())
        for run in runs
    ]
    commands = {"minimized": about.smallest_command, "original": about.replay_command}
    diagrams = [diagram(name, one, its, commands[name]) for name, one, its, _ in runs]
    lacks = run_limitations.of_faults(case, found.faults) if case.verdict == "valid" else []
    has_steps = any(one.data for one in diagrams)
    return assets.render(
        "report.html.j2",
        (*_SCRIPTS, *(_STEP_SCRIPTS if has_steps else ()), "controls.js"),
        ("viewer.css", "panels.css", *(("steps.css",) if has_steps else ())),
        case=case,
        about=about,
        views=views,
        diagrams=diagrams,
        prose=prose,
        headline=summary,
        naming=NAMING if is_named_unlike else "",
        listed=references.listed,
        stand_ins=_stand_ins(*summarized),
        smallest=case.smallest if smallest else None,
        heading=verdict_summary.heading(case),
        sentence=verdict_summary.sentence(case, found.faults),
        notes=[
            *notes,
            *(prose.sentence(one.line) for one in (*run_limitations.of_logs(case), *lacks)),
            *map(prose.sentence, exemptions.summary(case.results) if case.verdict == "valid" else ()),
        ],
        held=scope.held(case.results) if case.verdict == "valid" else {},
        tolerated=[
            (one, scope.declaration(one, is_run=case.is_run))
            for result in summarized[0].results
            for one in result.tolerated
        ],
        unchecked=scope.unchecked(case.results),
        faults=found.faults,
        logs=views[0].logs,
    )
