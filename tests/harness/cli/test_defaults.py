"""A system's defaults fit it, and people's own words work or get the right hint."""

from __future__ import annotations

import json
from pathlib import Path

import pytest

import splitbrain
from harness.campaigns.defining.campaign import Overrides, load, plan
from harness.diagnosis.console import run_headline
from harness.report import run_report
from harness.running.recording import resource_use
from nemeses import registry as nemeses
from nodes.systems import SYSTEMS
from tests.command_line import refused


def planned(tmp_path, text):
    (tmp_path / "c.yaml").write_text(f"name: c\n{text}\n")
    return [run.spec for run in plan(load(tmp_path / "c.yaml"), Overrides(), "c.yaml")]


@pytest.mark.nightly_except("gossip")
@pytest.mark.parametrize("system", ["gossip", "notes", "hybrid"])
def test_a_system_without_linearizable_registers_passes_by_default(call, system):
    assert call("test", "--system", system, "--time-limit", "1", "--rate", "50", "--seed", "1").code == 0
    splitbrain.run(system, time_limit=1, rate=50).assert_valid()


def test_a_campaign_takes_the_systems_workload_unless_it_names_one_or_is_exact(tmp_path):
    specs = planned(tmp_path, f"matrix: {{system: {list(SYSTEMS)}}}")
    with_own = {spec.system for spec in specs if spec.workload != "register"}
    assert with_own == {"gossip", "notes", "hybrid", "fleet-bft"}
    for text in ("defaults: {system: gossip, workload: register}", "defaults: {system: gossip, exact: true}"):
        assert [spec.workload for spec in planned(tmp_path, text)] == ["register"]


def test_a_campaign_takes_a_count_of_seeds_and_single_fault_names(tmp_path):
    plain = planned(tmp_path, "seeds: 2\nmatrix: {nemesis: [kill, 'partition, pause', none]}")
    assert plain == planned(tmp_path, "seeds: [1, 2]\nmatrix: {nemesis: [[kill], [partition, pause], []]}")
    in_group = planned(tmp_path, "runs: [{seeds: 3, defaults: {nemesis: kill}}]")
    assert [(spec.seed, spec.nemesis) for spec in in_group] == [(seed, ["kill"]) for seed in (1, 2, 3)]


@pytest.mark.parametrize(
    ("flag", "word", "meant"),
    [
        ("--nemesis", "crash", "kill"),
        ("--nemesis", "crash:leader", "kill"),
        ("--nemesis", "clock-skew", "clock"),
        ("--nemesis", "clock:skew", "clock"),
        ("--nemesis", "equivocate", "byzantine:equivocate"),
        ("--nemesis", "Disk_Full", "disk:full"),
        ("--nemesis", "paus", "pause"),
        ("--system", "Tendermint", "bft"),
    ],
)
def test_a_common_word_gets_the_right_hint(call, flag, word, meant):
    refused(call("test", flag, word), f"mean {meant!r}?")


def test_an_unrelated_word_gets_the_list_and_every_synonym_leads_to_a_fault(call):
    refused(call("test", "--nemesis", "quake"), "partition, link")
    assert all(nemeses.get(name) for name in nemeses.SYNONYMS.values())


@pytest.mark.nightly
def test_the_number_of_byzantine_nodes_has_a_flag_that_the_report_repeats(call):
    call(
        "test",
        "--system",
        "bft",
        "--nemesis",
        "byzantine",
        "--liars",
        "2",
        "--time-limit",
        "1",
        "--rate",
        "20",
    )
    assert "--liars 2" in Path("store/latest/report.html").read_text()


@pytest.mark.parametrize(
    ("starved", "warns"), [({"seconds": 7, "of": 12}, True), (None, False), ("7", False)]
)
def test_starvation_is_named_beside_the_verdict(tmp_path, starved, warns):
    directory = splitbrain.run(nodes=1, time_limit=0.5, rate=20, store=tmp_path).directory
    results = json.loads((directory / "results.json").read_text())
    results["summary"]["starved"] = starved
    (directory / "results.json").write_text(json.dumps(results))
    header = run_report(directory).read_text().partition("<header")[2].partition("</header>")[0]
    assert ("starved" in run_headline(directory)[0], "starved" in header) == (warns, warns)


@pytest.mark.nightly
@pytest.mark.parametrize("is_starved", [True, False])
def test_a_real_run_reports_what_it_measured(call, monkeypatch, is_starved):
    monkeypatch.setattr(resource_use, "SAMPLE_S", 0.1)
    monkeypatch.setattr(resource_use, "STARVED_MIN_S", 0.1)
    monkeypatch.setattr(resource_use, "STARVED", 0.0 if is_starved else float("inf"))
    called = call(
        "test", "--env", "process", "--nodes", "1", "--time-limit", "0.5", "--quiet", "0", "--rate", "20"
    )
    assert ("starved" in called.out.partition("verdict:")[0]) is is_starved
