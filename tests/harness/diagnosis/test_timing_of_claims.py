"""A summary ties a fault, a script, a message or a logged line only to the time that the records give it."""

from __future__ import annotations

import json

import pytest

from checkers.result import Anomaly
from harness.storage.messages_file import Activity, write_messages
from nemeses.family import HONESTY
from tests.harness.diagnosis.real_runs import power_loss, write_real
from tests.harness.diagnosis.runs import MS, Run, S, assert_supported, invalid, odd, sets, story, summary
from tests.text import mentions


def append(sent_ms: int, delivered_ms: int) -> Activity:
    fields = {"src": "n1", "dst": "n0", "type": "append", "fate": "delivered", "sent_ns": sent_ms * MS}
    return Activity(time_ns=delivered_ms * MS, kind="message", **fields)


@pytest.mark.parametrize(("shape", "end"), [("full", "1.500"), ("bit-flip", "2.000")])
def test_a_full_disk_ends_before_the_restart_that_follows_it(tmp_path, shape, end):
    run = Run()
    run.fault(0, S, "start", "disk", targets=["n0"], detail={"shape": shape})
    run.fault(0, 2 * S, "stop", "disk", targets=["n0"], evidence={"bit": True}, until=1500 * MS)
    odd(run, tmp_path)
    assert mentions(story(assert_supported(tmp_path)), end)


def test_the_cause_says_when_a_script_ended(tmp_path):
    run = Run()
    run.fault(0, 0, "start", "step", targets=["n0"], detail={"shape": "rounds"})
    run.fault(0, 10 * MS, "stop", "step", targets=["n0"], evidence={"steps": [], "bit": True})
    assert mentions(odd(run, tmp_path).cause, "script", "until 0.010 s")


def test_the_period_of_the_affected_writes_includes_the_last_one(tmp_path):
    told = sets(tmp_path, [], dict.fromkeys(["n0", "n1", "n2"], range(10, 30)))
    assert mentions(told.details, "2.902 s")


@pytest.mark.parametrize(("other_sent_ms", "is_late"), [(200, True), (50, False)])
def test_a_message_that_was_overtaken_is_dated(tmp_path, other_sent_ms, is_late):
    run = Run()
    truncated = run.event(300 * MS, "n0", "truncate", after=3)
    write_messages(tmp_path, [append(other_sent_ms, 210), append(100, 300)])
    run.write(tmp_path, invalid("mine", Anomaly("odd", [], [truncated])))
    told = story(assert_supported(tmp_path))
    assert mentions(told, "n0 received", "append")
    assert mentions(told, "sent at 0.100 s") is is_late


def test_no_other_message_passes_for_the_altered_one(tmp_path):
    run = Run()
    run.fault(0, 10 * MS, "start", "byzantine", targets=["n1"], takes=[HONESTY])
    run.event(20 * MS, "n1", "altered", to="n0", type="append", field="value", true=1, false=2)
    applied = run.event(300 * MS, "n0", "apply", index=3)
    write_messages(tmp_path, [append(20, 21), append(299, 300)])
    told = story(summary(write_real(run, tmp_path, invalid("mine", Anomaly("odd", [], [applied])))))
    assert mentions(told, "false append")
    assert not mentions(told, "received")


def test_an_error_during_the_evidence_is_quoted_instead_of_a_later_stack_trace(tmp_path):
    run = Run()
    power_loss(run)
    write = run.does(2 * S, 2 * S + MS, "n0", "add", 7)
    run.does(3 * S, 3 * S + MS, "n0", "read", None, [])
    final = run.does(9 * S, 9 * S + MS, "n0", "read", None, [])
    error = "ERROR: cannot append to the journal\n"
    stack = 'Traceback (most recent call last):\n  File "server.py", line 4, in main\nOSError: no manifest\n'
    logs = tmp_path / "nodes" / "n0"
    logs.mkdir(parents=True)
    (logs / "stderr.log").write_text(error + stack)
    (logs / "log-times.json").write_text(json.dumps([[2 * S, len(error)], [6 * S, len(error + stack)]]))
    told = summary(
        write_real(run, tmp_path, invalid("set-full", Anomaly("lost", [*write, *final], data={"element": 7})))
    )
    assert mentions(told.logged or told.error, "cannot append")
