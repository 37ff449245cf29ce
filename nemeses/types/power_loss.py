"""Power-loss faults: nodes crash, lose their unsynced writes, and restart when the fault ends."""

from __future__ import annotations

from nemeses.crash import NEEDS, crashing, observed, shapes
from nemeses.family import LIFE, Family, Words
from nemeses.phrases import Phrase
from nemeses.port import PowerPort
from splitbrain_io.english import listing

FAMILY = Family(
    "power-loss",
    "machines lose power, and data that was not fsynced is lost",
    shapes(
        {
            "one": 1,
            "minority": 1,
            "majority": 3,
            "all": 5,
            "leader": 3,
            "followers": 1,
            "random": 1,
            "rolling": 1,
            "new-leader": 1,
            "crash-loop": 8,
        },
        "power-loss",
        (30, 120),
    ),
    crashing(lambda port, node: port.power_loss(node), needs_files=True),
    takes=(LIFE,),
    needs=NEEDS,
    uses=(PowerPort,),
    words=Words(lambda targets, _: Phrase(listing(targets) or "a node", "", "lost power"), observed, rank=20),
    evidence="a running node exited, and had written or synced in its data directory while it served",
    details="The fault often targets most or all nodes, because a missing fsync loses acknowledged data only "
    "when several replicas lose power together. A third-party node's `sync` and `syncfs` count only if it can have "
    "a seccomp listener (Linux 5.19); otherwise the run prints a warning.",
)
