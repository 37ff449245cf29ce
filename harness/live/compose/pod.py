"""A running pod: its addresses, its outbound filter, and connections through its agent."""

from __future__ import annotations

import asyncio
import re
from collections.abc import Callable, Iterable, Mapping
from contextlib import ExitStack, suppress
from pathlib import Path
from typing import Any

from harness.errors import UsageError
from harness.live.compose import agent
from harness.live.compose.rewrite import AGENT, COPIES
from harness.live.containers.base import BASE
from harness.live.containers.engine import HERE, published
from harness.live.faults.firewall import RESTORE
from harness.live.links.client_proxies import Streams as Connection
from harness.live.links.packets import DEVICE, Packets
from harness.live.links.stdio_network import Latency
from harness.live.remote.container import ContainerRemote
from harness.live.remote.port import checked
from harness.live.third_party.systemimage import ensure
from harness.planning.random_streams import Streams
from harness.systems.port import Adapter

COPY_S = 600.0
CHAIN = "SPLITBRAIN-OUT"
_COUNTED = re.compile(rf"\[(\d+):\d+\] -A {CHAIN} (?:-d ([0-9.]+)/32 -j ACCEPT|-p tcp -j REJECT)")


class _Contents(Adapter):
    """What the pods' image contains."""

    name = "pod"
    packages = ("python3", "iptables", "iproute2")

    def files(self, config: Mapping[str, Any]) -> Mapping[str, Path]:
        del config
        return {AGENT: Path(agent.__file__)}


def pod_image(client: Any, base: str | None) -> str:
    """Return the pods' image, which the engine builds once."""
    return ensure(client, _Contents(), {}, base or BASE)


class Pod:
    """Starts a pod's container. All methods block, except ``dial``."""

    def __init__(self, node: str, container: Any, token: str) -> None:
        container.start()
        container.reload()
        settings = container.attrs["NetworkSettings"]
        self.addresses: dict[str, str] = {name: at["IPAddress"] for name, at in settings["Networks"].items()}
        """network -> the pod's address in it"""
        self.remote = ContainerRemote(node, container)
        self._port = published(container)[agent.PORT]
        self._token = token
        self._container = container

    def prepare(self, peers: Iterable[str], *, may_leave: bool) -> None:
        """Reject new connections to all but the addresses ``peers``, and copy the directories for ``isolate``.

        The rule for each peer also counts the connections to it. Raises RemoteError.
        """
        rules = [
            "-m conntrack --ctstate ESTABLISHED,RELATED -j ACCEPT",
            "-o lo -j ACCEPT",
            "-d 224.0.0.0/4 -j ACCEPT",  # multicast, by which some clusters find their members
            *(f"-d {address} -j ACCEPT" for address in peers),
            *([] if may_leave else ["-p tcp -j REJECT --reject-with tcp-reset", "-j REJECT"]),
        ]
        lines = ["*filter", f":{CHAIN} - [0:0]", *(f"-A {CHAIN} {rule}" for rule in rules)]
        text = "\\n".join([*lines, f"-A OUTPUT -j {CHAIN}", "COMMIT", ""])
        dns = f"-d {agent.NAME_SERVER} -p udp --dport 53 -j DNAT --to {agent.NAME_SERVER}:{agent.PORT}"
        # Without NAT, outside names still fail, only with another error.
        checked(self.remote, f"iptables -w -t nat -A OUTPUT {dns}; printf '{text}' | {RESTORE}")
        if self._container.attrs["Mounts"]:
            checked(
                self.remote, f"set -e; for d in {COPIES}/*; do cp -a $d/from/. $d/to; done", timeout_s=COPY_S
            )

    def connections(self) -> dict[str, int]:
        """Return how many connections the pod has opened to each address; under "" those that were blocked."""
        counted = _COUNTED.findall(checked(self.remote, "iptables-save -c -t filter").text)
        return {address: int(packets) for packets, address in counted if int(packets)}

    def denied_names(self) -> list[str]:
        """Return the outside names that the service has tried to resolve, without reverse lookups."""
        names = self._container.logs(stderr=False).decode(errors="replace").split()
        return [name for name in names if "." in name and not name.endswith(".arpa")]

    def segments_received(self) -> int:
        """Return how many TCP segments have arrived in the pod's network."""
        names, counts = checked(self.remote, "grep ^Tcp: /proc/net/snmp").text.splitlines()
        return int(counts.split()[names.split().index("InSegs")])

    async def dial(self, target: int | str) -> Connection:
        """Connect to a port of the pod, or to a new TUN device with this name. Raises OSError."""
        reader, writer = await asyncio.open_connection(HERE, self._port)
        with ExitStack() as failing:
            failing.callback(writer.close)
            writer.write(f"{self._token} {target}\n".encode())
            if await reader.read(1) != agent.OPENED:
                raise ConnectionRefusedError(f"{self.remote.name} does not accept connections to {target}")
            failing.pop_all()
        return reader, writer


class PodPackets(Packets):
    """Carries packets between TUN devices that the pods' agents hold, so the harness needs no privileges."""

    def __init__(self, pods: Mapping[str, Pod], streams: Streams, latency: Latency) -> None:
        super().__init__(
            {node: next(iter(pod.addresses.values())) for node, pod in pods.items()}, str, streams, latency
        )
        self._pods = pods
        self._names = {
            bytes(map(int, at.split("."))): node
            for node, pod in pods.items()
            for at in pod.addresses.values()
        }
        self._tunnels: list[tuple[asyncio.Task[None], asyncio.StreamWriter]] = []

    def close(self) -> None:
        super().close()
        for task, writer in self._tunnels:
            task.cancel()
            writer.close()

    def _routes(self, node: str, peer: str) -> list[tuple[str, str]]:
        own, other = self._pods[node].addresses, self._pods[peer].addresses
        return [(own[network], other[network]) for network in own if network in other]

    async def _open(self, node: str) -> Callable[[bytes], object]:
        try:
            reader, writer = await self._pods[node].dial(DEVICE)
        except OSError as e:
            raise UsageError(f"link faults: cannot create a TUN device in the pod of {node}") from e
        self._tunnels.append((asyncio.create_task(self._receive(node, reader)), writer))
        return lambda packet: writer.write(len(packet).to_bytes(2) + packet)

    async def _receive(self, node: str, reader: asyncio.StreamReader) -> None:
        with suppress(OSError, EOFError):
            while True:
                self._route(node, await reader.readexactly(int.from_bytes(await reader.readexactly(2))))

    def _ip(self, node: str, lines: list[str]) -> None:
        checked(self._pods[node].remote, "ip -batch - <<END\n" + "\n".join(lines) + "\nEND")
