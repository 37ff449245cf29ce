"""The log lines in a report, and what it says about the system that was tested."""

from __future__ import annotations

import shutil

import pytest

from harness.campaigns.output.html_report import _compare_logs
from harness.report import log_entries, run_report
from harness.storage import logs
from harness.storage.launch import record_launch
from harness.storage.redaction import MASK
from tests.harness.report import synthetic
from tests.harness.report.node_logs import JSON_WARNING, SECOND, TRACEBACK, write_log
from tests.harness.report.reader import Text, entries, payload


def section(run, name):
    return run_report(run).read_text().partition(f'<section id="{name}"')[2].partition("</section>")[0]


def records(run):
    """Return the log lines of a run's page, and the gaps between them."""
    found = payload(run_report(run).read_text())["records"]
    return [one for one in found["entries"] if "line" in one], [gap for gap in found["gaps"] if gap["node"]]


def test_one_line_of_each_kind_around_the_damage_is_notable(tmp_path):
    synthetic.make(tmp_path, "linearizability", 1000)
    write_log(tmp_path, [(-3, "booting"), (0.7, "peer 1 gone"), (0.8, "peer 2 gone"), (900, "farewell")])
    lines, gaps = records(tmp_path)
    assert ([line["line"] for line in lines], gaps) == ([1, 2, 3, 4], [])
    assert [line["text"].split()[-1] for line in lines if "note" in line] == ["gone"]


def test_a_run_without_times_has_its_lines_in_their_order(tmp_path):
    synthetic.make(tmp_path, "linearizability", 300)
    write_log(tmp_path, [(0, "INFO calm"), (0, "[ERROR] broken")], has_times=False)
    assert [(line["look"], "note" in line) for line in records(tmp_path)[0]] == [
        ("log", False),
        ("error", True),
    ]
    assert not payload((tmp_path / "report.html").read_text())["records"]["is_timed"]


@pytest.mark.parametrize(
    ("kind", "read_bytes"), [("valid", 4000), ("valid", 10**6), ("linearizability", 4000)]
)
def test_long_logs_keep_the_lines_around_every_fault_and_count_the_others(
    tmp_path, monkeypatch, kind, read_bytes
):
    monkeypatch.setattr(log_entries, "NEAREST_LINES", 150)
    monkeypatch.setattr(log_entries, "READ_BYTES", read_bytes)
    run = synthetic.make(tmp_path, kind, 1000)
    write_log(tmp_path, [(number / 200, f"request {number + 1}") for number in range(1000)])
    lines, gaps = records(tmp_path)
    assert all(line["text"] == f"request {line['line']}" for line in lines)
    for moment in (moment for fault in run.faults for moment in fault):
        assert sum(abs(line["time"] - moment) <= SECOND // 100 for line in lines) >= 3
    left_out = [
        number for gap in gaps for number in range(gap["first_line"], gap["first_line"] + gap["lines"])
    ]
    assert sorted([*left_out, *(line["line"] for line in lines)]) == list(range(1, 1001))
    assert left_out
    assert "nodes/n0/stderr.log" in Text((tmp_path / "report.html").read_text()).links


@pytest.mark.parametrize(
    ("line", "message", "fields"),
    [
        (JSON_WARNING, "peer is slow", 'peer="n2"'),
        ('{"msg":"cut off","long":"x', "cut off", '{"long":"x'),
        ('level=info msg="joined" peer=n2', "joined", "level=info  peer=n2"),
        ('{"message":7}', '{"message":7}', ""),
        ('{"msg":"login","password":"hunter2"}', "login", f'password="{MASK}"'),
    ],
)
def test_the_message_of_a_structured_line_comes_first(tmp_path, line, message, fields):
    synthetic.make(tmp_path, "valid", 20)
    write_log(tmp_path, [(0.1, line)])
    ((shown,), _) = records(tmp_path)
    assert (shown["text"], shown.get("detail", "")) == (message, fields)


@pytest.mark.nightly
@pytest.mark.parametrize(("passing", "is_led"), [("ERROR retry 7", True), ("lease 9 revived", False)])
def test_a_line_leads_only_if_no_passing_run_has_its_template(tmp_path, passing, is_led):
    for number in (1, 2):
        run = tmp_path / "runs" / str(number)
        synthetic.make(run, "linearizability", 1000)
        write_log(run, [(-1, f"lease {number} revived"), (0.7, "ERROR retry 1")])
        logs.record_templates(tmp_path, f"runs/{number}", "kvd", "invalid", "linearizability:x")
        run_report(run)
    write_log(tmp_path / "runs" / "3", [(1, passing)])
    logs.record_templates(tmp_path, "runs/3", "kvd", "valid", "")
    shutil.rmtree(tmp_path / "runs" / "3")
    _compare_logs(tmp_path)
    summary = (tmp_path / "runs" / "1" / "report.html").read_text().partition("</header>")[0]
    assert ("lease 1 revived" in summary) == is_led
    assert ("ERROR retry" in summary) != is_led


def test_the_report_names_the_version_commands_and_configuration_but_no_secret(tmp_path, monkeypatch):
    monkeypatch.setenv("KVD_TOKEN", "t0ps3cret")
    synthetic.make(tmp_path, "linearizability", 1000)
    spec = tmp_path / "run.yaml"
    spec.write_text(spec.read_text().replace("system: raft", "system: kvd.py"))
    write_log(tmp_path, [(-1, "listening on 10.0.0.1, Go Version: 1.22.1"), (-1, "kvd version=4.2.1")])
    node = tmp_path / "nodes" / "n0"
    (node / "kvd.conf").write_text("sync = never\npassword = hunter2\n")
    record_launch(node, ["kvd", f"--config={node}/kvd.conf", "--join", "t0ps3cret"])
    shown = " ".join(Text(f"<p {section(tmp_path, 'tested')}").text)
    assert all(word in shown for word in ("kvd 4.2.1", "--config=", "sync = never", "KVD_TOKEN"))
    assert not any(word in shown for word in ("t0ps3cret", "hunter2", "1.22.1", str(tmp_path)))
    assert "t0ps3cret" not in (node / "launch.json").read_text()


@pytest.mark.parametrize(
    ("node", "earlier", "is_shown"), [("n2", "calm", True), ("n2", "", False), ("n0", "calm", False)]
)
def test_a_new_error_on_a_target_of_the_fault_is_in_the_summary(tmp_path, node, earlier, is_shown):
    synthetic.make(tmp_path, "linearizability", 1000)
    error = "\x1b[31mERROR\x1b[0m torn index"
    write_log(tmp_path, [(0.1, earlier or error), (0.7, error)])
    (tmp_path / "nodes" / "n0").rename(tmp_path / "nodes" / node)
    assert ("torn index" in run_report(tmp_path).read_text().partition("</header>")[0]) is is_shown


def test_a_stack_trace_is_one_row_that_unfolds(tmp_path):
    synthetic.make(tmp_path, "linearizability", 1000)
    write_log(tmp_path, [(0.55, line) for line in TRACEBACK])
    ((line,), gaps) = records(tmp_path)
    assert (line["text"], tuple(line["more"]), gaps) == (TRACEBACK[-1], TRACEBACK, [])


def test_a_long_log_keeps_the_part_around_the_failure(tmp_path, monkeypatch):
    monkeypatch.setattr(logs, "BYTES_MAX", 2000)
    synthetic.make(tmp_path, "linearizability", 1000)
    early, late = [(-1, "loaded a page")] * 999, [(4, "closed a page")] * 999
    write_log(tmp_path, [*early, (0.55, "ERROR out of balance"), *late])
    (error,) = (one for one in entries(run_report(tmp_path).read_text()) if one["look"] == "error")
    assert (error["text"], error["time"], error["line"]) == ("ERROR out of balance", 0.55 * SECOND, 1000)
