"""What a first campaign needs: hints, the time left, ``latest``, and a page that shows what was exercised."""

from __future__ import annotations

import json
from pathlib import Path

import pytest

from harness.campaigns.defining.campaign import Campaign, Overrides, load, plan
from harness.campaigns.output.fault_table import default_table
from harness.campaigns.output.time_left import TimeLeft
from harness.campaigns.runner import read_state
from harness.cli.run import check_plan
from harness.executing.entries import histograms
from harness.executing.entries.journal_entry import FaultEffects
from harness.storage.run_ids import run_id
from tests.command_line import refused
from tests.harness.campaigns.entries import entry
from tests.text import mentions

SHORT = """name: c
defaults:
  {nodes: 3, time_limit: 1.5, quiet: 0.5, rate: 30,
   faults: [{start_ms: 500, stop_ms: 700, family: kill, shape: one, target: one}]}
seeds: 2
baseline: false
"""


@pytest.mark.parametrize(
    ("text", "hint"),
    [
        ("defaults: {duration: 1}", ["time_limit"]),
        ("defaults: {faults: [partition, kill]}", ["nemesis"]),
        ("matrix: {faults: [partition, kill]}", ["nemesis"]),
        ("matrix: {faults: [[partition], [kill]]}", ["nemesis"]),
        ("system: raft", ["under `defaults`"]),
        ("protocols: [raft, bft]", ["`system`", "matrix"]),
        ("runs: [{time-limit: 3}]", ["runs[0]", "time_limit", "defaults"]),
        ("defaults: {seeds: 3}", ["top level"]),
        ("max_recovery_s: 3", ["`criteria`"]),
        ("thresholds: {invalid: 1}", ["'criteria'"]),
        ("critera: {invalid: 1}", ["'criteria'"]),
        ("criteria: {invlid: 1}", ["criteria:", "'invalid'"]),
        ("criteria: {invalid: none}", ["criteria.invalid"]),
        ("criteria: {min_effective: {kil: 1}}", ["criteria.min_effective"]),
        ("criteria: {}\ngate: {}", ["`gate`", "`criteria`"]),
        ("runs: 10", ["seeds"]),
    ],
)
def test_a_first_guess_is_pointed_to_the_right_key(call, text, hint):
    Path("c.yaml").write_text(f"name: c\n{text}\n")
    refused(call("run", "c.yaml"), *hint)


@pytest.mark.parametrize("key", ["criteria", "gate"])
def test_the_pass_criteria_have_two_names(tmp_path, key):
    path = tmp_path / "c.yaml"
    path.write_text(f"name: c\n{key}: {{max_recovery_s: 3}}\n")
    assert load(path).criteria.max_recovery_s == 3


def test_the_first_example_of_the_manual_can_be_copied(tmp_path):
    page = (Path(__file__).parents[3] / "docs" / "campaigns.md").read_text()
    path = tmp_path / "three.yaml"
    path.write_text(page.partition("```yaml")[2].partition("```")[0])
    planned = plan(load(path), Overrides(), path.name)
    check_plan(planned, path.name)
    assert {run.spec.system for run in planned} == {"raft", "gossip", "bft"}


def test_quick_simulated_runs_do_not_shorten_the_estimate_for_real_ones():
    campaign = Campaign(name="c", defaults={"time_limit": 58}, matrix={"env": ["sim", "process"]}, seeds=3)
    now = 0
    left = TimeLeft(plan(campaign, Overrides(), "c"), lambda: now)
    left.skip(entry(0))
    estimates = []
    for number, took_s in enumerate([1, 1, 120, 120, 120], 1):
        now += took_s
        left.finished(entry(number))
        estimates.append(left.suffix.removeprefix("; about "))
    assert estimates == ["3 min left", "3 min left", "4 min left", "2 min left", ""]


def test_baselines_show_that_a_later_system_is_slower():
    campaign = Campaign(name="c", matrix={"system": ["raft", "bft"]}, seeds=10)
    left = TimeLeft(plan(campaign, Overrides(), "c"), iter([0, 1, 6, 6]).__next__)
    left.finished(entry(-1, nemesis=[]))
    left.finished(entry(-2, nemesis=[], system="bft"))
    assert mentions(left.suffix, "60 s")


def test_short_faults_are_reported_and_latest_leads_to_a_run(call):
    Path("c.yaml").write_text(SHORT)
    out = call("run", "c.yaml", "--jobs", "1").out
    directory = Path("store/latest")
    page = (directory / "report.html").read_text()
    for text in (out, page, (directory / "summary.md").read_text(), (directory / "junit.xml").read_text()):
        assert mentions(text, "in 2 runs", "too short")
    runs = read_state(directory).runs
    assert mentions(
        page.partition("by-fault cards")[2].partition("</table>")[0],
        "seeds 1..2",
        f"replay {run_id(directory / runs[1].folder)}",
    )
    (lengths,) = histograms.fault_lengths(runs)
    assert (lengths.title, list(lengths.counts.values())) == ("kill", [0, 2, 0, 0, 0, 0])

    assert mentions(call("check", "latest").err, "replay")
    assert call("replay", "latest").code == 0
    assert (directory / runs[0].folder / "report.html").is_file()
    assert json.loads(call("check", "latest", "--json").out)["valid"] is True
    assert call("export", "latest", "--format", "edn").out.startswith("{")
    assert mentions(call("evidence", "verify", "latest").err, "no evidence.json")
    refused(call("check", "latest", "--store", "empty"), "no runs")
    assert "1 kill" in call("test", "-v", "--schedule", "latest", "--time-limit", "1", "--rate", "20").out


def test_the_page_warns_of_late_faults_as_the_console_does(call, monkeypatch):
    monkeypatch.setattr("harness.running.run.LATE_S", -1.0)
    Path("c.yaml").write_text(SHORT)
    out = call("run", "c.yaml", "--jobs", "1").out
    for text in (out, *(Path("store/latest", name).read_text() for name in ("report.html", "summary.md"))):
        assert mentions(text, "in 2 runs, faults were injected", "late")


def test_any_campaign_has_a_table_of_systems_by_faults():
    paused = {"nemesis": ["pause"], "fault_effects": {"pause": FaultEffects(ineffective=1)}}
    planted = {"bug": "b", "expect": "invalid", "cell": 2}
    table = default_table(
        [
            entry(0),
            entry(1, workload="bank", verdict="invalid"),
            entry(2, **paused),
            entry(3, nemesis=[], fault_effects={}),
            entry(4, **planted, **paused),
            entry(5, **planted, verdict="invalid", caught=True, caught_by=["a:b"]),
        ]
    )
    tones = {label: [cell and cell.tone for cell in cells] for label, cells in table.rows.items()}
    assert tones == {
        "kill": ["invalid", "expected"],
        "pause": ["unknown", "missed"],
        "No faults": ["valid", None],
    }
    assert [run.seed for run in table.rows["kill"][0].runs] == [1, 2]


def test_a_wide_table_is_split():
    table = default_table(entry(n, system=f"s{n}") for n in range(6))
    assert [len(part.columns) for part in table.parts()] == [4, 2]


def test_leader_changes_are_counted_only_where_there_is_a_leader():
    runs = [entry(leader_changes=n) for n in (0, 3, 5, 6, 99)]
    (raft,) = histograms.elections([*runs, entry(system="gossip")])
    assert list(raft.counts.values()) == [1, 0, 0, 2, 1, 1]
