"""Packet-level link faults for third-party systems, whose connections cannot be redirected to a proxy.

Each node's network namespace gets a TUN device owned by the harness. While a link has a fault, its packets are
routed through these devices in both directions, and the harness delays, drops, duplicates, reorders, corrupts or
throttles them. Addresses are unchanged, so TCP connections survive and retransmit. Traffic on other links stays in
the kernel. Multicast (multicast.py) and lost replies (lost_replies.py) use the same path.

This needs root and /dev/net/tun, but no kernel module for traffic control (netem).
"""

from __future__ import annotations

import asyncio
import os
import socket
import struct
import subprocess
import sys
import time
from collections import defaultdict
from collections.abc import Callable, Iterable, Mapping
from contextlib import suppress
from functools import partial
from itertools import combinations, permutations
from pathlib import Path

from harness.errors import UsageError
from harness.live.links.lost_replies import LostReplies
from harness.live.links.multicast import Multicast, as_sent
from harness.live.links.namespace_proxy import inside
from harness.live.links.stdio_network import Latency
from harness.live.links.wires import US, Wire, Wires, apply_rules, arrivals, damaged
from harness.live.privileges import is_privileged
from harness.live.third_party import agent
from harness.planning.random_streams import Streams
from nemeses.types.lose_reply import CLIENTS

DEVICE = "splitbrain0"
TUN = Path("/dev/net/tun")
TUNSETIFF = 0x400454CA
IFF_TUN, IFF_NO_PI = 0x0001, 0x1000
IPV4 = 4
HEADER, SOURCE, TARGET = 20, slice(12, 16), slice(16, 20)
"""in an IPv4 packet: the length of a header without options, and the addresses"""
PACKET_MAX = 65535
BURST = 64
"""how many packets of one node to read before the other nodes get their turn"""


def able() -> bool:
    """Return whether this process may create network devices (TUN) whose packets it reads and writes itself."""
    return is_privileged() and TUN.exists()


def has_tun() -> bool:
    """Return whether containers can have TUN devices. Outside Linux, the engine's virtual machine provides them."""
    return sys.platform != "linux" or TUN.exists()


class Packets(Wires):
    """A user-space packet forwarder that applies link faults between the nodes' TUN devices.

    ``space(node)`` returns the path of a node's network namespace. If the base ``latency`` is non-zero, all
    packets between nodes are forwarded here, not only those on faulty links. ``addresses`` and ``space`` may also
    know ``CLIENTS``, whose replies can then be lost. Each network gets a device with the name ``device``.
    """

    def __init__(
        self,
        addresses: Mapping[str, str],
        space: Callable[[str], str],
        streams: Streams,
        latency: Latency,
        device: str = DEVICE,
    ) -> None:
        super().__init__(streams)
        self._device = device
        self._addresses = addresses
        self._names = {bytes(map(int, at.split("."))): name for name, at in addresses.items()}
        self._space = space
        self._latency = latency
        self._devices: dict[str, int] = {}
        self._senders: dict[str, Callable[[bytes], object]] = {}
        """node -> the function that hands it a packet"""
        self._diverted: set[frozenset[str]] = set()
        """pairs of nodes whose packets the harness carries"""
        self._turn = asyncio.Lock()
        self._raw_sockets: list[socket.socket] = []
        self.replies = LostReplies()
        self.multicast: Multicast | None = None
        """set by whoever has the nodes' packet filters"""

    async def settled(self) -> None:
        """Update the nodes' routes so that only links with faults or added latency go through the harness. Raises
        UsageError.
        """
        async with self._turn:
            shaped = {frozenset(link) for link, wire in self._wires.items() if wire.rules}
            if self._latency.mean_us:
                shaped |= set(map(frozenset, combinations(self._addresses.keys() - {CLIENTS}, 2)))
            wanted = shaped | {frozenset(link) for loss in self.replies.losses for link in loss.links}
            wanted = {pair for pair in wanted if pair <= self._addresses.keys()}
            peers = self._peer_addresses(shaped & wanted)
            if self.multicast is not None:  # its rules need the routes
                await self.multicast.restrict(peers)
            lines: dict[str, list[str]] = {}
            for pair in wanted ^ self._diverted:
                for node in pair:
                    (peer,) = pair - {node}
                    for own, at in self._routes(node, peer):
                        # With this scope, a packet that is sent with MSG_DONTROUTE bypasses the route.
                        divert = f"replace {at}/32 dev {self._device} src {own} scope global"
                        change = divert if pair in wanted else f"del {at}/32"
                        lines.setdefault(node, []).append(f"route {change}")
            for node, text in lines.items():
                if node not in self._senders:
                    self._senders[node] = await self._open(node)
                    text.insert(0, f"link set {self._device} up")
            self._diverted = wanted
            await asyncio.gather(*(asyncio.to_thread(self._ip, node, text) for node, text in lines.items()))
            if self.multicast is not None:
                await self.multicast.divert(peers)

    def _peer_addresses(self, pairs: Iterable[frozenset[str]]) -> dict[str, frozenset[str]]:
        """Return for each node of these pairs the addresses from which it hears the other ones."""
        found: defaultdict[str, frozenset[str]] = defaultdict(frozenset)
        for pair in pairs:
            for node, peer in permutations(pair, 2):
                found[node] |= {at for _, at in self._routes(node, peer)}
        return dict(found)

    def close(self) -> None:
        """Close the devices, which removes them and their routes."""
        for device in self._devices.values():
            with suppress(RuntimeError):  # the loop has ended
                asyncio.get_running_loop().remove_reader(device)
            os.close(device)
        for raw in self._raw_sockets:
            raw.close()
        self._raw_sockets.clear()
        self._devices.clear()
        self._senders.clear()
        self._diverted.clear()

    def _routes(self, node: str, peer: str) -> list[tuple[str, str]]:
        """Return the addresses of ``node`` and of ``peer`` in each network that they share."""
        return [(self._addresses[node], self._addresses[peer])]

    async def _open(self, node: str) -> Callable[[bytes], object]:
        """Create the node's device, pass its packets to ``_route``, and return the function that writes to it."""
        import fcntl  # noqa: PLC0415 (Windows lacks it)

        space = os.open(self._space(node), os.O_RDONLY | os.O_CLOEXEC)
        try:
            with inside(space):
                device = os.open(TUN, os.O_RDWR | os.O_NONBLOCK | os.O_CLOEXEC)
                request = struct.pack("16sH22x", self._device.encode(), IFF_TUN | IFF_NO_PI)
                fcntl.ioctl(device, TUNSETIFF, request)
                raw = agent.raw_socket()
        except OSError as e:
            raise UsageError(
                f"link faults: cannot create a TUN device in the network namespace of {node}: {e}"
            ) from e
        finally:
            os.close(space)
        self._devices[node] = device
        self._raw_sockets += filter(None, [raw])
        asyncio.get_running_loop().add_reader(device, self._read, node, device)
        return partial(agent.deliver, device, raw)

    def _ip(self, node: str, lines: list[str]) -> None:
        command = ["nsenter", f"--net={self._space(node)}", "--", "ip", "-batch", "-"]
        done = subprocess.run(command, input="\n".join(lines), text=True, capture_output=True, check=False)
        if done.returncode:
            raise UsageError(f"link faults: {node}: {done.stderr.strip().splitlines()[:1]}")

    def _read(self, src: str, device: int) -> None:
        for _ in range(BURST):
            try:
                packet = os.read(device, PACKET_MAX)
            except OSError:  # no packet is left, or the node's network is gone
                return
            self._route(src, packet)

    def _route(self, src: str, packet: bytes) -> None:
        if packet[0] >> 4 != IPV4:
            return
        dst = self._names.get(packet[TARGET])
        if dst is None:  # ``src`` has diverted a peer's multicast
            if (peer := self._names.get(packet[SOURCE], src)) != src:
                self._carry(self.wire((peer, src)), as_sent(packet))
            return
        instead = self.replies.instead((src, dst), packet) if self.replies.losses else None
        for link, carried in instead or [((src, dst), packet)]:
            self._carry(self.wire(link), carried)

    def _carry(self, wire: Wire, packet: bytes) -> None:
        now_us = int(time.monotonic() * US)
        latency_us = 0 if CLIENTS in (wire.src, wire.dst) else self._latency.draw(wire.stream)
        delay, copies, corrupt = apply_rules(wire, latency_us, len(packet), now_us)
        if corrupt and len(packet) > HEADER:
            packet = damaged(wire, packet, HEADER)
        for after in arrivals(wire, delay, copies):
            self.in_flight += 1
            if after:
                wire.delay(after / US, partial(self._land, wire, packet))
            else:
                self._land(wire, packet)

    def _land(self, wire: Wire, packet: bytes) -> None:
        self.in_flight -= 1
        node = wire.dst
        if packet[TARGET] not in self._names:
            node, packet = wire.src, self._for_one_receiver(wire, packet)
        send = self._senders.get(node)
        if send is None or not packet:
            return
        try:
            send(packet)
        except OSError:  # the device's queue is full, and the packet is lost
            return
        wire.count.delivered += 1

    def _for_one_receiver(self, wire: Wire, packet: bytes) -> bytes:
        """Return the order to send a multicast packet again; empty if one of the nodes has lost its address."""
        is_connected = wire.src in self._addresses and wire.dst in self._addresses
        receivers = dict(self._routes(wire.src, wire.dst)) if is_connected else {}
        receiver = receivers.get(socket.inet_ntoa(packet[SOURCE]))
        return agent.RESEND + socket.inet_aton(receiver) + packet if receiver else b""
