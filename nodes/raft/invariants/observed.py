"""The record of a run's events and effects, with which the invariants compare what a core believes."""

from __future__ import annotations

from collections import deque
from typing import Any

from nodes.raft.config import LONG_AGO, MS
from nodes.raft.configurations import Configuration
from nodes.raft.core import Raft
from nodes.raft.messages import HeartbeatReply

KEPT_MAX = 2_000
"""how many states and unanswered requests are remembered"""


class Reign:
    """What the leader of one term has sent and received."""

    def __init__(self, core: Raft) -> None:
        self.term = core.term
        self.acknowledged: dict[str, int] = {}
        """peer -> the last index that it acknowledged"""
        self.stored = 0
        """the last index of the writes of this term that are durable"""
        self.began: deque[tuple[int, int]] = deque()
        """(heartbeat round, when it was sent), from the confirmed round on"""
        self.answered: dict[str, int] = {}
        """peer -> the last round that it responded to"""
        self.round = self.confirmed = 0
        """the last round that was sent, and the last one that a majority responded to"""
        self.handed_over = False
        self.requests: dict[tuple[str, int], list[tuple[dict[str, Any], int, int]]] = {}
        """(client, msg_id) -> (body, ``round``, the cluster's commit index) at the arrival of each waiting copy"""
        self.routes: dict[tuple[str, int], set[str | None]] = {}
        """(client, msg_id) -> the peers that wait for the response, and None for the client itself"""
        self.served: list[tuple[str, int]] = []
        """the writes that were responded to in this step"""
        self.since_ns = core.now_ns
        self.active_ns = dict.fromkeys(core.votes, core.now_ns)
        self.damaged_ns: dict[str, int] = {}
        """peer -> when it last voted or responded to a heartbeat, and when it last reported that it has no state"""
        self.versions: dict[str, HeartbeatReply] = {}
        """peer -> its first response, while the cluster is at version 0"""
        self.successor = ""
        self.stamp = max(core.log[core.term_start - 1].time, core.sessions.now), core.now_ns
        """the time in the last entry, and the leader's clock at that entry"""

    def is_healthy(self, core: Raft, name: str) -> bool:
        recently_ns = core.now_ns - core.config.election_ms_max * MS
        active_ns, damaged_ns = self.active_ns.get(name, LONG_AGO), self.damaged_ns.get(name, LONG_AGO)
        return name == core.id or damaged_ns < recently_ns <= active_ns

    def confirm(self, core: Raft, members: Configuration) -> None:
        """Note the last round that a majority of ``members`` has responded to."""
        voters, answered = members.voters, self.answered
        rounds = sorted([self.round if name == core.id else answered.get(name, 0) for name in voters])
        self.confirmed = max(self.confirmed, rounds[(len(rounds) - 1) // 2])
        while self.began and self.began[0][0] < self.confirmed:
            self.began.popleft()

    def lease_end_ns(self, core: Raft) -> int:
        """Return the time by the leader's clock from which another leader may exist (6.4.1)."""
        config = core.config
        if config.reads != "lease" or self.handed_over or not self.confirmed:
            return LONG_AGO
        lasts_ns = (
            config.election_ms_min * MS * (1_000_000 - config.drift_ppm) // (1_000_000 + config.drift_ppm)
        )
        return self.began[0][1] + lasts_ns + 2  # rounded up


class Node:
    """One process of a node: its state before the step, and what it has asked its host to do."""

    def __init__(self, cluster: Cluster, core: Raft) -> None:
        self.cluster, self.core = cluster, core
        cluster.founders.update(core.configurations._founders)
        self.term, self.vote, self.role = core.term, core.vote, core.role
        self.commit, self.last_index, self.members = core.commit, core.log.last_index, core.members
        self.machine = core.machine
        self.hard = self.durable_hard = core.term, core.vote
        """the term and vote that were written last, and those that are durable"""
        self.hard_token = self.stored = 0
        self.hard_writes: deque[tuple[int, tuple[int, str | None]]] = deque()
        self.log_writes: deque[tuple[int, int, int, int]] = deque()
        """(token, first index, last index, the node's term) of the writes that are not yet durable"""
        self.timers: set[str] = set()
        self.heard_ns = core.now_ns
        """when it started, or last got a message from a leader"""
        self.bound_ns = LONG_AGO
        """until when it has promised a leader to support no other"""
        self.reign: Reign | None = None
        self.version = core.version
        self.beat = (0, 0)
        """the term and the cluster's time in the last heartbeat"""
        self.arrivals: dict[tuple[str, int], set[tuple[int, int]]] = {}
        """(client, msg_id) -> ``beat`` at the arrival of each copy"""
        self.started: set[tuple[str, int]] = set()
        """the writes and transfers that it has appended or forwarded, and not responded to"""
        self.chunk = (0, 0, 0)
        """(term, index, number) of the last chunk of a snapshot that it acknowledged"""


class Cluster:
    """What is known of the whole run."""

    def __init__(self) -> None:
        self.nodes: dict[str, Node] = {}
        self.leaders: dict[int, Raft] = {}
        self.votes: dict[tuple[type, str, int], set[str]] = {}
        """(``Vote`` or ``PreVote``, candidate, term) -> the nodes that gave it"""
        self.matched: dict[tuple[str, int], int] = {}
        """(follower, term) -> the last index that it acknowledged"""
        self.commit = 0
        self.founders: set[str] = set()
        self.left: set[str] = set()
        """the nodes that have seen their own removal"""
        self.summaries: dict[int, object] = {}
        self.states: dict[int, object] = {}
        self.configurations: dict[int, object] = {}
        """commit index -> a summary of the state, a checksum of all of it, and the members"""


def is_alone(core: Raft, members: Configuration) -> bool:
    return len(members.voters) == 1 and core.id in members.voters


def names(members: Configuration) -> tuple[list[str], list[str]]:
    return sorted(members.voters), sorted(members.learners)


def remember(known: dict[Any, Any], key: object, value: Any) -> Any:
    """``setdefault`` that forgets the older half of ``known`` when it is full."""
    if len(known) > KEPT_MAX:
        for old in list(known)[: KEPT_MAX // 2]:
            del known[old]
    return known.setdefault(key, value)
