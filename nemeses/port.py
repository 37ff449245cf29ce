"""The interfaces through which faults act on a cluster.

A fault names the interfaces that it uses (``Family.uses``), and works in every environment that has them
(harness/live/interfaces.py, harness/sim/interfaces.py). Each method returns once it has taken effect. Links are
directed ``(src, dst)`` pairs of node names.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Iterable, Sequence
from typing import Any, Protocol, TypeAlias

import msgspec

Link = tuple[str, str]

ANY = "*"
"""the receiver's name in a count that is summed over all receivers of a sender"""
EACH_MAX = 100
"""if a cluster has more nodes than this, records count messages by groups of nodes and not for each link"""


class LinkRule(msgspec.Struct, frozen=True, omit_defaults=True):
    """The faults on a network link, such as extra delay or loss. Probabilities are in parts per million."""

    delay_us: int = 0
    jitter_us: int = 0
    loss_ppm: int = 0
    duplicate_ppm: int = 0
    reorder_ppm: int = 0
    """share of messages held back by a further delay, drawn uniformly up to ``reorder_us_max``"""
    reorder_us_max: int = 0
    corrupt_ppm: int = 0
    """share of messages damaged on the way; receivers that check them discard them"""
    rate_bytes_s: int = 0
    """bytes that pass per second, while the rest waits; 0: no limit"""


class DiskTrouble(msgspec.Struct, frozen=True):
    """The faults of a node's disk; by default none."""

    refuses: str = ""
    """``full``: writes that need space fail with ENOSPC, the first one after half of its data; ``full-cow``: so do
    overwrites; ``read-only``: writes fail with EROFS; ``failed-sync``: syncs fail with EIO
    """
    delay_us: int = 0
    """additional time of each sync"""
    full_ms: int = 0
    """unless 0, a third-party node's full disk has space again this long after its first error"""


class Damage(msgspec.Struct, frozen=True):
    """Lost files, or damage to one file.

    With neither ``file`` nor ``file_ppm``, this is the largest file, at ``position_ppm`` millionths of its length.
    Otherwise, the position in a real node's file counts only bytes that are not zero.
    """

    how: str
    """``bit-flip``: one bit is changed; ``lost-sector``: 512 bytes are zero; ``truncated``: the file ends at
    ``position_ppm``; ``lost``: all files are gone; ``lost-snapshots``: the write-ahead log's snapshots are gone
    """
    position_ppm: int = 0
    spares_snapshots: bool = False
    """whether the write-ahead log's snapshots are passed over in the choice of the file"""
    file: str = ""
    """the file's path in the data directory, or a pattern, whose largest match is meant"""
    file_ppm: int | None = None
    """if there is no such ``file``: which of the files that the node has written and reads again, in millionths"""


class DamagedFile(msgspec.Struct, frozen=True):
    """The place of a ``Damage``: a path in the node's data directory, and the offset in that file."""

    path: str
    offset: int
    was_read: bool | None = False
    """whether the node has read the file since; None if that cannot be observed"""


class Lie(msgspec.Struct, frozen=True):
    """A member's Byzantine behaviour. An empty ``way`` means that it is honest."""

    way: str = ""
    """the name of the behaviour, such as ``equivocate`` (nemeses/types/byzantine.py)"""
    victims: tuple[str, ...] = ()
    """the nodes that the Byzantine node deceives: they get different messages from the rest"""
    share_ppm: int = 1_000_000
    """the fraction of messages that are affected, for behaviours that affect only some"""
    span_ms: int = 0
    """for ``delay``: the longest delay of a message; for ``amnesia``: how far back the member's memory is reset"""


class LinkCount(msgspec.Struct):
    """The message counters of one directed link, measured at the receiver."""

    delivered: int = 0
    refused: int = 0
    """dropped because the link was cut"""
    altered: int = 0
    """lost, delayed, duplicated, held back or damaged by a LinkRule"""
    leaked: int = 0
    """bytes that were seen to arrive, although they were sent while the link was cut"""


class NodeState(msgspec.Struct):
    """The state of a node, as observed on its own machine."""

    incarnation: int
    """how often the node has been started so far"""
    up: bool
    exit_status: int | None = None
    """exit status of the last incarnation that ended; a negative one is the number of a signal, as in subprocess"""
    paused: bool = False
    stalled: int = 0
    """messages so far that waited for a paused node, or were lost because of it"""
    clock_offset_ns: int = 0
    """the node's wall clock minus the harness's, as read on the node"""
    clock_rate_ppm: int = 0
    """how much faster than the harness's clock the node's monotonic clock ran, as read on the node"""
    lost_bytes: int = 0
    """unsynced bytes lost in power losses so far"""
    disk: str = ""
    """the fault of the node's disk, as observed there: ``slow``, or as in ``DiskTrouble.refuses``; empty: none"""
    refused: int = 0
    """number of writes and syncs that the node's disk refused so far"""
    syncs: int = 0
    """number of disk syncs since the node last started, including one in progress"""
    sync_ns: int = 0
    """total time that the disk syncs in ``syncs`` took"""
    damaged: int = 0
    """how many bytes of the node's data ``damage`` has changed and ``mend`` has not restored or accepted yet"""
    throttled_ns: int = 0
    """total time for which the node was throttled by its CPU limit"""
    waited: int = 0
    """the number of messages delayed so far by CPU throttling"""
    limits: str = ""
    """the node's limited resources: ``cpu``, ``memory`` or ``cpu, memory``; empty: none"""
    lying: str = ""
    """the way in which the node lies (``Lie.way``), as the node itself reports; empty: it is honest"""
    lies: int = 0
    """how often the node has misbehaved so far, by its own count"""
    asleep: bool = False
    """whether the node is a spare, which belongs to no cluster and stays down until it is added"""
    version: str = ""
    """``old`` or ``new``: the version of its latest start, in a run with upgrades (nemeses/types/upgrade.py)"""
    starting: bool = False
    """whether a real node has started but is not ready yet, or has crashed and is about to be restarted"""
    core: tuple[str, ...] = ()
    """the voters as the node last reported them, if the system chooses a few of its members to hold the log"""
    clock_reads: int | None = None
    """a count that grows while the process that serves requests reads a shifted clock. None for a protocol, whose
    every step reads the clock"""
    has_written: bool = True
    """false if a program that could keep its files anywhere has so far neither written nor synced in its data
    directory while it served. The cluster's setup and the node's starts do not count"""
    fitted: int = 0
    """how many writes a third-party node's full disk has accepted so far, because they needed no more space"""
    monotonic_reads: int = 0
    """the same count for a third-party node's monotonic clock, while that drifts"""
    can_drift_monotonic: bool | None = None
    """whether a drift can reach a third-party node's monotonic clock. None for a protocol, where it always does"""


class BasePort(Protocol):
    """What every cluster offers: its nodes, its time, observations, and requests that a system may ignore."""

    capabilities: frozenset[str]
    """the names of the built-in fault types that the cluster is prepared for"""
    nodes: tuple[str, ...]
    """names of all nodes: the cluster's members and the spares"""
    size: int
    """the number of members at the start of the run"""

    @property
    def members(self) -> tuple[str, ...]:
        """Return the nodes that belong to the cluster, as its members last reported."""
        ...

    @property
    def may_fail(self) -> int:
        """Return how many simultaneous member failures the cluster tolerates."""
        ...

    def leader(self) -> str | None:
        """Return the node that last became leader and has not stepped down or died, or None if unknown."""
        ...

    async def observe(self) -> dict[str, NodeState]:
        """Return the present state of each node. A fault compares two observations to show its effect."""
        ...

    def now(self) -> int:
        """Return the time since the start of the run, in ns."""
        ...

    async def sleep_until(self, time_ns: int) -> None: ...

    async def at_once(self, acts: Sequence[Callable[[], Awaitable[None]]]) -> None:
        """Run all actions, concurrently if that saves time, even if some fail. Then raise the first error."""
        ...

    async def leave(self, node: str) -> None:
        """Ask a node to announce that it is leaving the cluster. Does nothing if the system does not support this."""
        ...

    async def expel(self, node: str) -> None:
        """Ask the other nodes to remove ``node`` from the cluster. Does nothing if unsupported."""
        ...


Interface: TypeAlias = type[Any]
"""one of the protocols that extend ``BasePort``"""


class ProcessPort(BasePort, Protocol):
    """Stops, starts and pauses nodes."""

    async def kill(self, node: str) -> None:
        """Send the node SIGKILL, and wait until it exits. Does nothing if it is down."""
        ...

    async def stop(self, node: str) -> None:
        """Send the node its stop signal, and wait until it exits. It is killed after its grace period."""
        ...

    async def start(self, node: str) -> None:
        """Start a dead node. Does nothing if it is up."""
        ...

    async def pause(self, node: str) -> None:
        """Pause a node. Does nothing if it is dead. Overlapping pauses add up; the node's death ends them all."""
        ...

    async def resume(self, node: str) -> None:
        """Undo one ``pause``. The node continues when none is left."""
        ...


class NetworkPort(BasePort, Protocol):
    """Cuts links, and counts the messages on them."""

    async def cut(self, links: Iterable[Link]) -> int:
        """Drop all messages on these links, and return a handle for ``release``. Cuts may overlap.

        In large clusters, ``links`` is a compact set from nemeses/links.py rather than a list.
        """
        ...

    async def release(self, handle: int) -> None:
        """Undo the call of ``cut`` or ``shape`` that returned ``handle``."""
        ...

    async def refresh(self) -> None:
        """Update the message counters that ``links()`` returns, fetching them from remote machines if necessary."""
        ...

    def links(self) -> dict[Link, LinkCount]:
        """Return each link's message counters since the start of the run. Unused links may be omitted.

        In clusters larger than ``EACH_MAX``, counters may be summed per sender, under the key ``(node, ANY)``.
        """
        ...


class TrafficPort(NetworkPort, Protocol):
    """Delays, drops, duplicates and reorders messages."""

    async def shape(self, links: Iterable[Link], rule: LinkRule) -> int:
        """Apply ``rule`` on these links, and return a handle for ``release``. Overlapping rules add up."""
        ...


class ClockPort(BasePort, Protocol):
    """Sets the clocks of nodes."""

    async def set_clock(self, node: str, offset_ns: int, rate_ppm: int) -> None:
        """Set the node's wall-clock offset, and the drift of its wall and monotonic clocks in parts per million."""
        ...


class WallClockPort(ClockPort, Protocol):
    """Sets the clocks of a third-party system, whose wall clocks can drift alone."""

    async def drift_wall_clock(self, node: str, rate_ppm: int) -> None:
        """Set by how many parts per million the node's wall clock drifts, in addition to ``set_clock``."""
        ...


class PowerPort(ProcessPort, Protocol):
    """Discards the writes that a node has not synced."""

    async def power_loss(self, node: str, *, may_tear: bool = True) -> None:
        """Kill the node, and discard some or all of its unsynced writes. Does nothing if it is down.

        Without ``may_tear``, each file of a third-party node loses all of them.
        """
        ...


class DataPort(ProcessPort, Protocol):
    """Damages the files of nodes."""

    async def damage(self, node: str, damage: Damage) -> int:
        """Kill a running node and corrupt its data, without allowing a restart in between.

        Returns the number of bytes actually changed. If the node is already down, does nothing and returns 0.
        """
        ...

    async def begin_trial(self, node: str, damage: Damage) -> bool:
        """If ``damage`` needs to know which files the node reads, kill the node, watch its files, and return True.

        The caller then starts the node, and lets it serve, before it calls ``damage``.
        """
        ...

    async def damaged_file(self, node: str) -> DamagedFile | None:
        """Return the file that the latest ``damage`` has corrupted. None if there is none, and in the simulator."""
        ...

    async def mend(self, node: str) -> None:
        """Undo ``damage`` if the node is down and has not modified the damaged data since; otherwise do nothing."""
        ...


class DiskPort(DataPort, Protocol):
    """Controls the disk beneath Splitbrain's write-ahead log, or a third-party node's FUSE data directory."""

    async def set_disk(self, node: str, trouble: DiskTrouble) -> None:
        """Set the node's disk faults to ``trouble``, replacing any previous ones. They persist across restarts."""
        ...


class ResourcePort(ProcessPort, Protocol):
    """Limits the CPU time and memory of nodes."""

    async def limit_cpu(self, node: str, percent: int) -> None:
        """Limit the node to ``percent`` of one CPU, across restarts. 100 removes the limit."""
        ...

    async def limit_memory(self, node: str, headroom_kb: int | None) -> None:
        """Limit the node's memory to its current usage plus ``headroom_kb``. None removes the limit.

        After a restart, the limit is relative to the node's usage at startup.
        """
        ...


class MembershipPort(BasePort, Protocol):
    """Adds and removes members."""

    async def regroup(self, members: Sequence[str], deadline_ns: int) -> list[str]:
        """Add and remove nodes one at a time until the membership equals ``members`` or the deadline passes.

        Returns a log line for each request and its outcome, including errors.
        """
        ...

    async def roster(self) -> dict[str, tuple[str, ...]]:
        """Return the members of the cluster, according to each node that answers."""
        ...


class ByzantinePort(ProcessPort, Protocol):
    """Alters the messages that nodes send and receive."""

    may_lie: int
    """the number of nodes that may lie while the system still has to keep its guarantees"""

    async def lie(self, node: str, lie: Lie) -> None:
        """Set the node's Byzantine behaviour, replacing any previous one. It persists across restarts."""
        ...


class CorePort(ByzantinePort, Protocol):
    """Copies and rolls back the state machines of nodes, for the behaviours of ``lie`` that need this."""


class ClientPort(BasePort, Protocol):
    """Connects to nodes as a client of a third-party system does."""

    async def visit(self, node: str, act: Callable[[str, int], Any]) -> Any:
        """Call the blocking function ``act(host, port)`` with the node's client address."""
        ...


class FaultPort(
    TrafficPort,
    ClockPort,
    PowerPort,
    DiskPort,
    ResourcePort,
    MembershipPort,
    ByzantinePort,
    ClientPort,
    Protocol,
):
    """All of the above, for a fault that does not name the interfaces that it uses."""
