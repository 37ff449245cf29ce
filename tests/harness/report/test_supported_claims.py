"""A report states only what the record supports, and has one word for each thing."""

from __future__ import annotations

import re
from pathlib import Path

import pytest
import yaml

from checkers import registry
from checkers.record import Record
from checkers.result import Anomaly, Result
from harness.diagnosis.case import of_run
from harness.diagnosis.findings import Findings, findings
from harness.report import run_report
from harness.storage import run_reader
from harness.storage.gate_origin import GATES, record_change
from tests.harness.diagnosis.runs import MS, NODES, Run, S, odd
from tests.harness.report.reader import Text
from tests.text import mentions

PLANNED = {"start_ms": 1000, "stop_ms": 2000, "family": "kill", "shape": "one", "target": "one"}


def schedule(directory: Path, *faults: dict[str, object]) -> None:
    (directory / "schedule.yaml").write_text(yaml.safe_dump({"format": 1, "faults": list(faults)}))


def page_text(directory: Path) -> str:
    return " ".join(Text(run_report(directory).read_text("utf-8")).text)


def outage(directory: Path, family: str, back_ms: dict[str, int], served_ms: int | None) -> Findings:
    """Analyze a fault that is planned until 2 s and recorded until 2.9 s. n0 may serve a read meanwhile."""
    down, up, takes = ("killed", "started", "life") if family == "kill" else ("paused", "resumed", "motion")
    run = Run()
    for node in back_ms:
        run.event(S, node, down)
    run.fault(0, S, "start", family, targets=list(back_ms), takes=[takes])
    if served_ms is not None:
        run.does((served_ms - 1) * MS, served_ms * MS, "n0", "read", None, 1)
    for node, ms in back_ms.items():
        run.event(ms * MS, node, up)
    run.fault(0, 2900 * MS, "stop", family, targets=list(back_ms))
    schedule(directory, PLANNED | {"family": family})
    odd(run, directory)
    return findings(of_run(run_reader.read(directory)), [])


@pytest.mark.parametrize("family", ["kill", "pause"])
@pytest.mark.parametrize(
    ("back_ms", "served_ms", "stop_ms"),
    [
        ({"n0": 2500}, None, 2500),
        ({"n0": 2500}, 2200, 2200),
        ({"n0": 2500}, 1500, 2500),
        ({"n0": 2300, "n1": 2800}, None, 2300),
        ({"n0": 1200, "n1": 2800}, None, 2800),
    ],
    ids=["ready", "serves before it is ready", "client fails over", "two nodes", "one comes back early"],
)
def test_a_fault_ends_when_its_nodes_run_again(tmp_path, family, back_ms, served_ms, stop_ms):
    found = outage(tmp_path, family, back_ms, served_ms)
    assert found.faults[0].stop == stop_ms * MS
    assert not list(found.roles.spans("n0", stop_ms * MS, 3 * S, "down", "paused"))


def test_a_page_has_one_word_for_a_client_and_one_for_no_value(tmp_path):
    run = Run()
    run.does(S, 2 * S, "n0", "write", 7)
    run.does(3 * S, 4 * S, "n0", "read", None)
    run.write(tmp_path, registry.create("linearizability").check(Record(run.ops, [], NODES, {})))
    text = page_text(tmp_path)
    assert mentions(text, "returned null", "got null", "client 2")
    assert not re.findall(r"\bnil\b|returned nothing|\bprocess \d", text, re.IGNORECASE)


@pytest.mark.parametrize(
    ("checker", "text"),
    [
        ("linearizability", 'wrote "nil by process 3" to key nil'),
        ("bft-agreement", "n1 voted for nil"),
        ("startup", "process 4242 exited: nil map"),
        ("mine", "process 1 got nil"),
    ],
)
def test_values_and_the_words_of_others_are_not_reworded(tmp_path, checker, text):
    run = Run()
    run.does(S, 2 * S, "n0", "write", 7)
    run.write(tmp_path, Result("invalid", checker, [Anomaly("odd", [0], explanation=f"Note: {text}")]))
    shown = page_text(tmp_path)
    assert shown.count(text) == shown.count("Note:") > 0


@pytest.mark.parametrize(
    ("recorded", "planned", "said"),
    [
        ({"skipped": "pay failed"}, {}, "skipped, because pay failed"),
        ({"targets": []}, {}, "does not say why"),
        ({"targets": []}, {"trigger": {"kind": "role"}}, "trigger never fired"),
    ],
)
def test_a_fault_that_was_not_injected_has_its_own_reason(tmp_path, recorded, planned, said):
    run = Run()
    run.fault(0, S, "unfired", "kill", **recorded)
    schedule(tmp_path, PLANNED | planned)
    run.write(tmp_path, Result("valid", "mine"))
    text = page_text(tmp_path)
    assert mentions(text, said)
    assert mentions(text, "never fired") is bool(planned)
    assert "killed" not in text


def test_the_checker_of_an_unknown_run_cannot_be_taken_for_the_name_of_a_fault(tmp_path):
    Run().write(tmp_path, Result("unknown", "bite", why="no call succeeded after the last injected fault"))
    results = tmp_path / "results.json"
    results.write_text(results.read_text().replace('"invalid"', '"unknown"'))
    assert mentions(page_text(tmp_path), "fault effect checker")


def test_the_run_of_a_gate_names_the_change_and_links_to_the_gate(tmp_path):
    gate = tmp_path / GATES / "abc" / "stamp"
    directory = gate / "raft" / "deployed" / "simulated-1"
    directory.mkdir(parents=True)
    odd(Run(), directory)
    assert "belongs" not in page_text(directory)
    record_change(gate, "Commit def <b>, compared with abc.")
    assert mentions(page_text(directory), "def <b>", "abc")
    assert "../../../report.html" in Text((directory / "report.html").read_text("utf-8")).links
