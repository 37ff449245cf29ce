"""A simulated node, which can be killed, paused or resource-limited.

It feeds events to the protocol's state machine (the *core*) and executes the resulting effects, such as sends, in
order.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Mapping
from typing import Any, NamedTuple

import msgspec

from harness.errors import HarnessError
from harness.sim.network import ActiveFaults, SimLink
from harness.sim.pace import Pace
from harness.sim.processor import Processor
from harness.sim.skew import SimClock
from harness.sim.storage import DiskLatency, MakeWal, Storage
from harness.sim.timers import Timers
from harness.sim.world import World
from nemeses.disk import LOST
from nemeses.port import Damage, DiskTrouble, NodeState
from nodes import kernel, panics, usage
from nodes.kernel import CancelTimer, Core, Lie, Persist, Receive, Reply, Request, Send, SetTimer, Stored
from nodes.liar import Liar, Way, shelled
from nodes.request_limits import rejection

_encode = msgspec.msgpack.Encoder().encode
_encode_reply = msgspec.json.Encoder().encode

SIGKILL = -9
"""exit status of a node that was killed or lost power, as ``subprocess`` reports it"""
PANIC = 70
"""exit status of a node whose core raised an exception, or whose log could not be read (EX_SOFTWARE)"""


class Program(NamedTuple):
    """The program that a node runs."""

    build: Callable[[], Core]
    records: Any
    """msgspec union of the records that the core persists"""
    wal: MakeWal
    lies: Mapping[str, Way] = {}
    """Protocol-specific Byzantine behaviours, by name."""


class SimNode:
    """A simulated node.

    ``links`` are its outgoing links. ``reply(node, client, msg_id, body)`` sends an answer to a client. With
    ``timers_first`` a node that was paused handles its due timers before the messages that arrived, like event loops
    that read their sockets last.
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
        self._timers = Timers(world, self.clock, world.streams.stream("timer", name), self._timer_due)
        self._storage = Storage(world, name, latency, self._stored, self._failed)
        self._processor = Processor(world, lambda: self.up, self._go_on)
        self._headroom: int | None = None
        self._memory_left = 0
        """bytes that the node may still allocate under its memory limit"""
        self._lie = Lie()
        self._liar: Liar | None = None
        """The Byzantine wrapper around the core; None until this process is made Byzantine."""
        self._lies = 0
        """how many lies the node's earlier incarnations told"""
        self._core: Core | None = None
        self._held: deque[tuple[int, Send | Reply]] = deque()
        """messages and answers that are sent only once a write is durable, each with the number (token) of that write
        """
        self._durable_token = 0
        self._written: deque[tuple[int, int]] = deque()
        """Writes that are not yet durable, as (token, trace length at the time of the write). The length goes
        into the ``synced`` trace event.
        """
        self._backlog: list[kernel.Event] = []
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

    def start(self) -> None:
        """Start or restart the node: recover its log and pass it to a new state machine. A corrupt log crashes
        the node.
        """
        assert self._core is None, f"{self.name} is up"
        self.incarnation += 1
        self.exit_status = None
        self._memory_left = self._headroom or 0
        try:
            recovered = self._storage.open(self._program.wal, self._program.records)
        except Exception as e:  # noqa: BLE001  a node dies of any exception
            self._failed(e)
            return
        try:
            self._core = self._program.build()
        except Exception as e:  # noqa: BLE001
            self._die(PANIC, panics.KIND, panics.raised(e))
            return
        self._durable_token = self.sent_bytes = 0
        self._born = self._usage_due = self._world.time
        self._handle(kernel.Start(recovered, self._world.streams.stream("choices", self.name)))
        if self._lie.way:
            self.lie(self._lie)

    def kill(self) -> None:
        self._die(SIGKILL, "killed", {})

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

    def _go_on(self) -> None:
        if self.paused or self._processor.stopped_at is not None:
            return
        backlog, self._backlog = self._backlog, []
        if self._timers_first:
            backlog.sort(key=lambda event: type(event) is not kernel.Timer)
        for event in backlog:
            self._accept(event)

    def set_clock(self, offset_ns: int, rate_ppm: int) -> None:
        self.clock.set(self._world.time, offset_ns, rate_ppm)
        self._world.trace(self.name, "clock", {"offset_ns": offset_ns, "rate_ppm": rate_ppm})

    def set_disk(self, trouble: DiskTrouble) -> None:
        self._storage.hinder(trouble)

    def damage(self, damage: Damage) -> int:
        """Kill the node and corrupt its files. Return the number of bytes changed."""
        self.kill()
        changed = self._storage.files.damage(damage)
        if damage.how == LOST:
            self._world.trace(self.name, "disk_lost", {"lost_bytes": changed})
        return changed

    def mend(self) -> None:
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
        now = self.clock.read(time)
        ahead = self.clock.monotonic(time + second) - now.monotonic_ns - second
        return NodeState(
            incarnation=self.incarnation,
            up=self.up,
            exit_status=self.exit_status,
            paused=self.paused,
            stalled=self.stalled,
            clock_offset_ns=now.wall_ns - SimClock().read(time).wall_ns,
            clock_rate_ppm=ahead // 1_000,
            lost_bytes=self.lost_bytes,
            disk=storage.trouble.refuses or ("slow" if storage.trouble.delay_us else ""),
            refused=storage.files.refused,
            syncs=storage.syncs,
            sync_ns=storage.sync_ns,
            damaged=storage.files.damaged,
            throttled_ns=self._processor.stopped_ns,
            waited=self.waited,
            limits=", ".join(
                name
                for name, limited in (
                    ("cpu", self._processor.limited),
                    ("memory", self._headroom is not None),
                )
                if limited
            ),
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
        elif type(event) is Stored:
            try:
                self._release(event.token)
            except Exception as e:  # noqa: BLE001  a held message may be unencodable
                self._failed(e)
            else:
                self._handle(event)
        else:
            self._handle(event)

    def _handle(self, event: kernel.Event) -> None:
        budget = self._budget
        budget.left -= 1
        if budget.left < 0 and not self._pace.allows(self.name, budget, event, self._world.time):
            return
        assert self._core is not None
        try:
            effects = self._core.handle(event, self.clock.read(self._world.time))
        except Exception as e:  # noqa: BLE001  a node dies of any exception of its core
            self._die(PANIC, panics.KIND, panics.raised(e))
            return
        perform = self._perform
        try:
            for effect in effects:
                perform[type(effect)](effect)
        except Exception as e:  # noqa: BLE001
            self._failed(e)
        if self._world.time >= self._usage_due and self._core is not None:
            sample = usage.usage(self._core, self._storage.log_bytes, self.sent_bytes)
            self._world.trace(self.name, usage.KIND, sample)
            self._usage_due = self._world.time + usage.pause_ns(sample, self._world.time - self._born)

    def _failed(self, error: Exception) -> None:
        """Crash the node after an error in its log or in performing an effect, as nodes/host.py does."""
        if isinstance(error, HarnessError):
            raise error
        if isinstance(error, MemoryError):
            self._die(SIGKILL, "killed", {"why": "out of memory"})
        else:
            self._die(PANIC, panics.KIND, panics.of_host(error))

    # --- effects ------------------------------------------------------------------------------------------

    def _send(self, effect: Send) -> None:
        after = effect.after
        if after is not None and after > self._durable_token:
            self._held.append((after, effect))
            return
        try:
            link = self.links[effect.to]
        except KeyError:
            return  # no node has that name: a client may have asked to add an unknown member
        self.sent_bytes += len(_encode(effect.message))
        self.sent += 1
        link.send(effect.message)

    def _answer(self, effect: Reply) -> None:
        after = effect.after
        if after is not None and after > self._durable_token:
            self._held.append((after, effect))
        else:
            _encode_reply(effect.body)  # fails where a real node would
            self._reply(self.name, effect.client, effect.msg_id, effect.body)

    def _release(self, token: int) -> None:
        self._durable_token = token
        written, events = self._written, 0
        while written and written[0][0] <= token:
            events = written.popleft()[1]
        self._world.trace(self.name, "synced", {"events": events})
        held = self._held
        while held and held[0][0] <= token:
            effect = held.popleft()[1]
            self._perform[type(effect)](effect)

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
        self._written.append((effect.token, self._world.traced))
        self._storage.sync(effect.token)

    def _stored(self, token: int) -> None:
        self._accept(Stored(token))

    def _timer_due(self, name: str) -> None:
        self._accept(kernel.Timer(name))
