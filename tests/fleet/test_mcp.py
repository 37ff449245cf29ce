"""``splitbrain-mcp`` as an agent's client has it: a process spoken to over stdio, and a fleet that runs."""

from __future__ import annotations

import asyncio
import json
import signal
import subprocess
import sys
import time
from pathlib import Path

import pytest

from fleet.client import Fleet
from fleet.mcp import VERSIONS, main
from fleet.tools import TOOLS
from tests.fleet.mcp_agent import Agent
from tests.fleet.running import running
from tests.nodes.tcp.processes import PATIENCE_S, metric

ROOT = Path(__file__).parents[2]


@pytest.fixture(scope="module")
def member(tmp_path_factory):
    with running(tmp_path_factory.mktemp("fleet")) as (member,):
        yield member


@pytest.fixture(scope="module")
def folder(member):
    return member.folder.parent


@pytest.fixture
def fleet(folder):
    with Fleet(str(folder)) as fleet:
        yield fleet


@pytest.fixture
def agents(folder):
    started = []

    def start(**environment):
        started.append(Agent(folder, **environment))
        started[-1].call("initialize", protocolVersion="2025-11-25", clientInfo={"name": f"a{len(started)}"})
        return started[-1]

    yield start
    for agent in started:
        agent.process.kill()
        agent.process.communicate()


def test_notes_are_shared_and_a_namespace_is_a_folder(agents, fleet):
    one, other = agents(), agents()
    revision = one.tool("memory_store", key="plan", value={"steps": [1]}, namespace="team")["revision"]
    assert other.tool("memory_retrieve", key="plan", namespace="team") == {
        "key": "plan",
        "namespace": "team",
        "found": True,
        "value": {"steps": [1]},
        "revision": revision,
    }
    assert fleet.get("team/plan").revision == revision
    assert other.tool("memory_list", namespace="team") == {"entries": [{"key": "plan"}], "total": 1}
    assert other.tool("memory_list", namespace="team", limit=0) == {"entries": [], "total": 1}
    late = other.tool("memory_store", key="plan", value=2, namespace="team", if_revision=revision - 1)
    assert (late["success"], late["revision"]) == (False, revision)
    assert not one.tool("memory_retrieve", key="plan")["found"]


def test_a_task_waits_for_those_before_it_and_its_result_is_taken_once(agents, fleet):
    one, other = agents(SPLITBRAIN_AGENT="one"), agents()
    one.tool("task_create", name="api", what="write it")
    one.tool("task_create", name="tests", after=["api"])
    api = one.tool("task_claim")
    assert (api["name"], api["what"]) == ("api", "write it")
    assert other.tool("task_claim", wait_s=0)["tasks"]["waiting"] == 1
    assert one.tool("status")["agents"] == {"one": ["api"]}
    assert other.tool("task_complete", name="api", token=api["token"] - 1)["holder"] == "one"
    assert one.tool("task_complete", name="api", result="done")["success"]
    assert not one.tool("task_complete", name="api", result="again", token=api["token"])["success"]
    tests = other.tool("task_claim")
    assert (tests["name"], tests["results"]) == ("tests", {"api": "done"})
    assert other.tool("task_complete", name="tests")["success"]
    assert [task["result"] for task in fleet.tasks("done").tasks if task["name"] == "api"] == ["done"]


def test_a_failed_task_is_created_again(agents, fleet):
    agent = agents()
    agent.tool("task_create", name="bad", what="x")
    fleet.fail(fleet.claim("bad", holder="me"), again=False)
    agent.tool("task_create", name="bad", what="y")
    assert agent.tool("task_claim", wait_s=0)["what"] == "y"
    assert agent.tool("task_complete", name="bad")["success"]


@pytest.mark.nightly_except("None", "15")
@pytest.mark.parametrize("end", [None, signal.SIGTERM, signal.SIGINT])
def test_an_agent_that_goes_gives_back_what_it_has(agents, end):
    name = f"left {end}"
    agent, other = agents(), agents()
    agent.tool("task_create", name=name)
    assert agent.tool("task_claim")["name"] == name
    token = agent.tool("lock", name="main")["token"]
    held = other.tool("lock", name="main")
    assert held["holder"].startswith("a1@")
    assert other.tool("status")["locks"] == {"main": held["holder"]}
    if end is not None:
        agent.process.send_signal(end)
        agent.process.wait(PATIENCE_S)
    assert agent.go() == 0
    assert other.tool("lock", name="main")["token"] > token
    assert other.tool("unlock", name="main")["success"]
    assert other.tool("task_claim")["name"] == name
    assert other.tool("task_complete", name=name)["success"]


@pytest.mark.nightly_except(
    "memory_store-arguments0-memory_store needs 'key'",
    "memory_store-arguments4-the limit is 8,388,608",
    "task_complete-arguments8-does not hold",
)
@pytest.mark.parametrize(
    ("tool", "arguments", "said"),
    [
        ("memory_store", {"value": 1}, "memory_store needs 'key'"),
        ("memory_store", {"key": 5, "value": 1}, "'key' must"),
        (
            "memory_store",
            {"key": "k", "value": 1, "if_revision": True},
            "integer",
        ),
        ("memory_store", {"key": "k" * 201, "value": 1}, "length <= 200"),
        ("memory_store", {"key": "k", "value": "v" * (9 << 20)}, "the limit is 8,388,608"),
        ("memory_store", {"key": "k", "value": 1 << 70}, "64 bits"),
        ("task_create", {"name": "t", "after": ["nobody"]}, "'nobody' is no task"),
        ("task_create", {"name": "t", "after": [1]}, "array of string"),
        ("task_complete", {"name": "nobody's"}, "does not hold"),
        ("unlock", {"name": "nobody's"}, "does not hold"),
        ("task_complete", {"name": "t", "success": False}, "use task_fail"),
        ("task_create", {"name": "t", "depends_on": ["nobody"]}, "'nobody' is no task"),
        (
            "task_update",
            {"name": "t", "action": "cancel", "priority": 1},
            "'priority'",
        ),
    ],
)
def test_a_wrong_call_is_one_clear_line_and_changes_nothing(agents, fleet, tool, arguments, said):
    agent = agents()
    before = fleet.since(0).revision
    told = agent.tool(tool, **arguments)
    assert not told["success"]
    assert said in told["error"]
    assert "\n" not in told["error"]
    assert fleet.since(0).revision == before


@pytest.mark.nightly_except("line1--32700-not JSON", "[]--32600-expected an object")
@pytest.mark.parametrize(
    ("line", "code", "said"),
    [
        (b"{", -32700, "not JSON"),
        (b"[" * 100_000, -32700, "not JSON"),
        (b"5", -32600, "expected an object"),
        (b"[]", -32600, "expected an object"),
        (b'{"id": 1, "method": "resources/list"}', -32601, "only tools"),
        (
            b'{"id": 1, "method": "tools/call", "params": {"name": "swarm_init"}}',
            -32602,
            "unknown tool 'swarm_init'",
        ),
        (
            b'{"id": 1, "method": "tools/call", "params": {"name": "lock", "arguments": 5}}',
            -32602,
            "an object",
        ),
        (b'{"id": 1, "method": "tools/call", "params": 5}', -32602, "`params`"),
    ],
)
def test_a_message_that_is_no_call_is_an_error_of_the_protocol(agents, line, code, said):
    agent = agents()
    agent.send(line)
    error = agent.receive()["error"]
    assert error["code"] == code
    assert said in error["message"]
    assert agent.call("ping")["result"] == {}


@pytest.mark.parametrize(
    ("asked", "spoken"),
    [("2024-11-05", "2024-11-05"), ("2025-06-18", "2025-06-18"), ("2031-01-01", "2025-11-25")],
)
def test_client_and_server_agree_on_a_version(agents, asked, spoken):
    assert agents().call("initialize", protocolVersion=asked)["result"]["protocolVersion"] == spoken


def test_without_a_fleet_or_its_key_a_call_says_what_to_do(tmp_path, folder):
    (tmp_path / "key").write_text("another")
    members = json.loads((folder / ".fleet/fleet.json").read_text())["members"]
    address = members["n0"]["client"]
    for environment, said in [
        ({}, "fleet up"),
        ({"SPLITBRAIN_FLEET": "127.0.0.1:1"}, "unavailable"),
        ({"SPLITBRAIN_FLEET": address}, "authenticate"),
        ({"SPLITBRAIN_FLEET": address, "SPLITBRAIN_KEY_FILE": str(tmp_path / "key")}, "wrong key"),
    ]:
        agent = Agent(tmp_path, **environment)
        assert said in agent.tool("memory_store", key="k", value=1)["error"]
        assert agent.go() == 0


def wait_for_one_that_waits(member):
    for _ in range(PATIENCE_S * 100):
        if metric(member, "requests_under_way"):
            return
        time.sleep(0.01)
    raise AssertionError("no request waits")


def test_what_an_agent_waited_for_when_it_went_is_not_given_to_it(agents, fleet, member):
    agent = agents()
    agent.ask("tools/call", name="task_claim", arguments={"wait_s": 20})
    wait_for_one_that_waits(member)
    assert agent.go() == 0
    fleet.add("for the living")
    task = fleet.claim(holder="other", wait_s=10)
    assert (task.name, task.tries) == ("for the living", 1)
    fleet.done(task)


def test_a_call_that_waits_holds_up_no_other_and_gives_back_what_comes_after_its_end(agents, member):
    agent, other = agents(), agents()
    waiting = agent.ask("tools/call", name="task_claim", arguments={"wait_s": 20})
    wait_for_one_that_waits(member)
    assert agent.call("ping")["result"] == {}
    cancel = {"method": "notifications/cancelled", "params": {"requestId": waiting}}
    agent.send(json.dumps(cancel).encode())
    assert agent.call("ping")["result"] == {}
    other.tool("task_create", name="late")
    assert other.tool("task_claim", wait_s=20)["name"] == "late"
    assert other.tool("task_complete", name="late")["success"]


def test_a_cancelled_claim_stops_waiting_and_takes_nothing(agents, fleet, member):
    agent = agents()
    waiting = agent.ask("tools/call", name="task_claim", arguments={"wait_s": 50})
    wait_for_one_that_waits(member)
    agent.send(json.dumps({"method": "notifications/cancelled", "params": {"requestId": waiting}}).encode())
    agent.tool("task_create", name="after the cancellation")
    added = fleet.task("after the cancellation")["added"]
    assert agent.tool("task_claim", wait_s=0)["token"] == added + 1
    assert agent.tool("task_complete", name="after the cancellation")["success"]


def test_the_client_cancels_all_pages_of_dependents(fleet, monkeypatch):
    monkeypatch.setattr("fleet.client.PAGE_SIZE", 2)
    names = [f"paged/{n}" for n in range(5)]
    for n, name in enumerate(names):
        fleet.add(name, after=names[:n][-1:])
    assert fleet.cancel(names[0], dependents=True) == {"cancelled": names, "blocked": []}
    fleet.purge(names)


def test_calls_that_the_first_release_accepted_still_add_their_task(agents, fleet):
    agent = agents()
    for name, priority, needs in (("r/a", "urgent", None), ("r/b", None, "r/a")):
        told = agent.tool("task_create", name=name, priority=priority, depends_on=needs)
        assert told == {"success": True, "ignored": ["priority"]}
    assert fleet.cancel("r/a", dependents=True)["cancelled"] == ["r/a", "r/b"]
    fleet.purge(["r/a", "r/b"])


def test_the_life_of_a_task(agents):
    agent = agents()
    graph = [{"name": "m/ship", "after": ["m/build"]}, {"name": "m/build"}, {"name": "m/typo"}]
    assert agent.tool("task_create", tasks=graph)["added"] == 3
    assert agent.tool("task_update", name="m/typo", action="cancel")["cancelled"] == ["m/typo"]
    assert agent.tool("task_claim")["name"] == "m/build"
    assert agent.tool("lock", name="m/build")["success"]
    assert (
        agent.tool("task_create", name="m/tools", what="get them", priority="high", postpone="m/build")[
            "state"
        ]
        == "waiting"
    )
    assert agent.tool("status")["yours"] == ["m/build"], "the lock"
    assert agent.tool("task_claim")["name"] == "m/tools"
    assert agent.tool("task_fail", name="m/tools", reason="flaky")["state"] == "ready"
    assert agent.tool("task_claim")["try"] == 2
    assert agent.tool("task_fail", name="m/tools", reason="no compiler", final=True)["state"] == "failed"
    shown = agent.tool("task_list", name="m/tools")
    assert (shown["result"], shown["priority"], shown["needed_by"]) == ("no compiler", 1, ["m/build"])
    page = agent.tool("task_list", prefix="m/", state="waiting", limit=1)
    assert page["tasks"] == [{"name": "m/build", "state": "waiting", "waits_for": ["m/tools"]}]
    assert "cursor" not in agent.tool("task_list", prefix="m/", state="waiting", cursor=page["cursor"])
    assert "no argument 'depends'" in agent.tool("task_update", name="m/ship", depends=[])["error"]
    assert agent.tool("task_update", name="m/tools", action="retry", max_tries=1.0)["state"] == "ready"
    assert len(agent.tool("task_update", name="m/tools", action="cancel", dependents=True)["cancelled"]) == 3
    assert agent.tool("task_update", action="purge")["kept"] == 0
    assert agent.tool("task_list", prefix="m/")["total"] == 0
    assert agent.tool("unlock", name="m/build")["success"]


def test_near_misses_are_rejected_and_what_is_stuck_is_listed(agents):
    agent = agents()
    for wrong, meant in {"timeout": "timeout_s", "prio": "priority", "maxRetries": "max_tries"}.items():
        assert f"expected {meant!r}" in agent.tool("task_create", name="s/a", **{wrong: 3})["error"]
    assert "expected 'wait_s'" in agent.tool("lock", name="s/a", wait=3)["error"]
    foreign = {"assignTo": [], "description": "", "tags": [], "type": "feature"}
    assert agent.tool("task_create", name="s/a", **foreign)["ignored"] == list(foreign)
    agent.tool("task_create", tasks=[{"name": "s/b", "dependencies": ["s/a"]}, {"name": "s/c"}])
    assert agent.tool("task_update", name="s/c", depends_on=["s/b"])["state"] == "waiting"
    cancel = {"name": "s/a", "action": "cancel", "reason": "dropped"}
    assert agent.tool("task_update", **cancel, dry_run=True)["blocked"] == ["s/b", "s/c"]
    assert agent.tool("task_list", prefix="s/", state="stuck")["total"] == 0
    agent.tool("task_update", **cancel)
    assert agent.tool("status")["stuck"][0]["blocks"] == 2
    for state in ("stuck", "cancelled,waiting", ["cancelled", "waiting"]):
        page = agent.tool("task_list", prefix="s/", state=state, limit=1)
        assert (page["total"], page["tasks"][0]["reason"]) == (3, "dropped")
    assert "expected waiting, ready" in agent.tool("task_list", state="faild")["error"]
    agent.tool("task_update", **cancel, dependents=True)
    assert len(agent.tool("task_update", name="s/a", action="retry", dependents=True)["retried"]) == 3
    agent.tool("task_update", **cancel, dependents=True)
    assert "s/c" in agent.tool("task_update", action="purge")["names"]


def test_the_tools_are_few_small_and_annotated(agents):
    tools = agents().call("tools/list")["result"]["tools"]
    assert len(tools) <= 12
    assert len(json.dumps(tools)) <= 4000
    hints = {tool["name"]: tool["annotations"] for tool in tools}
    reading = {name for name, hint in hints.items() if hint.get("readOnlyHint")}
    assert reading == {"memory_retrieve", "memory_list", "task_list", "status"}
    assert {name for name in hints.keys() - reading if hints[name]["destructiveHint"]} == {
        "memory_store",
        "task_update",
    }


def test_a_batch_gets_one_response_and_a_request_may_name_its_version(agents):
    agent = agents()
    batch = [
        {"id": 1, "method": "tools/call", "params": {"name": "status"}},
        {"method": "notifications/initialized"},
        {"id": 2, "method": "ping"},
        5,
    ]
    agent.send(json.dumps(batch).encode())
    assert {each["id"]: "result" in each for each in agent.receive()} == {1: True, 2: True, None: False}
    version = "io.modelcontextprotocol/protocolVersion"
    assert agent.call("server/discover")["result"]["supportedVersions"][0] == "2026-07-28"
    assert agent.call("tools/list", _meta={version: "2026-07-28"})["result"]["resultType"] == "complete"
    error = agent.call("tools/list", _meta={version: "2031-01-01"})["error"]
    assert (error["code"], error["data"]["requested"]) == (-32022, "2031-01-01")


@pytest.mark.nightly
@pytest.mark.parametrize("mode", ["auto", "2026-07-28"])
def test_the_official_client_speaks_the_latest_revision(folder, mode):
    mcp = pytest.importorskip("mcp")

    async def main():
        words = ["-c", "from fleet.mcp import main; main()"]
        server = mcp.StdioServerParameters(command=sys.executable, args=words, cwd=folder)
        async with mcp.Client(mcp.stdio_client(server, sys.__stderr__), mode=mode) as client:
            assert client.protocol_version == "2026-07-28"
            assert [tool.name for tool in (await client.list_tools()).tools] == list(TOOLS)
            assert not (await client.call_tool("status", {})).is_error

    asyncio.run(main())


@pytest.mark.nightly
def test_the_official_client_takes_it(folder):
    pytest.importorskip("mcp", reason="the environment is older than this dependency: make setup")
    command = [sys.executable, ROOT / "tests/fleet/official.py", sys.executable, folder]
    done = subprocess.run(command, capture_output=True, text=True, check=False, timeout=PATIENCE_S)
    assert done.returncode == 0, done.stderr
    seen = json.loads(done.stdout)
    assert seen["spoken"] == VERSIONS[0]
    assert seen["tools"] == list(TOOLS)
    assert (seen["found"], seen["task"]) == ({"n": [1, None, "ü"]}, "official")
    assert "unknown tool 'swarm_init'" in seen["unknown"]
    assert "needs 'key'" in seen["missing"]
    assert "must be string" in seen["mistyped"]
    assert "the limit is 8,388,608" in seen["huge"]
    assert "wrong key" in seen["wrong_key"]
    assert seen["changes_by_errors"] == 0


def test_a_token_ends_the_claim_of_another_server_process(agents):
    one, other = agents(), agents()
    token = one.tool("lock", name="handed over")["token"]
    assert not other.tool("unlock", name="handed over", token=token - 1)["success"]
    assert other.tool("unlock", name="handed over", token=token)["success"]
    assert other.tool("lock", name="handed over")["success"]
    one.tool("task_create", name="handed/over", priority=99)
    claim = {"name": "handed/over", "reason": "no", "final": True}
    token = one.tool("task_claim")["token"]
    assert not other.tool("task_fail", **claim, token=token - 1)["success"]
    assert other.tool("task_fail", **claim, token=token)["state"] == "failed"


def test_help_names_the_option_instead_of_serving(monkeypatch, capsys):
    monkeypatch.setattr("sys.argv", ["splitbrain-mcp", "--help"])
    monkeypatch.delattr("fleet.mcp.Server")
    main()
    assert "--identity" in capsys.readouterr().out
