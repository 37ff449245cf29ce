"""Raft's protocol metadata, which tells the harness how to run and check it."""

from __future__ import annotations

from nodes.description import GAUGES, Membership, Roles, System, builder
from nodes.kv import FIELDS
from nodes.promises import Promises
from nodes.raft import changes, config
from nodes.raft.bugs import BUGS
from nodes.raft.config import RaftConfig
from nodes.raft.core import CANDIDATE, FOLLOWER, LEADER, Raft
from nodes.raft.invariants import RaftState
from nodes.raft.invariants.store import Store
from nodes.raft.messages import RaftMessage, RaftRecord
from nodes.raft.service import MEMBERS, TRANSFER
from nodes.sessions import LASTS_MS

build_raft = builder("raft", Raft, RaftConfig, BUGS)

SYSTEM = System(
    name="raft",
    build=build_raft,
    messages=RaftMessage,
    records=RaftRecord,
    requests=frozenset({*FIELDS, *changes.FIELDS, MEMBERS}),
    sessions=True,
    session_s=lambda given: int(given.get("session_ms", LASTS_MS)) / 1000,
    tolerates=frozenset({"disk:lost-snapshots"}),
    monitors=(
        "raft-invariants",
        "leadership",
        "state-divergence",
        "agreement",
        "elections",
        "startup",
        "catch-up",
        "rest",
        "growth",
    ),
    # The "membership" checker expects failure detection, but Raft only reports the configured members.
    promises=Promises(unclaimed=["membership"]),
    bugs=BUGS,
    step_invariants=(RaftState, Store),
    tuned=config.tuned,
    small=config.small,
    any_data=True,
    overload={
        "append_entries_max": (64, 300, 2000),
        "append_bytes_max": (8_000, 1_000_000),
        "inflight_bytes_max": (20_000, 8_000_000),
        "log_entries_max": (50, 100, 100_000),
        "log_bytes_max": (64_000_000,),
        "snapshot_piece_bytes": (4_000, 1_000_000),
        "waiting_bytes_max": (8_000, 64_000_000, 64_000_000),
    },
    per_node=frozenset(
        {
            "append_entries_max",
            "append_bytes_max",
            "inflight_bytes_max",
            "log_bytes_max",
            "snapshot_piece_bytes",
        }
    ),
    drift_ppm=config.drift_ppm,
    large_values=True,
    hand_over=TRANSFER,
    recovery_s=config.recovery_s,
    cache_bytes=lambda _: 1_000_000,
    snapshot_entries=lambda given: int(given.get("log_entries_max", RaftConfig().log_entries_max)),
    lease_s=config.lease_s,
    membership=Membership(),
    gauges={**GAUGES, "voters": ("members", "voters"), "learners": ("members", "learners")},
    roles=Roles(leader=LEADER, epoch="term", names=(FOLLOWER, CANDIDATE, LEADER)),
)
