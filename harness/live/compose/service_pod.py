"""The pod of a Compose service, which runs only while the service's container does."""

from __future__ import annotations

import re
import threading
from collections import Counter
from collections.abc import Mapping
from ipaddress import ip_interface
from typing import Any

from harness.live.faults.firewall import IPV4, restore
from harness.live.remote.container import ContainerRemote
from harness.live.remote.port import SECONDS, Done, checked
from harness.live.third_party import agent
from harness.live.third_party.pod import Pod

COPIES = "/copies"
"""A pod has each directory that it copies at ``COPIES/NAME/from``, and the volume for it at ``COPIES/NAME/to``."""
COPY_S = 600.0
CHAIN = "SPLITBRAIN-OUT"
ALWAYS_ALLOWED = (
    "-m conntrack --ctstate ESTABLISHED,RELATED -j ACCEPT",
    "-o lo -j ACCEPT",
    "-d 224.0.0.0/4 -j ACCEPT",  # multicast and broadcast, by which some clusters find their members
    "-d 255.255.255.255 -j ACCEPT",
    "-p tcp --tcp-flags RST RST -j ACCEPT",  # the answer to a forgotten connection opens none
)
REJECTED = ("-p tcp -j REJECT --reject-with tcp-reset", "-j REJECT")
OUTSIDE = ""
"""stands for all that a pod may not reach, in place of a node"""
SAVE = "iptables-save -c -t filter"
_COUNTED = re.compile(rf"\[(\d+):\d+\] -A {CHAIN} (?:-d ([0-9.]+)/32 -j ACCEPT|-p tcp -j REJECT)")


class PodShell(ContainerRemote):
    """A shell in a pod. While the pod is down there is nothing to change or to read, so scripts do nothing."""

    def __init__(self, name: str) -> None:
        super().__init__(name, None)
        self.turn = threading.RLock()
        """The pod stays up or down while this is held."""

    def enter(self, container: Any) -> None:
        with self.turn:
            self._container = container

    def close(self) -> None:
        with self.turn:
            self._container = None
            super().close()

    def run(self, script: str, *, timeout_s: float = SECONDS, repeatable: bool = False) -> Done:
        with self.turn:
            if self._container is None:
                return Done(0, b"")
            return super().run(script, timeout_s=timeout_s, repeatable=repeatable)


class ServicePod(Pod):
    """A pod that filters what its service sends. Its counts of connections and lookups outlast its restarts.

    Methods that run scripts raise RemoteError, and the others the engine's errors.
    """

    remote: PodShell

    def __init__(self, node: str, container: Any, token: str, *, may_leave: bool) -> None:
        super().__init__(node, container, token)
        self.remote = PodShell(node)
        self._may_leave = may_leave
        self._peers: Mapping[str, str] | None = None
        """address -> node, as the present filter has them; None if there is no filter"""
        self._earlier_connections: Counter[str] = Counter()
        self._earlier_lookups: Counter[str] = Counter()

    @property
    def _endpoints(self) -> dict[str, Any]:
        return dict(self.container.attrs["NetworkSettings"]["Networks"])

    @property
    def static_networks(self) -> set[str]:
        """The networks in which the Compose file gives it an address."""
        return {name for name, at in self._endpoints.items() if (at["IPAMConfig"] or {}).get("IPv4Address")}

    def stop(self) -> None:
        """End the pod. The engine then removes its names, and frees its addresses."""
        with self.remote.turn:
            self._earlier_connections = self.connections()
            self._earlier_lookups = self.failed_lookups()
            self._peers = None
            self.remote.close()
        self.ports = {}
        self.container.kill()
        self.container.wait()

    def confine(self, owners: Mapping[tuple[str, str], str]) -> None:
        """Let the service open connections only to the nodes in its networks, and count those to each node.

        ``owners`` maps a network and an address in it to the node that had it last. The first call opens the shell.
        """
        peers = {address: node for (network, address), node in owners.items() if network in self.addresses}
        subnets = (ip_interface((at["IPAddress"], at["IPPrefixLen"])) for at in self._endpoints.values())
        allowed = [*peers, *(subnet.network.broadcast_address for subnet in subnets)]
        rules = [*ALWAYS_ALLOWED, *(f"-d {address} -j ACCEPT" for address in allowed)]
        rules += () if self._may_leave else REJECTED
        lines = [f":{CHAIN} - [0:0]", *(f"-A {CHAIN} {rule}" for rule in rules)]
        with self.remote.turn:
            if self._peers is None:
                self.remote.enter(self.container)
                dns = (
                    f"-d {agent.NAME_SERVER} -p udp --dport 53 -j DNAT --to {agent.NAME_SERVER}:{agent.PORT}"
                )
                filtering = restore(IPV4, [*lines, f"-A OUTPUT -j {CHAIN}"])
                # Without NAT, outside names still fail, only with another error.
                checked(self.remote, f"iptables -w -t nat -A OUTPUT {dns}; {filtering}")
            elif peers != self._peers:
                saved = checked(self.remote, f"{SAVE} && {restore(IPV4, lines)}")
                self._earlier_connections += self._counted(saved.text)
            self._peers = peers

    def copy_directories(self) -> None:
        """Fill the volumes that replace directories under ``isolate``, if this pod mounts them."""
        if self.container.attrs["Mounts"]:
            script = f"set -e; for d in {COPIES}/*; do cp -a $d/from/. $d/to; done"
            checked(self.remote, script, timeout_s=COPY_S)

    def connections(self) -> Counter[str]:
        """Return how many connections the service has tried to open to each node, and to ``OUTSIDE``."""
        with self.remote.turn:
            return self._earlier_connections + self._counted(checked(self.remote, SAVE).text)

    def _counted(self, saved_rules: str) -> Counter[str]:
        nodes = {"": OUTSIDE, **(self._peers or {})}
        counts: Counter[str] = Counter()
        for packets, address in _COUNTED.findall(saved_rules):
            if address in nodes:
                counts[nodes[address]] += int(packets)
        return counts

    def failed_lookups(self) -> Counter[str]:
        """Return how often the service has asked for each name that no running container has.

        Nothing is known of a service that may reach the outside, because it uses the outside's name servers.
        """
        with self.remote.turn:
            text = checked(self.remote, f"cat {agent.LOOKUPS} 2>/dev/null; true").text
            rows = (line.partition(" ") for line in text.splitlines())
            return self._earlier_lookups + Counter({name: int(count) for count, _, name in rows})

    def segments_received(self) -> int:
        """Return how many TCP segments have arrived in the pod's present network."""
        rows = [line.split() for line in checked(self.remote, "grep ^Tcp: /proc/net/snmp").text.splitlines()]
        return int(rows[1][rows[0].index("InSegs")]) if rows else 0

    def packets_sent(self) -> int:
        """Return how many packets have left the pod's present network."""
        rows = [line.partition(":") for line in checked(self.remote, "cat /proc/net/dev").text.splitlines()]
        return sum(int(counts.split()[9]) for name, _, counts in rows if counts and name.strip() != "lo")
