"""Real nodes serve what is exactly at a documented size limit, reject one byte more, and then go on serving.

The numbers are those of the manual, so they are not imported.
"""

from __future__ import annotations

import asyncio
import json
import signal
from contextlib import ExitStack, suppress

import msgspec
import pytest

from nodes.bft.messages import Command
from nodes.bft.messages import size_of as command_size
from nodes.raft.messages import Forward
from nodes.systems import SYSTEMS
from nodes.tcp.frames import frame
from tests.fleet.processes import until
from tests.harness.live import clusters
from tests.nodes.nesting import nested
from tests.nodes.stdio_node import Node as StdioNode
from tests.nodes.tcp.processes import MSG_IDS, PATIENCE_S, STEADY, Node, Stranger, leader, patient
from tests.ports import free_ports

pytestmark = pytest.mark.nightly

KIB, MIB = 1 << 10, 1 << 20
REQUEST_MAX = 8 * MIB
RELAYED_MAX = 32 * MIB - KIB
CLIENT = "c1"
SIZES = {"raft": 3, "gossip": 3, "bft": 4}
LONG_TIMEOUTS = ("--config", '{"election_ms_min": 8000, "election_ms_max": 12000}')
"""A busy machine can take seconds to pass on and sync the largest request, and Raft's other timeouts follow these."""


@pytest.fixture
def start(tmp_path):
    """Return a function that starts a cluster, and returns its nodes once they serve. A leader comes first."""
    with ExitStack() as stack:

        def started(system, size, *flags):
            ports = {f"n{i}": port for i, port in enumerate(free_ports(size))}
            book = ",".join(f"{name}=127.0.0.1:{port}" for name, port in ports.items())
            config = LONG_TIMEOUTS if system == "raft" and size > 1 else ()
            testing = ("--power",) if system == "bft" else ()  # with keys that anyone can derive
            nodes = [Node(name, tmp_path, book, *config, *flags, *testing, system=system) for name in ports]
            for node in nodes:
                stack.callback(node.process.wait)
                stack.callback(node.process.kill)
            for node in nodes:  # with a key of its own, because in gossip it could win over a test's write
                until(lambda node=node: ask(system, node, write(0, "ready"))["type"] == "write_ok")
            first = leader(nodes) if system == "raft" else nodes[0]
            return sorted(nodes, key=lambda node: node is not first)

        yield started


def write(value, key="k"):
    return {"type": "write", "key": key, "value": value}


def signed(system, msg_id, body):
    sign = SYSTEMS[system].sign
    return sign({}, CLIENT, msg_id, body) if sign else body


def ask(system, node, body):
    msg_id, client = next(MSG_IDS), node.connect()
    with client.socket, client.file:
        client.send({"src": CLIENT, "body": {**signed(system, msg_id, body), "msg_id": msg_id}})
        return client.receive()["body"]


def size_of(body):
    return len(msgspec.json.encode((CLIENT, body)))


def largest_value(system):
    return "v" * (REQUEST_MAX - size_of(signed(system, 1, write(""))))


@pytest.mark.parametrize("flags", [("--no-encrypt",), ()], ids=["plain", "encrypted"])
@pytest.mark.parametrize("system", SIZES)
def test_a_request_at_each_limit_reaches_every_node(start, system, flags):
    nodes = start(system, SIZES[system], *flags)
    largest = largest_value(system)
    for within, beyond in (
        (largest, largest + "v"),
        (nested(199), nested(200)),
        ((1 << 64) - 1, 1 << 64),
        (-(1 << 63), -(1 << 63) - 1),
    ):
        assert ask(system, nodes[-1], write(beyond))["code"] == 12
        assert ask(system, nodes[-1], write(within))["type"] == "write_ok"
        for node in nodes:
            await_value(system, node, within)


def await_value(system, node, value):
    until(lambda: ask(system, node, {"type": "read", "key": "k"}).get("value") == value)


@pytest.mark.parametrize("system", SIZES)
def test_a_node_that_was_down_catches_up_with_several_of_the_largest_requests(start, system):
    first, *_, last = start(system, SIZES[system])
    last.end()
    largest = largest_value(system)
    for key in "ijk":
        assert ask(system, first, write(largest, key))["type"] == "write_ok"
    last.start()
    try:
        await_value(system, last, largest)
        if system == "raft":  # a follower passes reads on
            until(lambda: last.health()["commit_index"] == first.health()["commit_index"])
    finally:
        last.end()


def test_the_largest_block_is_decided(start):
    nodes = start("bft", 4)
    values = {"c2": 0, "c3": "v" * (4 * MIB - KIB), "c4": largest_value("bft")}
    for node in nodes[1:]:  # so that the requests queue up
        node.process.send_signal(signal.SIGSTOP)
    client = nodes[0].connect()
    for name, value in values.items():
        client.send({"src": name, "body": {**SYSTEMS["bft"].sign({}, name, 1, write(value)), "msg_id": 1}})
    assert client.call(type="read")["code"] == 12, "the node has read all requests"
    for node in nodes[1:]:
        node.process.send_signal(signal.SIGCONT)
    assert [client.receive()["body"]["type"] for _ in values] == ["write_ok"] * 3


def test_a_full_queue_takes_only_small_requests(start):
    node, *others = start("bft", 4)
    for other in others:
        other.end()
    client, signature = node.connect(), signed("bft", 1, {})["signature"]
    overhead = command_size(Command(CLIENT, 1, write(""), signature))
    sizes = [*[7 * MIB] * 9, MIB - 4 * KIB, 4 * KIB, 2 * KIB, 2 * KIB + 1]
    for letter, size in zip("abcdefghijklm", sizes, strict=True):
        body = SYSTEMS["bft"].sign({}, f"c{letter}", 1, write("v" * (size - overhead)))
        client.send({"src": f"c{letter}", "body": {**body, "msg_id": 1}})
    first = client.receive()
    assert (first["dest"], first["body"]["code"]) == ("cm", 0)


def test_a_follower_relays_the_largest_response(start):
    first, follower, _ = start("raft", 3)
    part = "v" * 7 * MIB
    reads = [["r", key, None] for key in "kkkkr"]
    txn = {"type": "txn", "txn": reads}
    assert ask("raft", first, write(part))["type"] == "write_ok"
    room = RELAYED_MAX - size_of({"type": "txn_ok", "txn": [*[["r", "k", part]] * 4, ["r", "r", ""]]})
    assert ask("raft", first, write("v" * room, "r"))["type"] == "write_ok"
    assert len(ask("raft", follower, txn)["txn"][-1][2]) == room

    assert ask("raft", first, write("v" * (room + 1), "r"))["type"] == "write_ok"
    assert ask("raft", follower, txn)["code"] == 11
    assert ask("raft", follower, {"type": "txn", "txn": [*reads, ["w", "k", 1]]})["code"] == 0
    assert ask("raft", follower, {"type": "read", "key": "k"})["value"] == 1


def test_a_follower_relays_more_large_responses_at_once_than_its_link_queues(start):
    first, follower, _ = start("raft", 3)
    assert ask("raft", first, write(largest_value("raft")))["type"] == "write_ok"
    client = follower.connect()
    client.send(*({"type": "read", "key": "k", "msg_id": number} for number in range(6)))
    assert [client.receive()["type"] for _ in range(6)] == ["read_ok"] * 6


def test_repeated_reads_in_a_transaction(start):
    (node,) = start("raft", 1)
    header = 5  # of a long string in msgpack
    for key, size in (("a", 7 * MIB), ("b", MIB), ("c", MIB + 1)):
        assert ask("raft", node, write("v" * (size - header), key))["type"] == "write_ok"

    def read(keys):
        return ask("raft", node, {"type": "txn", "txn": [["r", key, None] for key in keys]})

    assert read("a" * 10 + "bb")["type"] == "txn_ok"
    assert read("a" * 10 + "cc")["code"] == 22


@pytest.mark.parametrize(("count", "is_served"), [(16, True), (20, False)])
def test_unread_responses(start, count, is_served):
    """The kernel's buffers take a few megabytes more, so this limit is not exact."""
    (node,) = start("raft", 1)
    assert ask("raft", node, write("v" * (4 * MIB - 50)))["type"] == "write_ok"
    client, received = node.connect(), 0
    client.send(*({"type": "read", "key": "k", "msg_id": number} for number in range(count)))
    with suppress(ConnectionResetError):
        while received < count and client.file.readline():
            received += 1
    assert (received == count) == is_served
    assert ask("raft", node, write(1))["type"] == "write_ok"


def padded(message, size):
    return json.dumps(message).encode().ljust(size)


def test_a_line_on_the_client_port(start):
    client = start("raft", 1)[0].connect()
    for size, kind in ((9 * MIB, "write_ok"), (9 * MIB + 1, "error")):
        client.socket.sendall(padded({**write(1), "msg_id": size}, size) + b"\n")
        assert client.receive()["type"] == kind


def test_a_line_on_standard_input(tmp_path):
    node = StdioNode("--data", str(tmp_path))
    try:
        node.init()
        for size in (32 * MIB + 1, 32 * MIB):
            node.say(padded({"src": "c2", "dest": "n0", "body": {**write(1), "msg_id": size}}, size))
        assert node.hear()["in_reply_to"] == 32 * MIB
    finally:
        node.kill()


def test_nesting_in_a_peers_line(tmp_path):
    node = StdioNode("--data", str(tmp_path))
    try:
        node.init(("n0", "n1"))
        for levels in (801, 800):
            forward = Forward(CLIENT, levels, write(nested(levels - 2)))
            node.say(msgspec.json.encode({"src": "n1", "dest": "n0", "body": forward}))
        response = next(body for body in iter(node.hear, None) if "client_msg_id" in body)
        assert response["client_msg_id"] == 800
    finally:
        node.kill()


def test_the_largest_request_reaches_all_peers_that_share_standard_output(tmp_path):
    largest = largest_value("raft")

    async def main(cluster):
        client = clusters.Client(cluster, CLIENT)
        await client.patient("n0", **write(0))
        assert (await client.once("n0", PATIENCE_S, **write(largest + "v")))["code"] == 12
        written = await client.once("n0", PATIENCE_S, **write(largest))
        assert written["type"] == "write_ok", written
        readers = [clusters.Client(cluster, f"c{number}") for number in range(2, 6)]
        replies = await asyncio.gather(*(one.once("n0", 60, type="read", key="k") for one in readers))
        assert [reply and len(reply["value"]) for reply in replies] == [len(largest)] * 4

    clusters.live(main, tmp_path, options={"config": json.loads(STEADY[1])})


def test_a_members_name_and_address(start):
    client = start("raft", 1)[0].connect()
    for size, code in ((300, 22), (301, 12)):
        assert patient(client, type="remove_member", member="m" * size)["code"] == code
        address = "127.0.0.1:" + "1".zfill(size - 10)
        assert patient(client, type="add_member", member="n0", address=address)["code"] == code


def test_a_frame_before_authentication(start):
    (node,) = start("raft", 1)
    for size in (4 * KIB, 4 * KIB + 1):
        stranger = Stranger(node.ports["peer"])
        stranger.socket.sendall(frame(bytes(size)))
        with suppress(ConnectionResetError):
            stranger.file.read()
    assert ["4096" in event["reason"] for event in node.events("handshake_refused")] == [False, True]


def test_a_request_for_metrics(start):
    (node,) = start("raft", 1)
    for size, is_served in ((8 * KIB, True), (8 * KIB + 1, False)):
        client = Stranger(node.ports["metrics"])
        client.socket.sendall(b"GET /metrics HTTP/1.0\r\nPadding:".ljust(size - 4) + b"\r\n\r\n")
        assert (b"200 OK" in client.file.read()) == is_served
