"""Groups the activities of a run into steps, and links each step to those that caused it."""

from __future__ import annotations

from bisect import bisect_right
from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Sequence
from operator import attrgetter

import msgspec
from msgspec.structs import replace

from harness.diagnosis.message_flow import periodic
from harness.storage import messages_file as kinds
from harness.storage.messages_file import Activity


class Vertex(msgspec.Struct, eq=False):
    """A step. Its ``causes`` sent the messages that it handles, or made the write that it finds synced."""

    number: int
    node: str
    time_ns: int
    position: int = 0
    received: list[Activity] = []
    sent: list[Activity] = []
    local: list[Activity] = []
    """timers, writes and trace events"""
    causes: list[Vertex] = []
    consequences: list[Vertex] = []
    previous: Vertex | None = None
    """the same node's step before this one"""
    is_periodic: bool = True


class Graph:
    """The happened-before relation of a run. ``steps`` are in the order of their execution."""

    def __init__(self, activities: Sequence[Activity]) -> None:
        activities = [one for one in activities if one.kind != kinds.STATE]
        self.is_simulated = any(one.step for one in activities)
        self._steps: dict[tuple[int, str], Vertex] = {}
        self._writes: dict[tuple[str, str], Vertex] = {}
        numbered = activities if self.is_simulated else _numbered(activities)
        for one, is_periodic in zip(numbered, periodic(activities), strict=True):
            for step in self._add(one):
                step.is_periodic &= is_periodic or one.kind == kinds.TIMER
        self.steps = sorted(self._steps.values(), key=attrgetter("number"))
        self.by_node = defaultdict[str, list[Vertex]](list)
        for position, step in enumerate(self.steps):
            own = self.by_node[step.node]
            step.position = position
            step.previous = own[-1] if own else None
            own.append(step)
            if step.previous and not (self.is_simulated or step.received):
                _link(step.previous, step)  # a real node's reply or lost message is a step of its own

    def latest(self, node: str, time_ns: int) -> Vertex | None:
        """Return the last step of ``node`` up to a time."""
        own = self.by_node.get(node, [])
        count = bisect_right(own, time_ns, key=attrgetter("time_ns"))
        return own[count - 1] if count else None

    def find(self, number: int, node: str) -> Vertex | None:
        return self._steps.get((number, node))

    def _step(self, number: int, node: str, time_ns: int) -> Vertex:
        return self._steps.setdefault((number, node), Vertex(number, node, time_ns))

    def _add(self, one: Activity) -> list[Vertex]:
        """Add an activity to the steps that it belongs to, and return them."""
        if one.kind not in kinds.ARROWS:
            return [self._add_local(one)]
        ends = []
        if one.kind != kinds.REQUEST and one.sent_step:
            ends.append(self._step(one.sent_step, one.src, _sent_ns(one)))
            ends[-1].sent.append(one)
        if has_receiving_step(one):
            ends.append(self._step(one.step, one.dst, one.time_ns))
            ends[-1].received.append(one)
        if len(ends) == 2:
            _link(*ends)
        return ends

    def _add_local(self, one: Activity) -> Vertex:
        step = self._step(one.step, one.src, one.time_ns)
        step.local.append(one)
        write = one.src, str(one.body.get("token"))
        if one.kind == kinds.WRITE:
            self._writes[write] = step
        elif one.type == "synced" and write in self._writes:
            _link(self._writes[write], step)
        return step


def has_receiving_step(one: Activity) -> bool:
    """Return whether a message belongs to a step of its receiver. Clients take no steps."""
    return one.kind == kinds.REQUEST or (one.kind == kinds.MESSAGE and one.fate == kinds.DELIVERED)


def reachable(starts: Iterable[Vertex], neighbours: Callable[[Vertex], Iterable[Vertex]]) -> Iterator[Vertex]:
    """Yield ``starts`` and the steps to which they lead, nearest first."""
    queue = list(dict.fromkeys(starts))
    seen = set(queue)
    for step in queue:
        yield step
        for other in neighbours(step):
            if other not in seen:
                seen.add(other)
                queue.append(other)


def causal_past(ends: Iterable[Vertex]) -> set[Vertex]:
    return set(reachable(ends, lambda step: [*step.causes, step.previous or step]))


def _link(cause: Vertex, consequence: Vertex) -> None:
    consequence.causes.append(cause)
    cause.consequences.append(consequence)


def _sent_ns(one: Activity) -> int:
    return one.time_ns if one.sent_ns is None else one.sent_ns


def _numbered(activities: Sequence[Activity]) -> Iterator[Activity]:
    """Make each activity of a real cluster a step. A message depends on its sender's last step before it left."""
    taken = defaultdict[str, list[Activity]](list)
    for number, one in enumerate(activities, 1):
        if has_receiving_step(one):
            before = taken[one.src]
            count = bisect_right(before, _sent_ns(one), key=attrgetter("time_ns"))
            numbered = replace(one, step=number, sent_step=before[count - 1].step if count else 0)
            taken[one.dst].append(numbered)
        else:
            numbered = replace(one, step=number, sent_step=number, sent_ns=None)
            taken[one.src].append(numbered)
        yield numbered
