"""The summary starts from the affected writes, and names a suspect or a defect only if the record supports it."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from checkers import registry
from checkers.columns import columnar
from checkers.history import NEMESIS, Op
from checkers.record import Record
from checkers.result import Anomaly
from harness.diagnosis.console import history_headline
from harness.diagnosis.operations import Operation, steps_on
from harness.report import run_report
from nemeses.links import idle
from nemeses.port import LinkCount
from splitbrain._api import _of_failure
from tests.harness.diagnosis.test_diagnosis import picture
from tests.harness.diagnosis.test_headline import MS, NODES, Run, S, invalid, summary
from tests.text import mentions

STEP = 100 * MS


def cut(node: str) -> dict[str, Any]:
    return {"targets": [node], "detail": {"groups": [[node], [n for n in NODES if n != node]]}}


def sets(
    folder: Path,
    faults: list[tuple[str, float, float, dict[str, Any]]],
    missing: Mapping[str, Sequence[int]],
    *,
    writer: str = "n1",
    outcome: str = "ok",
    checker: str = "set-full",
) -> Any:
    """Summarize a run that adds element n at n * 0.1 s, and whose final reads at 200 s lack the ``missing`` ones."""
    run = Run()
    for n in range(200):
        is_missing = any(n in some for some in missing.values())
        run.does(n * STEP + MS, n * STEP + 2 * MS, writer, "add", n, type_=outcome if is_missing else "ok")
    for number, (family, start, stop, value) in enumerate(faults):
        lost = {"nodes": {node: {"lost_bytes": 99} for node in value["targets"]}}
        run.fault(number, int(start * S), "start", family, **value)
        run.fault(number, int(stop * S), "stop", family, **value, evidence={"bit": True, **lost})
    run.ops.append(Op(0, 199 * S, NEMESIS, "info", "phase", value={"name": "final"}))
    for at, node in enumerate(NODES, 200):
        run.does(
            at * S, at * S + MS, node, "read", None, [n for n in range(200) if n not in missing.get(node, ())]
        )
    run.ops.sort(key=lambda op: op.time)
    for index, op in enumerate(run.ops):
        op.index = index
    run.write(folder, registry.create(checker).check(Record(run.ops, [], NODES, {})))
    return summary(folder)


@pytest.mark.parametrize("checker", ["set-full", "convergence"])
def test_a_replica_that_lacks_writes_is_explained_by_the_partition_during_them(tmp_path, checker):
    faults = [
        ("partition", 4, 10, cut("n2")),
        ("kill", 14, 15, {"targets": ["n1"]}),
        ("partition", 17, 19, cut("n0")),
    ]
    told = sets(tmp_path, faults, {"n2": range(40, 105)}, checker=checker)
    assert mentions(told.cause, "n2 was cut off", "the 65", "60 overlapped")
    assert told.others == []
    assert mentions(told.suspicion.how, "acknowledged by n1", "on n2", "n0 and n1 reflected")
    assert told.suspicion.who == ""
    rows = picture(tmp_path)
    assert mentions(rows["n1"], "65 affected writes")
    assert mentions(rows["n2"], "cut off", "lacks 65")
    assert 'class="period"' in run_report(tmp_path).read_text("utf-8")


def test_each_fault_with_its_own_lost_writes_is_named(tmp_path):
    faults = [
        ("partition", 2, 3, cut("n2")),
        ("partition", 8, 9, cut("n0")),
        ("partition", 14, 17, cut("n0")),
    ]
    told = sets(tmp_path, faults, {"n2": range(20, 30), "n0": range(140, 170)})
    assert mentions(told.cause, "14.000", "the 40", "30 overlapped")
    assert [mentions(other, "2.000", "10 overlapped") for other in told.others] == [True]


@pytest.mark.parametrize(("family", "first"), [("power-loss", 95), ("kill", 0)])
def test_the_crash_right_after_the_lost_writes_beats_a_fault_during_them(tmp_path, family, first):
    crash = {"targets": NODES}
    faults = [("clock", 0, 19, {"targets": ["n1"]}), *((family, at, at + 0.01, crash) for at in (5, 10, 11))]
    told = sets(tmp_path, faults, dict.fromkeys(NODES, range(first, 100)))
    assert mentions(told.cause, family, "10.000", f"For {100 - first} of")
    assert "crash" in told.suspicion.defect


@pytest.mark.parametrize(("writer", "suspect"), [("n0", "n0"), ("n1", "")])
def test_only_a_node_that_acknowledged_while_cut_off_is_suspected(tmp_path, writer, suspect):
    told = sets(
        tmp_path, [("partition", 4, 10, cut("n0"))], dict.fromkeys(NODES, range(40, 100)), writer=writer
    )
    assert (told.suspicion.who, bool(told.suspicion.defect)) == (suspect, bool(suspect))


@pytest.mark.parametrize("family", ["partition", "power-loss"])
def test_nothing_is_said_about_acknowledgements_if_no_acknowledged_write_is_missing(tmp_path, family):
    told = sets(tmp_path, [(family, 4, 5, cut("n1"))], {"n2": range(39, 41)}, outcome="info")
    assert (told.suspicion.who, told.suspicion.defect) == ("", "")
    assert mentions(told.suspicion.how, "none", "acknowledged")


def test_an_imported_history_is_dated_by_its_write_and_not_by_the_read_that_saw_it():
    run = Run()
    run.fault(0, 500 * MS, "start", **cut("n0"))
    run.does(600 * MS, 1200 * MS, "n1", "broadcast", 7, type_="info")
    run.fault(0, 1300 * MS, "stop")
    run.does(1800 * MS, 1810 * MS, "n1", "read", None, [7])
    run.fault(1, 3 * S, "start", **cut("n1"))
    run.fault(1, 4 * S, "stop")
    run.ops.append(Op(len(run.ops), 9 * S, NEMESIS, "info", "phase", value={"name": "final"}))
    run.does(10 * S, 11 * S, "n1", "read", None, [7])
    run.does(12 * S, 13 * S, "n0", "read", None, [])
    result = registry.create("set-full").check(Record(run.ops, [], NODES, {}))
    lines = history_headline(columnar(run.ops), [result])
    assert mentions(lines[2], "n0 was cut off", "0.500", "overlapped")
    assert mentions(lines[-1], "on n0", "on n1 reflected")


@pytest.mark.parametrize(("cut_off", "suspect"), [("n0", "n0"), ("n1", "n1"), ("n2", "")])
def test_a_stale_read_is_blamed_on_the_node_that_acted_while_cut_off(tmp_path, cut_off, suspect):
    run = Run()
    run.fault(0, 1 * S, "start", **cut(cut_off))
    write = run.does(2 * S, 3 * S, "n0", "write", 2)
    read = run.does(4 * S, 5 * S, "n1", "read", None, 1)
    run.write(
        tmp_path, invalid("linearizability", Anomaly("nonlinearizable", write + read, data={"op": read[0]}))
    )
    assert summary(tmp_path).suspicion.who == suspect


def test_a_read_of_an_unfinished_write_suggests_no_defect(tmp_path):
    run = Run()
    cited = run.does(1 * S, 2 * S, "n0", "write", 2, type_="info") + run.does(
        2 * S, 3 * S, "n0", "read", None, 2
    )
    read = run.does(4 * S, 5 * S, "n1", "read", None, 1)
    run.write(
        tmp_path, invalid("linearizability", Anomaly("nonlinearizable", cited + read, data={"op": read[0]}))
    )
    found = summary(tmp_path).suspicion
    assert mentions(found.how, "n0 returned 2", "n1 returned 1", "unacknowledged")
    assert (found.who, found.defect) == ("", "")


def test_a_step_fault_is_named_by_the_step_that_it_hit(tmp_path):
    run = Run()
    detail = {"shape": "duplicate", "message": "any", "delay_ms": 30}
    for number, strikes in enumerate(([], [{"time_ns": 2 * S, "node": "n1", "step": "prepare to n2"}])):
        run.fault(number, 0, "start", "step", targets=NODES, detail=detail)
        run.fault(number, 9 * S, "stop", "step", evidence={"strikes": strikes, "bit": bool(strikes)})
    run.write(tmp_path, invalid("mine", Anomaly("odd", run.does(3 * S, 4 * S, "n0", "read", None, 1))))
    told = summary(tmp_path)
    assert mentions(told.cause, "prepare", "n1 to n2", "duplicated", "2.000\u20132.030")
    assert told.others == []


def test_a_lasting_violation_is_dated_by_its_period_and_not_by_an_old_event(tmp_path):
    run = Run()
    elected = run.event(155 * MS, "n0", "role", role="leader", term=1)
    run.fault(0, 14 * S, "start", "kill", targets=["n2"])
    run.does(22 * S, 23 * S, "n0", "read", None, 1)
    found = Anomaly("voter-not-replaced", [], [elected], data={"since_ns": 15 * S, "until_ns": 21 * S})
    run.write(tmp_path, invalid("voter-replacement", found))
    assert mentions(summary(tmp_path).cause, "n2 was killed", "15.000\u201321.000")


@pytest.mark.parametrize(("crashed_s", "is_malformed"), [(1, False), (3, True)])
def test_a_crash_is_told_once_and_says_if_its_request_was_malformed(tmp_path, crashed_s, is_malformed):
    run = Run()
    run.does(1 * S, 2 * S, "n0", "read", None, 1)
    crashes = [
        run.event(crashed_s * S + n, NODES[n], "panic", why="KeyError", request="{'k': 1}") for n in (1, 2)
    ]
    run.write(tmp_path, invalid("startup", Anomaly("exception", [], crashes, data={"node": "n1"})))
    (tmp_path / "run.yaml").write_text("{nodes: 3, options: {malformed: 12}}")
    told = summary(tmp_path)
    assert (told.suspicion.who, told.suspicion.step.node) == ("n1", "n1")
    assert mentions(told.cause, "malformed", "on purpose", "{'k': 1}") is is_malformed


def test_an_outage_lists_the_faults_before_its_beginning(tmp_path):
    run = Run()
    for number, start in enumerate((10, 30, 41)):
        run.fault(number, start * S, "start")
        run.fault(number, (start + 5) * S, "stop")
    run.does(38 * S, 38 * S + MS, "n1", "write", 1)
    failed = run.does(39 * S, 40 * S, "n1", "write", 2, type_="info") + run.does(
        50 * S, 60 * S, "n1", "write", 3, type_="info"
    )
    run.write(tmp_path, invalid("progress", Anomaly("no-progress-after-heal", failed)))
    told = summary(tmp_path)
    assert mentions(told.cause, "30.000")
    assert "after 38.001 s" in told.suspicion.how
    assert mentions(" ".join(told.others), "10.000", "41.000")


@pytest.mark.parametrize(("role", "is_leaderless"), [("follower", False), ("candidate", True)])
def test_a_missing_report_of_a_role_is_no_failed_election(tmp_path, role, is_leaderless):
    run = Run()
    run.event(MS, "n0", "role", role="leader", term=1)
    run.event(1 * S, "n0", "role", role="unknown")
    run.event(1 * S, "n1", "role", role=role, term=1)
    failed = run.does(5 * S, 6 * S, "n1", "write", 2, type_="info")
    run.write(tmp_path, invalid("progress", Anomaly("no-progress-after-heal", failed)))
    found = summary(tmp_path).suspicion
    assert ("No node reported" in found.how, found.defect) == (is_leaderless, "")


@pytest.mark.parametrize(("shown", "has_hole"), [([1, 3], True), ([1], False)])
def test_the_first_missing_append_picks_one_of_many_crashes(tmp_path, shown, has_hole):
    run = Run()
    for number, (start, node) in enumerate(((1, "n2"), (4, "n2"), (5, "n0"), (9, "n2"))):
        run.fault(number, start * S, "start", "kill", targets=[node])
        run.fault(number, start * S + STEP, "stop", "kill", targets=[node])
    for element, start in ((1, 2 * S), (2, 4 * S - STEP), (3, 6 * S)):
        run.does(start, start + MS, "n1", "txn", [["append", 7, element]])
    cited = run.does(10 * S, 11 * S, "n1", "txn", [["r", 7, None]], [["r", 7, [1, 2, 3]]])
    cited += run.does(10 * S, 11 * S, "n2", "txn", [["r", 7, None]], [["r", 7, shown]])
    run.write(tmp_path, invalid("list-append", Anomaly("incompatible-order", cited)))
    assert mentions(summary(tmp_path).cause, "n2 was killed", "4.000", "append of 2") is has_hole


def test_a_refused_compare_and_set_is_not_told_as_a_success():
    run = Run()
    run.does(1 * S, 2 * S, "n0", "write", 4)
    run.does(3 * S, 4 * S, "n0", "cas", [4, 8], False)
    result = registry.create("linearizability").check(
        Record(run.ops, [], NODES, {"returns": {"cas": "success"}})
    )
    assert ("failed" in result.anomalies[0].explanation, "succeeded" in result.anomalies[0].explanation) == (
        True,
        False,
    )


@pytest.mark.parametrize("delivered", [0, 5])
def test_longer_faults_are_advised_only_if_the_nodes_talk_to_each_other(delivered):
    port = SimpleNamespace(counts_all_messages=True, links=lambda: {("n1", "n2"): LinkCount(delivered)})
    run = Run()
    run.fault(0, 1 * S, "start")
    run.fault(0, 2 * S, "stop", evidence={"bit": False, **idle(port, "nothing was cut")})
    result = registry.create("fault-effect").check(Record(run.ops, [], NODES, {"nemesis": ["partition"]}))
    assert ("--interval" in result.why, "each other" in result.why) == (bool(delivered), not delivered)


def test_a_read_on_the_old_leader_during_the_fault_is_no_surviving_copy(tmp_path):
    run = Run()
    run.fault(0, 1 * S, "start")
    added = run.does(2 * S, 2 * S + MS, "n0", "add", 7)
    run.does(3 * S, 3 * S + MS, "n0", "read", None, [7])
    run.fault(0, 4 * S, "stop")
    read = run.does(9 * S, 10 * S, "n1", "read", None, [])
    run.write(tmp_path, invalid("set-full", Anomaly("lost", added + read, data={"element": 7})))
    found = summary(tmp_path).suspicion
    assert (found.who, "on n0" in found.how) == ("n0", False)


def test_the_size_of_a_failing_run_counts_the_faults_of_its_schedule(tmp_path):
    run = Run()
    run.write(tmp_path, invalid("mine", Anomaly("odd", run.does(1 * S, 2 * S, "n0", "read", None, 1))))
    (tmp_path / "schedule.yaml").write_text("faults: [{family: kill}, {family: pause}]")
    assert mentions(_of_failure(tmp_path).diagnosis, "failing run", "2 faults")


@pytest.mark.parametrize("others_serve", [True, False])
def test_the_source_of_all_stale_reads_is_suspected_only_if_others_serve_reads_too(tmp_path, others_serve):
    run, found = Run(), []
    for n in range(1, 4):
        write = run.does(n * S, n * S + MS, "n0", "write", n)
        read = run.does(n * S + STEP, n * S + STEP + MS, "n1", "read", None, n - 1)
        found.append(Anomaly("nonlinearizable", write + read, data={"op": read[0]}))
    run.does(5 * S, 6 * S, "n0" if others_serve else "n1", "read", None, 3)
    run.write(tmp_path, invalid("linearizability", *found))
    (tmp_path / "run.yaml").write_text("{nodes: 3, system: db, env: process}")
    assert summary(tmp_path).suspicion.who == "n1" * others_serve


def test_a_repeating_step_fault_is_named_by_the_strike_near_the_damage(tmp_path):
    run = Run()
    detail = {"shape": "pause", "message": "any", "down_ms": 5000, "times": 9}
    hit = ((1, "n2"), (2, "n0"), (6, "n1"))
    strikes = [{"time_ns": at * S, "node": node, "step": "pause after ping to n3"} for at, node in hit]
    run.fault(0, 0, "start", "step", targets=NODES, detail=detail)
    run.fault(1, 0, "start", "request", targets=NODES, detail={"shape": "read-back"})
    run.fault(0, 9 * S, "stop", "step", evidence={"strikes": strikes, "bit": True})
    run.fault(1, 9 * S, "stop", "request", evidence={"strikes": strikes, "bit": True})
    run.write(tmp_path, invalid("mine", Anomaly("odd", run.does(3 * S, 4 * S, "n0", "read", None, 1))))
    told = summary(tmp_path)
    assert mentions(told.cause, "n0 paused", "ping", "2.000\u20136.000")
    assert not any("request" in other or "n1 paused" in other for other in told.others)


def test_each_crash_between_a_write_and_the_response_that_missed_it_is_named(tmp_path):
    run = Run()
    write = run.does(1 * S, 2 * S, "n0", "write", 2)
    for number, start in enumerate((2 * S + STEP, 4 * S)):
        run.fault(number, start, "start", "kill", targets=["n0"])
        run.fault(number, start + S, "stop", "kill", targets=["n0"])
    read = run.does(6 * S, 8 * S, "n0", "read", None, 1)
    run.write(
        tmp_path, invalid("linearizability", Anomaly("nonlinearizable", write + read, data={"op": read[0]}))
    )
    told = summary(tmp_path)
    assert mentions(told.cause, "2.100", "100 ms before")
    assert [mentions(other, "4.000") for other in told.others] == [True]
    assert "2 candidates" in told.caveat
    assert mentions(told.suspicion.how, "6 s later")


def test_a_crash_that_the_history_recorded_late_is_dated_by_the_trace(tmp_path):
    run = Run()
    for time, node in ((1 * S, "n0"), (3 * S, "n0"), (4 * S, "n1")):
        run.event(time, node, "killed")
    run.fault(0, 5 * S, "start", "kill", targets=["n0"], since=2 * S)
    run.fault(0, 6 * S, "stop", "kill", targets=["n0"])
    run.write(tmp_path, invalid("mine", Anomaly("odd", run.does(7 * S, 8 * S, "n0", "read", None, 1))))
    assert "3.000\u20136.000" in summary(tmp_path).cause


def test_an_unacknowledged_append_is_missed_because_a_read_returned_it(tmp_path):
    run = Run()
    run.does(1 * S, 2 * S, "n0", "txn", [["append", 7, 1]], type_="info")
    cited = run.does(3 * S, 4 * S, "n0", "txn", [["r", 7, None]], [["r", 7, [1]]])
    run.does(5 * S, 6 * S, "n1", "txn", [["append", 7, 2]])
    for start, node in ((7 * S, "n1"), (9 * S, "n2")):
        cited += run.does(start, start + S, node, "txn", [["r", 7, None]], [["r", 7, [2]]])
    run.write(tmp_path, invalid("list-append", Anomaly("incompatible-order", cited)))
    assert mentions(summary(tmp_path).suspicion.how, "never acknowledged", "4.000 s had", "8.000 s lacked")
    assert "lacks the write" in picture(tmp_path)["n2"]  # it was not read when n1 was


@pytest.mark.parametrize(
    ("read", "shown"),
    [([1, 2, 3, 4, 1, 2], "[1,\u2026,1,\u2026]"), ([1, 2, 3, 4, 5, 5], "[\u2026 5,5]")],
)
def test_an_abbreviated_list_marks_exactly_what_it_leaves_out(read, shown):
    run = Run()
    run.does(1 * S, 2 * S, "n0", "txn", [["r", 7, None]], [["r", 7, read]])
    assert steps_on(Operation(*run.ops), {"7"}) == [f"r 7 = {shown}"]


def test_a_fault_on_all_replies_does_not_say_that_every_node_lost_some(tmp_path):
    run = Run()
    run.fault(0, 1 * S, "start", "lose-reply", targets=NODES, detail={"shape": "all"})
    run.fault(0, 2 * S, "stop", "lose-reply", evidence={"bit": True})
    run.write(tmp_path, invalid("mine", Anomaly("odd", run.does(2 * S, 3 * S, "n0", "read", None, 1))))
    assert mentions(summary(tmp_path).cause, "replies were lost")


def test_an_outage_of_writes_does_not_speak_of_all_requests(tmp_path):
    run = Run()
    failed = run.does(5 * S, 6 * S, "n1", "write", 2, type_="info")
    run.write(
        tmp_path, invalid("progress", Anomaly("no-progress-after-heal", failed, data={"requests": "writes"}))
    )
    assert summary(tmp_path).suspicion.how.startswith("No write")


def test_a_node_that_was_cut_off_is_named_before_a_later_duplicate(tmp_path):
    run = Run()
    for number, detail in enumerate(
        ({"shape": "isolate", "down_ms": 30}, {"shape": "duplicate", "delay_ms": 30})
    ):
        strikes = [{"time_ns": (2 + number) * S, "node": "n1", "step": "prepare to n2"}]
        run.fault(number, 0, "start", "step", targets=NODES, detail={"message": "any", **detail})
        run.fault(number, 9 * S, "stop", "step", evidence={"strikes": strikes, "bit": True})
    run.write(tmp_path, invalid("mine", Anomaly("odd", run.does(1 * S, 4 * S, "n0", "read", None, 1))))
    assert "cut off" in summary(tmp_path).cause


def test_an_outage_of_a_third_party_system_says_since_when_requests_got_its_error(tmp_path):
    run = Run()
    for start, error in ((1, [1, "down"]), (3, [1500, "HTTP 500"]), (5, [1500, "HTTP 500"])):
        failed = run.does(start * S, (start + 1) * S, "n1", "write", start, type_="fail")
        run.ops[-1].error = error
    run.write(tmp_path, invalid("progress", Anomaly("no-progress-after-heal", failed)))
    (tmp_path / "run.yaml").write_text("{nodes: 3, seed: 1, system: db, env: process}")
    assert mentions(summary(tmp_path).suspicion.how, "HTTP 500", "4.000")


@pytest.mark.parametrize(("error", "first"), [("HTTP 500", "13.000"), ("timeout", "3.000")])
def test_an_outage_leads_with_the_crash_after_which_it_got_its_final_error(tmp_path, error, first):
    run = Run()
    run.does(1 * S, 2 * S, "n0", "write", 1)
    for number, (at, said) in enumerate(((3 * S, "timeout"), (13 * S, error))):
        run.fault(number, at, "start", "kill", targets=["n0"], takes=["life"])
        run.fault(number, at + S, "stop", "kill", targets=["n0"])
        failed = run.does(at + S, at + 2 * S, "n0", "write", 2, type_="info")
        run.ops[-1].error = said
    run.write(tmp_path, invalid("progress", Anomaly("no-progress-after-heal", failed)))
    (tmp_path / "run.yaml").write_text("{nodes: 3, system: db, env: process}")
    assert f"kill, {first}" in summary(tmp_path).cause


def test_an_outage_of_writes_is_not_dated_by_a_transaction_that_only_read(tmp_path):
    run = Run()
    run.does(1 * S, 2 * S, "n0", "txn", [["append", 7, 1]])
    run.does(3 * S, 4 * S, "n0", "txn", [["r", 7, None]], [["r", 7, [1]]])
    failed = run.does(5 * S, 6 * S, "n0", "txn", [["append", 7, 2]], type_="info")
    found = Anomaly("no-progress-after-heal", failed, data={"requests": "writes"})
    run.write(tmp_path, invalid("progress", found))
    assert mentions(summary(tmp_path).suspicion.how, "No write", "after 2.000 s")


def test_only_the_crashes_between_the_last_sight_of_a_write_and_its_absence_are_named(tmp_path):
    run = Run()
    added = run.does(1 * S, 1 * S + MS, "n0", "add", 7)
    for number, shown in enumerate(([7], [], [])):
        at = 2 * S * (number + 1)
        run.fault(number, at, "start", "kill", targets=["n0"], takes=["life"])
        run.fault(number, at + STEP, "stop", "kill", targets=["n0"])
        read = run.does(at + S, at + S + MS, "n0", "read", None, shown)
    run.write(tmp_path, invalid("set-full", Anomaly("lost", added + read, data={"element": 7})))
    told = summary(tmp_path)
    assert ("kill, 4.000" in told.cause, told.others) == (True, [])
    assert mentions(told.suspicion.how, "3.001 s had", "5.001 s lacked")


def test_a_trap_is_drawn_only_on_the_nodes_that_it_struck(tmp_path):
    run = Run()
    strikes = [{"time_ns": at * S, "node": "n1", "step": "ping to n1"} for at in (2, 3)]
    for number, hit in enumerate((strikes, [])):
        run.fault(number, 0, "start", "step", targets=NODES, detail={"shape": "drop", "times": 9})
        run.fault(number, 9 * S, "stop", "step", evidence={"strikes": hit, "bit": bool(hit)})
    run.write(tmp_path, invalid("mine", Anomaly("odd", run.does(1 * S, 4 * S, "n0", "read", None, 1))))
    assert [node for node, row in picture(tmp_path).items() if "dropped" in row] == ["n1"]
    assert "n1 to itself" in summary(tmp_path).cause
