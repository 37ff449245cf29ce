"""Nodes and links that record all they do, for replays only. They schedule and draw nothing, so runs stay equal."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Sequence
from functools import partial
from operator import attrgetter
from typing import Any

import msgspec

from harness.sim.event_loop import World
from harness.sim.narrow_link import NarrowLink
from harness.sim.network import SimLink
from harness.sim.node import SimNode
from harness.sim.state_changes import changes, snapshot
from harness.sim.step_faults import tag_of
from harness.storage import messages_file as kinds
from harness.storage.messages_file import Activity
from nodes import kernel, usage
from nodes.alterations import ALTERED

UNTOLD = frozenset({usage.KIND, "invariants", "compatibility"})
"""kinds of trace events that are the harness's bookkeeping"""

Handler = Callable[..., list[Any]]
"""a core's method that takes an event or a batch and the time, and returns effects"""

_encode = msgspec.json.Encoder(enc_hook=repr).encode


class Reached(BaseException):
    """Ends a replay at the step that was asked for."""


class Tap:
    """The record of one replay.

    Changes of state are recorded between the steps ``detailed``, and then also at every restart. After the step
    ``until`` the replay ends with Reached, and ``cores`` has the cores of the running nodes. It also ends once
    ``ends()`` is true.
    If ``periods`` are given, in ns, only the activities within them are kept.
    """

    def __init__(
        self,
        detailed: range = range(0),
        until: int | None = None,
        ends: Callable[[], bool] | None = None,
        periods: Sequence[range] | None = None,
    ) -> None:
        self._ends = ends
        self._periods = None if periods is None else deque(sorted(periods, key=attrgetter("start")))
        """those that are not over"""
        self.activities: list[Activity] = []
        self.altered: list[Activity] = []
        """the messages that Byzantine nodes altered, also outside the periods"""
        self.detailed = detailed
        self.nodes: dict[str, TappedNode] = {}
        self.links: list[TappedLink] = []
        self.world: World
        self.hash_at_until: int | None = None
        """the simulator's hash in the step ``until``, if that traced an event"""
        self._until = until
        self._cores: dict[str, object] | None = None

    def parts(self, bytes_s: int) -> tuple[Callable[..., SimNode], Callable[..., SimLink]]:
        """Return the makers of nodes and links. ``bytes_s`` is the bandwidth of a link, or 0 for no limit."""
        if self.has_recorded:
            return partial(TappedNode, self), partial(NarrowLink, bytes_s) if bytes_s else SimLink
        link = partial(TappedNarrowLink, self, bytes_s) if bytes_s else partial(TappedLink, self)
        return partial(TappedNode, self), link

    def handler(self, node: TappedNode, call: Handler) -> Handler:  # noqa: ARG002  for subclasses
        """Return what to call in place of the core of a node that is about to act."""
        return call

    def acted(self, node: TappedNode) -> None:
        """Take note that a node has handled an event, or has crashed."""

    @property
    def has_recorded(self) -> bool:
        """Whether all periods are over."""
        return self._periods is not None and not self._periods

    @property
    def is_recording(self) -> bool:
        periods = self._periods
        if not periods:
            return periods is None
        time = self.world.time
        while periods and periods[0].stop <= time:
            periods.popleft()
        return bool(periods) and periods[0].start <= time

    def activity(self, kind: str, src: str, **fields: Any) -> Activity:
        return Activity(time_ns=self.world.time, step=self.world.steps, kind=kind, src=src, **fields)

    def add(self, activity: Activity, fate: str = "") -> None:
        """Record an activity. A message that was sent outside the periods is its own body until then."""
        if self.is_recording:
            now, body = self.world, activity.body
            body = body if type(body) is dict else _plain(body)
            self.activities.append(
                msgspec.structs.replace(activity, time_ns=now.time, step=now.steps, body=body, fate=fate)
            )

    def observe(self, _index: int, _time: int, node: str, kind: str, data: dict[str, Any]) -> None:
        if self.world.steps == self._until:
            self.hash_at_until = self.world.hash
        if kind not in UNTOLD and self.is_recording:
            body = {"token": self.nodes[node].synced} if kind == "synced" else _plain(data)
            self.add(self.activity(kinds.TRACE, node, type=kind, body=body))

    def finish(self) -> None:
        """Add the messages that no node had handled when the run ended."""
        left = [sent for link in self.links for _, sent in link.flying]
        left += [sent for node in self.nodes.values() for sent in node.arrived]
        for sent in sorted(left, key=lambda sent: sent.sent_step):
            self.add(sent, kinds.IN_FLIGHT)

    @property
    def cores(self) -> dict[str, object]:
        if self._cores is not None:
            return self._cores
        return {name: node.protocol_core for name, node in self.nodes.items() if node.up}

    def is_over(self) -> bool:
        """Return whether the step ``until`` has passed. From then on no core may change."""
        passed = self._until is not None and self.world.steps > self._until
        if self._cores is None and (passed or (self._ends is not None and self._ends())):
            self._cores = self.cores
            self.world.at(self.world.time, _stop)
        return self._cores is not None


def _stop(*_: object) -> None:
    raise Reached


def _plain(value: Any) -> dict[str, Any]:
    """Return a copy of a message, record or body as JSON values."""
    if isinstance(value, msgspec.Struct):
        value = msgspec.structs.asdict(value)
    try:
        plain = msgspec.json.decode(_encode(value))
    except TypeError, ValueError, OverflowError, RecursionError:
        plain = (
            {k: repr(v) for k, v in value.items() if type(k) is str} if type(value) is dict else repr(value)
        )
    return plain if isinstance(plain, dict) else {"value": plain}


class HostState(msgspec.Struct):
    """What a host holds for its core."""

    is_up: bool
    timers: list[Any]
    unsynced: list[tuple[int, int]]

    def described(self) -> dict[str, str]:
        return {
            "(process)": "running" if self.is_up else "down",
            "(timers)": ", ".join(sorted(str(name) for *_, name in self.timers)) or "none",
            "(unsynced writes)": ", ".join(f"#{token}" for token, _ in self.unsynced) or "none",
        }


class TappedNode(SimNode):
    def __init__(self, tap: Tap, world: World, name: str, *arguments: Any, **options: Any) -> None:
        super().__init__(world, name, *arguments, **options)
        tap.world, tap.nodes[name] = world, self
        self._tap = tap
        self._state: dict[str, str] | None = None
        """after the last step, even before a crash: the first step after it then shows what was lost"""
        self._reply = partial(self._replied, self._reply)
        self.arrived: list[Activity] = []
        """messages and requests that wait for the core"""
        self.synced = 0

    @property
    def protocol_core(self) -> object:
        return self._core if self._liar is None else self._liar.core

    @property
    def outer_core(self) -> object:
        """The core with the wrappers that sign its messages or make it Byzantine."""
        return self._core

    def host_state(self) -> HostState:
        return HostState(self.up, list(self.timers.pending()), list(self._written))

    def sending(self, kind: str, dst: str, type_: str, body: Any) -> Activity:
        unsynced = self._written[-1][0] if self._written else 0
        world = self._world
        return Activity(
            time_ns=world.time,
            step=world.steps,
            kind=kind,
            src=self.name,
            dst=dst,
            type=type_,
            body=body,
            sent_ns=world.time,
            sent_step=world.steps,
            unsynced=unsynced,
        )

    def expect(self, activity: Activity) -> None:
        if self.up:
            self.arrived.append(activity)
        else:
            self._tap.add(activity, kinds.DOWN)

    def _list_arrived(self, fate: str) -> None:
        for activity in self.arrived:
            self._tap.add(activity, fate)
        self.arrived.clear()

    def start(self) -> None:
        if not self._tap.is_over():
            super().start()

    def lie(self, plan: kernel.Lie) -> None:
        super().lie(plan)
        if self._liar is not None:
            self._liar.report = self._altered

    def _altered(self, data: dict[str, Any]) -> list[kernel.Effect]:
        """An event in the trace would make the replay differ from its run."""
        self._tap.altered.append(self._tap.activity(kinds.TRACE, self.name, type=ALTERED, body=data))
        return []

    def request(self, client: str, msg_id: int, body: dict[str, Any]) -> None:
        if not self._tap.has_recorded:
            fields = {**_plain(body), "msg_id": msg_id}
            type_ = str(fields.pop("type", ""))
            self.expect(self._tap.activity(kinds.REQUEST, client, dst=self.name, type=type_, body=fields))
        super().request(client, msg_id, body)

    def _replied(self, reply: Callable[..., None], node: str, client: str, msg_id: int, body: Any) -> None:
        if self._tap.is_recording:
            fields = {**_plain(body), "in_reply_to": msg_id}
            type_ = str(fields.pop("type", ""))
            self._tap.add(self.sending(kinds.REPLY, client, type_, fields), kinds.DELIVERED)
        reply(node, client, msg_id, body)

    def _step(self, call: Callable[..., list[Any]], *event: kernel.Event) -> None:
        tap = self._tap
        if tap.is_over():
            return
        if event and type(event[0]) is kernel.Timer:
            tap.add(tap.activity(kinds.TIMER, self.name, type=event[0].name))
        elif self.arrived:
            self._list_arrived(kinds.DELIVERED)
        is_restart = self._state is not None and bool(event) and type(event[0]) is kernel.Start
        is_detailed = self._world.steps in tap.detailed
        call = tap.handler(self, call)
        super()._step(partial(self._compared, call) if is_detailed or is_restart else call, *event)
        tap.acted(self)
        if self.up and not is_detailed:
            self._state = None

    def _compared(self, call: Callable[..., list[Any]], *arguments: Any) -> list[Any]:
        """Call the core, and record how its state changed."""
        before = snapshot(self.protocol_core) if self._state is None else self._state
        try:
            return call(*arguments)
        finally:
            self._state = snapshot(self.protocol_core)
            if changed := changes(before, self._state):
                self._tap.add(self._tap.activity(kinds.STATE, self.name, body=changed))

    def _persist(self, effect: kernel.Persist) -> None:
        if self._tap.is_recording:
            records = [{tag_of(type(record)): _plain(record)} for record in effect.records]
            body = {"token": effect.token, "records": records, **({} if effect.sync else {"sync": False})}
            self._tap.add(self._tap.activity(kinds.WRITE, self.name, body=body))
        super()._persist(effect)

    def _release(self, token: int) -> int:
        self.synced = token
        return super()._release(token)

    def _die(self, exit_status: int, kind: str, data: dict[str, Any]) -> None:
        self._tap.is_over()
        if self._tap.detailed and self._state is None and self.up:
            self._state = snapshot(self.protocol_core)
        unsynced = [token for token, _ in self._written]
        super()._die(exit_status, kind, data)
        self._tap.acted(self)
        if unsynced and self._tap.is_recording:
            self._tap.activities[-1].body["unsynced_writes"] = unsynced
        self._list_arrived(kinds.DOWN)


class TappedLink(SimLink):
    def __init__(self, tap: Tap, *arguments: Any) -> None:
        super().__init__(*arguments)
        tap.links.append(self)
        self._tap = tap
        self.flying: list[tuple[Any, Activity]] = []
        self._handed_over: list[tuple[Any, Activity]] = []
        """the messages that rounds have delivered, and may deliver again"""

    def send(self, message: Any) -> None:
        before = self.doubled - self.lost
        super().send(message)
        self._sent(message, 1 + self.doubled - self.lost - before)

    def misdeliver(self, message: Any, time: int | None, *, copy: bool) -> None:
        super().misdeliver(message, time, copy=copy)
        original = next((pair for pair in reversed(self._handed_over) if pair[0] is message), None)
        if copy and original is not None and self._in_force.detain is not None:
            self.flying.append(original)
        else:
            self._sent(message, int(time is not None))

    def _sent(self, message: Any, copies: int) -> None:
        body = _plain(message) if self._tap.is_recording else message
        sent = self._tap.nodes[self.src].sending(kinds.MESSAGE, self.dst, tag_of(type(message)), body)
        self.flying += [(message, sent)] * copies
        if not copies:
            self._tap.add(sent, kinds.DROPPED)

    def _landed(self, message: Any) -> Activity:
        position = 0
        while self.flying[position][0] is not message:
            position += 1
        return self.flying.pop(position)[1]

    def discard(self, message: Any) -> None:
        super().discard(message)
        self._tap.add(self._landed(message), kinds.DROPPED)

    def _arrive(self, message: Any, _: Any) -> None:
        sent = self._landed(message)
        if self._in_force.detain is not None:
            self._handed_over.append((message, sent))
        if self._in_force.is_cut((self.src, self.dst)):
            self._tap.add(sent, kinds.PARTITIONED)
        else:
            self._tap.nodes[self.dst].expect(sent)
        super()._arrive(message, None)


class TappedNarrowLink(TappedLink, NarrowLink):
    """A recording link of limited bandwidth."""
