"""Graceful restarts, as in a deployment: a node is asked to stop, gets time to finish its work, and starts again."""

from __future__ import annotations

from typing import Protocol, cast

from nemeses.crash import NEEDS, crashing, observed, rolling
from nemeses.family import BRIEF, LIFE, Family, Shape, Words
from nemeses.phrases import Phrase, listing, were


class StopPort(Protocol):
    """The primitive of a cluster that has this family among its capabilities."""

    async def stop(self, node: str) -> None:
        """Send the node its stop signal, and wait until it exits. It is killed after its grace period."""
        ...


FAMILY = Family(
    "restart",
    "nodes are stopped gracefully and started again",
    (
        Shape("one", "one random node", 3, percent=BRIEF),
        Shape("all", "all nodes at once", 1, (("all", 1),), percent=BRIEF),
        Shape("rolling", "one node after another", 1, series=rolling, by_name=True),
        Shape("explicit", "the named nodes", 0, percent=BRIEF),
    ),
    crashing(lambda port, node: cast("StopPort", port).stop(node)),
    takes=(LIFE,),
    needs=NEEDS,
    in_turn=True,
    words=Words(
        lambda targets, _: Phrase(listing(targets) or "a node", were(targets), "restarted"), observed, rank=55
    ),
    details="For Compose files. A service gets its `stop_signal`, and is killed after its `stop_grace_period`.",
)
