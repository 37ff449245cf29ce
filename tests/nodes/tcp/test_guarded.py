"""The port for clients that must prove the cluster's key, as a client of the standard library dials it."""

from __future__ import annotations

import socket

import pytest

from fleet.errors import Refused
from fleet.wire import Blocking
from nodes.tcp.frames import FrameParser, frame
from nodes.tcp.seal import Dialler, derive
from tests.nodes.tcp.processes import PATIENCE_S, Node, Stranger, ask, metric
from tests.text import mentions

WRITE = {"type": "write", "key": "x", "value": "v" * 3_000_000}
READ = {"type": "read", "key": "x"}


@pytest.fixture(scope="module")
def node(tmp_path_factory):
    node = Node("n0", tmp_path_factory.mktemp("guarded"), "n0=127.0.0.1:0", "--no-encrypt")
    yield node
    assert node.end() == 0


class Tampering(Blocking):
    """A network that does something to the first request, which follows the offer of TLS, hello and proof."""

    def __init__(self, tamper):
        super().__init__()
        self.tamper = tamper
        self.written = 0

    async def write(self, data):
        self.written += 1
        for part in self.tamper(data) if self.written == 4 else [data]:
            await super().write(part)


def test_who_holds_the_key_is_served_over_frames_however_large(node):
    assert ask(node, WRITE)["type"] == "write_ok"
    assert ask(node, READ)["value"] == WRITE["value"]


@pytest.mark.parametrize(
    ("secret", "said"),
    [
        (b"another", "wrong key: .*127.0.0.1"),
        (b"", "only clients that authenticate"),
    ],
)
def test_a_client_without_the_secret_is_rejected_and_changes_nothing(node, secret, said):
    value = ask(node, {"type": "cas", "key": "k", "from": 0, "to": 0, "create_if_not_exists": True})
    assert value["type"] == "cas_ok"
    with pytest.raises(Refused, match=said):
        ask(node, {"type": "write", "key": "k", "value": 1}, secret)
    assert ask(node, {"type": "read", "key": "k"})["value"] == 0


@pytest.mark.parametrize(
    "tamper",
    [lambda sent: [sent, sent], lambda sent: [sent[:20] + bytes([sent[20] ^ 1]) + sent[21:]]],
    ids=["replayed", "altered"],
)
def test_a_frame_that_is_not_the_next_of_its_client_ends_the_connection(node, tamper):
    refused = metric(node, "refused")
    transport = Tampering(tamper)
    assert ask(node, {"type": "echo", "echo": 1}, transport=transport)["echo"] == 1
    ask(node, {"type": "echo", "echo": 2}, transport=transport)
    assert metric(node, "refused") == refused + 1


@pytest.mark.parametrize("order", [(0, 2), (0, 2, 1)], ids=["dropped", "reordered"])
def test_nothing_is_executed_after_a_gap_in_the_frames(node, order):
    dialler = Dialler(derive(b"secret"), "splitbrain", "c", "", b"n" * 16)
    assert ask(node, {"type": "write", "key": "gap", "value": 0})["type"] == "write_ok"
    with socket.create_connection(("127.0.0.1", node.ports["client"]), timeout=PATIENCE_S) as connection:
        connection.sendall(frame(dialler.hello()))
        proof, sealer = dialler.prove(next(FrameParser().feed(connection.recv(1000))))
        writes = [
            sealer.seal(b'{"type":"write","key":"gap","value":%d,"msg_id":%d}\n' % (n, n)) for n in range(3)
        ]
        connection.sendall(frame(proof) + b"".join(writes[n] for n in order))
        assert b"dropped, repeated or reordered" in connection.recv(1000)
    assert ask(node, {"type": "read", "key": "gap"})["value"] == 0


def test_neither_a_peers_handshake_nor_one_that_stops_is_served(node):
    dialler = Dialler(derive(b"secret"), "splitbrain", "n1", "n0", b"n" * 16)
    client = Stranger(node.ports["client"])
    client.socket.sendall(frame(dialler.hello()))
    assert mentions(client.receive()["text"], "connect", "'n0'")
    with socket.create_connection(("127.0.0.1", node.ports["client"]), timeout=PATIENCE_S) as silent:
        assert b"authentication timed out" in silent.recv(1000)
