"""A pause or a kill does not count if its node goes on responding, and does if only its client goes on."""

from __future__ import annotations

import os
import signal
import socket
import threading
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path
from types import SimpleNamespace

import pytest

from checkers.faults import faults
from checkers.history import Op, read
from harness.errors import UsageError
from harness.live.members.escapes import EmptyRequest, EscapeWatch
from harness.planning.spec import RunSpec
from harness.running.faults.refutation import served_at
from harness.running.run import execute
from nemeses.fault import Fault
from nemeses.schedule import Schedule
from tests.harness.live.clusters import ECHO, script

CLIENT = """
import os, socket, sys, threading
port = 9000
__splitbrain__ = {"workloads": ["echo"]}

def serve_in_the_harness(address):
    with socket.create_server((address, port)) as server:
        while "over" not in os.listdir(DIRECTORY):
            server.settimeout(0.05)
            try:
                server.accept()[0].close()
            except TimeoutError:
                pass

SERVER = '''
import socket, sys
server = socket.create_server((sys.argv[1], 9000))
while True:
    server.accept()[0].close()
'''

def command(place):
    if not ESCAPES:
        return [sys.executable, "-S", "-c", SERVER, place.address]
    if place.starts == 1:  # as a daemon that starts servers would
        threading.Timer(0.1, serve_in_the_harness, [place.address]).start()
    return ["sleep", "60"]

class Client:
    def open(self, host, port):
        pass

    def invoke(self, op):  # as if it had failed over
        return {"echo": op["echo"]}

    def close(self):
        pass
"""


def injected(tmp_path: Path, family: str, **spec):
    fault = Fault(start_ms=200, stop_ms=900, family=family, shape="explicit", target=("n0",))
    given = RunSpec(
        env="process", nodes=1, workload="echo", rate=50, time_limit=1.2, quiet=0.1, seed=1, **spec
    )
    outcome = execute(given, tmp_path / "run", schedule=Schedule(faults=[fault]), report=False)
    (found,) = faults(read(tmp_path / "run" / "history.jsonl"))
    return outcome, found


@pytest.fixture
def client_file(tmp_path: Path) -> Iterator:
    def write(*, escapes: bool) -> str:
        file = tmp_path / "client.py"
        file.write_text(CLIENT.replace("ESCAPES", str(escapes)).replace("DIRECTORY", repr(str(tmp_path))))
        return str(file)

    yield write
    (tmp_path / "over").touch()


@pytest.mark.parametrize("family", ["pause", pytest.param("kill", marks=pytest.mark.nightly)])
def test_a_server_out_of_reach_refutes_the_fault(tmp_path, client_file, family):
    outcome, fault = injected(tmp_path, family, system=client_file(escapes=True))
    assert fault.evidence["responded"] == ["n0"]
    assert not fault.took_effect
    assert outcome.verdict == "unknown"


@pytest.mark.parametrize("family", ["pause", pytest.param("kill", marks=pytest.mark.nightly)])
def test_a_client_that_is_served_elsewhere_refutes_nothing(tmp_path, client_file, family):
    _, fault = injected(tmp_path, family, system=client_file(escapes=False))
    assert fault.took_effect


@pytest.mark.nightly
def test_a_maelstrom_node_that_answers_while_paused_refutes_the_pause(tmp_path):
    pid_file = tmp_path / "pid"
    node = script(tmp_path, f"import os\nopen({str(pid_file)!r}, 'w').write(str(os.getpid()))\n{ECHO}")
    is_over = threading.Event()

    def keep_awake():
        while not is_over.wait(0.05):
            with suppress(OSError, ValueError):
                os.kill(int(pid_file.read_text()), signal.SIGCONT)

    threading.Thread(target=keep_awake).start()
    try:
        _, fault = injected(tmp_path, "pause", bin=str(node))
    finally:
        is_over.set()
    assert fault.evidence["responded"] == ["n0"]


def test_a_command_that_runs_docker_is_refused(tmp_path, client_file):
    file = Path(client_file(escapes=False))
    file.write_text(file.read_text() + "\ncommand = ['/opt/absent/docker', 'run', 'image']\n")
    with pytest.raises(UsageError, match="--env docker"):
        injected(tmp_path, "pause", system=str(file))


def test_only_a_request_that_was_sent_during_the_fault_counts():
    def op(process, kind, node):
        return Op(0, 0, process, kind, "read", node=node)

    in_flight = [op(0, "ok", "n0")]
    rejected = [op(1, "invoke", "n1"), op(1, "fail", "n1")]
    retried_elsewhere = [op(2, "invoke", "n2"), op(2, "ok", "n3")]
    assert served_at([*in_flight, *rejected, *retried_elsewhere]) == {"n3"}
    by_quorum = op(3, "ok", "n2")
    by_quorum.responders = ["n0", "n1"]
    assert served_at([op(3, "invoke", "n2"), by_quorum]) == {"n0", "n1"}


def test_a_node_that_has_run_in_between_refutes_nothing():
    class Node:
        name, incarnation, up, holds = "n0", 1, True, 1
        changing, machine = threading.Lock(), SimpleNamespace(short=0)

    node = Node()
    watch = EscapeWatch([node], are_paused=True, are_third_party=False)
    assert watch.responders({"n0"}) == ["n0"]
    node.holds = 0
    assert not watch.responders({"n0"})
    node.holds, node.incarnation = 1, 2
    assert not watch.responders({"n0"})


def test_the_kernel_does_not_answer_an_empty_request():
    with socket.create_server(("127.0.0.1", 0)) as server:
        endpoint = server.getsockname()
        answered, reset = EmptyRequest(endpoint), EmptyRequest(endpoint)
        assert not answered.is_answered()
        with server.accept()[0] as accepted:
            accepted.sendall(b"hello")
    refused = EmptyRequest(endpoint)
    assert [request.is_answered() for request in (answered, reset, refused)] == [True, False, False]
    for request in (answered, reset, refused):
        request.close()
