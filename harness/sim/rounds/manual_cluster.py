"""Queues the messages and syncs of manually driven nodes, and performs the steps of rounds on them."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Mapping
from functools import cache
from itertools import product
from typing import Any, Literal, NamedTuple, Protocol, get_origin

import msgspec

from checkers.runs.stats import ANSWERS
from harness.planning.random_streams import Stream, mix
from harness.sim.event_loop import World
from harness.sim.manual_nodes import ManualNodes
from harness.sim.network import ActiveFaults, SimLink
from harness.sim.node import SimNode
from harness.sim.step_faults import tag_of
from nemeses.steps import CUE, Action, Step
from nodes.declarations import Declaration

US = 1_000
STRIDES = 4
"""In a step ``run``, time advances this often, so that a periodic timer fires no more often either."""
GETS, SYNCS, SENT_UNSYNCED, REPLIED = (
    "is to get",
    "is to finish a sync",
    "has sent, before a sync,",
    "has replied",
)
BECAME, TRACED = "has become", "has traced"
UNSYNCED, FIRST, FULL = "has yet to sync its", "is the first with an entry of", "has reached the limit of"
NEAR_MISSES = {"durable": UNSYNCED, "agreed": FIRST, "bounded": FULL}
"""kind of declaration -> the moment at which it nearly fails"""
Kind = tuple[str, str]
"""a kind of moment: one of the phrases above, and the type of message, role, kind of trace event or declaration"""
Moment = tuple[Kind, str, str]
"""a kind, the node, and the sender of its message, if any"""
SYNC: Kind = SYNCS, ""
Delivery = tuple[Kind, str, str, Any]
"""a moment, and the message that then arrives, or the function that completes the sync"""


def in_words(moment: Moment, nth: int) -> str:
    """Return the ``nth`` occurrence of a moment since the last step, as ``Step.when`` names it."""
    (phrase, name), node, sender = moment
    text = f"{node} {phrase} {name}".rstrip()
    if sender:
        text += f" from {sender}"
    return text if nth == 1 else f"{text} (occurrence {nth})"


class Clients(Protocol):
    def __call__(self, node: str, read: bool, stream: Stream, /) -> bool:
        """Begin the workload's next read or write at ``node``. Return whether a client was free to do so."""
        ...


class Parts(NamedTuple):
    """What rounds need of a simulated cluster."""

    world: World
    nodes: Mapping[str, SimNode]
    network: ActiveFaults
    prompt: Clients
    restart: Callable[[str], None]
    batch_ns: int
    """for how long a node collects its inputs before it handles them"""


class ManualCluster(ManualNodes[SimNode]):
    """The nodes while nothing happens by itself. ``on_work`` is called when the empty ``queue`` gets an entry."""

    def __init__(self, parts: Parts, on_work: Callable[[], None]) -> None:
        super().__init__(parts.nodes, parts.network, self._sent, self._syncing)
        self.world = parts.world
        self.queue: deque[Delivery] = deque()
        self.passed: deque[Moment] = deque()
        """the moments of the latest delivery or step, at which another step may follow"""
        self.held: dict[str, list[Delivery]] = {}
        """by type, the messages that a step or a partition has held back"""
        self.delivered: dict[str, list[Delivery]] = {}
        self.cut: frozenset[tuple[str, str]] = frozenset()
        self.stalled: dict[str, list[Delivery]] = {}
        """the nodes whose disks stall, with their waiting syncs"""
        self.exposed: set[str] = set()
        """the nodes that have sent something since their last sync, while they had more to sync"""
        self.replies = 0
        """how many requests the nodes have served"""
        self.roles: dict[str, str] = {}
        self.has_roles = False
        """whether a node has reported a role"""
        self.run_until_ns = 0
        """up to this time, timers fire in order"""
        self.resting = ""
        """the node whose timers do not"""
        self.stride_ns = US
        self._parts = parts
        self._on_work = on_work
        self._actions: dict[Action, Callable[[Step], bool]] = {
            "write": self._request,
            "read": self._request,
            "fire": self._fire,
            "run": self._run,
            "run-without": self._run,
            "cut": self._partition,
            "cut-one-way": self._partition,
            "heal": self._partition,
            "hold": self._hold,
            "release": self._release,
            "repeat": self._repeat,
            "stall": self._stall,
            "sync": self._resume_disk,
            "kill": self._crash,
            "power-loss": self._crash,
            "cue": self._cue,
        }

    def close(self) -> None:
        """Give the nodes back to the simulator. Syncs complete, and the messages that still wait are lost."""
        super().close()
        for waiting in (self.queue, *self.held.values(), *self.stalled.values()):
            for kind, name, sender, content in waiting:
                if kind is SYNC:
                    self.world.at(self.world.time, lambda complete, _: complete(), content)
                else:
                    self.nodes[sender].links[name].discard(content)

    # --- what the nodes do --------------------------------------------------------------------------------

    def _sent(self, link: SimLink, message: Any) -> None:
        of_message: type = type(message)
        kind, subtype = _kind_of(of_message)
        if subtype:
            kind = GETS, f"{kind[1]}:{getattr(message, subtype)}"
        if self.nodes[link.src].has_unsynced:
            self.exposed.add(link.src)
            self.passed.append(((SENT_UNSYNCED, kind[1]), link.src, ""))
        if not self.queue:
            self._on_work()
        self.queue.append((kind, link.dst, link.src, message))

    def _syncing(self, node: str, complete: Callable[[], None]) -> None:
        if not self.queue:
            self._on_work()
        self.queue.append((SYNC, node, "", complete))

    def replied(self, node: str, body: dict[str, Any]) -> None:
        if body.get("type") != "error" or body.get("code") in ANSWERS:
            self.replies += 1
            self.passed.append(((REPLIED, ""), node, ""))
            if self.nodes[node].has_unsynced:
                self.exposed.add(node)
                self.passed.append(((SENT_UNSYNCED, "a reply"), node, ""))

    def traced(self, node: str, kind: str, data: dict[str, Any]) -> None:
        if kind == "killed":
            self.roles.pop(node, None)
        if kind != "role":
            self.passed.append(((TRACED, kind), node, ""))
        elif (role := str(data.get("role"))) != self.roles.get(node):
            self.roles[node] = role
            self.has_roles = True
            self.passed.append(((BECAME, role), node, ""))

    def nearly_failed(self, node: str, declaration: Declaration) -> None:
        self.passed.append(((NEAR_MISSES[declaration.kind], declaration.name), node, ""))

    # --- deliveries ---------------------------------------------------------------------------------------

    def next_delivery(self) -> Delivery | None:
        """Return the first entry of the queue, after setting aside what a partition or a stalled disk holds back."""
        queue = self.queue
        while queue:
            kind, node, sender, _ = queue[0]
            if kind is SYNC and node in self.stalled:
                self.stalled[node].append(queue.popleft())
            elif (sender, node) in self.cut:
                self.held.setdefault(kind[1], []).append(queue.popleft())
            else:
                return queue[0]
        return None

    def deliver(self, delivery: Delivery) -> None:
        kind, node, sender, content = delivery
        if kind is SYNC:
            self.exposed.discard(node)
            content()
        else:
            self.delivered.setdefault(kind[1], []).append(delivery)
            self.nodes[sender].links[node].hand_over(content)

    # --- steps --------------------------------------------------------------------------------------------

    def perform(self, step: Step) -> bool:
        """Perform a step. Return False if that is impossible, or would change nothing."""
        return self._actions[step.do](step)

    def _request(self, step: Step) -> bool:
        return self._parts.prompt(step.node, step.do == "read", Stream(mix(step.number)))

    def _fire(self, step: Step) -> bool:
        return self.fire(step.node, step.name)

    def _run(self, step: Step) -> bool:
        self.run_until_ns = self.world.time + step.number * US
        self.resting = step.node
        self.stride_ns = max(1, step.number // STRIDES) * US
        return True

    def _partition(self, step: Step) -> bool:
        links = set(product(step.node.split(), step.peer.split()))
        if step.do == "cut":
            links |= {(receiver, sender) for sender, receiver in links}
        has_changed = links != self.cut
        self.cut = frozenset(links)
        return has_changed

    def _hold(self, step: Step) -> bool:
        if not self.queue or self.queue[0][:3] != ((GETS, step.name), step.peer, step.node):
            return False
        delivery = self.queue.popleft()
        self.held.setdefault(delivery[0][1], []).append(delivery)
        return True

    def _release(self, step: Step) -> bool:
        held = self.held.get(step.name, [])
        position = _position(held, step)
        if position is not None:
            self.deliver(held.pop(position))
        return position is not None

    def _repeat(self, step: Step) -> bool:
        delivered = self.delivered.get(step.name, [])
        position = _position(delivered, step)
        if position is not None:
            link = self.nodes[step.node].links[step.peer]
            link.misdeliver(delivered[position][3], self.world.time, copy=True)
        return position is not None

    def _stall(self, step: Step) -> bool:
        if step.node in self.stalled:
            return False
        self.stalled[step.node] = []
        return True

    def _resume_disk(self, step: Step) -> bool:
        if step.node not in self.stalled:
            return False
        self.queue.extend(self.stalled.pop(step.node))
        return True

    def _cue(self, step: Step) -> bool:
        self.world.trace(step.node, CUE, {"name": step.name})
        return True

    def _crash(self, step: Step) -> bool:
        if not self.crash(step.node, power_loss=step.do == "power-loss"):
            return False
        self.stalled.pop(step.node, None)
        self.exposed.discard(step.node)
        self.roles.pop(step.node, None)
        self._parts.restart(step.node)
        return True


@cache
def _kind_of(message_type: type) -> tuple[Kind, str]:
    """Return the kind of a message's arrival, and its first ``Literal`` field, which often names a phase."""
    fields = msgspec.structs.fields(message_type) if issubclass(message_type, msgspec.Struct) else ()
    subtype = next((field.name for field in fields if get_origin(field.type) is Literal), "")
    return (GETS, tag_of(message_type)), subtype


def _position(messages: list[Delivery], step: Step) -> int | None:
    """Return the position of the message that a step names, or of the oldest on its link if there are fewer."""
    found = None
    newer = 0
    for position in reversed(range(len(messages))):
        _, receiver, sender, _ = messages[position]
        if sender == step.node and receiver == step.peer:
            found = position
            if newer == step.number:
                break
            newer += 1
    return found
