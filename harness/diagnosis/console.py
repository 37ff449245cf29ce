"""The summary of a run or a history as lines for a terminal, in two lengths that present the same diagnosis.

``brief`` gives the verdict's reason with one proof or the caveats, which is what a command prints by default.
``run_headline`` and ``history_headline`` give the longer form of ``--verbose`` and of a test's message.
"""

from __future__ import annotations

import math
import re
from collections.abc import Sequence
from pathlib import Path
from typing import NamedTuple

from checkers.columns import History
from checkers.result import Result
from harness.diagnosis import prose, run_limitations
from harness.diagnosis.case import Case, of_history, of_run
from harness.diagnosis.cause import exceeds_tolerance
from harness.diagnosis.events import targeted_leader
from harness.diagnosis.extent import without_cases
from harness.diagnosis.findings import Findings, findings, of_secondary_failure, of_smallest
from harness.diagnosis.headline import Headline, headline
from harness.diagnosis.verdict_summary import judged, passed, sentence
from harness.limitations import Kind, Limitation, brief_lines, full_lines
from harness.storage import run_reader

LINES_MAX = 10
"""the length of a failure's summary in a test's message"""
COLUMNS = 100
FIRST_CLAUSES = re.compile(r"(.{25,84})[.:;] ")
"""more than a caveat's label, and little enough to leave room on its line for a hint"""


class Room(NamedTuple):
    """How long a failure's summary may be. Its events, reason and caveats are shown even if they are longer."""

    lines: int
    words: float = math.inf

    def holds(self, texts: Sequence[str]) -> bool:
        """Return whether the texts fit, on a terminal of ``COLUMNS`` columns."""
        lines = sum(math.ceil(len(text) / COLUMNS) for text in texts)
        return lines <= self.lines and sum(len(text.split()) for text in texts) <= self.words


class Brief(NamedTuple):
    """The main reason for a verdict, the lines that show a failure, and those that weaken the verdict."""

    reason: str
    proof: list[str]
    caveats: list[str]


class _Diagnosis(NamedTuple):
    """What every summary presents."""

    case: Case
    """the minimized version of the run, if it has one"""
    found: Findings
    is_minimized: bool
    starved: Sequence[Limitation]


def _diagnose_run(directory: Path) -> _Diagnosis:
    run = run_reader.read(directory)
    starved = run_limitations.of_load(run.summary, run.results)
    return _diagnose(of_run(run), starved)


def _diagnose(case: Case, starved: Sequence[Limitation] = ()) -> _Diagnosis:
    smallest = of_smallest(case)
    case, found = smallest or (case, findings(case, []))
    return _Diagnosis(case, found, smallest is not None, starved)


def opening_of(directory: Path) -> str:
    """Return the title of a failed run if it is about a real node's exit; else ""."""
    case = of_run(run_reader.read(directory))
    found = findings(case, [])
    summary = headline(case, found) if found.exit and found.incidents[0].is_of_service else None
    return summary.title if summary else ""


def title_of_secondary_failure(directory: Path, signature: str) -> str:
    """Return the title that a stored run would have if it had only this failure, which is not its worst; or ""."""
    case = of_secondary_failure(of_run(run_reader.read(directory)), signature)
    summary = None if case is None else headline(case, findings(case, []))
    return without_cases(summary.title) if summary else ""


# --- the brief form -----------------------------------------------------------------------------------------


def brief(directory: Path, room: Room) -> Brief:
    """Summarize a stored run, or its minimized version if it has one. Raises UsageError if it is not a run."""
    case, found, _, starved = _diagnose_run(directory)
    if case.verdict == "valid":
        lacks = [*starved, *run_limitations.of_pass(case, found.faults)]
        return Brief(passed(case, found.faults), [], _shortened(lacks))
    caveats = brief_lines(starved)
    summary = headline(case, found)
    if summary is None:
        return Brief(prose.sentence(sentence(case, found.faults), case.nodes), [], caveats)
    if exceeds_tolerance(case, found.faults):
        caveats.append(summary.byzantine)
    if case.is_shrunk and summary.unlisted:
        caveats.append(summary.unlisted)
    if summary.assumption:
        caveats.append(summary.assumption)
    return Brief(without_cases(summary.title), _proof(summary, room, caveats), caveats)


def _shortened(lacks: Sequence[Limitation]) -> list[str]:
    """If a pass has several caveats, cut each long one to the clauses that fit on a line. None is left out.

    One that quotes a node's error stays whole.
    """
    caveats = brief_lines(lacks)
    quoting = brief_lines(one for one in lacks if one.kind is Kind.LASTING_ERROR)
    return [
        _on_one_line(text) if len(caveats) > 1 and len(text) > COLUMNS and text not in quoting else text
        for text in caveats
    ]


def _on_one_line(caveat: str) -> str:
    start = FIRST_CLAUSES.match(caveat)
    return f"{start[1]} (see --verbose)" if start else caveat


def _proof(summary: Headline, room: Room, caveats: Sequence[str]) -> list[str]:
    """Return the events, and as many explanations as fit: each whole, or else its first sentence."""
    lines = [f"  {line}" for line in summary.event_lines()]
    rows = {
        "Effect": summary.effect,
        "Details": summary.details,
        "Cause": summary.cause,
        "Log": summary.logged or summary.error,
        "First violated invariant": _first_sentence(summary.invariant.text) if summary.invariant else "",
    }
    for whole in (*(f"{label}: {text}" for label, text in rows.items() if text), *summary.facts):
        for text in (whole, _first_sentence(whole)):
            if room.holds([without_cases(summary.title), *caveats, *lines, text]):
                lines.append(text)
                break
    return lines


def _first_sentence(text: str) -> str:
    return re.split(r"(?<=\.) ", text, maxsplit=1)[0]


# --- the longer form ----------------------------------------------------------------------------------------


def run_headline(folder_: Path, *, verbose: bool = False) -> list[str]:
    """Summarize a stored run, a failed one briefly unless ``verbose``. Raises UsageError if it is not a run."""
    return _lines(_diagnose_run(folder_), verbose=verbose)


def history_headline(history: History, results: Sequence[Result], trace: Path | None = None) -> list[str]:
    """Summarize a checked history."""
    return _lines(_diagnose(of_history(history, results, trace)), verbose=False)


def _lines(diagnosis: _Diagnosis, *, verbose: bool) -> list[str]:
    case, found, is_minimized, starved = diagnosis
    warnings = full_lines(starved)
    missed = full_lines(run_limitations.missed_targets(case, found.faults))
    if case.verdict != "invalid":
        # What a run left untested limits a pass. It says nothing about a failure.
        untested = full_lines([*run_limitations.of_logs(case), *run_limitations.of_checkers(case.results)])
        checked = _checked(case, found) if case.verdict == "valid" and case.is_run else []
        return [*warnings, *untested, *checked, *missed]
    summary = headline(case, found)
    if summary is None:
        return warnings
    lines = [*summary.lines(), *summary.facts]
    minimized = [f"This describes the minimized run, which has {case.size}."] if is_minimized else []
    if verbose:
        return [*lines, *minimized, *warnings, *missed]
    room = LINES_MAX - len(minimized) - len(warnings)
    return [*lines[:room], *minimized, *warnings]


def _checked(case: Case, found: Findings) -> list[str]:
    failover = [] if case.is_led else _failover(found)
    return [judged(case, found.faults), *failover]


def _failover(found: Findings) -> list[str]:
    """Return a line with the longest failover during a fault, which suggests a value for ``--recovery-s``."""
    taken = []
    for fault in found.faults:
        if (old := targeted_leader(fault, found.roles)) is not None:
            elected = [time for time, node, _ in found.roles.leaders if node != old and not fault.gap(time)]
            taken += [time - (fault.start or 0) for time in elected[:1]]
    return (
        [f"longest failover: {prose.duration(max(taken))} from the fault to the next leader"] if taken else []
    )
