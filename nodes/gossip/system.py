"""The gossip protocol's metadata, which tells the harness how to run and check it."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

import msgspec

from nodes.declarations import never_decreases
from nodes.description import Membership, Roles, System, builder
from nodes.gossip import config
from nodes.gossip.bugs import BUGS
from nodes.gossip.config import GossipConfig
from nodes.gossip.core import Gossip
from nodes.gossip.invariants import Steps
from nodes.gossip.lies import LIES
from nodes.gossip.messages import GossipMessage, GossipRecord
from nodes.gossip.overlay import cuts
from nodes.gossip.requests import FIELDS
from nodes.promises import Promises


def all_but_one(n: int) -> int:
    """Return how many of ``n`` members may fail: all but one, since any member can serve requests alone."""
    return n - 1


def parting(node_ids: tuple[str, ...], config: Mapping[str, Any]) -> tuple[str, ...]:
    """Return the members whose failure would disconnect the configured overlay network."""
    return cuts(msgspec.convert(dict(config), GossipConfig).overlay, node_ids)


SYSTEM = System(
    name="gossip",
    build=builder("gossip", Gossip, GossipConfig, BUGS),
    messages=GossipMessage,
    records=GossipRecord,
    # ``mv-register`` and ``or-sets`` are not request types, but capabilities that workloads of those names require.
    requests=frozenset({*FIELDS, "mv-register", "or-sets"}),
    # members answer from their own data: reads may be stale
    promises=Promises(unclaimed=["linearizability"]),
    tolerates=frozenset({"disk:lost", "clock:far", "kill:leave", "partition:expelled"}),
    bugs=BUGS,
    membership=Membership(
        add="",
        remove="force_leave",
        replace="",
        leave="leave",
        belongs=frozenset({"alive", "suspect"}),
        joins=True,
        settings=lambda members: {"members": members},
    ),
    tuned=config.tuned,
    small=config.small,
    any_data=True,
    overload={
        "message_bytes_max": (2_000, 1 << 14, 1 << 18),
        "early_updates_max": (100, 1000, 4000),
        "joined_updates_max": (50, 200),
        "repair_messages_max": (16, 500, 1000),
        "idle_records_max": (50, 1000),
        "reported_updates_max": (200,),
    },
    per_node=frozenset(
        {
            "gossip_nodes",
            "retransmit_mult",
            "indirect_checks",
            "idle_records_max",
            "tags",
            "new_writer",
            "message_bytes_max",
            "early_updates_max",
            "joined_updates_max",
            "repair_messages_max",
            "reported_updates_max",
            "push_pull_interval_ms",
        }
    ),
    monotonic_replicas=True,
    invariants=(never_decreases("incarnation", lambda core: core.membership.incarnation),),
    step_invariants=(Steps,),
    recovery_s=config.recovery_s,
    cache_bytes=lambda n: 1_000_000 + 1000 * n,
    standstill_s=config.standstill_s,
    checker_options=config.checker_options,
    detection_s=config.detection_s,
    monitors=("membership", "spreading", "startup", "catch-up", "rest", "growth", "tombstones"),
    roles=Roles(leader=None, epoch="incarnation", names=()),
    gauges={
        name: ("status", name)
        for name in ("incarnation", "alive", "missing", "updates", "behind", "clock_off_ms")
    },
    may_fail=all_but_one,
    lies=LIES,
    settle_s=10.0,
    cuts=parting,
    discovers=lambda config: bool(config.get("discover")),
    full_mesh=lambda config: config.get("overlay", "mesh") == "mesh",
)
