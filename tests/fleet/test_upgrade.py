"""Fleets, clients and MCP servers of the first release, as processes, with those of this one."""

from __future__ import annotations

import json

import pytest

from fleet.client import Fleet, Refused
from fleet.local import Addresses, Local
from nodes.daemon import end
from tests.command_line import refused
from tests.fleet.mcp_agent import Agent
from tests.fleet.old_programs import CREATE, WORK, old
from tests.fleet.processes import until
from tests.fleet.release import unpack

pytestmark = [pytest.mark.external, pytest.mark.needs("git")]  # a shallow clone lacks the history


@pytest.fixture
def release(tmp_path):
    yield unpack(tmp_path / "release")
    Local(tmp_path).stop()


@pytest.mark.parametrize("snapshot", [False, pytest.param(True, marks=pytest.mark.nightly)])
def test_its_directory_opens_whole_and_its_clients_go_on(release, call, tmp_path, snapshot):
    tasks, (held, lock) = json.loads(old(release, CREATE, SIZE=1, SNAPSHOT=snapshot))
    assert call("fleet", "up", "--restart").code == 0
    with Fleet() as fleet:
        assert [{field: task[field] for field in tasks[0]} for task in fleet.tasks().tasks] == tasks
        assert list(fleet.keys()) == ["plan"]
        fleet.add("new", priority=1)
        fleet.cancel("new")
        with pytest.raises(Refused, match="old has 'main'"):
            fleet.lock("main", holder="new")
        finish = "from fleet.client import Claim; f = Fleet(); f.done(Claim(*HELD)); f.release(Claim(*LOCK))"
        old(release, finish + WORK, HELD=held, LOCK=lock, NAME="later")
        assert fleet.task("later")["result"] == {"step": 1}
    agent = Agent(tmp_path, **release)
    assert len(agent.call("tools/list")["result"]["tools"]) == 9
    assert agent.tool("task_claim")["name"] == "waiting"
    assert agent.tool("lock", name="main")["token"] > lock[1]
    assert agent.tool("task_complete", name="waiting")["success"]
    assert agent.tool("status")["tasks"]["done"] == 4
    assert agent.go() == 0


@pytest.mark.nightly
def test_three_nodes_are_upgraded_one_by_one(release, call, tmp_path):
    old(release, CREATE, SIZE=3, SNAPSHOT=False)
    local = Local(tmp_path)
    for name, process in local.processes.items():
        refused(call("fleet", "cancel", "waiting"), "runs an earlier release")
        assert call("fleet", "lock", "other", "--", "true").code == 0
        assert call("fleet", "status").code == 0
        end([process])
        old(release, WORK, NAME=f"without {name}")
        assert call("fleet", "up").code == 0
        old(release, WORK, NAME=f"with {name}")
    assert call("fleet", "cancel", "waiting").code == 0
    assert call("fleet", "up", "--restart").code == 0
    for process in local.processes.values():
        with Fleet(Addresses.of(process.address).client, str(local.root / "key")) as fleet:
            assert fleet.tasks().counts == {
                "waiting": 0, "ready": 0, "claimed": 1, "done": 7, "failed": 1, "cancelled": 1,
            }  # fmt: skip
    until(lambda: [m["lag"] for m in json.loads(call("fleet", "status", "--json").out)["members"]] == [0] * 3)
