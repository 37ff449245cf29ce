"""``Stepper``: drives simulated nodes by hand, for unit tests. Nothing happens unless the test asks for it."""

from __future__ import annotations

import os
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass
from functools import partial
from typing import Any

from harness.planning.random_streams import Streams
from harness.sim.event_loop import World
from harness.sim.manual_nodes import ManualNodes
from harness.sim.network import SECOND, ActiveFaults, Latency, SimLink
from harness.sim.outgoing_links import OutgoingLinks
from harness.sim.stepper_node import SavedNode, StepperNode
from nemeses.port import LinkCount
from nodes import kernel
from nodes.description import System
from nodes.host import Draws
from nodes.kernel import Core
from nodes.system_file import system_in
from nodes.systems import SYSTEMS

STEPS_MAX = 100_000
"""``settle`` and ``run_for`` give up after this many rounds"""


@dataclass(eq=False)
class Envelope:
    """A message in flight."""

    src: str
    dst: str
    message: Any


@dataclass
class Call:
    """A client's request. ``reply`` is the body of the first reply, or None while there is none."""

    client: str
    msg_id: int
    body: dict[str, Any]
    reply: dict[str, Any] | None = None


class Stepper:
    """A cluster whose messages, syncs, timers and crashes a test controls (docs/your-protocol.md).

    ``system`` is a ``System``, a name or a file. ``nodes`` is ignored if the system has groups. Methods raise
    ValueError if a step is impossible.
    """

    def __init__(
        self,
        system: System | str | os.PathLike[str],
        nodes: int = 3,
        *,
        bug: str | None = None,
        config: dict[str, Any] | None = None,
    ) -> None:
        found = system if isinstance(system, System) else _find(os.fspath(system))
        grouped = tuple(name for group in found.groups for name in group.nodes)
        self.names = grouped or tuple(f"n{i}" for i in range(nodes))
        self.cores: dict[str, Any] = {}
        """the cores of the running nodes"""
        self.in_flight: list[Envelope] = []
        self.traces: list[tuple[str, kernel.Trace]] = []
        self.skew_ns = dict.fromkeys(self.names, 0)
        """what is added to each node's wall clock"""
        self._build: Callable[[str], Core] = lambda name: found.build(name, self.names, bug, config or {})
        self._calls: list[Call] = []
        self._draws = Draws(1)
        self._create_nodes()
        for name in self.names:
            self.restart(name)

    def __getstate__(self) -> tuple[dict[str, Any], int, dict[str, SavedNode]]:
        """Return the state as plain values, because ``deepcopy`` cannot copy the simulator's compiled classes."""
        rebuilt = ("_world", "_syncs", "_manual")
        attributes = {name: value for name, value in vars(self).items() if name not in rebuilt}
        return attributes, self.now_ns, {name: node.save() for name, node in self._manual.nodes.items()}

    def __setstate__(self, state: tuple[dict[str, Any], int, dict[str, SavedNode]]) -> None:
        attributes, now_ns, nodes = state
        vars(self).update(attributes)
        self._create_nodes()
        self.now_ns = now_ns
        for name, saved in nodes.items():
            self._manual.nodes[name].restore(saved)

    @property
    def now_ns(self) -> int:
        """What the monotonic clocks show. Setting it fires no timer."""
        return self._world.time

    @now_ns.setter
    def now_ns(self, time: int) -> None:
        self._world.time = time

    def request(self, node: str, body: dict[str, Any], client: str | None = None) -> Call:
        """Send a request to a node, from a new client unless one is named."""
        client = client or f"c{1001 + len(self._calls)}"
        call = Call(client, 1 + sum(other.client == client for other in self._calls), body)
        self._calls.append(call)
        return self.retry(node, call)

    def retry(self, node: str, call: Call) -> Call:
        """Send an earlier request again, with the same ``msg_id``."""
        self._running(node).request(call.client, call.msg_id, call.body)
        return call

    def take(
        self, src: str | None = None, dst: str | None = None, kind: type | None = None
    ) -> list[Envelope]:
        """Remove the matching messages from the network and return them: to lose them, or to deliver them later."""
        taken = [
            one
            for one in self.in_flight
            if src in (None, one.src) and dst in (None, one.dst) and isinstance(one.message, kind or object)
        ]
        self.in_flight = [one for one in self.in_flight if one not in taken]
        return taken

    def deliver(
        self, src: str | None = None, dst: str | None = None, kind: type | None = None
    ) -> list[Envelope]:
        """Deliver the matching messages, of which there must be at least one, and return them."""
        if not (taken := self.take(src, dst, kind)):
            present = sorted({f"{type(m.message).__name__} {m.src}->{m.dst}" for m in self.in_flight})
            raise ValueError(f"deliver: no message matches; in flight: {', '.join(present) or 'none'}")
        self.redeliver(taken)
        return taken

    def redeliver(self, messages: Iterable[Envelope]) -> None:
        """Deliver messages that ``take`` or ``deliver`` returned. Those for a node that is down are lost."""
        for one in messages:
            if one.dst in self.cores:
                self._running(one.dst).receive(one.src, one.message)

    def sync(self, *nodes: str) -> None:
        """Complete the pending writes of these nodes (default: all), which releases what was held for them."""
        for name in nodes or list(self.cores):
            self._running(name)
            if complete := self._syncs.pop(name, None):
                complete()

    def settle(self, *nodes: str) -> None:
        """Sync these nodes (default: all) and deliver the messages among them, until none is left. No timer fires."""
        among = self._among(nodes)
        for _ in _rounds("settle"):
            ready = [one for one in self.in_flight if one.src in among and one.dst in among]
            writing = [name for name in among if name in self._syncs]
            if not ready and not writing:
                return
            self.in_flight = [one for one in self.in_flight if one not in ready]
            self.redeliver(ready)
            for name in writing:
                self.sync(name)

    def fire(self, node: str, timer: str) -> None:
        """Fire a pending timer. The clocks advance to the earliest time at which it can fire."""
        timers = {name: due for due, _, name in self._running(node).timers.pending()}
        if timer not in timers:
            raise ValueError(f"fire: {node} has no timer {timer!r}; pending: {', '.join(timers) or 'none'}")
        self.now_ns = max(self.now_ns, timers[timer])
        self._manual.fire(node, timer)

    def run_for(self, seconds: float, *nodes: str) -> None:
        """Let time pass for these nodes (default: all): fire their timers in order, and settle after each."""
        among, end = self._among(nodes), self.now_ns + round(seconds * SECOND)
        for _ in _rounds("run_for"):
            self.settle(*among)
            pending = [
                (due, name, timer)
                for name in among
                for due, _, timer in self._manual.nodes[name].timers.pending()
            ]
            if not pending or min(pending)[0] > end:
                break
            self.fire(*min(pending)[1:])
        self.now_ns = end

    def crash(self, node: str, *, power_loss: bool = False) -> None:
        """Stop a node. Its writes survive, except for the unsynced ones in a power loss."""
        self._running(node)
        self._stop_node(node, power_loss=power_loss)
        del self.cores[node]

    def restart(self, node: str, *, power_loss: bool = False) -> None:
        """Start a node from its log. If it is running, it crashes first."""
        if self._among([node])[0] in self.cores:
            self.crash(node, power_loss=power_loss)
        else:
            self._stop_node(node, power_loss=False)  # a test may have removed its core
        self.cores[node] = self._build(node)
        self._manual.nodes[node].start()

    def _stop_node(self, name: str, *, power_loss: bool) -> None:
        self._manual.crash(name, power_loss=power_loss)
        self._syncs.pop(name, None)

    def _among(self, nodes: Iterable[str]) -> tuple[str, ...]:
        for name in nodes:
            if name not in self.names:
                raise ValueError(f"unknown node {name!r}; known: {', '.join(self.names)}")
        return tuple(nodes) or self.names

    def _running(self, name: str) -> StepperNode:
        if self._among([name])[0] not in self.cores:
            raise ValueError(f"{name} is down; restart it first")
        return self._manual.nodes[name]

    def _create_nodes(self) -> None:
        world = self._world = World(Streams(0), None, [])
        self._syncs: dict[str, Callable[[], None]] = {}
        """for each node with pending writes, the function that completes them"""
        network = ActiveFaults()

        def link(src: str, dst: str) -> SimLink:
            # ``redeliver`` bypasses links, because a test may change or invent the ends of an envelope.
            return SimLink(world, src, dst, Latency(), lambda *_: None, network, LinkCount(), src)

        nodes = {}
        for name in self.names:
            links = OutgoingLinks(partial(link, name))
            nodes[name] = StepperNode(world, name, links, network, self._on_reply, self, self._draws)
        self._manual = ManualNodes(nodes, network, self._on_send, self._syncs.__setitem__)

    def _on_send(self, link: SimLink, message: Any) -> None:
        self.in_flight.append(Envelope(link.src, link.dst, message))

    def _on_reply(self, _node: str, client: str, msg_id: int, body: dict[str, Any]) -> None:
        for call in self._calls:
            if (call.client, call.msg_id, call.reply) == (client, msg_id, None):
                call.reply = body


def _find(reference: str) -> System:
    if (system := SYSTEMS.get(reference) or system_in(reference)) is None:
        raise ValueError(f"{reference}: expected a System, a built-in protocol's name or a protocol's file")
    return system


def _rounds(method: str) -> Iterator[int]:
    yield from range(STEPS_MAX)
    raise ValueError(f"{method}: the nodes are still busy after {STEPS_MAX:,} rounds")
