"""Describes the hybrid to the harness and to ``python -m nodes hybrid``."""

from __future__ import annotations

from typing import Any

from msgspec.structs import replace

from fleet.dialect import REQUESTS, translate_gossiped
from fleet.hybrid import config
from fleet.hybrid.bugs import BUGS
from fleet.hybrid.invariants import Contact, CoreChanges, PartsState
from fleet.hybrid.messages import HybridMessage, HybridRecord
from fleet.hybrid.node import Hybrid
from fleet.hybrid.requests import GOSSIPED, STATUS
from fleet.requests import TYPES
from nodes.description import System, minority, planted
from nodes.gossip.system import SYSTEM as GOSSIP
from nodes.promises import Promises
from nodes.raft.system import SYSTEM as RAFT

DEFAULTS = {
    "workload": "notes-tasks-locks",
    "config": {
        "replace_after_ms": 1000,
        "healthy_after_ms": 500,
        "probe_interval_ms": 200,
        "probe_timeout_ms": 100,
        "gossip_interval_ms": 50,
        "reconnect_interval_ms": 600,
    },
    "faults": [
        {"start_ms": 1500, "stop_ms": 3000, "family": "partition", "shape": "isolated-leader", "target": "leader"},
        {"start_ms": 5000, "stop_ms": 10_000, "family": "kill", "shape": "leader", "target": "leader",
         "permanent": True},
    ],
}  # fmt: skip
"""a run of ten seconds in which the leader is cut off, and the next one dies and is replaced"""


def build(node_id: str, node_ids: tuple[str, ...], bug: str | None, given: dict[str, Any]) -> Hybrid:
    made: Hybrid = (planted(BUGS, bug).core if bug else Hybrid)(node_id, node_ids, config.parse(given))
    return made


build.config_type = config.FlatConfig  # type: ignore[attr-defined]
assert GOSSIP.membership is not None
SYSTEM = System(
    name="hybrid",
    build=build,
    messages=HybridMessage,
    records=HybridRecord,
    requests=frozenset(TYPES) | (REQUESTS - {"cas"}) | GOSSIPED | {STATUS},
    translate=translate_gossiped,
    sessions=True,
    sessionless=GOSSIPED,
    monitors=(
        "voter-replacement",
        "raft-invariants",
        "leadership",
        "state-divergence",
        "agreement",
        "elections",
        "membership",
        "rest",
        "growth",
        "startup",
        "catch-up",
    ),
    checker_options=config.checker_options,
    promises=Promises(unclaimed=["linearizability", "membership", "pn-counter"]),
    bugs=BUGS,
    step_invariants=(PartsState, CoreChanges, Contact),
    defaults=DEFAULTS,
    nodes_min=4,
    may_fail=lambda n: min(1, minority(n)),  # at the same time; the core may have only three voters
    membership=replace(GOSSIP.membership, settings=lambda members: {"first_members": len(members)}),
    replacement_s=config.replacement_s,
    may_replace=config.may_replace,
    tolerates=frozenset({"kill:leave", "partition:expelled"}),
    tuned=config.tuned,
    small=config.small,
    drift_ppm=config.drift_ppm,
    recovery_s=config.recovery_s,
    lease_s=config.lease_s,
    standstill_s=config.standstill_s,
    detection_s=config.detection_s,
    settle_s=GOSSIP.settle_s,
    cache_bytes=GOSSIP.cache_bytes,
    hand_over=RAFT.hand_over,
    gauges={
        **RAFT.gauges,
        **GOSSIP.gauges,
        "voters": ("voters", "voters"),
        "cut_off": ("contact", "cut_off"),
    },
    discovers=lambda _: True,
    logged=frozenset({"replacing", "promoting", "voters", "contact"}),
)
