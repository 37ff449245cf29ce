"""Each kind of limitation reaches every output, and has the effect that the table gives it."""

from __future__ import annotations

import json
from pathlib import Path
from xml.etree import ElementTree as ET

import msgspec
import pytest

from harness.campaigns.results import campaign_limitations
from harness.diagnosis import run_limitations
from harness.executing.entries.workload_totals import CheckedScope
from harness.gating.answers import Answer
from harness.gating.output import reports, summary, terminal
from harness.gating.results.decision import EXERCISED, SLOWER, Decision, Section
from harness.limitations import FORMER_KINDS, MORE_TIME, RULES, Effect, Kind, Limitation
from splitbrain_loader.names import ROOT
from tests.harness.campaigns.entries import entry

COMMAND = "gate --minutes=2 --seed=1 --require-tested"
SMALL = "--nodes 3 --time-limit 2 --rate 20 --seed 3"
CAMPAIGN = "name: c\nbaseline: false\ndefaults: {nodes: 3, time_limit: 2, rate: 20}\n"
SEARCHES = {
    "run": "run c.yaml",
    "hunt": "hunt --system raft --runs 0 --short-runs 2 --seed 1 --jobs 1 --workload register",
}


def sample(kind: Kind) -> Limitation:
    """Its words suggest other flags and another effect than its kind has, so that nothing may go by them."""
    return Limitation(kind, f"lack-{kind} of a --seed", f"remedy-{kind} without --minutes")


def decided(*limitations: Limitation, is_strict: bool = False) -> Decision:
    sections = [
        Section("kv", question, Answer(summary="Checked.", limitations=[one]))
        for question, one in zip((EXERCISED, SLOWER), limitations, strict=False)
    ]
    return Decision(
        ref="main",
        base="a",
        head="b",
        is_dirty=False,
        command=COMMAND,
        sections=sections,
        is_strict=is_strict,
        minutes=2,
    )


def printed(decision: Decision) -> str:
    return "\n".join(line.text for line in terminal.lines(decision, Path("report.html")))


def test_every_kind_has_a_rule_and_a_row_in_the_documentation():
    assert set(RULES) == set(Kind)
    assert len(Kind) <= 20
    text = (ROOT / "docs/limitations.md").read_text()
    for kind, rule in RULES.items():
        assert f"| `{kind}` | {rule.effect} | {rule.meaning} |" in text


def test_the_kinds_of_earlier_releases_are_read():
    former = [name for names in FORMER_KINDS.values() for name in names]
    assert len({*former, *Kind}) == 39
    for name in former:
        stored = json.dumps({"kind": name, "subject": "its words"})
        assert msgspec.json.decode(stored, type=Limitation).text == "its words"
    with pytest.raises(msgspec.ValidationError):
        msgspec.json.decode('{"kind": "other", "subject": ""}', type=Limitation)


def test_a_gate_says_what_a_list_of_guarantees_means():
    decision = decided(Limitation(Kind.NEVER_CHECKED, "convergence"), is_strict=False)
    assert f"{RULES[Kind.NEVER_CHECKED].label}: convergence" in reports.markdown(decision).lower()


@pytest.mark.parametrize("is_strict", [False, True])
@pytest.mark.parametrize("kind", Kind)
def test_a_gate_shows_each_kind_in_every_output(tmp_path, kind, is_strict):
    lack, effect = sample(kind), RULES[kind].effect
    decision = decided(lack, is_strict=is_strict)
    is_open = effect is Effect.INCONCLUSIVE or (effect is Effect.UNTESTED and is_strict)
    is_shown = effect is not Effect.NOTE and RULES[kind].needs_review
    results = {Effect.INCONCLUSIVE: "inconclusive", Effect.UNTESTED: "not tested"}
    assert decision.verdict == ("unknown" if is_open else "valid")
    assert (decision.word == "passed") != is_shown

    page = reports.write(decision, tmp_path)
    junit = (tmp_path / reports.JUNIT_FILE).read_text()
    verbose = "\n".join(reports.console_lines(decision.sections[0]))
    for text in (page.read_text(), junit, verbose):
        assert lack.text in text
    assert bool(ET.fromstring(junit).findall(".//failure")) == is_open
    annotations = "\n".join(reports.github_annotations(decision))
    for text in (printed(decision), (tmp_path / reports.SUMMARY_FILE).read_text(), annotations):
        assert (lack.text in text) == is_shown

    stored = (tmp_path / reports.DECISION_FILE).read_bytes()
    answer = json.loads(stored)["sections"][0]["answer"]
    assert [(one["kind"], one["effect"]) for one in answer["limitations"]] == [(kind, effect)]
    assert json.loads(stored)["result"] == results.get(effect, "passed")
    assert answer["undecided"] == (lack.text if effect is Effect.INCONCLUSIVE else "")
    assert msgspec.json.decode(stored, type=Decision) == decision


@pytest.mark.parametrize("kind", Kind)
def test_the_suggested_command_follows_the_kind(kind):
    suggested = summary.retry_command(decided(sample(kind), is_strict=True))
    assert suggested == ("gate --seed=1 --require-tested --minutes=4" if kind is Kind.TOO_FEW_RUNS else "")


@pytest.mark.parametrize("own_estimate", [None, 3])
def test_the_command_has_the_largest_budget_that_is_needed(tmp_path, own_estimate):
    decision = decided(
        Limitation(Kind.TOO_FEW_RUNS, "too few pairs", MORE_TIME, minutes=own_estimate),
        Limitation(Kind.TOO_FEW_RUNS, "no pause", MORE_TIME, minutes=16),
    )
    assert printed(decision).endswith("--minutes=16")
    for text in (reports.markdown(decision), reports.html(decision, tmp_path)):
        assert "--minutes=16" in text


@pytest.mark.parametrize("effect", [Effect.INCONCLUSIVE, Effect.WARNING, Effect.NOTE])
@pytest.mark.parametrize("command", SEARCHES)
@pytest.mark.usefixtures("no_first_pass")
def test_campaigns_and_hunts_show_each_kind_in_every_output(call, monkeypatch, command, effect):
    lacks = [sample(kind) for kind, rule in RULES.items() if rule.effect is effect]
    monkeypatch.setattr(campaign_limitations, "_of_runs", lambda _entries: lacks)
    Path("c.yaml").write_text(CAMPAIGN)
    called = call(*SEARCHES[command].split())
    assert called.code == (2 if effect is Effect.INCONCLUSIVE else 0), called

    *_, last = (line for line in called.out.splitlines() if line.startswith("report: "))
    page = Path(last.removeprefix("report: "))
    files = [page.with_name(name).read_text() for name in ("report.html", "summary.md", "junit.xml")]
    for lack in lacks:
        assert (lack.subject in called.out) == (effect is not Effect.NOTE)
        assert (lack.remedy in called.out) == (effect is not Effect.NOTE and not lack.rule.is_routine)
        assert all(lack.text in text for text in files)
    assert not any("weak evidence" in text for text in (called.out, *files))


def test_a_test_shows_each_warning_above_its_verdict(call, monkeypatch):
    lacks = [sample(kind) for kind, rule in RULES.items() if rule.effect in (Effect.WARNING, Effect.NOTE)]
    monkeypatch.setattr(run_limitations, "of_pass", lambda *_: lacks)
    called = call("test", *SMALL.split())
    assert called.code == 0
    above, _, _ = called.out.partition("verdict: ")
    assert [lack.brief in above for lack in lacks] == [lack.effect is Effect.WARNING for lack in lacks]


@pytest.mark.parametrize(
    ("nodes", "leader_changes", "kind"),
    [(1, None, Kind.INAPPLICABLE), (3, 0, Kind.INAPPLICABLE), (3, None, Kind.NEVER_CHECKED)],
)
def test_a_single_node_or_a_leader_that_alone_serves_has_no_convergence_to_check(nodes, leader_changes, kind):
    run = entry(
        0, nodes=nodes, leader_changes=leader_changes, scope=CheckedScope(not_checked=["convergence"])
    )
    assert [one.kind for one in campaign_limitations.limitations([run])] == [kind]


def test_the_report_of_a_run_says_what_its_faults_lacked(call, monkeypatch):
    lack = sample(Kind.FAULTS_INEFFECTIVE)
    monkeypatch.setattr(run_limitations, "fixed_monotonic_clocks", lambda _faults: [lack])
    called = call("test", *SMALL.split())
    *_, last = (line for line in called.out.splitlines() if line.startswith("report: "))
    assert lack.text in Path(last.removeprefix("report: ")).read_text()
