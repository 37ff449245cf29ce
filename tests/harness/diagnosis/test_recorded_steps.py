"""What the summary of a simulated run says about its unsynced writes and restarts."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest

from checkers.result import Anomaly
from harness.sim.state_changes import snapshot
from harness.storage.messages_file import Activity, write_messages
from nodes.kernel import Send
from tests.harness.diagnosis.runs import MS, Run, invalid, story, summary
from tests.text import mentions


def at(ms: int, kind: str, src: str, type_: str = "", **body: Any) -> Activity:
    return Activity(time_ns=ms * MS, step=ms, kind=kind, src=src, type=type_, body=body)


def message(sent: int, handled: int, src: str, dst: str, type_: str) -> Activity:
    fields = {"dst": dst, "type": type_, "fate": "delivered", "sent_ns": sent * MS, "sent_step": sent}
    return Activity(time_ns=handled * MS, step=handled, kind="message", src=src, **fields)


def facts(folder: Path, activities: list[Activity], lost: int = 40) -> str:
    """Summarize a run in which n1 is without power from 20 to 30 ms, and a client of n0 sees an anomaly."""
    run = Run()
    evidence = {"nodes": {"n1": {"lost_bytes": lost}}}
    run.fault(0, 20 * MS, "start", "power-loss", targets=["n1"], takes=["life"])
    run.fault(0, 30 * MS, "stop", "power-loss", targets=["n1"], evidence=evidence)
    write_messages(folder, sorted(activities, key=lambda one: one.time_ns))
    run.write(folder, invalid("mine", Anomaly("odd", run.does(90 * MS, 99 * MS, "n0", "read", None, 1))))
    return " ".join(summary(folder).facts)


@pytest.mark.parametrize("neighbour", [None, "synced", "killed", "no response", "broadcast", "only a marker"])
def test_a_response_that_left_before_its_write_was_lost_is_told(tmp_path, neighbour):
    activities = [
        message(9, 10, "n0", "n1", "prepare"),
        at(10, "write", "n1", token=4, records=[{"promised": {}}]),
        message(10, 11, "n1", "n2" if neighbour == "no response" else "n0", "promise"),
        message(10, 12, "n1", "n2", "promise" if neighbour == "broadcast" else "heartbeat"),
        at(15, "trace", "n1", "synced", token=4 if neighbour == "synced" else 3),
        at(20, "trace", "n1", "killed" if neighbour == "killed" else "power_lost", lost_bytes=40),
    ]
    told = facts(tmp_path, activities, lost=12 if neighbour == "only a marker" else 40)
    assert mentions(told, "promise", "promised", "0.020 s") is (neighbour is None)


def test_the_state_that_a_restart_changed_is_told(tmp_path):
    told = facts(
        tmp_path, [at(20, "trace", "n1", "power_lost"), at(30, "state", "n1", finished=["{7}", "{}"])]
    )
    assert mentions(told, "n1", "finished", "{7}")


def test_a_crash_is_told_with_the_message_that_the_node_was_handling(tmp_path):
    run = Run()
    crash = run.event(10 * MS, "n1", "panic", why="KeyError")
    write_messages(tmp_path, [message(9, 10, "n0", "n1", "prepare"), message(9, 10, "n0", "n2", "commit")])
    run.does(90 * MS, 99 * MS, "n0", "read", None, 1)
    run.write(tmp_path, invalid("startup", Anomaly("exception", [], [crash])))
    before, _, _ = story(summary(tmp_path)).partition("KeyError")
    assert (mentions(before, "prepare", "n0"), "commit" in before) == (True, False)


def test_a_buffer_of_effects_is_not_recorded_as_state():
    core = type("Core", (), {})()
    core.out, core.log = [Send("n1", "hello")], [2]
    assert snapshot(core) == {"log[0]": "2"}


@pytest.mark.parametrize("hidden", [("out",), "out"])
def test_a_core_can_hide_attributes_from_the_state_rows(hidden):
    core = type("Core", (), {"splitbrain_hidden": hidden})()
    core.out, core.o = [1], 2
    assert snapshot(core) == {"o": "2"}


def test_a_frozendict_has_a_state_row_for_each_key():
    core = type("Core", (), {})()
    core.votes, core.leader = frozendict(n1=2), sentinel("NOBODY")
    core.earlier_votes = core.votes
    assert snapshot(core) == {"votes['n1']": "2", "earlier_votes['n1']": "2", "leader": "NOBODY"}
