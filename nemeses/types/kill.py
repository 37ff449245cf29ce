"""Kill faults: processes get SIGKILL and are restarted when the fault ends."""

from __future__ import annotations

from typing import Any

from nemeses.crash import NEEDS, crashing, observed, shapes
from nemeses.family import LIFE, Family, Shape, Words
from nemeses.phrases import Phrase
from nemeses.port import ProcessPort
from splitbrain_io.english import listing, were

NEVER_STARTS = "never-starts"


def _phrase(targets: list[str], detail: dict[str, Any]) -> Phrase:
    whose = listing(targets) or "a node"
    if detail.get("shape") == NEVER_STARTS:
        return Phrase(whose, "", "never started")
    return Phrase(whose, were(targets), "killed")


applied = crashing(lambda port, node: port.kill(node))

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
        Shape(NEVER_STARTS, "the named nodes never start; requires `permanent: true` and `start_ms: 0`", 0),
    ),
    applied,
    takes=(LIFE,),
    needs=NEEDS,
    uses=(ProcessPort,),
    words=Words(_phrase, observed, rank=50),
    evidence="a running node exited",
    details="A node gets SIGKILL, and stays down until the fault ends. Even unsynced writes survive.",
)
