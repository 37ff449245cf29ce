"""What a system of any kind says about itself: its groups of nodes and its promises (docs/promises.md)."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Mapping, Sequence
from functools import lru_cache
from typing import Annotated, Any

import msgspec

NAME = re.compile(r"[A-Za-z0-9][A-Za-z0-9_.-]*")
RESERVED = re.compile(r"c[0-9]+|nemesis")
"""the names of clients, and of the process that records faults"""

Needs = Callable[[Mapping[str, Any]], Iterable[str] | str | None]
"""``(request)``: the groups and single nodes that the request needs, besides the node that receives it; None: all
groups
"""


class Group(msgspec.Struct, frozen=True):
    """Nodes that do the same job. Raises ValueError for an invalid field.

    A group of one node gives its name to the node. Otherwise the nodes are numbered: ``shard0``, ``shard1``.
    ``command``, ``ports`` and ``ready`` are for programs; a protocol's ``build`` receives the node's name.
    """

    name: str
    size: int = 1
    serves: bool = True
    """whether clients send their requests to its nodes"""
    may_fail: int = 0
    """how many of its nodes may fail while the group still does its job"""
    command: Sequence[Any] | Callable[[Any], Sequence[Any]] | None = None
    """its nodes' command line, or a function of a node's ``Place`` that returns one; None: the system's own"""
    ports: Sequence[int] | None = None
    """the ports of its nodes. A node has started when it listens on the first, or at once if it has none. None: the
    system's own
    """
    ready: Callable[[str, int], bool] | None = None
    """``(host, port)``: whether a node is ready; it blocks, and replaces the system's own hook"""
    faults: bool = True
    """False makes it a stand-in, such as a fake bank: no fault acts on its nodes or on their links"""

    def __post_init__(self) -> None:
        ports = self.ports or ()
        is_name = isinstance(self.name, str) and NAME.fullmatch(self.name)
        is_command = isinstance(self.command, list | tuple | None) or callable(self.command)
        are_ports = isinstance(ports, list | tuple) and all(type(p) is int and 0 < p < 1 << 16 for p in ports)
        rules = (
            ("name", is_name, "letters, digits, `-`, `_` and `.`"),
            ("size", type(self.size) is int and 0 < self.size <= 10_000, "a number from 1 to 10,000"),
            ("serves", isinstance(self.serves, bool), "True or False"),
            ("faults", isinstance(self.faults, bool), "True or False"),
            ("may_fail", self.faults or not self.may_fail, "0 for a group without faults"),
            ("may_fail", type(self.may_fail) is int and self.may_fail >= 0, "a number of nodes"),
            ("command", is_command, "a list or a function"),
            ("ports", are_ports, "a list of port numbers"),
            ("ready", self.ready is None or callable(self.ready), "a function ready(host, port)"),
        )
        for field, holds, expected in rules:
            if not holds:
                raise ValueError(
                    f"Group({self.name!r}): {field}: expected {expected}, got {getattr(self, field)!r}"
                )
        if self.may_fail > self.size:
            raise ValueError(
                f"Group({self.name!r}): may_fail: expected at most {self.size}, got {self.may_fail}"
            )
        if self.ports is not None and not ports and (self.serves or self.ready):
            needy = "`ready` needs one" if self.ready else "set serves=False"
            raise ValueError(f"Group({self.name!r}) has no port for clients; {needy}")

    @property
    def nodes(self) -> tuple[str, ...]:
        """The names of its nodes."""
        return (self.name,) if self.size == 1 else numbered(self.name, self.size)


@lru_cache
def numbered(name: str, count: int) -> tuple[str, ...]:
    """Return names such as ``n0`` and ``n1``."""
    stem = f"{name}-" if name[-1].isdigit() else name
    return tuple(f"{stem}{i}" for i in range(count))


def stand_ins(groups: Iterable[Group]) -> frozenset[str]:
    """Return the nodes that get no faults."""
    return frozenset(node for group in groups if not group.faults for node in group.nodes)


def check_groups(groups: object) -> None:
    """Raise ValueError unless ``groups`` are groups with distinct names, of which at least one serves clients."""
    if not isinstance(groups, list | tuple) or not all(isinstance(group, Group) for group in groups):
        raise ValueError(f"groups: expected a list of splitbrain.Group, got {groups!r}")
    seen: set[str] = set()
    for group in groups:
        for name in dict.fromkeys((group.name, *group.nodes)):
            if name in seen:
                raise ValueError(f"groups: the name {name!r} is used twice")
            if RESERVED.fullmatch(name):
                raise ValueError(
                    f"groups: the name {name!r} is reserved for the history's clients and faults"
                )
            seen.add(name)
    if groups and not any(group.serves for group in groups):
        raise ValueError("groups: expected at least one group that serves clients")
    if groups and not any(group.faults for group in groups):
        raise ValueError("groups: expected at least one group that is not a stand-in")


class Promises(msgspec.Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """What a system guarantees to its clients. For each field that is None, Splitbrain makes an assumption."""

    consistency: str | None = None
    """``linearizable``, ``sequential``, ``eventual`` or an isolation level; None: what the workload usually checks"""
    isolation: str | None = None
    """the isolation level of transactions, if ``consistency`` describes only operations on one key"""
    unacknowledged_converge: bool | None = None
    """whether all replicas end up agreeing on a write whose outcome is unknown; None: they do"""
    skip: Sequence[str] = ()
    """the checkers that do not apply"""
    fresh_reads: bool | None = None
    """whether every read of a set or counter is up to date; None: if ``consistency`` is ``linearizable``, or in a
    hunt that holds the system's registers to linearizability
    """
    unclaimed: Sequence[str] | None = None
    """the checkers whose workloads run only if they are named, and then with these checkers. Listing ``progress`` or
    a monitor that Splitbrain adds turns it off; those in ``monitors`` stay. A ``System`` moves the list to its
    ``unpromised``
    """
    skip_faults: Sequence[str] = []
    """the faults about which it promises nothing, such as ``power-loss``. Hunts leave them out. A
    name with nodes or a duration, such as ``kill:db``, is left out of every run
    """
    recovers_from_disk_errors: bool | None = None
    """whether a node that keeps running after a disk error serves again without a restart; None: only a protocol's"""
    followers_reject: bool | None = None
    """whether a node may keep rejecting requests that another serves; None: only while another is known to lead"""
    drift_ppm: Annotated[int, msgspec.Meta(ge=0, lt=1_000_000)] | None = None
    """by how many parts per million each monotonic clock may run too fast or too slow. None: a protocol's own
    ``drift_ppm``; a third-party system's monotonic clocks then drift only in a written schedule
    """
    panics_by_design: bool = False
    """whether a node, a thread or a child may panic, abort or exit at any time. A segmentation fault still fails"""
