"""The adapter of a Compose file. Its services are groups of nodes, and a client file may send requests to some."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from typing import Any

from msgspec.structs import replace

from harness.errors import UsageError, as_usage_error, nearest
from harness.systems.compose.project import Project, replicas, tcp_ports
from harness.systems.port import Adapter, Client, Event, Place
from harness.systems.user_client import NoClient
from nodes.promises import Group

RECOVERY_S = 3.0
"""what a service is assumed to need for a restart; the lengths of faults follow from it"""


class _NoRequests(Adapter):
    """Stands in for the client file."""

    requests = frozenset()
    recovery_s = RECOVERY_S

    def port(self) -> int:
        return 0

    def client(self, place: Place) -> Client:
        del place
        return NoClient()


class ComposeAdapter(Adapter):
    """A project, with the adapter of its client file if it has one. The constructor raises UsageError."""

    restart_s = 0.0  # each service has its own restart policy

    def __init__(self, project: Project, client: Adapter | None) -> None:
        self.project = project
        self.has_client = client is not None
        self._client = client = client or _NoRequests()
        for key in ("one_shot", "stand_ins"):
            for name in set(getattr(project.settings, key)) - project.services.keys():
                raise UsageError(
                    f"options.compose.{key}: unknown service {name!r}{nearest(name, project.services)}"
                )
        self._services = {name: one for name, one in project.services.items() if name not in project.one_shot}
        if not self._services:
            raise UsageError(f"system: {project.files[0].name} has no service that keeps running")
        self.name = project.model["name"]
        with as_usage_error(ValueError, f"system: {project.files[0].name}: "):
            self.groups = self._groups()
        self._served = {node for group in self.groups if group.serves for node in group.nodes}
        self.requests, self.settings, self.recovery_s = client.requests, client.settings, client.recovery_s
        self.needs, self.promises, self.workloads = client.needs, client.promises, client.workloads
        self.version = client.version
        self.max_clusters = 1 if project.is_exclusive else client.max_clusters

    def _groups(self) -> list[Group]:
        """Make a group of each service. The client file's own groups say more about the services of their names.

        Without such groups, clients call the services that declare the client's port, or else all services.
        """
        services, declared = self._services, {group.name: group for group in self._client.groups}
        for name in declared.keys() - services.keys():
            client = self.project.settings.client
            raise UsageError(f"system: {client}: groups: {name!r} is not a service{nearest(name, services)}")
        serving = [name for name, one in services.items() if self.port() in tcp_ports(one)] or services
        groups = [
            replace(declared[name], size=replicas(one))
            if name in declared
            else Group(name, replicas(one), serves=name in serving and not declared)
            for name, one in services.items()
        ]
        stand_ins = self.project.settings.stand_ins
        return [replace(group, faults=False) if group.name in stand_ins else group for group in groups]

    def check(self, config: Mapping[str, Any]) -> None:
        if isinstance(config, Mapping) and (unknown := [key for key in config if key not in self.settings]):
            known = f" (the client file's settings are {', '.join(self.settings)})" if self.settings else ""
            raise ValueError(
                f"options.config: {unknown[0]!r} cannot reach the services of {self.project.files[0].name}{known}; "
                f"use ${{{unknown[0]}}} in that file, and set the variable in your environment "
                "or with --option 'compose={env_files: [FILE]}'"
            )
        super().check(config)

    def awaited_ports(self, group: Group) -> tuple[int, ...]:
        """Return the ports of which a service must listen on one in order to be ready."""
        if group.ports is not None:
            return tuple(group.ports[:1])
        return (self.port(),) if self.has_client and group.serves else tcp_ports(self._services[group.name])

    def port(self) -> int:
        return self._client.port()

    def reports_leader(self) -> bool:
        return self._client.reports_leader()

    def client(self, place: Place) -> Client:
        return self._client.client(replace(place, addresses=self._of_served(place.addresses)))

    async def probe(self, place: Place, client: Client) -> list[Event]:
        return await self._client.probe(place, client)

    def has_maintenance(self) -> bool:
        return self._client.has_maintenance()

    async def maintenance_operations(self, client: Client) -> Sequence[str]:
        return await self._client.maintenance_operations(client)

    async def maintain(self, client: Client, operation: str) -> None:
        await self._client.maintain(client, operation)

    async def setup(self, places: Mapping[str, Place]) -> None:
        await self._client.setup(self._of_served(places))

    async def repair(self, places: Mapping[str, Place]) -> Iterable[str]:
        return await self._client.repair(self._of_served(places))

    def formed(self, seen: Mapping[str, Mapping[str, dict[str, Any]]]) -> bool:
        return self._client.formed(seen)

    def _of_served(self, by_node: Mapping[str, Any]) -> dict[str, Any]:
        return {node: value for node, value in by_node.items() if node in self._served}
