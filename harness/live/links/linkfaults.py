"""Injects link faults by packet filters, netem or proxies, whichever this cluster has, and counts their effects."""

from __future__ import annotations

import asyncio
from collections import Counter
from collections.abc import Awaitable, Callable, Iterable
from functools import partial
from typing import Protocol

from harness.live.faults.firewall import Firewall
from harness.live.faults.leaks import LeakWatch
from harness.live.faults.netem import Netem
from harness.live.links.wires import Wires
from nemeses.port import Link, LinkCount, LinkRule
from nemeses.types.lose_reply import ReplyLoss


class Replies(Protocol):
    """The means of dropping replies, which depends on how messages travel."""

    async def lose(self, loss: ReplyLoss) -> None:
        """Begin to drop the replies that ``loss`` selects."""
        ...

    async def deliver(self, loss: ReplyLoss) -> None:
        """Undo ``lose``."""
        ...


class LinkFaults:
    """A dispatcher of link faults.

    Partitions go to ``firewall`` and other link faults to ``netem``, if given. The fallback for both is
    ``network``, which relays the nodes' messages.
    """

    def __init__(self, network: Wires, firewall: Firewall | None, netem: Netem | None) -> None:
        self._network = network
        self._firewall = firewall
        self._netem = netem
        self._releases: dict[int, Callable[[], Awaitable[None]]] = {}
        self._last_handle = 0
        self._dropped: dict[Link, int] = {}
        """link -> how many packets the firewall had dropped at the last ``refresh``"""
        self._altered: dict[Link, int] = {}
        """link -> how many packets netem had altered at the last ``refresh``"""
        self._watches: dict[int, LeakWatch] = {}
        """the handle of each of the firewall's cuts -> its watch"""
        self._leaked: Counter[Link] = Counter()
        """link -> how many bytes have crossed the cuts that have ended"""

    async def cut(self, links: Iterable[Link]) -> int:
        if self._firewall is not None:
            return await self._filter(self._firewall, list(links))
        handle = self._network.cut(links)
        await self._network.settled()
        return self._handle(partial(self._mend, handle))

    async def shape(self, links: Iterable[Link], rule: LinkRule) -> int:
        if self._netem is not None:
            return self._handle(partial(self._netem.release, await self._netem.shape(links, rule)))
        handle = self._network.shape(links, rule)
        await self._network.settled()
        return self._handle(partial(self._mend, handle))

    async def release(self, handle: int) -> None:
        await self._releases.pop(handle)()

    async def refresh(self) -> None:
        """Fetch the latest per-link traffic counters from the nodes' machines."""
        await self._network.refresh()
        if self._firewall is not None:
            counting = [watch.count() for watch in self._watches.values()]
            self._dropped = (await asyncio.gather(self._firewall.refused(), asyncio.gather(*counting)))[0]
        if self._netem is not None:
            self._altered = await self._netem.altered()

    def counts(self) -> dict[Link, LinkCount]:
        counts = self._network.counts()
        for link, packets in self._dropped.items():
            counts.setdefault(link, LinkCount()).refused += packets
        for link, packets in self._altered.items():
            counts.setdefault(link, LinkCount()).altered += packets
        for link, leaked in sum((watch.leaked for watch in self._watches.values()), self._leaked).items():
            counts.setdefault(link, LinkCount()).leaked += leaked
        return counts

    async def _filter(self, firewall: Firewall, links: list[Link]) -> int:
        handle = await firewall.cut(links)
        watch = LeakWatch(firewall, links)
        await watch.begin()
        self._watches[handle] = watch
        return self._handle(partial(self._unfilter, firewall, handle))

    async def _unfilter(self, firewall: Firewall, handle: int) -> None:
        self._leaked += self._watches.pop(handle).leaked
        await firewall.release(handle)

    async def _mend(self, handle: int) -> None:
        self._network.release(handle)
        await self._network.settled()

    def _handle(self, release: Callable[[], Awaitable[None]]) -> int:
        self._last_handle += 1
        self._releases[self._last_handle] = release
        return self._last_handle
