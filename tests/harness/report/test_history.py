"""The report of a history alone: of any origin, with what it has and without what it lacks."""

from __future__ import annotations

import msgspec

from checkers import check, history
from checkers.columns import History
from checkers.result import Result
from harness.diagnosis.operations import Operations
from harness.report import history_report
from harness.report.history import timeline_rows
from tests.harness.report import synthetic
from tests.harness.report.histories import CYCLE, STALE, made
from tests.harness.report.reader import Text, payload
from tests.text import mentions


def report(tmp_path, found, results, **more):
    more |= {"name": "h.edn", "command": "splitbrain check h.edn"}
    return Text(history_report(tmp_path / "page.html", found, results, **more).read_text("utf-8"))


def test_a_history_without_times_is_told_by_its_order(tmp_path):
    found = made(STALE)
    page = report(tmp_path, found, [check(found, checker="linearizability", model="register")])
    text = " ".join(page.text)
    assert mentions(page.h1, "Invalid:", "acknowledged write", "missing")
    assert "4\u20135" in page.text
    assert "Latency" not in text
    assert "0.000 s" not in text


def test_a_cycle_without_times_names_its_ops(tmp_path):
    found = made(CYCLE)
    text = report(tmp_path, found, [check(found, checker="list-append")]).text
    assert "client 0, ops 0, 2" in text
    assert any(line.startswith("T1: client 0, ops 0, 2: append x 1") for line in text)
    assert "0.000000" not in " ".join(text)


def test_a_history_with_times_has_latency_and_no_word_of_runs_faults_and_nodes(tmp_path):
    found = made(STALE, step=10**9, begin=99 * 10**9)
    page = report(tmp_path, found, [check(found, checker="linearizability", model="register")])
    text = " ".join(page.text)
    assert "104.000 s" in page.text
    assert payload((tmp_path / "page.html").read_text())["has"] == {
        "times": True,
        "nodes": False,
        "keys": False,
    }
    assert "splitbrain check h.edn" in page.text
    for word in ("fault", "Fault", "replay", "Nodes", "Seed", "this run"):
        assert word not in text


def test_a_valid_history_says_what_was_judged(tmp_path):
    found = made([*STALE[:5], (2, "ok", "read", 2)])
    page = report(tmp_path, found, [check(found, checker="linearizability", model="register")])
    assert mentions(page.h1, "Valid:", "3 operations", "3 ok", "linearizability")


def test_what_another_nemesis_did_is_named(tmp_path):
    lines = [
        *STALE[:4],
        ("nemesis", "info", "start-partition", "majority"),
        ("nemesis", "info", "kill", ["n1"]),
    ]
    found = made(lines, step=1000)
    text = report(tmp_path, found, [check(found, checker="linearizability", model="register")]).text
    assert text[text.index("Nemesis operations (not shown)") + 1] == "kill and start-partition"


def test_moments_of_a_history_without_times_are_op_indexes(tmp_path):
    lines = [(0, "invoke", "add", 1), (0, "ok", "add", 1), (1, "invoke", "read", None), (1, "ok", "read", [])]
    found = made([*lines, (1, "invoke", "read", None), (1, "ok", "read", [])])
    text = report(tmp_path, found, [check(found, checker="set-full")]).text
    told = next(line for line in text if line.startswith("Element 1"))
    assert "client 0 at op 1," in told
    assert "0.000000" not in told


def test_nothing_at_all_is_a_page_too(tmp_path):
    assert report(tmp_path, made([]), []).h1.startswith("Unknown: ")


def test_faults_and_roles_are_shown_where_they_are_known(tmp_path):
    folder = tmp_path / "run"
    synthetic.make(folder, "linearizability", 1000)
    found = History.from_ops(history.read(folder / "history.jsonl"))
    judged = msgspec.json.decode((folder / "results.json").read_bytes())
    results = msgspec.convert(judged["results"], list[Result])
    text = " ".join(report(tmp_path, found, results, trace=folder / "trace.jsonl").text)
    assert mentions(text, "n2 (leader)", "all others (partition")
    assert dict(payload((tmp_path / "page.html").read_text())["roles"])["n2"]


def test_who_comes_after_an_unknown_outcome_has_the_row_of_who_went():
    lines = [(n, kind, "write", n) for n in (0, 1) for kind in ("invoke", "ok")]
    lines += [
        (1, "invoke", "write", 3),
        (1, "info", "write", 3),
        (6, "invoke", "write", 4),
        (6, "ok", "write", 4),
    ]
    assert timeline_rows(Operations(made(lines))) == {"0": 0, "1": 1, "6": 1}
    assert timeline_rows(Operations(made([*lines, (7, "invoke", "read", None)]))) == {
        "0": 0,
        "1": 1,
        "6": 1,
        "7": 2,
    }


def test_of_clients_that_take_turns_all_are_still_seen_when_some_operations_are_left_out():
    lines = [(n % 20, kind, "write", n) for n in range(4000) for kind in ("invoke", "ok")]
    operations = Operations(made(lines))
    for share in (2, 4, 5, 10):
        chosen = operations.chosen(share, {8})
        assert 8 in chosen.lines
        assert 0.9 < len(chosen.begin) * share / len(operations) < 1.1
        assert len(set(operations.history.process[chosen.lines].tolist())) == 20
