"""Defines ``Subject``: a run specification with its workload and system resolved to objects."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Any

import msgspec

from harness.planning.random_streams import Streams
from harness.planning.spec import RunSpec
from harness.systems.port import Adapter
from nemeses.family import Family
from nodes.description import LED, Membership, Roles, minority
from nodes.systems import System
from workloads.port import Workload

MEMBERSHIP = "membership"
"""the family of faults that changes who belongs to the cluster"""


class Subject(msgspec.Struct, kw_only=True):
    """A run specification with its workload and system resolved to objects. Created by ``plan.py``."""

    spec: RunSpec
    streams: Streams
    workload: Workload
    workload_options: dict[str, Any]
    """the specification's options for the workload, and options that switch off requests which the system cannot
    serve
    """
    system: System | None = None
    """the protocol of the project's own nodes; None for other systems"""
    adapter: Adapter | None = None
    """how to run and call nodes of a third-party system; None for the built-in systems and for a binary"""
    families: Mapping[str, Family] | None = None
    """the families of faults that the run's schedule may have, by name; None before faults are planned"""
    on_message: Callable[[int, str, Any], None] | None = None
    """in simulation, called with the time, the sender and each message between nodes"""

    @property
    def config(self) -> dict[str, Any]:
        """The configuration passed to the system's nodes."""
        found: dict[str, Any] = self.spec.options.get("config", {})
        return found

    @property
    def checkers(self) -> tuple[str, ...]:
        """The names of the history checkers: the workload's defaults plus any listed in ``spec.checkers``."""
        return tuple(dict.fromkeys((*self.workload.checkers, *self.spec.checkers)))

    @property
    def roles(self) -> Roles:
        """The system's node roles. Third-party systems use the default leader-based roles."""
        return LED if self.system is None else self.system.roles

    @property
    def served(self) -> tuple[str, ...]:
        """The nodes that receive client requests. Nodes that only run a supporting service are excluded."""
        names = self.spec.node_names()
        return names[: len(names) - (self.adapter.helpers if self.adapter is not None else 0)]

    @property
    def membership(self) -> Membership | None:
        """The system's requests for changing membership; None if membership is fixed."""
        described_by = self.adapter or self.system
        return described_by.membership if described_by is not None else None

    @property
    def changes(self) -> frozenset[str]:
        """The extra fault families that this system supports: ``{"membership"}`` if its members can change, else
        none.
        """
        return frozenset() if self.membership is None else frozenset({MEMBERSHIP})

    @property
    def bears(self) -> frozenset[str]:
        """The optional faults, such as ``disk:lost``, that this system claims to tolerate."""
        if self.system is None:
            return self.adapter.bears if self.adapter is not None else frozenset()
        implied = {"request:retry": self.system.sessions, "request:hand-over": self.system.hand_over}
        return self.system.bears | {name for name, has in implied.items() if has}

    def may_fail(self, n: int) -> int:
        """Return how many of ``n`` members may fail while the others serve; by default a minority."""
        described_by = self.adapter or self.system
        stated = ((described_by.may_fail if described_by is not None else None) or minority)(n)
        if self.system is None or self.system.full_mesh(self.config):
            return stated
        # Nodes that relay for others: a second failure may disconnect the rest, or even the first.
        fragile = self.spec.spares or self.system.cuts(self.spec.node_names(), self.config)
        return min(stated, 0 if fragile else 1)

    @property
    def half_connected(self) -> bool:
        """Whether a quorum must serve although nodes outside it reach it in part, or in one direction."""
        return self.system is not None and self.system.half_connected

    def may_have(self, family: str) -> bool:
        """Return whether this run's schedule can contain faults of the given family."""
        return self.families is None or family in self.families


def role_options(roles: Roles) -> dict[str, str]:
    """Return checker options with the system's names for its leader role and its election epoch (such as "term")."""
    return {"leader": roles.leader or "", "epoch": roles.epoch}
