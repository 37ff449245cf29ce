"""Renders a campaign's results as a Markdown summary for pull requests."""

from __future__ import annotations

import os
import re
from collections.abc import Sequence
from pathlib import Path
from urllib.parse import quote

from harness.campaigns.criteria.conclusion import Conclusion
from harness.campaigns.criteria.pass_criteria import Judgement
from harness.campaigns.output.fault_table import Cell, fault_table
from harness.campaigns.results.recurrence import Recurrence
from harness.executing.entries.journal_entry import Entry, Figures, by_workload, figures
from harness.executing.entries.workload_totals import workload_lines
from splitbrain_io.printable import printable

FAILURES_MAX = 20
"""The summary lists at most this many runs to investigate."""
TREND_MAX = 10
"""The summary lists at most this many recent executions of the campaign."""

KIND_HEADINGS = ("group", "system", "workload", "nemesis", "env", "runs", "results", "ok", "effective faults")
FAILURE_HEADINGS = ("verdict", "group", "system", "workload", "seed", "why", "replay")
BASELINE_HEADINGS = ("system", "workload", "env", "verdict", "operations", "ok")
TREND_HEADINGS = (
    "started",
    "runs",
    "results",
    "operations",
    "ok",
    "recovery (s)",
    "convergence (s)",
    "effective faults",
)

_MARKUP = re.compile(
    r"""
      [\\`*\[\]<|~$&]              # a character that can begin markup anywhere
    | (?<![^\W_])_ | _(?![^\W_])   # an underscore, unless it is between two letters or digits
    | :(?=//) | (?<=www)\.         # the character by which GitHub recognizes a URL
    | ^[#>+=-]                     # the first character of a heading, a quotation or a list
    """,
    re.IGNORECASE | re.VERBOSE,
)
"""This matches the characters with which Markdown or GitHub begin markup or a link."""
_AFTER_MENTION_MARK = re.compile(r"(?<=[@#])(?=\w)")
"""This matches the position after the ``@`` or ``#`` of a mention, a mail address or an issue number."""
_WORD_JOINER = "&#8288;"
"""This invisible character keeps GitHub from turning a mention into a link."""
_LINK_TARGET_START = re.compile(r"(?<!\\)\]\(")
"""This matches the ``](`` of our own links only, because ``escaped`` puts a backslash before any other ``]``."""


def summary(
    name: str,
    entries: Sequence[Entry],
    baseline: Sequence[Entry],
    trend: Sequence[Figures],
    judgement: Judgement,
    known: Sequence[Recurrence] = (),
    overview: Sequence[str] = (),
) -> str:
    """Return the Markdown summary of a campaign.

    Only a hunt passes an ``overview``. Its lines replace the totals of ``entries``, which lack most short runs.
    """
    is_hunt = bool(overview)
    lines = _title(name, judgement)
    lines += _fault_table(entries, judgement.conclusion)
    lines += _totals(figures(entries), overview)
    criteria = [f"- {escaped(line)}" for line in judgement.lines]
    if is_hunt:
        lines += _section("Pass criteria", [*criteria, ""])
    else:
        lines += [*criteria, *_scope(entries, judgement), ""]
    if known:
        failures = [f"- {escaped(failure.line)}" for failure in known]
        lines += _section("Failures", [*failures, ""])
    if is_hunt:
        note = "The tables below cover all long runs and the first few short runs that failed."
        lines += _section("Long runs", [note, ""])
    lines += markdown_table(KIND_HEADINGS, kind_rows(entries))
    unexpected = [entry for entry in entries if _needs_investigation(entry)]
    if unexpected:
        table = markdown_table(FAILURE_HEADINGS, _failure_rows(unexpected))
        lines += _section(f"Runs to investigate ({len(unexpected)})", table)
    if baseline:
        lines += _section("Without faults", markdown_table(BASELINE_HEADINGS, baseline_rows(baseline)))
    if trend:
        lines += _section("Trend", markdown_table(TREND_HEADINGS, trend_rows(trend)))
    return "\n".join(lines)


def _section(heading: str, body: Sequence[str]) -> list[str]:
    return [f"## {heading}", "", *body]


def _title(name: str, judgement: Judgement) -> list[str]:
    conclusion = judgement.conclusion
    lines = [f"# {escaped(name)}: {conclusion.word}", ""]
    if not judgement.passed:
        lines += [f"Not met: {escaped(conclusion.reason)}", ""]
    return lines


def _fault_table(entries: Sequence[Entry], conclusion: Conclusion) -> list[str]:
    """Return the table of systems by faults, if there is one. Its links are relative to the campaign's directory."""
    table = fault_table(entries, conclusion)
    if table is None:
        return []
    headings = ["Fault"]
    for column in table.columns:
        heading_lines = [column.system, *column.details]
        headings.append("<br>".join(map(escaped, heading_lines)))
    lines = [_table_line(headings), _table_line(["---"] * len(headings))]
    for label, cells in table.rows.items():
        lines.append(_table_line([escaped(label), *map(_fault_cell, cells)]))
    return [*lines, ""]


def _fault_cell(cell: Cell | None) -> str:
    if cell is None:
        return "not run"
    result = f"[{cell.result}]({quote(cell.report)})" if cell.report else cell.result
    return "<br>".join([result, *map(escaped, cell.details), cell.basis])


def _totals(total: Figures, overview: Sequence[str]) -> list[str]:
    if overview:
        lines = [_list_item(line) for line in overview]
    else:
        ok_percent = 100 * total.ok_fraction
        lines = [f"{total.verdicts}; {total.operations:,} operations, of which {ok_percent:.1f} % succeeded."]
    if total.max_convergence_s is not None:
        if overview:
            lines.append("")  # An empty line ends the list.
        lines.append(f"Without faults, updates reached every node within {total.max_convergence_s:.3f} s.")
    return [*lines, ""]


def _scope(entries: Sequence[Entry], judgement: Judgement) -> list[str]:
    """Return list items for what the runs checked, and for what they did not."""
    checked = workload_lines(by_workload(entries))
    limitations = [limitation.line for limitation in judgement.limitations]
    return [_list_item(line) for line in (*checked, *limitations)]


def _list_item(line: str) -> str:
    """Format a line of the console's summary as an item of a list. An indented line is nested."""
    indent = "  " if line.startswith(" ") else ""
    return f"{indent}- {escaped(line)}"


def kind_rows(entries: Sequence[Entry]) -> list[list[str]]:
    """Return table rows of run totals, grouped by system, workload, faults and environment."""
    runs_by_kind: dict[tuple[str, ...], list[Entry]] = {}
    for entry in entries:
        runs_by_kind.setdefault(entry.kind, []).append(entry)
    rows = []
    for kind, runs in runs_by_kind.items():
        total = figures(runs)
        rows.append(
            [*kind, str(total.runs), total.counts.brief, f"{total.ok_fraction:.3f}", effects_text(total)]
        )
    return rows


def _needs_investigation(entry: Entry) -> bool:
    is_unexpected = entry.expect == "valid" and entry.verdict != "valid"
    has_internal_error = entry.failed
    return is_unexpected or has_internal_error


def _failure_rows(entries: Sequence[Entry]) -> list[list[str]]:
    rows = []
    for entry in entries[:FAILURES_MAX]:
        why = "; ".join(text for text in (entry.why, entry.also) if text)
        workload_with_settings = entry.task
        seed = str(entry.seed)
        rows.append(
            [entry.verdict, entry.group, entry.system, workload_with_settings, seed, why, entry.replay]
        )
    return rows


def baseline_rows(baseline: Sequence[Entry]) -> list[list[str]]:
    """Return table rows for the fault-free baseline runs."""
    rows = []
    for run in baseline:
        ok_fraction = run.ok / max(1, run.operations)
        rows.append(
            [run.system, run.workload, run.env, run.verdict, f"{run.operations:,}", f"{ok_fraction:.3f}"]
        )
    return rows


def trend_rows(trend: Sequence[Figures]) -> list[list[str]]:
    """Return a table row for each recent execution of a campaign, oldest first."""
    return [
        [
            execution.started,
            str(execution.runs),
            execution.counts.brief,
            f"{execution.operations:,}",
            f"{execution.ok_fraction:.3f}",
            _format_seconds(execution.max_recovery_s),
            _format_seconds(execution.max_convergence_s),
            effects_text(execution),
        ]
        for execution in trend[-TREND_MAX:]
    ]


def _format_seconds(seconds: float | None) -> str:
    return "" if seconds is None else f"{seconds:.3f}"


def effects_text(total: Figures) -> str:
    """Format the share of each type's faults that had an effect: ``partition 96 % of 120, kill 100 % of 40``."""
    parts = []
    for fault_type, effects in total.fault_effects.items():
        fraction = total.effective_fraction(fault_type)
        if fraction is None:
            part = f"{fault_type}: none injected"
        else:
            part = f"{fault_type} {100 * fraction:.0f} % of {effects.injected}"
        if effects.unobservable:
            part += " (assumed: not observable)"
        parts.append(part)
    return ", ".join(parts)


def markdown_table(headings: Sequence[str], rows: Sequence[Sequence[str]]) -> list[str]:
    """Return the lines of a table whose cells are plain text, followed by an empty line."""
    rule = "|" + "---|" * len(headings)
    body = [_table_line([escaped(cell) for cell in row]) for row in rows]
    return [_table_line(headings), rule, *body, ""]


def _table_line(cells: Sequence[str]) -> str:
    return f"| {' | '.join(cells)} |"


def escaped(text: str) -> str:
    """Return ``text`` as one line of Markdown in which GitHub finds neither markup nor links."""
    line = printable(" ".join(text.split()))
    line = _MARKUP.sub(lambda markup: "\\" + markup.group(), line)
    # Some Markdown renderers begin an HTML tag at "<" even after a backslash, so it becomes an entity instead.
    line = line.replace("\\<", "&lt;")
    return _AFTER_MENTION_MARK.sub(_WORD_JOINER, line)


def relocated(text: str, directory: Path, copy: Path) -> str:
    """Return the summary of the campaign in ``directory``, with links that work from the file ``copy``."""
    try:
        relative = Path(os.path.relpath(directory.resolve(), copy.resolve().parent))
        prefix = quote(os.fsencode(relative.as_posix()))
    except ValueError:  # Windows has no relative path to another drive.
        prefix = directory.resolve().as_uri()
    return _LINK_TARGET_START.sub(f"]({prefix}/", text)
