"""Power-loss faults: nodes crash, lose their unsynced writes, and restart when the fault ends."""

from __future__ import annotations

from contextlib import AbstractAsyncContextManager

from msgspec.structs import replace

from nemeses.crash import NEEDS, crashing, observed, shapes
from nemeses.draws import Draws
from nemeses.family import LIFE, Effect, Family, Parameter, Words
from nemeses.fault import Fault
from nemeses.phrases import Phrase
from nemeses.port import PowerPort
from splitbrain_io.english import listing

TORN_WRITES, SOME, NONE = "torn_writes", "some", "none"
_TORN_WRITES = Parameter(
    TORN_WRITES,
    0,
    0,
    lambda _: SOME,
    choices=(SOME, NONE),
    doc="with `none`, each file of a third-party node loses all of its unsynced data (default: `some`)",
    optional=True,
)
_WEIGHTS = {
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
}


def _applied(fault: Fault, port: PowerPort, stream: Draws) -> AbstractAsyncContextManager[Effect]:
    may_tear = fault.parameters.get(TORN_WRITES) != NONE
    applied = crashing(lambda port, node: port.power_loss(node, may_tear=may_tear), needs_files=True)
    return applied(fault, port, stream)


FAMILY = Family(
    "power-loss",
    "machines lose power, and data that was not fsynced is lost",
    tuple(replace(shape, parameters=(_TORN_WRITES,)) for shape in shapes(_WEIGHTS, "power-loss", (30, 120))),
    _applied,
    takes=(LIFE,),
    needs=NEEDS,
    uses=(PowerPort,),
    words=Words(lambda targets, _: Phrase(listing(targets) or "a node", "", "lost power"), observed, rank=20),
    evidence="a running node exited, and had written or synced in its data directory while it served",
    details="The fault often targets most or all nodes, because a missing fsync loses acknowledged data only "
    "when several replicas lose power together. A third-party node's `sync` and `syncfs` count only if it can have "
    "a seccomp listener (Linux 5.19); otherwise the run prints a warning.",
)
