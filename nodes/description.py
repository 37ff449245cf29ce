"""Defines ``System``, the metadata through which the harness runs any protocol without knowing its details.

Each protocol defines a ``SYSTEM`` in ``nodes/<protocol>/system.py``; nodes/systems.py is the registry.
"""

from __future__ import annotations

import re
from abc import ABC, abstractmethod
from collections.abc import Awaitable, Callable, Iterable, Mapping, Sequence
from pathlib import Path
from typing import Any, Protocol, TypeVar

import msgspec

from nodes.declarations import Declaration
from nodes.kernel import Core
from nodes.liar import Way
from nodes.promises import Group, Needs, Promises
from nodes.wal import Wal

Build = Callable[[str, tuple[str, ...], str | None, dict[str, Any]], Core]
"""``(node_id, node_ids, bug, config)``: makes one member's core. Raises ValueError on a bad config or unknown bug"""

Ask = Callable[[dict[str, Any]], Awaitable[dict[str, Any]]]
"""sends a request to a member and returns the reply; errors are raised"""
Translate = Callable[[Ask, Ask, dict[str, Any]], Awaitable[dict[str, Any]]]
"""``(ask, read, body)``: emulates a request that the nodes do not support. It may send any number of read-only
requests with ``read``, then at most one mutating request with ``ask``. It returns the reply, or an error if
nothing was changed.
"""

Invariant = Callable[[Mapping[str, Any]], object]
"""``(cores)``: checks the state of the running, honest nodes, given by name. It fails by returning False or a
message, or by raising an exception, as ``assert`` does. It must change nothing.
"""
StepInvariant = Callable[[str, Any, Any, Any, Any], object]
"""``(node, core, event, effects, now)``: checks one step, before its effects are performed. It fails as an
``Invariant`` does. ``event`` is a list for a batch, and None for a shutdown.
"""

C = TypeVar("C", bound=Core)


class WatchesSyncs(ABC):
    """A step invariant that the simulator also tells of each completed sync.

    ``Stored`` does not show them all: a host first sends what waited for the write, and may crash in between.
    """

    @abstractmethod
    def synced(self, node: str, token: int) -> None:
        """Note that the writes of ``node`` up to ``token`` are durable. Its core does not know that yet."""


class Host(Protocol):
    """A node's timers and disk, with the effects of the present step. Nothing done with it affects the run."""

    @property
    def timers(self) -> frozenset[str]:
        """The names of the timers that are set, and whose events the core has yet to handle."""

    @property
    def durable(self) -> tuple[Any, ...]:
        """Copies of the records that are certain to survive a power loss."""

    @property
    def written(self) -> tuple[Any, ...]:
        """Copies of the records that the log has once all writes are synced."""

    def restarted(self, records: Iterable[Any] | None = None) -> Any:
        """Return a new core that has started from ``records``, by default the durable ones."""


class WatchesHosts:
    """A step invariant to which the simulator gives ``hosts``: the ``Host`` of each node that has started."""

    hosts: Mapping[str, Host] = {}


class Draws(Protocol):
    """A source of random choices, used to randomise a protocol's settings."""

    def between(self, low: int, high: int, /) -> int: ...
    def choice(self, items: Sequence[int], /) -> int: ...


class Bug(msgspec.Struct, frozen=True):
    """A planted bug: a named, deliberate defect that removes or weakens one safeguard. Off by default.

    ``core(node_id, node_ids, config)`` builds the buggy state machine; for a storage bug, ``log`` is the buggy WAL
    class. ``caught_by`` lists the (checker, anomaly) pairs that must all be reported (none: any will do), and
    ``fault`` the fault families that expose it. ``client_symptom`` is whether it must be visible in the client
    history alone. For a bug in the clients, ``answers`` is the number of equal replies that they accept.
    ``regressions`` makes bugs from classes alone.
    """

    name: str
    number: int
    defect: str
    core: type[Any]
    caught_by: tuple[tuple[str, str], ...] = ()
    fault: str = ""
    client_symptom: bool = False
    log: type[Wal] = Wal
    answers: int = 0


def regressions(*cores: type[Any]) -> dict[str, Bug]:
    """Name defective cores for ``builder`` and ``System.bugs``: the class ``EarlyAck`` is the bug ``early-ack``.

    The first line of a class's docstring describes its defect.
    """
    bugs: dict[str, Bug] = {}
    for core in cores:
        if not isinstance(core, type):
            raise ValueError(f"regressions: expected classes, got {core!r}")  # noqa: TRY004
        name = (
            re.sub(r"(?<=[a-z0-9])(?=[A-Z])|(?<=[A-Z])(?=[A-Z][a-z])|_", "-", core.__name__)
            .strip("-")
            .lower()
        )
        if name in bugs:
            raise ValueError(f"regressions: expected distinct class names, got two for {name!r}")
        bugs[name] = Bug(name, len(bugs) + 1, (core.__doc__ or name).strip().partition("\n")[0], core)
    return bugs


class Roles(msgspec.Struct, frozen=True):
    """A protocol's node roles (such as leader and follower) and its name for an epoch (such as "term").

    Nodes report both in ``role`` trace events: ``{"role": ..., <epoch>: number}``.
    """

    leader: str | None = "leader"
    """the role of a leader; None if no member ever leads"""
    epoch: str = "term"
    """what the protocol calls the number that grows with each election: its field in traces and in a node's status"""
    names: tuple[str, ...] = ("follower", "candidate", "leader")
    """all roles; a node starts with the first"""

    @property
    def first(self) -> str:
        """The role of a node that has just started."""
        return self.names[0] if self.names else "member"

    def leads(self, data: Mapping[str, Any]) -> bool:
        """Return whether the data of a ``role`` trace event say that the node is leader."""
        return self.leader is not None and data.get("role") == self.leader

    def number(self, data: Mapping[str, Any]) -> int:
        """Return the epoch (such as the Raft term) from a ``role`` trace event's payload; 0 if absent."""
        value = data.get(self.epoch)
        return value if type(value) is int else 0


LED = Roles()
"""the roles of a protocol that elects a leader for each term"""


def minority(n: int) -> int:
    """Return how many of ``n`` members can fail while leaving a majority."""
    return (n - 1) // 2


def constant(value: Any) -> Callable[..., Any]:
    return lambda *_, **__: value


def no_settings(*_: object, **__: object) -> dict[str, Any]:
    return {}


# The other defaults of ``System``. The harness tells by their identity that a field was not set.
nobody, one, whole = constant(0), constant(1), constant(())
no_tuning = no_settings


class Membership(msgspec.Struct, frozen=True):
    """The names of a protocol's membership-change requests. An empty name means that the request is unsupported.

    Any member accepts these requests, and replies with ``<type>_ok`` on completion or with a Maelstrom error. Error
    11 (temporarily unavailable) may be retried.
    """

    add: str = "add_member"
    """the request that adds a member: ``{"member": name}``"""
    remove: str = "remove_member"
    """the request that removes a member: ``{"member": name}``"""
    replace: str = "replace_member"
    """the request that replaces a member: ``{"member": name, "by": name}``. If the system has none, the new member is
    added, and then the old one removed
    """
    leave: str = ""
    """the request by which a member is told to leave the cluster; if that fails, another member gets ``remove``"""
    promote: str = ""
    """the request that gives a vote to a member that was added and has started: ``{"member": name}``"""
    seen: str = "members"
    """the request that lists the present members; its answer has ``{"members": {name: {"state": ...}}}``"""
    belongs: frozenset[str] = frozenset({"voter"})
    """the values of ``state``, in the answer to ``seen``, of members that belong to the cluster"""
    joins: bool = False
    """whether a new member joins the cluster by being started. If so, spares are down until they join. Otherwise
    spares run from the start, and their ``node_ids`` list the members only
    """
    settings: Callable[[tuple[str, ...]], dict[str, Any]] = lambda _: {}
    """``(members)``: settings that name the first members, for protocols whose ``node_ids`` include the spares"""


GAUGES = {"commit_index": ("commit", "index"), "apply_index": ("apply", "index")}
"""``System.gauges`` of a protocol with a replicated log: name in a node's status -> (kind of event, field)"""

REMOVED_FIELDS = {"bears": "tolerates", "judging": "checker_options", "usual": "defaults"}


class Claims(msgspec.Struct, frozen=True, kw_only=True):
    """What the harness can know about a system of any kind. A protocol states it in its ``System``."""

    sessions: bool = False
    """whether retries (same client and ``msg_id``) are deduplicated across the cluster"""
    monitors: tuple[str, ...] = ()
    """names of the checkers that check the trace of the protocol's nodes"""
    unpromised: tuple[str, ...] = ()
    """the older form of ``Promises.unclaimed``. Hunts leave out the workloads that use these checkers. It turns off
    ``progress`` and the monitors that Splitbrain adds, but not those in ``monitors`` or a workload's own checks"""
    bugs: Mapping[str, Bug] = {}
    """planted bugs by name"""
    roles: Roles = LED
    """the roles that nodes report, and the name of their epoch"""
    membership: Membership | None = None
    """how members can be added and removed while the cluster runs; None: they cannot"""
    may_fail: Callable[[int], int] = minority
    """``(n)``: how many of n members may fail while the others continue to serve"""
    may_lie: Callable[[int], int] = nobody
    """``(n)``: how many of n members may lie while the protocol still keeps its guarantees"""
    answers: Callable[[int], int] = one
    """``(n)``: how many of n members must give a client the same answer before it accepts that. Equal errors count,
    too, and a Byzantine member can repeat any. So a member that cannot serve at present gives an indefinite error (0)
    """
    sign: Callable[[dict[str, Any], str, int, dict[str, Any]], dict[str, Any]] | None = None
    """``(config, client, msg_id, body)``: the body with the client's signature; None: requests are not signed"""
    translate: Translate | None = None
    """serves those of ``requests`` that members do not know, by requests that they know; None: members know all"""
    settle_s: float = 0.0
    """how long members may take to agree once nothing disturbs them; a run waits for this before the final reads"""

    tuned: Callable[[Draws, int, int], dict[str, Any]] = no_tuning
    """``(draws, trip_ms, sync_ms)``: chooses random settings that suit a link delay of ``trip_ms`` and a sync time of
    ``sync_ms``. Time-outs must fit these times; batches and buffers may be as small as one entry
    """
    serves: Callable[[Mapping[str, Any], int], float] | None = None
    """``(config, broadcast_ms)``: about how many requests a second members can serve, if a message and a sync
    together take up to ``broadcast_ms``; None: more than the harness ever sends
    """
    recovery_s: Callable[[Mapping[str, Any]], float] | None = None
    """``(config)``: about how long members take to serve again, or to agree on the members, after one has gone"""
    lease_s: Callable[[Mapping[str, Any]], float] | None = None
    """``(config)``: how long a leader that is cut off from all others may still answer; None: unknown or no leader"""
    standstill_s: Callable[[int, Mapping[str, Any]], float] | None = None
    """``(n, config)``: how long one of n members may be paused, even twice in a row, so that it does not declare
    running members dead when it wakes up; None: there is no such promise
    """
    cuts: Callable[[tuple[str, ...], Mapping[str, Any]], tuple[str, ...]] = whole
    """``(node_ids, config)``: the members that connect others: if one fails, the rest falls into separate parts"""
    full_mesh: Callable[[Mapping[str, Any]], bool] = lambda _: True
    """``(config)``: whether any two members talk directly. If not, only one that is not in ``cuts`` may fail"""
    half_connected: bool = True
    """whether a healthy quorum keeps serving while nodes outside it are half connected, slow or Byzantine. False for
    a protocol that such a node can disrupt, as it can Raft without pre-vote: the quorum then has to serve only while
    the other nodes are down, paused or cut off completely
    """
    detection_s: Callable[[int, Mapping[str, Any]], float] | None = None
    """``(n, config)``: the longest time until all of n members stop listing one that has crashed; None: never.
    Without ``membership``, the request ``members`` gives the list, and the states ``alive`` and ``suspect`` count
    """
    small: Callable[[Draws, Mapping[str, Any]], dict[str, Any]] = no_settings
    """``(draws, config)``: chooses limits so small that a dozen requests reach them: a log of two entries, tiny
    snapshot pieces. The short runs of a hunt apply them on top of the ``config`` from ``tuned``
    """
    timeouts_grow: bool = False
    """whether nodes lengthen their timeouts until they fit the network. Hunts then try too short ones, too"""
    drift_ppm: Callable[[Mapping[str, Any]], int] | None = None
    """``(config)``: how far each clock's rate may differ from real time in generated faults; None: any amount"""
    hand_over: str = ""
    """the type of the request that asks a leader to transfer leadership; empty: there is none. Its reply may name the
    successor in ``to``
    """
    invariants: tuple[Invariant, ...] = ()
    """declarations, and functions of the nodes' state, which the simulator checks after every step"""

    snapshot_entries: Callable[[Mapping[str, Any]], int] | None = None
    """``(config)``: after how many applied entries (``index`` of ``apply`` events) a snapshot is due, for the checker
    ``growth``; None: there is no such promise
    """
    cache_bytes: Callable[[int], int] | None = None
    """``(n)``: the most bytes (as msgpack) that one of n members keeps in memory and never stores, while there is no
    fault; for ``growth`` too. None: there is no such promise
    """
    monotonic_replicas: bool = False
    """whether each node serves reads from its own durable replica, so that it never goes back; for ``crdt``"""
    step_invariants: tuple[Callable[[], StepInvariant], ...] = ()
    """classes of invariants that need a step's effects or the run's past; each run makes its own instances"""
    sessionless: frozenset[str] = frozenset()
    """request types that ``sessions`` do not cover, so that clients must not repeat them"""
    session_s: Callable[[Mapping[str, Any]], float] | None = None
    """``(config)``: how long an idle session lasts; None: for ever. Short runs do not retry if that is brief"""
    nodes_min: int = 1
    """the fewest nodes with which the whole protocol is in use; hunts draw no smaller clusters"""
    tolerates: frozenset[str] = frozenset()
    """faults that this protocol tolerates and some others do not, such as ``disk:lost``"""
    checker_options: Callable[[int, Mapping[str, Any]], dict[str, Any]] = no_settings
    """``(n, config)``: options for the checkers in ``monitors``"""
    defaults: Mapping[str, Any] = {}
    """defaults of a run: a ``workload``, a ``config``, and the ``faults`` of a run that sets none"""
    groups: Sequence[Group] = ()
    """named groups of nodes; without any, a run has identical nodes named n0, n1 and so on"""
    needs: Needs | None = None
    """``(request)``: the groups or nodes that a request's body needs; None: every request needs all groups"""
    promises: Promises = Promises()
    """what the protocol guarantees to its clients"""
    replacement_s: Callable[[int, Mapping[str, Any]], float] | None = None
    """``(n, config)``: the longest time in which n nodes replace a member that has failed for good, after which
    ``may_fail`` applies anew. Hunts then kill several members in turn. None: members are not replaced
    """
    may_replace: Callable[[int, Mapping[str, Any]], int] = lambda n, _: n - 3
    """``(n, config)``: with ``replacement_s``, how many of n nodes stand by to replace members"""
    signs_replies: bool = False
    """whether each node adds its own ``signature`` to its replies, which ``answers`` then does not compare"""
    large_values: bool = False
    """whether timeouts and retries allow for the size of messages. Hunts then write values of up to 260 kB, over
    links that carry as little as 64 KiB in a recovery time, or in four if ``timeouts_grow``
    """
    per_node: frozenset[str] = frozenset()
    """names of the settings that may differ between nodes. Some short runs choose them for each node, with ``tuned``
    and ``small``. The functions that take a ``config``, except ``build``, get only the shared values
    """
    any_data: bool = False
    """whether nodes take any JSON of up to 20 kB as a value, any string or 64-bit integer as a key, and any client
    name and ``msg_id``. Hunts then set ``unusual_data``. With larger values, they raise those of the ``small`` limits
    whose names contain ``bytes`` or ``chars``
    """
    overload: Mapping[str, Sequence[Any]] | None = None
    """setting -> values with which nodes soon work off a thousand requests. Hunts choose among them, in place of the
    ``small`` limits, for runs with ``request:burst``. None: there are no such runs
    """

    def __post_init__(self) -> None:
        counts = ("may_fail", "may_lie", "answers", "may_replace")
        for name in (*counts, "recovery_s", "lease_s", "drift_ppm", "replacement_s"):
            if type(value := getattr(self, name)) in (int, float):  # a number stands for a constant
                msgspec.structs.force_setattr(self, name, constant(value))
        self._move_unclaimed()

    def _move_unclaimed(self) -> None:
        """Keep the unclaimed checkers in ``unpromised`` alone, so that both spellings give equal systems.

        A copy with other promises thus keeps them. A value of the wrong type stays, and is rejected later.
        """
        names = getattr(self.promises, "unclaimed", None)
        if isinstance(names, list | tuple) and all(isinstance(name, str) for name in names):
            others = msgspec.structs.replace(self.promises, unclaimed=None)
            msgspec.structs.force_setattr(self, "unpromised", tuple(names))
            msgspec.structs.force_setattr(self, "promises", others)

    @property
    def has_custom_invariants(self) -> bool:
        """Whether it has invariants besides declarations. Those show most faulty steps before they do harm."""
        return bool(self.step_invariants) or not all(isinstance(one, Declaration) for one in self.invariants)


class System(Claims, frozen=True):
    """A protocol: its state machine, and its claims. docs/system-reference.md lists the fields."""

    name: str
    """the protocol's name in reports"""
    build: Build
    """``(node_id, node_ids, bug, config)``: creates a node's core; ``builder`` makes such a function"""
    messages: Any
    """the union of its ``Message`` classes"""
    records: Any
    """the union of its ``Record`` classes"""
    requests: frozenset[str]
    """the types of the client requests that it supports"""
    make_keys: Callable[[Mapping[str, Path], dict[str, Any]], None] | None = None
    """``(folders, config)``: writes signing keys for each member, and for ``clients`` if the folders include one, as
    ``python -m nodes --signing-keys`` reads them. Raises OSError. None: members sign nothing
    """
    lies: Mapping[str, Way] = {}
    """name -> a way to lie that is specific to this protocol; nodes/liar.py has those for all protocols"""
    gauges: Mapping[str, tuple[str, str]] = msgspec.field(default_factory=lambda: GAUGES)
    """the figures in a node's status, beside role and epoch: name -> (kind of trace event, field of the event)"""
    discovers: Callable[[Mapping[str, Any]], bool] = lambda _: False
    """``(config)``: whether nodes learn of one another and of their addresses, so that they accept unlisted peers"""
    logged: frozenset[str] = frozenset()
    """kinds of trace events that a node also writes to its log, for operators"""
    # These exist only to be rejected with their new names, by the constructor and by ``replace`` alike.
    bears: None = None
    judging: None = None
    usual: None = None

    def __post_init__(self) -> None:
        for old, new in REMOVED_FIELDS.items():
            if getattr(self, old) is not None:
                raise TypeError(f"System has no field `{old}`; rename it to `{new}`")
        Claims.__post_init__(self)

    def core(
        self,
        node_id: str,
        members: tuple[str, ...],
        spares: tuple[str, ...],
        bug: str | None,
        config: dict[str, Any],
    ) -> Core:
        """Build the protocol state machine for one node. ``spares`` are nodes that may join the cluster later.

        Raises ValueError for an invalid ``bug`` or ``config``, or if spares are given but membership is fixed.
        """
        if not spares or (self.membership is None and self.discovers(config)):
            return self.build(node_id, members, bug, config)
        if self.membership is None:
            raise ValueError(f"spares: system {self.name!r} does not support membership changes")
        if not self.membership.joins:
            return self.build(node_id, members, bug, config)
        return self.build(node_id, (*members, *spares), bug, {**config, **self.membership.settings(members)})

    def check(
        self,
        bug: str | None,
        config: dict[str, Any],
        members: tuple[str, ...] = ("n0",),
        spares: tuple[str, ...] = (),
    ) -> None:
        """Raise ValueError if the protocol rejects these settings.

        Any other exception in ``build`` is a defect, which a node reports with its traceback when it starts.
        """
        try:
            self.core(members[0], members, spares, bug, config)
        except ValueError:
            raise
        except Exception:  # noqa: BLE001
            return

    def log(self, bug: str | None) -> type[Wal]:
        """Return the WAL class to use with the planted bug ``bug``, if any. Raises ValueError for an unknown bug."""
        return planted(self.bugs, bug).log if bug else Wal


def planted(bugs: Mapping[str, Bug], name: str) -> Bug:
    """Look up a planted bug. Raises ValueError on an unknown name."""
    if name not in bugs:
        raise ValueError(f"unknown bug {name!r}; known: {', '.join(bugs)}")
    return bugs[name]


def builder(
    name: str,
    core: Callable[[str, tuple[str, ...], Any], C] | Mapping[Group, type[Any]],
    config: type[Any],
    bugs: Mapping[str, Bug],
) -> Callable[[str, tuple[str, ...], str | None, dict[str, Any]], C]:
    """Return a ``System.build`` function that validates the config and instantiates ``core`` or a buggy variant of
    it.

    ``core`` may map each group to its class. A bug then affects only the groups whose class it extends.
    """
    classes = _classes(core, bugs) if isinstance(core, Mapping) else {}

    def build(node_id: str, node_ids: tuple[str, ...], bug: str | None, given: dict[str, Any]) -> C:
        try:
            resolved = msgspec.convert(given, config)
        except msgspec.ValidationError as e:
            raise ValueError(f"{name}'s config: {e}") from e
        faulty = planted(bugs, bug).core if bug else None
        if not isinstance(core, Mapping):
            chosen: Callable[..., C] = faulty or core
        elif node_id not in classes:
            raise ValueError(f"builder: expected a class for the group of node {node_id!r}")
        elif faulty and _extended(faulty, classes) is classes[node_id]:
            chosen = faulty
        else:
            chosen = classes[node_id]
        return chosen(node_id, node_ids, resolved)

    build.config_type = config  # type: ignore[attr-defined]  # hunts read the settings from it
    return build


def _classes(cores: Mapping[Group, type[Any]], bugs: Mapping[str, Bug]) -> dict[str, type[Any]]:
    """Return the class of each node. Raises ValueError for an invalid entry, or a bug that would affect no node."""
    for group, core in cores.items():
        if not isinstance(group, Group) or not isinstance(core, type):
            raise ValueError(f"builder: expected a Group and its class, got {group!r}: {core!r}")  # noqa: TRY004
    classes = {node: core for group, core in cores.items() for node in group.nodes}
    for name, bug in bugs.items():
        if _extended(bug.core, classes) is None:
            raise ValueError(f"builder: expected the bug {name!r} to extend the class of a group")
    return classes


def _extended(faulty: type[Any], classes: Mapping[str, type[Any]]) -> type[Any] | None:
    """Return the nearest base of ``faulty`` among the nodes' classes, which may also extend one another."""
    return next((base for base in faulty.__mro__ if base in classes.values()), None)
