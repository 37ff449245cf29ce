"""Makes the lines that a gate prints in the terminal when it ends.

Each line begins with our own text, so that a CI server cannot mistake a system's output for a command.

A *point* is one thing that the reviewer must know, such as a finding or a limitation.
"""

from __future__ import annotations

import math
from collections.abc import Iterable, Iterator, Sequence
from pathlib import Path
from textwrap import shorten
from typing import NamedTuple

from harness.gating.output import summary
from harness.gating.output.summary import Point, single_line
from harness.gating.results.decision import Decision, Section

COLUMNS = 100
"""The terminal is assumed to be this wide. A longer line wraps, and counts as several."""
LINES_MAX = 13
"""The summary leaves out further points that would make it longer than this, except those that are always shown."""
SOURCE_LINES_MAX = 4
"""The code that a failure is blamed on is cut to this many lines."""
LABEL_WIDTH = 11
"""The label of each result is padded to this width."""
ELLIPSIS = "..."
INDENT = " " * len("next: ")
"""A line with this indentation continues the line above it."""
STYLES = {"passed": "green", "accepted": "green", "failed": "red", "not checked": None}
"""Any other result is yellow."""


class TerminalLine(NamedTuple):
    text: str
    style: str | None = None


def lines(decision: Decision, report: Path) -> list[TerminalLine]:
    """Return the results and what to look at, followed by the verdict, the report's path and the next command."""
    points = summary.points(decision)
    results = _result_lines(decision)
    ending = _verdict_lines(decision, report)
    if decision.blocking_sections:
        label, remark = "also", summary.skipped_after_failure(decision)
        verdict, *rest = ending
        ending = [verdict, *_evidence_lines(points[0]), *rest, *_next_steps(points)]
    else:
        tolerated = "; ".join(summary.tolerated(decision))
        label, remark = "warning", shorten(tolerated, COLUMNS, placeholder=" ... (see the report)")
    if remark:
        results.append(TerminalLine(remark))
    further = points[1:]  # The verdict's line has the first point.
    results += [_point_line(label, decision, point) for point in further if point.is_always_shown]
    optional = [point for point in further if not point.is_always_shown]
    return [
        *results,
        *_points_that_fit(label, decision, optional, LINES_MAX - _height(results + ending)),
        *ending,
    ]


def _next_steps(points: Sequence[Point]) -> Iterator[TerminalLine]:
    """Yield the command that replays the first failed run, and how to accept the main point."""
    if failed := next((point.finding for point in points if point.finding and point.finding.run), None):
        yield TerminalLine(f"next: {summary.replay_command(failed)}")
    yield from _acceptance_lines(points[0], prefix="next: ")


def _verdict_lines(decision: Decision, report: Path) -> list[TerminalLine]:
    """Return the verdict with its main reason, the report's path, and the command for a retry if one may help."""
    verdict = single_line(f"{decision.headline}. {summary.reason(decision)}")
    ending = [
        TerminalLine(verdict, f"bold {STYLES.get(decision.word, 'yellow')}"),
        TerminalLine(f"report: {report}"),
    ]
    retry = summary.retry_command(decision)
    if retry:
        ending.append(TerminalLine(f"next: {single_line(retry)}"))
    return ending


def _result_lines(decision: Decision) -> list[TerminalLine]:
    """Return a line for each question if one system has passed, and else a line for each system."""
    sections = summary.rows(decision)
    if len(decision.systems) == 1 and not decision.blocking_sections:
        width = max((len(section.word) for section in sections), default=0)
        return [_question_line(section, width) for section in sections]
    return list(_system_lines(decision, sections))


def _question_line(section: Section, word_width: int) -> TerminalLine:
    evidence = single_line(summary.row_evidence(section))
    text = f"{section.statement:<{LABEL_WIDTH}} {section.word:<{word_width}}  {evidence}"
    return TerminalLine(text, STYLES.get(section.word, "yellow"))


def _system_lines(decision: Decision, sections: Sequence[Section]) -> Iterator[TerminalLine]:
    """Yield a line with all results of each system. Systems with the same results share a line."""
    results_by_system: dict[str, list[str]] = {}
    for section in sections:
        system = section.protocol if len(decision.systems) > 1 else ""
        results_by_system.setdefault(system, []).append(f"{section.statement}: {section.word}.")
    systems_by_text: dict[str, list[str]] = {}
    for system, results in results_by_system.items():
        systems_by_text.setdefault(" ".join(results), []).append(system)
    for text, systems in systems_by_text.items():
        is_unnamed = systems == [""]  # The gate has only one system, or the results are about all of them.
        yield TerminalLine(text if is_unnamed else single_line(f"{text} ({', '.join(systems)})"))


def _evidence_lines(point: Point) -> Iterator[TerminalLine]:
    """Yield why the change is blamed, and the harmful lines of code."""
    finding = point.finding
    if finding is None:
        return
    if finding.proof:
        yield TerminalLine(single_line(finding.proof))
    source_lines = finding.source.splitlines()
    if len(source_lines) > SOURCE_LINES_MAX:
        source_lines = [*source_lines[: SOURCE_LINES_MAX - 1], f"  {ELLIPSIS}"]
    for line in source_lines:
        yield TerminalLine(_cut_to_width(line))


def _points_that_fit(
    label: str, decision: Decision, points: Sequence[Point], room: int
) -> Iterator[TerminalLine]:
    """Yield the lines of as many points as fit into ``room`` lines, and then a line that counts the rest."""
    for index, point in enumerate(points):
        point_lines = [_point_line(label, decision, point), *_acceptance_lines(point, prefix=INDENT)]
        room -= _height(point_lines)
        is_last = index == len(points) - 1
        # If more points follow this one, a line must stay free for their count.
        reserved = 0 if is_last else 1
        if room < reserved:
            unshown_count = len(points) - index
            yield TerminalLine(f"{label}: {unshown_count} more in the report")
            return
        yield from point_lines


def _point_line(label: str, decision: Decision, point: Point) -> TerminalLine:
    return TerminalLine(single_line(f"{label}: {summary.point_text(decision, point)}"))


def _acceptance_lines(point: Point, prefix: str) -> Iterator[TerminalLine]:
    """Yield the instructions for accepting a point's finding."""
    finding = point.finding
    if finding is None:
        return
    for label, text in summary.ways_to_accept(point.section, finding):
        yield TerminalLine(f"{prefix}{label[0].lower()}{label[1:]}: {single_line(text)}")
    is_slowdown = finding.percent is not None
    if is_slowdown and finding.related_keys:
        yield TerminalLine(f"{INDENT}The report has a further line for each of the other costs.")


def _height(terminal_lines: Iterable[TerminalLine]) -> int:
    """Return how many rows of the terminal these lines fill when they wrap."""
    return sum(math.ceil(len(line.text) / COLUMNS) for line in terminal_lines)


def _cut_to_width(line: str) -> str:
    if len(line) <= COLUMNS:
        return line
    return line[: COLUMNS - len(ELLIPSIS)] + ELLIPSIS
