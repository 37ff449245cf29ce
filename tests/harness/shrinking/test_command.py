"""``splitbrain shrink``: what is left of a failed run, and the test that comes with it."""

from __future__ import annotations

import runpy
from pathlib import Path
from typing import Any

import pytest

from harness.campaigns.results.journal import read_journal
from harness.running.replay import load_spec
from tests.command_line import Call, refused
from tests.text import mentions

FAILING = ("test", "--bug", "no-sessions", "--nemesis", "partition,link", "--seed", "3", "--time-limit", "3")


def test_a_failure_becomes_one_that_can_be_read(call: Call) -> None:
    called = call(*FAILING)
    assert called.code == 1, called
    folder = called.directory
    called = call("shrink", str(folder), "--jobs", "1")
    assert called.code == 0, called
    assert "raft-invariants:ExecutedOnce still occurs with" in called.out
    spec, _ = load_spec(folder / "shrunk")
    assert len(spec.faults) <= 2
    assert 0 < len(spec.operations) <= 5
    assert spec.nodes < 5
    assert (
        "\nidentical: schedule.yaml, history.jsonl, trace.jsonl\n"
        in call("replay", str(folder / "shrunk")).out
    )
    assert (folder / "shrunk" / "report.html").is_file()

    test: dict[str, Any] = runpy.run_path(str(folder / "shrunk" / "test_shrunk.py"))
    [regression] = (value for name, value in test.items() if name.startswith("test_no_sessions_"))
    with pytest.raises(AssertionError):
        regression()
    test["RUN"]["bug"] = None
    regression()


@pytest.mark.nightly
def test_a_run_with_relative_paths_shrinks_from_another_directory(
    call: Call, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    Path("mine.py").write_text("def check(operations):\n    yield 'always', operations[:1], 'it fails'\n")
    assert (
        call("test", "--checker", "mine.py", "--time-limit", "1", "--seed", "1", "--store", "runs").code == 1
    )
    Path("elsewhere").mkdir()
    monkeypatch.chdir("elsewhere")
    called = call("shrink", "latest", "--store", "../runs", "--jobs", "1")
    assert called.code == 0, called
    assert (called.directory / "report.html").is_file()


def test_a_run_that_passed_cannot_shrink(call: Call) -> None:
    call("test", "--time-limit", "1", "--seed", "1")
    refused(call("shrink", "latest"), "no violation")


@pytest.mark.nightly
def test_a_campaign_shrinks_the_first_failure_of_a_kind(
    call: Call, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("harness.cli.run.CAMPAIGN_S", 3600.0)
    (tmp_path / "c.yaml").write_text(
        "name: c\nbaseline: false\nseeds: {count: 4}\n"
        "defaults: {bug: acknowledges-before-sync, nemesis: [power-loss:all], time_limit: 2, nodes: 3, rate: 40}\n"
    )
    called = call("run", "c.yaml", "--jobs", "1")
    failed = [run for run in read_journal(tmp_path / "store/c/latest")[1] if run.verdict == "invalid"]
    first = {run.sign: run.seed for run in reversed(failed)}
    assert len(failed) > len(first)
    for seed in first.values():
        assert mentions(called.out, f"seed {seed}), shrunk to")
    assert len(list(tmp_path.glob("store/c/latest/runs/*/shrunk/test_shrunk.py"))) == len(first)
    call("run", "c.yaml", "--jobs", "1", "--no-shrink")
    assert not list(tmp_path.glob("store/c/latest/runs/*/shrunk"))


@pytest.mark.nightly
def test_so_it_does_on_a_real_cluster_and_the_test_runs(call: Call, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("harness.cli.run.CAMPAIGN_S", 600.0)
    call("init")
    service = Path("splitbrain/service.py")  # a backup that never catches up is stale on any machine
    service.write_text(service.read_text().replace("time.sleep(0.1)", "time.sleep(3600)"))
    called = call("run", "splitbrain/campaign.yaml", "--seeds", "1", "--time-limit", "2")
    assert mentions(called.out, "Stale read", "seed 1", "0 faults", "2 nodes", "reruns"), called
    [written] = Path("store/service/latest").glob("runs/*/shrunk/test_shrunk.py")
    test: dict[str, Any] = runpy.run_path(str(written))
    with pytest.raises(AssertionError):
        test["test_client_nonlinearizable"]()
