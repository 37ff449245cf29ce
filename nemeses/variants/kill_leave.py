"""``kill:leave``: a node announces that it is leaving the cluster before it is killed."""

from nemeses.crash import crashing
from nemeses.family import Shape, Variant
from nemeses.phrases import Phrase
from nemeses.port import ProcessPort
from splitbrain_io.english import listing

ANNOUNCEMENT_NS = 500_000_000
"""the time between the announcement and the kill, so that the other members hear of it"""


async def _leave(port: ProcessPort, node: str) -> None:
    await port.leave(node)
    await port.sleep_until(port.now() + ANNOUNCEMENT_NS)
    await port.kill(node)


VARIANT = Variant(
    Shape(
        "leave",
        "members announce that they are leaving, then exit",
        1,
        (("one", 2), ("minority", 1)),
        if_tolerated=True,
    ),
    crashing(_leave),
    lambda targets, _: Phrase(listing(targets) or "a node", "", "left the cluster"),
)
