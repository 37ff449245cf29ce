"""What a relay between two nodes, or between a client and a node, can read and do; and fleets of earlier releases."""

from __future__ import annotations

import asyncio
import json
import os
import socket
import subprocess
import sys
from contextlib import ExitStack, closing, suppress
from types import SimpleNamespace

import pytest

from fleet.client import AsyncFleet, Fleet, Refused
from fleet.local import Addresses, Local
from harness.live.ports import free_ports
from nodes.daemon import end
from nodes.tcp.frames import FrameParser, frame
from nodes.tcp.seal import Dialler, derive
from nodes.tcp.tls import POLICY, REQUEST
from tests.command_line import refused
from tests.fleet.old_programs import CREATE, WORK, old
from tests.fleet.processes import until
from tests.fleet.relay import POSE, STRIP, WATCH, WRAP, Relay
from tests.fleet.release import unpack
from tests.fleet.running import KEY
from tests.nodes.tcp.processes import PATIENCE_S, Node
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
        yield SimpleNamespace(n0=n0, n1=n1, link=link, front=front, connect=connect, fleets=fleets)


def prepare(nodes, *, required):
    """Set the policy on n0, and wait until n1 has it from there."""
    nodes.link.switch(WATCH)
    nodes.front.switch(WATCH)
    first, second = nodes.fleets
    first.request(REQUEST, required=required)
    stored = [node.folder / "data" / POLICY for node in (nodes.n0, nodes.n1)]
    until(lambda: stored[1].exists() and stored[0].read_text() == stored[1].read_text())
    assert second.request(REQUEST)["required"] is required


def dial_unencrypted(port, dst=""):
    """Begin a handshake as earlier releases do. Return the socket, the dialler and the node's response."""
    connection = socket.create_connection(("127.0.0.1", port), PATIENCE_S)
    dialler = Dialler(derive(KEY.encode()), "splitbrain", "n0" if dst else "c", dst, os.urandom(16))
    connection.sendall(frame(dialler.hello()))
    with suppress(ConnectionResetError):
        return connection, dialler, connection.recv(1000)
    return connection, dialler, b""


def test_a_relay_reads_no_note(nodes):
    prepare(nodes, required=False)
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


def test_an_unencrypted_client_is_readable_until_encryption_is_required(nodes):
    prepare(nodes, required=False)
    connection, dialler, challenge = dial_unencrypted(nodes.front.port)
    with connection:
        proof, sealer = dialler.prove(next(FrameParser().feed(challenge)))
        put = json.dumps({"type": "put", "key": "old", "value": NOTE, "msg_id": 1}).encode() + b"\n"
        connection.sendall(frame(proof) + sealer.seal(put))
        assert b"put_ok" in connection.recv(1000)
        assert SEEN in nodes.front.seen
        assert nodes.fleets[0].request(REQUEST)["unencrypted"] == 1
        assert nodes.fleets[0].request(REQUEST, required=True)["unencrypted"] == 0
        assert connection.recv(1000) == b""
    prepare(nodes, required=True)
    connection, _, response = dial_unencrypted(nodes.front.port)
    with connection:
        assert mentions(json.loads(response)["text"], "TLS", "upgrade")
    connection, _, response = dial_unencrypted(nodes.n1.ports["peer"], "n1")
    with connection:
        assert response == b""
    assert "TLS" in nodes.n1.events("handshake_refused")[-1]["reason"]


@pytest.mark.parametrize("required", [False, True])
@pytest.mark.parametrize(("mode", "why"), [(POSE, "intercepted"), (STRIP, "TLS"), (WRAP, "wrong key")])
def test_a_relay_cannot_remove_a_clients_encryption(nodes, mode, why, required):
    prepare(nodes, required=required)
    nodes.front.switch(mode)
    with nodes.connect(nodes.front, 0.3) as fleet, pytest.raises(Refused, match=why):
        fleet.put("intercepted", NOTE)
    assert b"hello" in nodes.front.seen
    assert b"proof" not in nodes.front.seen
    assert SEEN not in nodes.front.seen
    assert nodes.fleets[0].get("intercepted").value is None


@pytest.mark.parametrize("required", [False, True])
@pytest.mark.parametrize("mode", [POSE, STRIP, WRAP])
def test_a_relay_cannot_remove_a_links_encryption(nodes, mode, required):
    prepare(nodes, required=required)
    first, second = nodes.fleets
    key = f"{mode}-{required}"
    nodes.link.switch(mode)
    first.put(key, NOTE)
    until(lambda: nodes.link.connections >= 4)
    assert (b"hello" in nodes.link.seen) == (mode == POSE or not required)
    assert b"proof" not in nodes.link.seen
    assert SEEN not in nodes.link.seen
    assert second.get(key).value is None
    nodes.link.switch(WATCH)
    until(lambda: second.get(key).value == NOTE)


def test_a_node_learns_the_latest_policy_when_it_is_reached_again(nodes):
    prepare(nodes, required=False)
    first, second = nodes.fleets
    nodes.link.switch(POSE)
    first.request(REQUEST, required=True)
    assert not second.request(REQUEST)["required"]
    nodes.link.switch(WATCH)
    until(lambda: second.request(REQUEST)["required"])
    with pytest.raises(Refused, match="required"):
        first.request(REQUEST, required="no")


@pytest.mark.parametrize("sent", [b"\x16" + bytes(99), b"\x16\x03\x01\x00\x05hello", b"\x16\x03\x01\xff\xff"])
def test_invalid_tls_ends_only_its_connection(nodes, sent):
    for port in ("peer", "client"):
        with socket.create_connection(("127.0.0.1", nodes.n0.ports[port]), PATIENCE_S) as connection:
            connection.sendall(sent)
            with suppress(ConnectionResetError):
                connection.makefile("rb").read()
    assert nodes.fleets[0].put("alive", 1)
    assert not any(line.get("detail") for line in nodes.n0.events("connection_failed"))


def setting(call):
    return json.loads(call("fleet", "status", "--json").out)["encryption"]


@pytest.mark.nightly
@pytest.mark.parametrize("strategy", ["raft", "hybrid"])
def test_the_setting_is_shown_and_outlasts_a_restart(call, tmp_path, strategy):
    try:
        assert "unencrypted connections: rejected" in call("fleet", "up", "--strategy", strategy).out
        refused(call("fleet", "encryption", "on"), "required", "optional")
        assert call("fleet", "encryption", "optional").code == 0
        assert "unencrypted connections: accepted" in call("fleet", "up", "--restart").out
        assert call("fleet", "encryption").out.splitlines()[1].split()[1:] == ["optional", "0"]
        assert call("fleet", "encryption", "required").code == 0
        assert setting(call) == "required"
    finally:
        Local(tmp_path).stop()


@pytest.mark.nightly
@pytest.mark.parametrize("strategy", ["raft", "hybrid"])
def test_a_machine_joins_a_fleet_that_requires_encryption(call, tmp_path, monkeypatch, strategy):
    first, second = Local(tmp_path / "first"), Local(tmp_path / "second")
    with ExitStack() as stack:
        for local in (first, second):
            local.root.parent.mkdir()
            stack.callback(local.stop)
        monkeypatch.chdir(first.root.parent)
        assert call("fleet", "up", "--strategy", strategy).code == 0
        seed = Addresses.of(next(iter(first.processes.values())).address).client
        monkeypatch.chdir(second.root.parent)
        assert call("fleet", "up", "--join", seed, "--key-file", str(first.root / "key")).code == 0
        until(lambda: call("fleet", "encryption").out.count("required") == 2)


@pytest.mark.nightly
@pytest.mark.external  # a shallow clone lacks the history
@pytest.mark.needs("git")
@pytest.mark.parametrize("commit", ["c7ec365", "ad3849b"])
def test_an_earlier_release_works_until_encryption_is_required(call, tmp_path, commit):
    release, local = unpack(tmp_path / "release", commit), Local(tmp_path)
    try:
        old(release, CREATE, SIZE=3, SNAPSHOT=False)
        assert setting(call) == "unsupported"
        for name, process in local.processes.items():
            refused(call("fleet", "encryption", "required"), name, "earlier release")
            end([process])
            old(
                release, WORK, NAME=f"without {name}"
            )  # from the second on, an old and a new node are the majority
            assert call("fleet", "up").code == 0
            old(release, WORK, NAME=f"with {name}")
        assert setting(call) == "optional"
        end([local.processes["n3"]])
        assert call("fleet", "encryption", "required").code == 1
        assert call("fleet", "up").code == 0
        until(lambda: call("fleet", "encryption").out.count("required") == 3)
        program = [sys.executable, "-c", "from fleet.client import Fleet; Fleet().get('plan')"]
        rejected = subprocess.run(
            program, env=os.environ | release, capture_output=True, text=True, check=False
        )
        assert mentions(rejected.stderr, "Refused", "requires TLS")
        with Fleet() as fleet:
            assert fleet.task("with n3")["result"] == {"step": 1}
        assert call("fleet", "encryption", "optional").code == 0
        old(release, WORK, NAME="again")
    finally:
        local.stop()
