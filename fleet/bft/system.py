"""Describes the board on Tendermint to the harness, and to ``python -m nodes fleet.bft``."""

from __future__ import annotations

from functools import partial

from msgspec.structs import replace

from fleet.bft import config
from fleet.bft.bugs import BUGS
from fleet.bft.config import BoardConfig
from fleet.bft.invariants import BoardBlocks
from fleet.bft.member import BoardMember
from fleet.bft.validator import Conflict
from fleet.dialect import REQUESTS, translate
from fleet.requests import BY, TYPES
from nodes.bft.messages import BftRecord
from nodes.bft.system import SYSTEM as BFT
from nodes.bft.system import sign
from nodes.description import builder, constant
from nodes.promises import Promises

NAME = "fleet-bft"

SYSTEM = replace(
    BFT,
    name=NAME,
    build=builder(NAME, BoardMember, BoardConfig, BUGS),
    records=BftRecord | Conflict,
    requests=(frozenset(TYPES) | REQUESTS) - {"turn"},  # no workload sends it, and consensus never sees it
    translate=translate,
    # the ``add`` request does not support counters
    promises=Promises(unclaimed=["membership", "pn-counter"]),
    bugs=BUGS,
    step_invariants=(*BFT.step_invariants, BoardBlocks),
    tuned=config.tuned,
    small=config.small,
    recovery_s=config.recovery_s,
    checker_options=lambda n, given: {**BFT.checker_options(n, given), "grace_ms": config.grace_ms(given)},
    drift_ppm=constant(0),  # block time needs synchronized clocks, and a drift leaves them apart for good
    sign=partial(sign, by=BY),  # as the operator
    any_data=False,
    overload=None,
    signs_replies=True,
    defaults={"workload": "tasks"},
)
