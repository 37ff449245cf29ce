"""Defines ``Subject``: a run specification with its workload and system resolved to objects."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any

import msgspec

from harness.errors import UserCodeError, nearest, one_line
from harness.planning.promises import applicable
from harness.planning.random_streams import Streams
from harness.planning.run_options import TRACE_WRITES
from harness.planning.spec import RunSpec
from harness.planning.system_under_test import SystemUnderTest
from harness.systems.port import Adapter, blame
from nemeses.crash_points import PointPort
from nemeses.family import Family
from nemeses.port import Damage, Interface
from nemeses.types.disk import LOST_SNAPSHOTS
from nodes.description import Membership, Roles, System
from nodes.systems import SYSTEMS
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
    sut: SystemUnderTest
    families: Mapping[str, Family] | None = None
    """the families of faults that the run's schedule may have, by name; None before faults are planned"""
    interfaces: frozenset[Interface] | None = None
    """the fault interfaces that the run's schedule uses; None if any fault of its ``families`` may come"""
    client_keys: Path | None = None
    """where a real cluster that signs writes a key for its clients; None: they derive one that anybody can compute"""
    secret: str = ""
    """what a protocol's nodes require of peers and clients on a real cluster; "": a new one that is never stored"""
    on_message: Callable[[int, str, Any], None] | None = None
    """in simulation, called with the time, the sender and each message between nodes"""
    on_step: Callable[[int, str, Any, Any, list[Any], Any], None] | None = None
    """in simulation, called with the time, node, honest core, event, effects and node's clocks of each step"""

    @property
    def config(self) -> dict[str, Any]:
        """The configuration passed to the system's nodes."""
        return self.sut.with_first_values(self.spec.options.get("config", {}))

    @property
    def checkers(self) -> tuple[str, ...]:
        """The names of the history checkers: the workload's that apply, and any in ``spec.checkers``."""
        own = ("assertions",) if self.spec.functions else ()
        return tuple(dict.fromkeys((*own, *applicable(self.sut, self.workload), *self.spec.checkers)))

    @property
    def system(self) -> System | None:
        """For the environments: the protocol that the nodes run, if they run one."""
        return self.sut.protocol

    @property
    def adapter(self) -> Adapter | None:
        """For the environments: the adapter of a third-party system."""
        return self.sut.adapter

    @property
    def roles(self) -> Roles:
        return self.sut.roles

    @property
    def served(self) -> tuple[str, ...]:
        """The nodes that receive client requests. Nodes that only run a supporting service are excluded."""
        if self.sut.groups:
            return tuple(node for group in self.sut.groups if group.serves for node in group.nodes)
        names = self.spec.node_names()
        return names[: len(names) - self.sut.helpers]

    @property
    def membership(self) -> Membership | None:
        return self.sut.membership

    @property
    def stated_recovery_s(self) -> float | None:
        """The recovery time that the system states for this run's configuration."""
        return self.sut.recovery_s(self.config) if self.sut.recovery_s else None

    def may_fail(self, n: int) -> int:
        """Return how many of ``n`` members may fail while the others serve; by default a minority."""
        stated = self.sut.may_fail(n)
        if self.sut.full_mesh(self.config):
            return stated
        # Nodes that relay for others: a second failure may disconnect the rest, or even the first.
        fragile = self.spec.spares or self.sut.cuts(self.spec.node_names(), self.config)
        return min(stated, 0 if fragile else 1)

    @property
    def places(self) -> dict[str, tuple[str, ...]]:
        """The names of the groups and nodes, each with its nodes."""
        return self.sut.places(self.spec.node_names())

    def needs(self, request: Mapping[str, Any]) -> tuple[str, ...] | None:
        """Return the groups and single nodes that a request needs; None if it needs all. Raises UserCodeError."""
        if self.sut.needs is None:
            return None
        try:
            given = self.sut.needs(request)
            names = None if given is None else (given,) if isinstance(given, str) else tuple(given)
        except Exception as e:
            raise UserCodeError(
                one_line(f"system {self.sut.name}: {blame('needs', e)}, for the request {request!r}")
            ) from e
        places = self.places
        for name in names or ():
            if not isinstance(name, str) or name not in places:
                hint = nearest(str(name), places)
                raise UserCodeError(f"system {self.sut.name}: needs: unknown group or node {name!r}{hint}")
        return names

    def may_use(self, interface: Interface) -> bool:
        """Return whether a fault of this run may act through an interface (nemeses/port.py)."""
        if interface is PointPort and TRACE_WRITES.of(self.spec) and self.sut.protocol is None:
            return True  # the interceptor writes that record
        if self.interfaces is not None:
            return interface in self.interfaces
        if self.families is None:
            return interface is not PointPort  # interception slows a node, so it must be planned
        return any(interface in family.uses for family in self.families.values())

    def may_have(self, family: str) -> bool:
        """Return whether this run's schedule can contain faults of the given family."""
        return self.families is None or family in self.families


def fair_damage(spec: RunSpec, system: System | None, damage: Damage) -> Damage:
    """Return ``damage`` without its effect on snapshots, unless the protocol claims to tolerate that.

    A node whose snapshot is corrupt starts from the previous one, and so forgets whatever only the later one held.
    """
    claims = {f"disk:{damage.how}", f"disk:{LOST_SNAPSHOTS}"}
    spared = system is not None and spec.system not in SYSTEMS and claims.isdisjoint(system.tolerates)
    return msgspec.structs.replace(damage, spares_snapshots=spared)


def role_options(roles: Roles) -> dict[str, str]:
    """Return checker options with the system's names for its leader role and its election epoch (such as "term")."""
    return {"leader": roles.leader or "", "epoch": roles.epoch}
