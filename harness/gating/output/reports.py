"""Presents a gate's decision as JSON, plain text, Markdown, GitHub annotations, JUnit XML and HTML."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import Any
from xml.etree.ElementTree import Element

import msgspec

from harness.campaigns.output.failure_cards import url
from harness.campaigns.output.markdown_summary import code, escaped, with_code
from harness.campaigns.results.recurrence import count_by_state
from harness.gating.answers import Answer, Finding
from harness.gating.output import summary
from harness.gating.output.cards import failure_cards
from harness.gating.output.summary import Point, actions, heading, single_line, worst_first
from harness.gating.results import skipped
from harness.gating.results.decision import ANNOTATIONS_MAX, EXERCISED, Decision, Section
from harness.limitations import Effect, Limitation
from harness.report import assets
from harness.report.commands import Command, origin
from harness.storage.store import write_atomic
from splitbrain_io.junit import Outcome, case, document, suite
from splitbrain_io.printable import printable

DECISION_FILE = "gate.json"
SUMMARY_FILE = "summary.md"
JUNIT_FILE = "junit.xml"
REPORT_FILE = "report.html"
MARKS = {
    "passed": "✅",
    "accepted": "✅",
    "failed": "❌",
    "undecided": "❓",
    "warning": "⚠",
    "not checked": "○",
    "not tested": "⚠",
}
"""The Markdown summary shows this symbol before each result."""
TONES = {
    "passed": "valid",
    "accepted": "expected",
    "failed": "invalid",
    "undecided": "unknown",
    "warning": "warning",
    "not checked": "not-checked",
    "not tested": "warning",
}
"""The HTML report gives each result this CSS class, which sets its colour and symbol."""


def write(decision: Decision, directory: Path) -> Path:
    """Write all files of a decision, and return the path of its HTML report."""
    content = _escape_invalid_utf8(_json_content(decision))
    write_atomic(directory / DECISION_FILE, msgspec.json.encode(content))
    write_atomic(directory / SUMMARY_FILE, markdown(decision) + _markdown_links(decision, directory))
    write_atomic(directory / JUNIT_FILE, junit(decision))
    page = _escape_invalid_utf8(html(decision, directory))
    return assets.write(directory / REPORT_FILE, page)


def _json_content(decision: Decision) -> dict[str, Any]:
    """Return the content of ``gate.json``: the decision's fields, and some derived values for other programs."""
    content: dict[str, Any] = msgspec.to_builtins(decision)
    content["result"] = {"warning": "passed", "undecided": "inconclusive"}.get(decision.word, decision.word)
    content["headline"] = decision.headline
    for section, stored_section in zip(decision.sections, content["sections"], strict=True):
        answer = section.answer
        stored_answer = stored_section["answer"]
        stored_answer["undecided"] = answer.undecided
        stored_answer["limitations"] = [
            {**msgspec.to_builtins(limitation), "effect": limitation.effect}
            for limitation in answer.limitations
        ]
    return content


def _escape_invalid_utf8(value: Any) -> Any:
    """Escape what UTF-8 cannot encode in all strings of a JSON value. A file's name may have such characters."""
    if isinstance(value, dict):
        return {key: _escape_invalid_utf8(item) for key, item in value.items()}
    if isinstance(value, list | tuple):
        return [_escape_invalid_utf8(item) for item in value]
    if isinstance(value, str):
        return value.encode(errors="backslashreplace").decode()
    return value


def console_lines(section: Section) -> Iterator[str]:
    """Yield a whole answer as plain text.

    Each line begins with our own text, so that a CI server cannot mistake a system's output for a command.
    """
    yield f"{section.title}: {section.word}. {_outcome(section)}"
    for finding in worst_first(section):
        yield from _list_item(heading(finding), _finding_details(section, finding))
    for limitation in _further_limitations(section):
        yield from _list_item(limitation.in_a_gate, limitation.details)
    for line in section.answer.tolerated:
        yield from _list_item(line)


def _list_item(text: str, details: Iterable[str] = ()) -> Iterator[str]:
    yield f"  - {single_line(text)}"
    for detail in details:
        yield f"    | {single_line(detail)}"


def _finding_details(section: Section, finding: Finding) -> Iterator[str]:
    if finding.anomalies:
        yield f"Anomalies: {', '.join(finding.anomalies)}"
    yield from finding.events
    yield from finding.details
    for action in actions(section, finding):
        yield f"{action.label}: {action.text}"


def _outcome(section: Section) -> str:
    """Return what an answer checked, and the main reason why it is inconclusive if there is one."""
    text = section.answer.summary
    if section.answer.undecided:
        text += f" Still open: {section.answer.undecided}."
    return single_line(text)


def _further_limitations(section: Section) -> list[Limitation]:
    """Return the limitations of an answer, except the one that ``_outcome`` already states."""
    further_inconclusive = section.answer.lacking(Effect.INCONCLUSIVE)[1:]
    return further_inconclusive + section.answer.lacking(Effect.UNTESTED, Effect.WARNING, Effect.NOTE)


def markdown(decision: Decision) -> str:
    """Return the summary for a pull request."""
    lines = [f"## {MARKS[decision.word]} {escaped(decision.headline)}", ""]
    points = summary.points(decision)
    for point in points:
        lines += _markdown_point(decision, point)
    if not points:
        lines += [with_code(summary.reason(decision)), ""]
    lines += _markdown_table(decision)
    remarks = [summary.skipped_after_failure(decision), *summary.tolerated(decision)]
    lines += [f"{with_code(remark)}\n" for remark in remarks if remark]
    label, command = summary.closing_command(decision)
    lines.append(f"{escaped(decision.versions)} {label}: {code(command)}")
    return "\n".join(lines) + "\n"


def _markdown_links(decision: Decision, directory: Path) -> str:
    """Return the links to the gate's pages. A pull request has no files beside its summary, and so does without."""
    lines = ["", f"- [Report]({REPORT_FILE})"]
    for card, _, _ in failure_cards(decision, directory):
        if card.link:
            facts = ", ".join(filter(None, (card.state, card.id, card.count)))
            lines.append(
                f"- [{escaped(card.title)}]({card.link}) ({facts}). Faults that it needs: {escaped(card.needs)}."
            )
    return "\n".join(lines) + "\n"


def _markdown_point(decision: Decision, point: Point) -> Iterator[str]:
    """Yield the text of a point. Its finding is shown in full if the merge is blocked, or if it has a failed run."""
    text = with_code(summary.point_text(decision, point))
    is_merge_blocked = bool(decision.blocking_sections)
    yield f"**{text}**\n" if is_merge_blocked else f"{text}\n"
    finding = point.finding
    if finding is not None and (is_merge_blocked or finding.run):
        yield from _markdown_finding(point.section, finding)


def _markdown_finding(section: Section, finding: Finding) -> Iterator[str]:
    """Yield a finding's code, events and details, and what to do about it."""
    if finding.source:
        for line in finding.source.splitlines():
            yield f"    {printable(line)}"
        yield ""
    if finding.events:
        for number, event in enumerate(finding.events, 1):
            yield f"{number}. {with_code(event)}"
        yield ""
    # If the symptom was shortened, one of the details has its full text.
    symptom_start = finding.symptom.rstrip(".…")
    for detail in finding.details:
        repeats_symptom = bool(symptom_start) and detail.startswith(symptom_start)
        if not repeats_symptom:
            yield f"- {with_code(detail)}"
    for action in actions(section, finding):
        yield f"- {action.label}: {code(action.text)}"
    yield ""


def _markdown_table(decision: Decision) -> Iterator[str]:
    """Yield the table of results, unless it would have no rows."""
    sections = summary.rows(decision)
    if not sections:
        return
    yield "| Splitbrain checked | Result | Evidence |"
    yield "|---|---|---|"
    for section in sections:
        label = escaped(summary.row_label(decision, section))
        evidence = with_code(summary.row_evidence(section))
        yield f"| {label} | {MARKS[section.word]} {section.word} | {evidence} |"
    yield ""


def github_annotations(decision: Decision) -> Iterator[str]:
    """Yield the workflow commands with which GitHub Actions shows findings at their lines, and limitations."""
    coverage_annotations_left = ANNOTATIONS_MAX
    for section, finding in _findings_to_annotate(decision):
        annotations = _finding_annotations(section, finding)
        warns_of_coverage = section.question == EXERCISED and not finding.stops
        if warns_of_coverage:
            annotations = annotations[:coverage_annotations_left]
            coverage_annotations_left -= len(annotations)
        yield from annotations
    for point in summary.points(decision):
        if point.limitation is not None:
            yield f"::warning title={_github_property(point.section.title)}::{_github_message(point.text)}"


def _findings_to_annotate(decision: Decision) -> list[tuple[Section, Finding]]:
    """Return all findings except notes. Failures come first, because GitHub shows only the first few."""
    found = [
        (section, finding)
        for section in decision.sections
        for finding in section.answer.findings
        if finding.level != "note"
    ]
    return sorted(found, key=lambda pair: not pair[1].stops)


def _finding_annotations(section: Section, finding: Finding) -> list[str]:
    """Return an annotation for each place of a finding, or one without a location if it has no place."""
    level = _github_level(finding)
    title = _github_property(section.title)
    paragraphs = [finding.symptom, finding.text, *finding.details]
    message = _github_message("\n".join(paragraph for paragraph in paragraphs if paragraph))
    if not finding.places:
        return [f"::{level} title={title}::{message}"]
    annotations = []
    for place in finding.places:
        location = f"file={_github_property(place.file)},line={place.first},endLine={place.last}"
        annotations.append(f"::{level} {location},title={title}::{message}")
    return annotations


def _github_level(finding: Finding) -> str:
    if finding.stops:
        return "error"
    if finding.accepted:
        return "notice"
    return "warning"


def _github_message(text: str) -> str:
    """Escape the message of a workflow command."""
    return printable(text).replace("%", "%25").replace("\n", "%0A")


def _github_property(text: str) -> str:
    """Escape the value of a workflow command's property, such as ``title``."""
    return _github_message(text).replace(":", "%3A").replace(",", "%2C")


def junit(decision: Decision) -> str:
    """Return JUnit XML with a test case for each section. The case of an inconclusive answer fails."""
    cases = [_junit_case(section) for section in decision.sections]
    if decision.word == "not tested":  # GitLab hides the output of the cases that pass.
        reason = summary.reason(decision)
        is_rejected = decision.verdict == "unknown"
        outcome = Outcome("failure", reason, "unknown") if is_rejected else Outcome("skipped", reason)
        cases.insert(0, case("gate", "a changed line ran", outcome=outcome))
    return document(suite("gate", cases, properties={"base": decision.base, "head": decision.head}))


def _junit_case(section: Section) -> Element:
    answer = section.answer
    classname = f"gate.{section.protocol}" if section.protocol else "gate"
    text = "\n".join(console_lines(section))
    if answer.verdict == "valid":
        skip = Outcome("skipped", answer.summary) if answer.skipped else None
        return case(classname, section.question, section.seconds, skip, text)
    failure = Outcome("failure", _junit_failure_message(answer), answer.verdict, text)
    return case(classname, section.question, section.seconds, failure)


def _junit_failure_message(answer: Answer) -> str:
    """Return why a test case fails. It ends with the anomalies, by which CI tools can group failures."""
    if answer.verdict == "invalid":
        first_failure = next(finding for finding in answer.findings if finding.stops)
        text = first_failure.text
        anomalies = first_failure.anomalies
    else:
        undecided = [finding for finding in answer.findings if finding.is_undecided]
        text = answer.undecided
        anomalies = [anomaly for finding in undecided for anomaly in finding.anomalies]
    if not anomalies:
        return text
    return f"{text} [{', '.join(anomalies)}]"


def html(decision: Decision, directory: Path) -> str:
    """Return the HTML report. Its links are relative to ``directory``, where it will be stored."""
    asked = [section for section in decision.sections if not skipped.is_after_failure(section.answer)]
    cards = failure_cards(decision, directory)
    return assets.render(
        "gate.html.j2",
        ("commands.js", "served.js"),
        decision=decision,
        origin=origin(directory),
        cards=cards,
        failure_count=count_by_state([shown.card.state for shown in cards]),
        link=lambda page: url(Path(page), directory),
        asked=asked,
        outcome=_outcome,
        listed=_further_limitations,
        summary=summary,
        as_command=Command,
        tones=TONES,
    )
