"""A real system's summary opens with what happened to the node, and has the kills that were Splitbrain's own."""

from __future__ import annotations

import json

import pytest

from checkers.history import Op
from checkers.result import Anomaly
from harness.diagnosis.console import opening_of, title_of_secondary_failure
from harness.diagnosis.operations import Operation, error_of
from nemeses.family import HONESTY
from tests.harness.diagnosis.real_runs import ERROR, dead_node, lost_write_and_outage, power_loss, write_real
from tests.harness.diagnosis.runs import MS, Run, S, assert_supported, invalid, story
from tests.text import mentions


@pytest.mark.parametrize(
    "why",
    [
        f"exited with status 1: {ERROR}",
        f"node n0 exited immediately with status 1; last line on stderr: {ERROR}",
        "exited with status 1: " + json.dumps({"level": "fatal", "ts": 5, "msg": "open", "error": ERROR}),
    ],
)
def test_a_failed_start_leads_with_the_fault_and_the_error(tmp_path, why):
    told = assert_supported(dead_node(tmp_path, why))
    assert told.title.startswith("After a power loss")
    assert mentions(told.title, "n0 could not start", ERROR)
    assert not mentions(told.title, "stderr")
    assert not mentions(told.title, "fatal")
    assert opening_of(tmp_path) == told.title
    assert mentions(told.effect, "to n0", "failing")
    assert told.also == []  # two checkers saw it


@pytest.mark.parametrize(
    ("line", "error"),
    [
        ("28362:M 10 Jan 2027 01:59:37.135 # bad checksum", "bad checksum"),
        ("2027/01/10 00:22:16 bad checksum", "bad checksum"),
        ("2027-01-10T00:22:16.5Z bad checksum", "bad checksum"),
        ("lease expired 00:22:16 ago", "lease expired 00:22:16 ago"),
        ("00:11:22:33:44:55 is taken", "00:11:22:33:44:55 is taken"),
        ('{"ts":"2027-01-10T00:22:16Z","x":"disk full"}', '{"ts":"2027-01-10T00:22:16Z","x":"disk full"}'),
    ],
)
def test_a_title_omits_the_timestamp_of_a_log_line(tmp_path, line, error):
    told = assert_supported(dead_node(tmp_path, f"exited with status 1: {line}"))
    assert told.title.endswith(f"start: {error}.")


def test_a_node_that_served_again_has_crashed(tmp_path):
    run = Run()
    power_loss(run)
    run.does(3 * S, 3 * S + MS, "n0", "read", None, 1)
    run.fault(1, 4 * S, "start", "pause", targets=["n1"], takes=["execution"])
    exited = run.event(5 * S, "n0", "panic", why="exited with status 134")
    run.fault(1, 6 * S, "stop", "pause", targets=["n1"])
    write_real(run, tmp_path, invalid("startup", Anomaly("panic", [], [exited], data={"node": "n0"})))
    title = assert_supported(tmp_path).title
    assert mentions(title, "During a pause", "n1", "n0 crashed", "SIGABRT")
    assert not mentions(title, "power")


@pytest.mark.parametrize(("status", "name"), [(-11, "SIGSEGV"), (-200, "signal 200")])
@pytest.mark.parametrize("last_line", ["", ": removed an orphan segment"])
def test_a_fatal_signal_is_not_named_after_the_last_log_line(tmp_path, status, name, last_line):
    told = assert_supported(dead_node(tmp_path, f"exited with status {status}{last_line}"))
    assert mentions(told.title, "n0 could not start", name)
    assert "orphan" not in told.title
    assert str(status) not in "".join(told.lines())


@pytest.mark.parametrize("middle", [f'"{"7c5a8b44 " * 20}"', "while reading " * 14])
def test_a_long_error_is_whole_only_in_its_event(tmp_path, middle):
    error = f"corrupted config {middle.strip()} at load.c:1043"
    told = assert_supported(dead_node(tmp_path, f"exited with status 1: {error}"))
    assert mentions(told.title, "corrupted config", "load.c:1043")
    assert "7c5a8b44" not in told.title
    assert [error in line for line in told.lines()].count(True) == 1
    assert error not in told.title


def test_the_path_of_the_run_does_not_crowd_out_an_error():
    path = "/srv/ci/" + "long/" * 40 + "nodes/n0/data/0.wal"
    complete = Op(1, 0, "fail", 0, "read", error=f"cannot read [{path}] from http://n1/nodes/n0: bad header")
    error = error_of(Operation(Op(0, 0, "invoke", 0, "read"), complete))
    assert mentions(error, "nodes/n0/data/0.wal", "http://n1/nodes/n0", "bad header")


def test_an_outage_beside_a_lost_write_has_a_title_of_its_own(tmp_path):
    lost_write_and_outage(tmp_path)
    title = title_of_secondary_failure(tmp_path, "progress:no-progress-after-heal")
    assert mentions(title, "Outage", "power loss", ERROR)
    assert title_of_secondary_failure(tmp_path, "total-queue:lost") == ""


def test_a_secret_in_the_error_is_not_quoted(tmp_path, monkeypatch):
    monkeypatch.setenv("DB_PASSWORD", "hunter2-hunter2")
    dead_node(tmp_path, "exited with status 1: cannot log in with hunter2-hunter2")
    assert "hunter2" not in "".join(assert_supported(tmp_path).lines())


@pytest.mark.parametrize("lost_bytes", [0, 77])
def test_a_wrong_result_leads_and_the_kill_for_a_repair_is_an_event(tmp_path, lost_bytes):
    run = Run()
    sent = run.does(S // 2, S // 2 + MS, "n0", "enqueue", 7)
    run.fault(0, S, "start", "disk", targets=["n0"], detail={"shape": "full"})
    run.fault(0, 2 * S, "stop", "disk", targets=["n0"], evidence={"bit": True})
    run.event(2 * S + MS, "n0", "killed", repair="restart-after-disk-error")
    run.event(2 * S + 2 * MS, "n0", "unsynced", lost_bytes=lost_bytes, lost_writes=0, lost_names=0, syncs=0)
    run.event(3 * S, "n0", "started")
    taken = run.does(4 * S, 4 * S + MS, "n0", "dequeue", None)
    write_real(run, tmp_path, invalid("mine", Anomaly("lost", [*sent, *taken])))
    told = assert_supported(tmp_path)
    assert mentions(told.title, "disk fault (full) on n0")
    assert mentions(story(told), "Splitbrain killed n0", "3.000", "returned nothing")
    assert mentions(story(told), "cache", "reboot") == bool(lost_bytes)
    assert opening_of(tmp_path) == ""


def test_a_real_byzantine_node_has_its_altered_messages_in_the_trace(tmp_path):
    run = Run()
    run.fault(0, S, "start", "byzantine", targets=["n1"], takes=[HONESTY], detail={"shape": "equivocate"})
    for time, true in ((S + MS, 7), (S + 2 * MS, 3)):
        run.event(time, "n1", "altered", to="n0", type="append", field="value", true=true, false=-1 - true)
    run.fault(0, 2 * S, "stop", "byzantine", targets=["n1"], evidence={"bit": True})
    read = run.does(3 * S, 3 * S + MS, "n0", "read", None, -8)
    write_real(run, tmp_path, invalid("mine", Anomaly("odd", read)))
    assert mentions(story(assert_supported(tmp_path)), "n1 sent n0", "append", "-8 instead of 7")
