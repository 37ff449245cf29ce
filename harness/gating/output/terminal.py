"""The lines with which a gate ends in a terminal.

Each begins with our own text, so that a CI server takes none for a command.
"""

from __future__ import annotations

import math
from collections.abc import Iterable, Iterator, Sequence
from pathlib import Path
from textwrap import shorten
from typing import NamedTuple

from harness.gating.output import summary
from harness.gating.output.summary import Point
from harness.gating.results.decision import Decision, Section

COLUMNS = 100
FAILURE_LINES_MAX = 13
"""A gate has printed two lines before these: its versions, and that it has found a failure."""
PASS_LINES_MAX = 7
"""after the line with the versions, and apart from further reasons for a weak pass, which are never left out"""
SOURCE_LINES_MAX = 4
STYLES = {"passed": "green", "failed": "red", "warning": "yellow", "undecided": "yellow"}


class TerminalLine(NamedTuple):
    text: str
    style: str | None = None


def lines(decision: Decision, report: Path) -> list[TerminalLine]:
    """Return the answers and what to look at, and then the verdict, the report and the next command."""
    points = summary.points(decision)
    verdict = _plain(f"{decision.headline}. {summary.reason(decision)}")
    end = [TerminalLine(verdict, f"bold {STYLES[decision.word]}"), TerminalLine(f"report: {report}")]
    rows = summary.rows(decision)
    is_plain = len(decision.systems) == 1 and not points
    answers = [*map(_row, rows)] if is_plain else [*_by_result(decision, rows)]
    if retry := summary.retry(decision):
        end.append(TerminalLine(f"next: {_plain(retry)}"))
    if not decision.deciding:
        answers += _tolerated(decision)
        room = PASS_LINES_MAX - _height([*answers, *end])
        shown = [_labelled("warning", decision, point) for point in points[1:] if point.is_always_shown]
        warnings = [point for point in points[1:] if not point.is_always_shown]
        return [*answers, *shown, *_others(decision, warnings, room, "warning"), *end]
    answers += [TerminalLine(text) for text in [summary.after_failure(decision)] if text]
    replays = [text for point in points for what, text in _actions(point) if what == summary.REPLAY]
    end += [TerminalLine(f"next: {command}") for command in replays[:1]]
    end += _acceptances(points[0], "next:")
    main = [*_evidence(points[0])]
    room = FAILURE_LINES_MAX - _height([*answers, *main, *end])
    return [*answers, *_others(decision, points[1:], room, "also"), *main, *end]


def _plain(text: str) -> str:
    return " ".join(text.split())


def _height(some: Iterable[TerminalLine]) -> int:
    return sum(math.ceil(len(line.text) / COLUMNS) for line in some)


def _row(section: Section) -> TerminalLine:
    text = f"{section.statement:<11} {section.word}  {_plain(summary.statement(section))}"
    return TerminalLine(text, STYLES.get(section.word))


def _by_result(decision: Decision, rows: Sequence[Section]) -> Iterator[TerminalLine]:
    """Yield a line with the results of each system. Systems whose results agree share one."""
    results: dict[str, list[str]] = {}
    for section in rows:
        system = section.protocol if len(decision.systems) > 1 else ""
        results.setdefault(system, []).append(f"{section.statement}: {section.word}.")
    systems: dict[str, list[str]] = {}
    for system, parts in results.items():
        systems.setdefault(" ".join(parts), []).append(system)
    for text, names in systems.items():
        yield TerminalLine(_plain(f"{text} ({', '.join(names)})") if any(names) else text)


def _tolerated(decision: Decision) -> list[TerminalLine]:
    tolerated = "; ".join(summary.tolerated(decision))
    return (
        [TerminalLine(shorten(tolerated, COLUMNS, placeholder=" ... (see the report)"))] if tolerated else []
    )


def _actions(point: Point) -> list[tuple[str, str]]:
    return list(summary.actions(point.section, point.finding)) if point.finding else []


def _acceptances(point: Point, prefix: str) -> Iterator[TerminalLine]:
    for what, text in _actions(point):
        if what not in (summary.REPLAY, summary.CONFIRM):
            yield TerminalLine(f"{prefix} {what[0].lower()}{what[1:]}: {_plain(text)}")
    if point.finding and point.finding.related_keys and point.finding.percent is not None:
        yield TerminalLine("      The report has a further line for each of the other costs.")


def _evidence(point: Point) -> Iterator[TerminalLine]:
    """Yield why the change is blamed, and the harmful lines."""
    if point.finding is None:
        return
    if point.finding.proof:
        yield TerminalLine(_plain(point.finding.proof))
    source = point.finding.source.splitlines()
    if len(source) > SOURCE_LINES_MAX:
        source = [*source[: SOURCE_LINES_MAX - 1], "  ..."]
    yield from (
        TerminalLine(line if len(line) <= COLUMNS else f"{line[: COLUMNS - 3]}...") for line in source
    )


def _labelled(label: str, decision: Decision, point: Point) -> TerminalLine:
    return TerminalLine(_plain(f"{label}: {summary.named(decision, point)}"))


def _others(decision: Decision, points: Sequence[Point], room: int, label: str) -> Iterator[TerminalLine]:
    """Yield as many further points as fit, and count the rest."""
    for done, point in enumerate(points):
        own = [_labelled(label, decision, point), *_acceptances(point, "     ")]
        room -= _height(own)
        is_last = done == len(points) - 1
        if room < (0 if is_last else 1):
            yield TerminalLine(f"{label}: {len(points) - done} more in the report")
            return
        yield from own
