"""What the console says about a run without ``--verbose``: one proof or the caveats, and the verdict's reason."""

from __future__ import annotations

import math
import re
from collections.abc import Sequence
from pathlib import Path
from typing import NamedTuple

from checkers import labels, scope
from harness.diagnosis import prose, run_limitations
from harness.diagnosis.case import Case, of_run
from harness.diagnosis.cause import exceeds_tolerance
from harness.diagnosis.extent import without_cases
from harness.diagnosis.faults import Fault
from harness.diagnosis.findings import findings, of_smallest
from harness.diagnosis.headline import Headline, headline
from harness.diagnosis.verdict_summary import correctness_checkers, judged, sentence
from harness.limitations import brief_lines
from harness.storage import run_reader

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


def brief(directory: Path, room: Room) -> Brief:
    """Summarize a stored run, or its minimized version if it has one. Raises UsageError if it is not a run."""
    run = run_reader.read(directory)
    case = of_run(run)
    case, found = of_smallest(case) or (case, findings(case, []))
    starved = run_limitations.of_load(run.summary, run.results)
    if case.verdict == "valid":
        lines = brief_lines([*starved, *run_limitations.of_pass(case, found.faults)])
        return Brief(_passed(case, found.faults), [], _shortened(lines))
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


def opening_of(directory: Path) -> str:
    """Return the title of a failed run if it is about a real node's exit; else ""."""
    case = of_run(run_reader.read(directory))
    found = findings(case, [])
    summary = headline(case, found) if found.exit and found.incidents[0].is_of_service else None
    return summary.title if summary else ""


def _shortened(caveats: Sequence[str]) -> list[str]:
    """If a pass has several caveats, cut each long one to the clauses that fit on a line. None is left out."""
    return [_on_one_line(text) if len(caveats) > 1 and len(text) > COLUMNS else text for text in caveats]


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


def _passed(case: Case, faults: Sequence[Fault]) -> str:
    """Say what a valid run has checked, and under how many faults."""
    names = list(scope.held(case.results)) or correctness_checkers(case)
    if names == ["health"]:
        return judged(case, faults)
    operations = f"{prose.count(len(case.operations), 'operation')} ({case.operations.outcomes()['ok']:,} ok)"
    checkers = prose.listing([labels.label(name) for name in names], 3)
    effective = sum(fault.bite == "bit" for fault in faults)
    under = (
        f"{effective} of {prose.count(len(faults), 'fault')} took effect"
        if faults
        else "no faults were planned"
    )
    return f"{operations} passed {checkers}; {under}."
