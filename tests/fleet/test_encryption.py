"""What a relay between two nodes, or between a client and a node, can read and do."""

from __future__ import annotations

import asyncio
import json
import os
import socket
from contextlib import ExitStack, closing, suppress
from types import SimpleNamespace

import pytest

from fleet.client import AsyncFleet, Fleet, Refused
from nodes.tcp.frames import frame
from nodes.tcp.node import ENCRYPTION
from nodes.tcp.seal import Dialler, derive
from tests.command_line import refused
from tests.fleet.processes import until
from tests.fleet.relay import POSE, STRIP, WATCH, WRAP, Relay
from tests.fleet.running import KEY
from tests.nodes.tcp.processes import PATIENCE_S, Node
from tests.ports import free_ports
from tests.text import mentions

NOTE = "confidential"
SEEN = NOTE.encode()


@pytest.fixture(scope="module")
def nodes(tmp_path_factory):
    """Two gossip nodes. n0 reaches n1 only through the relay ``link``; ``front`` leads to n0's client port."""
    folder = tmp_path_factory.mktemp("encryption")
    (folder / "key").write_text(KEY)
    first, second, client = free_ports(3)
    with ExitStack() as stack:
        link = stack.enter_context(closing(Relay(second)))
        front = stack.enter_context(closing(Relay(client, b'{"type":"error","code":14}\n')))

        def start(name, where, *flags):
            book = f"n0=127.0.0.1:{first},n1={where}"
            node = Node(name, folder, book, *flags, system="notes")
            stack.callback(node.process.wait)
            stack.callback(node.process.kill)
            return node

        def connect(node, patience_s=PATIENCE_S, kind=Fleet):
            port = node.port if node is front else node.ports["client"]
            return kind(f"127.0.0.1:{port}", str(folder / "key"), patience_s=patience_s)

        n0, n1 = start("n0", link.address, f"--client-port={client}"), start("n1", f"127.0.0.1:{second}")
        fleets = [stack.enter_context(connect(node)) for node in (n0, n1)]
        for fleet in fleets:  # waits for the initial sync, which a test's relay would prevent
            fleet.get("any")
        yield SimpleNamespace(n0=n0, n1=n1, link=link, front=front, connect=connect, fleets=fleets)


def prepare(nodes):
    nodes.link.switch(WATCH)
    nodes.front.switch(WATCH)


def dial_unencrypted(port, dst=""):
    """Begin a handshake as earlier releases do. Return the socket, the dialler and the node's response."""
    connection = socket.create_connection(("127.0.0.1", port), PATIENCE_S)
    dialler = Dialler(derive(KEY.encode()), "splitbrain", "n0" if dst else "c", dst, os.urandom(16))
    connection.sendall(frame(dialler.hello()))
    with suppress(ConnectionResetError):
        return connection, dialler, connection.recv(1000)
    return connection, dialler, b""


def test_a_relay_reads_no_note(nodes):
    prepare(nodes)
    large = NOTE * 50_000

    async def write():
        async with nodes.connect(nodes.front, kind=AsyncFleet) as fleet:
            await fleet.put("large", large)
            return (await fleet.get("large")).value

    assert asyncio.run(write()) == large
    with nodes.connect(nodes.front) as fleet:
        fleet.put("small", NOTE)
        assert fleet.get("large").value == large
    until(lambda: [nodes.fleets[1].get(key).value for key in ("small", "large")] == [NOTE, large])
    for relay in (nodes.front, nodes.link):
        assert len(relay.seen) > len(large)
        assert SEEN not in relay.seen


def test_a_client_or_peer_without_tls_is_told_how_to_upgrade(nodes):
    prepare(nodes)
    with pytest.raises(Refused, match="requires TLS"):
        nodes.fleets[0].request(ENCRYPTION, required=False)
    connection, _, response = dial_unencrypted(nodes.front.port)
    with connection:
        assert mentions(json.loads(response)["text"], "TLS", "0.9.0")
    connection, _, response = dial_unencrypted(nodes.n1.ports["peer"], "n1")
    with connection:
        assert response == b""
    assert "TLS" in nodes.n1.events("handshake_refused")[-1]["reason"]


@pytest.mark.parametrize(("mode", "why"), [(POSE, "intercepted"), (STRIP, "TLS"), (WRAP, "TLS")])
def test_a_relay_cannot_remove_a_clients_encryption(nodes, mode, why):
    prepare(nodes)
    nodes.front.switch(mode)
    with nodes.connect(nodes.front, 0.3) as fleet, pytest.raises(Refused, match=why):
        fleet.put("intercepted", NOTE)
    assert (b"hello" in nodes.front.seen) == (mode == POSE)
    assert b"proof" not in nodes.front.seen
    assert SEEN not in nodes.front.seen
    assert nodes.fleets[0].get("intercepted").value is None


@pytest.mark.parametrize("mode", [POSE, STRIP, WRAP])
def test_a_relay_cannot_remove_a_links_encryption(nodes, mode):
    prepare(nodes)
    first, second = nodes.fleets
    key = mode
    nodes.link.switch(mode)
    first.put(key, NOTE)
    until(lambda: nodes.link.connections >= 4)
    assert (b"hello" in nodes.link.seen) == (mode == POSE)
    assert b"proof" not in nodes.link.seen
    assert SEEN not in nodes.link.seen
    assert second.get(key).value is None
    nodes.link.switch(WATCH)
    until(lambda: second.get(key).value == NOTE)


@pytest.mark.parametrize("sent", [b"\x16" + bytes(99), b"\x16\x03\x01\x00\x05hello", b"\x16\x03\x01\xff\xff"])
def test_invalid_tls_ends_only_its_connection(nodes, sent):
    for port in ("peer", "client"):
        with socket.create_connection(("127.0.0.1", nodes.n0.ports[port]), PATIENCE_S) as connection:
            connection.sendall(sent)
            with suppress(ConnectionResetError):
                connection.makefile("rb").read()
    assert nodes.fleets[0].put("alive", 1)
    assert not any(line.get("detail") for line in nodes.n0.events("connection_failed"))


def test_a_node_without_tls_gets_no_request_and_no_link(tmp_path):
    (tmp_path / "key").write_text(KEY)
    book = ",".join(f"n{i}=127.0.0.1:{port}" for i, port in enumerate(free_ports(2)))
    with ExitStack() as stack:
        plain = Node("n0", tmp_path, book, "--no-encrypt", system="notes")
        stack.callback(plain.end)
        secure = Node("n1", tmp_path, book, system="notes")
        stack.callback(secure.end)
        until(lambda: any("--encrypt" in line["reason"] for line in secure.events("peer_unreachable")))
        assert not secure.events("link_up")
        fleet = Fleet(f"127.0.0.1:{plain.ports['client']}", str(tmp_path / "key"), patience_s=0.3)
        with fleet, pytest.raises(Refused, match=r"TLS; upgrade .* 0\.9\.0"):
            fleet.put("key", NOTE)


@pytest.mark.parametrize(
    ("command", "step"),
    [("encryption", "TLS"), ("encryption optional", "TLS"), ("agents fallback on", "--identity")],
)
def test_a_removed_command_names_the_step_to_take(call, command, step):
    refused(call("fleet", *command.split()), "removed", step)
