"""The adapter for NATS JetStream, which stores a set in a stream replicated to all members.

An ``add`` publishes a message and succeeds when JetStream acknowledges it. A ``read`` fetches all messages from one
member's local replica. The client speaks the NATS text protocol (docs.nats.io, "Client Protocol"). The stream's
leader and term are read from the monitoring port.
"""

from __future__ import annotations

import os
import re
import shutil
import subprocess
from collections.abc import AsyncIterator, Mapping
from itertools import count
from pathlib import Path
from secrets import token_hex
from typing import Any

import msgspec

from harness.systems.connections import Connections, Streams
from harness.systems.http import HttpError
from harness.systems.json_http import Http
from harness.systems.port import (
    NOT_SUPPORTED,
    UNSERVED,
    Adapter,
    Client,
    Event,
    Place,
    RefusedError,
    UnknownError,
    led,
    role,
)

PORT, PEER_PORT, MONITOR_PORT = 4222, 6222, 8222
PROGRAM = "nats-server"
CONTAINER_PATH = "/usr/local/bin/nats-server"
STREAM = "elements"
OLDEST = (2, 11)
"""the first version whose streams can be read in batches"""
BATCH = 1000
"""messages in one answer to a read"""
NOT_FOUND, NO_RESPONDERS, END_OF_BATCH = 404, 503, 204
STATUS = re.compile(rb"NATS/1\.0 (\d+)")
SEQUENCE = re.compile(rb"\nNats-Sequence: (\d+)")
LAST_SEQUENCE = re.compile(rb"\nNats-Last-Sequence: (\d+)")
PENDING = re.compile(rb"\nNats-Num-Pending: (\d+)")

CONF = """\
server_name: {name}
listen: "{address}:{port}"
http: "{address}:{monitor_port}"
jetstream {{
  store_dir: "{folder}"
  sync_interval: "{sync_interval}"
}}
cluster {{
  name: splitbrain
  listen: "{address}:{peer_port}"
  routes: [{routes}]
}}
"""


class Message(msgspec.Struct, frozen=True):
    """A NATS message. Only the server's own replies have a ``status`` and ``headers``."""

    payload: bytes
    status: int
    headers: bytes

    def number(self, header: re.Pattern[bytes]) -> int:
        """Return a header's value. A read has a message for each element, so the other headers are not parsed."""
        found = header.search(self.headers)
        if found is None:
            raise UnknownError("read: a message lacks its position in the stream")
        return int(found[1])


class NatsClient:
    def __init__(self, place: Place) -> None:
        self._inbox = f"_INBOX.{token_hex(8)}"
        self._numbers = count()
        self._connections = Connections(*place.endpoint(PORT), self._greet)
        self._monitor = Http(*place.endpoint(MONITOR_PORT))
        self._replicas = len(place.addresses)

    async def request(self, body: dict[str, Any]) -> dict[str, Any]:
        if body["type"] == "add":
            await self._store(STREAM, body["element"])
            return {}
        if body["type"] == "read" and "key" not in body:
            return {"value": sorted([msgspec.json.decode(data) async for data in self._messages()])}
        raise RefusedError(NOT_SUPPORTED, f"{body['type']!r} is not supported")

    async def make(self) -> None:
        """Create the JetStream stream. The request is idempotent."""
        wanted = {"name": STREAM, "subjects": [STREAM], "num_replicas": self._replicas, "allow_direct": True}
        await self._store(f"$JS.API.STREAM.CREATE.{STREAM}", wanted)

    async def groups(self) -> Mapping[str, Mapping[str, Any]]:
        """Return the status of the Raft groups that this server belongs to, by group name."""
        try:
            output = await self._monitor.post("/raftz?acc=$G", {})
        except HttpError as e:
            if e.status == NOT_FOUND:
                return {}  # the member is in no group
            raise UnknownError(str(e)) from e
        found: Mapping[str, Mapping[str, Any]] = output.get("$G", {})
        return found

    async def close(self) -> None:
        self._connections.close()
        self._monitor.close()

    async def _store(self, subject: str, value: Any) -> None:
        """Publish a value, and wait until JetStream has acknowledged it."""
        (answer,) = await self._answers(subject, value)
        _raise_on_error(answer)

    async def _messages(self) -> AsyncIterator[bytes]:
        """Yield the payloads of all messages that this member has."""
        first, more = 1, True
        while more:
            wanted = {"seq": first, "batch": BATCH, "next_by_subj": STREAM}
            last = 0
            for answer in await self._answers(f"$JS.API.DIRECT.GET.{STREAM}", wanted, is_batch=True):
                if answer.status == NOT_FOUND:
                    return
                if answer.status not in (0, END_OF_BATCH):
                    raise UnknownError(f"read: status {answer.status}")
                # Each message carries its predecessor's sequence number, so a mismatch means that one was lost.
                if answer.number(LAST_SEQUENCE) != last:
                    raise UnknownError("messages were lost on their way to the client")
                if answer.status == END_OF_BATCH:
                    more = answer.number(PENDING) > 0
                    break
                last = answer.number(SEQUENCE)
                yield answer.payload
            first = last + 1

    async def _answers(self, subject: str, value: Any, *, is_batch: bool = False) -> list[Message]:
        """Send a request, and return its one answer, or its batch. A batch ends with a message that has a status."""
        data = msgspec.json.encode(value)
        async with self._connections.one() as streams:
            writer = streams[1]
            port = writer.get_extra_info("sockname")[1]
            inbox = f"{self._inbox}.{port}.{next(self._numbers)}"
            writer.write(f"PUB {subject} {inbox} {len(data)}\r\n".encode() + data + b"\r\n")
            answers = [await _next_message(streams, inbox)]
            while is_batch and not answers[-1].status:
                answers.append(await _next_message(streams, inbox))
        if answers[-1].status == NO_RESPONDERS:
            raise RefusedError(UNSERVED, "no server is responding for the stream")
        return answers

    async def _greet(self, streams: Streams) -> None:
        reader, writer = streams
        await reader.readuntil(b"\r\n")  # the server's INFO line
        port = writer.get_extra_info("sockname")[1]
        writer.write(
            b'CONNECT {"verbose": false, "pedantic": false, "headers": true, "no_responders": true}\r\n'
            + f"SUB {self._inbox}.{port}.* 1\r\nPING\r\n".encode()
        )
        while not (await reader.readuntil(b"\r\n")).startswith(b"PONG"):
            pass


async def _next_message(streams: Streams, inbox: str) -> Message:
    """Return the next message for an inbox. Late replies to earlier requests are dropped."""
    reader, writer = streams
    while True:
        words = (await reader.readuntil(b"\r\n")).decode().split()
        if words[0] == "PING":
            writer.write(b"PONG\r\n")
        elif words[0] == "-ERR":
            raise UnknownError(" ".join(words))
        elif words[0] in ("MSG", "HMSG"):
            header_bytes = int(words[-2]) if words[0] == "HMSG" else 0
            content = (await reader.readexactly(int(words[-1]) + 2))[:-2]
            if words[1] == inbox:
                return _message(content, header_bytes)


def _message(content: bytes, header_bytes: int) -> Message:
    """Parse a message. The headers are lines like HTTP's: ``NATS/1.0 204 EOB``, then ``name: value``."""
    headers = content[:header_bytes]
    status = STATUS.match(headers)
    return Message(content[header_bytes:], int(status[1]) if status else 0, headers)


def _raise_on_error(answer: Message) -> None:
    """Raise UnknownError if the answer is an error: the server may have stored the message all the same."""
    error = msgspec.json.decode(answer.payload, type=dict[str, Any]).get("error")
    if error:
        raise UnknownError(str(error.get("description", error)))


class Nats(Adapter):
    name = "nats"
    requests = frozenset({"add", "read"})
    settings: Mapping[str, str] = {
        "server": f"path to the server binary (default: {PROGRAM} on the PATH)",
        "sync_interval": (
            "how often acknowledged writes are synced: `always`, or an interval (default: 2m, as in NATS "
            "itself)"
        ),
    }

    def check(self, config: Mapping[str, Any]) -> None:
        super().check(config)
        interval = config.get("sync_interval", "always")
        if not isinstance(interval, str) or not interval:
            raise ValueError(f"sync_interval: expected `always` or a duration such as 10s, got {interval!r}")
        server = _server(config)
        if not server:
            raise ValueError(
                f"nats: {PROGRAM} not found; install it on the PATH, or set `server` in the config"
            )
        if not os.access(server, os.X_OK):
            raise ValueError(f"nats: {server}: not executable")
        output = subprocess.run([server, "--version"], capture_output=True, text=True, check=False).stdout
        found = re.search(r"v(\d+)\.(\d+)", output)
        if found is not None and (int(found[1]), int(found[2])) < OLDEST:
            raise ValueError(
                f"nats: {server} is {found[0]}; expected v2.11 or later, which supports batched stream reads"
            )

    def runs(self, *, inside: bool, image: str) -> None:
        """Accept any environment. No image is required, since one can be built from the server binary."""

    def command(self, place: Place) -> list[str]:
        conf = place.folder / "nats.conf"
        routes = (f'"nats://{at}:{PEER_PORT}"' for at in place.addresses.values())
        conf.write_text(
            CONF.format(
                name=place.name,
                address=place.address,
                port=PORT,
                monitor_port=MONITOR_PORT,
                peer_port=PEER_PORT,
                folder=place.folder,
                sync_interval=place.config.get("sync_interval", "2m"),
                routes=", ".join(routes),
            )
        )
        return [CONTAINER_PATH if place.contained else _server(place.config), "--config", str(conf)]

    def files(self, config: Mapping[str, Any]) -> Mapping[str, Path]:
        return {CONTAINER_PATH: Path(_server(config))}

    def port(self) -> int:
        return PORT

    def ports(self) -> tuple[int, ...]:
        return PORT, MONITOR_PORT

    def client(self, place: Place) -> Client:
        return NatsClient(place)

    async def probe(self, place: Place, client: Client) -> list[Event]:
        """Return the member's role in the stream's Raft group. The first member creates the stream if missing."""
        assert isinstance(client, NatsClient)
        groups = [group for name, group in (await client.groups()).items() if name.startswith("S-")]
        if groups:
            return [role(leads=groups[0]["state"] == "LEADER", term=groups[0]["term"])]
        if place.first:
            await client.make()
        return []

    def formed(self, seen: Mapping[str, Mapping[str, dict[str, Any]]]) -> bool:
        return led(seen)


def _server(config: Mapping[str, Any]) -> str:
    return str(config.get("server") or shutil.which(PROGRAM) or "")


ADAPTER = Nats()
