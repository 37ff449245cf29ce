"""Nobody becomes the operator by accident, a denied command changes nothing, and revocations outlast an import."""

from __future__ import annotations

import json
import re
import subprocess
import sys
from pathlib import Path

import pytest

from fleet.client import Fleet, Refused
from fleet.folder import IDENTITY_VARIABLE, locate
from fleet.keyfile import operator_path
from fleet.local import Local
from tests.fleet.command_line import fleet
from tests.text import mentions

__all__ = ["fleet"]


def writer_of_a_note(*words):
    """Write a note through an MCP server. Return its author or the error, and the server's standard error."""
    calls = [
        {"name": "memory_store", "arguments": {"key": "who", "value": 1}},
        {"name": "memory_retrieve", "arguments": {"key": "who"}},
    ]
    command = [sys.executable, "-c", "from fleet.mcp import main; main()", *words]
    pipes = dict.fromkeys(("stdin", "stdout", "stderr"), subprocess.PIPE)
    with subprocess.Popen(command, text=True, **pipes) as server:
        for call in calls:
            print(
                json.dumps({"id": 1, "method": "tools/call", "params": call}), file=server.stdin, flush=True
            )
            result = json.loads(json.loads(server.stdout.readline())["result"]["content"][0]["text"])
        return result.get("by") or result["error"], server.communicate()[1]


def test_workers_and_mcp_servers_use_the_operators_key_only_when_told_to(fleet, monkeypatch):
    key_file = Path(operator_path(locate().secret))
    fleet("work", "--until-done", "--", "true", fails="--identity")
    assert mentions(writer_of_a_note()[0], "--identity", str(key_file))
    assert writer_of_a_note("--quiet", "--identity", "alice.json") == ("alice", "")
    assert writer_of_a_note(f"--identity={key_file}") == ("operator", "")

    stored = json.loads(key_file.read_text())
    assert stored.pop("named_only"), "workers of 0.9.0 need it"
    key_file.write_text(json.dumps(stored))  # as 0.5.0 wrote it
    fleet("work", "--until-done", "--", "true", fails="--identity")
    assert writer_of_a_note(f"--identity={key_file}") == ("operator", "")

    fleet("agents", "issue", "eve", "eve.json", "--identity", "", fails="empty")
    with pytest.raises(Refused, match="empty"):
        Fleet(identity="")
    monkeypatch.setenv(IDENTITY_VARIABLE, "")
    with pytest.raises(Refused, match=IDENTITY_VARIABLE):
        Fleet()
    fleet("purge", fails=IDENTITY_VARIABLE)


def test_a_denied_command_changes_nothing(fleet):
    with Fleet() as operator, Fleet(identity="alice.json") as alice:
        alice.add_all({"name": name} for name in ("one", "two", "three", "four"))
        operator.add("theirs", after="two")
        operator.add("later", after="four")
        operator.cancel("three")
        operator.cancel("four", dependents=True)
        Path("plan.json").write_text(json.dumps([{"name": "new"}, {"name": "theirs", "what": "changed"}]))
        before = operator.tasks()
        commands = (
            "cancel one theirs",
            "cancel two --free",
            "cancel one two --dependents",
            "retry three later",
            "retry four --dependents",
            "retry three four --dependents",
            "add --file plan.json --update",
        )
        for words in commands:
            fleet(*words.split(), "--identity", "alice.json", fails="operator")
            assert operator.tasks() == before, words
        fleet("retry", "three", "four", "--after", "later", fails="cycle")
        assert operator.tasks() == before
        assert operator.brief_tasks()["rejected"]["alice"] == len(commands)
        fleet("cancel", "one", "two", "--identity", "alice.json")
        fleet("retry", "one", "two", "--identity", "alice.json")


@pytest.mark.nightly
@pytest.mark.parametrize("fleet", ["raft", "bft"], indirect=True)
@pytest.mark.parametrize("strategy", ["raft", "bft"])
def test_a_revocation_outlasts_an_import(fleet, strategy):
    fleet("add", "t")
    fleet("agents", "revoke", "alice")
    fleet("agents", "issue", "carol", "carol.json")
    fleet("agents", "revoke", "carol")
    fleet("export", "board.json")
    Local(Path.cwd()).stop()
    Path(".fleet").rename("earlier")
    if strategy == "bft":
        fleet("up", "--strategy", "bft")
        fleet("agents", "issue", "carol", "new.json")
        fleet("import", "board.json")  # the next one is as after an interruption
    fleet("import", "board.json", "--strategy", strategy)
    for name in ("alice", "carol"):
        fleet("agents", "issue", name, f"{name}.json", fails="revoked")
    assert re.search(r"alice +revoked", fleet("agents", "list"))
    if strategy == "bft":
        fleet("add", "u", "--identity", "new.json")
    fleet("work", "--until-done", "--", "true", fails="--identity")
