"""A summary shows the events that surround the harm, and says no more and no less than the records do."""

from __future__ import annotations

import pytest

from checkers.result import Anomaly
from harness.diagnosis.exits import circumstances
from harness.diagnosis.faults import Fault
from harness.storage.experiments import Experiments, Replay, write_experiments
from harness.storage.messages_file import Activity, write_messages
from nemeses.phrases import Phrase
from tests.harness.diagnosis.real_runs import power_loss, write_real
from tests.harness.diagnosis.runs import (
    MS,
    Run,
    S,
    assert_supported,
    fault_times,
    invalid,
    kill,
    odd,
    story,
    summary,
)
from tests.text import mentions


def test_a_write_that_other_nodes_have_is_dated_by_the_node_that_lacks_it(tmp_path):
    run = Run()
    first = run.does(MS, 2 * MS, "n0", "add", 7)
    kill(run, 0, S)
    second = run.does(2 * S, 2 * S + MS, "n0", "add", 8)
    run.does(3 * S, 3 * S + MS, "n0", "read", None, [8])
    kill(run, 1, 7 * S)
    without_second = run.does(8 * S, 8 * S + MS, "n1", "read", None, [7])
    without_first = run.does(9 * S, 9 * S + MS, "n0", "read", None, [8])
    lost = [
        Anomaly("lost", [*first, *without_first], data={"element": 7, "had": ["n1"]}),
        Anomaly("lost", [*second, *without_second], data={"element": 8, "had": ["n0"]}),
    ]
    run.write(tmp_path, invalid("set-full", *lost))
    told = assert_supported(tmp_path)
    assert fault_times(told) == [1]
    assert mentions(told.details, "n1 have 7")


@pytest.mark.parametrize(
    ("writer", "read_on_n0", "missed_s"), [("n2", [7], 5), ("n0", None, 5), ("n2", [], 21), ("n2", None, 21)]
)
def test_a_write_that_all_nodes_lack_is_dated_by_any_node_that_had_it(tmp_path, writer, read_on_n0, missed_s):
    run = Run()
    write = run.does(MS, 2 * MS, writer, "add", 7)
    if read_on_n0 is not None:
        run.does(S, S + MS, "n0", "read", None, read_on_n0)
    run.does(2 * S, 2 * S + MS, "n1", "read", None, [7])
    kill(run, 0, 4 * S)
    run.does(5 * S, 5 * S + MS, "n0", "read", None, [])
    kill(run, 1, 20 * S)
    run.does(21 * S, 21 * S + MS, "n1", "read", None, [])
    final = run.does(30 * S, 30 * S + MS, "n2", "read", None, [])
    run.write(tmp_path, invalid("set-full", Anomaly("lost", [*write, *final], data={"element": 7})))
    told = assert_supported(tmp_path)
    reads = [event.time // S for event in told.events if event.link.startswith("#op")]
    assert reads[:2] == [2, missed_s]
    assert (20 in fault_times(told)) == (missed_s > 20)


@pytest.mark.parametrize(("read_s", "named"), [(3, "n0"), (1, "n2")])
def test_a_crash_that_a_lost_write_outlasted_yields_to_a_later_one(tmp_path, read_s, named):
    run = Run()
    write = run.does(MS, 2 * MS, "n0", "add", 7)
    run.does(read_s * S, read_s * S + MS, "n0", "read", None, [7])
    run.fault(0, 2 * S, "start", "kill", targets=["n2"], takes=["life"])
    run.fault(0, 4 * S, "stop", "kill", targets=["n2"])
    kill(run, 1, 8 * S)
    read = run.does(9 * S, 9 * S + MS, "n0", "read", None, [])
    write_real(run, tmp_path, invalid("set-full", Anomaly("lost", [*write, *read], data={"element": 7})))
    told = assert_supported(tmp_path)
    assert mentions(told.title, f"kill of {named}")
    assert fault_times(told) == [2, 8]


@pytest.mark.parametrize(
    ("chosen", "ran"), [("migrate", []), ("all", ["migrate"]), ("all", ["migrate", "rewrite"])]
)
def test_maintenance_is_told_with_the_operations_that_ran(tmp_path, chosen, ran):
    run = Run()
    evidence = {"bit": True, "operations": {name: {"ok": 1} for name in ran}}
    run.fault(0, S, "start", "maintenance", targets=["n0"], detail={"operation": chosen})
    run.fault(0, 2 * S, "stop", "maintenance", targets=["n0"], evidence=evidence)
    read = run.does(3 * S, 4 * S, "n0", "read", None, 1)
    told = assert_supported(write_real(run, tmp_path, invalid("mine", Anomaly("odd", read))))
    assert mentions(story(told), "migrate", *ran)
    assert mentions(told.title, "migrate", *ran)


@pytest.mark.parametrize(("operations", "is_told"), [({"verify": {"failed": 1}}, True), ({}, False)])
def test_maintenance_that_failed_is_told_because_it_may_have_done_the_harm(tmp_path, operations, is_told):
    run = Run()
    run.fault(0, S, "start", "maintenance", targets=["n0"], detail={"operation": "verify"})
    run.fault(0, 2 * S, "stop", "maintenance", evidence={"bit": False, "operations": operations})
    read = run.does(3 * S, 4 * S, "n0", "read", None, 1)
    told = assert_supported(write_real(run, tmp_path, invalid("mine", Anomaly("odd", read))))
    assert mentions(told.title, "verify") == is_told


@pytest.mark.parametrize(("written_s", "times"), [(3, [1, 20]), (10, [20])])
def test_a_crash_just_before_a_lost_write_is_shown_however_late_the_loss(tmp_path, written_s, times):
    run = Run()
    kill(run, 0, S)
    write = run.does(written_s * S, written_s * S + MS, "n0", "add", 7)
    run.does(19 * S, 19 * S + MS, "n0", "read", None, [7])
    kill(run, 1, 20 * S)
    read = run.does(23 * S, 23 * S + MS, "n0", "read", None, [])
    run.write(tmp_path, invalid("set-full", Anomaly("lost", [*write, *read], data={"element": 7})))
    assert fault_times(assert_supported(tmp_path)) == times


def loss_during_a_disk_fault(directory):
    """Summarize a run in which n0 loses power while its disk fails, and then fails to start three times."""
    run = Run()
    run.fault(1, 500 * MS, "start", "disk", targets=["n0"], detail={"shape": "failed-sync"})
    write = run.does(600 * MS, 601 * MS, "n0", "add", 7)
    power_loss(run)
    for second in (2, 3, 4):
        run.event(second * S + MS, "n0", "panic", why="exited with status 1: cannot open the journal")
    effect = {"was_up": True, "incarnation_before": 1, "incarnation_after": 2, "exit_status": 1, "up": False}
    run.fault(1, 5 * S, "stop", "disk", targets=["n0"], evidence={"bit": True, "nodes": {"n0": effect}})
    run.event(5 * S, "n0", "started")
    read = run.does(6 * S, 6 * S + MS, "n0", "read", None, [])
    lost = Anomaly("lost", [*write, *read], data={"element": 7})
    return summary(write_real(run, directory, invalid("set-full", lost)))


def test_a_crash_is_not_attributed_to_the_fault_during_which_another_caused_it(tmp_path):
    assert not mentions(story(loss_during_a_disk_fault(tmp_path)), "went down")


def test_the_events_show_the_faults_of_the_headline_and_a_failed_start_once(tmp_path):
    told = loss_during_a_disk_fault(tmp_path)
    assert mentions(told.title, "disk", "power loss")
    assert fault_times(told) == [0.5, 1]
    assert [one.time for one in told.events if mentions(one.text, "could not start")] == [2 * S + MS]


@pytest.mark.parametrize("groups", [[["n0", "n2"]], [["n0"], ["n2"]]], ids=["one exception", "two"])
def test_all_nodes_that_crashed_are_named(tmp_path, groups):
    run = Run()
    raised = []
    for nodes in groups:
        events = [run.event(S, node, "panic", why="KeyError: x", cause="exception") for node in nodes]
        raised.append(Anomaly("exception", [], events, data={"node": nodes[0]}))
    run.write(tmp_path, invalid("startup", *raised))
    assert mentions(assert_supported(tmp_path).title, "n0", "n2", "crashed")


@pytest.mark.parametrize(("data", "times"), [({"fault": 1}, [2]), ({}, [1, 2])])
def test_a_fault_that_healed_before_the_one_that_the_checker_names_is_left_out(tmp_path, data, times):
    run = Run()
    elected = run.event(100 * MS, "n0", "role", role="leader", term=1)
    run.fault(0, S, "start")
    run.fault(0, 1500 * MS, "stop")
    run.fault(1, 2 * S, "start")
    read = run.does(3 * S, 3 * S + MS, "n0", "read", None, 1)
    run.write(tmp_path, invalid("leadership", Anomaly("isolated-leader", read, [elected], data=data)))
    assert fault_times(summary(tmp_path)) == times


def test_the_input_that_broke_an_invariant_is_shown_beside_many_faults(tmp_path):
    run = Run()
    requests = [index for _ in range(2) for index in run.does(MS, 2 * MS, "n0", "read", None, 1)]
    for number in range(3):
        kill(run, number, S + number * 200 * MS)
    broken = run.event(3 * S, "n0", "invariant", name="once", why="a change was executed again")
    request = Activity(time_ns=3 * S, kind="request", src="c1", dst="n0", type="add_member", fate="delivered")
    write_messages(tmp_path, [request])
    anomaly = Anomaly("invariant-violated", requests, [broken], data={"invariant": "once"})
    run.write(tmp_path, invalid("invariants", anomaly))
    told = summary(tmp_path)
    assert len(told.events) > 5
    assert mentions(story(told), "n0 received", "add_member")


@pytest.mark.parametrize(("kept", "is_faultless"), [([], True), (["kill"], False)])
def test_the_cause_says_if_its_replays_lacked_the_other_faults_too(tmp_path, kept, is_faultless):
    replays = [Replay(["partition"], 0, "same failure"), Replay(kept, 0, "no failure")]
    write_experiments(tmp_path, Experiments(sign="mine:odd", types=["kill", "partition"], replays=replays))
    run = Run()
    run.fault(0, S, "start")
    kill(run, 1, 2 * S)
    assert mentions(odd(run, tmp_path).cause, "without any fault") is is_faultless


def test_a_headline_calls_a_crash_at_a_point_by_what_it_did():
    detail = {"shape": "crash-at", "how": "power-loss"}
    crash = Fault(0, "step", ["n0"], 1, 2, detail, "bit", Phrase("n0", "", ""), "")
    named = circumstances([crash], None, "n0")
    assert "power loss" in named
    assert "crash-at" not in named
