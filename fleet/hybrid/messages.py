"""The messages by which a node outside the core finds the leader, and the unions of all messages and records."""

from __future__ import annotations

from typing import TypeAlias

from nodes.gossip.messages import GossipMessage, GossipRecord
from nodes.kernel import Message
from nodes.raft.messages import RaftMessage, RaftRecord


class Seek(Message, frozen=True, tag="seek", omit_defaults=True, gc=False):
    """A request for a ``View``. To the leader it also shows that the sender is alive."""

    healthy: bool = False
    """whether the sender has its notes, and the leader responded to its previous request"""
    member: bool = False
    """whether the sender takes itself for a voter or learner"""


class View(Message, frozen=True, tag="view", omit_defaults=True, gc=False):
    """What a node knows of the core: the latest leader with its term, and the latest committed voters."""

    term: int
    leader: str
    index: int
    """the log index of the configuration with these ``voters``"""
    voters: tuple[str, ...]
    removal: str = ""
    """which voter was removed last, and why"""
    time: int = 0
    """the cluster's time in ms if the sender is the leader, else 0"""


HybridMessage: TypeAlias = RaftMessage | GossipMessage | Seek | View
HybridRecord: TypeAlias = RaftRecord | GossipRecord
