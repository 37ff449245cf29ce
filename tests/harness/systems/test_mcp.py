"""MCP servers over stdio as systems under test: one for each client, in a folder that they share."""

from __future__ import annotations

import os
import socket
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import pytest

from harness.errors import UsageError
from harness.planning import timeouts
from harness.planning.plan import looked_up
from harness.planning.spec import SECOND, RunSpec
from harness.systems import mcp, mcp_host
from harness.systems.port import RefusedError
from tests.docs import pages
from tests.harness.live.third_party.runs import result, run
from tests.harness.systems.client_files import of

SERVER = f"exec {sys.executable} {Path(__file__).with_name('mcp_server.py')}"
NOTES = f"""
server = {SERVER!r}
requests = {{"add", "read"}}

def invoke(op, call):
    if op["type"] == "add":
        call("note", text=op["element"])
    else:
        return call("notes")["notes"]
"""


@pytest.mark.nightly
@pytest.mark.needs("namespaces")
def test_a_sound_server_keeps_its_notes_when_all_of_them_are_killed(tmp_path: Path) -> None:
    (tmp_path / "notes.py").write_text(NOTES)
    outcome = run(
        tmp_path / "run",
        system=str(tmp_path / "notes.py"),
        workload="g-set",
        nodes=1,
        concurrency=3,
        nemesis=["kill"],
        interval=4.0,
        time_limit=10.0,
    )
    assert outcome.verdict == "valid", [r.why for r in outcome.results if r.why]
    assert result(outcome, "set-full").coverage["stable"] > 20


def test_every_wait_for_service_covers_the_start_of_a_server(tmp_path: Path) -> None:
    (tmp_path / "notes.py").write_text(NOTES)
    options = {"init_timeout_s": 60}
    subject = looked_up(
        RunSpec(system=str(tmp_path / "notes.py"), env="process", workload="g-set", options=options)
    )
    assert timeouts.allowance_s(subject) >= 60
    assert timeouts.set_up_s(subject) > 60
    assert timeouts.final_reads_ns(subject) > 60 * SECOND
    other = looked_up(RunSpec(system="etcd", env="process", options=options))
    assert timeouts.allowance_s(other) < 60


@pytest.mark.nightly
@pytest.mark.needs("namespaces")
def test_a_slow_start_is_no_outage(tmp_path: Path) -> None:
    (tmp_path / "notes.py").write_text(NOTES.replace("exec ", "sleep 9; exec "))
    outcome = run(
        tmp_path / "run",
        system=str(tmp_path / "notes.py"),
        workload="g-set",
        nodes=1,
        concurrency=1,
        time_limit=14.0,
        options={"init_timeout_s": 60},
    )
    assert outcome.verdict == "valid", [r.why for r in outcome.results if r.why]


@pytest.mark.needs("namespaces")
def test_a_server_that_does_not_start_ends_the_run_with_its_last_words(tmp_path: Path) -> None:
    (tmp_path / "notes.py").write_text('server = "echo no such note >&2; exit 3"\ndef invoke(op, call): pass')
    with pytest.raises(Exception, match="no such note"):
        run(tmp_path / "run", system=str(tmp_path / "notes.py"), nodes=1)


@pytest.mark.parametrize(
    ("text", "words"),
    [
        ("server = 3", "server: .*command line"),
        ('server = "x"', "invoke: expected a function"),
    ],
)
def test_what_a_file_lacks_is_named(tmp_path: Path, text: str, words: str) -> None:
    with pytest.raises(UsageError, match=words):
        of(tmp_path, text)


@contextmanager
def hosted(folder: Path) -> Iterator[int]:
    """Run the program of a member. Yields its port."""
    with socket.create_server(("127.0.0.1", 0)) as free:
        port = free.getsockname()[1]
    command = [sys.executable, mcp_host.__file__, "127.0.0.1", str(port), SERVER]
    host = subprocess.Popen(command, env={**os.environ, "SPLITBRAIN_DATA": str(folder)})
    try:
        yield port
    finally:
        host.kill()
        host.wait()


def test_what_a_tool_answers_and_what_it_raises(tmp_path: Path) -> None:
    class Client(mcp.Agent):
        @staticmethod
        def serve(op: dict[str, Any], call: Any) -> Any:
            return call(op["type"], **op["fields"])

    def ask(client: Client, tool: str, **fields: Any) -> Any:
        while True:
            try:
                return client.invoke({"type": tool, "fields": fields})
            except RefusedError:
                continue  # the server is starting

    with hosted(tmp_path) as port:
        client, deadline = Client(), time.monotonic() + 60
        while True:
            try:
                client.open("127.0.0.1", port)
                break
            except OSError:
                assert time.monotonic() < deadline
                time.sleep(0.1)
        assert ask(client, "note", text=7) == "noted"
        assert ask(client, "notes") == {"notes": [7]}
        with pytest.raises(ValueError, match="fail: the disk is full"):  # data
            ask(client, "fail", how=1)
        for misused in ("fail", "uncoded"):
            with pytest.raises(LookupError, match=misused):
                ask(client, misused)
        assert ask(client, "ping") == {"jsonrpc": "2.0", "id": "p", "result": {}}
        assert ask(client, "ping", method="roots/list")["error"]["code"] == -32601
        with pytest.raises(LookupError, match=r"nothing: .*-32602: no tool"):
            ask(client, "nothing")
        with pytest.raises(EOFError, match="the MCP server has exited"):
            ask(client, "end")
        client.close()


def test_a_server_that_rejects_initialize_is_not_started(tmp_path: Path) -> None:
    lines = """echo '{"method": "notifications/message"}'; echo '{"id": 0, "error": {"code": -32022}}'"""
    with pytest.raises(SystemExit, match=r"`initialize`: .*-32022.*2025-06-18"):
        mcp_host.check_server_starts(["/bin/sh", "-c", lines], str(tmp_path))


@pytest.mark.external
@pytest.mark.nightly
@pytest.mark.parametrize(
    "file",
    [
        pytest.param("memory.py", marks=pytest.mark.needs("mcp-server-memory")),
        pytest.param("claude_flow.py", marks=pytest.mark.needs("claude-flow")),
    ],
)
@pytest.mark.needs("namespaces")
def test_notes_of_others_are_lost(tmp_path: Path, file: str) -> None:
    pages.write("mcp.md", tmp_path)
    outcome = run(
        tmp_path / "run",
        system=str(tmp_path / file),
        workload="g-set",
        nodes=1,
        concurrency=4,
        time_limit=40.0,
        op_timeout=14.0,
        options={"init_timeout_s": 60},
    )
    assert "lost" in {anomaly.type for anomaly in result(outcome, "set-full").anomalies}
