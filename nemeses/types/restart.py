"""Graceful restarts, as in a deployment: a node is asked to stop, gets time to finish its work, and starts again."""

from __future__ import annotations

from nemeses.crash import NEEDS, crashing, observed, rolling
from nemeses.family import BRIEF, LIFE, Family, Shape, Words
from nemeses.phrases import Phrase
from nemeses.port import ProcessPort
from splitbrain_io.english import listing, were

GRACEFUL = ("restart", "recreate", "start-order")
"""the fault types that begin by waiting for their targets to shut down"""

FAMILY = Family(
    "restart",
    "nodes are stopped gracefully and started again",
    (
        Shape("one", "one random node", 3, percent=BRIEF),
        Shape("all", "all nodes at once", 1, (("all", 1),), percent=BRIEF),
        Shape("rolling", "one node after another", 1, series=rolling, by_name=True),
        Shape("explicit", "the named nodes", 0, percent=BRIEF),
    ),
    crashing(lambda port, node: port.stop(node)),
    takes=(LIFE,),
    needs=NEEDS,
    in_turn=True,
    uses=(ProcessPort,),
    words=Words(
        lambda targets, _: Phrase(listing(targets) or "a node", were(targets), "restarted"), observed, rank=55
    ),
    evidence="a running node exited",
    details="A node gets SIGTERM, and SIGKILL if it still runs after 10 s. A container gets its own stop signal, and "
    "a Compose service its `stop_grace_period`. A simulated node hands over its duties and finishes its writes.",
)
