"""The adapter interface: how to start a node of a third-party system, send it requests, and find the leader."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from contextvars import ContextVar
from http.client import HTTPException
from pathlib import Path
from subprocess import SubprocessError
from traceback import FrameSummary, extract_tb
from typing import Any, Protocol, Self

import msgspec

from harness.errors import UsageError, one_line
from nodes.description import Membership
from nodes.promises import Group, Needs, Promises

UNANSWERED = 0
"""The error code for a request that timed out, so that its outcome is unknown."""
UNSERVED = 1
"""The error code for a request that reached no server. A member that only ever gives this code is considered dead;
one that is running but cannot serve should give ``UNAVAILABLE``.
"""
UNAVAILABLE = 11
CRASH = 13
KEY_DOES_NOT_EXIST = 20
PRECONDITION_FAILED = 22
TXN_CONFLICT = 30
NOT_SUPPORTED = 10

STATEMENT = "; statement: "
"""in an error, precedes the SQL statement that failed"""

ASKING: ContextVar[str] = ContextVar("asking", default="")
"""the name of the client whose request is being served"""
HISTORIES = "histories"
"""the folder in a run's folder for histories that clients write themselves"""
FAILURES = (OSError, EOFError, TimeoutError, ValueError, HTTPException, SubprocessError)
"""Exceptions that indicate a failed server or connection, as opposed to a bug in the adapter."""


def blame(what: str, error: BaseException) -> str:
    """Describe an exception from user code, with its file and line. ``what`` names the function that raised it."""
    if isinstance(error, UnusableClientError | ClientBugError):
        return str(error)
    if isinstance(error, UnknownError) and error.__cause__ is not None:
        error = error.__cause__
    ours = str(Path(__file__).parent.parent)
    called: list[FrameSummary] = []
    for frame in extract_tb(error.__traceback__):
        called = [] if frame.filename.startswith(ours) else [*called, frame]
    theirs = [frame for frame in called if frame.filename == called[0].filename]
    where = f" ({Path(theirs[-1].filename).name}, line {theirs[-1].lineno})" if theirs else ""
    call, _, on = what.partition(" ")
    public = next(kind.__name__ for kind in type(error).__mro__ if not _is_our_private(kind))
    return f"its {call} raised {public}{on and f' {on}'}: {error}{where}"


def _is_our_private(kind: type) -> bool:
    return kind.__name__.startswith("_") and kind.__module__.startswith("harness.")


class RequestError(Exception):
    """A request that did not succeed."""

    statements: tuple[str, ...] = ()
    """the SQL that its transaction had sent, for reports"""
    responder: str = ""
    """the name or address of the node that sent the error, if the client was redirected to it"""

    def after(self, statements: Iterable[str]) -> Self:
        """Note the statements that were sent, and return this error."""
        self.statements = tuple(statements)
        return self


def sent_before(error: BaseException) -> dict[str, list[str]]:
    """Return the field ``statements`` for the reply that reports an error; nothing if it has none."""
    statements = error.statements if isinstance(error, RequestError) else ()
    return {"statements": list(statements)} if statements else {}


class RefusedError(RequestError):
    """A request that certainly had no effect. ``code`` is one of Maelstrom's definite error codes."""

    def __init__(self, code: int, text: str) -> None:
        super().__init__(text)
        self.code = code


class UnknownError(RequestError):
    """A request that may have had its effect, or may have it later."""


class UnusableClientError(Exception):
    """The client file cannot work as it is. The message is complete, and says what to change."""


class ClientBugError(Exception):
    """An embedded client raised an exception that is no known outcome. The message is its ``blame`` in the node."""


class NotReadyError(UnknownError):
    """A probe that failed, and showed only that the node is not ready."""


class Place(msgspec.Struct, frozen=True):
    """The location and settings of one cluster member.

    ``addresses`` maps every member's name to its IP address; the adapter chooses the ports. ``folder`` is the data
    directory, which survives restarts. ``config`` is the run's ``options.config``. ``contained`` is true if the
    member runs in a container; clients must then connect to the address that ``endpoint`` returns.
    """

    name: str
    addresses: Mapping[str, str]
    folder: Path
    config: Mapping[str, Any]
    contained: bool = False
    members: tuple[str, ...] = ()
    """The members of the cluster. The other nodes in ``addresses`` are spares. Empty: all of them are members."""
    joins: bool = False
    """Whether the cluster has just added this member, which must then join the others. Its folder may have data from
    an earlier time as a member."""
    workload: str = ""
    """the run's workload"""
    starts: int = 1
    """how often the member has been started, this time included"""
    helper: bool = False
    """True for an auxiliary node, such as a supervisor or proxy, which receives no client requests."""
    histories: Path | None = None
    """the folder for histories that clients write themselves, if the run has any"""
    endpoints: Mapping[str, Mapping[int, tuple[str, int]]] = {}
    """where clients reach members' ports, if not at their addresses: member -> port -> host and port"""
    group: str = ""
    """the name of the node's group, if the system has groups"""
    groups: Mapping[str, Sequence[str]] = {}
    """the system's groups and their nodes"""
    old_version: str = ""
    """the run's ``upgrade_from`` if this start is on the old version, and else empty"""

    def endpoint(self, port: int, member: str = "") -> tuple[str, int]:
        """Return the (host, port) that clients connect to in order to reach ``port`` on ``member`` (default: this
        member).
        """
        name = member or self.name
        return self.endpoints.get(name, {}).get(port) or (self.addresses[name], port)

    @property
    def address(self) -> str:
        return self.addresses[self.name]

    @property
    def first(self) -> bool:
        """Whether this member is listed first in ``addresses``. Adapters use this to pick an initial leader."""
        return self.name == next(iter(self.addresses))


class Event(msgspec.Struct, frozen=True):
    """A fact about a member that ``probe`` has observed. It becomes an event of the trace (docs/formats.md,
    "Trace").
    """

    kind: str
    data: dict[str, Any]


def role(*, leads: bool, term: int) -> Event:
    """Return a ``role`` event, from which faults and reports learn whether a member is the leader."""
    return Event("role", {"role": "leader" if leads else "follower", "term": term})


class Client(Protocol):
    """A client for one member. All workload threads share it, so it must support concurrent requests."""

    async def request(self, body: dict[str, Any]) -> dict[str, Any]:
        """Serve the body of a Maelstrom request and return the fields of its reply, without ``type``.

        Raises RefusedError if the request certainly had no effect. If it raises UnknownError or one of FAILURES, the
        outcome is unknown (ValueError: the reply cannot be parsed).
        """
        ...

    async def close(self) -> None: ...


class Adapter:
    """The base class of adapters, which tell the harness how to run and query a system under test.

    ``requests`` lists the supported Maelstrom request types, and ``programs`` the executables required on the PATH.
    ``settings`` maps each allowed key of ``options.config`` to its description, or to a list of values. The first of
    those is the default, and hunts try them all. ``image`` names the Docker image; if it is empty, one is built from
    ``files`` and the Debian ``packages``. Optional hooks do nothing by default.
    """

    name: str
    requests: frozenset[str]
    workloads: Collection[str] = ()
    """The built-in workloads that it supports, if ``requests`` would select too many. Empty: all that fit."""
    version: str = ""
    """The version of the system, for reports. If it is empty, they look for one in the nodes' logs."""
    programs: tuple[str, ...] = ()
    packages: tuple[str, ...] = ()
    image: str = ""
    probe_timeout_s: float = 1.0
    """How long ``probe`` may take."""
    recovery_s: float | None = None
    """The approximate failover time in seconds. If it is None, campaigns measure it."""
    may_fail: Callable[[int], int] | None = None
    """``(n)``: how many of n members may fail while the others must serve. None: the system does not say, so it has
    to serve only while all its members are healthy, unless the run has permanent faults."""
    faults: frozenset[str] = frozenset({"partition", "link", "kill", "pause", "clock", "power-loss", "disk"})
    tolerates: frozenset[str] = frozenset()
    """Opt-in faults, such as ``disk:lost``, that this system is expected to tolerate."""
    membership: Membership | None = None
    """The requests that add and remove members at run time, or None if the membership is fixed."""
    restart_s: float | None = None
    """after how many seconds a supervisor restarts a member that ended by itself; None: there is no supervisor"""
    helpers: int = 0
    """The number of auxiliary nodes at the end of the node list. They get faults but no client requests."""
    max_clusters: int | None = None
    """The most clusters of this system that may run at once; 1 if its nodes use a fixed path or port."""
    groups: Sequence[Group] = ()
    """Named groups of nodes, with their own commands and ports (docs/promises.md)."""
    needs: Needs | None = None
    """``(request)``: the groups or nodes that a request needs. None: every request needs all groups."""
    promises: Promises = Promises()
    settings: Mapping[str, str | Sequence[Any]] = {}

    def check(self, config: Mapping[str, Any]) -> None:
        """Raise ValueError with a one-line message if ``config`` is invalid."""
        if not isinstance(config, Mapping):
            raise ValueError(f"expected a mapping, got {config!r}")  # noqa: TRY004 (one kind of refusal)
        for key in config:
            if key not in self.settings:
                known = ", ".join(self.settings) or "none"
                raise ValueError(f"{self.name} has no setting {key!r}; available settings: {known}")

    def runs(self, *, inside: bool, image: str) -> None:
        """Raise ValueError if members cannot run in the chosen environment.

        ``inside`` is true for containers and false for processes. ``image`` is the image that the user chose, if
        any.
        """
        if inside and not (image or self.image or self.packages):
            raise ValueError(
                f"system: {self.name} does not specify an image or a list of packages; pass --image NAME"
            )

    def command(self, place: Place) -> list[str]:
        """Write what the member needs into its folder, and return its program and arguments. This is called before
        each start of the member.
        """
        raise NotImplementedError

    def environment(self) -> dict[str, str]:
        """Return additional, system-specific environment variables for the members."""
        return {}

    def files(self, config: Mapping[str, Any]) -> Mapping[str, Path]:
        """Return extra files and folders to copy into the system's Docker image, as path in the image -> local
        path.
        """
        del config
        return {}

    def client(self, place: Place) -> Client:
        """Create a client for the member at ``place``. This is called again after each restart."""
        raise NotImplementedError

    def port(self) -> int:
        """Return the port that clients dial. The member has started when a program listens there."""
        raise NotImplementedError

    def ports(self) -> tuple[int, ...]:
        """Return all ports that clients of a member dial."""
        return (self.port(),)

    def reports_leader(self) -> bool:
        """Return whether ``probe`` may report a leader."""
        return type(self).probe is not Adapter.probe

    async def clock(self, client: Client) -> int | None:
        """Return the member's wall clock in ns; None if it does not report it."""
        del client
        return None

    async def probe(self, place: Place, client: Client) -> list[Event]:
        """Return the member's present state, as events such as ``role(...)``. Called several times a second."""
        del place, client
        return []

    def has_maintenance(self) -> bool:
        """Return whether the system has operations for the fault ``maintenance``."""
        return type(self).maintenance_operations is not Adapter.maintenance_operations

    async def maintenance_operations(self, client: Client) -> Sequence[str]:
        """Return the names of the system's maintenance operations, such as a compaction or a checkpoint."""
        del client
        return ()

    async def maintain(self, client: Client, operation: str) -> None:
        """Run a maintenance operation on the client's member. If it fails, raise what a failed request would."""
        raise NotImplementedError

    async def setup(self, places: Mapping[str, Place]) -> None:
        """Initialise the cluster after all members are listening, e.g. join them together or create tables.

        The call is retried if it raises one of ``FAILURES``, so it must be idempotent.
        """
        del places

    async def repair(self, places: Mapping[str, Place]) -> Iterable[str]:
        """Perform the manual recovery steps after the last fault, and return the names of the members to restart.

        The call is retried while it raises one of ``FAILURES``.
        """
        del places
        return ()

    def formed(self, seen: Mapping[str, Mapping[str, dict[str, Any]]]) -> bool:
        """Return whether the cluster can take requests.

        ``seen`` has the last events that probes returned: member -> kind -> data.
        """
        del seen
        return True


def group_of(adapter: Adapter, node: str) -> Group | None:
    return next((group for group in adapter.groups if node in group.nodes), None)


def ports_of(adapter: Adapter, node: str) -> tuple[int, ...]:
    """Return a node's ports: its group's, or else the adapter's. It has started when it listens on the first."""
    group = group_of(adapter, node)
    if group is not None and group.ports is not None:
        return tuple(group.ports)
    if group is None and not adapter.port():
        return ()
    return tuple(dict.fromkeys((adapter.port(), *adapter.ports())))


def command_of(adapter: Adapter, place: Place) -> list[str]:
    """Return a node's command line: that of its group, or else the adapter's. Raises UsageError."""
    group = group_of(adapter, place.name)
    if group is None or group.command is None:
        return adapter.command(place)
    try:
        return [str(word) for word in (group.command(place) if callable(group.command) else group.command)]
    except Exception as e:
        raise UsageError(
            one_line(f"adapter {adapter.name}: group {group.name}: {blame('command', e)}")
        ) from e


def led(seen: Mapping[str, Mapping[str, dict[str, Any]]]) -> bool:
    """Return whether every member has reported its role and there is a leader.

    Adapters of leader-based systems can use this function to implement ``Adapter.formed``.
    """
    roles = [events.get("role", {}).get("role") for events in seen.values()]
    return roles.count("leader") == 1 and None not in roles
