"""Renders a campaign's results as a Markdown summary for pull requests."""

from __future__ import annotations

import os
import re
from collections.abc import Sequence
from pathlib import Path
from urllib.parse import quote

from harness.campaigns.output.campaign_cards import Described, further_reasons, outcome, with_causes
from harness.campaigns.output.campaign_json import State
from harness.campaigns.output.executions import Execution, executions
from harness.campaigns.output.failure_cards import Card
from harness.campaigns.output.fault_table import Cell, fault_table
from harness.campaigns.results.campaign_limitations import limitations
from harness.campaigns.results.recurrence import overlap_note
from harness.diagnosis.prose import code_spans
from harness.executing.entries.journal_entry import Entry, Figures, figures
from harness.executing.entries.workload_totals import workload_lines
from harness.limitations import full_lines
from harness.storage.store import run_argument, when
from splitbrain_io.english import count
from splitbrain_io.printable import printable

SUMMARY_FILE = "summary.md"
UNDECIDED_MAX = 20
"""The summary lists at most this many runs without a verdict."""
IN_AN_ARTIFACT = (
    "In a downloaded artifact, copy the commands from `report.html`, which knows where its runs are."
)

KIND_HEADINGS = ("group", "system", "workload", "nemesis", "env", "runs", "results", "ok", "effective faults")
UNDECIDED_HEADINGS = ("group", "system", "workload", "seed", "why", "replay")
BASELINE_HEADINGS = ("system", "workload", "env", "verdict", "operations", "ok")
TREND_HEADINGS = ("started", "runs", "results", "failures", "recovery (s)", "convergence (s)")
RESULTS = {"valid": "met", "invalid": "**failed**", "unknown": "**inconclusive**"}
"""A pass criterion begins with one of these."""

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


def summary(state: State, campaign: Path, failures: Sequence[Described]) -> str:
    """Return the Markdown summary of the campaign in a directory, to which its links are relative."""
    conclusion = state.gate.conclusion(state.code)
    word, reason = outcome(state)
    tally = state.tally
    totals = "; ".join(filter(None, (f"{count(tally.runs, 'run')}: {tally}", state.extent)))
    if overlap := overlap_note(state.failures, tally):
        totals += f". {overlap.removesuffix('.')}"
    lines = [
        f"# {escaped(state.name)}: {word.lower()}",
        "",
        f"**{escaped(reason[:1].upper() + reason[1:])}**",
        "",
    ]
    lines += [
        f"Also not met: {escaped(other.text)}\n" for other in further_reasons(state) if other.text != reason
    ]
    lines += [f"{totals}. [Report](report.html)", ""]
    for failure in failures:
        lines += card_lines(failure.card)
    if failures:
        lines += [IN_AN_ARTIFACT, ""]
    if unseen := [f"- {escaped(status.line)}" for status in state.known if not status.is_seen]:
        lines += _section("Known failures that did not occur", [*unseen, ""])
    if undecided := [run for run in state.runs if run.failed or run.standing == "unknown"]:
        table = markdown_table(UNDECIDED_HEADINGS, _undecided_rows(undecided, campaign))
        lines += _section(f"Runs without a verdict ({len(undecided)})", table)
    lines += _fault_table(state, failures)
    criteria = [
        f"- {RESULTS[criterion.verdict]}: {escaped(criterion.text)}" for criterion in conclusion.criteria
    ]
    lines += _section("Pass criteria", [*criteria, ""])
    lines += _section("What was checked", [*map(_list_item, _scope(state)), ""])
    if state.tried is None:
        lines += markdown_table(KIND_HEADINGS, kind_rows(state.runs))
    if state.baseline:
        lines += _section("Without faults", markdown_table(BASELINE_HEADINGS, baseline_rows(state.baseline)))
    if earlier := executions(state, campaign):
        lines += _section("Earlier executions", markdown_table(TREND_HEADINGS, [*map(_trend_row, earlier)]))
    return "\n".join(lines)


def card_lines(card: Card) -> list[str]:
    """Return the section about one failure."""
    facts = [card.state.capitalize(), *([f"`{card.id}`"] if card.id else []), card.count]
    links = [("Smallest run", card.link)] * bool(card.link) + card.further_links
    items = [
        f"Faults that it needs: {escaped(card.needs)}",
        " · ".join(f"[{escaped(label)}]({target})" for label, target in links),
        *(f"{command.label}: {code(command.text)}" for command in card.commands),
    ]
    text = with_code(f"{card.headline} {card.note}")
    paragraphs = [f"### {with_code(card.title)}", " · ".join(facts), *filter(None, [text])]
    return [*(f"{paragraph}\n" for paragraph in paragraphs), *(f"- {item}" for item in items if item), ""]


def _section(heading: str, body: Sequence[str]) -> list[str]:
    return [f"## {heading}", "", *body]


def _fault_table(state: State, failures: Sequence[Described]) -> list[str]:
    """Return the table of systems by faults, if the campaign defines one."""
    table = fault_table(state.runs, state.gate.conclusion(state.code))
    if table is None:
        return []
    table = with_causes(table, failures)
    headings = ["Fault"]
    for column in table.columns:
        heading_lines = [column.system, *column.details]
        headings.append("<br>".join(map(escaped, heading_lines)))
    lines = [_table_line(headings), _table_line(["---"] * len(headings))]
    for label, cells in table.rows.items():
        lines.append(_table_line([escaped(label), *map(_fault_cell, cells)]))
    return _section("Faults", [*lines, ""])


def _fault_cell(cell: Cell | None) -> str:
    if cell is None:
        return "not run"
    result = f"[{cell.result}]({quote(cell.report)})" if cell.report else cell.result
    return "<br>".join([result, *map(escaped, cell.details), cell.basis])


def _scope(state: State) -> list[str]:
    """Say what the runs checked, and what they did not."""
    tried, lag_s = state.tried, state.figures.max_convergence_s
    lines = [*([tried.summary] if tried else []), *workload_lines(state.workloads)]
    if lag_s is not None:
        lines.append(f"Without faults, updates reached every node within {lag_s:.3f} s.")
    lines += full_lines(limitations(state.runs, tried))
    for checker, reason in (state.short.unknowns if state.short else {}).items():
        lines.append(
            f"{count(reason.runs, 'short run')} unknown, such as seed {reason.seed}: {checker}: {reason.why}"
        )
    if tried and tried.unreached:
        lines += ["not tested by any run:", *(f"  {line}" for line in tried.unreached)]
    return lines + ([tried.code.summary] if tried and tried.code else [])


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


def _undecided_rows(runs: Sequence[Entry], campaign: Path) -> list[list[str]]:
    rows = []
    for run in runs[:UNDECIDED_MAX]:
        replay = run.replay if run.failed else f"splitbrain replay {run_argument(campaign / run.folder)}"
        rows.append([run.group, run.system, run.task, str(run.seed), run.why, replay])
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


def _trend_row(execution: Execution) -> list[str]:
    total, tally = execution.figures, execution.tally
    slowest = map(_format_seconds, (total.max_recovery_s, total.max_convergence_s))
    return [when(total.started), f"{tally.runs:,}", tally.brief, execution.failures, *slowest]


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


def with_code(text: str) -> str:
    """Escape a text. Spans in backticks stay code, unless a "|" in one would end a table's cell."""
    parts = []
    for part, is_code in code_spans(" ".join(text.split())):
        if is_code and "|" not in part:
            parts.append(f"`{printable(part)}`")
        elif part == " ":
            parts.append(part)
        else:  # ``escaped`` strips the spaces at its ends.
            parts.append(" " * part.startswith(" ") + escaped(part) + " " * part.endswith(" "))
    return "".join(parts)


def code(text: str) -> str:
    """Return a text as inline code. The fence has more backticks than the text, so the text cannot close it."""
    fence = "`" * (text.count("`") + 1)
    return f"{fence} {printable(' '.join(text.split()))} {fence}"


def relocated(text: str, directory: Path, copy: Path) -> str:
    """Return the summary of the campaign in ``directory``, with links that work from the file ``copy``."""
    try:
        relative = Path(os.path.relpath(directory.resolve(), copy.resolve().parent))
        prefix = quote(os.fsencode(relative.as_posix()))
    except ValueError:  # Windows has no relative path to another drive.
        prefix = directory.resolve().as_uri()
    return _LINK_TARGET_START.sub(f"]({prefix}/", text)
