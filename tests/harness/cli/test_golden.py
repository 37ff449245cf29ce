"""The whole output of each command for a few fixed cases, and the limits on its length."""

from __future__ import annotations

import re
import shlex
from pathlib import Path

import pytest

from harness.campaigns.scheduling.run_queues import split_into_queues
from tests.command_line import Call
from tests.golden import assert_golden, screen_lines
from tests.text import mentions

SMALL = "--nodes 3 --time-limit 3 --rate 30 --seed 3"
FAILING = f"test --bug short-read-quorum --nemesis partition:isolated-leader {SMALL} --rate 100"
HUNT = "hunt --system raft --runs 0 --short-runs 2 --seed 1 --jobs 1 --workload register"
CAMPAIGN = """
name: small
baseline: false
defaults: {nodes: 3, time_limit: 3, rate: 30, nemesis: ["kill:leader"]}
matrix: {system: [raft, gossip]}
table: {Crashes: kill}
"""
STALE_READS = """
name: stale
baseline: false
defaults: {nodes: 3, time_limit: 3, rate: 100, bug: short-read-quorum, nemesis: ["partition:isolated-leader"]}
seeds: [3, 3]
"""
NUMBERS = {r"(?<![\w/-])\d[\d,.]*(?!\w)": "N"}
"""for searches, whose counts change with each improvement"""
FOUND = {r"(?s)(?<=shrunk to ).*(?=failures found)": "SIZE:\nPROOF\n", r"\(N runs?: .*\)": "(RUNS)"}
"""So does the failure that a search meets first. Other files have the wording of a proof."""


@pytest.fixture(autouse=True)
def _same_on_every_machine(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("COLUMNS", "100")
    monkeypatch.setattr("harness.cli.hunt.say_if_uncompiled", lambda: None)


def suggested(output: str) -> list[str]:
    """Return the arguments of the command on the last line."""
    return shlex.split(output.splitlines()[-1].removeprefix("next: splitbrain "))


@pytest.mark.parametrize(
    ("name", "command", "code", "lines"),
    [
        ("test-valid", f"test --nemesis partition {SMALL}", 0, 5),
        ("test-tolerated", f"test --system gossip --nemesis kill {SMALL}", 0, 5),
        ("test-caveats", f"test --system bft --nemesis byzantine:equivocate {SMALL} --nodes 4", 0, 6),
        ("test-unknown", f"test {SMALL} --op-timeout 0.000001", 2, 15),
        ("test-invalid", FAILING, 1, 15),
    ],
    ids=["valid", "tolerated", "caveats", "unknown", "invalid"],
)
def test_a_run(call: Call, name: str, command: str, code: int, lines: int) -> None:
    called = call(*command.split())
    assert called.code == code, called
    assert screen_lines(called.out) <= lines
    assert_golden(name, called.out)


def test_each_suggested_command_leads_to_the_next(call: Call) -> None:
    failed = call(*FAILING.split(), "--store", "my runs")
    shrunk = call(*suggested(failed.out), "--jobs", "1")
    replayed = call(*suggested(shrunk.out))
    assert (failed.code, shrunk.code, replayed.code) == (1, 0, 1)
    assert_golden("shrink", shrunk.out, {r"\d+ runs tried": "N runs tried"})
    assert_golden("replay", replayed.out)
    for command in ("check", "report"):
        assert not call(command, *suggested(shrunk.out)[1:]).err


@pytest.mark.parametrize(
    ("name", "text", "code"),
    [("run-passed", CAMPAIGN, 0), ("run-failed", STALE_READS, 1)],
    ids=["passed", "failed"],
)
def test_a_campaign(call: Call, name: str, text: str, code: int) -> None:
    Path("c.yaml").write_text(text)
    called = call("run", "c.yaml", "--jobs", "1", "--no-shrink")
    assert called.code == code, called
    assert screen_lines(called.out) <= 15
    assert_golden(name, called.out)


def test_a_broken_criterion_leads_to_its_valid_run(call: Call) -> None:
    Path("c.yaml").write_text(CAMPAIGN + "gate: {max_leader_changes: 0}")
    called = call("run", "c.yaml", "--jobs", "1")
    assert_golden("run-criterion", called.out)
    header, _, rest = Path("store/latest/report.html").read_text("utf-8").partition("</header>")
    blamed = header.partition("<header")[2]
    assert mentions(blamed, "leader changes", "raft", " ".join(suggested(called.out)))
    assert "gossip" not in blamed
    table = rest.partition("</table>")[0]
    assert table.index('class="invalid"') < table.index('class="valid"')
    report = Path(call(*suggested(called.out)).out.splitlines()[-1].removeprefix("report: "))
    assert report.is_file()
    assert "raft" in report.parent.name


def test_a_failure_that_only_its_rerun_shows_has_a_proof(call: Call, monkeypatch: pytest.MonkeyPatch) -> None:
    def only_reruns(planned):
        return split_into_queues(run for run in planned if run.number < 0)

    Path("c.yaml").write_text(STALE_READS)
    call("run", "c.yaml", "--jobs", "1", "--no-shrink", "--seed", "3")
    monkeypatch.setattr("harness.campaigns.runner.split_into_queues", only_reruns)
    assert mentions(
        call("run", "c.yaml", "--jobs", "1", "--no-shrink", "--seed", "3").out, "open failure", "cut off"
    )


def test_a_failed_hunt_names_one_run(call: Call) -> None:
    called = call(*HUNT.split(), "--bug", "short-read-quorum", "--short-runs", "50", "--first")
    assert called.code == 1, called
    assert screen_lines(called.out) <= 16
    assert set(re.findall(r"(?<!failure )\b[0-9a-f]{7}\b", called.out)) == {suggested(called.out)[-1]}
    assert_golden("hunt-failed", called.out, NUMBERS | FOUND)


def test_the_files_for_ci_name_a_run_by_its_id(call: Call) -> None:
    Path("c.yaml").write_text(STALE_READS)
    called = call("run", "c.yaml", "--jobs", "1", "--no-shrink", "--store", "kept")
    command = shlex.join(["splitbrain", "replay", *suggested(called.out)[1:]])
    assert command.endswith(" --store kept")
    for name in ("junit.xml", "summary.md"):
        assert command in Path("kept/latest", name).read_text("utf-8")


@pytest.mark.usefixtures("no_first_pass")
def test_a_hunt(call: Call) -> None:
    called = call(*HUNT.split(), "--nemesis", "partition")
    assert called.code == 0, called
    assert_golden("hunt-passed", called.out, NUMBERS)
