"""A proxy that runs on each host and delays, drops or corrupts frames on its node's outgoing connections.

    python3 -m harness.live.hosts.relay FOLDER

The node connects to the proxy on loopback, and the proxy connects to the peers. Packets therefore still travel
between the hosts' addresses, and packet filters still apply.

The harness sends JSON lines on stdin and gets one reply line for each. The first is a ``Setup``, answered with
the listening ports. Each later one is a ``FaultState`` (the complete state), answered with ``Counters`` (frame
counters). The relay exits at the end of input. It writes its pid and start time to ``FOLDER/pid-relay``.

It may import only what is installed on hosts (harness/live/remote/packages.py).
"""

from __future__ import annotations

import asyncio
import os
import sys
from contextlib import suppress
from functools import partial
from pathlib import Path

import msgspec

from harness.live.links.stdio_network import Latency
from harness.live.links.tcp_proxies import HOST, LinkProxies, NearEnd
from harness.planning.random_streams import Streams
from nemeses.port import LinkCount, LinkRule

LINE_MAX = 1 << 20


class Setup(msgspec.Struct):
    """A relay's first message: the addresses of its ``peers``, and the local ``ports`` for them (0 for any)."""

    node: str
    seed: int
    peers: dict[str, tuple[str, int]]
    ports: dict[str, int]
    latency: Latency


class FaultState(msgspec.Struct):
    """Replaces a relay's blocked peers (``cuts``) and per-peer fault rules. The reply echoes ``number``."""

    number: int
    cuts: list[str]
    rules: dict[str, list[LinkRule]]


class Counters(msgspec.Struct):
    """A relay's reply: per-peer counts of messages delivered, blocked and altered since it started."""

    number: int
    counts: dict[str, LinkCount]


class OwnLinks(LinkProxies):
    """The proxies for one node's outgoing connections."""

    def __init__(self, setup: Setup) -> None:
        super().__init__((setup.node, *setup.peers), Streams(setup.seed))
        self._setup = setup
        self.latency = setup.latency
        for peer, address in setup.peers.items():
            self.listens(peer, address)

    async def open(self) -> None:
        loop, node = asyncio.get_running_loop(), self._setup.node
        for peer in self._setup.peers:
            link = (node, peer)
            self.near_ends[link] = set()
            port = self._setup.ports.get(peer, 0)
            make = partial(NearEnd, self, self.wire(link))
            self._servers[link] = await loop.create_server(make, HOST, port)

    def ports(self) -> dict[str, int]:
        return {peer: port for peer, (_, port) in self.address_book(self._setup.node).items()}

    def apply(self, wanted: FaultState) -> Counters:
        """Replace the fault state of all links with ``wanted``, and return the message counters."""
        for peer in self._setup.peers:
            wire = self.wire((self._setup.node, peer))
            before, wire.cuts = wire.cuts, int(peer in wanted.cuts)
            wire.rules = tuple(wanted.rules.get(peer, ()))
            if before and not wire.cuts:
                self.mended(wire)
        return Counters(wanted.number, {peer: count for (_, peer), count in self.counts().items()})


async def serve() -> None:
    loop = asyncio.get_running_loop()
    reader = asyncio.StreamReader(LINE_MAX)
    await loop.connect_read_pipe(lambda: asyncio.StreamReaderProtocol(reader), sys.stdin.buffer)
    links = OwnLinks(msgspec.json.decode(await reader.readline(), type=Setup))
    await links.open()
    reply(links.ports())
    while line := await reader.readline():
        reply(links.apply(msgspec.json.decode(line, type=FaultState)))
    links.close()


def reply(answer: object) -> None:
    data = msgspec.json.encode(answer) + b"\n"
    while data:
        data = data[os.write(1, data) :]


def main() -> None:
    with suppress(OSError):  # fails if already a process group leader, as under sshd
        os.setsid()
    start = Path("/proc/self/stat").read_text().rpartition(")")[2].split()[19]
    (Path(sys.argv[1]) / "pid-relay").write_text(f"{os.getpid()} {start}\n")
    asyncio.run(serve())


if __name__ == "__main__":
    main()
