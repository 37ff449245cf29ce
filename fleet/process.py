"""The record of a node's process, and the systems that a node can run."""

from __future__ import annotations

from typing import Any

import msgspec

from nodes.daemon import Daemon

HYBRID, BFT = "fleet.hybrid", "fleet.bft"
STRATEGIES = {"fleet": "raft", "notes": "gossip", HYBRID: "hybrid", BFT: "bft"}
"""system that the nodes run -> the value of ``fleet up --strategy``"""
SYSTEMS = {strategy: system for system, strategy in STRATEGIES.items()}


class Process(Daemon, kw_only=True):
    """A member's process and the settings to restart it. ``first`` maps the initial members to their addresses."""

    address: str
    first: dict[str, str]
    system: str = "fleet"
    """which program the member runs: a key of ``STRATEGIES``"""
    config: dict[str, Any] = msgspec.field(default_factory=dict)
    """the system's parameters"""
