"""The report of a campaign, as text."""

from __future__ import annotations

import html

import pytest

from harness.campaigns.output.html_report import campaign_report
from harness.errors import UsageError
from harness.report.assets import BYTES_MAX
from tests.harness.campaigns.stored import write_state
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
    assert page.count('<tr data-state="surprise">') == 1
    assert '"tag invalid">1 invalid<' in page.partition("by combination")[2]


def test_a_hunt_is_met_by_one_catch_and_its_other_seeds_are_no_surprise(tmp_path):
    runs = [
        entry(**fields, bug="amnesia", expect="invalid", cell=4) for fields in ({}, {"verdict": "invalid"})
    ]
    hunt = {"cell": 4, "name": "hunt: amnesia", "bug": "amnesia", "runs": 2}
    seen = hunt | {"caught": True, "seeds": {"a:X": 1, "b:Y": 2}}
    page = write(tmp_path, runs, hunts=[seen])
    assert "1 of 1 planted bug caught" in page
    assert '<tr data-state="surprise">' not in page
    assert "a: X (seed 1), b: Y (seed 2)" in page
    # invalid, but not all that should have seen it did: what the gate does not accept, the page does not either
    missed = write(tmp_path, runs, hunts=[hunt | {"caught": False, "seeds": {"a:X": 1, "b:Y": None}}])
    assert "0 of 1 planted bug caught" in missed
    assert missed.count('<tr data-state="surprise">') == 2
    assert 'a: X (seed 1), b: Y <b class="tag invalid">not seen</b>' in missed
    # a bug caught in another cell does not count
    other = write(tmp_path, runs, hunts=[seen | {"cell": 5}])
    assert other.count('<tr data-state="surprise">') == 2


def test_runs_with_a_page_are_linked_and_others_are_not(tmp_path):
    (tmp_path / "runs" / "a b").mkdir(parents=True)
    (tmp_path / "runs" / "a b" / "report.html").write_text("")
    page = write(tmp_path, [entry(folder="runs/a b"), entry(folder="runs/2")])
    assert "runs/2/report.html" not in page
    assert 'href="runs/a%20b/report.html"' in page


def test_each_kind_of_failure_is_told_once_with_its_smallest_run(tmp_path):
    (tmp_path / "runs/1/shrunk").mkdir(parents=True)
    (tmp_path / "runs/1/shrunk/report.html").write_text("")
    lost = {"verdict": "invalid", "anomalies": ["set-full:lost"]}  # as early releases stored it
    odd = {"verdict": "invalid", "sign": "mine:odd", "why": "mine: 3 is odd"}
    page = write(tmp_path, [entry(**lost), entry(**lost, seed=2, folder="runs/2"), entry(**odd), entry()])
    failed = page[page.index(">Failures<") : page.index("Pass criteria")]
    assert "</b>, in 2 runs" in failed
    assert "set-full:lost" in failed
    assert failed.count('<a href="runs/1/shrunk/test_shrunk.py">') == 2
    assert mentions(failed, "3 is odd</b>", "mine:odd", "1 run", "register under partition, seed 1")
    assert ">Failures<" not in write(tmp_path, [entry()])


def test_baseline_and_trend_are_shown(tmp_path):
    trend = [
        {"started": f"2026010{n}T000000Z", "runs": 10, "invalid": n, "unknown": 0, "ok_fraction": 0.5}
        for n in range(3)
    ]
    page = write(tmp_path, [entry()], baseline=[entry(nemesis=[], seed=99)], trend=trend)
    assert "Without faults" in page
    assert '"num">99</td>' in page
    assert "20260102T000000Z" in page
    assert page.count("<g>") == 3


def test_a_running_campaign_says_so(tmp_path):
    assert mentions(write(tmp_path, [entry()], state="running"), "Still running</span>", "1 run")
    assert "No run has finished" in write(tmp_path, [], state="running")


@pytest.mark.nightly
def test_ten_thousand_runs_still_fit(tmp_path):
    runs = [entry(seed=n, why="because " * 20, verdict="valid" if n else "unknown") for n in range(10_000)]
    page = write(tmp_path, runs)
    assert (tmp_path / "report.html").stat().st_size < BYTES_MAX
    assert mentions(page, "7,000 more", "campaign.json")
    assert page.count('<tr data-state="surprise">') == 1


@pytest.mark.parametrize("content", [None, b"{", b"[]", b'{"runs": 3}'])
def test_what_is_no_campaign_gets_one_line(tmp_path, content):
    if content is not None:
        (tmp_path / "campaign.json").write_bytes(content)
    with pytest.raises(UsageError, match=r"^[^\n]*not a campaign[^\n]*$"):
        campaign_report(tmp_path)
