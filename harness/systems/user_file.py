"""Builds an adapter from a user's file that defines an ``image`` or ``command``, a ``port``, and a blocking
``Client``.

    image, port = "kvd", 9000

    class Client:
        def open(self, host, port): ...
        def invoke(self, op): ...
        def close(self): ...

harness/systems/user_client.py runs the ``Client``. The file may also define blocking hook functions, which are listed
in docs/client-reference.md.
"""

from __future__ import annotations

import asyncio
import inspect
from collections.abc import Callable, Iterable, Mapping, Sequence
from pathlib import Path
from typing import Any

from harness.errors import UsageError, one_line
from harness.systems import embedded, maintenance, mcp, other_python
from harness.systems.optional_names import HOOKS, hook_keywords, settings_of
from harness.systems.port import (
    FAILURES,
    Adapter,
    Client,
    Event,
    NotReadyError,
    Place,
    RefusedError,
    UnknownError,
    UnusableClientError,
    blame,
    group_of,
    ports_of,
    role,
)
from harness.systems.sql import adapter as sql
from harness.systems.sql.client import SqlClient
from harness.systems.user_client import ThreadedClient, run_in_thread
from harness.systems.wrong_port import PortCheck
from nodes.promises import Promises, check_groups
from splitbrain_loader import UserFile
lazy from workloads import registry

REQUESTS = ("read", "write", "cas")
READY_TIMEOUT_S = 1.0
EARLY_PROBES = (
    "it is also called before `setup` has finished and during faults, so return False, or list the error in "
    "`unknown_errors`"
)
CLIENT_METHODS = ("open", "invoke", "close")


class _NoClient:
    """The ``Client`` of a file that only starts the system, which drivers then use."""

    def invoke(self, *_: object) -> None:
        pass

    open = close = invoke


class ClientFileAdapter(Adapter):
    """An adapter built from a user's file that defines a ``Client``. Raises ValueError if a required definition is
    missing.
    """

    default_nodes: int | None = None
    """How many nodes a run has unless it says otherwise; None: the usual number."""
    embedded_file: Path | None = None
    """The client file, if its ``Client`` runs inside the node."""

    def __init__(self, path: Path, namespace: Mapping[str, Any]) -> None:
        self.name = path.stem
        self.probe_timeout_s = 2 * READY_TIMEOUT_S if "ready" in namespace else READY_TIMEOUT_S
        made = namespace.get("Client", _NoClient)
        _check_methods(made)
        hooks = {hook: namespace[hook] for hook in HOOKS if hook in namespace}
        self._make: Callable[[], Any] = made
        self._has_maintenance = made is not _NoClient and bool(namespace.get("maintenance"))
        self.clients_start_servers = isinstance(made, type) and issubclass(made, mcp.Agent)
        self._hooks: Mapping[str, Callable[..., Any]] = hooks
        self._hook_keywords = {hook: hook_keywords(hook, function) for hook, function in hooks.items()}
        self.groups, self.needs = namespace.get("groups", ()), namespace.get("needs")
        check_groups(self.groups)
        port = namespace.get("port")
        if port is None and self.groups and all(group.ports is not None for group in self.groups):
            ports = (group.ports[0] for group in self.groups if group.serves and group.ports)
            port = next(ports, 0 if made is _NoClient else None)
        elif port is None and made is _NoClient and not (hooks or self.groups):
            port = 0  # the file says only how nodes start
        if not isinstance(port, int):
            raise ValueError(  # noqa: TRY004  callers catch only ValueError
                f"port: expected the server's port number for client connections, got {port!r}"
            )
        self._port = port
        self._port_checks: dict[tuple[str, int], PortCheck] = {}
        self._command = namespace.get("command")
        if self._command is not None and not callable(self._command) and not isinstance(self._command, list):
            raise ValueError(
                "command: expected a list of arguments, or a function command(place) that returns one"
            )
        self.image = str(namespace.get("image", ""))
        self.version = namespace.get("version", "")
        self.workloads = tuple(namespace.get("workloads", ()))
        usual = _requests_of(self.workloads) or REQUESTS
        wanted: Iterable[str] = () if made is _NoClient else namespace.get("requests", usual)
        self.requests = frozenset(wanted)
        self.programs = tuple(namespace.get("programs", ()))
        self.packages = tuple(namespace.get("packages", ()))
        self._files = {str(to): path.parent / file for to, file in namespace.get("files", {}).items()}
        self.restart_s = namespace.get("restart_s")
        self.helpers = namespace.get("helpers", 0)
        self.max_clusters = most = namespace.get("max_clusters")
        if most is not None and (type(most) is not int or most < 1):
            raise ValueError(f"max_clusters: expected a positive integer, got {most!r}")
        unknown_errors = namespace.get("unknown_errors", ())
        self._unknown_errors = (
            tuple(unknown_errors) if isinstance(unknown_errors, list | tuple) else (unknown_errors,)
        )
        self.settings = self._own_settings = namespace.get("settings", {})
        self.promises = namespace.get("promises", Promises())
        self.membership = namespace.get("membership")
        self.tolerates = frozenset(namespace.get("tolerates", ()))
        self.recovery_s = namespace.get("recovery_s", self.recovery_s)
        self.may_fail = namespace.get("may_fail", type(self).may_fail)
        self.default_nodes = namespace.get("nodes", self.default_nodes)
        if "nodes" in namespace and self.groups:
            raise ValueError("nodes: the `groups` determine the number of nodes, so leave it out")
        if self.needs is not None and not self.groups:
            raise ValueError("needs: it has no effect without `groups`")

    def embed(self, file: Path) -> None:
        """Note that the file's ``Client`` runs inside the node, whose Python a run may therefore name."""
        self.embedded_file = file
        self.settings = {other_python.SETTING: other_python.DESCRIPTION, **self._own_settings}

    def _other_python(self, config: Mapping[str, Any]) -> str | None:
        return other_python.named_in(config, self._own_settings) if self.embedded_file else None

    def check(self, config: Mapping[str, Any]) -> None:
        super().check(config)
        self._other_python(config)

    def runs(self, *, inside: bool, image: str) -> None:
        is_missing = self._command is None and not (self.groups and all(g.command for g in self.groups))
        if not inside and is_missing:
            raise ValueError(
                f"system: {self.name} has no `command`; define one, or use --env docker with an image"
            )
        if inside and not (image or self.image):
            if not (self.packages or self._files):
                raise ValueError(
                    f"system: {self.name} needs an image, but does not define `image`, `packages` or "
                    "`files`; pass --image NAME"
                )
            if is_missing:
                raise ValueError(
                    f"system: {self.name} has no `command`, which is required when the image is built from "
                    "`packages` and `files`"
                )

    def command(self, place: Place) -> list[str]:
        if self._command is None:
            return []
        try:
            given = self._command(place) if callable(self._command) else self._command
            if given is not None and not isinstance(given, str):
                return [str(word) for word in given]
        except Exception as e:
            raise UsageError(one_line(f"adapter {self.name}: {blame('command', e)}")) from e
        if given == "":
            return []
        expected = "expected a list of the program and its arguments"
        raise UsageError(one_line(f"adapter {self.name}: {expected} from `command`, got {given!r}"))

    def files(self, config: Mapping[str, Any]) -> Mapping[str, Path]:
        del config
        return self._files

    def reports_leader(self) -> bool:
        return "leads" in self._hooks

    async def clock(self, client: Client) -> int | None:
        """Return the member's wall clock in ns, using the user's ``clock`` hook, which returns Unix time in
        seconds.
        """
        if "clock" not in self._hooks:
            return None
        assert isinstance(client, ThreadedClient)
        seconds = await self._run_hook("clock", *client.endpoint)
        return int(float(seconds) * 10**9)

    def has_maintenance(self) -> bool:
        return self._has_maintenance

    async def maintenance_operations(self, client: Client) -> Sequence[str]:
        return tuple((await client.request({"type": maintenance.LIST}))["operations"])

    async def maintain(self, client: Client, operation: str) -> None:
        await client.request({"type": maintenance.RUN, "operation": operation})

    def port(self) -> int:
        return self._port

    def client(self, place: Place) -> Client:
        values: dict[str, Any] = {"config": place.config} if self.settings else {}
        values["workload"] = place.workload
        values["members"] = self._endpoints(dict.fromkeys(place.addresses, place))
        if self.membership is not None:
            values["addresses"] = dict(place.addresses)
        if place.histories is not None:
            values["histories"] = place.histories
        endpoint = values["members"].get(place.name, (place.address, 0))
        check = self._port_check(place.name, values["members"])
        return ThreadedClient(self._make, endpoint, values, self._unknown_errors, check)

    def _port_check(self, node: str, endpoints: Mapping[str, tuple[str, int]]) -> PortCheck | None:
        """Return the check for a node whose port is forwarded. It outlasts restarts, as the endpoint does."""
        if node not in endpoints or endpoints[node][1] == (port := ports_of(self, node)[0]):
            return None
        check = PortCheck(endpoints[node], port, endpoints.values())
        return self._port_checks.setdefault(endpoints[node], check)

    async def _call(self, hook: str, places: Mapping[str, Place], *arguments: Any) -> Any:
        """Call a hook of the client file with ``arguments`` and the optional keyword arguments that it declares."""
        place = next(iter(places.values()))
        folders = {name: one.folder for name, one in places.items()}
        values = {
            name: folders if name == "folders" else getattr(place, name) for name in self._hook_keywords[hook]
        }
        return await self._run_hook(hook, *arguments, **values)

    async def _run_hook(self, hook: str, *arguments: Any, **keywords: Any) -> Any:
        """Run a function of the client file in a thread. Its ``unknown_errors`` become UnknownError."""
        try:
            return await run_in_thread(lambda: self._hooks[hook](*arguments, **keywords))
        except self._unknown_errors as e:
            raise UnknownError(f"{type(e).__name__}: {e}") from e

    async def setup(self, places: Mapping[str, Place]) -> None:
        if "setup" in self._hooks:
            await self._call("setup", places, self._endpoints(places))

    async def repair(self, places: Mapping[str, Place]) -> Iterable[str]:
        if "repair" not in self._hooks:
            return ()
        again = await self._call("repair", places, self._endpoints(places))
        return (again,) if isinstance(again, str) else tuple(again or ())

    def _endpoints(self, places: Mapping[str, Place]) -> dict[str, tuple[str, int]]:
        """Return the host and first port of each node that has a port."""
        return {
            name: place.endpoint(ports[0], name)
            for name, place in places.items()
            if (ports := ports_of(self, name))
        }

    async def probe(self, place: Place, client: Client) -> list[Event]:
        """Return the member's readiness and role as events, using the user's optional ``ready`` and ``leads`` hooks.

        For a leader, ``leads`` returns either True or the term number.
        """
        del client
        if place.helper or not ports_of(self, place.name):
            return [Event("ready", {"ready": True})]
        endpoint, events, is_ready = place.endpoint(ports_of(self, place.name)[0]), [], True
        try:
            if "ready" in self._hooks and not getattr(group_of(self, place.name), "ready", None):
                is_ready = False
                asking = asyncio.ensure_future(self._call("ready", {place.name: place}, *endpoint))
                try:
                    await asyncio.wait([asking], timeout=READY_TIMEOUT_S)
                finally:
                    is_slow = asking.cancel()
                # A slow hook says nothing about readiness, and must not hide the node's role.
                is_ready = is_slow or bool(asking.result())
                events += [] if is_slow else [Event("ready", {"ready": is_ready})]
            if "leads" in self._hooks:
                leads = await self._call("leads", {place.name: place}, *endpoint)
                term = 0 if isinstance(leads, bool) else int(leads or 0)  # a boolean result gives no term
                events.append(role(leads=leads is not False and leads is not None, term=term))
        except (UnknownError, *FAILURES) as e:
            if is_ready:
                raise
            raise NotReadyError(str(e)) from e
        except RefusedError:
            raise
        except Exception as e:
            hook = "leads" if events or is_ready else "ready"
            raise UnusableClientError(f"{blame(hook, e)}; {EARLY_PROBES}") from e
        return events

    def formed(self, seen: Mapping[str, Mapping[str, dict[str, Any]]]) -> bool:
        return "ready" not in self._hooks or all(
            events.get("ready", {}).get("ready") for events in seen.values()
        )


class SqlAdapter(ClientFileAdapter):
    """The adapter of a file whose ``Client`` is a ``SqlClient``.

    Most SQL servers do not replicate, so a run has one node unless the file describes a cluster.
    """

    def __init__(self, path: Path, namespace: Mapping[str, Any]) -> None:
        is_cluster = any(namespace.get(name) for name in ("leads", "may_fail", "membership"))
        self.default_nodes = None if is_cluster else 1
        super().__init__(path, namespace)

    async def setup(self, places: Mapping[str, Place]) -> None:
        await super().setup(places)
        serving = {name: place for name, place in places.items() if _serves(self, place)}
        await sql.create_tables(serving, self.client)


def _serves(adapter: Adapter, place: Place) -> bool:
    group = group_of(adapter, place.name)
    return not place.helper and (group is None or group.serves)


def _of_client(file: UserFile) -> ClientFileAdapter:
    """Return the adapter of a file with a ``Client``, whose base classes may supply some of the settings."""
    namespace = settings_of(file)
    bases = getattr(namespace["Client"], "__mro__", ())
    if SqlClient in bases:
        namespace = sql.client_file(namespace)
    _check_methods(namespace["Client"])
    namespace |= {
        "Client": maintenance.client_of(namespace),
        "maintenance": maintenance.has_operations(namespace),
    }
    if embedded.Embedded in bases:
        namespace = embedded.client_file(file.path, namespace)
    elif "open_once" in namespace:
        raise ValueError("open_once: expected a class Client that inherits from Embedded")
    adapter = (SqlAdapter if SqlClient in bases else ClientFileAdapter)(file.path, namespace)
    if embedded.Embedded in bases:
        adapter.default_nodes = namespace.get("nodes", 1)
        adapter.embed(file.path)
    return adapter


def _check_methods(client: Any) -> None:
    """Raise ValueError unless a ``Client`` class has the blocking methods that it needs."""
    missing = [part for part in CLIENT_METHODS if not callable(getattr(client, part, None))]
    if missing:
        raise ValueError(
            f"class Client is missing {', '.join(missing)}; it must define {', '.join(CLIENT_METHODS)}"
        )
    if any(inspect.iscoroutinefunction(getattr(client, part)) for part in CLIENT_METHODS):
        raise ValueError("class Client is asynchronous; use blocking methods, or define a full ADAPTER")


def _requests_of(names: Iterable[str]) -> list[str]:
    """Return the requests that these workloads send. Raises ValueError for an unknown name."""
    try:
        return [request for name in names for request in registry.get(name).requests]
    except ValueError as e:
        raise ValueError(f"workloads: {e}") from e


def adapter_of(file: UserFile) -> Adapter | None:
    """Return the adapter that a user's file defines. Raises ValueError if it is invalid.

    The file may define an ``ADAPTER``, a ``Client`` class or an MCP ``server``, or only say how nodes start.
    Otherwise the result is None.
    """
    if "ADAPTER" in file.settings:
        found = file.settings["ADAPTER"]
        return found if isinstance(found, Adapter) else None
    if "Client" in file.settings:
        return _of_client(file)
    if file.settings.get("maintenance"):
        raise ValueError("maintenance: the operations need a class `Client`")
    if "server" in file.settings:
        return ClientFileAdapter(file.path, mcp.client_file(settings_of(file)))
    if not file.settings.keys().isdisjoint(("command", "image", "groups")):
        return ClientFileAdapter(file.path, settings_of(file))
    return None
