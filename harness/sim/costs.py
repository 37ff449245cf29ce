"""What the nodes of a simulated cluster have sent to one another and synced."""

from __future__ import annotations

from typing import NamedTuple


class Costs(NamedTuple):
    """Totals over all nodes and their restarts, in ``ns`` of virtual time. Requests and replies do not count."""

    ns: int = 0
    messages: int = 0
    bytes: int = 0
    """the size of the messages, as msgpack"""
    syncs: int = 0

    def since(self, earlier: Costs) -> Costs:
        return Costs(*(now - then for now, then in zip(self, earlier, strict=True)))
