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
from harness.campaigns.results.journal_entry import Entry, Figures, by_workload, figures
from harness.campaigns.results.recurrence import Recurrence
from harness.campaigns.results.workload_totals import workload_lines
from harness.limitations import WEAKLY
from splitbrain_io.printable import printable

FAILURES_MAX = 20
TREND_MAX = 10

VERDICTS = "results"
KINDS = ("group", "system", "workload", "nemesis", "env", "runs", VERDICTS, "ok", "effective faults")
FAILURES = ("verdict", "group", "system", "workload", "seed", "why", "replay")
BASELINE = ("system", "workload", "env", "verdict", "operations", "ok")
TREND = (
    "started",
    "runs",
    VERDICTS,
    "operations",
    "ok",
    "recovery (s)",
    "convergence (s)",
    "effective faults",
)


_MARKUP = re.compile(r"[\\`*\[\]<|~$&]|(?<![^\W_])_|_(?![^\W_])|:(?=//)|(?<=www)\.|^[#>+=-]", re.IGNORECASE)
"""the characters with which Markdown or GitHub begin markup or a link"""
_LINK_START = re.compile(r"(?<!\\)\]\(")
"""where the target of one of our links begins. In all other text, ``escaped`` has put a backslash before ``]``."""


def escaped(text: str) -> str:
    """Escape text. A word joiner keeps GitHub from linking mentions, issue numbers and mail addresses."""
    escaped = _MARKUP.sub(r"\\\g<0>", printable(" ".join(text.split())))
    return re.sub(r"(?<=[@#])(?=\w)", "&#8288;", escaped.replace("\\<", "&lt;"))


def markdown_table(head: Sequence[str], rows: Sequence[Sequence[str]]) -> list[str]:
    lines = [f"| {' | '.join(head)} |", f"|{'---|' * len(head)}"]
    return [*lines, *(f"| {' | '.join(escaped(c) for c in row)} |" for row in rows), ""]


def _fault_table(entries: Sequence[Entry], conclusion: Conclusion) -> list[str]:
    """Return the table of systems by faults, if there is one. Its links are relative to the campaign's directory."""
    table = fault_table(entries, conclusion)
    if table is None:
        return []

    def linked(cell: Cell | None) -> str:
        if cell is None:
            return "not run"
        result = f"[{cell.result}]({quote(cell.report)})" if cell.report else cell.result
        return "<br>".join([result, *map(escaped, cell.details), cell.basis])

    head = ["<br>".join(map(escaped, (column.system, *column.details))) for column in table.columns]
    rows = [[escaped(label), *map(linked, cells)] for label, cells in table.rows.items()]
    return [f"| {' | '.join(row)} |" for row in (["Fault", *head], ["---"] * (len(head) + 1), *rows)] + [""]


def relocated(text: str, directory: Path, copy: Path) -> str:
    """Return the summary of the campaign in ``directory``, with links that work from the file ``copy``."""
    try:
        prefix = quote(
            os.fsencode(Path(os.path.relpath(directory.resolve(), copy.resolve().parent)).as_posix())
        )
    except ValueError:  # Windows has no relative path to another drive
        prefix = directory.resolve().as_uri()
    return _LINK_START.sub(f"]({prefix}/", text)


def effects_text(total: Figures) -> str:
    """Format the share of faults that had an effect, per family: ``partition 96 % of 120, kill 100 % of 40``."""
    parts = []
    for family, counts in total.bite.items():
        rate = total.bite_rate(family)
        applied = counts.effective + counts.ineffective
        parts.append(
            f"{family} {100 * rate:.0f} % of {applied}" if rate is not None else f"{family}: none injected"
        )
        if counts.unobservable:
            parts[-1] += " (assumed: not observable)"
    return ", ".join(parts)


def kind_rows(entries: Sequence[Entry]) -> list[list[str]]:
    """Return table rows of run totals, grouped by system, workload, faults and environment."""
    kinds: dict[tuple[str, ...], list[Entry]] = {}
    for entry in entries:
        kinds.setdefault(entry.kind, []).append(entry)
    rows = []
    for kind, members in kinds.items():
        part = figures(members)
        rows.append([*kind, str(part.runs), part.counts.brief, f"{part.ok_fraction:.3f}", effects_text(part)])
    return rows


def baseline_rows(baseline: Sequence[Entry]) -> list[list[str]]:
    """Return table rows for the fault-free baseline runs."""
    return [
        [e.system, e.workload, e.env, e.verdict, f"{e.operations:,}", f"{e.ok / max(1, e.operations):.3f}"]
        for e in baseline
    ]


def trend_rows(trend: Sequence[Figures]) -> list[list[str]]:
    """Return a table row for each recent execution of a campaign, oldest first. ``TREND`` has the headings."""
    return [
        [
            t.started,
            str(t.runs),
            t.counts.brief,
            f"{t.operations:,}",
            f"{t.ok_fraction:.3f}",
            "" if t.max_recovery_s is None else f"{t.max_recovery_s:.3f}",
            "" if t.max_convergence_s is None else f"{t.max_convergence_s:.3f}",
            effects_text(t),
        ]
        for t in trend[-TREND_MAX:]
    ]


def _item(line: str) -> str:
    """Format a line of the console's summary as an item of a list. An indented line is nested."""
    return f"{'  ' if line.startswith(' ') else ''}- {escaped(line)}"


def _scope(entries: Sequence[Entry], judgement: Judgement) -> list[str]:
    """Return list items for what the runs checked, and for what they lack."""
    lacking = (one.line for one in judgement.limitations)
    return list(map(_item, (*workload_lines(by_workload(entries)), *lacking)))


def summary(
    name: str,
    entries: Sequence[Entry],
    baseline: Sequence[Entry],
    trend: Sequence[Figures],
    judgement: Judgement,
    known: Sequence[Recurrence] = (),
    overview: Sequence[str] = (),
) -> str:
    """Return the Markdown summary of a campaign. A hunt's ``overview`` also counts the runs that have no entry."""
    total = figures(entries)
    conclusion = judgement.conclusion
    lines = [f"# {escaped(name)}: {conclusion.word}{WEAKLY if judgement.is_weak else ''}", ""]
    if not judgement.passed:
        lines += [f"Not met: {escaped(conclusion.reason)}", ""]
    totals = [
        f"{total.verdicts}; {total.operations:,} operations, of which {100 * total.ok_fraction:.1f} % succeeded.",
    ]
    if overview:
        totals = list(map(_item, overview))
    lines += [
        *_fault_table(entries, conclusion),
        *totals,
        *(
            [
                *([""] if overview else []),
                f"Without faults, updates reached every node within {total.max_convergence_s:.3f} s.",
            ]
            if total.max_convergence_s is not None
            else []
        ),
        "",
        *(["## Pass criteria", ""] if overview else []),
        *(f"- {escaped(line)}" for line in judgement.lines),
        *([] if overview else _scope(entries, judgement)),
        "",
    ]
    if known:
        lines += ["## Failures", "", *(f"- {escaped(one.line)}" for one in known), ""]
    if overview:
        lines += [
            "## Long runs",
            "",
            "The tables below cover all long runs and the first few short runs that failed.",
            "",
        ]
    lines += markdown_table(KINDS, kind_rows(entries))
    bad = [e for e in entries if e.failed or (e.expect == "valid" and e.verdict != "valid")]
    if bad:
        lines += [f"## Runs to investigate ({len(bad)})", ""]
        shown = [
            [
                e.verdict,
                e.group,
                e.system,
                e.task,
                str(e.seed),
                "; ".join(filter(None, (e.why, e.also))),
                e.replay,
            ]
            for e in bad[:FAILURES_MAX]
        ]
        lines += markdown_table(FAILURES, shown)
    if baseline:
        lines += ["## Without faults", "", *markdown_table(BASELINE, baseline_rows(baseline))]
    if trend:
        lines += ["## Trend", "", *markdown_table(TREND, trend_rows(trend))]
    return "\n".join(lines)
