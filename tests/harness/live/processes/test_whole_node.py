"""Faults reach all processes of a node, however its server was started."""

from __future__ import annotations

import os
import signal
import socket
import sys

import pytest

from harness.live.processes import serving
from harness.live.processes.breakpoints import write_plan
from harness.live.processes.family import living
from harness.live.processes.tracer import Breakpoint
from harness.live.reaper import read_proc
from harness.planning.spec import RunSpec
from harness.running.run import execute
from nemeses.fault import Fault
from tests.harness.live.clusters import Client, live, until

SERVER = """
import json, os, resource, signal, sys, time

saved = sys.argv[1] + "/saved"
elements = json.load(open(saved)) if os.path.exists(saved) else []


def save(*_):
    time.sleep(0.2)
    with open(saved, "w") as file:
        json.dump(elements, file)
    os._exit(0)


signal.signal(signal.SIGTERM, save)
for line in sys.stdin:
    message = json.loads(line)
    request = message["body"]
    if "element" in request:
        elements.append(request["element"])
    body = {"type": request["type"] + "_ok", "in_reply_to": request["msg_id"], "value": elements}
    body |= {"pid": os.getpid(), "limit": resource.getrlimit(resource.RLIMIT_DATA)[0]}
    print(json.dumps({"src": message["dest"], "dest": message["src"], "body": body}), flush=True)
"""
STARTS = {
    "script": "$server; exit",
    "own-group": "timeout 1h $server; exit",
    "own-session": "setsid --fork --wait $server",
    "beside-a-script": "env -i setsid --fork $server; exec sleep 600",
    "daemon": "env -i setsid --fork $server",
    "slow-launcher": "env -i setsid --fork $server; sleep 1",
}


def starter(directory, script):
    (directory / "server.py").write_text(SERVER)
    path = directory / "start.sh"
    path.write_text(
        f'#!/bin/sh\nserver="{sys.executable} -S {directory}/server.py $SPLITBRAIN_DATA"\n{script}\n'
    )
    path.chmod(0o755)
    return str(path)


def options(tmp_path, *, is_traced):
    """Return the options of a run. A breakpoint that no process has keeps its nodes traced to the end."""
    write_plan(tmp_path / "lines", [Breakpoint("/nonexistent", 0, b"\0", frozenset([0]))])
    return {"breakpoints": str(tmp_path / "lines")} if is_traced else {}


def with_traced(starts, traced):
    """Return the cases of a test: all ``starts``, and some of them under the tracer too."""
    needs = pytest.mark.needs("ptrace")
    return [*((one, False) for one in starts), *(pytest.param(one, True, marks=needs) for one in traced)]


@pytest.mark.parametrize(("start", "is_traced"), with_traced(STARTS, ["script", "daemon"]))
def test_pauses_limits_restarts_and_kills_reach_the_server(tmp_path, start, is_traced):
    async def main(cluster):
        client, runner = Client(cluster), cluster.member("n0").runner
        first = await client.patient("n0", type="add", element=1)
        if start == "slow-launcher":
            await until(lambda: runner.is_daemon)

        await cluster.pause("n0")
        assert (await cluster.observe())["n0"].paused
        assert await client.once("n0", 0.3, type="read") is None
        await cluster.resume("n0")
        assert not (await cluster.observe())["n0"].paused

        await cluster.limit_memory("n0", 500_000)
        assert (await client.patient("n0", type="read"))["limit"] > 0
        await cluster.limit_memory("n0", None)
        assert (await client.patient("n0", type="read"))["limit"] == first["limit"]

        await cluster.stop("n0")
        assert not living([first["pid"]])
        await cluster.start("n0")
        second = await client.patient("n0", type="read")
        assert second["value"] == [1]
        assert (b"TracerPid:\t0\n" not in read_proc(second["pid"], "status")) == is_traced

        await cluster.kill("n0")
        assert not living([second["pid"]])
        assert runner.exit_status == -signal.SIGKILL
        assert "panic" not in [event.kind for event in cluster.world]

    program, chosen = starter(tmp_path, STARTS[start]), options(tmp_path, is_traced=is_traced)
    live(main, tmp_path / "run", bin=program, workload="g-set", nodes=1, options=chosen)


@pytest.mark.parametrize("beside", ["", "sleep 600 &\n"])
def test_the_crash_of_a_daemon_ends_the_node(tmp_path, beside):
    async def main(cluster):
        reply = await Client(cluster).patient("n0", type="read")
        await until(lambda: cluster.member("n0").runner.is_daemon)
        os.kill(reply["pid"], signal.SIGKILL)
        await until(lambda: not cluster.up("n0"))
        assert "panic" in [event.kind for event in cluster.world]
        assert "status" not in cluster.exit_reason("n0")

    live(main, tmp_path / "run", bin=starter(tmp_path, beside + STARTS["daemon"]), workload="g-set", nodes=1)


def test_a_process_whose_files_are_hidden_may_be_the_server(monkeypatch):
    def hidden(_pid):
        raise PermissionError

    with socket.create_server(("127.0.0.1", 0)) as listener:
        ports = [listener.getsockname()[1]]
        assert serving.first_server([os.getppid(), os.getpid()], ports, None) == os.getpid()
        monkeypatch.setattr(serving, "_open_files", hidden)
        assert serving.first_server([os.getpid()], ports, None) == os.getpid()
    assert serving.first_server([os.getpid()], ports, None) is None


def test_a_helper_does_not_keep_a_node_alive_whose_server_has_exited(tmp_path):
    async def main(cluster):
        reply = await Client(cluster).patient("n0", type="read")
        processes = cluster.member("n0").runner.local_pids()
        assert len(processes) == 2
        os.kill(reply["pid"], signal.SIGTERM)
        await until(lambda: not cluster.up("n0") and not living(processes))
        assert cluster.member("n0").runner.exit_status == 0

    script = "setsid sleep 600 </dev/null &\nexec $server"
    live(main, tmp_path / "run", bin=starter(tmp_path, script), workload="g-set", nodes=1)


@pytest.mark.needs("seccomp")
@pytest.mark.parametrize(("start", "is_traced"), with_traced(["script", "daemon"], ["daemon"]))
def test_a_server_saves_itself_in_a_graceful_restart_although_it_is_intercepted(tmp_path, start, is_traced):
    restart = Fault(start_ms=500, stop_ms=900, family="restart", shape="all", target="all")
    never = {
        "point": "rename nothing",
        "during": "service",
        "nth": 1,
        "hold_ms": 0,
        "how": "kill",
        "down_ms": 1,
    }
    point = Fault(start_ms=1, stop_ms=100, family="step", shape="crash-at", target="all", parameters=never)
    spec = RunSpec(
        bin=starter(tmp_path, STARTS[start]),
        env="process",
        workload="g-set",
        nodes=1,
        time_limit=1.5,
        quiet=0,
        faults=[point, restart],
        options=options(tmp_path, is_traced=is_traced),
    )
    outcome = execute(spec, tmp_path / "run", report=False)
    assert (tmp_path / "run/nodes/n0/stderr.log").read_text() == ""
    assert outcome.verdict != "invalid"
