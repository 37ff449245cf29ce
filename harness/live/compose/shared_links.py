"""Network faults for a service with ``network_mode: service:NAME``, which act on the network that it shares.

A packet does not show which of the services in a network has sent it. So a fault on the links of one affects them
all, and never the traffic between them.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping

from harness.live.faults.firewall import Firewall
from harness.live.links.stdio_network import Latency
from harness.live.third_party.pod import Pod, PodPackets
from harness.planning.random_streams import Streams
from nemeses.port import Link, LinkCount, LinkRule


class SharedLinks:
    """Translates between the links of nodes and those of pods. ``owners`` has the node whose pod each sharer uses."""

    def __init__(self, owners: Mapping[str, str]) -> None:
        self._owners = owners
        self._asked: dict[Link, Link] = {}
        """a link that a fault has named -> the link that carries its packets"""

    def of_pods(self, links: Iterable[Link]) -> list[Link]:
        carriers = {(a, b): (self._owners.get(a, a), self._owners.get(b, b)) for a, b in links}
        carriers = {link: (a, b) for link, (a, b) in carriers.items() if a != b}
        self._asked |= carriers
        return list(dict.fromkeys(carriers.values()))

    def of_nodes[T](self, counts: Mapping[Link, T]) -> dict[Link, T]:
        shared = {link: counts[carrier] for link, carrier in self._asked.items() if carrier in counts}
        return {**counts, **shared}


class SharedFirewall(Firewall):
    def __init__(self, pods: Mapping[str, Pod], owners: Mapping[str, str]) -> None:
        addresses = {node: ",".join(pod.addresses.values()) for node, pod in pods.items()}
        super().__init__({node: pod.remote for node, pod in pods.items()}, addresses)
        self._shared = SharedLinks(owners)

    async def cut(self, links: Iterable[Link]) -> int:
        return await super().cut(self._shared.of_pods(links))

    async def refused(self) -> dict[Link, int]:
        return self._shared.of_nodes(await super().refused())


class SharedPackets(PodPackets):
    def __init__(
        self, pods: Mapping[str, Pod], owners: Mapping[str, str], streams: Streams, latency: Latency
    ) -> None:
        super().__init__(pods, streams, latency)
        self._shared = SharedLinks(owners)

    def shape(self, links: Iterable[Link], rule: LinkRule) -> int:
        return super().shape(self._shared.of_pods(links), rule)

    async def settled(self) -> None:
        for loss in self.replies.losses:
            loss.links |= set(self._shared.of_pods(loss.links))
        await super().settled()

    def counts(self) -> dict[Link, LinkCount]:
        return self._shared.of_nodes(super().counts())
