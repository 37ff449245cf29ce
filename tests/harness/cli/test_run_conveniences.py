"""``run --dry-run``, the table of a matrix, ``--open``, and the order of the main help."""

from __future__ import annotations

import re
import webbrowser
from pathlib import Path

import pytest

from harness.campaigns.runner import read_state
from tests.command_line import Call
from tests.text import mentions

DEFAULTS = "name: c\ndefaults: {nodes: 3, time_limit: 1.5, quiet: 0.5, rate: 20, interval: 0.5}\n"
SMALL = ("--nodes", "1", "--time-limit", "0.3", "--seed", "1")


def test_a_dry_run_lists_the_runs_that_would_execute_and_writes_nothing(call: Call) -> None:
    Path("c.yaml").write_text(f"{DEFAULTS}matrix: {{nemesis: [kill, 'pause:one:2s']}}\nseeds: [4, 9]")
    called = call("run", "c.yaml", "--dry-run", "--junit", "junit.xml", "--summary", "summary.md")
    assert called.code == 0, called
    assert [path.name for path in Path().iterdir()] == ["c.yaml"]
    _, _, baseline, *rows = (line.split() for line in called.out.splitlines())
    assert baseline[0] == "baseline"
    assert [row[5] for row in rows] == ["1.5", "1.5", "3", "3"]
    call("run", "c.yaml", "--jobs", "1")
    runs = read_state(Path("store/latest")).runs
    executed = [(run.number + 1, run.faults, run.seed) for run in runs]
    assert [(int(row[0]), row[8], int(row[6])) for row in rows] == executed


def test_a_dry_run_adds_up_the_time_on_real_clusters(call: Call) -> None:
    Path("c.yaml").write_text("{name: c, defaults: {time_limit: 58}, baseline: false, seeds: 3}")
    assert mentions(call("run", "c.yaml", "--dry-run", "--env", "process").out, "3 min")
    assert " min" not in call("run", "c.yaml", "--dry-run").out


@pytest.mark.parametrize(
    ("rest", "table"),
    [
        ("matrix: {nemesis: [kill, 'pause:one']}", ["raft", "kill valid", "pause:one valid"]),
        (
            "runs: [{matrix: {workload: [register, g-set]}}]",
            ["raft raft", "register g-set", "No faults valid valid"],
        ),
        ("", []),
    ],
    ids=["faults", "workloads", "no matrix"],
)
def test_a_matrix_prints_its_table(call: Call, rest: str, table: list[str]) -> None:
    Path("c.yaml").write_text(f"{DEFAULTS}baseline: false\n{rest}")
    _, *lines, _verdict, _report = call("run", "c.yaml", "--jobs", "1").out.splitlines()
    assert [" ".join(line.split()) for line in lines if not line.startswith("warning")] == table


@pytest.mark.parametrize(
    "command",
    [
        ("test", *SMALL),
        ("run", "c.yaml", "--jobs", "1"),
        pytest.param(("hunt", "--runs", "0", "--short-runs", "1", "--seed", "1"), marks=pytest.mark.nightly),
        ("report", "latest"),
    ],
    ids=lambda command: command[0],
)
def test_open_shows_the_report(call: Call, monkeypatch: pytest.MonkeyPatch, command: tuple[str, ...]) -> None:
    opened: list[str] = []
    monkeypatch.setattr(webbrowser, "open", lambda url: opened.append(url) or True)
    Path("c.yaml").write_text(f"{DEFAULTS}baseline: false")
    call("test", *SMALL)
    assert opened == []
    call(*command, "--open")
    page = Path("store/latest/report.html").resolve()
    assert page.is_file()
    assert opened == [page.as_uri()]


def test_without_a_browser_the_verdict_stands(call: Call, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(webbrowser, "open", lambda _: False)
    called = call("test", *SMALL, "--open")
    assert called.code == 0
    assert "BROWSER" in called.err


def test_the_main_help_begins_with_a_teams_work_and_ends_with_our_protocols(call: Call) -> None:
    listed = call("--help").out.partition("Test a system:\n")[2].partition("Exit codes")[0].splitlines()
    commands = [line.split()[0] for line in listed if re.match(r"  \w", line)]
    assert commands[:6] == ["init", "doctor", "test", "run", "hunt", "gate"]
    assert commands[-4:] == ["bugs", "evidence", "fleet", "advise"]
