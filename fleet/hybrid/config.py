"""The settings of a hybrid node: its own, Raft's and gossip's, all in one flat mapping."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Annotated, Any

import msgspec

from nodes.description import Draws, minority
from nodes.gossip import config as gossip
from nodes.gossip.config import GossipConfig
from nodes.raft import changes
from nodes.raft import config as raft
from nodes.raft.config import RaftConfig
from nodes.unusual_settings import unusual

Span = Annotated[int, msgspec.Meta(ge=0, le=30 * 86_400_000)]

VOTERS = (1, 3, 5, 7)
POLLERS = 100
"""at most about this many idle nodes poll the leader in one probe interval"""
FIXED = ("members", "overlay", "discover")
"""gossip's settings that a hybrid node chooses itself"""
PARTS: dict[str, list[str]] = {
    "raft": list(RaftConfig.__struct_fields__),
    "gossip": [name for name in GossipConfig.__struct_fields__ if name not in FIXED],
}


class HybridConfig(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    raft: RaftConfig
    gossip: GossipConfig
    voters: int = 3
    """the size to which the core grows"""
    replace_after_ms: Span = 300_000
    """the waiting time: how long a voter must be dead to gossip, and silent to the leader, until it is replaced"""
    healthy_after_ms: Span = 10_000
    """how long a node must have been healthy to get a vote; Consul's default"""
    founders: Annotated[int, msgspec.Meta(ge=0)] = 0
    """for tests: only this many of the listed nodes found the cluster, and the others join through them. 0: all"""
    first_members: Annotated[int, msgspec.Meta(ge=0)] = 0
    """set by the host: the listed nodes after this many are spares, which join when they are started. 0: none are"""

    def __post_init__(self) -> None:
        if self.raft.session_ms < 10 * self.raft.election_ms_max:  # the relay holds a retry for 2.5 time-outs
            raise ValueError(
                f"session_ms is {self.raft.session_ms}; expected at least ten times election_ms_max"
            )
        if self.voters not in VOTERS:
            why = " (an even number of voters tolerates no more failures than the next lower odd number)"
            raise ValueError(
                f"`voters` is {self.voters}; expected an odd number from 1 to 7{'' if self.voters % 2 else why}"
            )

    @property
    def hung_after_ms(self) -> int:
        """How long a living voter may store nothing. A slow disk gets at least the time that a learner gets."""
        return max(self.replace_after_ms, changes.PATIENCE * self.raft.election_ms_max)

    @property
    def silent_after_ms(self) -> int:
        """How long a voter may be silent to a leader that has left gossip. A late heartbeat must not suffice."""
        return max(self.replace_after_ms, 2 * self.raft.election_ms_max)

    def poll_ms(self, nodes: int) -> int:
        """Return how often an idle node polls the leader. The time in the response must stay fit for forwarding."""
        return min(self.gossip.probe_interval_ms * -(-nodes // POLLERS), self.raft.forward_ms // 2)

    def fresh_ms(self, nodes: int) -> int:
        """Return the longest gap between the polls of a healthy node, with time for a slow response."""
        return self.poll_ms(nodes) + 2 * self.raft.election_ms_max


FlatConfig = msgspec.defstruct(
    "FlatConfig",
    [
        (field.name, field.type, getattr(part, field.name))
        for part in (RaftConfig(), GossipConfig(), HybridConfig(RaftConfig(), GossipConfig()))
        for field in msgspec.structs.fields(part)
        if field.name not in (*FIXED, *PARTS)
    ],
)
"""the settings as users give them, with their defaults"""


def _part(given: Mapping[str, Any], part: str) -> dict[str, Any]:
    return {name: given[name] for name in PARTS[part] if name in given}


def parse(given: Mapping[str, Any]) -> HybridConfig:
    """Check and convert flat settings. Raises ValueError with one line."""
    own = {name: value for name, value in given.items() if all(name not in names for names in PARTS.values())}
    try:
        if nested := sorted(own.keys() & PARTS):
            raise ValueError(f"hybrid's config: Object contains unknown field `{nested[0]}`")
        parts = {
            "raft": msgspec.convert(_part(given, "raft"), RaftConfig),
            "gossip": msgspec.convert({**_part(given, "gossip"), "discover": True}, GossipConfig),
        }
        return msgspec.convert({**own, **parts}, HybridConfig)
    except msgspec.ValidationError as e:
        raise ValueError(f"hybrid's config: {e}") from e


# --- for the harness ----------------------------------------------------------------------------------------


def tuned(draws: Draws, trip_ms: int, sync_ms: int) -> dict[str, Any]:
    """Choose random settings for both protocols, and waiting times that a fault can outlast."""
    drawn = raft.tuned(draws, trip_ms, sync_ms)
    election_ms = drawn["election_ms_max"]
    # Both protocols keep about the same pace. Otherwise the faster one would use up the run's steps while idle.
    probe_ms = drawn["election_ms_min"] * draws.choice((1, 1, 2))
    return {
        **drawn,
        "probe_interval_ms": probe_ms,
        "probe_timeout_ms": probe_ms // 2,
        "gossip_interval_ms": probe_ms // draws.choice((2, 5)),
        "reconnect_interval_ms": 3 * probe_ms,
        "push_pull_interval_ms": probe_ms * draws.choice((10, 30)),
        "message_bytes_max": draws.choice((512, 1 << 14)),
        "idle_records_max": draws.choice((20, 1000)),
        "voters": draws.choice((3, 3, 5)),
        "founders": draws.choice((0, 0, 0, 1, 3)),
        "replace_after_ms": election_ms * draws.choice((1, 2, 4)),
        "healthy_after_ms": election_ms * draws.choice((0, 1, 2)),
    }


def small(draws: Draws, config: Mapping[str, Any]) -> dict[str, Any]:
    """Choose both protocols' smallest limits, and waiting times that fit into a short run."""
    drawn = {**raft.small(draws, config), **gossip.small(draws, config)}
    del drawn["session_ms"]  # nodes outside the core repeat requests for as long as their clients wait
    drawn = {name: value for name, value in drawn.items() if name not in FIXED}
    del drawn["waiting_bytes_max"]  # it suits three clients; with more, one of them may never get its turn
    election_ms = config["election_ms_max"]
    return {
        **drawn,
        "reconnect_interval_ms": 2 * config["probe_interval_ms"],
        "replace_after_ms": election_ms,
        "healthy_after_ms": election_ms // draws.choice((1, 4)),
        **unusual(draws, session_ms=(2 * RaftConfig().session_ms,), waiting_bytes_max=(2000,)),
    }


def recovery_s(config: Mapping[str, Any]) -> float:
    """Estimate the seconds until a failure is noticed and every node has found the next leader."""
    election_s = raft.recovery_s(config) + parse(config).raft.election_ms_max / 1000
    return max(election_s, gossip.recovery_s(_part(config, "gossip")))


def drift_ppm(config: Mapping[str, Any]) -> int:
    return raft.drift_ppm(_part(config, "raft"))


def lease_s(config: Mapping[str, Any]) -> float:
    return raft.lease_s(_part(config, "raft"))


def standstill_s(n: int, config: Mapping[str, Any]) -> float:
    return gossip.standstill_s(n, _part(config, "gossip"))


def detection_s(n: int, config: Mapping[str, Any]) -> float:
    return gossip.detection_s(n, _part(config, "gossip"))


def replacement_s(n: int, config: Mapping[str, Any]) -> float:
    """Allow for the detection of a dead leader, the waiting times, and repeated elections and changes."""
    settings = parse(config)
    waiting_s = (settings.replace_after_ms + settings.healthy_after_ms) / 1000
    return detection_s(n, config) + waiting_s + 4 * recovery_s(config)


def may_replace(n: int, config: Mapping[str, Any]) -> int:
    return n - min(parse(config).voters, n - 1 + n % 2)


def checker_options(n: int, config: Mapping[str, Any]) -> dict[str, Any]:
    """Return options for the checkers. ``contact_s`` includes a poll's way, which is shorter than an election."""
    settings = parse(config)
    return {
        **gossip.checker_options(n, _part(config, "gossip")),
        "local_operations": ["read", "write", "add"],  # of the workloads that use notes
        "may_fail": [0, *map(minority, range(1, n + 1))],  # of the voters
        "monotonic_replicas": True,
        "founders": settings.founders,
        "voters": settings.voters,
        "replace_after_s": settings.replace_after_ms / 1000,
        "healthy_after_s": settings.healthy_after_ms / 1000,
        "contact_s": (settings.fresh_ms(n) + settings.raft.election_ms_max) / 1000,
    }
