"""What a command sends to the supervisor, and what it gets back.

A supervisor of an earlier release may still be running, so a new field needs a default.
"""

from __future__ import annotations

from typing import Any, Literal

import msgspec

from harness.live.playground.health import Health
from nemeses.port import NodeState

Kind = Literal["status", "inject", "heal", "logs", "request", "add", "remove", "replace"]


class Command(msgspec.Struct):
    """``names`` are faults or nodes, ``parameters`` those of a fault, and ``body`` is a client's request."""

    kind: Kind
    names: list[str] = []
    parameters: dict[str, int | str] = {}
    body: dict[str, Any] = {}


class Node(msgspec.Struct):
    """A node's status. ``addresses`` are for clients."""

    name: str
    state: str
    role: str
    addresses: list[str]
    place: dict[str, Any] = {}
    """for a third-party system, the fields of the node's ``Place``"""
    exit_reason: str = ""
    leads: bool = False
    """for a protocol, whose leaders may have another role than ``leader``"""
    metrics: str = ""
    """for a protocol, the address of the node's metrics and health pages"""
    figures: dict[str, int | str] = {}
    """for a protocol, what the health page reports, such as the term"""

    @property
    def is_leader(self) -> bool:
        return self.leads or self.role == "leader"

    def report(self, health: Health | None) -> None:
        """Take over what the node's health page says, if it has responded."""
        if health is not None:
            self.role = health.role
            self.leads = health.leads
            self.figures = health.told


class Answer(msgspec.Struct):
    """The cluster's state after a command, with a description of each active fault, or the command's ``error``."""

    nodes: list[Node] = []
    faults: list[str] = []
    error: str = ""
    reply: dict[str, Any] = {}
    """the reply to a request, in Maelstrom's format"""


def state_of(observed: NodeState, *, is_serving: bool) -> str:
    """Return the word for a node's state in the status."""
    if not observed.up:
        return "down"
    if observed.paused:
        return "paused"
    return "running" if is_serving else "starting"
