"""Defines ``SystemUnderTest``, the one description of a protocol, an adapter, a client file or a program.

Only planning and the environments know which of these a run has. The rest of the harness reads this description.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from pathlib import Path
from types import NoneType
from typing import Any

from msgspec.structs import replace

from harness.planning.claims import check_claims
from harness.systems.compose.adapter import ComposeAdapter
from harness.systems.port import Adapter
from harness.systems.user_file import ClientFileAdapter, SqlAdapter
from nemeses.crash_points import HOLDS, SWEEPS
from nemeses.exemptions import Exemptions
from nemeses.types import lose_reply, maintenance
from nodes.description import Claims, Roles, System, minority
from nodes.promises import Group, stand_ins
from workloads import drivers, registry

SILENT_S = 1e6
"""the ``startup`` deadline of nodes that write no trace of their startup: none. ``progress`` covers them instead"""
LIVENESS = ("catch-up", "progress")
"""the checkers that read the trace of every system, whatever its description and the workload list"""


class SystemUnderTest(Claims, frozen=True, kw_only=True):
    """A system of any kind: its claims, with ``monitors`` and ``tolerates`` completed, and its capabilities.

    The defaults of the capabilities describe a system of which nothing is known.
    """

    name: str
    requests: frozenset[str] = frozenset()
    """the types of the client requests that it supports; empty if it lists none"""
    protocol: System | None = None
    """for the environments: the state machine that its nodes run, as its author described it"""
    adapter: Adapter | None = None
    """for the environments: how to start and call its nodes"""

    stated: frozenset[str] = frozenset()
    """what the harness need not find out or assume, because the system says it:

    - ``requests``: it serves every workload whose requests it lists.
    - ``may_fail``: how many nodes may fail.
    - ``settle_s``: how long its nodes take to agree. Otherwise the harness polls them until they do.
    - ``recovery_s``: its recovery time, or that it has none. Otherwise campaigns measure it.
    - ``restart``: that ``recovery_s`` also covers the restart of a node. Otherwise hunts measure that.
    """
    workloads: tuple[str, ...] = ()
    """the only registered workloads that it supports; empty if it does not name them"""
    version: str = ""
    """the version that it declares, if any"""
    embedded_file: Path | None = None
    """the client file, if the system is a library that runs inside the node"""
    helpers: int = 0
    """the number of auxiliary nodes at the end of the node list, which receive no requests"""
    max_clusters: int | None = None
    """the most clusters that may run at once"""
    is_probed: bool = False
    """whether the harness asks the nodes for their roles, and sends clients to the leader if followers reject them"""
    forwards: bool = False
    """whether nodes pass requests on to the leader, which decides on the response"""
    is_supervised: bool = False
    """whether its nodes are expected to exit by themselves, and are then started again"""
    has_client: bool = False
    """whether code of its own sends the requests and reads the responses, so that a mistake in it may fail a run"""
    has_leads_hook: bool = False
    """whether a function of the user's says which node leads"""
    has_maintenance: bool = False
    """whether it declares operations for the fault ``maintenance``"""
    has_own_files: bool = False
    """whether its nodes store data in files of their own, on which disk errors and crash points can act"""
    may_keep_no_files: bool = False
    """whether only a trial shows if its nodes store anything"""
    has_services: bool = False
    """whether its file defines the nodes, as services that restart by themselves and may differ between versions"""
    chosen_workloads: tuple[str, ...] = ()
    """the workloads that the user has listed, each of which should meet every fault"""
    extra_faults: frozenset[str] = frozenset()
    """the fault types and variants that its hunts inject besides those of every system"""
    unusual_faults: frozenset[str] = frozenset()
    """those that its hunts inject only if the user names them"""
    has_wal: bool = False
    """whether the nodes store their records in Splitbrain's write-ahead log, and so recover from any crash"""
    skipped_monitors: tuple[str, ...] = ()
    """the monitors that its promises leave out"""
    has_leader: bool = False
    """whether the harness learns which node leads, so that faults can aim at it"""
    can_simulate: bool = False
    """whether it runs in the simulator"""
    is_application: bool = False
    """whether its groups are services with different jobs, which are disturbed one at a time"""
    ordered_starts: frozenset[tuple[str, str]] = frozenset()
    """the (client, server) pairs of groups in which the client is only ever started while the server is healthy"""
    clients_start_servers: bool = False
    """whether each client starts a server of its own, and gets no service until that has started"""
    exemptions: Exemptions = Exemptions()
    """the nodes that get no faults, or not all"""
    run_defaults: Mapping[str, Any] = {}
    """fields of a run that suit it better than the usual defaults"""
    setting_values: Mapping[str, tuple[Any, ...]] = {}
    """the values that a third-party system lists for some of its settings. Hunts try them all"""

    def with_first_values(self, config: dict[str, Any]) -> dict[str, Any]:
        """Return a run's ``config`` with the first listed value of each setting that it omits."""
        if not (self.setting_values and isinstance(config, dict)):  # The system rejects any other form.
            return config
        return {name: values[0] for name, values in self.setting_values.items()} | config

    @property
    def as_protocol(self) -> System:
        """The protocol, for code that runs only if the system ``can_simulate``."""
        assert self.protocol is not None, f"{self.name} has no state machine"
        return self.protocol

    def places(self, nodes: Sequence[str]) -> dict[str, tuple[str, ...]]:
        """Return the names that faults and ``needs`` may use, each with its nodes: the groups, then the ``nodes``."""
        return {group.name: group.nodes for group in self.groups} | {node: (node,) for node in nodes}


def description_of(source: System | Adapter) -> SystemUnderTest:
    """Validate what a system says about itself, and describe it. Raises ValueError."""
    check_claims(source)
    match source:
        case System():
            return of_protocol(source)
        case ComposeAdapter():
            return of_compose(source)
        case ClientFileAdapter():
            return of_client_file(source)
    return of_adapter(source)


def of_protocol(system: System) -> SystemUnderTest:
    """Describe a protocol. ``startup`` watches each one for exceptions, and ``takeover`` those with a leader."""
    is_led = system.roles.leader is not None
    implied = {"request:retry": system.sessions, "request:hand-over": system.hand_over}
    monitors = (
        *system.monitors,
        "startup",
        *(["takeover"] if is_led else []),
        *LIVENESS,
    )
    completed = {
        **_of_groups(system.groups, system.may_fail),
        "monitors": tuple(dict.fromkeys(monitors)),
        "requests": frozenset(system.requests),
        "tolerates": frozenset(system.tolerates) | {name for name, has in implied.items() if has},
    }
    return SystemUnderTest(
        **{name: getattr(system, name) for name in Claims.__struct_fields__} | completed,
        name=system.name,
        protocol=system,
        stated=frozenset({"requests", "may_fail", "settle_s", "recovery_s"}),
        forwards=is_led,
        has_leader=is_led,
        has_wal=True,
        can_simulate=True,
    )


def of_adapter(adapter: Adapter) -> SystemUnderTest:
    """Describe a third-party system by its adapter."""
    recovery_s, may_fail, groups = adapter.recovery_s, adapter.may_fail, adapter.groups
    stated = {"may_fail": groups or may_fail, "recovery_s": recovery_s, "restart": recovery_s}
    unusual = {"disk:read-only", *{"resource"}.difference(adapter.faults)}
    if "power-loss" not in adapter.faults:  # it acknowledges writes before they are synced
        unusual.add("disk:failed-sync")
    return _of_programs(
        adapter.name,
        adapter=adapter,
        requests=frozenset(adapter.requests),
        workloads=_workload_names(adapter.workloads),
        version=adapter.version,
        tolerates=frozenset(adapter.tolerates),
        membership=adapter.membership,
        **_of_groups(groups, minority if may_fail is None else may_fail),
        needs=adapter.needs,
        promises=adapter.promises,
        has_leader=adapter.reports_leader(),
        recovery_s=recovery_s,
        stated=frozenset(name for name, value in stated.items() if value is not None),
        helpers=adapter.helpers,
        max_clusters=adapter.max_clusters,
        is_probed=True,
        is_supervised=adapter.restart_s is not None,
        has_client=True,
        has_maintenance=adapter.has_maintenance(),
        has_own_files=True,
        extra_faults=frozenset({lose_reply.NAME, maintenance.NAME, "restart", *SWEEPS, *HOLDS}),
        unusual_faults=frozenset(unusual),
        setting_values=_listed_values(adapter.settings),
    )


def _listed_values(settings: Mapping[str, Any]) -> dict[str, tuple[Any, ...]]:
    """Return the settings that have a list in place of a description. Raises ValueError."""
    listed = {
        name: values for name, values in settings.items() if isinstance(values, list | tuple | set | range)
    }
    for name, values in listed.items():
        if not (isinstance(values, list | tuple) and values and all(map(_is_plain, values))):
            raise ValueError(
                f"settings: {name}: expected a list of texts, numbers or booleans, got {values!r}"
            )
    return {name: tuple(values) for name, values in listed.items()}


def _is_plain(value: object) -> bool:
    """Return whether a value survives JSON, which has no infinity."""
    return math.isfinite(value) if type(value) is float else type(value) in (str, int, bool, NoneType)


def of_client_file(adapter: ClientFileAdapter) -> SystemUnderTest:
    """Describe a third-party system by a user's file."""
    sut = of_adapter(adapter)
    sut = replace(
        sut,
        embedded_file=adapter.embedded_file,
        has_leads_hook=sut.has_leader,
        clients_start_servers=adapter.clients_start_servers,
        run_defaults={"nodes": adapter.default_nodes} if adapter.default_nodes and not sut.groups else {},
    )
    if isinstance(
        adapter, SqlAdapter
    ):  # Our own client needs no trials, whose workloads would share its rows.
        return replace(sut, stated=sut.stated | {"requests"})
    return replace(sut, chosen_workloads=sut.workloads)


def of_program(name: str) -> SystemUnderTest:
    """Describe a program that speaks Maelstrom's protocol, and says nothing about itself."""
    return _of_programs(name, may_keep_no_files=True, unusual_faults=frozenset({"disk"}))


def _of_programs(name: str, **known: Any) -> SystemUnderTest:
    """Describe a system whose nodes write no trace of their startup. ``known`` are further fields."""
    return SystemUnderTest(
        name=name,
        monitors=("startup", "takeover", *LIVENESS),
        half_connected=False,
        checker_options=lambda _n, _config: {"startup_s": SILENT_S},
        **known,
    )


def of_absent_protocol(name: str, roles: Roles) -> SystemUnderTest:
    """Describe the protocol of a stored run by the roles that the run recorded, without running the user's file."""
    return _of_programs(name, roles=roles, forwards=roles.leader is not None, has_wal=True)


def of_compose(adapter: ComposeAdapter) -> SystemUnderTest:
    """Describe a Compose file. With a client file it is a database like any other, and else an application."""
    sut = replace(of_adapter(adapter), has_services=True)
    if adapter.has_client:
        return replace(sut, monitors=(*sut.monitors, "health"), run_defaults={"env": "docker"})
    return replace(
        sut,
        monitors=("health", "startup"),
        checker_options=lambda _n, _config: {"startup_s": SILENT_S, "exceptions_only": True},
        defaults={"workload": drivers.NAME},
        run_defaults={"env": "docker", "workload": drivers.NAME, "interval": adapter.recovery_s},
        is_application=True,
        ordered_starts=frozenset(_ordered_starts(adapter)),
    )


def _ordered_starts(adapter: ComposeAdapter) -> Iterator[tuple[str, str]]:
    """Yield each service that waits for the health of another, unless a restart policy starts it without waiting."""
    for name, service in adapter.project.services.items():
        if service.get("restart", "no") == "no" and not service.get("deploy", {}).get("restart_policy"):
            needed = service.get("depends_on", {})
            yield from (
                (name, other) for other in needed if needed[other].get("condition") == "service_healthy"
            )


def _of_groups(groups: Sequence[Group], may_fail: Callable[[int], int]) -> dict[str, Any]:
    """Return the fields that follow from the groups."""
    if not groups:
        return {"may_fail": may_fail}
    return {
        "groups": tuple(groups),
        "may_fail": lambda _n: sum(group.may_fail for group in groups),
        "exemptions": Exemptions(stand_ins(groups)),
    }


def _workload_names(names: Collection[str]) -> tuple[str, ...]:
    """Return these workloads without aliases, in the order of the registry. Raises ValueError for an unknown one."""
    named = [registry.get(name).name for name in names]
    return tuple(name for name in registry.names() if name in named) if named else ()
