"""What a pass covers is stated in the console, the results, the reports and the Python API."""

from __future__ import annotations

import json
import shlex
import sys
from pathlib import Path

import msgspec
import pytest

import splitbrain
from checkers.collections.sets import SetFull
from checkers.result import Result, Tolerated, not_checked
from harness.campaigns.results import campaign_limitations
from harness.campaigns.results.hunt_coverage import Tried
from harness.executing.entries.workload_totals import (
    CheckedScope,
    WorkloadTotals,
    add_totals,
    overall,
    workload_lines,
)
from harness.hunting.search_space.space import never_generated, search_space
from harness.planning.spec import RunSpec
from harness.report import run_report
from tests.command_line import Call
from tests.text import mentions

GOSSIP = ("test", "--system", "gossip", "--nodes", "3", "--time-limit", "2", "--seed", "1")

NODE = """#!{python}
import json, sys
for count, line in enumerate(sys.stdin):
    m = json.loads(line)
    body = dict(m["body"], type=m["body"]["type"] + "_ok", in_reply_to=m["body"]["msg_id"])
    if count == 2:
        {mistake}
    print(json.dumps(dict(src=m["dest"], dest=m["src"], body=body)), flush=True)
"""


def directory_of(out: str) -> Path:
    return Path(next(line for line in out.splitlines() if line.startswith("report: "))[8:]).parent


@pytest.mark.nightly
def test_the_flag_beside_a_pass_makes_the_run_fail(call: Call) -> None:
    passed = call(*GOSSIP, "--verbose")
    (line,) = (line for line in passed.out.splitlines() if line.startswith("tolerated: an element"))
    flags = line.partition("pass ")[2]
    assert passed.code == 0
    assert mentions(passed.out, "Guarantee", "stale")
    directory = directory_of(passed.out)
    header = (directory / "report.html").read_text().partition("</header>")[0]
    assert mentions(header, "allowed", flags, "final reads")
    assert call(*GOSSIP, *shlex.split(flags)).code == 1

    outcome = splitbrain.check(directory)
    assert [one.type for one in outcome.tolerated["set-full"]] == ["stale"]
    assert mentions(outcome.guarantees[0], "stale")
    assert "--option linearizable=true" in outcome.diagnosis
    assert json.loads(call("check", str(directory), "--json").out)["tolerated"][0]["type"] == "stale"

    stored = json.loads((directory / "results.json").read_text())
    for result in stored["results"]:  # as an earlier release wrote them
        del result["guarantee"]
        result.pop("tolerated", None)
    (directory / "results.json").write_text(json.dumps(stored))
    page = run_report(directory).read_text()
    assert '<b class="tag not-checked">' in page
    assert SetFull.guarantee not in page


@pytest.mark.nightly_except("print()-")
@pytest.mark.parametrize(
    ("mistake", "quoted"),
    [
        ('print("debug <b>", end=" password=hunter22 ")', "debug <b>"),
        ('del body["in_reply_to"]', "echo_ok"),
        ("print()", ""),
    ],
)
def test_output_that_was_dropped_is_quoted(call: Call, mistake: str, quoted: str) -> None:
    Path("node.py").write_text(NODE.format(python=sys.executable, mistake=mistake))
    Path("node.py").chmod(0o755)
    run = (
        "test --bin ./node.py --workload echo --nodes 1 --time-limit 0.5 --rate 40 --op-timeout 0.5 --seed 1"
    )
    out = call(*run.split(), "--verbose").out
    header = (directory_of(out) / "report.html").read_text().partition("</header>")[0]
    assert ("garbage.log" in out) == ("garbage.log" in header) == bool(quoted)
    assert quoted in out
    assert "debug <b>" not in header
    assert "hunter22" not in out + header


def test_totals_add_up_by_workload() -> None:
    stale = Tolerated("stale", 3, "a read was stale", promise="consistency=linearizable")
    first = [Result("valid", "set-full", guarantee="Kept.", tolerated=[stale]), not_checked("rest", "")]
    first.append(not_checked("growth", ""))
    second = [first[0], Result("valid", "rest")]
    totals: dict[str, WorkloadTotals] = {}
    for workload, ok, results in (("g-set", 9, first), ("g-set", 1, second), ("echo", 0, [])):
        run = WorkloadTotals.of_run(10, ok, CheckedScope.of(results), is_valid=bool(results))
        add_totals(totals, {workload: msgspec.json.decode(msgspec.json.encode(run), type=WorkloadTotals)})
    counts, guarantee = workload_lines(totals)
    assert mentions(counts, "g-set 10 of 20", "echo 0 of 10")
    assert mentions(guarantee, "g-set: Kept.")
    [tolerated] = (one.line for one in campaign_limitations.tolerated(overall(totals)))
    unchecked, _ = campaign_limitations.limitations([], Tried(workloads={}, shapes={}, by_workload=totals))
    assert mentions(tolerated, "6 times in 2 runs", "promises: {consistency: linearizable}")
    assert unchecked.line.endswith(": log and memory size")


def test_a_hunt_names_the_fault_types_that_it_cannot_inject() -> None:
    space = search_space(RunSpec(system="raft"), ["register"])
    without = msgspec.structs.replace(space, faults={k: v for k, v in space.faults.items() if k != "clock"})
    assert any("clock" in one.names and "--nemesis" in one.subject for one in never_generated(without))
    assert not any("clock" in one.names for one in never_generated(space))


@pytest.mark.nightly
def test_a_hunt_reports_what_all_its_runs_covered(tmp_path: Path) -> None:
    outcome = splitbrain.hunt("gossip", runs=30, seed=1, workload="g-set", store=tmp_path)
    total = outcome.workloads["g-set"]
    assert 0 < total.ok <= total.operations
    assert outcome.tolerated["set-full"][0].count > 0
    for text in (outcome.diagnosis, outcome.report.read_text()):
        assert mentions(text, f"{total.ok:,}", outcome.guarantees[0], "--promise consistency=linearizable")
