"""The simulated cluster. It implements ``FaultPort`` (nemeses/port.py) and ``Runtime`` (harness/runtime.py)."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Container, Coroutine, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from functools import partial
from typing import Any, BinaryIO

from msgspec.structs import astuple

from checkers.liveness.hang import Hang
from checkers.liveness.positions import SCALES, position
from harness.errors import HarnessError, UsageError, as_usage_error
from harness.planning.node_settings import config_of
from harness.planning.random_streams import Streams
from harness.planning.run_options import BATCH_US, CONFIG, LINK_BYTES_S, WAKE
from harness.planning.spec import INTERVAL_S, SECOND, RunSpec
from harness.planning.subject import fair_damage
from harness.running.clients.caller import expel, farewell
from harness.running.faults.membership_changes import Roster
from harness.runtime import Believe, Mailbox
from harness.sim import value_profile
from harness.sim.costs import Costs
from harness.sim.event_loop import Observer, World
from harness.sim.frame_balance import balance, leaked
from harness.sim.interfaces import SIMULATOR
from harness.sim.invariants import Invariants
from harness.sim.mixed_versions import MixedVersions
from harness.sim.narrow_link import NarrowLink
from harness.sim.network import ActiveFaults, Latency, SimLink
from harness.sim.node import PANIC, Program, SimNode
from harness.sim.node_log import DiskLatency
from harness.sim.outgoing_links import OutgoingLinks
from harness.sim.rounds.manual_cluster import ManualCluster, Parts
from harness.sim.rounds.moves import Setting
from harness.sim.rounds.player import CLIENT_DELAY_NS, Player, Script
from harness.sim.rounds.search import Search
from harness.sim.step_faults import Armed, Traps
from harness.sim.storm_limit import EVENTS_IN_ROUNDS, Pace, limit
from harness.sim.tasks import EXPIRED, SimMailbox, Task, Tasks, Wake, wait
from harness.sim.timed_requests import OPERATOR, Asked, Prompts
from harness.user_input import decode
from nemeses.family import one_by_one
from nemeses.fault import Fault
from nemeses.links import Links
from nemeses.port import (
    ANY,
    EACH_MAX,
    Damage,
    DiskTrouble,
    Lie,
    Link,
    LinkCount,
    LinkRule,
    MembershipPort,
    NodeState,
)
from nemeses.registry import usable
from nemeses.steps import Step
from nemeses.types.step import Strike, Trap
from nemeses.types.upgrade import UpgradePort
from nodes import kernel
from nodes.description import System, no_settings
from nodes.kernel import Core
from nodes.promises import stand_ins
from workloads.port import CallTimeoutError

DRAIN_NS = 2 * SECOND
"""how long a node that shuts down waits for its hand-over and its writes, at least"""
DRAIN_POLLS = 200


OPTIONS: dict[str, type[Latency | DiskLatency]] = {"latency": Latency, "disk": DiskLatency}


OWN_STREAMS_MAX = 1_000
"""In clusters with more nodes than this, the links of a node share one random stream."""


def capabilities(spec: RunSpec, system: System) -> frozenset[str]:
    """Return the fault types that the simulator can inject in a run."""
    interfaces = set(SIMULATOR.interfaces)
    if spec.upgrade_from is None:
        interfaces.remove(UpgradePort)
    if system.membership is None:
        interfaces.remove(MembershipPort)
    return usable(frozenset(interfaces))


def option(spec: RunSpec, name: str) -> Any:
    """Decode the simulator option ``name`` from ``spec``. Raises UsageError if it is invalid."""
    kind = OPTIONS[name]
    return decode(spec.options.get(name, {}), kind, f"options.{name}", lambda _: kind.__struct_fields__)


def check_options(spec: RunSpec) -> None:
    """Raise UsageError if an option of the simulation is wrong."""
    for name in OPTIONS:
        option(spec, name)


def link_maker(spec: RunSpec) -> Callable[..., SimLink]:
    bytes_s = LINK_BYTES_S.of(spec)
    return partial(NarrowLink, bytes_s) if bytes_s else SimLink


def _as_set(links: Iterable[Link]) -> Container[Link]:
    """Return the links in a container with fast membership tests."""
    return links if isinstance(links, Links) else frozenset(links)


class SimCluster:
    """The nodes of a system in one simulated world. Time passes only in ``drive``."""

    # Python reads the attributes of an object slowly if its dictionary has more than 30.
    __slots__ = (
        "_armed",
        "_batch_ns",
        "_books",
        "_client_stream",
        "_drain_ns",
        "_earlier_bytes",
        "_earlier_syncs",
        "_fair",
        "_has_core",
        "_in_force",
        "_leader",
        "_manual",
        "_mixed",
        "_nodes",
        "_pace",
        "_pauses",
        "_prompts",
        "_roles",
        "_roster",
        "_setting",
        "_system",
        "_traps",
        "_troubled",
        "_voters",
        "_waiting",
        "capabilities",
        "core",
        "examples",
        "idle",
        "invariants",
        "may_lie",
        "nodes",
        "positions",
        "replicated_ns",
        "size",
        "tasks",
        "world",
    )

    def __init__(
        self,
        spec: RunSpec,
        system: System,
        streams: Streams,
        trace: BinaryIO | None = None,
        observers: Sequence[Observer] = (),
        on_message: Callable[[int, str, Any], None] | None = None,
        parts: tuple[Callable[..., SimNode], Callable[..., SimLink]] | None = None,
        *,
        on_step: Callable[..., None] | None = None,
    ) -> None:
        make_node, make_link = parts or (SimNode, link_maker(spec))
        self.nodes = spec.node_names()
        self.capabilities = capabilities(spec, system)
        self.size, self._system = spec.nodes, system
        self._fair = partial(fair_damage, spec, system)
        self.may_lie = system.may_lie(spec.nodes)
        self.world = World(streams, trace, [self._observe, *observers])
        self.tasks = Tasks(self.world)
        self._roles = system.roles
        self._leader: str | None = None
        self.positions: dict[tuple[str, str], int] = {}
        self.replicated_ns: int | None = None
        self._has_core = "voter-replacement" in system.monitors
        self.core: Container[str] = self.nodes
        """the nodes that replicate the log: all, unless a node has named fewer in a ``voters`` event"""
        self._voters: dict[str, tuple[str, ...]] = {}
        """node -> the voters in its latest ``members`` event, if the system has a core"""
        self._waiting: dict[tuple[str, int], Callable[[dict[str, Any], str], None]] = {}
        """(client, msg_id) -> a function to call with each answer and the name of the node that gave it"""
        self._in_force = ActiveFaults()
        self._troubled = {name: LinkCount() for name in self.nodes}
        """node -> how many of the frames that it sent were refused or altered, over all its links"""
        self._pauses = dict.fromkeys(self.nodes, 0)
        self._client_stream = streams.stream("client-link")
        latency = option(spec, "latency")
        disk = option(spec, "disk")
        self._nodes: dict[str, SimNode] = {}
        self._earlier_bytes = self._earlier_syncs = 0
        """the costs of incarnations that have been replaced, as a node counts these from its start"""
        self.idle = Costs()
        """the costs of the quiet period"""
        self._pace = Pace(limit(spec), self.world.trace)
        self._traps = Traps(self.world, self, stand_ins(system.groups))
        served = tuple(node for group in system.groups if group.serves for node in group.nodes)
        self._prompts = Prompts(self.world, system, served or self.nodes, self._request, CONFIG.of(spec))
        self._prompts.is_up = self.up
        recovery_us = max(1_000, round((spec.recovery_s or INTERVAL_S) * 1e6))
        # Another version's invariant may be one that a change relaxes on purpose.
        stops_early = spec.checks_from is None
        self._setting = Setting(
            served or self.nodes,
            system.roles.leader,
            recovery_us,
            lambda: stops_early and self.invariants.violated,
            lambda node: node not in self.members,
            [node for group in system.groups if not group.may_fail for node in group.nodes],
            has_small_limits=system.small is not no_settings,
            cues=[fault.cue for fault in spec.faults if fault.cue],
            may_fail=system.may_fail(spec.nodes),
        )
        self._manual: ManualCluster | None = None
        """the nodes while they run in rounds"""
        self.examples: dict[str, dict[str, Any]] = {}
        """type of request -> the first one that a client sent"""
        self._armed: list[Armed] = []
        self._batch_ns = BATCH_US.of(spec) * 1_000
        self._drain_ns = max(DRAIN_NS, int((spec.recovery_s or 0.0) * SECOND))
        mixed = None if spec.upgrade_from is None else MixedVersions(self.world, spec, system, self._nodes)
        self._mixed = mixed
        self.invariants = Invariants(self.world, system, self._nodes, mixed.is_new if mixed else None)

        def link(src: str, dst: str) -> SimLink:
            # To save memory in large clusters, all links from one node share a random number stream.
            stream = f"{src}>{dst}" if spec.nodes <= OWN_STREAMS_MAX else src
            receive = self._nodes[dst].receive if mixed is None else partial(mixed.receive, dst)
            return make_link(
                self.world, src, dst, latency, receive, self._in_force, self._troubled[src], stream
            )

        def build(name: str) -> Core:
            config = config_of(spec, name)
            return system.core(name, self.nodes[: spec.nodes], self.nodes[spec.nodes :], spec.bug, config)

        # As on real machines, a node knows its own address and those of the first members, and learns the rest.
        introduced = bool(spec.spares) and hasattr(build(self.nodes[0]), "address")
        addresses = {name: f"{name}:7000" for name in self.nodes} if introduced else {}
        self._roster = Roster(self, spec, system.membership, addresses)
        stepped = self.invariants.check if self.invariants.checks_states else None
        check_step = self.invariants.check_step if self.invariants.checks_steps else None

        def observed_step(*step: Any) -> None:
            assert on_step is not None
            on_step(self.world.time, *step)
            if check_step is not None:
                check_step(*step)
                value_profile.recent.clear()  # an invariant may run the protocol's code on copies

        self._books = {name: {n: addresses[n] for n in (*spec.member_names(), name)} for name in addresses}
        for name in self.nodes:
            program = Program(
                partial(build, name),
                system.records,
                system.log(spec.bug),
                system.lies,
                self._books.get(name, {}),
                stepped,
                on_message,
                check_step if on_step is None else observed_step,
                None if check_step is None else self.invariants.synced,
            )
            self._nodes[name] = make_node(
                self.world,
                name,
                program if mixed is None else mixed.first_program(name, program),
                OutgoingLinks(partial(link, name)),
                self._in_force,
                self._pace,
                disk,
                self._reply,
                timers_first=WAKE.of(spec) == "timers-first",
                batch_ns=self._batch_ns,
                traps=self._traps,
                measured=not spec.short_ns,
            )

    def drive(self, main: Coroutine[Any, Any, None]) -> None:
        """Run the simulation until the coroutine ``main`` finishes. Its exceptions propagate."""
        task: Task = self.tasks.spawn(main)
        try:
            self.world.run(task)
        finally:
            self.tasks.close()
            self.world.flush()

    def node_of(self, core: object) -> str | None:
        """Return the node that is running this core, if any."""
        return next((name for name, node in self._nodes.items() if node._core is core), None)  # noqa: SLF001

    def hang(self, node: str, frames: list[dict[str, Any]]) -> None:
        """Record that a node hangs, and halt all nodes. This is the last event of the trace."""
        self.world.only = ""
        self.world.trace(node, Hang.name, {"traceback": frames})
        self.world.only = Hang.name
        self._pace.halt(node)

    @property
    def has_failed(self) -> bool:
        """Whether a node is down after an exception, hangs, has violated an invariant or has caused a storm."""
        crashed = any(node.exit_status == PANIC for node in self._nodes.values())
        return crashed or self.invariants.violated or self._pace.has_reported

    def conclude(self) -> None:
        """Record in the trace how much the simulator itself has checked."""
        self.invariants.conclude()
        if self._mixed is not None:
            self._mixed.conclude()

    def costs(self) -> Costs:
        """Return the costs of the run so far."""
        nodes = self._nodes.values()
        return Costs(
            self.now(),
            sum(node.sent for node in nodes),
            self._earlier_bytes + sum(node.sent_bytes for node in nodes),
            self._earlier_syncs + sum(node.state().syncs for node in nodes),
        )

    async def rest_until(self, time_ns: int) -> None:
        """Sleep while no client is active, and record the costs of that time in ``idle``."""
        before = self.costs()
        await self.sleep_until(time_ns)
        self.idle = self.costs().since(before)

    def audit(self) -> None:
        """Raise HarnessError if the simulated network's frame counters do not add up."""
        if wrong := balance(self.world, self._nodes):
            raise HarnessError(f"network: {wrong}")

    # --- Runtime interface --------------------------------------------------------------------------------

    def now(self) -> int:
        return self.world.time

    async def sleep_until(self, time_ns: int) -> None:
        await self.tasks.sleep_until(time_ns)

    def mailbox(self) -> SimMailbox:
        return SimMailbox()

    def receive(self, mailbox: Mailbox, deadline_ns: int | None) -> Coroutine[Any, Any, Any]:
        assert isinstance(mailbox, SimMailbox)
        return self.tasks.receive(mailbox, deadline_ns)

    def spawn(self, coroutine: Coroutine[Any, Any, None]) -> None:
        self.tasks.spawn(coroutine)

    spawn_plain = spawn

    def run_plain(self, coroutine: Coroutine[Any, Any, Any]) -> Coroutine[Any, Any, Any]:
        return coroutine

    async def call(
        self, client: str, node: str, body: dict[str, Any], msg_id: int, timeout_ns: int
    ) -> dict[str, Any]:
        world = self.world
        world.at(world.time + self._client_delay(), self._request, node, (client, msg_id, body))

        def arm(wake: Wake) -> None:
            self._waiting[client, msg_id] = wake
            world.at(world.time + timeout_ns, wake, EXPIRED)

        reply = await wait(arm)
        self._waiting.pop((client, msg_id), None)  # two faults may send the same request at once
        if reply is EXPIRED:
            raise CallTimeoutError(f"{node} did not respond within {timeout_ns / 1e9:g} s")
        return reply  # type: ignore[no-any-return]

    async def ask_all(
        self,
        client: str,
        nodes: Sequence[str],
        body: dict[str, Any],
        msg_id: int,
        timeout_ns: int,
        believe: Believe,
    ) -> dict[str, Any]:
        world = self.world
        self.examples.setdefault(str(body.get("type")), body)
        for node in nodes:
            world.at(world.time + self._client_delay(), self._request, node, (client, msg_id, body))

        def arm(wake: Wake) -> None:
            def answered(answer: dict[str, Any], node: str) -> None:
                believed = believe(node, answer)
                if believed is not None:
                    wake(believed)

            self._waiting[client, msg_id] = answered
            world.at(world.time + timeout_ns, wake, EXPIRED)

        reply = await wait(arm)
        del self._waiting[client, msg_id]
        if reply is EXPIRED:
            if nodes:
                self._prompts.timed_out((client, msg_id, body))
            raise CallTimeoutError(f"not enough matching responses within {timeout_ns / 1e9:g} s")
        if self._prompts.armed and nodes and reply.get("type") != "error":
            self._prompts.answered(nodes[0])
        return reply  # type: ignore[no-any-return]

    def _client_delay(self) -> int:
        if self._manual is not None:
            return CLIENT_DELAY_NS
        return 100_000 + (self._client_stream.bits() * 400_000 >> 64)

    def _request(self, node: str, request: Asked) -> None:
        self.world.delivered += 1
        if (refusal := self._roster.refusal(node)) is not None:
            self._reply(node, request[0], request[1], refusal)
            return
        self._nodes[node].request(*request)

    def _reply(self, node: str, client: str, msg_id: int, body: dict[str, Any]) -> None:
        world = self.world
        world.at(world.time + self._client_delay(), self._arrive, (client, msg_id, node), body)
        if self._manual is not None:
            self._manual.replied(node, body)

    def _arrive(self, request: tuple[str, int, str], body: dict[str, Any]) -> None:
        self.world.delivered += 1
        client, msg_id, node = request
        waiting = self._waiting.get((client, msg_id))
        if waiting is not None:
            waiting(body, node)
        elif client == OPERATOR:
            self._prompts.replied(msg_id, body)

    # --- FaultPort interface ------------------------------------------------------------------------------

    async def start_all(self) -> None:
        for name in self.nodes:
            if self._roster.may_start(name):
                self._nodes[name].start()

    def last_words(self, node: str) -> str:
        del node
        return ""

    def leader(self) -> str | None:
        return self._leader

    def _observe(self, index: int, time: int, node: str, kind: str, data: dict[str, Any]) -> None:
        del index
        if self._manual is not None:
            self._manual.traced(node, kind, data)
        if kind in SCALES:
            reached = position(kind, data) or 0
            if kind == "status" and reached > self.positions.get((kind, node), reached):
                self.replicated_ns = time
            self.positions[kind, node] = reached
        elif kind == "started":
            self.positions = {place: at for place, at in self.positions.items() if place[1] != node}
        elif kind == "voters" and self._has_core and self._leader in (None, node):
            self.core = data["voters"]
        elif kind == "members" and self._has_core:
            self._voters[node] = tuple(data.get("voters") or ())
        elif kind == "role" and self._roles.leads(data):
            self._leader = node
            self._prompts.elected(node)
        elif node == self._leader and kind in ("role", "killed", "power_lost", "panic"):
            self._leader = None

    async def cut(self, links: Iterable[Link]) -> int:
        cut = _as_set(links)
        if self._prompts.armed and len(self.nodes) <= EACH_MAX:
            lost = {n: sum(((n, m) in cut) + ((m, n) in cut) for m in self.nodes) for n in self.nodes}
            self.lost(max(lost, key=lambda n: (lost[n], n == self._leader)))
        return self._in_force.cut(cut)

    async def shape(self, links: Iterable[Link], rule: LinkRule) -> int:
        return self._in_force.shape(_as_set(links), rule)

    async def release(self, handle: int) -> None:
        self._in_force.release(handle)
        self._in_force.drain(self.world)
        if leak := leaked(self._in_force):
            raise HarnessError(f"network: {leak}")

    async def leave(self, node: str) -> None:
        await farewell(self, self.nodes, node)

    async def expel(self, node: str) -> None:
        await expel(self, self.nodes, node)

    @property
    def members(self) -> tuple[str, ...]:
        return self._roster.members

    @property
    def may_fail(self) -> int:
        return self._system.may_fail(len(self.members))

    async def regroup(self, members: Sequence[str], deadline_ns: int) -> list[str]:
        return await self._roster.regroup(members, deadline_ns)

    async def roster(self) -> dict[str, tuple[str, ...]]:
        return await self._roster.member_lists()

    def up(self, node: str) -> bool:
        return self._nodes[node].up

    def serving(self, node: str) -> bool:
        return self._nodes[node].up and not self._nodes[node].paused

    async def admit(self, node: str, members: Sequence[str]) -> None:
        await self.kill(node)
        membership = self._system.membership
        if self._books and membership is not None and not membership.add:
            # Nobody is told of this node, and the first members may all have left.
            self._books[node] |= {name: self._books[name][name] for name in members}
        await self.start(node)

    async def kill(self, node: str) -> None:
        if self._nodes[node].up:
            self._nodes[node].kill()

    async def keep_down(self, node: str) -> None:
        self._roster.kept_down.add(node)
        await self.kill(node)

    async def power_loss(self, node: str, *, may_tear: bool = True) -> None:
        del may_tear  # only for third-party nodes
        if self._nodes[node].up:
            self._nodes[node].lose_power()

    async def start(self, node: str) -> None:
        self.restart(node)

    def restart(self, node: str) -> None:
        if not self._nodes[node].up and self._roster.may_start(node):
            if self._mixed is not None:
                self._mixed.prepare(node)
            self._earlier_bytes += self._nodes[node].sent_bytes
            self._earlier_syncs += self._nodes[node].state().syncs
            self._nodes[node].sent_bytes = 0
            self._nodes[node].start()
            self._prompts.restarted(node)

    @property
    def versions(self) -> Mapping[str, str]:
        assert self._mixed is not None
        return self._mixed.names

    async def install(self, node: str, version: str) -> None:
        assert self._mixed is not None
        self._mixed.installed[node] = version

    async def pause(self, node: str) -> None:
        """Pause a node that is up. A node that is paused twice needs two resumes."""
        self.freeze(node)

    def freeze(self, node: str) -> None:
        member = self._nodes[node]
        if member.up:
            self._pauses[node] = self._pauses[node] + 1 if member.paused else 1
            member.pause()

    async def resume(self, node: str) -> None:
        """Undo one pause. The node continues when all its pauses are undone. When a node dies, all its pauses end."""
        self.thaw(node)

    def thaw(self, node: str) -> None:
        member = self._nodes[node]
        if member.paused:
            self._pauses[node] -= 1
            if not self._pauses[node]:
                member.resume()

    async def set_clock(self, node: str, offset_ns: int, rate_ppm: int) -> None:
        self._nodes[node].set_clock(offset_ns, rate_ppm)

    async def set_disk(self, node: str, trouble: DiskTrouble) -> None:
        self._nodes[node].set_disk(trouble)

    async def damage(self, node: str, damage: Damage) -> int:
        return self._nodes[node].damage(self._fair(damage)) if self._nodes[node].up else 0

    async def begin_trial(self, node: str, damage: Damage) -> bool:
        del node, damage
        return False

    async def damaged_file(self, node: str) -> None:
        del node

    async def mend(self, node: str) -> None:
        self._nodes[node].mend()

    async def limit_cpu(self, node: str, percent: int) -> None:
        self._nodes[node].limit_cpu(percent)

    async def limit_memory(self, node: str, headroom_kb: int | None) -> None:
        self._nodes[node].limit_memory(headroom_kb)

    async def tend(self) -> None:
        """Do nothing: simulated systems need no repairs by an operator."""

    async def visit(self, node: str, act: Callable[[str, int], Any]) -> Any:
        del act
        raise UsageError(f"{node} is simulated, so it has no client port; set `env` to `process`")

    async def lie(self, node: str, lie: Lie) -> None:
        if self._mixed is not None:
            self._mixed.byzantine.add(node)
        with as_usage_error(ValueError):
            self._nodes[node].lie(kernel.Lie(*astuple(lie)))

    def fault_changed(self) -> None:
        """Do nothing, because simulated nodes have no logs to cut."""

    def wrote(self, node: str) -> None:
        """Note that a client has seen ``node`` acknowledge a write."""
        self._traps.writes += 1
        self._prompts.wrote(node)

    def has_unsynced(self, node: str) -> bool:
        return self._nodes[node].has_unsynced

    def lost(self, node: str) -> None:
        self._prompts.cut_off(node)

    def on_prompt(self, prompt: Callable[..., bool]) -> None:
        self._prompts.prompt = prompt

    def arm(self, trap: Trap) -> int:
        self._armed.append(armed := Armed(trap))
        self._keeper(trap).arm(armed)
        return len(self._armed) - 1

    def disarm(self, handle: int) -> list[Strike]:
        armed = self._armed[handle]
        self._keeper(armed.trap).disarm(armed)
        return armed.strikes

    @contextmanager
    def in_rounds(self, fault: Fault) -> Iterator[list[Step]]:
        parts = Parts(
            self.world, self._nodes, self._in_force, self._prompts.prompt, self.restart, self._batch_ns
        )
        setting = self._setting._replace(outage=int(fault.parameters.get("outage", 0)))
        if "dispensable" in fault.parameters:
            position = int(fault.parameters["dispensable"]) % len(self.nodes)
            setting = setting._replace(dispensable=self.nodes[position])
        search = partial(Search, setting, self.world.streams.stream("rounds"), fault.branches)
        self._prompts.retry_within_ns = 2 * setting.recovery_us * 1_000
        steps = fault.steps
        without = str(fault.parameters.get("without", "")).split()
        player = Player(parts, search, without) if steps is None else Player(parts, lambda _: Script(steps))
        self._manual = player.cluster
        self.invariants.on_near_miss = player.cluster.nearly_failed
        if self._leader is not None and setting.leader is not None:
            self._manual.traced(self._leader, "role", {"role": setting.leader})
        self._pace.change_limit(EVENTS_IN_ROUNDS, self.now())
        try:
            yield player.taken
        finally:
            self._pace.change_limit(-EVENTS_IN_ROUNDS, self.now())
            self._manual = self.invariants.on_near_miss = None
            player.close()

    def _keeper(self, trap: Trap) -> Traps | Prompts:
        return self._traps if trap.shape in self._traps.lists else self._prompts

    async def stop(self, node: str) -> None:
        """Stop a node as SIGTERM does: it hands over its duties and finishes its writes first."""
        member = self._nodes[node]
        member.retire()
        for _ in range(DRAIN_POLLS):
            if not member.up or member.drained:
                break
            await self.sleep_until(self.now() + self._drain_ns // DRAIN_POLLS)
        if member.up:
            member.exit()

    async def at_once(self, acts: Sequence[Callable[[], Awaitable[None]]]) -> None:
        await one_by_one(acts)

    async def observe(self) -> dict[str, NodeState]:
        states = {name: self._nodes[name].state() for name in self.nodes}
        for name in self._roster.asleep:
            states[name].asleep = True
        for name, voters in self._voters.items():
            states[name].core = voters
        for name, version in self._mixed.running.items() if self._mixed else ():
            states[name].version = version
        return states

    async def refresh(self) -> None:
        """Do nothing: simulated link counters are always up to date."""

    def links(self) -> dict[Link, LinkCount]:
        if len(self.nodes) > EACH_MAX:
            return {(src, ANY): LinkCount(0, c.refused, c.altered) for src, c in self._troubled.items()}
        return {
            (src, dst): self._nodes[src].links[dst].count()
            for src in self.nodes
            for dst in sorted(self._nodes[src].links)
        }
