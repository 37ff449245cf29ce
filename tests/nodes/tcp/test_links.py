"""Links over loopback: delivery, refusal, back-pressure, and what happens when they break."""

from __future__ import annotations

import asyncio
import gc
from collections.abc import Awaitable, Callable
from typing import Any

import msgspec
import pytest

from nodes.tcp import incoming, outgoing
from nodes.tcp.frames import FRAME_MAX
from nodes.tcp.incoming import FORGED_MAX, InboundLinks
from nodes.tcp.listener import PEER, Listener
from nodes.tcp.metrics import LinkCounters, Metrics
from nodes.tcp.outgoing import Outgoing
from nodes.tcp.seal import Acceptor, Dialler, derive
from tests.ports import free_ports
from tests.text import mentions

KEY = derive(b"secret")
PATIENCE_S = 120


class Notes:
    """A log that tests read back as (event, fields)."""

    def __init__(self) -> None:
        self.lines: list[tuple[str, dict[str, Any]]] = []

    def info(self, event: str, **fields: Any) -> None:
        self.lines.append((event, fields))

    warning = error = info

    def of(self, event: str) -> list[dict[str, Any]]:
        return [fields for found, fields in self.lines if found == event]


class Hub:
    """The receiving end, n1."""

    def __init__(self, key: bytes = KEY) -> None:
        self.metrics = Metrics(["n0", "n2"])
        self.log: Any = Notes()
        self.replays = False
        self.heard: list[tuple[str, bytes]] = []
        self.key = key
        self.inbound = InboundLinks(self)
        self.nonces = 0

    def acceptor(self) -> Acceptor:
        self.nonces += 1
        return Acceptor(self.key, "c", "n1", frozenset({"n0", "n2"}), self.nonces.to_bytes(16))

    def received(self, src: str, payload: bytes) -> None:
        if payload == b"nonsense":
            raise msgspec.ValidationError("no such message")
        if payload.startswith(b"\xa1"):
            msgspec.msgpack.decode(payload)
        self.heard.append((src, payload))

    async def open(self, port: int = 0) -> int:
        self.server = Listener(PEER, self.inbound, self.log)
        return self.server.open("127.0.0.1", port)

    def close(self) -> None:
        self.server.close()
        self.inbound.close()


def link(port: int, key: bytes = KEY, src: str = "n0") -> Outgoing:
    made = Outgoing(
        "n1",
        lambda: ("127.0.0.1", port),
        lambda nonce: Dialler(key, "c", src, "n1", nonce),
        None,
        LinkCounters(),
        Notes(),  # type: ignore[arg-type]
    )
    made.open()
    return made


async def until(condition: Callable[[], bool]) -> None:
    for _ in range(PATIENCE_S * 200):
        if condition():
            return
        await asyncio.sleep(0.005)
    raise AssertionError("it never happened")


def run(main: Callable[[], Awaitable[None]]) -> None:
    asyncio.run(asyncio.wait_for(main(), 60))  # type: ignore[arg-type]


def say(over: Outgoing, *payloads: bytes) -> None:
    for payload in payloads:
        over.send(payload)
    over.flush()


def test_messages_arrive_in_order_even_those_sent_while_it_dials() -> None:
    async def main() -> None:
        hub = Hub()
        a = link(await hub.open())
        say(a, b"1", b"2")
        await until(lambda: len(hub.heard) == 2)
        say(a, b"3", b"x" * 1_000_000, b"5")
        await until(lambda: len(hub.heard) == 5)
        assert [p for _, p in hub.heard] == [b"1", b"2", b"3", b"x" * 1_000_000, b"5"]
        assert (a._counters.sent_frames, a._counters.lost_frames) == (5, 0)
        assert hub.metrics.links["n0"].received_frames == 5
        assert hub.metrics.links["n0"].received_bytes == a._counters.sent_bytes
        await a.close()
        hub.close()

    run(main)


def test_what_is_sent_in_one_turn_leaves_in_one_write(monkeypatch: pytest.MonkeyPatch) -> None:
    async def main() -> None:
        hub = Hub()
        a = link(await hub.open())
        await until(lambda: a._wire is not None)
        assert a._wire is not None
        writes: list[bytes] = []
        monkeypatch.setattr(a._wire, "transport", Recorder(a._wire.transport, writes))
        for n in range(100):
            a.send(bytes([n]))
        a.flush()
        await until(lambda: len(hub.heard) == 100)
        assert len(writes) == 1
        await a.close()
        hub.close()

    run(main)


class Recorder:
    def __init__(self, transport: Any, writes: list[bytes]) -> None:
        self._transport = transport
        self._writes = writes

    def write(self, data: bytes) -> None:
        self._writes.append(data)
        self._transport.write(data)

    def __getattr__(self, name: str) -> Any:
        return getattr(self._transport, name)


def test_a_wrong_key_is_refused_with_one_clear_line_at_each_end() -> None:
    async def main() -> None:
        hub = Hub(derive(b"another"))
        a = link(await hub.open())
        say(a, b"secret plans")
        await until(lambda: a._counters.dials > 3)
        refusals = a._log.of("peer_refused")  # type: ignore[attr-defined]
        assert [(r["peer"], mentions(r["reason"], "wrong key", "n1")) for r in refusals] == [("n1", True)]
        assert "different key" in hub.log.of("handshake_refused")[0]["reason"]
        assert hub.heard == []
        assert (a._counters.connections, hub.metrics.accepted) == (0, 0)
        assert a._counters.lost_frames == 1
        await a.close()
        hub.close()

    run(main)


def test_a_dial_that_was_given_up_as_it_succeeded_is_no_defect() -> None:
    """If its handshake then fails, nobody is waiting for the result."""

    async def main() -> None:
        defects: list[Any] = []
        asyncio.get_running_loop().set_exception_handler(lambda _, context: defects.append(context))
        a = link(1)
        for error in (None, ConnectionResetError()):
            outgoing._Wire(a, Dialler(KEY, "c", "n0", "n1", b"")).connection_lost(error)
        gc.collect()
        assert defects == []
        await a.close()

    run(main)


def test_a_peer_that_does_not_read_costs_messages_and_nothing_else(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(outgoing, "QUEUE_BYTES_MAX", 1 << 20)

    async def main() -> None:
        hub = Hub()
        a = link(await hub.open())
        say(a, b"first")
        await until(lambda: len(hub.heard) == 1)
        (stuck,) = hub.inbound.links.values()
        stuck._transport.pause_reading()
        for _ in range(400):
            say(a, b"x" * 100_000)
            await asyncio.sleep(0)
        counters = a._counters
        assert counters.lost_frames > 100
        assert 0 < counters.queue_bytes <= (1 << 20) + 2 * 100_000
        held = 401 - counters.lost_frames
        stuck._transport.resume_reading()
        await until(lambda: len(hub.heard) == held)
        await until(lambda: a.idle)
        say(a, b"last")
        await until(lambda: hub.heard[-1] == ("n0", b"last"))
        await a.close()
        hub.close()

    run(main)


def test_the_largest_message_is_sent_with_those_before_and_after_it() -> None:
    async def main() -> None:
        hub = Hub()
        a = link(await hub.open())
        say(a, b"before", bytes(FRAME_MAX - 24), b"after")
        assert a._counters.lost_frames == 0
        await until(lambda: len(hub.heard) == 3)
        assert [len(payload) for _, payload in hub.heard] == [6, FRAME_MAX - 24, 5]
        await a.close()
        hub.close()

    run(main)


def test_a_message_too_large_for_a_frame_is_lost_alone() -> None:
    async def main() -> None:
        hub = Hub()
        a = link(await hub.open())
        say(a, bytes(FRAME_MAX - 23), b"next")
        await until(lambda: bool(hub.heard or hub.log.of("link_refused")))
        assert hub.heard == [("n0", b"next")]
        assert (a._counters.lost_frames, a._counters.connections) == (1, 1)
        await a.close()
        hub.close()

    run(main)


def test_a_link_comes_back_when_its_peer_does_and_what_was_said_meanwhile_is_lost() -> None:
    async def main() -> None:
        hub = Hub()
        port = await hub.open()
        a = link(port)
        say(a, b"before")
        await until(lambda: len(hub.heard) == 1)
        hub.close()
        await until(lambda: a._down)
        say(a, b"meanwhile")
        assert a._counters.lost_frames == 1
        again = Hub()
        await again.open(port)
        await until(lambda: a._counters.connections == 2)
        say(a, b"after")
        await until(lambda: bool(again.heard))
        assert again.heard == [("n0", b"after")]
        await a.close()
        again.close()

    run(main)


def test_dials_become_rarer_up_to_a_bound(monkeypatch: pytest.MonkeyPatch) -> None:
    slept: list[float] = []
    true_sleep = asyncio.sleep

    async def sleep(seconds: float) -> None:
        slept.append(seconds)
        await true_sleep(0)

    async def main() -> None:
        (port,) = free_ports(1)
        monkeypatch.setattr(asyncio, "sleep", sleep)
        a = link(port)
        while len([s for s in slept if s]) < 9:
            await true_sleep(0.001)
        monkeypatch.undo()
        await a.close()
        found = [s for s in slept if s][:9]
        assert found == [0.02, 0.04, 0.08, 0.16, 0.32, 0.5, 0.5, 0.5, 0.5]
        assert len(a._log.of("peer_unreachable")) == 1  # type: ignore[attr-defined]

    run(main)


def test_the_newest_link_of_a_peer_replaces_the_one_before() -> None:
    async def main() -> None:
        hub = Hub()
        port = await hub.open()
        old = link(port)
        await until(lambda: old._wire is not None and len(hub.inbound.links) == 1)
        first = hub.inbound.links["n0"]
        assert old._task is not None
        assert old._wire is not None
        old._task.cancel()  # it does not dial again
        transport = old._wire.transport
        new = link(port)
        await until(transport.is_closing)
        assert hub.inbound.links["n0"] is not first
        say(new, b"here")
        await until(lambda: hub.heard == [("n0", b"here")])
        await new.close()
        hub.close()

    run(main)


def forged(frame: bytes) -> bytes:
    """Return the frame with its last byte changed."""
    return frame[:-1] + bytes([frame[-1] ^ 1])


def test_forged_frames_are_dropped_and_a_stream_out_of_step_is_ended() -> None:
    async def main() -> None:
        hub = Hub()
        a = link(await hub.open())
        await until(lambda: a._wire is not None and len(hub.inbound.links) == 1)
        assert a._wire is not None
        seal, transport = a._wire.sealer.seal, a._wire.transport
        transport.write(b"".join([seal(b"good"), forged(seal(b"bad")), seal(b"good")]))
        await until(lambda: len(hub.heard) == 2)
        assert hub.metrics.links["n0"].forged_frames == 1
        transport.write(b"".join(forged(seal(b"bad")) for _ in range(FORGED_MAX)))
        await until(lambda: a._counters.connections == 2)
        assert f"{FORGED_MAX} forged" in hub.log.of("link_refused")[0]["reason"]
        await a.close()
        hub.close()

    run(main)


@pytest.mark.parametrize("payload", [b"nonsense", b"\xa1\xff"], ids=["unknown", "not UTF-8"])
def test_a_member_that_sends_what_is_no_message_is_hung_up_on(payload: bytes) -> None:
    async def main() -> None:
        hub = Hub()
        a = link(await hub.open())
        say(a, payload)
        await until(lambda: bool(hub.log.of("link_refused")))
        assert "invalid message" in hub.log.of("link_refused")[0]["reason"]
        await a.close()
        hub.close()

    run(main)


def test_connections_that_say_nothing_do_not_keep_a_peer_out(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(incoming, "HANDSHAKE_S", 2 * PATIENCE_S)

    async def main() -> None:
        hub = Hub()
        port = await hub.open()
        pairs = [await asyncio.open_connection("127.0.0.1", port) for _ in range(80)]
        await until(lambda: sum(reader.at_eof() for reader, _ in pairs) == 16)
        a = link(port)
        say(a, b"me")
        await until(lambda: len(hub.heard) == 1)
        for _, writer in pairs:
            writer.close()
        await a.close()
        hub.close()

    run(main)


def test_a_host_that_floods_the_port_evicts_only_its_own_connections(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(incoming, "HANDSHAKE_S", 2 * PATIENCE_S)

    async def main() -> None:
        hub = Hub()
        port = await hub.open()
        slow = await asyncio.open_connection("127.0.0.1", port, local_addr=("127.0.0.2", 0))
        pairs = [await asyncio.open_connection("127.0.0.1", port) for _ in range(80)]
        await until(lambda: sum(reader.at_eof() for reader, _ in pairs) == 17)
        assert not slow[0].at_eof()
        for _, writer in (slow, *pairs):
            writer.close()
        hub.close()

    run(main)


def test_a_link_to_an_unreachable_peer_is_abandoned_once_nothing_is_sent(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    async def main() -> None:
        port, counters, abandoned = free_ports(1)[0], LinkCounters(), []

        def address() -> tuple[str, int]:
            if counters.dials <= 3:
                made.send(b"still wanted")
            return "127.0.0.1", port

        def dialler(nonce: bytes) -> Dialler:
            return Dialler(KEY, "c", "n0", "n1", nonce)

        made = Outgoing("n1", address, dialler, None, counters, Notes(), abandoned.append)  # type: ignore[arg-type]
        made.open()
        await until(lambda: bool(abandoned))
        assert (abandoned, counters.dials) == (["n1"], 4)
        await made.close()

    monkeypatch.setattr(outgoing, "ABANDON_S", 0.0)
    run(main)


def test_a_link_that_is_opened_twice_connects_once() -> None:
    """A node opens its links at startup, after the protocol may have sent to a peer that it recalls from its log."""

    async def main() -> None:
        hub = Hub()
        a = link(await hub.open())
        a.open()
        say(a, b"1")
        await until(lambda: bool(hub.heard))
        assert a._counters.dials == 1
        await a.close()
        hub.close()

    run(main)


def test_errors_that_alternate_are_logged_once_each() -> None:
    async def main() -> None:
        counters, log = LinkCounters(), Notes()

        def address() -> tuple[str, int]:
            raise OSError(("timed out", "no route")[counters.dials % 2])

        made = Outgoing(
            "n1", address, lambda nonce: Dialler(KEY, "c", "n0", "n1", nonce), None, counters, log
        )  # type: ignore[arg-type]
        made.open()
        await until(lambda: counters.dials > 3)
        assert [line["reason"] for line in log.of("peer_unreachable")] == ["no route", "timed out"]
        await made.close()

    run(main)


def test_a_gauge_of_the_protocol_is_rendered_once() -> None:
    rendered = Metrics([], gauges={"voters": ("voters", "voters")}).render(voters=3)
    assert [line for line in rendered.splitlines() if line.startswith("splitbrain_voters")] == [
        "splitbrain_voters 3"
    ]
