"""Chooses the faults for the hunt of an application, whose groups are services with different jobs.

Runs are slow, so the order matters. Applications mostly fail where a service holds accepted work when it dies, and
where a client must get over the loss of a server. Such faults come first, on the services with the most connections.

The first pass kills each service. Each dependency has an outage of ``OUTAGE_S``, vanishes, and gets a new address.
The second pass has one partition of ``SILENCE_S``, gives each connection lost replies, partitions and the faults
``AT_START``, and restarts and pauses each service. Later runs mix the faults that took effect.
"""

from __future__ import annotations

from collections.abc import Container, Iterable, Sequence

from msgspec.structs import replace

from harness.hunting.search_space.space import SearchSpace, runnable
from harness.planning.upgrades import is_upgrade
from nemeses.aiming import kind_of
from nemeses.types import upgrade

OUTAGE_S = 35
"""the length of a long outage: it outlasts the many timeouts, leases and retry limits of up to 30 s"""
OUTAGE_RECOVERIES = 3
"""it also lasts this many recovery times"""
SILENCE_S = 200
"""the length of the longest partition: it outlasts three heartbeats of a minute"""

AT_START = ("start-order", "second-failure")
"""the fault types that take a server away from a client that is starting"""
ORDERED = "the service has no restart policy, and waits for the health of its dependency"

Connection = tuple[str, str]
"""a client and its server"""


class Topology:
    """The services of an application and their connections, each list with the most connected first."""

    def __init__(
        self, services: Iterable[str], connections: Iterable[Connection], ordered: Container[Connection]
    ) -> None:
        names = list(services)
        known = list(connections)
        inner = [(client, server) for client, server in known if client in names]
        self.entries = [server for client, server in known if client not in names]
        """the services that the drivers call"""
        degrees = {name: sum(name in pair for pair in inner) for name in names}
        # A caller sees the failure of a service that it calls, and can retry. Nobody sees that of a worker.
        self.services = sorted(names, key=lambda name: (-degrees[name], name in self.entries))
        self.connections = sorted(
            inner, key=lambda pair: (self.services.index(pair[1]), pair[0] in self.entries, -degrees[pair[0]])
        )
        self.races = ["/".join(pair) for pair in self.connections if pair not in ordered]
        """each ``client/server`` in which the client can start while the server is down"""
        self.dependencies = list(dict.fromkeys(server for _, server in self.connections))
        self.callers = [name for name in self.services if name not in self.dependencies]
        """the services on which no other depends"""


def _likeliest(topology: Topology, outage: str) -> list[str]:
    """Return the first pass: one fault of each type, a kill of each service, and the loss of each dependency."""
    callers = sorted(topology.callers or topology.services, key=lambda name: name in topology.entries)
    hub = topology.services[0]
    turns = [f"kill:{callers[0]}"]
    if topology.connections or topology.entries:
        turns.append("lose-reply:all")
    if not topology.connections:
        turns += [f"{kind}:{hub}" for kind in ("restart", "recreate:address", "second-failure", "pause")]
    for client, server in topology.connections[:1]:
        turns += [
            *_losses(server, outage),
            f"restart:{callers[0]}",
            f"restart:{server}",
            f"partition:{server}/{client}",
            *(f"{family}:{race}" for race in topology.races[:1] for family in AT_START),
            f"pause:{server}",
            f"link:{server}/{client}",
        ]
    turns += [name for server in topology.dependencies for name in _losses(server, outage)]
    return [*turns, *(f"kill:{name}" for name in topology.services), f"resource:slow-cpu:{hub}"]


def _losses(server: str, outage: str) -> list[str]:
    return [f"kill:{server}:{outage}", f"vanish:{server}", f"recreate:address:{server}"]


def _others(topology: Topology, outage: str) -> list[str]:
    """Return the faults that follow the first pass: each type on each service and connection."""
    served = [f"{server}/{client}" for client, server in topology.connections]
    return [
        *(f"partition:{pair}:{SILENCE_S}s" for pair in served[:1]),
        *(f"lose-reply:{pair}" for pair in served),
        *(f"partition:{pair}:{outage}" for pair in served),
        *(f"{family}:{race}" for family in AT_START for race in topology.races),
        *(f"restart:{name}" for name in topology.services),
        *(f"lose-reply:{name}/clients" for name in topology.entries),
        *(f"pause:{name}:{outage}" for name in topology.services if name not in topology.entries),
        *(f"pause:{name}" for name in topology.services),
        *(f"{family}:{pair}" for family in ("partition", "link") for pair in served),
    ]


def _variant(turn: str) -> str:
    """Return the variant under which a hunt's coverage counts a fault."""
    family, shape = kind_of(turn)
    return f"{family.name}:{shape.name if shape else 'between' if '/' in turn else 'one'}"


def _limited(nemesis: Sequence[str], usual: Sequence[str]) -> list[str]:
    """Return the faults that the user has named. A bare type stands for the usual faults of that type."""
    turns = []
    for name in nemesis:
        turns += [turn for turn in usual if turn.partition(":")[0] == name] or [name]
    return list(dict.fromkeys(turns))


def aimed(space: SearchSpace, connections: Iterable[Sequence[str]]) -> SearchSpace:
    """Return ``space`` with the faults for its services and these (client, server) pairs, the likeliest first."""
    base = space.base
    stand_ins = {group.name for group in space.system.groups if not group.faults}
    pairs = [(client, server) for client, server in connections if stand_ins.isdisjoint((client, server))]
    ordered = space.system.ordered_starts
    topology = Topology((name for name in base.groups if name not in stand_ins), pairs, ordered)
    outage = f"{max(OUTAGE_S, round(OUTAGE_RECOVERIES * (base.recovery_s or 0.0)))}s"
    first = [*([upgrade.NAME] if base.upgrade_from else []), *_likeliest(topology, outage)]
    turns = [
        turn for turn in dict.fromkeys([*first, *_others(topology, outage)]) if runnable(base, nemesis=[turn])
    ]
    turns = [turn for turn in turns if is_upgrade(turn) or not space.skips(_variant(turn))]
    # A run has faults of several types, and some services get no traffic. The hunt lists the faults without effect.
    options = {**base.options, "checker": {"any_fault": True, **base.options.get("checker", {})}}
    unfit = {
        f"{family}:{'/'.join(pair)}": ORDERED for family in AT_START for pair in pairs if pair in ordered
    }
    unfit |= {name: why for name, why in space.unfit.items() if space.skips(name)}
    space = replace(space, base=replace(base, options=options), connections=pairs, unfit=unfit)
    if space.nemesis:
        turns = _limited(space.nemesis, turns)
        first = [turn for turn in turns if turn in first or turn in space.nemesis]
        turns = list(dict.fromkeys([*first, *turns]))
    faults: dict[str, list[str]] = {}
    for variant in sorted({_variant(turn) for turn in turns if not is_upgrade(turn)}):
        faults.setdefault(variant.partition(":")[0], []).append(variant)
    if any(map(is_upgrade, turns)):
        faults[upgrade.NAME] = space.faults.get(upgrade.NAME, [])
    return replace(space, turns=turns, first_pass=len(set(first).intersection(turns)), faults=faults)
