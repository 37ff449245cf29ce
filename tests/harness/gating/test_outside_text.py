"""Text from a node's log, a file's name or a branch stays text in the gate's reports."""

from __future__ import annotations

from xml.etree.ElementTree import fromstring

import msgspec
import pytest

from harness.gating.answers import Answer, Finding, SourceRange
from harness.gating.output import reports, terminal
from harness.gating.results.decision import CORRECT, Decision, Section
from splitbrain_io.console import say


@pytest.mark.parametrize("text", ["###[stop-commands]x", "\uffff", "caf\udce9"])
def test_all_reports_can_be_read(tmp_path, capsys, text):
    finding = Finding(
        text=text,
        details=[text],
        symptom=text,
        proof=text,
        source=f"    1  {text}",
        places=[SourceRange(text, 1, 1)],
    )
    section = Section(text, CORRECT, Answer(summary=text, findings=[finding]))
    decision = Decision(ref=text, base="", head="", is_dirty=False, command=text, sections=[section])
    reports.write(decision, tmp_path)
    fromstring((tmp_path / reports.JUNIT_FILE).read_bytes())
    msgspec.json.decode((tmp_path / reports.DECISION_FILE).read_bytes(), type=Decision)
    say("\n".join(reports.console_lines(section)))
    for line in terminal.lines(decision, tmp_path):
        say(*line)
    printed = capsys.readouterr().out + "\n".join(reports.github_annotations(decision))
    assert b"##[" not in printed.encode()
