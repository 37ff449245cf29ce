"""Whatever arrives on its ports, a node keeps serving."""

from __future__ import annotations

import resource
import socket
from contextlib import ExitStack, suppress
from pathlib import Path

import pytest

from nodes.tcp import clients
from tests.nodes.tcp.processes import PATIENCE_S, Node, Stranger, ask, patient
from tests.text import mentions

ALONE = "n0=127.0.0.1:0"
SNAPSHOTS = ("--config", '{"log_entries_max": 2}')


def flood(stack, node, port):
    """Open more connections than the node has descriptors, and say nothing."""
    for _ in range(150):
        stack.enter_context(socket.create_connection(("127.0.0.1", node.ports[port]), timeout=PATIENCE_S))


@pytest.fixture
def start(tmp_path):
    with ExitStack() as stack:

        def started(*arguments, system="raft", **variables):
            node = Node("n0", tmp_path, ALONE, *arguments, system=system, **variables)
            stack.callback(node.process.wait)
            stack.callback(node.process.kill)
            assert node.ports
            return node

        yield started


@pytest.mark.nightly
def test_idle_connections_on_all_ports_leave_descriptors_for_the_log(start):
    node = start(*SNAPSHOTS)
    client = node.connect()
    assert patient(client, type="read", key=0)["code"] == 20
    resource.prlimit(node.process.pid, resource.RLIMIT_NOFILE, (128, 128))
    with ExitStack() as stack:
        for port in ("peer", "metrics"):
            flood(stack, node, port)
        for _ in range(63):
            stack.callback(node.connect().file.close)
        assert Stranger(node.ports["client"]).file.readline() == b"", "the port is full"
        for n in range(20):
            assert client.call(type="write", key=0, value=n, msg_id=1000 + n)["type"] == "write_ok"
        assert node.health()["status"] == "ok"
    assert list((node.folder / "data").glob("summary.*"))
    assert ("client", 64) in {(line["port"], line["connections"]) for line in node.events("port_full")}


def test_connections_without_the_key_wait_their_turn_at_a_guarded_port(start):
    node = start()
    resource.prlimit(node.process.pid, resource.RLIMIT_NOFILE, (128, 128))
    with ExitStack() as stack:
        flood(stack, node, "client")
        assert "splitbrain_client_connections" in node.page("/metrics")
    assert ask(node, {"type": "echo", "echo": 1})["echo"] == 1
    assert not node.events("port_full")


def test_a_request_that_outgrows_its_line_is_rejected(start):
    """Each number takes five bytes in the line, and nineteen when the node writes it as JSON."""
    client = start().connect()
    client.socket.sendall(b'{"type":"write","key":0,"msg_id":1,"value":[%s0]}\n' % (b"1e15," * 500_000))
    assert "at most 8388608" in client.receive().get("text", "")


def test_a_line_that_is_too_long_gets_an_error_and_ends_its_connection(start):
    node = start()
    client = node.connect()
    client.socket.sendall(b" " * (clients.LINE_MAX + 1))
    assert mentions(client.receive()["text"], "longer", "9437184")
    assert client.file.readline() == b""
    assert patient(node.connect(), type="read", key=0)["code"] == 20


def test_faults_that_a_node_cannot_represent_are_rejected(start):
    client = start("--power", system="gossip").connect()
    for body in (
        {"type": "splitbrain_clock", "offset_ns": (1 << 64) - 1},
        {"type": "splitbrain_clock", "offset_ns": -(1 << 63)},
        {"type": "splitbrain_clock", "offset_ns": 0, "rate_ppm": 1 << 63},
        {"type": "splitbrain_disk", "refuses": "", "delay_us": 1 << 63},
    ):
        rejected = client.call(**body, msg_id=1)
        assert patient(client, type="write", key=0, value=0)["type"] == "write_ok"
        assert rejected["code"] == 12


def test_a_defect_in_a_parser_ends_only_its_connection(start, tmp_path):
    (tmp_path / "sitecustomize.py").write_text(
        "from nodes.tcp.incoming import Incoming\nIncoming._hello = lambda *_: 1 / 0\n"
    )
    node = start(PYTHONPATH=str(tmp_path))
    stranger = Stranger(node.ports["peer"])
    stranger.socket.sendall(bytes(4))
    assert stranger.file.readline() == b""
    assert patient(node.connect(), type="read", key=0)["code"] == 20
    assert "ZeroDivisionError" in node.events("connection_failed")[0]["detail"]


@pytest.mark.nightly
def test_pipelined_reads_of_a_large_value_do_not_exhaust_the_memory(start):
    node = start()
    client = node.connect()
    assert patient(client, type="write", key=0, value="v" * (4 << 20))["type"] == "write_ok"
    used = int(Path(f"/proc/{node.process.pid}/statm").read_text().split()[0]) * resource.getpagesize()
    resource.prlimit(node.process.pid, resource.RLIMIT_AS, (used + (400 << 20),) * 2)
    client.send(*({"type": "read", "key": 0, "msg_id": n} for n in range(500)))
    with suppress(ConnectionResetError):
        assert client.file.readline() == b""
    assert patient(node.connect(), type="read", key=1)["code"] == 20
