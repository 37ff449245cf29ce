"""Hostile messages at the ports of a member that the test started: no crash, no growth, no change of state.

The test holds all keys. Its member has decided five heights, which a quorum of the three others signed; these are the
test, and listen without ever answering. Afterwards the member still takes the sixth.
"""

from __future__ import annotations

import os
import socket
import subprocess
import sys
import time
import urllib.request
from contextlib import suppress
from pathlib import Path

import msgspec
import pytest

from harness.planning.random_streams import Streams
from nodes.bft import ed25519, keys
from nodes.bft.messages import (
    PRECOMMIT,
    PREVOTE,
    Certificate,
    Proposal,
    Requests,
    Statement,
    signed_bytes,
    value_of,
)
from nodes.tcp.frames import FrameParser, frame
from nodes.tcp.seal import Dialler, derive
from tests.nodes.tcp.processes import Client
from tests.nodes.tcp.validators import validator

ROOT = Path(__file__).parents[3]
PATIENCE_S = 60
CHAIN = "splitbrain"
OTHERS = ("n1", "n2", "n3")
EMPTY = value_of(())
GROWTH_MAX = 24 << 20

encode = msgspec.msgpack.Encoder().encode


def said(by, kind, height, round_=0, value=EMPTY, signer=None, chain=CHAIN):
    words = Statement(by, kind, height, round_, value)
    key = keys.derived_key(CHAIN, signer or by)
    return msgspec.structs.replace(words, signature=ed25519.sign(key, signed_bytes(chain, words)))


def decision(height):
    signatures = {by: said(by, PRECOMMIT, height).signature for by in OTHERS}
    return Certificate(PRECOMMIT, height, 0, EMPTY, -1, signatures, ())


class Target:
    """The member under attack."""

    def __init__(self, folder):
        self.peers = [socket.create_server(("127.0.0.1", 0)) for _ in OTHERS]
        book = [f"{n}=127.0.0.1:{s.getsockname()[1]}" for n, s in zip(OTHERS, self.peers, strict=True)]
        self.ports_file, self.data = folder / "ports.json", folder / "data"
        command = [sys.executable, "-m", "nodes", "bft", "--tcp", "--node", "n0", "--peers", ",".join(book)]
        command += ["--peer-port", "0", "--metrics-port", "0", "--ports-file", str(self.ports_file)]
        command += ["--data", str(self.data), "--power", "--no-encrypt"]
        with (folder / "log").open("wb") as log:
            environment = {**os.environ, "SPLITBRAIN_KEY": "secret"}
            self.process = subprocess.Popen(command, stderr=log, env=environment, cwd=ROOT)
        self.wait(self.ports_file.exists)
        self.ports = msgspec.json.decode(self.ports_file.read_bytes())

    def wait(self, condition):
        for _ in range(PATIENCE_S * 50):
            if condition():
                return
            assert self.process.poll() is None
            time.sleep(0.02)
        raise AssertionError("in vain")

    def connect(self, port):
        return socket.create_connection(("127.0.0.1", self.ports[port]), timeout=PATIENCE_S)

    def link(self, src="n1", secret=b"secret"):
        """Return a connection like a peer's, and the sealer for its frames."""
        identity = validator(src) if src in OTHERS else None
        dialler = Dialler(derive(secret), CHAIN, src, "n0", os.urandom(16), identity)
        connection, cutter, bodies = self.connect("peer"), FrameParser(), []
        connection.sendall(frame(dialler.hello()))
        while not bodies:
            bodies = list(cutter.feed(connection.recv(4096)))
        proof, sealer = dialler.prove(bodies[0])
        connection.sendall(frame(proof))
        return connection, sealer

    def height(self):
        """Return the height of the last decision."""
        with urllib.request.urlopen(f"http://127.0.0.1:{self.ports['metrics']}/healthz") as page:
            return msgspec.json.decode(page.read())["apply_index"]

    def resident(self):
        pages = Path(f"/proc/{self.process.pid}/statm").read_text().split()[1]
        return int(pages) * os.sysconf("SC_PAGE_SIZE")

    def close(self):
        self.process.kill()
        self.process.wait()
        for peer in self.peers:
            peer.close()


@pytest.fixture
def target(tmp_path):
    made = Target(tmp_path)
    try:
        yield made
    finally:
        made.close()


def lies(draw):
    """Return a random well-formed message that a member must not believe, or that is long outdated."""
    height = 1 + draw.below(1000)
    by, other = draw.shuffle(OTHERS)[:2]
    request = ("c1", 1 + draw.below(9), {"type": "write", "key": "x", "value": draw.bits()}, "ab" * 64)
    forged = said(by, PREVOTE, height, draw.below(1 << 40), signer=other)
    return draw.choice(
        (
            forged,
            said(by, PRECOMMIT, height, chain="another"),
            said("n9", PRECOMMIT, height),
            msgspec.structs.replace(forged, signature="no hex"),
            msgspec.structs.replace(decision(height), signatures=dict.fromkeys(OTHERS, forged.signature)),
            {**msgspec.to_builtins(Requests(())), "batch": [request]},
            decision(1 + draw.below(5)),
            said(by, PRECOMMIT, 1 + draw.below(5)),
            Proposal(said(by, "proposal", 1 + draw.below(5)), ()),
        )
    )


def noise(draw):
    """Return a random frame that is no message, or a part of one, or contains what JSON cannot express."""
    whole = encode(lies(draw))
    odd = draw.choice(({1: 2}, msgspec.msgpack.Ext(1, b""), 1 << 63))
    return draw.choice(
        (
            whole[: draw.below(len(whole))],
            bytes(draw.below(256) for _ in range(draw.below(60))),
            b"\xdd\xff\xff\xff\xff" + whole,
            b"\x91" * 2000,
            encode({**msgspec.to_builtins(decision(6)), "batch": [("c1", 1, {"type": odd}, "")]}),
        )
    )


def lines(draw):
    """Return a random line that a client may send."""
    unsigned = {"type": "write", "key": "x", "value": draw.bits(), "msg_id": draw.below(9)}
    return msgspec.json.encode(
        draw.choice(
            (
                unsigned,
                {**unsigned, "signature": "ab" * 64},
                {**unsigned, "signature": draw.below(9)},
                {"src": "c1", "dest": "n0", "body": {**unsigned, "signature": []}},
                {"src": 5, "body": unsigned},
                [[[]]],
                {**unsigned, "value": deep(900 + draw.below(100)), "signature": "ab" * 64},
            )
        )
    )[: draw.choice((10, 40, None, None))]


def deep(levels):
    """Return a value nested as deeply as JSON can be read, or almost."""
    return msgspec.Raw(b"[" * levels + b"]" * levels)


def strangers(target, draw):
    """Connect to the port for members without knowing the secret."""
    with target.connect("peer") as connection:
        connection.sendall(draw.choice((b"\xff" * 64, frame(b"hello"), b"GET / HTTP/1.0\r\n\r\n", b"")))
    with suppress(Exception):
        target.link(secret=b"another")[0].close()


def attack(target, count):
    draw = Streams(7).stream("hostile")
    link, sealer = target.link()
    client = Client(target.ports["client"])
    for number in range(count):
        if number % 200 == 0:
            strangers(target, draw)
        if number % 50 == 0:
            with suppress(OSError):  # a member that sends what is no message is hung up on
                link.sendall(sealer.seal(noise(draw)))
            link.close()
            link, sealer = target.link()
        if number % 4:
            link.sendall(sealer.seal(encode(lies(draw))))
        else:
            client.socket.sendall(lines(draw) + b"\n")
            client.file.readline()
    link.close()
    client.socket.close()


@pytest.mark.parametrize("count", [1_000, pytest.param(100_000, marks=pytest.mark.nightly)])
def test_hostile_messages_change_nothing(target, count):
    link, sealer = target.link()
    for height in range(1, 6):
        link.sendall(sealer.seal(encode(decision(height))))
    target.wait(lambda: target.height() == 5)
    attack(target, count // 10)
    log, resident = (target.data / "wal").stat().st_size, target.resident()
    attack(target, count)
    assert target.process.poll() is None
    assert target.height() == 5
    assert (target.data / "wal").stat().st_size == log
    assert target.resident() - resident < GROWTH_MAX
    link, sealer = target.link()
    link.sendall(sealer.seal(encode(decision(6))))
    target.wait(lambda: target.height() == 6)
    link.close()
