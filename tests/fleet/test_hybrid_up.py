"""``splitbrain fleet up --strategy hybrid``, with directories as machines."""

from __future__ import annotations

import json
import os
import shutil
import signal
import urllib.request
from pathlib import Path

import pytest

from fleet.cli import hybrid as fleet_hybrid
from fleet.cli import up as fleet_up
from fleet.client import Fleet, Refused
from fleet.local import Local
from fleet.ports import free_port
from tests.command_line import refused
from tests.fleet.directories import at  # noqa: F401
from tests.fleet.hybrid_machines import HYBRID, described, join
from tests.fleet.mcp_agent import Agent
from tests.fleet.processes import until, worker

# ruff: noqa: F811  the fixture is imported


def topology(directory: Path):
    with Fleet(str(directory)) as fleet:
        return fleet.topology()


def agents(directory: Path) -> set[str]:
    return {agent for machine in topology(directory)["machines"].values() for agent in machine["agents"]}


@pytest.mark.nightly
def test_machines_join_through_any_other_and_share_the_board(at, tmp_path):
    a, b, c = (tmp_path / name for name in "abc")
    founded = at("a", *HYBRID, "--voters", "5", "--host", "127.0.0.2").out
    assert "1 of 5" in founded
    line = f"splitbrain fleet up --strategy hybrid --join {described(a)['client']} --key-file -"
    assert founded.splitlines()[-1].strip() == line
    at("a", "add", "job")
    at("a", "note", "plan", "one")

    (tmp_path / "wrong").write_text("another key")
    refused(at("b", *line.split()[2:-1], "../wrong"), "--join: wrong key")
    refused(join(at, b, a, "--voters", "3"), "--voters 3", "--voters 5")
    refused(join(at, b, a, "--strategy", "raft"), "--strategy raft", "hybrid")
    assert not any(b.iterdir())

    assert join(at, b, a).code == join(at, c, b).code == 0
    assert at("c", "note", "plan").out == "one\n"
    assert join(at, c, b).code == 0, "the command can be repeated"
    refused(at("c", "replace", described(a)["name"]), "replaces dead voters automatically")
    refused(at("c", "note", "plan", "two", "--if-revision", "0"), "if_revision")

    agent = Agent(c, SPLITBRAIN_AGENT='the "agent"')
    try:
        agent.call("initialize")
        until(lambda: agents(a) == {'the "agent"'})
        with urllib.request.urlopen(f"http://{described(a)['metrics']}/metrics") as page:
            metrics = page.read().decode()
        assert f'splitbrain_agent_up{{machine="{described(c)["name"]}"}} 1' in metrics
        assert "the " not in metrics
        assert metrics.count("splitbrain_machine_up{") == 3
        assert "3 of 3 machines" in at("a", "status").out
        assert agent.tool("task_claim")["name"] == "job"
        assert agent.tool("task_complete", name="job")["success"]
    finally:
        agent.go()
    until(lambda: not agents(a))
    assert "tasks: 1 done" in at("b", "status").out


@pytest.mark.parametrize(
    ("words", "expected"),
    [
        ("--strategy hybrid --voters 2", "3 or 5"),
        ("--strategy hybrid --voters 7", "expected 3 or 5"),
        ("--strategy hybrid --replace-after nan", "expected 1 to 86400 seconds"),
        ("--strategy hybrid --members 3", "--voters"),
        ("--strategy hybrid --host 0.0.0.0", "--host 0.0.0.0"),
        ("--voters 3", "need --strategy hybrid"),
        ("--strategy hybrid --join somewhere --key-file ../key", "expected HOST:PORT"),
        (
            "--strategy hybrid --join 127.0.0.1:{port} --key-file ../key",
            "unavailable",
        ),
        ("--strategy hybrid --join 127.0.0.1:{port} --key-file /dev/null", "is empty"),
    ],
)
def test_bad_configuration_changes_nothing(at, tmp_path, monkeypatch, words, expected):
    monkeypatch.setattr(fleet_up, "JOIN_PATIENCE_S", 0)
    (tmp_path / "key").write_text("key")
    refused(at("a", "up", *words.format(port=free_port("127.0.0.1")).split()), expected)
    assert not any((tmp_path / "a").iterdir())


@pytest.mark.nightly
@pytest.mark.parametrize("more", [(), ("--host", "127.0.0.2")])
def test_a_node_that_has_lost_its_log_does_not_start_again(at, tmp_path, more):
    """The first machine would create a second cluster, which grants the same locks."""
    at("a", *HYBRID)
    at("a", "down")
    log = tmp_path / "a" / ".fleet" / described(tmp_path / "a")["name"] / "wal"
    log.unlink()
    refused(at("a", "up", *more), "has lost its log", "--join")
    assert not log.exists()


@pytest.mark.nightly
@pytest.mark.parametrize("strategy", ["raft", "gossip"])
def test_a_fleet_of_another_strategy_is_not_joined(at, tmp_path, strategy):
    gossip = ("--hosts", "127.0.0.2", "--port", str(free_port("127.0.0.2"))) if strategy == "gossip" else ()
    assert at("a", "up", "--strategy", strategy, *gossip).code == 0
    refused(at("a", *HYBRID), f"uses {strategy}")
    refused(join(at, tmp_path / "b", tmp_path / "a"), f"uses {strategy}")
    assert not any((tmp_path / "b").iterdir())


@pytest.mark.nightly
def test_a_join_without_contact_is_undone(at, tmp_path, monkeypatch):
    """The seed responds to clients, but stalls before the new node dials it."""
    at("a", *HYBRID)
    (seed,) = Local(tmp_path / "a").processes.values()
    start = Local.start

    def stall_and_start(*arguments):
        os.kill(seed.pid, signal.SIGSTOP)
        start(*arguments)

    monkeypatch.setattr(Local, "start", stall_and_start)
    monkeypatch.setattr(fleet_hybrid, "JOIN_S", 1.0)
    refused(join(at, tmp_path / "b", tmp_path / "a"), "--join", "no contact")
    assert not any((tmp_path / "b").iterdir())


@pytest.mark.nightly
def test_a_seed_moves_and_a_node_recovers_its_lost_files(at, tmp_path):
    a, b = tmp_path / "a", tmp_path / "b"
    at("a", *HYBRID, "--replace-after", "77")
    join(at, b, a)
    assert at("a", "up", "--host", "127.0.0.2").code == 0
    assert described(a)["peer"].startswith("127.0.0.2:")
    for lost in ("fleet.json", f"{described(b)['name']}/process.json"):
        at("b", "down")
        (b / ".fleet" / lost).unlink()
        assert at("b", "up").code == 0
        until(lambda: not topology(b)["cut_off"])
        assert at("b", "add", lost).code == 0
        assert topology(b)["settings"]["replace_after_ms"] == 77_000
    shutil.copytree(b, tmp_path / "copy")
    refused(at("copy", "up"), "is a copy of")


@pytest.mark.nightly
def test_a_dead_voter_is_replaced_and_returns_and_a_lone_machine_writes_notes(at, tmp_path):
    directories = [tmp_path / name for name in "abcd"]
    at("a", *HYBRID, "--replace-after", "2")
    for directory in directories[1:]:
        assert join(at, directory, directories[0]).code == 0
    by_name = {described(directory)["name"]: directory for directory in directories}
    until(lambda: len(topology(directories[0])["voters"]) == 3)
    before = topology(directories[0])
    (spare,), dead = by_name.keys() - before["voters"], before["leader"]
    here = by_name[spare]

    at(by_name[dead].name, "down", "--yes")
    until(lambda: set(topology(here)["voters"]) == by_name.keys() - {dead})
    assert f"last replacement: {dead} was removed" in at(here.name, "status").out
    events = map(json.loads, (here / ".fleet" / spare / "stderr.log").read_text().splitlines())
    assert any(e["event"] == "voters" and e["removed"] == [dead] and "dead for" in e["why"] for e in events)

    at(by_name[dead].name, "up")
    until(lambda: spare in topology(by_name[dead])["voters"])
    assert dead not in topology(by_name[dead])["voters"]
    assert at(by_name[dead].name, "add", "job").code == 0

    for directory in set(directories) - {here}:
        at(directory.name, "down", "--yes")
    until(lambda: topology(here)["cut_off"])
    with Fleet(str(here), patience_s=1) as fleet:
        fleet.put("alone", 1)
        with pytest.raises(Refused, match="cut off"):
            fleet.claim(holder="me", wait_s=3600)
    shown = at(here.name, "up", "--restart")
    assert (shown.code, "cut off" in shown.out) == (0, True)

    for directory in directories:
        at(directory.name, "up")
    until(lambda: at("a", "note", "alone").out == "1\n" and not topology(directories[0])["cut_off"])
    with worker("--name", "idle", "--", "true"):
        until(lambda: agents(here) == {"idle"} and "1 done" in at("b", "status").out)
