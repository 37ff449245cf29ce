"""The report of a campaign, as text."""

from __future__ import annotations

import html
import re

import pytest

from harness.campaigns.output.failure_cards import evidence
from harness.campaigns.output.html_report import campaign_report
from harness.errors import UsageError
from harness.storage.experiments import Experiments, Replay, write_experiments
from tests.harness.campaigns.stored import write_state
from tests.harness.report import synthetic
from tests.harness.report.synthetic import PAGE_BYTES_MAX
from tests.text import mentions


def entry(**changed):
    return {
        "number": 0,
        "cell": 1,
        "group": "",
        "expect": "valid",
        "folder": "runs/1",
        "seed": 1,
        "system": "raft",
        "bug": None,
        "workload": "register",
        "nemesis": ["partition"],
        "env": "sim",
        "verdict": "valid",
        "why": "",
        "anomalies": [],
        "operations": 1000,
        "ok": 950,
        "bite": {"partition": {"bit": 3, "did_not_bite": 1, "unfired": 0}},
        "elapsed_s": 1.5,
        "replay": "splitbrain replay runs/1",
        **changed,
    }


def write(folder, runs, **changed):
    write_state(folder, runs, **changed)
    return html.unescape(campaign_report(folder).read_text("utf-8"))


def test_sums_and_gate(tmp_path):
    page = write(tmp_path, [entry(), entry(seed=2, folder="runs/2")])
    assert mentions(page, "Passed</span>", "2 runs", "2 valid", "2,000 operations", "95.0 %")
    assert mentions(page, "met</b> <span>invalid runs 0")
    assert '"num">75.0 %</td>' in page


def test_an_unexpected_run_comes_first_and_marks_its_combination(tmp_path):
    page = write(
        tmp_path,
        [entry(), entry(seed=77, verdict="invalid", why="key 3")],
        code=1,
        gate={"passed": False, "lines": []},
    )
    assert mentions(page, "Failed</span>", "2 runs", "1 valid", "1 invalid")
    assert page.index('"Seed" class="num">77<') < page.index('"Seed" class="num">1<')
    assert page.count('<tr data-state="surprise"') == 1
    assert '"tag invalid">1 invalid<' in page.partition("by combination")[2]


def test_a_hunt_is_met_by_one_catch_and_its_other_seeds_are_no_surprise(tmp_path):
    runs = [
        entry(**fields, bug="amnesia", expect="invalid", cell=4) for fields in ({}, {"verdict": "invalid"})
    ]
    hunt = {"cell": 4, "name": "hunt: amnesia", "bug": "amnesia", "runs": 2}
    seen = hunt | {"caught": True, "seeds": {"a:X": 1, "b:Y": 2}}
    page = write(tmp_path, runs, hunts=[seen])
    assert "1 of 1 planted bug caught" in page
    assert '<tr data-state="surprise"' not in page
    assert "a: X (seed 1), b: Y (seed 2)" in page
    # invalid, but not all that should have seen it did: what the gate does not accept, the page does not either
    missed = write(tmp_path, runs, hunts=[hunt | {"caught": False, "seeds": {"a:X": 1, "b:Y": None}}])
    assert "0 of 1 planted bug caught" in missed
    assert missed.count('<tr data-state="surprise"') == 2
    assert 'a: X (seed 1), b: Y <b class="tag invalid">not seen</b>' in missed
    # a bug caught in another cell does not count
    other = write(tmp_path, runs, hunts=[seen | {"cell": 5}])
    assert other.count('<tr data-state="surprise"') == 2


def test_runs_with_a_page_are_linked_and_others_are_not(tmp_path):
    (tmp_path / "runs" / "a b").mkdir(parents=True)
    (tmp_path / "runs" / "a b" / "report.html").write_text("")
    page = write(tmp_path, [entry(folder="runs/a b"), entry(folder="runs/2")])
    assert "runs/2/report.html" not in page
    assert 'href="runs/a%20b/report.html"' in page


def test_an_earlier_release_gets_a_card_for_each_kind_of_failure(tmp_path):
    (tmp_path / "runs/1").mkdir(parents=True)
    (tmp_path / "runs/1/report.html").write_text("")
    lost = {"verdict": "invalid", "anomalies": ["set-full:lost"]}  # as early releases stored it
    odd = {
        "verdict": "invalid",
        "sign": "mine:odd",
        "anomalies": ["mine:odd", "set-full:lost"],
        "why": "3 is odd",
    }
    runs = [entry(**lost), entry(**lost, seed=2, folder="runs/2"), entry(**odd, folder="runs/3"), entry()]
    known = [{"state": "again", "sign": "mine:odd", "system": "raft", "workload": "register"}]
    _, first, second = write(tmp_path, runs, known=known).partition("Pass criteria")[0].split("<article")
    assert mentions(first, "missing", ">new<", "2 of 4 runs", "1 more run", 'href="runs/1/report.html"')
    assert mentions(second, "3 is odd", ">open<", "1 of 4 runs", "no experiment")
    assert "<article" not in write(tmp_path, [entry()])


def test_earlier_executions_of_a_hunt_count_its_short_runs(tmp_path):
    short = {"valid": 20, "failures": {"set-full:lost": 10}}
    hunt = {"tried": {"workloads": {}, "shapes": {}, "short": short}}
    earlier = {"started": "20260102T030405Z", "runs": 0}  # as releases before 0.10.0 stored it
    write(tmp_path / "20260102T030404Z-1", [], figures=earlier, **hunt)
    page = write(tmp_path / "20260103T000000Z-1", [entry()], trend=[earlier], **hunt)
    row = page.partition('id="executions"')[2]
    assert mentions(row, "../20260102T030404Z-1/report.html", "2 Jan 2026, 03:04", ">30<", "1 new failure")


@pytest.mark.parametrize(
    ("status", "needs", "blamed"),
    [
        ({}, "no experiment", []),
        ({"faults": [[]]}, "no fault", []),
        ({"needs": [["kill"]]}, "<b>a kill", ["kill"]),
        ({"needs": [["kill"], ["disk:slow"]]}, "a kill or a slow disk", ["kill", "disk"]),  # data
    ],
)
def test_only_a_fault_that_is_needed_is_blamed(tmp_path, status, needs, blamed):
    failure = {"sign": "set-full:lost", "id": "abc1234", "description": "Lost write"}
    failed = entry(verdict="invalid", identities=[failure], nemesis=["kill", "clock", "disk"], bite={})
    known = [failure | {"state": "new", "system": "raft", "workload": "register", "runs": 1} | status]
    page = write(tmp_path, [failed], known=known)
    assert needs in page.partition('class="needs"')[2].partition("</p>")[0]
    assert re.findall(r'scope="row">(\w+)</th><td [^>]*class="invalid"', page) == blamed


def test_experiments_with_one_run_count_unless_another_run_contradicts_them(tmp_path):
    synthetic.make(tmp_path, "linearizability")
    assert evidence(tmp_path).types is None
    assert "key 3" in evidence(tmp_path).headline
    replays = [Replay([], 1, "no failure"), Replay(["partition"], 1, "same failure")]
    write_experiments(tmp_path, Experiments(sign="", types=["partition", "kill"], replays=replays))
    assert evidence(tmp_path, had=[["partition", "clock"]]).types == [["partition"]]
    assert evidence(tmp_path, had=[["kill"]]).types is None


def test_a_running_campaign_says_so(tmp_path):
    assert mentions(write(tmp_path, [entry()], state="running"), "Still running</span>", "1 run")
    assert "No run has finished" in write(tmp_path, [], state="running")


@pytest.mark.nightly
def test_ten_thousand_runs_still_fit(tmp_path):
    runs = [entry(seed=n, why="because " * 20, verdict="valid" if n else "unknown") for n in range(10_000)]
    page = write(tmp_path, runs)
    assert (tmp_path / "report.html").stat().st_size < PAGE_BYTES_MAX
    assert mentions(page, "7,000 more", "campaign.json")
    assert page.count('<tr data-state="surprise"') == 1


@pytest.mark.parametrize("content", [None, b"{", b"[]", b'{"runs": 3}'])
def test_what_is_no_campaign_gets_one_line(tmp_path, content):
    if content is not None:
        (tmp_path / "campaign.json").write_bytes(content)
    with pytest.raises(UsageError, match=r"^[^\n]*not a campaign[^\n]*$"):
        campaign_report(tmp_path)
