"""Replicas that exchange updates."""

from __future__ import annotations

from nodes.gossip.config import GossipConfig
from nodes.gossip.outbox import Outbox
from nodes.gossip.replica import Replica


def replica(name):
    return Replica(name, GossipConfig(), Outbox())


def tell(teller, hearer):
    """Send all updates that one replica has and the other lacks."""
    hearer.learn(list(teller.log.missing(hearer.log.have)), teller.origin)
