"""NATS JetStream: its adapter's client beside a server that is played here, and the real one when all lose power."""

from __future__ import annotations

import asyncio
import json
from collections.abc import Callable, Iterable
from contextlib import asynccontextmanager, nullcontext
from pathlib import Path
from typing import Any

import pytest

from harness.systems.nats import ADAPTER, PORT, NatsClient
from harness.systems.port import Place, RefusedError, UnknownError
from tests.harness.live.clusters import until
from tests.harness.live.third_party.runs import bit, result, run

Answers = Callable[[str, bytes], Iterable[tuple[str, bytes]]]
"""what a server says to a request: headers and payload, each a message"""


def stored(seq: int, payload: str, last: int) -> tuple[str, bytes]:
    return f"NATS/1.0\r\nNats-Sequence: {seq}\r\nNats-Last-Sequence: {last}\r\n\r\n", payload.encode()


def end(last: int, pending: int) -> tuple[str, bytes]:
    return f"NATS/1.0 204 EOB\r\nNats-Num-Pending: {pending}\r\nNats-Last-Sequence: {last}\r\n\r\n", b""


@asynccontextmanager
async def connected(answers: Answers):
    """Yield a client and the server's ends of its connections. Each answer follows a late one."""
    accepted = []

    async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        accepted.append(writer)
        writer.write(b'INFO {"server_name": "n0"}\r\n')
        inbox = ""
        while line := (await reader.readline()).decode().split():
            if line[0] == "SUB":
                inbox = line[1]
            if line[0] == "PING":
                writer.write(b"PONG\r\n")
            if line[0] == "PUB":
                payload = (await reader.readexactly(int(line[3]) + 2))[:-2]
                assert inbox.removesuffix("*") == line[2][: len(inbox) - 1]
                writer.write(f"PING\r\nMSG {inbox[:-1]}late 1 2\r\n{{}}\r\n".encode())
                for headers, data in answers(line[1], payload):
                    sizes = f"{len(headers)} {len(headers) + len(data)}" if headers else f"{len(data)}"
                    kind = "HMSG" if headers else "MSG"
                    writer.write(f"{kind} {line[2]} 1 {sizes}\r\n{headers}".encode() + data + b"\r\n")

    server = await asyncio.start_server(serve, "127.0.0.1", 0)
    door = server.sockets[0].getsockname()[:2]
    client = NatsClient(Place("n0", {"n0": "127.0.0.1"}, Path(), {}, endpoints={"n0": {PORT: door}}))
    try:
        async with asyncio.timeout(10):
            yield client, accepted
    finally:
        await client.close()
        server.close()


def asked(answers: Answers, body: dict[str, Any]) -> dict[str, Any]:
    async def main() -> dict[str, Any]:
        async with connected(answers) as (client, _):
            return await client.request(body)

    return asyncio.run(main())


def test_an_element_is_added_when_the_stream_says_so() -> None:
    assert asked(lambda *_: [("", b'{"stream": "elements", "seq": 1}')], {"type": "add", "element": 5}) == {}


@pytest.mark.parametrize(
    ("answer", "error"),
    [
        (("NATS/1.0 503\r\n\r\n", b""), RefusedError),
        (("", b'{"error": {"code": 503, "description": "no suitable peers"}}'), UnknownError),
    ],
)
def test_only_what_nobody_heard_is_refused(answer: tuple[str, bytes], error: type[Exception]) -> None:
    with pytest.raises(error):
        asked(lambda *_: [answer], {"type": "add", "element": 5})


def test_a_read_takes_all_batches() -> None:
    def answers(_: str, payload: bytes) -> Iterable[tuple[str, bytes]]:
        if json.loads(payload)["seq"] == 1:
            return [stored(1, "7", 0), stored(3, "5", 1), end(3, 1)]
        assert json.loads(payload)["seq"] == 4
        return [stored(4, "6", 0), end(4, 0)]

    assert asked(answers, {"type": "read"}) == {"value": [5, 6, 7]}


def one_element(subject, _payload):
    return [stored(1, "5", 0), end(1, 0)] if "DIRECT" in subject else [("", b'{"seq": 1}')]


def test_requests_in_turn_share_a_connection():
    async def main():
        async with connected(one_element) as (client, accepted):
            for _ in range(2):
                assert await client.request({"type": "add", "element": 5}) == {}
                assert await client.request({"type": "read"}) == {"value": [5]}
            assert len(accepted) == 1

    asyncio.run(main())


def test_a_connection_that_ended_after_a_ping_is_not_reused():
    async def main():
        async with connected(one_element) as (client, accepted):
            await client.request({"type": "read"})
            accepted[0].write(b"PING\r\n")
            accepted[0].close()
            reader, _ = client._connections._idle[0]
            await until(lambda: reader.has_ended)
            assert await client.request({"type": "read"}) == {"value": [5]}
            assert len(accepted) == 2

    asyncio.run(main())


def test_a_read_of_a_message_without_its_position_has_no_answer():
    with pytest.raises(UnknownError, match="position"):
        asked(lambda *_: [("", b"7"), end(1, 0)], {"type": "read"})


def test_a_read_that_lacks_a_message_has_no_answer() -> None:
    with pytest.raises(UnknownError, match="lost on their way"):
        asked(lambda *_: [stored(1, "7", 0), stored(3, "5", 2), end(3, 0)], {"type": "read"})


@pytest.mark.parametrize(("version", "refused"), [("2.10.29", True), ("2.11.0", False)])
def test_a_server_that_reads_no_batches_is_refused(tmp_path: Path, version: str, refused: bool) -> None:
    server = tmp_path / "nats-server"
    server.write_text(f"#!/bin/sh\necho nats-server: v{version}\n")
    server.chmod(0o755)
    with pytest.raises(ValueError, match="expected v2") if refused else nullcontext():
        ADAPTER.check({"server": str(server)})


@pytest.mark.nightly
@pytest.mark.parametrize(("sync_interval", "expected"), [("2m", "invalid"), ("always", "valid")])
@pytest.mark.needs("nats", "fuse", "namespaces")
def test_what_is_not_synced_is_lost_when_all_lose_power(
    tmp_path: Path, sync_interval: str, expected: str
) -> None:
    outcome = run(
        tmp_path,
        system="nats",
        workload="g-set",
        nemesis=["power-loss:all"],
        interval=8,
        time_limit=10,
        quiet=14,
        options={"config": {"sync_interval": sync_interval}, "checker": {"min_ok_fraction": 0.01}},
    )
    assert outcome.verdict == expected, outcome.results
    assert bit(outcome) == {"power-loss"}
    if expected == "invalid":
        assert "lost" in {a.type for a in result(outcome, "set-full").anomalies}
