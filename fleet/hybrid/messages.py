"""The messages by which a node outside the core finds the leader, those of pieces.py, and the unions of all."""

from __future__ import annotations

from typing import TypeAlias

from nodes.gossip.messages import GossipMessage, GossipRecord
from nodes.kernel import Message
from nodes.raft.messages import RaftMessage, RaftRecord


class Seek(Message, frozen=True, tag="seek", omit_defaults=True, gc=False):
    """A request for a ``View``. To the leader it also shows that the sender is alive."""

    healthy: bool = False
    """whether the sender has its notes and has not left, and the leader responded to its previous request"""
    member: bool = False
    """whether the sender takes itself for a voter or learner"""
    pieces: bool = False
    """whether the sender knows ``Piece``"""
    address: str = ""
    """the sender's address, if either node has left gossip, so that the receiver may not have it from there"""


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
    pieces: bool = False
    """as in ``Seek``"""


class Piece(Message, frozen=True, tag="piece", gc=False):
    """A part of a large ``Forward`` or ``Forwarded``, which has ``total`` bytes and this ``checksum`` as msgpack."""

    checksum: int
    offset: int
    total: int
    data: bytes


class PieceArrived(Message, frozen=True, tag="piece_ok", gc=False):
    checksum: int
    size: int
    """how many bytes of the message the sender has"""


HybridMessage: TypeAlias = RaftMessage | GossipMessage | Seek | View | Piece | PieceArrived
HybridRecord: TypeAlias = RaftRecord | GossipRecord
