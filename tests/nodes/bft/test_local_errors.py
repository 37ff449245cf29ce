"""A node's own reason not to serve a request is no definite error if the client has asked other nodes too."""

from __future__ import annotations

import json
import signal
import subprocess
import sys

from harness.running.clients.caller import DEFINITE
from nodes.bft.system import sign
from tests.nodes.bft.chain import write
from tests.nodes.tcp.processes import PATIENCE_S, Node
from tests.ports import free_ports


def test_a_node_that_is_not_initialised_promises_nothing(tmp_path):
    request = {"src": "c1", "dest": "n0", "body": {**sign({}, "c1", 1, write(1)), "msg_id": 1}}
    command = [sys.executable, "-m", "nodes", "bft", "--data", str(tmp_path)]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as process:
        process.stdin.write(json.dumps(request).encode() + b"\n")
        process.stdin.flush()
        answer = json.loads(process.stdout.readline())["body"]
    assert "initialised" in answer["text"]
    assert answer["code"] not in DEFINITE


def test_a_draining_node_promises_nothing(tmp_path):
    book = ",".join(f"n{i}=127.0.0.1:{port}" for i, port in enumerate(free_ports(4)))
    node = Node("n0", tmp_path, book, "--drain-s", str(PATIENCE_S), "--power", system="bft")
    try:
        client = node.connect()
        client.send({"src": "c1", "body": {**sign({}, "c1", 1, write(1)), "msg_id": 1}})  # keeps it draining
        assert client.call(type="write", msg_id=2)["code"] == 12
        node.process.send_signal(signal.SIGTERM)
        for msg_id in range(3, 100_000):
            answer = client.call(type="write", msg_id=msg_id)
            if answer["code"] != 12:
                break
        assert answer["text"] == "n0 is draining"
        assert answer["code"] not in DEFINITE
        client.socket.close()
    finally:
        node.end(signal.SIGKILL)
