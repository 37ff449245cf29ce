"""The port for clients that must prove the cluster's key, on a node without TLS."""

from __future__ import annotations

import socket

import pytest

from nodes.tcp.frames import FrameParser, frame
from nodes.tcp.seal import Dialler, RefusedError, derive
from tests.nodes.tcp.processes import PATIENCE_S, Client, Node, Stranger, metric, patient
from tests.text import mentions

WRITE = {"type": "write", "key": "x", "value": "v" * 3_000_000}
READ = {"type": "read", "key": "x"}


@pytest.fixture(scope="module")
def node(tmp_path_factory):
    node = Node("n0", tmp_path_factory.mktemp("guarded"), "n0=127.0.0.1:0", "--no-encrypt")
    yield node
    assert node.end() == 0


def ask(node, body):
    return patient(node.connect(), **body)


def test_who_holds_the_key_is_served_over_frames_however_large(node):
    assert ask(node, WRITE)["type"] == "write_ok"
    assert ask(node, READ)["value"] == WRITE["value"]


def test_a_client_without_the_secret_is_rejected_and_changes_nothing(node):
    assert ask(node, {"type": "write", "key": "k", "value": 0})["type"] == "write_ok"
    with pytest.raises(RefusedError, match="wrong key"):
        Client(node.ports["client"], b"another")
    assert (
        "only clients that authenticate"
        in Stranger(node.ports["client"]).call(type="write", key="k", value=1)["text"]
    )
    assert ask(node, {"type": "read", "key": "k"})["value"] == 0


@pytest.mark.parametrize(
    "order", [(0, 2), (0, 2, 1), (0, 0, 1), (0, 3, 2)], ids=["dropped", "reordered", "replayed", "altered"]
)
def test_nothing_is_executed_after_a_frame_that_is_not_the_next(node, order):
    refused = metric(node, "refused")
    dialler = Dialler(derive(b"secret"), "splitbrain", "c", "", b"n" * 16)
    assert ask(node, {"type": "write", "key": "gap", "value": 0})["type"] == "write_ok"
    with socket.create_connection(("127.0.0.1", node.ports["client"]), timeout=PATIENCE_S) as connection:
        connection.sendall(frame(dialler.hello()))
        proof, sealer = dialler.prove(next(FrameParser().feed(connection.recv(1000))))
        writes = [
            sealer.seal(b'{"type":"write","key":"gap","value":%d,"msg_id":%d}\n' % (n, n)) for n in range(3)
        ]
        writes.append(writes[1].replace(b'"value":1', b'"value":7'))
        connection.sendall(frame(proof) + b"".join(writes[n] for n in order))
        assert b"dropped, repeated or reordered" in connection.recv(1000)
    assert ask(node, {"type": "read", "key": "gap"})["value"] == 0
    assert metric(node, "refused") == refused + 1


def test_neither_a_peers_handshake_nor_one_that_stops_is_served(node):
    dialler = Dialler(derive(b"secret"), "splitbrain", "n1", "n0", b"n" * 16)
    client = Stranger(node.ports["client"])
    client.socket.sendall(frame(dialler.hello()))
    assert mentions(client.receive()["text"], "connect", "'n0'")
    with socket.create_connection(("127.0.0.1", node.ports["client"]), timeout=PATIENCE_S) as silent:
        assert b"authentication timed out" in silent.recv(1000)
