"""Chooses what a reviewer reads of a gate's decision: whether to merge, why, and what to do next."""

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
from harness.gating.results.decision import CHECKED, DEPLOYABLE, NOTICED, SLOWER, TESTED, Decision, Section
from harness.gating.results.minimum_work import MINUTES_MAX
from harness.gating.versions import acceptance
from harness.limitations import MINUTES, Effect, Limitation, rank
from harness.shrinking import regression
from harness.storage import shrunk
from harness.storage.store import run_argument
from splitbrain_io.english import listing

SKIPPED_MAX = 10
REPLAY, CONFIRM = "Replay it", "Confirm a fix"
NO_SLOWDOWN = "No measured cost or latency grew by more than its tolerance."
ADVICE = {
    CHECKED: "Make sure that this hides no failure.",
    DEPLOYABLE: "Make sure that old and new nodes still work together.",
    SLOWER: "Check this cost by hand.",
}
"""what to do about a warning; those of the other questions say it themselves"""


class Point(NamedTuple):
    """Something that the reviewer must know, and the finding or the limitation that it comes from."""

    section: Section
    text: str
    finding: Finding | None = None
    limitation: Limitation | None = None

    @property
    def is_always_shown(self) -> bool:
        """Whether the terminal has it, however little room is left."""
        return self.is_weakness or (self.finding is not None and _lacks_sync(self.finding))

    @property
    def is_weakness(self) -> bool:
        return self.limitation is not None and self.limitation.effect is Effect.WEAK


def points(decision: Decision) -> list[Point]:
    """Return why a change has not passed, or else what to check before it is merged. The main point is first."""
    if decision.deciding:
        return _each_cause_once([point for section in decision.deciding for point in _obstacles(section)])
    sections = sorted(decision.sections, key=lambda one: one.question not in (NOTICED, TESTED))
    weak = [(one, section) for section in sections for one in section.answer.lacking(Effect.WEAK)]
    weak.sort(key=lambda pair: rank(pair[0]))
    reasons = [_point(section, one) for one, section in weak]
    warnings = [point for section in sections for point in _warnings(section)]
    distinct: dict[tuple[str, str], Point] = {}
    for point in (*reasons, *warnings):
        distinct.setdefault((point.section.protocol, point.text), point)
    found = list(distinct.values())
    # A terminal shows only the first few warnings, and a weakened check can hide any failure.
    return [*found[:1], *sorted(found[1:], key=lambda point: point.section.question != CHECKED)]


def _each_cause_once(found: list[Point]) -> list[Point]:
    """Put the failures that may be new first, and leave out what two questions found, unless a line can accept it."""
    distinct: dict[object, Point] = {}
    for place, point in enumerate(found):
        finding = point.finding
        is_shared = finding is not None and finding.cause and not finding.key
        distinct.setdefault(
            (point.section.protocol, finding.cause) if finding and is_shared else place, point
        )
    return sorted(distinct.values(), key=lambda point: not (point.finding and point.finding.is_undecided))


def _point(section: Section, limitation: Limitation) -> Point:
    return Point(section, sentence(limitation.text), limitation=limitation)


def _obstacles(section: Section) -> Iterator[Point]:
    findings = worst_first(section)
    if section.answer.verdict == "invalid":
        yield from (Point(section, _harm(finding), finding) for finding in findings if finding.stops)
    else:
        yield from (_point(section, one) for one in section.answer.lacking(Effect.INCONCLUSIVE))
        hints = [one for one in findings if (one.run and one.warns) or _lacks_sync(one)]
        yield from (Point(section, heading(one), one) for one in hints)


def _harm(finding: Finding) -> str:
    """Say where the harm is done, and what a client saw of it. A failure that a line can accept says why."""
    if finding.key or not finding.symptom:
        return heading(finding)
    return _where(finding) + finding.symptom


def _warnings(section: Section) -> Iterator[Point]:
    """Yield the first warning of an answer. No edit to a check, and no vanished sync, may hide behind it."""
    warnings = [
        finding for finding in section.answer.findings if finding.warns and not _is_repeated(section, finding)
    ]
    others = [one for one in warnings[1:] if section.question == CHECKED or _lacks_sync(one)]
    shown = [*warnings[:1], *others]
    more = f"The report has {len(warnings) - len(shown)} more." if shown != warnings else ""
    for finding in shown:
        parts = heading(finding), _advice(section, finding), more
        yield Point(section, " ".join(filter(None, parts)), finding)
    yield from (_point(section, one) for one in section.answer.warnings)


def _advice(section: Section, finding: Finding) -> str:
    if not _lacks_sync(finding):
        return ADVICE.get(section.question, "")
    return f"Restore it, or add `{acceptance.suggestion(section.protocol, finding)}` to {acceptance.FILE}."


def _is_repeated(section: Section, finding: Finding) -> bool:
    """Return whether a warning only marks a line, which the reason for a weak pass names too."""
    named_lines = {name for one in section.answer.lacking(Effect.WEAK) for name in one.names}
    lines = {f"{Path(place.file).name}:{place.first}" for place in finding.places}
    return not finding.details and bool(lines & named_lines)


def tolerated(decision: Decision) -> list[str]:
    """Return what the runs let pass, if a reviewer must know it. The report has the rest."""
    return [line for one in decision.sections for line in one.answer.notable]


def reason(decision: Decision) -> str:
    """Return the sentences that follow the headline."""
    if found := points(decision):
        return named(decision, found[0])
    if decision.skipped and not decision.sections:
        return f"Nothing was run, because the change edits only {listing(decision.skipped, SKIPPED_MAX)}."
    if not decision.sections:
        return "The change affects no system under test, so nothing was run."
    conclusions = [one.answer.conclusion for one in decision.sections if one.answer.conclusion]
    return " ".join([*conclusions, "The change can be merged."])


def retry(decision: Decision) -> str:
    """Return the command of an inconclusive gate with the flags that its reasons ask for; "" if they ask for none."""
    if decision.verdict != "unknown":
        return ""
    flags = {point.limitation.rule.flag for point in points(decision) if point.limitation} - {""}
    words = [word for word in shlex.split(decision.command) if word.partition("=")[0] not in flags]
    if MINUTES in flags:
        estimates = (one.minutes for one in decision.limitations if one.minutes)
        doubled = min(math.ceil(2 * decision.minutes), MINUTES_MAX)
        words.append(f"{MINUTES}={max(estimates, default=doubled)}")
    return shlex.join(words) if flags else ""


def again(decision: Decision) -> tuple[str, str]:
    """Return the command with which a summary ends, after the words that introduce it."""
    command = retry(decision)
    return ("Try this next", command) if command else ("Repeat the gate", decision.command)


def named(decision: Decision, point: Point) -> str:
    """Return the text of a point, after its system if the gate has several."""
    is_ambiguous = len(decision.systems) > 1 and point.section.protocol
    return f"{point.section.protocol}: {point.text}" if is_ambiguous else point.text


def rows(decision: Decision) -> list[Section]:
    """Return the answers that get a row. That about the checks gets one only if the change edits them."""
    return [
        one
        for one in decision.sections
        if one.question != CHECKED or one.answer.findings or one.answer.limitations
        if not skipped.is_after_failure(one.answer)
    ]


def after_failure(decision: Decision) -> str:
    """Return one sentence about all that was skipped because the change had failed; "" if nothing was."""
    moot = [one for one in decision.sections if skipped.is_after_failure(one.answer)]
    asked = {one.protocol for one in decision.sections if one not in moot}
    systems = list(dict.fromkeys(one.protocol for one in moot if one.protocol and one.protocol not in asked))
    has_several = len(asked - {""}) > 1
    statements = [
        f"{one.statement} ({one.protocol})" if has_several and one.protocol else one.statement
        for one in moot
        if one.protocol not in systems and one.question != CHECKED
    ]
    parts = [
        listing(statements, len(moot)),
        f"all checks of {listing(systems, len(moot))}" if systems else "",
    ]
    return f"Skipped after the failure: {'; '.join(filter(None, parts))}." if any(parts) else ""


def label(decision: Decision, section: Section) -> str:
    return section.title if len(decision.systems) > 1 else section.statement


def statement(section: Section) -> str:
    """Return the sentence in an answer's row."""
    answer = section.answer
    if answer.verdict == "unknown":
        return sentence(answer.undecided)
    if failures := [finding for finding in worst_first(section) if finding.level == "failure"]:
        return _without_symptom(failures[0])
    if answer.skipped:
        return answer.summary
    if section.word == "warning":
        warnings = (re.split(r"[.;] ", _without_symptom(one))[0] for one in answer.findings if one.warns)
        concerns = [
            *(one.subject for one in answer.lacking(Effect.WEAK)),
            *warnings,
            *(one.subject for one in answer.warnings),
        ]
        return sentence(concerns[0])
    return answer.brief or (NO_SLOWDOWN if section.question == SLOWER else answer.summary)


def sentence(text: str) -> str:
    """Make a sentence of a phrase. It may begin with the name of an anomaly or a file, which stays as it is."""
    is_word = text.partition(" ")[0].isalpha()
    return (text[0].upper() + text[1:] if is_word else text).removesuffix(".") + "."


def _where(finding: Finding) -> str:
    return f"{finding.places[0].file}:{finding.places[0].first}: " if finding.places else ""


def heading(finding: Finding) -> str:
    """Return a finding in full. That of a failed run begins with what happened."""
    accepted = f" Accepted because {finding.accepted}" if finding.accepted else ""
    return f"{_where(finding)}{' '.join(filter(None, (finding.symptom, finding.text)))}{accepted}"


def _without_symptom(finding: Finding) -> str:
    return heading(replace(finding, symptom=""))


def actions(section: Section, finding: Finding) -> Iterator[tuple[str, str]]:
    """Yield what the author can do about a finding, each with the command or the line to copy."""
    if finding.run:
        yield REPLAY, f"splitbrain replay {run_argument(Path(finding.run))}"
        if (test := Path(finding.run, shrunk.FOLDER, regression.FILE)).is_file():
            yield CONFIRM, shlex.join(["pytest", str(test)])
    yield from _accepting(section, finding)
    for key in (
        finding.related_keys if finding.percent is None else ()
    ):  # a slowdown's details have its others
        yield from _accepting(section, replace(finding, key=key))


def _accepting(section: Section, finding: Finding) -> Iterator[tuple[str, str]]:
    line = acceptance.suggestion(section.protocol, finding)
    if finding.stops and line:
        intent = "if it is intended"
        if finding.percent is not None:
            intent = f"to accept this rise of {finding.percent:.0f}% plus a margin"
        yield f"Fix it, or {intent}, add this line to {acceptance.FILE}", line
    elif _awaits_acceptance(finding):
        yield f"If the base has it too, add this line to {acceptance.FILE}", line
    elif _lacks_sync(finding):
        yield f"Restore the sync, or if it is not needed, add this line to {acceptance.FILE}", line


def _awaits_acceptance(finding: Finding) -> bool:
    return finding.key.startswith(acceptance.OF_THE_BASE) and not finding.accepted


def _lacks_sync(finding: Finding) -> bool:
    return finding.key.startswith(acceptance.OF_A_SYNC) and finding.warns


def worst_first(section: Section) -> list[Finding]:
    return sorted(
        section.answer.findings,
        key=lambda one: (not one.stops, not _awaits_acceptance(one), not one.is_undecided, not one.warns),
    )
