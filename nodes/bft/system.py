"""Tendermint's protocol metadata, which tells the harness how to run and check it."""

from __future__ import annotations

from collections.abc import Mapping
from pathlib import Path
from typing import Any

from nodes.bft import config
from nodes.bft.bugs import BUGS
from nodes.bft.config import BftConfig
from nodes.bft.invariants import CatchUp, Duties, Execution, Recovery, Responses, Timeouts, Voting
from nodes.bft.invariants.store import Store
from nodes.bft.lies import LIES
from nodes.bft.member import Member
from nodes.bft.messages import BftMessage, BftRecord, command_bytes
from nodes.bft.pool import BATCH_BYTES, POOL_MAX
from nodes.bft.sessions import REFUSED
from nodes.bft.transfers import LARGE_BYTES, WINDOW_BYTES
from nodes.bft.vote_log import HEIGHTS
from nodes.description import Roles, System, builder
from nodes.kv import FIELDS


def liars_max(n: int) -> int:
    """Return f, the number of Byzantine members that a cluster of ``n`` tolerates."""
    return (n - 1) // 3


def answers(n: int) -> int:
    """Return how many equal answers a client needs, so that at least one is from an honest member."""
    return liars_max(n) + 1


def sign(
    config: dict[str, Any], client: str, msg_id: int, body: dict[str, Any], by: str = ""
) -> dict[str, Any]:
    """Return ``body`` with a client signature, using the key in the directory ``config["signing_keys"]`` if set.

    Otherwise the key is derived from the chain's name. ``by`` names a field for the public key. Raises ValueError
    with a one-line message.
    """
    from nodes.bft import ed25519, keys  # noqa: PLC0415  need a package that not every machine has

    if "signing_keys" in config:
        public, private = keys.read(Path(config["signing_keys"]))
        chain = public.chain
    else:
        chain = str(config.get("chain", BftConfig().chain))
        private = keys.derived_key(chain, keys.CLIENTS)
    body = {**body, by: ed25519.public_key(private)} if by else body
    return {**body, "signature": ed25519.sign(private, command_bytes(chain, client, msg_id, body))}


def make_keys(folders: Mapping[str, Path], config: dict[str, Any]) -> None:
    from nodes.bft import keys  # noqa: PLC0415  as above

    keys.make(folders, str(config.get("chain", BftConfig().chain)))


SYSTEM = System(
    name="bft",
    build=builder("bft", Member, BftConfig, BUGS),
    messages=BftMessage,
    records=BftRecord,
    requests=frozenset(FIELDS),
    sessions=True,
    monitors=(
        "bft-agreement",
        "accountability",
        "bft-progress",
        "state-divergence",
        "startup",
        "catch-up",
        "rest",
        "growth",
    ),
    bugs=BUGS,
    step_invariants=(Voting, Execution, Responses, CatchUp, Timeouts, Duties, Recovery, Store),
    tuned=config.tuned,
    small=config.small,
    any_data=True,
    overload={
        "batch_max": (64, 300, 2000),
        "chunk_chars": (4_000, 1 << 20),
        "pool_max": (100, POOL_MAX, POOL_MAX),
        "batch_bytes": (BATCH_BYTES,),
        "large_bytes": (LARGE_BYTES,),
        "window_bytes": (WINDOW_BYTES,),
    },
    timeouts_grow=True,
    large_values=True,
    cache_bytes=lambda n: 4000 * HEIGHTS * n,  # the vote_log, at several rounds for each height
    snapshot_entries=lambda given: int(given.get("snapshot_heights", BftConfig().snapshot_heights)),
    serves=config.serves,
    recovery_s=config.recovery_s,
    # There is no leader, since the proposer rotates every round.
    roles=Roles(leader=None, epoch="height", names=("validator", "proposer")),
    gauges={"apply_index": ("apply", "index")},
    may_fail=liars_max,
    may_lie=liars_max,
    answers=answers,
    # A request may wait in one member's pool for many ticks, until that member forwards or proposes it.
    checker_options=lambda _n, _config: {"overload_error": REFUSED["text"], "holds_requests": True},
    sign=sign,
    lies=LIES,
    make_keys=make_keys,
)
