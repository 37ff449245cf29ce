"""JUnit XML and Markdown of a campaign."""

from __future__ import annotations

from typing import Any
from xml.etree import ElementTree as ET

from checkers.result import Result
from harness.campaigns.criteria.pass_criteria import Gate, judge
from harness.campaigns.output.junit import junit
from harness.executing.entries.journal_entry import figures, recovery_s
from tests.harness.campaigns.entries import entry
from tests.harness.campaigns.stored import summary_of
from tests.text import mentions

NASTY = 'read "<5>" & \x00\x1b[31m | `x` \n\ufffe'


def test_junit_counts_what_failed() -> None:
    entries = [
        entry(0),
        entry(1, verdict="invalid", why=NASTY, anomalies=["stale-read"]),
        entry(2, verdict="unknown", why="too few"),
        entry(3, verdict="unknown", failed=True, why="splitbrain itself failed"),
        entry(4, expect="invalid", verdict="valid", group="caught"),
    ]
    judgement = judge(Gate(), entries, [], 0)
    suite = ET.fromstring(junit("c", entries, judgement)).find("testsuite")
    assert suite is not None
    cases = suite.findall("testcase")
    runs = [case for case in cases if case.get("classname") != "c.gate"]
    assert [len(case) for case in runs] == [0, 1, 1, 1, 0]
    assert [child.tag for case in runs for child in case] == ["failure", "failure", "error"]
    gate = [case for case in cases if case.get("classname") == "c.gate"]
    assert sum(len(case) for case in gate) == sum(line.startswith("NOT") for line in judgement.lines) > 0
    assert int(suite.get("failures", "0")) == sum(len(case.findall("failure")) for case in cases)
    assert int(suite.get("errors", "0")) == 1
    assert all(reason.text for case in cases for reason in case)  # GitLab does not show `message`
    assert int(suite.get("tests", "0")) == len(cases)
    assert "stale-read" in (runs[1][0].text or "")
    assert "splitbrain replay" in (runs[1][0].text or "")


def test_cases_have_names_of_their_own_that_stay_whatever_is_measured() -> None:
    def names(**measured: Any) -> list[tuple[str | None, str | None]]:
        entries = [entry(i, seed=i % 2, cell=i // 2, **measured) for i in range(4)]
        text = junit("c", entries, judge(Gate(max_recovery_s=2, min_effective=0.5), entries, [], 0))
        return [(case.get("classname"), case.get("name")) for case in ET.fromstring(text).iter("testcase")]

    one = names()
    assert len(set(one)) == len(one) > 4
    assert one == names(ok=3, max_recovery_s=7.25, elapsed_s=2.5, verdict="invalid", why="a stale read")


def test_a_green_campaign_has_no_failure() -> None:
    text = junit("c", [entry()], judge(Gate(), [entry()], [], 0))
    assert "<failure" not in text
    assert 'failures="0"' in text


def test_the_summary_shows_what_to_look_at(tmp_path) -> None:
    entries = [
        entry(0),
        entry(1, verdict="invalid", sign="set-full:lost"),
        entry(2, verdict="unknown", why=NASTY),
    ]
    earlier = figures(entries, "20260101T000000Z")
    text = summary_of(tmp_path, entries, baseline=[entry(-1, nemesis=[])], trend=[earlier])
    assert text.startswith("# c: failed")
    assert mentions(
        text.partition("## Pass")[0], "1 new failure", "### Acknowledged", "1 of 4 runs", "verdict (1)"
    )
    assert mentions(text, "&lt;5>", "\\|", "1 Jan 2026")
    assert "NOT MET" not in text
    table = [line for line in text.splitlines() if line.startswith("|")]
    assert all(line.endswith("|") for line in table)
    fine = summary_of(tmp_path, entries[:1])
    assert fine.startswith("# c: passed")
    assert "###" not in fine


def test_figures_add_up() -> None:
    total = figures(
        [entry(0), entry(1, verdict="unknown", ok=10, max_recovery_s=4.0), entry(2, max_recovery_s=None)]
    )
    assert (total.runs, total.valid, total.invalid, total.unknown) == (3, 2, 0, 1)
    assert (total.operations, total.ok, total.ok_fraction) == (300, 190, 0.633333)
    assert total.max_recovery_s == 4.0
    assert total.effective_fraction("kill") == 0.75
    assert total.effective_fraction("pause") is None


def test_recovery_leaves_out_time_without_requests() -> None:
    row = {"fault": 3, "start_ns": 1, "stop_ns": 2, "first_ok_ms": 802.0}
    measured = Result("valid", "availability", coverage={"faults": [row]})
    assert recovery_s([measured, Result("valid", "progress", coverage={"idle_ms": {"3": 800.0}})]) == 0.002


def test_recovery_counts_heals_that_left_nothing_in_force() -> None:
    def result(*rows: tuple[int, int, float | None]) -> list[Result]:
        faults = [{"start_ns": a, "stop_ns": b, "first_ok_ms": c} for a, b, c in rows]
        return [Result("valid", "availability", coverage={"faults": faults})]

    second = 1_000_000_000
    alone = (second, 2 * second, 250.0)
    assert recovery_s(result(alone)) == 0.25
    assert recovery_s(result(alone, (3 * second, 4 * second, 10.0))) == 0.25
    # the second fault was in force at the first one's heal
    assert recovery_s(result(alone, (second + 1, 4 * second, 10.0))) == 0.01
    # it began before the first success
    assert recovery_s(result(alone, (2 * second + 1, 4 * second, 10.0))) == 0.01
    assert recovery_s(result((second, 2 * second, None))) is None
    assert recovery_s([]) is None


def test_junit_names_cases_apart_and_alike_from_run_to_run() -> None:
    def names(ok: int) -> list[tuple[str | None, str | None]]:
        entries = [entry(0, ok=ok), entry(1, ok=ok, seed=1), entry(2, expect="invalid", verdict="invalid")]
        text = junit("c", entries, judge(Gate(min_ok_fraction=0.5), entries, [], 0))
        return [(case.get("classname"), case.get("name")) for case in ET.fromstring(text).iter("testcase")]

    first, second = names(1), names(9)
    assert len(set(first)) == len(first)
    assert first == second
    assert ("c.gate", "operations that succeeded") in first
