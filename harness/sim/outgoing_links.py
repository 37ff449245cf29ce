"""The links from a simulated node to its peers."""

from __future__ import annotations

from collections.abc import Callable

from harness.sim.network import SimLink


class OutgoingLinks(dict[str, SimLink]):
    """One node's links by destination (KeyError if unknown). Made lazily: a thousand nodes would need a million."""

    def __init__(self, make: Callable[[str], SimLink]) -> None:
        super().__init__()
        self._make = make

    def __missing__(self, dst: str) -> SimLink:
        link = self[dst] = self._make(dst)
        return link
