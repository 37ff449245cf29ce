"""Leads the multicast and broadcast packets of faulty links through the harness (packets.py).

No route can divert such a packet for one of its receivers only. So that receiver's iptables send a copy along its
route to the sender, which leads to the harness, and drop the original. The harness applies the link's faults, and
has the sender transmit the packet again in a frame for that receiver alone. It thus arrives on the usual interface,
on which sockets have joined their groups, and the rules let it pass.
"""

from __future__ import annotations

import asyncio
from collections.abc import Mapping

from harness.live.faults.firewall import CHAIN, RESTORE, Firewall

TTL = 8
"""its position in an IPv4 header"""
MATCH = "! -p igmp -m pkttype ! --pkt-type unicast"
"""The kernel's own reports of its groups would count as affected messages."""
JUMP = f"PREROUTING -j {CHAIN}"
HAS_NET_RAW = "[ $((0x$(grep ^CapEff: /proc/self/status | cut -f 2) >> 13 & 1)) = 1 ]"
"""Without this capability, the diverted packets could not be sent again."""
TRAFFIC = "grep ^IpExt: /proc/net/netstat"
MISSED = (
    "link faults did not reach the nodes' multicast and broadcast packets; that needs CAP_NET_RAW, and a kernel "
    "with the iptables modules mangle, pkttype and TEE"
)


def as_sent(copy: bytes) -> bytes:
    """Undo the hop that the kernel has counted for its copy of a packet. The sender's kernel renews the checksum."""
    return copy[:TTL] + bytes([(copy[TTL] + 1) % 256]) + copy[TTL + 1 :]


def _script(senders: frozenset[str]) -> str:
    """Return a script that replaces a node's rules. If that is impossible, it prints the node's traffic."""
    lines = ["*mangle", f":{CHAIN} - [0:0]"]
    for address in sorted(senders):
        lines += [f"-A {CHAIN} -s {address} {MATCH} -j {end}" for end in (f"TEE --gateway {address}", "DROP")]
    text = "\\n".join([*lines, "COMMIT", ""])
    jump = f"iptables -w 5 -t mangle -C {JUMP} || iptables -w 5 -t mangle -I {JUMP}"
    replace = f"{HAS_NET_RAW} && printf '{text}' | {RESTORE} && {{ {jump}; }}"
    return f"{{ {replace}; }} >/dev/null 2>&1 || {TRAFFIC} || true"


def _has_received_any(traffic: str) -> bool:
    names, _, counts = traffic.partition("\n")
    received = dict(zip(names.split(), counts.split(), strict=False))
    return any(received.get(name, "0") != "0" for name in ("InMcastPkts", "InBcastPkts"))


class Multicast:
    """The rules of all nodes. ``is_missed`` says that a node has received such packets, and cannot divert them."""

    def __init__(self, firewall: Firewall) -> None:
        self.is_missed = False
        self._firewall = firewall
        self._diverted: dict[str, frozenset[str]] = {}

    async def restrict(self, senders: Mapping[str, frozenset[str]]) -> None:
        """Do only that part of ``divert`` which removes rules."""
        await self.divert(
            {node: now & senders.get(node, frozenset()) for node, now in self._diverted.items()}
        )

    async def divert(self, senders: Mapping[str, frozenset[str]]) -> None:
        """Have each node divert the packets from these addresses, and no others. Raises RemoteError."""
        wanted = {node: senders.get(node, frozenset()) for node in (*self._diverted, *senders)}
        changed = [node for node in wanted if wanted[node] != self._diverted.get(node, frozenset())]
        self._diverted = wanted
        await asyncio.gather(*(self._replace(node, wanted[node]) for node in changed))

    async def _replace(self, node: str, senders: frozenset[str]) -> None:
        for traffic in (await self._firewall.run(_script(senders), [node])).values():
            self.is_missed |= _has_received_any(traffic)
