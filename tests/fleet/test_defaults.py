"""A board that is used without options loses nothing, and shows nothing to others."""

from __future__ import annotations

import os
import stat
import sys

import pytest

from fleet.agent import Agent
from fleet.client import LOCK_VARIABLE, Refused
from fleet.session import REQUEST_MAX
from fleet.worker import TAIL_MAX, Worker
from tests.command_line import refused
from tests.fleet.machines import machines
from tests.text import mentions

__all__ = ["machines"]  # fixtures


def test_a_result_is_whole_or_its_task_fails(machines):
    long = "  first\n" + "é line\n" * 50_000
    programs = {
        "long": "print('  first\\n' + 'é line\\n' * 50_000)",
        "huge": f"print('x' * {REQUEST_MAX})",
        "escaped": f"print('\\1' * {REQUEST_MAX // 2})",
        "binary": "import os; os.write(1, b'ab\\xff')",
        "failing": "print('x' * 9999); exit(3)",
    }
    machines.found("raft", "a")
    local = machines.local("a")
    with local.client() as fleet:
        fleet.add_all([{"name": name, "what": program} for name, program in programs.items()])
        command = [sys.executable, "-Xutf8", "-c", "import os; exec(os.environ['FLEET_WHAT'])"]
        Worker(lambda _: fleet, command, os.environ, print, name="w", tries=1).run(until_done=True)
        tasks = {name: fleet.task(name) for name in programs}
    assert (tasks["long"]["state"], tasks["long"]["result"]) == ("done", long)
    for name, words in {
        "huge": "the limit",
        "escaped": "the limit",
        "binary": "UTF-8",
        "failing": "end of 10,000 bytes",
    }.items():
        assert tasks[name]["state"] == "failed"
        assert words in tasks[name]["result"]
        assert len(tasks[name]["result"]) < 2 * TAIL_MAX


def test_a_new_fleet_is_private(machines):
    root = machines.local("a").root
    root.mkdir(0o755, parents=True)
    machines.found("raft", "a")
    modes = [stat.S_IMODE((root / name).stat().st_mode) for name in ("", "key", "n1/wal", "n1/stderr.log")]
    assert modes == [0o700, 0o600, 0o600, 0o600]


def test_a_script_does_not_give_up_the_majority_unasked(machines):
    machines.found("raft", "ab")
    refused(machines.run("b", "down"), "quorum", "--yes")
    assert machines.node("b").up
    assert "quorum" in machines.ok("b", "down", "--yes").err
    assert not machines.node("b").up


def test_the_holder_of_a_lock_cannot_overlook_that_a_note_is_gossiped(machines, monkeypatch):
    machines.found("hybrid", "a")
    with machines.local("a").client() as fleet:
        fleet.add("task")
        fleet.claim(holder="me")
        fleet.put("counter", 1)
        lock = fleet.lock("main", holder="me")
        with pytest.raises(Refused, match="consistent"):
            fleet.put("counter", 2)
        assert fleet.get("counter").value == 1
        assert fleet.put("counter", 2, consistent=True)
        assert fleet.put("mine", 1, consistent=False)
        fleet.release(lock)
        assert fleet.put("counter", 3)

    agent = Agent()
    try:
        agent.lock("main", wait_s=1)
        with pytest.raises(Refused, match="consistent"):
            agent.store("counter", 4)
        agent.unlock("main")
        assert agent.store("counter", 4)["success"]
    finally:
        agent.close()

    monkeypatch.setenv(LOCK_VARIABLE, "1")
    assert mentions(machines.run("a", "note", "counter", "5").err, "lock", "consistent")
    machines.ok("a", "note", "counter", "5", "--consistent")
    machines.ok("a", "note", "mine", "2", "--no-consistent")


def test_on_raft_a_lock_protects_every_note(machines):
    machines.found("raft", "a")
    with machines.local("a").client() as fleet:
        fleet.lock("main", holder="me")
        assert fleet.put("counter", 1)
