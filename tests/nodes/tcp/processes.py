"""Starts real processes for tests, and waits for them."""

from __future__ import annotations

import io
import itertools
import json
import os
import signal
import socket
import ssl
import subprocess
import sys
import time
import urllib.error
import urllib.request
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any

import pytest

from fleet.folder import Cluster
from fleet.session import Session
from fleet.wire import Blocking
from nodes.tcp.client_session import ClientSession
from nodes.tcp.seal import Channel
from nodes.tcp.tls import dialling_context
from tests.ports import free_ports

PATIENCE_S = 120
ENVIRONMENT = {k: v for k, v in os.environ.items() if not k.startswith("SPLITBRAIN_")}
MSG_IDS = itertools.count(1)
"""an id that is used again may get the reply to the earlier request"""


def patient(client: Client, **body: Any) -> Any:
    """Repeat a request while there is no leader, or the leader does not serve yet."""
    for _ in range(PATIENCE_S * 10):
        reply = client.call(**body, msg_id=next(MSG_IDS))
        if reply.get("code") not in (0, 11):
            return reply
        time.sleep(0.1)
    raise AssertionError(reply)


class Node:
    def __init__(
        self, name: str, folder: Path, book: str, *extra: str, system: str = "raft", **variables: str
    ) -> None:
        self.name = name
        self.folder = folder / name
        self.folder.mkdir(exist_ok=True)
        self.ports_file = self.folder / "ports.json"
        command = [sys.executable, "-m", "nodes", system, "--tcp", "--node", name, "--peers", book]
        command += ["--data", str(self.folder / "data"), "--ports-file", str(self.ports_file)]
        command += ["--metrics-port", "0", *extra]
        self._command = command
        # Earlier releases authenticate clients only if told to.
        self._environment = {
            **ENVIRONMENT,
            "SPLITBRAIN_KEY": "secret",
            **variables,
        }
        self.start()

    def start(self) -> None:
        self.ports_file.unlink(missing_ok=True)
        with (self.folder / "log").open("ab") as log:
            self.process = subprocess.Popen(self._command, stderr=log, env=self._environment)

    @property
    def ports(self) -> dict[str, int]:
        for _ in range(PATIENCE_S * 100):
            if self.ports_file.exists():
                return json.loads(self.ports_file.read_text())
            assert self.process.poll() is None, self.log()
            time.sleep(0.01)
        raise AssertionError("it never listened")

    def log(self) -> list[dict[str, Any]]:
        return [json.loads(line) for line in (self.folder / "log").read_text().splitlines()]

    def events(self, name: str) -> list[dict[str, Any]]:
        return [line for line in self.log() if line["event"] == name]

    def page(self, path: str) -> str:
        with urllib.request.urlopen(f"http://127.0.0.1:{self.ports['metrics']}{path}") as page:
            return page.read().decode()

    def health(self) -> dict[str, Any]:
        try:
            return json.loads(self.page("/healthz"))
        except urllib.error.HTTPError as unhealthy:  # a board that cannot serve still describes itself
            with unhealthy:
                return json.load(unhealthy)

    def connect(self) -> Client:
        return Client(self.ports["client"])

    def end(self, number: int = signal.SIGTERM) -> int:
        with suppress(ProcessLookupError):
            self.process.send_signal(number)
        return self.process.wait(PATIENCE_S)


class Authenticated(io.RawIOBase):
    """A connection to a client port that is used like a socket. It has TLS if the node has."""

    def __init__(self, port: int, secret: bytes = b"secret") -> None:
        dial = ("127.0.0.1", port), PATIENCE_S
        try:
            self._socket = dialling_context().wrap_socket(socket.create_connection(*dial))
            channel = Channel(self._socket.getpeercert(binary_form=True))
        except ssl.SSLError, ConnectionResetError:
            self._socket, channel = socket.create_connection(*dial), Channel()
        self.settimeout = self._socket.settimeout
        self._session = ClientSession(secret, self._socket.sendall, channel=channel)
        self._session.feed(self._socket.recv(4096))
        self._unread = bytearray()
        self.sendall = self._session.send

    def readable(self) -> bool:
        return True

    def readinto(self, buffer) -> int:
        with suppress(BrokenPipeError):  # at the end of the stream, OpenSSL tries to send an alert
            while not self._unread and (data := self._socket.recv(1 << 18)):
                self._unread += b"".join(line + b"\n" for line in self._session.feed(data))
        size = min(len(buffer), len(self._unread))
        buffer[:size] = self._unread[:size]
        del self._unread[:size]
        return size

    def close(self) -> None:
        super().close()
        with suppress(AttributeError):  # it never connected
            self._socket.close()


class Client:
    def __init__(self, port: int, secret: bytes = b"secret") -> None:
        self.socket = Authenticated(port, secret)
        self.file = io.BufferedReader(self.socket)

    def send(self, *messages: object) -> None:
        self.socket.sendall(b"".join(json.dumps(m).encode() + b"\n" for m in messages))

    def receive(self) -> Any:
        return json.loads(self.file.readline())

    def call(self, **body: Any) -> Any:
        self.send(body)
        return self.receive()


class Stranger(Client):
    """A client that proves nothing."""

    def __init__(self, port: int) -> None:
        self.socket = socket.create_connection(("127.0.0.1", port), timeout=PATIENCE_S)
        self.file = self.socket.makefile("rb")


@contextmanager
def cluster(folder: Path, *extra: str, **variables: str) -> Iterator[list[Node]]:
    names = ("n0", "n1", "n2")
    book = ",".join(f"{n}=127.0.0.1:{p}" for n, p in zip(names, free_ports(3), strict=True))
    nodes = [Node(name, folder, book, *extra, **variables) for name in names]
    try:
        yield nodes
    finally:
        for node in nodes:
            node.process.kill()
            node.process.wait()


def leader(nodes: list[Node]) -> Node:
    for _ in range(PATIENCE_S * 20):
        for node in nodes:
            if node.process.poll() is None and node.health()["role"] == "leader":
                return node
        time.sleep(0.05)
    raise AssertionError("nobody leads")


def metric(node: Node, name: str) -> float:
    lines = [line for line in node.page("/metrics").splitlines() if line.startswith(f"splitbrain_{name}")]
    return sum(float(line.rpartition(" ")[2]) for line in lines)


STEADY = ("--config", '{"election_ms_min": 1500, "election_ms_max": 3000}')
"""a leader stays one, however busy the machine is"""


def ask(node, body, secret=b"secret"):
    """Make one request of a new client."""
    cluster = Cluster(lambda: [("127.0.0.1", node.ports["client"])], secret)
    request = Session(cluster, Blocking(), 0).ask(body, 0, PATIENCE_S)
    with pytest.raises(StopIteration) as answered:
        request.send(None)
    return answered.value.value
