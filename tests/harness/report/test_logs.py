"""The log lines in a report, and what it says about the system that was tested."""

from __future__ import annotations

import shutil

import pytest

from harness.campaigns.output.html_report import _compare_logs
from harness.report import run_report
from harness.storage import logs
from harness.storage.launch import record_launch
from tests.harness.report import synthetic
from tests.harness.report.node_logs import SECOND, TRACEBACK, write_log
from tests.harness.report.reader import Text, entries


def section(run, name):
    return run_report(run).read_text().partition(f'<section id="{name}"')[2].partition("</section>")[0]


def test_lines_around_the_damage_stand_between_the_faults_and_stay_text(tmp_path):
    synthetic.make(tmp_path, "linearizability", 1000)
    lines = [(-3, "booting"), (0.7, "<script>peer 1 gone"), (0.8, "<script>peer 2 gone"), (900, "farewell")]
    write_log(tmp_path, lines)
    shown = section(tmp_path, "logs")
    assert shown.index("Fault begins") < shown.index("&lt;script&gt;peer") < shown.index("Fault ends")
    assert shown.count("gone") == 1
    assert not any(word in shown for word in ("booting", "farewell", "<script"))


def test_a_run_without_times_shows_its_errors(tmp_path):
    synthetic.make(tmp_path, "linearizability", 1000)
    write_log(tmp_path, [(0, "INFO calm"), (0, "[ERROR] broken")], has_times=False)
    shown = section(tmp_path, "logs")
    assert "broken" in shown
    assert "calm" not in shown
    assert "When" not in shown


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
    shown = section(tmp_path, "logs")
    assert shown.count("n0:") == 1
    assert shown.index("<summary><code>KeyError") < shown.index("<pre>Traceback")


def test_a_long_log_keeps_the_part_around_the_failure(tmp_path, monkeypatch):
    monkeypatch.setattr(logs, "BYTES_MAX", 2000)
    synthetic.make(tmp_path, "linearizability", 1000)
    early, late = [(-1, "loaded a page")] * 999, [(4, "closed a page")] * 999
    write_log(tmp_path, [*early, (0.55, "ERROR out of balance"), *late])
    assert "n0:1000<" in section(tmp_path, "logs")
    (error,) = (one for one in entries(run_report(tmp_path).read_text()) if one["look"] == "error")
    assert (error["text"], error["time"]) == ("ERROR out of balance", 0.55 * SECOND)
