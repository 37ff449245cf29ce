"""Finds the data that cross a partition although packet filters should drop them.

That happens if a source address is rewritten on the way, or if another program changes the rules. The proof is TCP's
own: the receiver has acknowledged bytes that the sender's program wrote after the cut was in force. Bytes that were
in flight or queued then prove nothing. A machine without ``ss`` shows nothing, nor does a connection that has closed.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Iterable
from typing import NamedTuple

from harness.live.faults.firewall import Firewall
from nemeses.port import Link

FAILED = "ss failed"
LIST_CONNECTIONS = f"ss -tinH 2>/dev/null || echo {FAILED}"
SYN_BYTES = 1
"""``ss`` counts a connection's SYN as a byte"""
_CONNECTION = re.compile(r"^\S+ +\d+ +(\d+) +(\S+) +(?:\[::ffff:)?([0-9.]+)\]?:(\d+).*\n(.*)", re.MULTILINE)
_ACKNOWLEDGED = re.compile(r"\bbytes_acked:(\d+)")


class Connection(NamedTuple):
    """A TCP connection as its sender sees it. ``address`` and ``port`` are those of the other end."""

    local: str
    address: str
    port: int


class Progress(NamedTuple):
    """How many bytes a program has written to a connection, and how many of them have arrived."""

    written: int
    acknowledged: int


def connections(listing: str) -> dict[Connection, Progress]:
    """Parse the output of ``LIST_CONNECTIONS``."""
    found = {}
    for queued, local, address, port, details in _CONNECTION.findall(listing):
        acknowledged = int(count[1]) if (count := _ACKNOWLEDGED.search(details)) else 0
        found[Connection(local, address, int(port))] = Progress(acknowledged + int(queued), acknowledged)
    return found


def arrived(before: dict[Connection, Progress], after: dict[Connection, Progress]) -> Counter[Connection]:
    """Count the bytes that were both written and acknowledged between two listings."""
    counts: Counter[Connection] = Counter()
    for connection, progress in after.items():
        written = before[connection].written if connection in before else 0
        counts[connection] = progress.acknowledged - max(written, SYN_BYTES)
    return +counts


class LeakWatch:
    """Watches the links of one cut of a ``firewall``. Call ``begin`` once the cut is in force."""

    def __init__(self, firewall: Firewall, links: Iterable[Link]) -> None:
        self.leaked: Counter[Link] = Counter()
        """link -> the most bytes that ``count`` has seen to cross it"""
        self._firewall = firewall
        self._links = list(links)
        self._epochs = firewall.epochs()
        self._before: dict[str, dict[Connection, Progress]] = {}

    async def begin(self) -> None:
        self._before = await self._list()

    async def count(self) -> None:
        """Update ``leaked``. A node whose network has changed is left out, because its rules follow with a delay."""
        after = await self._list()
        steady = {node for node, _ in self._epochs.items() & self._firewall.epochs().items()}
        listed = steady & self._before.keys() & after.keys()
        new_bytes = {node: arrived(self._before[node], after[node]) for node in listed}
        for src, dst in self._links:
            if src in new_bytes and dst in steady:
                crossed = sum(n for to, n in new_bytes[src].items() if self._is_filtered(to, src, dst))
                self.leaked |= Counter({(src, dst): crossed})

    def _is_filtered(self, connection: Connection, src: str, dst: str) -> bool:
        firewall = self._firewall
        addresses = set(firewall.addresses_of(dst)) - set(firewall.addresses_of(src))
        return connection.address in addresses and firewall.ports.get(dst) in (None, connection.port)

    async def _list(self) -> dict[str, dict[Connection, Progress]]:
        listings = await self._firewall.run(LIST_CONNECTIONS, {src for src, _ in self._links})
        return {node: connections(listing) for node, listing in listings.items() if FAILED not in listing}
