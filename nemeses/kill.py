"""Kill faults: processes get SIGKILL and are restarted when the fault ends. Even unsynced writes survive.

In the ``leave`` variant, the node first announces that it is leaving the cluster. The ``never-starts`` variant is
always permanent: the harness leaves its nodes out when it starts the cluster.
"""

from __future__ import annotations

from contextlib import AbstractAsyncContextManager
from typing import Any

from nemeses.crash import NEEDS, crashing, observed, shapes
from nemeses.draws import Draws
from nemeses.family import LIFE, Effect, Family, Shape, Words
from nemeses.fault import Fault
from nemeses.phrases import Phrase, listing, were
from nemeses.port import FaultPort

NEVER_STARTS = "never-starts"
FAREWELL_NS = 500_000_000
"""time between a member's message that it leaves and its death, so that the other members hear of it"""


async def _leave(port: FaultPort, node: str) -> None:
    await port.leave(node)
    await port.sleep_until(port.now() + FAREWELL_NS)
    await port.kill(node)


_KILLED = crashing(lambda port, node: port.kill(node))
_LEFT = crashing(_leave)


def applied(fault: Fault, port: FaultPort, stream: Draws) -> AbstractAsyncContextManager[Effect]:
    return (_LEFT if fault.shape == "leave" else _KILLED)(fault, port, stream)


def _phrase(targets: list[str], detail: dict[str, Any]) -> Phrase:
    whose = listing(targets) or "a node"
    if detail.get("shape") == NEVER_STARTS:
        return Phrase(whose, "", "never started")
    return (
        Phrase(whose, "", "left the cluster")
        if detail.get("shape") == "leave"
        else Phrase(whose, were(targets), "killed")
    )


FAMILY = Family(
    "kill",
    "processes are killed and restarted",
    (
        *shapes(
            {
                "one": 2,
                "minority": 2,
                "majority": 1,
                "all": 1,
                "leader": 5,
                "followers": 1,
                "random": 1,
                "rolling": 1,
                "new-leader": 2,
                "crash-loop": 5,
            },
            "kill",
            (30, 120),
        ),
        Shape(
            "leave",
            "members announce that they are leaving, then exit",
            1,
            (("one", 2), ("minority", 1)),
            borne=True,
        ),
        Shape(NEVER_STARTS, "the named nodes never start", 0),
    ),
    applied,
    takes=(LIFE,),
    needs=NEEDS,
    words=Words(_phrase, observed, rank=50),
)
