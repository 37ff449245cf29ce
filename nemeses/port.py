"""The interface through which faults act on a cluster. Each environment (simulator, containers...) implements it.

It has primitives, which the families compose. A primitive returns when the fault is in force. Links are directed
pairs ``(src, dst)`` of node names.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Iterable, Sequence
from typing import Any, Protocol

import msgspec

Link = tuple[str, str]

ANY = "*"
"""the receiver's name in a count that is summed over all receivers of a sender"""
EACH_MAX = 100
"""if a cluster has more nodes than this, records count messages by groups of nodes and not for each link"""


class LinkRule(msgspec.Struct, frozen=True, omit_defaults=True):
    """What happens to messages on a link, in addition to the link's ordinary delay. Probabilities in ppm."""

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
    """``full``: writes fail with ENOSPC, the first one after half of its data; ``read-only``: writes fail with EROFS;
    ``failed-sync``: syncs fail with EIO
    """
    delay_us: int = 0
    """additional time of each sync"""


class Damage(msgspec.Struct, frozen=True):
    """Damage to a node's data: to all of it, or to its largest file, at ``position_ppm`` of the file's length."""

    how: str
    """``bit-flip``: one bit is changed; ``lost-sector``: 512 bytes are zero; ``truncated``: the file ends at
    ``position_ppm``; ``lost``: all files are gone
    """
    position_ppm: int = 0


class Lie(msgspec.Struct, frozen=True):
    """A member's Byzantine behaviour. An empty ``way`` means that it is honest."""

    way: str = ""
    """the name of the behaviour, such as ``equivocate`` (nemeses/byzantine.py)"""
    victims: tuple[str, ...] = ()
    """members that the liar deceives: they get other messages than the rest"""
    share_ppm: int = 1_000_000
    """the share of lies among the liar's messages, for ways that lie only now and then"""
    span_ms: int = 0
    """for ``delay``: the longest delay of a message; for ``amnesia``: how far back the member's memory is reset"""


class LinkCount(msgspec.Struct):
    """The message counters of one directed link, measured at the receiver."""

    delivered: int = 0
    refused: int = 0
    """dropped because the link was cut"""
    altered: int = 0
    """lost, delayed, duplicated, held back or damaged by a LinkRule"""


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
    """how many lies the node has told so far, by its own count"""
    asleep: bool = False
    """whether the node is a spare, which belongs to no cluster and stays down until it is added"""


class FaultPort(Protocol):
    """The primitives by which faults act on a cluster.

    ``capabilities`` names the families (``partition``, ``kill``, ...) that the environment supports.
    """

    capabilities: frozenset[str]
    nodes: tuple[str, ...]
    """names of all nodes: the cluster's members and the spares"""
    size: int
    """the number of members at the start of the run"""
    may_lie: int
    """the number of nodes that may lie while the system still has to keep its guarantees"""

    @property
    def members(self) -> tuple[str, ...]:
        """Return the nodes that belong to the cluster, as its members last reported."""
        ...

    @property
    def may_fail(self) -> int:
        """Return the number of members that may fail at a time while the others continue."""
        ...

    def now(self) -> int:
        """Return the time since the start of the run, in ns."""
        ...

    async def sleep_until(self, time_ns: int) -> None: ...

    async def at_once(self, acts: Sequence[Callable[[], Awaitable[None]]]) -> None:
        """Run all actions, concurrently if that saves time, even if some fail. Then raise the first error."""
        ...

    def leader(self) -> str | None:
        """Return the node that last became leader and has not stepped down or died, or None if unknown."""
        ...

    async def cut(self, links: Iterable[Link]) -> int:
        """Drop all messages on these links, and return a handle for ``release``. Cuts may overlap.

        For many nodes the links are named by groups (nemeses/links.py).
        """
        ...

    async def shape(self, links: Iterable[Link], rule: LinkRule) -> int:
        """Apply ``rule`` on these links, and return a handle. Overlapping rules add up."""
        ...

    async def release(self, handle: int) -> None:
        """Undo the call of ``cut`` or ``shape`` that returned ``handle``."""
        ...

    async def leave(self, node: str) -> None:
        """Ask a node to tell the others that it leaves. Does nothing if the node does not support this."""
        ...

    async def expel(self, node: str) -> None:
        """Have another node remove this one from the cluster. Does nothing if none supports this."""
        ...

    async def regroup(self, members: Sequence[str], deadline_ns: int) -> list[str]:
        """Change the cluster until exactly these nodes belong to it, one change after the other.

        Returns the requests with their answers, even if these are errors. Ends soon after the deadline at the latest.
        """
        ...

    async def roster(self) -> dict[str, tuple[str, ...]]:
        """Return the members of the cluster, according to each node that answers."""
        ...

    async def kill(self, node: str) -> None: ...
    async def power_loss(self, node: str) -> None: ...
    async def start(self, node: str) -> None:
        """Start a dead node. Does nothing if it is up."""
        ...

    async def pause(self, node: str) -> None:
        """Pause a node. Does nothing if it is dead. Overlapping pauses add up; the node's death ends them all."""
        ...

    async def resume(self, node: str) -> None:
        """Undo one ``pause``. The node continues when none is left."""
        ...

    async def set_clock(self, node: str, offset_ns: int, rate_ppm: int) -> None:
        """Set the node's clock: wall offset in ns, and rate error of both clocks in parts per million."""
        ...

    async def set_disk(self, node: str, trouble: DiskTrouble) -> None:
        """Replace all faults of the node's disk by ``trouble``, which also lasts when the node starts again."""
        ...

    async def damage(self, node: str, damage: Damage) -> int:
        """Kill a node that is up and change its data. Nothing can start the node between the kill and the change.

        Returns the number of bytes that differ, as read back; 0 for a node that is down, which is left alone.
        """
        ...

    async def mend(self, node: str) -> None:
        """Undo ``damage`` if the node is down and has not modified the damaged data since; otherwise do nothing."""
        ...

    async def limit_cpu(self, node: str, percent: int) -> None:
        """Limit the node to ``percent`` of one CPU, across restarts. 100 removes the limit."""
        ...

    async def limit_memory(self, node: str, headroom_kb: int | None) -> None:
        """Let the node take at most this much more memory than it uses now, or at its next start. None: no limit."""
        ...

    async def visit(self, node: str, act: Callable[[str, int], Any]) -> Any:
        """Call ``act(host, port)``, which blocks, with the address at which clients reach the node."""
        ...

    async def lie(self, node: str, lie: Lie) -> None:
        """Set the node's Byzantine behaviour, replacing any previous one. It persists across restarts."""
        ...

    async def observe(self) -> dict[str, NodeState]: ...
    async def refresh(self) -> None:
        """Update the counts that ``links`` returns. Some environments have to ask their nodes' machines."""
        ...

    def links(self) -> dict[Link, LinkCount]:
        """Return counters since the start of the run. Links that never carried a frame may be absent.

        With more than ``EACH_MAX`` nodes they may be summed by sender: ``(node, ANY)``.
        """
        ...
