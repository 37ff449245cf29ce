"""Chooses what a reviewer reads of a gate's decision: whether to merge, why, and what to do next.

The terminal, the Markdown summary and the HTML report all take their sentences from here.
"""

from __future__ import annotations

import math
import shlex
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

from msgspec.structs import replace

from harness.diagnosis.prose import sentence
from harness.gating.answers import Finding
from harness.gating.results import skipped
from harness.gating.results.decision import CHECKED, EXERCISED, TESTED, Decision, Section
from harness.gating.results.minimum_work import MINUTES_MAX
from harness.gating.versions import acceptance
from harness.limitations import MINUTES, Effect, Kind, Limitation
from harness.shrinking import regression
from harness.storage import shrunk
from harness.storage.store import run_argument
from splitbrain_io.english import listing

SKIPPED_FILES_MAX = 10
"""If nothing was run, the summary names at most this many of the changed files."""

# These labels introduce the command that accepts a failure.
ACCEPT_IF_OLDER = "If it is older than the change, accept it"
ACCEPT_UNTIL_FIXED = "Until it is fixed, accept it"


class Point(NamedTuple):
    """One thing that the reviewer must know, with the finding or the limitation that it comes from."""

    section: Section
    text: str
    finding: Finding | None = None
    limitation: Limitation | None = None

    @property
    def identity(self) -> str:
        """Several questions may find one failure. A finding with a key stays apart, as it needs its own line."""
        if self.finding is None:
            return self.text
        return f"{self.finding.key} {self.finding.failure or self.text}"

    @property
    def is_always_shown(self) -> bool:
        """Whether the terminal shows the point even if that exceeds its limit of lines."""
        finding = self.finding
        return (
            finding is not None and finding.warns and (finding.may_be_old or self.section.question == CHECKED)
        )


class Action(NamedTuple):
    """Something that the author can do about a finding."""

    label: str
    text: str
    """The author copies this text: a command, or a line for splitbrain-accepted.txt."""


def points(decision: Decision) -> list[Point]:
    """Return why a change has not passed, or else what to check before it is merged. The main point is first."""
    if decision.blocking_sections:
        found = [point for section in decision.blocking_sections for point in _blocking_points(section)]
        found.sort(key=lambda point: not (point.finding and point.finding.is_undecided))
    else:
        sections = sorted(decision.sections, key=lambda section: section.question not in (EXERCISED, TESTED))
        found = [point for section in sections for point in _warning_points(section)]
    distinct: dict[tuple[str, str], Point] = {}
    for point in found:
        distinct.setdefault((point.section.protocol, point.identity), point)
    return list(distinct.values())


def _blocking_points(section: Section) -> Iterator[Point]:
    """Yield why an answer has failed or is inconclusive."""
    findings = worst_first(section)
    if section.answer.verdict == "invalid":
        for finding in findings:
            if finding.stops:
                yield Point(section, _failure_text(finding), finding)
        return
    for limitation in section.answer.lacking(Effect.INCONCLUSIVE):
        yield _limitation_point(section, limitation)
    for finding in findings:
        if finding.warns and finding.run:
            yield Point(section, heading(finding), finding)


def _failure_text(finding: Finding) -> str:
    """Return the location and symptom of a failure, or its full text if it has no symptom or can be accepted."""
    if finding.key or not finding.symptom:
        return heading(finding)
    return _location_prefix(finding) + finding.symptom


def _limitation_point(section: Section, limitation: Limitation) -> Point:
    return Point(section, sentence(limitation.in_a_gate), limitation=limitation)


def _warning_points(section: Section) -> Iterator[Point]:
    """Yield the warnings of an answer that the summary shows.

    Of its findings, these are the first warning, every edit to a check, and every open failure.
    """
    for limitation in section.answer.warnings:
        yield _limitation_point(section, limitation)
    warnings = [finding for finding in section.answer.findings if finding.warns]
    shown = [
        finding
        for index, finding in enumerate(warnings)
        if index == 0 or section.question == CHECKED or finding.may_be_old
    ]
    hidden_count = len(warnings) - len(shown)
    more = f"The report has {hidden_count} more." if hidden_count else ""
    for finding in shown:
        offers = [f"{label}: `{command}`" for label, command in ways_to_accept(section, finding)]
        yield Point(section, _join_sentences(heading(finding), *offers, more), finding)


def tolerated(decision: Decision) -> list[str]:
    """Return what the runs tolerated, as far as a reviewer must know it. The report has the rest."""
    return [line for section in decision.sections for line in section.answer.notable]


def reason(decision: Decision) -> str:
    """Return the main reason for the verdict, which follows the headline."""
    all_points = points(decision)
    if all_points:
        return point_text(decision, all_points[0])
    if decision.is_tested:
        return "The change can be merged."
    if decision.skipped:
        files = listing(decision.skipped, SKIPPED_FILES_MAX)
        return f"Nothing was run, because the change edits only {files}."
    return "The change affects no system under test, so nothing was run."


def retry_command(decision: Decision) -> str:
    """Return the command with a larger budget if the gate made too few runs, and "" otherwise.

    The budget is the one that a limitation recommends, or else twice the one that the gate had.
    """
    limitations = [point.limitation for point in points(decision) if point.limitation is not None]
    estimates = [lack.minutes or 0 for lack in limitations if lack.kind is Kind.TOO_FEW_RUNS]
    if not estimates:
        return ""
    minutes = max(estimates) or min(math.ceil(2 * decision.minutes), MINUTES_MAX)
    arguments = [word for word in shlex.split(decision.command) if not word.startswith(f"{MINUTES}=")]
    return shlex.join([*arguments, f"{MINUTES}={minutes}"])


def closing_command(decision: Decision) -> tuple[str, str]:
    """Return the label and the text of the command with which a summary ends."""
    retry = retry_command(decision)
    if retry:
        return "Try this next", retry
    return "Repeat the gate", decision.command


def point_text(decision: Decision, point: Point) -> str:
    """Return the text of a point. If the gate has several systems, it begins with the system's name."""
    system = point.section.protocol
    if system and len(decision.systems) > 1:
        return f"{system}: {point.text}"
    return point.text


def rows(decision: Decision) -> list[Section]:
    """Return the sections that get a row in the table of results."""
    return [section for section in decision.sections if _has_row(section)]


def _has_row(section: Section) -> bool:
    answer = section.answer
    if skipped.is_after_failure(answer):
        return False
    if section.question == CHECKED:  # This question matters only if the change edits the checks.
        return bool(answer.findings or answer.limitations)
    return True


def row_label(decision: Decision, section: Section) -> str:
    """Return the first cell of a section's row. It names the system only if the gate has several."""
    return section.title if len(decision.systems) > 1 else section.statement


def row_evidence(section: Section) -> str:
    """Return the sentence that supports the result in a section's row."""
    answer = section.answer
    if answer.verdict == "unknown":
        return sentence(answer.undecided)
    failures = [finding for finding in worst_first(section) if finding.level == "failure"]
    if failures:
        return heading(replace(failures[0], symptom=""))
    return answer.brief or answer.summary


def skipped_after_failure(decision: Decision) -> str:
    """Return a sentence that lists what was skipped because the change had failed, or "" if nothing was."""
    asked_systems = {section.protocol for section in rows(decision)} - {""}
    left_out: dict[str, None] = {}
    for section in decision.sections:
        if not skipped.is_after_failure(section.answer) or section.question == CHECKED:
            continue
        if section.protocol and section.protocol not in asked_systems:
            left_out[f"all checks of {section.protocol}"] = None
        else:
            left_out[row_label(decision, section)] = None
    return f"Skipped after the failure: {listing(list(left_out), len(left_out))}." if left_out else ""


def single_line(text: str) -> str:
    return " ".join(text.split())


def _join_sentences(*sentences: str) -> str:
    """Join the sentences that are not empty."""
    return " ".join(text for text in sentences if text)


def heading(finding: Finding) -> str:
    """Return a finding's location, symptom and text, and the reason why it is accepted if it is."""
    text = _location_prefix(finding) + _join_sentences(finding.symptom, finding.text)
    if finding.accepted:
        text += f" Accepted because {finding.accepted.removesuffix('.')}."
    return text


def _location_prefix(finding: Finding) -> str:
    """Return "FILE:LINE: " for the first place of a finding, or "" if it has none."""
    if not finding.places:
        return ""
    place = finding.places[0]
    return f"{place.file}:{place.first}: "


def actions(section: Section, finding: Finding) -> Iterator[Action]:
    """Yield what the author can do about a finding."""
    if finding.run:
        yield Action("Replay it", replay_command(finding))
        regression_test = Path(finding.run, shrunk.FOLDER, regression.FILE)
        if regression_test.is_file():
            yield Action("Confirm a fix", shlex.join(["pytest", str(regression_test)]))
    yield from ways_to_accept(section, finding)


def replay_command(finding: Finding) -> str:
    return f"splitbrain replay {run_argument(Path(finding.run))}"


def ways_to_accept(section: Section, finding: Finding) -> Iterator[Action]:
    """Yield the action that accepts a finding, if there is one."""
    if finding.stops and (line := acceptance.suggestion(section.protocol, finding)):
        if finding.percent is None:
            intent = "if it is intended"
        else:
            intent = f"to accept this rise of {finding.percent:.0f}% plus a margin"
        yield Action(f"Fix it, or {intent}, add this line to {acceptance.FILE}", line)
    elif finding.may_be_old:
        _run, *store = shlex.split(run_argument(Path(finding.run)))
        arguments = shlex.join([finding.failure, *store, "--because", acceptance.PLACEHOLDER])
        label = ACCEPT_IF_OLDER if finding.stops else ACCEPT_UNTIL_FIXED
        yield Action(label, f"splitbrain known accept {arguments}")


def worst_first(section: Section) -> list[Finding]:
    return sorted(section.answer.findings, key=lambda finding: finding.urgency, reverse=True)
