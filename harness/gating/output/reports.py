"""Presents a gate's decision: as Markdown and annotations for a pull request, as JUnit and HTML."""

from __future__ import annotations

import os
from collections.abc import Iterator
from pathlib import Path
from typing import Any
from urllib.parse import quote
from xml.etree.ElementTree import Element, SubElement, indent, tostring

import msgspec

from harness.campaigns.output.markdown_summary import escaped
from harness.diagnosis.prose import code_spans
from harness.gating.answers import Finding
from harness.gating.output import summary
from harness.gating.output.summary import Point, actions, heading, worst_first
from harness.gating.results import skipped
from harness.gating.results.decision import ANNOTATIONS_MAX, NOTICED, Decision, Section
from harness.limitations import Effect, Limitation
from harness.report import assets
from harness.storage.store import write_atomic
from splitbrain_io.printable import printable

DECISION_FILE, SUMMARY_FILE, JUNIT_FILE, REPORT_FILE = "gate.json", "summary.md", "junit.xml", "report.html"
MARKS = {
    "passed": "✅",
    "accepted": "✅",
    "failed": "❌",
    "undecided": "❓",
    "warning": "⚠",
    "not checked": "○",
    "not measured": "○",
}
TONES = {
    "passed": "valid",
    "accepted": "expected",
    "failed": "invalid",
    "undecided": "unknown",
    "warning": "warning",
    "not checked": "not-checked",
    "not measured": "not-checked",
}
"""the classes that give a result its colour and sign on the page"""


def write(decision: Decision, directory: Path) -> Path:
    """Write all files of a decision, and return its HTML report."""
    write_atomic(directory / DECISION_FILE, msgspec.json.encode(_encodable(_stored(decision))))
    write_atomic(directory / SUMMARY_FILE, markdown(decision))
    write_atomic(directory / JUNIT_FILE, junit(decision))
    return assets.write(directory / REPORT_FILE, _encodable(html(decision, directory)))


def _stored(decision: Decision) -> dict[str, Any]:
    """Return the content of ``gate.json``, which also has what follows from the kinds of the limitations."""
    content: dict[str, Any] = msgspec.to_builtins(decision)
    for section, stored in zip(decision.sections, content["sections"], strict=True):
        answer = section.answer
        limitations = [msgspec.to_builtins(one) | {"effect": one.effect} for one in answer.limitations]
        stored["answer"] |= {"undecided": answer.undecided, "weak": answer.weak, "limitations": limitations}
    return content


def _encodable(value: Any) -> Any:
    """Escape the bytes that are no UTF-8, as in the name of a file or a branch, in all strings of a JSON value."""
    if isinstance(value, dict):
        return {key: _encodable(one) for key, one in value.items()}
    if isinstance(value, list | tuple):
        return [*map(_encodable, value)]
    return value.encode(errors="backslashreplace").decode() if isinstance(value, str) else value


def _described(section: Section, finding: Finding) -> list[str]:
    remedies = (f"{what}: {text}" for what, text in actions(section, finding))
    anomalies = [f"Anomalies: {', '.join(finding.anomalies)}"] if finding.anomalies else []
    lines = heading(finding), *anomalies, *finding.events, *finding.details, *remedies
    return [" ".join(line.split()) for line in lines]


def _outcome(section: Section) -> str:
    answer = section.answer
    still_open = f" Still open: {answer.undecided}." if answer.undecided else ""
    return " ".join(f"{answer.summary}{still_open}".split())


def _listed(section: Section) -> list[Limitation]:
    """Return the limitations of an answer, except the one that its outcome has."""
    others = section.answer.lacking(Effect.INCONCLUSIVE)[1:]
    return [*others, *section.answer.lacking(Effect.WEAK, Effect.WARNING, Effect.NOTE)]


def console_lines(section: Section) -> Iterator[str]:
    """Yield the whole of an answer. Each line begins with our own text, so a CI server takes none for a command."""
    yield f"{section.title}: {section.word}. {_outcome(section)}"
    for finding in worst_first(section):
        first, *rest = _described(section, finding)
        yield f"  - {first}"
        yield from (f"    | {line}" for line in rest)
    for limitation in _listed(section):
        yield f"  - {' '.join(limitation.text.split())}"
        yield from (f"    | {' '.join(line.split())}" for line in limitation.details)
    yield from (f"  - {' '.join(line.split())}" for line in section.answer.tolerated)


def markdown(decision: Decision) -> str:
    """Return the summary for a pull request."""
    lines = [f"## {MARKS[decision.word]} {escaped(decision.headline)}", ""]
    points = summary.points(decision)
    for point in points:
        lines += _paragraphs(decision, point)
    if not points:
        lines += [_text(summary.reason(decision)), ""]
    if rows := summary.rows(decision):
        lines += ["| Splitbrain checked | Result | Evidence |", "|---|---|---|"]
        lines += [*(_row(decision, one) for one in rows), ""]
    remarks = summary.after_failure(decision), *summary.tolerated(decision)
    lines += [f"{_text(line)}\n" for line in remarks if line]
    what, command = summary.again(decision)
    return "\n".join([*lines, f"{escaped(decision.versions)} {what}: {_code(command)}", ""])


def _row(decision: Decision, section: Section) -> str:
    label, evidence = escaped(summary.label(decision, section)), _text(summary.statement(section))
    return f"| {label} | {MARKS[section.word]} {section.word} | {evidence} |"


def _text(text: str) -> str:
    """Escape a text, but keep its names in backticks as code. A bar in one would end the cell of a table."""
    parts = []
    for part, is_code in code_spans(" ".join(text.split())):
        if is_code and "|" not in part:
            parts.append(f"`{printable(part)}`")
        else:  # escaping strips the spaces at both ends
            parts.append(
                " " * part.startswith(" ") + escaped(part) + " " * (part != " " and part.endswith(" "))
            )
    return "".join(parts)


def _paragraphs(decision: Decision, point: Point) -> Iterator[str]:
    """Yield a point as Markdown. A failure comes with its lines of code, and with what to do."""
    text, finding = _text(summary.named(decision, point)), point.finding
    yield f"**{text}**\n" if decision.deciding else f"{text}\n"
    if finding is None or not (finding.run or decision.deciding):
        return
    if finding.source:
        yield "".join(f"    {printable(line)}\n" for line in finding.source.splitlines())
    if finding.events:
        yield "".join(f"{number}. {_text(one)}\n" for number, one in enumerate(finding.events, 1))
    said = finding.symptom.rstrip(".…")  # a detail may repeat it at greater length
    yield from (f"- {_text(one)}" for one in finding.details if not (said and one.startswith(said)))
    yield from (f"- {what}: {_code(line)}" for what, line in actions(point.section, finding))
    yield ""


def _code(text: str) -> str:
    """Return text as inline code, between more backticks than it has."""
    fence = "`" * (text.count("`") + 1)
    return f"{fence} {printable(' '.join(text.split()))} {fence}"


def github_annotations(decision: Decision) -> Iterator[str]:
    """Yield the commands by which GitHub Actions shows findings at their lines. It shows only the first few."""
    found = [
        (section, one)
        for section in decision.sections
        for one in section.answer.findings
        if one.level != "note"
    ]
    room = ANNOTATIONS_MAX
    for section, finding in sorted(found, key=lambda pair: not pair[1].stops):
        level = "error" if finding.stops else "notice" if finding.accepted else "warning"
        message = _for_github("\n".join(filter(None, [finding.symptom, finding.text, *finding.details])))
        title = f"title={_property(section.title)}"
        places = [f"file={_property(p.file)},line={p.first},endLine={p.last},{title}" for p in finding.places]
        places = places or [title]
        if section.question == NOTICED and not finding.stops:
            places = places[:room]
            room -= len(places)
        yield from (f"::{level} {place}::{message}" for place in places)
    for point in summary.points(decision):
        if point.limitation is not None:
            yield f"::warning title={_property(point.section.title)}::{_for_github(point.text)}"


def _for_github(text: str) -> str:
    return printable(text).replace("%", "%25").replace("\n", "%0A")


def _property(text: str) -> str:
    return _for_github(text).replace(":", "%3A").replace(",", "%2C")


def _message(section: Section) -> str:
    """Return why a test case fails, with the identifiers of its anomalies for the tools that group failures."""
    findings = section.answer.findings
    deciding = [one for one in findings if one.stops][:1] or [one for one in findings if one.is_undecided]
    text = deciding[0].text if section.answer.verdict == "invalid" else section.answer.undecided
    anomalies = ", ".join(signature for one in deciding for signature in one.anomalies)
    return f"{text} [{anomalies}]" if anomalies else text


def junit(decision: Decision) -> str:
    """Return JUnit XML with a test case for each protocol and question. An inconclusive one fails."""
    failures = sum(section.answer.verdict != "valid" for section in decision.sections)
    is_too_weak = decision.is_strict and bool(decision.weaknesses)
    tests = max(1, len(decision.sections)) + is_too_weak
    totals = {"tests": str(tests), "failures": str(failures + is_too_weak), "errors": "0"}
    suites = Element("testsuites", totals)
    suite = SubElement(suites, "testsuite", totals, name="gate")
    properties = SubElement(suite, "properties")
    for name, commit in (("base", decision.base), ("head", decision.head)):
        SubElement(properties, "property", name=name, value=commit)
    if not decision.sections:
        SubElement(suite, "testcase", classname="gate", name="no protocol is affected", time="0")
    if is_too_weak:
        case = SubElement(suite, "testcase", classname="gate", name="the pass is not weak", time="0")
        SubElement(case, "failure", type="unknown", message="; ".join(decision.weaknesses))
    for section in decision.sections:
        group = f"gate.{section.protocol}" if section.protocol else "gate"
        case = SubElement(
            suite, "testcase", classname=group, name=section.question, time=f"{section.seconds:.3f}"
        )
        text = "\n".join(console_lines(section))
        if section.answer.verdict == "valid":
            if section.answer.skipped:
                SubElement(case, "skipped", message=section.answer.summary)
            SubElement(case, "system-out").text = text
        else:
            message = _message(section)
            SubElement(case, "failure", type=section.answer.verdict, message=message).text = text
    indent(suites)
    return f'<?xml version="1.0" encoding="UTF-8"?>\n{printable(tostring(suites, encoding="unicode"))}\n'


def html(decision: Decision, directory: Path) -> str:
    """Return the report, with links that are relative to its ``directory``."""

    def link(page: str | Path) -> str:
        return quote(bytes(Path(os.path.relpath(page, directory)))) if Path(page).is_file() else ""

    return assets.render(
        "gate.html.j2",
        (),
        decision=decision,
        link=link,
        asked=[one for one in decision.sections if not skipped.is_after_failure(one.answer)],
        outcome=_outcome,
        listed=_listed,
        summary=summary,
        tones=TONES,
    )
