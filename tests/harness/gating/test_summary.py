"""What a reviewer reads of a gate: its wording, its length, and when a pass is green."""

from __future__ import annotations

from pathlib import Path

import pytest
from msgspec.structs import replace

from benchmarks.detection.gate import amber_rows
from harness.gating.answers import Answer, Finding, SourceRange, merge_adjacent, numbered_lines
from harness.gating.output import reports, terminal
from harness.gating.results import skipped
from harness.gating.results.decision import (
    CHECKED,
    CORRECT,
    DEPLOYABLE,
    EXERCISED,
    SLOWER,
    TESTED,
    Decision,
    Section,
)
from harness.gating.simulated.coverage import timing_changes
from harness.gating.simulated.upgrades import deployment
from harness.gating.unexecuted_statements import NO_LINE_RAN
from harness.hunting.scheduling.simulated_scheduler import SimulatedScheduler
from harness.hunting.search_space.space import search_space
from harness.limitations import Kind, Limitation
from harness.planning.spec import RunSpec
from tests.golden import assert_golden, screen_lines
from tests.harness.gating import projects
from tests.harness.gating.projects import REFACTORED, REWRITTEN, end_hunts_after, only_the_hunt, project
from tests.text import mentions

__all__ = ["only_the_hunt", "project"]  # fixtures

VARYING = {r"\b[0-9a-f]{10}\b": "0123456789", r"\d+(?= simulated)": "N", r"(?<=\.py:)\d+": "LINE"}
UNREACHED = f"{projects.CORRECT}\n\ndef delete(data):\n    data.clear()\n"
STALE = Finding(
    text="New failure: stale read.",
    anomalies=["linearizability:nonlinearizable"],
    events=["0.100 s: n0 acknowledged the write.", "0.200 s: A read on n1 returned null."],
    symptom="Stale read: on key 0, a read returned an older value than an earlier response had confirmed.",
    proof="Cause: the change to Node.read (kv.py:11-19).",
    details=["Cause: the change to Node.read (kv.py:11-19)."],
    places=[SourceRange("kv.py", 11, 19)],
    source="\n".join(f"{line:>5}  step({line})" for line in range(11, 20)),
    run="run",
)
SYNCS = Finding(text="The syncs per operation went from 1 to 2.", key="syncs", percent=100)
RARE = Finding(
    text="This failure is too rare to tell.",
    symptom="After a power loss, n0 could not start: bad checksum in wal/0003.",
    level="warning",
    failure="3cc8e1f",
    may_be_old=True,
    run="run",
    is_undecided=True,
)
UNATTRIBUTED = Limitation(Kind.NOT_SEPARATED, "a failure could not be attributed to either version")
CASES = {
    "failed": {
        CORRECT: Answer(summary="", findings=[STALE]),
        **{question: skipped.after_failure() for question in (DEPLOYABLE, SLOWER, EXERCISED)},
    },
    "slower": {SLOWER: Answer(summary="", findings=[SYNCS]), EXERCISED: skipped.after_failure()},
    "inconclusive": {CORRECT: Answer(summary="", findings=[RARE], limitations=[UNATTRIBUTED])},
}


def test_an_open_failure_that_two_questions_have_met_is_offered_once():
    answer = Answer(summary="", findings=[replace(RARE, is_undecided=False)])
    assert printed(decided({CORRECT: answer, DEPLOYABLE: answer})).count(f"accept {RARE.failure}") == 1


def decided(answers, systems=("kv",)):
    passed = {one: Answer(summary="Checked.") for one in (CORRECT, CHECKED, DEPLOYABLE, SLOWER, EXERCISED)}
    sections = [Section(name, *one) for name in systems for one in (passed | answers).items()]
    return Decision(
        ref="main", base="a" * 40, head="b" * 40, is_dirty=False, command="gate", sections=sections
    )


def printed(decision):
    return "".join(f"{line.text}\n" for line in terminal.lines(decision, Path("report.html")))


@pytest.mark.needs("git")
@pytest.mark.usefixtures("only_the_hunt")
@pytest.mark.parametrize(
    ("name", "source", "amber"),
    [
        ("passed", REFACTORED, []),
        ("warning", REWRITTEN, ["Exercised"]),
        ("not-tested", UNREACHED, ["Exercised"]),
    ],
    ids=["passed", "warning", "not-tested"],
)
def test_without_a_difference_only_a_covered_change_is_green(project, monkeypatch, name, source, amber):
    end_hunts_after(monkeypatch, 20)
    monkeypatch.setattr(SimulatedScheduler, "cpu_share", 1.0)
    monkeypatch.setattr(deployment, "answer", lambda *_, **__: Answer(summary="Checked."))
    monkeypatch.setattr("harness.cli.gate.say_if_uncompiled", lambda: None)
    project.edit(source)
    called = project.gate("--minutes=30")
    assert called.code == 0
    assert amber_rows(project.result("summary.md")) == amber
    assert screen_lines(called.out) <= 13
    assert_golden(f"gate-{name}", f"{called.out}\n{project.result('summary.md')}", VARYING)


@pytest.mark.parametrize("name", CASES)
def test_the_wording_of_a_change_that_does_not_pass(name):
    decision = decided(CASES[name])
    assert_golden(f"gate-{name}", f"{printed(decision)}\n{reports.markdown(decision)}")


def test_many_failures_and_many_systems_fit_on_the_screen():
    failed = decided(
        {CORRECT: Answer(summary="", findings=[STALE, *(replace(SYNCS, key=str(n)) for n in range(20))])}
    )
    assert screen_lines(printed(failed)) <= 15 - 2
    assert mentions(printed(failed), "more in the report")
    assert screen_lines(printed(decided({}, systems="abcdefg"))) <= 8 - 1


@pytest.mark.parametrize(("level", "word"), [("note", "passed"), ("warning", "warning")])
def test_a_note_is_only_in_the_report(tmp_path, level, word):
    decision = decided({SLOWER: Answer(summary="", findings=[Finding(text="Remark", level=level)])})
    assert decision.word == word
    assert "Remark" in reports.html(decision, tmp_path)
    for text in (
        printed(decision),
        reports.markdown(decision),
        "".join(reports.github_annotations(decision)),
    ):
        assert ("Remark" in text) == (level == "warning")


def test_every_edit_to_a_check_is_listed_and_none_blocks():
    names = [f"item-{number}" for number in range(20)]
    edits = [Finding(text=name, level="warning") for name in names]
    decision = replace(decided({CHECKED: Answer(summary="", findings=edits)}), is_strict=True)
    assert (decision.word, decision.verdict) == ("warning", "valid")
    assert mentions(reports.markdown(decision), *names)
    assert mentions(printed(decision), *names)


@pytest.mark.parametrize("is_strict", [False, True])
@pytest.mark.parametrize(("exempt", "is_demanded"), [([], True), (["README.md"], False)])
def test_a_gate_without_runs_is_not_tested(exempt, is_demanded, is_strict):
    decision = replace(decided({}, systems=()), skipped=exempt, is_strict=is_strict)
    is_rejected = is_strict and is_demanded
    assert decision.verdict == ("unknown" if is_rejected else "valid")
    for text in (printed(decision), reports.markdown(decision)):
        assert "Not tested" in text
        assert "Passed" not in text
    assert ("<failure" in reports.junit(decision)) == is_rejected


def test_a_change_is_tested_if_one_system_ran_it():
    decision = replace(decided({EXERCISED: Answer(summary="", limitations=[NO_LINE_RAN])}), is_strict=True)
    assert (decision.word, decision.verdict) == ("not tested", "unknown")
    decision.sections.append(Section("other", TESTED, Answer(summary="")))
    assert (decision.word, decision.verdict) == ("warning", "valid")


def test_adjacent_lines_keep_their_indentation(tmp_path):
    file = tmp_path / "core.py"
    file.write_text("    if a:\n        return\n    b()\n    c()\n")
    places = merge_adjacent([SourceRange(str(file), line, line) for line in (1, 2, 4)])
    assert numbered_lines(places).splitlines() == ["    1  if a:", "    2      return", "    4  c()"]


@pytest.mark.needs("git")
@pytest.mark.parametrize(("delay", "retimed"), [("2_000_000", 2), ("10**6", 0)])
def test_another_timeout_is_a_difference(project, monkeypatch, delay, retimed):
    monkeypatch.setattr(timing_changes, "PAIRS_PER_DIFFERENCE", 3)
    source = "from splitbrain import SetTimer\n" + REFACTORED.replace(
        "[write]", "[write, SetTimer('t', DELAY, DELAY)]"
    )
    project.commit(source.replace("DELAY", "1_000_000"))
    project.edit(source.replace("DELAY", delay))
    assert timing_changes.retimed_runs(search_space(RunSpec(system="protocol.py")), "main", 1, 2) == retimed
