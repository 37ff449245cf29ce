"""Chooses what a reviewer reads of a gate's decision: whether to merge, why, and what to do next.

The terminal, the Markdown summary and the HTML report all take their sentences from here.
"""

from __future__ import annotations

import math
import re
import shlex
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

from msgspec.structs import replace

from harness.gating.answers import Finding
from harness.gating.results import skipped
from harness.gating.results.decision import CHECKED, DEPLOYABLE, EXERCISED, SLOWER, TESTED, Decision, Section
from harness.gating.results.minimum_work import MINUTES_MAX
from harness.gating.versions import acceptance
from harness.limitations import MINUTES, Effect, Limitation, rank
from harness.shrinking import regression
from harness.storage import shrunk
from harness.storage.store import run_argument
from splitbrain_io.english import listing

SKIPPED_FILES_MAX = 10
"""If nothing was run, the summary names at most this many of the changed files."""
NO_SLOWDOWN = "No measured cost or latency grew by more than its tolerance."
ADVICE = {
    CHECKED: "Make sure that this hides no failure.",
    DEPLOYABLE: "Make sure that old and new nodes still work together.",
    SLOWER: "Check this cost by hand.",
}
"""This maps a question to the advice that follows its warnings. Other questions put advice in the warning."""

# These labels introduce the commands for a failed run.
REPLAY = "Replay it"
CONFIRM = "Confirm a fix"


class Point(NamedTuple):
    """One thing that the reviewer must know, with the finding or the limitation that it comes from."""

    section: Section
    text: str
    finding: Finding | None = None
    limitation: Limitation | None = None

    @property
    def is_always_shown(self) -> bool:
        """Whether the terminal shows the point even if that exceeds its limit of lines."""
        if self.is_weakness:
            return True
        return self.finding is not None and (self.finding.may_be_old or _warns_of_missing_sync(self.finding))

    @property
    def is_weakness(self) -> bool:
        """Whether the point says why a pass is weak."""
        return self.limitation is not None and self.limitation.effect is Effect.WEAK


class Action(NamedTuple):
    """Something that the author can do about a finding."""

    label: str
    text: str
    """The author copies this text: a command, or a line for splitbrain-accepted.txt."""


def points(decision: Decision) -> list[Point]:
    """Return why a change has not passed, or else what to check before it is merged. The main point is first."""
    if decision.blocking_sections:
        return _points_against_merging(decision)
    return _points_to_review(decision)


def _points_against_merging(decision: Decision) -> list[Point]:
    """Return the points of a failed or inconclusive gate, beginning with the failures that may be new."""
    blocking = [point for section in decision.blocking_sections for point in _blocking_points(section)]
    return sorted(_without_repeated_failures(blocking), key=_is_undecided_failure, reverse=True)


def _is_undecided_failure(point: Point) -> bool:
    return point.finding is not None and point.finding.is_undecided


def _without_repeated_failures(all_points: list[Point]) -> list[Point]:
    """Keep only the first point for each failure of a system, since several questions may find the same one.

    A finding with a key is always kept, because it needs its own line to be accepted.
    """
    seen_failures = set()
    kept = []
    for point in all_points:
        finding = point.finding
        if finding is not None and finding.failure and not finding.key:
            failure = (point.section.protocol, finding.failure)
            if failure in seen_failures:
                continue
            seen_failures.add(failure)
        kept.append(point)
    return kept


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
        warns_of_failed_run = finding.warns and bool(finding.run)
        if warns_of_failed_run or _warns_of_missing_sync(finding):
            yield Point(section, heading(finding), finding)


def _failure_text(finding: Finding) -> str:
    """Return the location and symptom of a failure, or its full text if it has no symptom or can be accepted."""
    if finding.key or not finding.symptom:
        return heading(finding)
    return _location_prefix(finding) + finding.symptom


def _points_to_review(decision: Decision) -> list[Point]:
    """Return the points of a gate whose answers all pass: why the pass is weak, and then the warnings."""
    exercised = [section for section in decision.sections if section.question in (EXERCISED, TESTED)]
    others = [section for section in decision.sections if section.question not in (EXERCISED, TESTED)]
    sections = exercised + others
    warnings = _without_repeated_failures(
        [point for section in sections for point in _warning_points(section)]
    )
    distinct: dict[tuple[str, str], Point] = {}
    for point in _weakness_points(sections) + warnings:
        distinct.setdefault((point.section.protocol, point.text), point)
    if not distinct:
        return []
    main, *further = distinct.values()
    # Edits to checks come next: a weakened check can hide any failure, and a terminal shows only a few points.
    about_checks = [point for point in further if point.section.question == CHECKED]
    remaining = [point for point in further if point.section.question != CHECKED]
    return [main, *about_checks, *remaining]


def _weakness_points(sections: list[Section]) -> list[Point]:
    """Return the reasons why a pass is weak, the most important first."""
    weaknesses = [
        (section, limitation) for section in sections for limitation in section.answer.lacking(Effect.WEAK)
    ]

    def rank_of(weakness: tuple[Section, Limitation]) -> int:
        _section, limitation = weakness
        return rank(limitation)

    weaknesses.sort(key=rank_of)
    return [_limitation_point(section, limitation) for section, limitation in weaknesses]


def _limitation_point(section: Section, limitation: Limitation) -> Point:
    return Point(section, sentence(limitation.text), limitation=limitation)


def _warning_points(section: Section) -> Iterator[Point]:
    """Yield the warnings of an answer that the summary shows.

    Of its findings, these are the first warning, every edit to a check, every open failure and every missing sync.
    """
    warnings = [
        finding
        for finding in section.answer.findings
        if finding.warns and not _repeats_weakness(section, finding)
    ]
    shown = [
        finding
        for index, finding in enumerate(warnings)
        if index == 0 or section.question == CHECKED or finding.may_be_old or _warns_of_missing_sync(finding)
    ]
    hidden_count = len(warnings) - len(shown)
    more = f"The report has {hidden_count} more." if hidden_count else ""
    for finding in shown:
        yield Point(section, _join_sentences(heading(finding), _advice(section, finding), more), finding)
    for limitation in section.answer.warnings:
        yield _limitation_point(section, limitation)


def _advice(section: Section, finding: Finding) -> str:
    """Return what to do about a warning, or "" if the warning says that itself."""
    if _warns_of_missing_sync(finding):
        line = acceptance.suggestion(section.protocol, finding)
        return f"Restore it, or add `{line}` to {acceptance.FILE}."
    if finding.may_be_old:
        [action] = _acceptance_action(section, finding)
        return f"{action.label}: `{action.text}`"
    return ADVICE.get(section.question, "")


def _repeats_weakness(section: Section, finding: Finding) -> bool:
    """Return whether a warning only points at a source line that a reason for the weak pass already names."""
    if finding.details:
        return False
    already_named = {name for weakness in section.answer.lacking(Effect.WEAK) for name in weakness.names}
    return any(f"{Path(place.file).name}:{place.first}" in already_named for place in finding.places)


def tolerated(decision: Decision) -> list[str]:
    """Return what the runs tolerated, as far as a reviewer must know it. The report has the rest."""
    return [line for section in decision.sections for line in section.answer.notable]


def reason(decision: Decision) -> str:
    """Return the main reason for the verdict, which follows the headline."""
    all_points = points(decision)
    if all_points:
        return point_text(decision, all_points[0])
    if decision.sections:
        conclusions = [section.answer.conclusion for section in decision.sections]
        return _join_sentences(*conclusions, "The change can be merged.")
    if decision.skipped:
        files = listing(decision.skipped, SKIPPED_FILES_MAX)
        return f"Nothing was run, because the change edits only {files}."
    return "The change affects no system under test, so nothing was run."


def retry_command(decision: Decision) -> str:
    """Return the command that may settle an inconclusive gate, or "" if no flag would help.

    A limitation may name a flag that needs another value. ``--minutes`` gets a larger one. Any other such flag is
    dropped.
    """
    if decision.verdict != "unknown":
        return ""
    limitations = [point.limitation for point in points(decision) if point.limitation is not None]
    flags_to_change = {limitation.rule.flag for limitation in limitations if limitation.rule.flag}
    if not flags_to_change:
        return ""
    arguments = []
    for argument in shlex.split(decision.command):
        flag, _, _value = argument.partition("=")
        if flag not in flags_to_change:
            arguments.append(argument)
    if MINUTES in flags_to_change:
        arguments.append(f"{MINUTES}={_recommended_minutes(decision)}")
    return shlex.join(arguments)


def _recommended_minutes(decision: Decision) -> int:
    """Return the largest budget that a limitation recommends, or else twice the budget that the gate had."""
    estimates = [limitation.minutes for limitation in decision.limitations if limitation.minutes]
    if estimates:
        return max(estimates)
    return min(math.ceil(2 * decision.minutes), MINUTES_MAX)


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
        return _heading_without_symptom(failures[0])
    if answer.skipped:
        return answer.summary
    if section.word == "warning":
        return sentence(_main_concern(section))
    if answer.brief:
        return answer.brief
    return NO_SLOWDOWN if section.question == SLOWER else answer.summary


def _main_concern(section: Section) -> str:
    """Return, in a few words, the most important reason why a section has the result "warning"."""
    answer = section.answer
    weaknesses = answer.lacking(Effect.WEAK)
    if weaknesses:
        return weaknesses[0].subject
    for finding in answer.findings:
        if finding.warns:
            clauses = re.split(r"[.;] ", _heading_without_symptom(finding))
            return clauses[0]
    return answer.warnings[0].subject


def skipped_after_failure(decision: Decision) -> str:
    """Return a sentence that lists what was skipped because the change had failed, or "" if nothing was."""
    skipped_sections = []
    asked_systems = set()
    for section in decision.sections:
        if skipped.is_after_failure(section.answer):
            skipped_sections.append(section)
        elif section.protocol:
            asked_systems.add(section.protocol)

    # A system that was skipped entirely is named once, in place of all its questions.
    systems: list[str] = []
    questions: list[str] = []
    for section in skipped_sections:
        system = section.protocol
        if system and system not in asked_systems:
            if system not in systems:
                systems.append(system)
        elif section.question != CHECKED:
            suffix = f" ({system})" if system and len(asked_systems) > 1 else ""
            questions.append(section.statement + suffix)

    parts = []
    if questions:
        parts.append(listing(questions, limit=len(questions)))
    if systems:
        parts.append(f"all checks of {listing(systems, limit=len(systems))}")
    if not parts:
        return ""
    return f"Skipped after the failure: {'; '.join(parts)}."


def sentence(phrase: str) -> str:
    """Capitalize a phrase and end it with a full stop. A leading name, such as that of a file, keeps its case."""
    first_word, _, _rest = phrase.partition(" ")
    if first_word.isalpha():
        phrase = phrase[0].upper() + phrase[1:]
    return phrase.removesuffix(".") + "."


def _join_sentences(*sentences: str) -> str:
    """Join the sentences that are not empty."""
    return " ".join(text for text in sentences if text)


def heading(finding: Finding) -> str:
    """Return a finding's location, symptom and text, and the reason why it is accepted if it is."""
    text = _location_prefix(finding) + _join_sentences(finding.symptom, finding.text)
    if finding.accepted:
        text += f" Accepted because {finding.accepted}"
    return text


def _heading_without_symptom(finding: Finding) -> str:
    return heading(replace(finding, symptom=""))


def _location_prefix(finding: Finding) -> str:
    """Return "FILE:LINE: " for the first place of a finding, or "" if it has none."""
    if not finding.places:
        return ""
    place = finding.places[0]
    return f"{place.file}:{place.first}: "


def actions(section: Section, finding: Finding) -> Iterator[Action]:
    """Yield what the author can do about a finding."""
    if finding.run:
        yield Action(REPLAY, f"splitbrain replay {run_argument(Path(finding.run))}")
        regression_test = Path(finding.run, shrunk.FOLDER, regression.FILE)
        if regression_test.is_file():
            yield Action(CONFIRM, shlex.join(["pytest", str(regression_test)]))
    yield from _acceptance_action(section, finding)


def _acceptance_action(section: Section, finding: Finding) -> Iterator[Action]:
    """Yield the action that accepts a finding, if there is one."""
    line = acceptance.suggestion(section.protocol, finding)
    add_line = f"add this line to {acceptance.FILE}"
    if finding.stops and line:
        if finding.percent is None:
            intent = "if it is intended"
        else:
            intent = f"to accept this rise of {finding.percent:.0f}% plus a margin"
        yield Action(f"Fix it, or {intent}, {add_line}", line)
    elif finding.may_be_old:
        _run, *store = shlex.split(run_argument(Path(finding.run)))
        command = [
            "splitbrain",
            "known",
            "accept",
            finding.failure,
            *store,
            "--because",
            acceptance.PLACEHOLDER,
        ]
        label = "If it is older than the change" if finding.stops else "Until it is fixed"
        yield Action(f"{label}, accept it", shlex.join(command))
    elif _warns_of_missing_sync(finding):
        yield Action(f"Restore the sync, or if it is not needed, {add_line}", line)


def _warns_of_missing_sync(finding: Finding) -> bool:
    """Return whether a finding warns that the change no longer syncs a file to disk."""
    return finding.key.startswith(acceptance.OF_A_SYNC) and finding.warns


def worst_first(section: Section) -> list[Finding]:
    """Return a section's findings, beginning with those that most need the author's attention."""

    def urgency(finding: Finding) -> tuple[bool, ...]:
        return finding.stops, finding.is_undecided, finding.warns

    return sorted(section.answer.findings, key=urgency, reverse=True)
