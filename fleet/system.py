"""Registers the board as the system ``fleet``, which the harness can test and ``python -m nodes`` can run."""

from __future__ import annotations

from fleet.bugs import BUGS
from fleet.dialect import REQUESTS, translate
from fleet.invariants import BoardState
from fleet.member import Member
from fleet.requests import TYPES
from nodes.description import System, builder
from nodes.promises import Promises
from nodes.raft import changes
from nodes.raft.config import RaftConfig
from nodes.raft.invariants import RaftState
from nodes.raft.messages import RaftMessage, RaftRecord
from nodes.raft.service import MEMBERS

SYSTEM = System(
    name="fleet",
    build=builder("fleet", Member, RaftConfig, BUGS),
    messages=RaftMessage,
    records=RaftRecord,
    requests=frozenset(TYPES) | REQUESTS | {*changes.FIELDS, MEMBERS},
    translate=translate,
    sessions=True,
    # the ``add`` request does not support counters
    promises=Promises(unclaimed=["membership", "pn-counter"]),
    bugs=BUGS,
    step_invariants=(RaftState, BoardState),
)
