"""How a gate tells a failed run, shows the change, and chooses among what was tolerated."""

from __future__ import annotations

import json
from pathlib import Path
from types import SimpleNamespace

import pytest
from msgspec.structs import replace

from checkers.result import Tolerated
from harness.executing.entries.workload_totals import CheckedScope
from harness.gating.answers import Answer, Finding, SourceRange
from harness.gating.output import reports
from harness.gating.real.asking import tolerated_events
from harness.gating.real.executing.runs import RealRun
from harness.gating.results import diff, skipped
from harness.gating.results.decision import CORRECT, DEPLOYABLE, SLOWER, Section
from harness.gating.results.failed_runs import SUBJECT, finding_of_run
from harness.planning.spec import RunSpec
from tests.harness.diagnosis.real_runs import ERROR, dead_node
from tests.harness.gating.test_summary import UNATTRIBUTED, decided, printed
from tests.text import mentions

SIGN = "progress:dead-node"


@pytest.mark.parametrize("is_undecided", [False, True])
def test_every_output_opens_with_the_node_and_only_files_for_tools_have_identifiers(tmp_path, is_undecided):
    level = "warning" if is_undecided else "failure"
    found = [replace(finding_of_run(dead_node(tmp_path / "a"), SIGN, f"Found: {SUBJECT}."), level=level)]
    found[0].is_undecided = is_undecided
    decision = decided(
        {CORRECT: Answer(summary="", findings=found, limitations=[UNATTRIBUTED] * is_undecided)}
    )
    page = reports.write(decision, tmp_path).read_text()
    markdown = reports.markdown(decision)
    verdict = next(line for line in printed(decision).splitlines() if line.startswith(decision.headline))
    for opening in (verdict, markdown.splitlines()[2], page.split("<article")[1].split("<p>")[1]):
        assert mentions(opening, "power loss", "n0 could not start", ERROR)
    assert not any(SIGN in text for text in (markdown, printed(decision), page))
    assert mentions(reports.junit(decision), SIGN)
    assert "](report.html)" in (tmp_path / "summary.md").read_text()
    assert json.loads((tmp_path / "gate.json").read_text())["sections"][0]["answer"]["findings"][0][
        "anomalies"
    ]


def test_a_cluster_that_did_not_start_is_told_by_its_error(tmp_path):
    finding = finding_of_run(tmp_path, "startup:failed", f"New: {SUBJECT}.", f"node n0 exited: {ERROR}")
    assert ERROR in finding.symptom
    assert "startup:failed" not in finding.text


def test_what_was_skipped_takes_one_line_and_names_are_code(tmp_path):
    finding = Finding(text="The rule `<Lease>` and `a|b` failed @all.")
    decision = decided({CORRECT: Answer(summary="", findings=[finding]), SLOWER: skipped.after_failure()})
    decision.sections += [Section("other", one, skipped.after_failure()) for one in (CORRECT, DEPLOYABLE)]
    page, markdown = reports.html(decision, tmp_path), reports.markdown(decision)
    for text in (page, markdown, printed(decision)):
        [line] = [line for line in text.splitlines() if "other" in line and "Skipped" in line]
        assert mentions(line, "No slower")
        assert skipped.ALREADY_FAILED not in text
    assert "<code>&lt;Lease&gt;</code>" in page
    assert "rule `<Lease>` and a\\|b" in markdown
    assert "@all" not in markdown


def written(directory: Path, name: str, text: str) -> Path:
    (directory / name).write_text(text)
    return directory / name


def test_the_diff_marks_the_harmful_lines_and_what_they_replaced(tmp_path):
    filler = "".join(f"line{n}\n" for n in range(20))
    old = written(tmp_path, "old", f"a = min(x, y)\n{filler}b = 1\n{filler}sync()\nreply()\n")
    new = written(tmp_path, "new", f"a = x\n{filler}b = 2\n{filler}reply()\n")
    versions = [("added", None, old), ("core.py", old, new), ("data", None, written(tmp_path, "data", "\0"))]
    files = diff.differences(versions, [SourceRange("core.py", 1, 1), SourceRange("core.py", 43, 43)])
    assert [file.name for file in files] == ["core.py", "added", "data"]
    marked = [line.sign + line.text for hunk in files[0].hunks for line in hunk if line.is_harmful]
    assert marked == ["-a = min(x, y)", "+a = x", "-sync()"]
    assert files[2].omitted
    decision = replace(decided({CORRECT: Answer(summary="", findings=[Finding(text="Harm.")])}), diff=files)
    assert reports.html(decision, tmp_path).count(' harmful">') == len(marked)


def test_a_long_diff_keeps_the_harm_and_drops_secrets(tmp_path, monkeypatch):
    monkeypatch.setattr(diff, "LINES_MAX", 5)
    monkeypatch.setenv("API_TOKEN", "s3cr3t-value")
    long = written(tmp_path, "long", "s3cr3t-value\n" * 10)
    harmful, other = diff.differences([("a", None, long), ("b", None, long)], [SourceRange("b", 9, 9)])
    assert (harmful.name, harmful.is_harmful, other.hunks) == ("b", True, [])
    assert other.omitted
    assert "s3cr3t" not in repr(harmful)


def real_run(name, *kinds):
    scope = CheckedScope(tolerated={"startup": [Tolerated(kind, 1, f"saw {kind}") for kind in kinds]})
    return RealRun(RunSpec(), Path(name), entry=SimpleNamespace(scope=scope))


def test_only_what_is_more_frequent_or_weakens_the_verdict_is_notable():
    runs = [real_run(f"001-base-{n}", "usual") for n in range(4)]
    runs += [real_run(f"001-change-{n}", "usual", "frequent") for n in range(4)]
    pairs = tolerated_events.paired(runs)
    hunt = [real_run("hunt", "usual", "once", "dropped-output"), *(change for _, change in pairs)]
    lines = " ".join(tolerated_events.notable(hunt, pairs))
    assert mentions(lines, "frequent", "dropped-output")
    assert "usual" not in lines
    assert "once" not in lines
