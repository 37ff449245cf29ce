"""The harness authenticates at a node's client port."""

from __future__ import annotations

import asyncio
import json
import socket
from types import SimpleNamespace

from harness.live.members.connection import Connection, dialled
from harness.live.members.program import secret_of
from tests.nodes.tcp.processes import PATIENCE_S, Node


def test_a_request_outlasts_a_handshake_that_fails(tmp_path):
    node = Node("n0", tmp_path, "n0=127.0.0.1:0", "--replays")
    failing, other = socket.socketpair()
    other.sendall(b'{"type": "error", "text": "authentication timed out"}\n')
    first = [failing]

    async def main():
        lines = asyncio.Queue()
        connection = Connection(lines.put_nowait, lambda: True, "secret")
        address = "127.0.0.1", node.ports["client"]
        connection.open_by(lambda: first.pop() if first else dialled(address))
        connection.write(b'{"type": "echo", "echo": 7, "msg_id": 1}\n')
        try:
            return json.loads(await asyncio.wait_for(lines.get(), PATIENCE_S))
        finally:
            connection.close()

    try:
        assert asyncio.run(main())["in_reply_to"] == 1
    finally:
        other.close()
        node.end()


def test_runs_never_share_a_secret():
    subject = SimpleNamespace(secret="")
    assert secret_of(subject) != secret_of(subject)
