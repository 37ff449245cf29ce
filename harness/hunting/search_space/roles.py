"""The roles at which a hunt on real clusters aims faults on one node: each group, the leader and a follower.

A fault on a random node mostly hits a replica, although only the nodes that acknowledge writes can lose one alone. So
those come first. Roles only order the search: a fault counts as tested wherever it took effect.
"""

from __future__ import annotations

from typing import NamedTuple

from msgspec.structs import replace

from harness.hunting.search_space.space import LIVE_NODES, SearchSpace
from harness.planning.random_streams import Stream
from nemeses import registry as nemeses
from nemeses.family import single
from nemeses.fault import Fault, Target


class Role(NamedTuple):
    """Nodes that do the same job. Without ``nodes``, ``name`` is a target that chooses one when the fault begins."""

    name: str
    nodes: tuple[str, ...] = ()

    def target(self, draws: Stream) -> Target:
        return (draws.choice(self.nodes),) if self.nodes else self.name

    def is_hit_by(self, fault: Fault) -> bool:
        if isinstance(fault.target, str):
            return not self.nodes and fault.target == self.name
        return len(fault.target) == 1 and fault.target[0] in self.nodes


LEADER, FOLLOWER, ANY = Role("leader"), Role("follower"), Role("one")


def node_count(space: SearchSpace) -> int:
    """Return the size of the clusters whose faults are planned one by one."""
    is_fixed = "nodes" in space.stated or space.base.groups
    return space.base.nodes if is_fixed else max(LIVE_NODES, space.system.nodes_min)


def has_elections(space: SearchSpace) -> bool:
    return space.system.has_leader and node_count(space) > 1 and not space.has_fixed_primary


def roles(space: SearchSpace) -> list[Role]:
    """Return the system's roles, first those whose nodes acknowledge writes."""
    groups = sorted(_groups(space), key=lambda group: set(space.writers).isdisjoint(group.nodes))
    groups = groups if len(groups) > 1 else []
    return [LEADER, FOLLOWER, *groups] if has_elections(space) else groups or [ANY]


def _groups(space: SearchSpace) -> list[Role]:
    """Return the declared groups, or else those that the helpers and the acknowledged writes show."""
    if space.base.groups:
        return [Role(group.name, group.nodes) for group in space.system.groups if group.faults]
    nodes = replace(space.base, nodes=node_count(space)).member_names()
    served = nodes[: len(nodes) - space.system.helpers]
    writers = () if has_elections(space) else tuple(node for node in served if node in space.writers)
    others = tuple(node for node in served if node not in writers)
    groups = (Role("writers", writers), Role("others", others), Role("helpers", nodes[len(served) :]))
    return [group for group in groups if group.nodes]


def roles_for(space: SearchSpace, variant: str) -> list[Role]:
    """Return the roles at which a variant can be aimed; none unless it is one fault that may hit any one node."""
    family, shape = nemeses.parse(variant)
    if shape is None or shape.series is not single or ANY.name not in dict(shape.targets):
        return []
    # Where the leader has a variant of its own, such as ``kill:leader``, ``kill:one`` is for the other roles.
    has_own = any(other.series is single and other.targets == ((LEADER.name, 1),) for other in family.shapes)
    spares_leader = has_own and LEADER.name not in dict(shape.targets)
    return [
        role
        for role in roles(space)
        if role != ANY and not (role == LEADER and spares_leader)
        if not role.nodes or space.system.exemptions.targets(role.nodes, family.name)
    ]


def aimed_name(variant: str, role: Role) -> str:
    """Return the name under which a hunt counts a variant at a role."""
    return f"{variant} at {role.name}"
