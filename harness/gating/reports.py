"""Presents a gate's decision: for a terminal, as Markdown and annotations for a pull request, as JUnit and HTML."""

from __future__ import annotations

import os
import shlex
from collections.abc import Iterator
from pathlib import Path
from typing import Any
from urllib.parse import quote
from xml.etree.ElementTree import Element, SubElement, indent, tostring

import msgspec

from harness.campaigns.markdown_summary import escaped, markdown_table
from harness.gating import acceptance
from harness.gating.answers import Finding
from harness.gating.decision import ANNOTATIONS_MAX, CHECKED, NOTICED, Decision, Section
from harness.report import assets
from harness.shrinking import regression
from harness.storage import shrunk
from harness.storage.store import write_atomic
from splitbrain_io.printable import printable

DECISION_FILE, SUMMARY_FILE, JUNIT_FILE, REPORT_FILE = "gate.json", "summary.md", "junit.xml", "report.html"
MARKS, WARNING_MARK = {"valid": "✅", "invalid": "❌", "unknown": "❓"}, "⚠"
FINDINGS_MAX = 5
"""how many findings of one question the summary and the terminal show"""


def write(decision: Decision, directory: Path) -> Path:
    """Write all files of a decision, and return its HTML report."""
    write_atomic(directory / DECISION_FILE, msgspec.json.encode(_encodable(msgspec.to_builtins(decision))))
    write_atomic(directory / SUMMARY_FILE, markdown(decision))
    write_atomic(directory / JUNIT_FILE, junit(decision))
    return assets.write(directory / REPORT_FILE, _encodable(html(decision, directory)))


def _encodable(value: Any) -> Any:
    """Escape the bytes that are no UTF-8, as in the name of a file or a branch, in all strings of a JSON value."""
    if isinstance(value, dict):
        return {key: _encodable(one) for key, one in value.items()}
    if isinstance(value, list | tuple):
        return [*map(_encodable, value)]
    return value.encode(errors="backslashreplace").decode() if isinstance(value, str) else value


def _heading(finding: Finding) -> str:
    where = f"{finding.places[0].file}:{finding.places[0].first}: " if finding.places else ""
    accepted = f" Accepted because {finding.accepted}" if finding.accepted else ""
    return f"{where}{finding.text}{accepted}"


def _actions(section: Section, finding: Finding) -> Iterator[tuple[str, str]]:
    """Yield what the author can do about a finding, each with the command or the line to copy."""
    if finding.run:
        yield "Replay it", shlex.join(["splitbrain", "replay", finding.run])
        if (test := Path(finding.run, shrunk.FOLDER, regression.FILE)).is_file():
            yield "Confirm a fix", shlex.join(["pytest", str(test)])
    line = acceptance.suggestion(section.protocol, finding)
    if finding.stops and line:
        yield f"If it is intended, add this line to {acceptance.FILE}", line
    elif _awaits_acceptance(finding):
        yield f"If the base has it too, add this line to {acceptance.FILE}", line


def _awaits_acceptance(finding: Finding) -> bool:
    return finding.key.startswith(acceptance.OF_THE_BASE) and not finding.accepted


def _worst_first(section: Section) -> list[Finding]:
    return sorted(section.answer.findings, key=lambda one: (not one.stops, not _awaits_acceptance(one)))


def _shown(section: Section) -> list[Finding]:
    """Return the findings for the summary. No edit to a check may hide behind others."""
    return _worst_first(section)[: None if section.question == CHECKED else FINDINGS_MAX]


def _omitted(section: Section) -> list[str]:
    more = len(section.answer.findings) - len(_shown(section))
    return [f"The report has {more} more."] if more > 0 else []


def _described(section: Section, finding: Finding) -> list[str]:
    actions = (f"{what}: {text}" for what, text in _actions(section, finding))
    return [" ".join(line.split()) for line in (_heading(finding), *finding.details, *actions)]


def _outcome(section: Section) -> str:
    answer = section.answer
    still_open = f" Still open: {answer.undecided}." if answer.undecided else ""
    return " ".join(f"{answer.summary}{still_open}".split())


def _reason(section: Section) -> str:
    """Say why an answer fails the change, or why it is still open."""
    stops = (_heading(finding) for finding in section.answer.findings if finding.stops)
    return next(stops, f"Still open: {section.answer.undecided}.")


def _has_warning(section: Section) -> bool:
    answer = section.answer
    return answer.verdict == "valid" and bool(answer.findings or answer.skipped or answer.weak)


def _tone(section: Section) -> str:
    """Return the class that gives an answer its colour and sign on the page."""
    answer = section.answer
    if not _has_warning(section):
        return answer.verdict
    return "expected" if any(finding.accepted for finding in answer.findings) else "warning"


def console_lines(section: Section) -> Iterator[str]:
    """Yield the lines of an answer. Each begins with our own text, so a CI server takes none for a command."""
    yield f"{section.title} {section.word.capitalize()}. {_outcome(section)}"
    for finding in _shown(section):
        heading, *rest = _described(section, finding)
        yield f"  - {heading}"
        yield from (f"    | {line}" for line in rest)
    yield from (f"  {line}" for line in _omitted(section))
    yield from (f"  {' '.join(line.split())}" for line in section.answer.tolerated)


def markdown(decision: Decision) -> str:
    """Return the summary for a pull request."""
    lines = [f"## Splitbrain: {escaped(decision.headline)}", ""]
    for section in decision.deciding:
        lines += [
            f"**{escaped(section.title)} {section.word.capitalize()}.** {escaped(_reason(section))}",
            "",
        ]
    lines += [escaped(decision.versions), ""]
    if not decision.sections:
        return "\n".join(lines)
    rows = [(one.protocol or "all", one.question, _marked(one), _outcome(one)) for one in decision.sections]
    lines += markdown_table(("System", "Question", "Answer", "Checked"), rows)
    for section in sorted(decision.sections, key=lambda one: one.answer.verdict != "invalid"):
        if not (section.answer.findings or section.answer.tolerated):
            continue
        lines += [f"### {escaped(section.title)}", ""]
        for finding in _shown(section):
            lines.append(
                f"- **{escaped(_heading(finding))}**" if finding.stops else f"- {escaped(_heading(finding))}"
            )
            lines += [f"  - {escaped(detail)}" for detail in finding.details]
            lines += [f"  - {what}: {_code(text)}" for what, text in _actions(section, finding)]
        lines += [f"- {escaped(line)}" for line in section.answer.tolerated]
        lines += ["", *(f"{line}\n" for line in _omitted(section))]
    return "\n".join([*lines, f"Repeat the gate: {_code(decision.command)}", ""])


def _marked(section: Section) -> str:
    """Return the answer after a sign, because "no" is good for one question and bad for the others."""
    return f"{WARNING_MARK if _has_warning(section) else MARKS[section.answer.verdict]} {section.word}"


def _code(text: str) -> str:
    """Return text as inline code, between more backticks than it has."""
    fence = "`" * (text.count("`") + 1)
    return f"{fence} {printable(' '.join(text.split()))} {fence}"


def github_annotations(decision: Decision) -> Iterator[str]:
    """Yield the commands by which GitHub Actions shows findings at their lines. It shows only the first few."""
    found = [(section, one) for section in decision.sections for one in section.answer.findings]
    room = ANNOTATIONS_MAX
    for section, finding in sorted(found, key=lambda pair: not pair[1].stops):
        level = "error" if finding.stops else "notice" if finding.accepted else "warning"
        message = _for_github("\n".join([finding.text, *finding.details]))
        title = f"title={_property(section.title)}"
        places = [f"file={_property(p.file)},line={p.first},endLine={p.last},{title}" for p in finding.places]
        places = places or [title]
        if section.question == NOTICED and not finding.stops:
            places = places[:room]
            room -= len(places)
        yield from (f"::{level} {place}::{message}" for place in places)


def _for_github(text: str) -> str:
    return printable(text).replace("%", "%25").replace("\n", "%0A")


def _property(text: str) -> str:
    return _for_github(text).replace(":", "%3A").replace(",", "%2C")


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
        SubElement(case, "failure", type="unknown", message=decision.headline)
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
            stops = (finding.text for finding in section.answer.findings if finding.stops)
            message = next(stops, section.answer.undecided)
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
        outcome=_outcome,
        reason=_reason,
        tone=_tone,
        findings=_worst_first,
        heading=_heading,
        actions=_actions,
    )
