"""A simulated node, which can be killed, paused or resource-limited.

It does what a real host does (nodes/host.py): it feeds events to the protocol's state machine (the *core*), singly or
in batches, and executes the resulting effects, such as sends, in order.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterable, Mapping
from itertools import groupby
from typing import Any, cast

import msgspec

from harness.errors import HarnessError
from harness.sim.clock_skew import WALL_EPOCH_NS, SimClock
from harness.sim.event_loop import World
from harness.sim.log_audit import MakeWal
from harness.sim.network import ActiveFaults, SimLink
from harness.sim.node_log import DiskLatency, Storage
from harness.sim.processor import Processor
from harness.sim.step_faults import Crash, Traps, tag_of
from harness.sim.storm_limit import Pace
from harness.sim.timers import Timers
from nemeses.port import Damage, DiskTrouble, NodeState
from nemeses.types.disk import LOST
from nemeses.types.step import REPLY
from nodes import kernel, panics, usage
from nodes.kernel import CancelTimer, Core, Lie, Persist, Receive, Reply, Request, Send, SetTimer, Stored
from nodes.liar import Liar, Way, shelled
from nodes.request_limits import rejection

_encode = msgspec.msgpack.Encoder().encode
_encode_reply = msgspec.json.Encoder().encode
_FROM_NETWORK = (Receive, Request)

SIGKILL = -9
"""exit status of a node that was killed or lost power, as ``subprocess`` reports it"""
PANIC = 70
"""exit status of a node whose core raised an exception, or whose log could not be read (EX_SOFTWARE)"""


class Program(msgspec.Struct, frozen=True):
    """The program that a node runs."""

    build: Callable[[], Core]
    records: Any
    """msgspec union of the records that the core persists"""
    wal: MakeWal
    lies: Mapping[str, Way] = {}
    """Protocol-specific Byzantine behaviours, by name."""
    addresses: Mapping[str, str] = {}
    """The initial address book. A node with one reaches only the nodes in it and those that its core learns of."""
    stepped: Callable[[str], None] | None = None
    """called with the name of the node after each step of its core"""
    on_message: Callable[[int, str, Any], None] | None = None
    """called with the time, the name of the node and each message that it sends"""
    stepping: Callable[[str, Core | None, Any, list[Any], kernel.Now], None] | None = None
    """called with the name, honest core, event, effects and time of each step, before the effects are performed"""
    synced: Callable[[str, int], None] | None = None
    """called with the name and the token when the disk completes a sync, before the node reacts to that"""


class SimNode:
    """A simulated node.

    ``links`` are its outgoing links. ``reply(node, client, msg_id, body)`` sends an answer to a client. With
    ``timers_first`` a node that was paused handles its due timers before the messages that arrived, like event loops
    that read their sockets last. Messages and requests that arrive within ``batch_ns`` of the first form one batch.
    ``measured`` enables the ``usage`` trace events.
    """

    def __init__(
        self,
        world: World,
        name: str,
        program: Program,
        links: Mapping[str, SimLink],
        in_force: ActiveFaults,
        pace: Pace,
        latency: DiskLatency,
        reply: Callable[[str, str, int, dict[str, Any]], None],
        *,
        timers_first: bool = False,
        batch_ns: int = 0,
        traps: Traps,
        measured: bool = True,
    ) -> None:
        self.name = name
        self.links = links
        self.clock = SimClock()
        self.incarnation = 0
        self.exit_status: int | None = None
        self.paused = False
        self.stalled = 0
        """messages that waited for the end of a pause"""
        self.waited = 0
        """messages that waited for the processor"""
        self.lost_bytes = 0
        self.sent = 0
        """frames given to links"""
        self.received = 0
        """frames that came from links"""
        self.sent_bytes = 0
        """size of the frames sent in this incarnation, as msgpack"""
        self._born = self._usage_due = 0
        self._world = world
        self._program = program
        self._in_force = in_force
        self._pace = pace
        self._budget = pace.budget()
        self._reply = reply
        self._timers_first = timers_first
        self._batch_ns = batch_ns
        self._measured = measured
        self._traps = traps
        self._timers = Timers(world, self.clock, world.streams.stream("timer", name), self._timer_due)
        self._storage = Storage(world, name, latency, self._stored, self._failed, self._traps)
        self._processor = Processor(world, lambda: self.up, self._go_on)
        self._headroom: int | None = None
        self._memory_left = 0
        """bytes that the node may still allocate under its memory limit"""
        self._lie = Lie()
        self._liar: Liar | None = None
        """The Byzantine wrapper around the core; None until this process is made Byzantine."""
        self._lies = 0
        """how often the node's earlier incarnations misbehaved"""
        self._core: Core | None = None
        self._held: list[Send | Reply] = []
        """messages and replies that are sent only once a write is durable"""
        self._durable_token = 0
        self._unsynced: set[int] = set()
        """tokens of the writes without a sync that wait for an earlier write"""
        self._written: deque[tuple[int, int]] = deque()
        """Writes not yet durable, as (token, trace length at the write), for the ``synced`` trace event."""
        self._backlog: list[kernel.Event] = []
        """events that wait for the end of a pause, for the processor, or for their batch"""
        self._perform: dict[type, Callable[[Any], None]] = {
            Send: self._send,
            Reply: self._answer,
            Persist: self._persist,
            SetTimer: self._timers.set,
            CancelTimer: self._timers.cancel,
            kernel.Trace: self._trace,
        }

    # --- lifecycle ----------------------------------------------------------------------------------------

    @property
    def up(self) -> bool:
        return self._core is not None

    @property
    def has_unsynced(self) -> bool:
        """Whether a power loss could undo a write."""
        return self._storage.has_unsynced

    @property
    def timers(self) -> Timers:
        return self._timers

    @property
    def storage(self) -> Storage:
        return self._storage

    @property
    def honest_core(self) -> Core | None:
        """The node's core; None if the node is down or has been made Byzantine."""
        return self._core if self._liar is None and not self._lies else None

    def start(self) -> None:
        """Start or restart the node: recover its log for a new state machine. A corrupt log crashes the node."""
        assert self._core is None, f"{self.name} is already running"
        self.incarnation += 1
        self.exit_status = None
        self._memory_left = self._headroom or 0
        try:
            recovered = self._storage.open(self._program.wal, self._program.records)
        except (Exception, Crash) as e:  # noqa: BLE001  a node dies of any exception
            self._failed(e)
            return
        try:
            self._core = self._program.build()
        except Exception as e:  # noqa: BLE001
            self._die(PANIC, panics.KIND, panics.raised(e))
            return
        self._durable_token = self.sent_bytes = 0
        self._born = self._usage_due = self._world.time
        choices = self._world.streams.stream("choices", self.name)
        self._handle(kernel.Start(recovered, choices, self._program.addresses))
        if self._lie.way:
            self.lie(self._lie)

    def kill(self) -> None:
        self._die(SIGKILL, "killed", {})

    def retire(self) -> None:
        """Begin a graceful shutdown: let the core hand over its duties."""
        core = self._core
        if hasattr(core, "retire") and hasattr(core, "retired") and not self.paused:
            self._step(lambda _, now: cast("kernel.RetiringCore", core).retire(now), None)

    @property
    def drained(self) -> bool:
        """Whether a node that shuts down may exit: it has handed over its duties, and its writes are durable."""
        busy = hasattr(self._core, "retire") and not getattr(self._core, "retired", True)
        return not (busy or self._backlog or self._written)

    def exit(self) -> None:
        self._die(0, "killed", {"why": "shut down"})

    def lose_power(self) -> None:
        lost = self._storage.lose_power()
        self.lost_bytes += lost
        self._die(SIGKILL, "power_lost", {"lost_bytes": lost})

    def pause(self) -> None:
        if self.up and not self.paused:
            self.paused = True
            self._world.trace(self.name, "paused", {})

    def resume(self) -> None:
        """Resume the paused node and process its queued events in arrival order."""
        if not self.paused:
            return
        self.paused = False
        self._world.trace(self.name, "resumed", {})
        self._go_on()

    def _go_on(self, *_: None) -> None:
        """Process the backlog. Consecutive messages and requests form a batch."""
        if self.paused or self._processor.stopped_at is not None:
            return
        backlog, self._backlog = self._backlog, []
        if len(backlog) == 1 and type(backlog[0]) in _FROM_NETWORK:
            self._handle(backlog[0])
            return
        if self._timers_first:
            backlog.sort(key=lambda event: type(event) is not kernel.Timer)
        incarnation = self.incarnation
        for from_network, group in groupby(backlog, lambda event: type(event) in _FROM_NETWORK):
            events = list(group)
            if from_network and len(events) > 1 and hasattr(self._core, "handle_all"):
                if all(map(self._within_budget, events)):
                    self._step(cast("kernel.BatchingCore", self._core).handle_all, events)
                continue
            for event in events:
                # As in a real event loop, an earlier event may cancel or reset a timer that has expired.
                cancelled = type(event) is kernel.Timer and not self._timers.expired(event.name)
                if self._core is not None and incarnation == self.incarnation and not cancelled:
                    self._handle(event)

    def set_clock(self, offset_ns: int, rate_ppm: int) -> None:
        before_ppm = self.clock.rate_ppm
        self.clock.set(self._world.time, offset_ns, rate_ppm)
        self._timers.rescale(before_ppm)
        self._world.trace(self.name, "clock", {"offset_ns": offset_ns, "rate_ppm": rate_ppm})

    def set_disk(self, trouble: DiskTrouble) -> None:
        self._storage.hinder(trouble)

    def damage(self, damage: Damage) -> int:
        """Kill the node and corrupt its files. Return the number of bytes changed."""
        self.kill()
        self._storage.forget()
        changed = self._storage.files.damage(damage)
        if damage.how == LOST:
            self._world.trace(self.name, "disk_lost", {"lost_bytes": changed})
        return changed

    def mend(self) -> None:
        self._storage.forget()
        self._storage.files.mend(down=not self.up)

    def limit_cpu(self, percent: int) -> None:
        self._processor.limit(percent)

    def limit_memory(self, headroom_kb: int | None) -> None:
        """Limit further memory use to ``headroom_kb`` (None: no limit). Memory use is modelled as log growth."""
        self._headroom = None if headroom_kb is None else headroom_kb << 10
        self._memory_left = self._headroom or 0

    def lie(self, plan: Lie) -> None:
        """Make the node behave Byzantine according to ``plan``, including after restarts."""
        self._lie = plan
        if self._core is None:
            return
        if self._liar is None:
            choices = self._world.streams.stream("lies", self.name)
            self._core, self._liar = shelled(self._core, self.name, self._program.lies, choices)
        for effect in self._liar.tell(plan):
            self._perform[type(effect)](effect)

    def state(self) -> NodeState:
        """Return a snapshot of the node's process, clock, disk and resource state."""
        time, second, storage = self._world.time, 1_000_000_000, self._storage
        limits = ["cpu"] * self._processor.limited + ["memory"] * (self._headroom is not None)
        now = self.clock.read(time)
        ahead = self.clock.monotonic(time + second) - now.monotonic_ns - second
        return NodeState(
            incarnation=self.incarnation,
            up=self.up,
            exit_status=self.exit_status,
            paused=self.paused,
            stalled=self.stalled,
            clock_offset_ns=now.wall_ns - WALL_EPOCH_NS - time,
            clock_rate_ppm=ahead // 1_000,
            lost_bytes=self.lost_bytes,
            disk=storage.trouble.refuses or ("slow" if storage.trouble.delay_us else ""),
            refused=storage.files.refused,
            syncs=storage.syncs,
            sync_ns=storage.sync_ns,
            damaged=storage.files.damaged,
            throttled_ns=self._processor.stopped_ns,
            waited=self.waited,
            limits=", ".join(limits),
            lying=self._liar.plan.way if self._liar is not None else "",
            lies=self._lies + (self._liar.lies if self._liar is not None else 0),
        )

    def _die(self, exit_status: int, kind: str, data: dict[str, Any]) -> None:
        self._core = None
        if self._liar is not None:
            self._lies += self._liar.lies
            self._liar = None
        self.exit_status = exit_status
        self.paused = False
        self._timers.clear()
        self._storage.close()
        self._held.clear()
        self._written.clear()
        self._unsynced.clear()
        self._backlog = []
        self._world.trace(self.name, kind, data)

    # --- events -------------------------------------------------------------------------------------------

    def receive(self, src: str, message: Any) -> None:
        self.received += 1
        if self._in_force.cuts:
            self._in_force.passed((src, self.name))
        self._accept(Receive(src, message))

    def request(self, client: str, msg_id: int, body: dict[str, Any]) -> None:
        rejected = rejection(client, body)
        if rejected is None:
            self._accept(Request(client, msg_id, body))
        elif self.up and not self.paused:
            self._reply(self.name, client, msg_id, rejected)

    def _accept(self, event: kernel.Event) -> None:
        if self._core is None:
            return
        if self.paused:
            self.stalled += 1
            self._backlog.append(event)
        elif self._processor.stopped_at is not None:
            self.waited += 1
            self._backlog.append(event)
        elif self._batch_ns and type(event) in _FROM_NETWORK:
            if not self._backlog:
                self._world.at(self._world.time + self._batch_ns, self._go_on)
            self._backlog.append(event)
        else:
            self._handle(event)

    def _within_budget(self, event: kernel.Event) -> bool:
        budget = self._budget
        budget.left -= 1
        return budget.left >= 0 or self._pace.allows(self.name, budget, event, self._world.time)

    def _handle(self, event: kernel.Event) -> None:
        if type(event) is Stored:
            event = Stored(self._release(event.token))
        core, budget = self._core, self._budget
        if core is None:
            return
        if budget.left > 0:  # the usual case of ``_within_budget``, without a call
            budget.left -= 1
        elif not self._within_budget(event):
            return
        self._step(core.handle, event)

    def _step(self, call: Callable[[Any, kernel.Now], list[Any]], given: Any) -> None:
        """Call the core with an event or a batch and the present time, and perform its effects."""
        try:
            now = self.clock.read(self._world.time)
            effects = call(given, now)
        except Exception as e:  # noqa: BLE001  a node dies of any exception of its core
            self._die(PANIC, panics.KIND, panics.raised(e))
            return
        if self._program.stepping is not None:
            self._program.stepping(self.name, self.honest_core, given, effects, now)
        self._perform_all(effects)
        if self._program.stepped is not None:
            self._program.stepped(self.name)
        if self._measured and self._world.time >= self._usage_due and self._core is not None:
            sample = usage.usage(
                self._core, self._storage.log_bytes, self.sent_bytes, self._storage.snapshots
            )
            self._world.trace(self.name, usage.KIND, sample)
            self._usage_due = self._world.time + usage.pause_ns(sample, self._world.time - self._born)

    def _failed(self, error: Exception | Crash) -> None:
        """End the node at a trap, or after an error in its log or in performing an effect, as nodes/host.py does."""
        if isinstance(error, HarnessError):
            raise error
        if isinstance(error, Crash):
            (self.lose_power if error.power_loss else self.kill)()
        elif isinstance(error, MemoryError):
            self._die(SIGKILL, "killed", {"why": "out of memory"})
        else:
            self._die(PANIC, panics.KIND, panics.of_host(error))

    # --- effects ------------------------------------------------------------------------------------------

    def _perform_all(self, effects: Iterable[Any]) -> None:
        perform = self._perform
        try:
            rest = iter(effects)  # a core may have returned None
            for effect in rest:
                perform[type(effect)](effect)
        except (Exception, Crash) as e:  # noqa: BLE001
            # A real host writes a step's trace events first, so the log has no change that the trace lacks.
            for effect in rest if isinstance(e, OSError | MemoryError | Crash) else ():
                if type(effect) is kernel.Trace:
                    self._trace(effect)
            self._failed(e)

    def _send(self, effect: Send) -> None:
        after = effect.after
        if after is not None and after > self._durable_token:
            self._held.append(effect)
            return
        book, traps, message = self._program.addresses, self._traps, effect.message
        if book and effect.to not in book and not self._learned(effect.to):
            return
        try:
            link = self.links[effect.to]
        except KeyError:
            return  # no node has that name: a client may have asked to add an unknown member
        self.sent_bytes += len(_encode(message))
        self.sent += 1
        if self._program.on_message is not None:
            self._program.on_message(self._world.time, self.name, message)
        if not (traps.on_message and traps.intercept(link, message)):
            link.send(message)
        if traps.after_send:
            traps.sent(self.name, tag_of(type(message)), effect.to)

    def _learned(self, peer: str) -> bool:
        """Return whether the core knows the address of a peer that is not in the node's address book."""
        core = self._liar.core if self._liar is not None else self._core
        return bool(cast("kernel.IntroducingCore", core).address(peer))

    def _answer(self, effect: Reply) -> None:
        after = effect.after
        if after is not None and after > self._durable_token:
            self._held.append(effect)
            return
        _encode_reply(effect.body)  # fails where a real node would
        self._reply(self.name, effect.client, effect.msg_id, effect.body)
        if self._traps.after_send:
            self._traps.sent(self.name, REPLY, effect.client)

    def _release(self, token: int) -> int:
        """Send what waited for the writes up to ``token``, and for any without a sync that follow them directly.

        Returns the token of the last of these writes.
        """
        written, events = self._written, None
        while written and written[0][0] <= token:
            events = written.popleft()[1]
        if events is not None:
            self._world.trace(self.name, "synced", {"events": events})
        token = max(token, self._durable_token)
        while token + 1 in self._unsynced:
            token += 1
        self._durable_token = token
        if self._unsynced:
            self._unsynced = {later for later in self._unsynced if later > token}
        if self._held:
            held, self._held = self._held, []
            self._perform_all(held)
        return token

    def _trace(self, effect: kernel.Trace) -> None:
        data = effect.data
        if effect.kind == "started":
            data = {**data, "incarnation": self.incarnation}
        self._world.trace(self.name, effect.kind, data)

    def _persist(self, effect: Persist) -> None:
        size = self._storage.write(effect.records, effect.compacts)
        if self._headroom is not None:
            self._memory_left -= size
            if self._memory_left < 0:
                raise MemoryError
        if effect.sync:
            self._written.append((effect.token, self._world.traced))
            self._storage.sync(effect.token)
            return
        self._unsynced.add(effect.token)
        if self._durable_token == effect.token - 1:
            self._world.at(self._world.time, self._stored_without_sync, self.incarnation, effect.token)

    def _stored_without_sync(self, incarnation: int, token: int) -> None:
        if incarnation == self.incarnation and token > self._durable_token:
            self._accept(Stored(token))

    def _stored(self, token: int) -> None:
        if self._program.synced is not None:
            self._program.synced(self.name, token)
        self._accept(Stored(token))

    def _timer_due(self, name: str) -> None:
        self._accept(kernel.Timer(name))
