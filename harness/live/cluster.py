"""The cluster of every real run. It implements the fault interfaces (nemeses/port.py) and ``Runtime``."""

from __future__ import annotations

import asyncio
import errno
import os
import time
from collections.abc import Awaitable, Callable, Collection, Container, Iterable, Mapping, Sequence
from contextlib import AbstractAsyncContextManager, ExitStack, suppress
from functools import partial
from typing import Any, Protocol

import msgspec

from checkers.liveness.repairs import AFTER_DISK_ERROR
from harness.errors import UsageError
from harness.live import guest_kernel, settings
from harness.live.costs import CostMeter
from harness.live.errors import OutOfReachError, StartError
from harness.live.faults import disk_events
from harness.live.faults.cables import Cables
from harness.live.faults.firewall import Firewall
from harness.live.faults.netem import Netem
from harness.live.file_changes import FileChanges
from harness.live.links.linkfaults import LinkFaults, Replies
from harness.live.links.message_replies import MessageReplies
from harness.live.links.recorded_network import RecordedNetwork
from harness.live.links.stdio_network import Network
from harness.live.links.tcp_proxies import LinkProxies
from harness.live.links.wires import Wires
from harness.live.members import inner_crashes, log_limit
from harness.live.members.clock_readings import Reading, error_of_clock
from harness.live.members.crash_stacks import stack_of_exit
from harness.live.members.escapes import EscapeWatch
from harness.live.members.liars import Interceptor, NativeLiar
from harness.live.members.listener import Listener
from harness.live.members.machine_faults import Machine, after_disk_error
from harness.live.members.maelstrom_services import services
from harness.live.members.member import Member
from harness.live.members.router import Router
from harness.live.members.startup import StartRules, Startup, until_serving
from harness.live.node_logs import note_size
from harness.live.operators import Operator
from harness.live.runtime import LiveRuntime, cancel_all, line
from harness.live.third_party.maintenance import Maintenance
from harness.live.third_party.points import Points
from harness.live.third_party.versioned_program import unused_sources
from harness.live.trace import Event, Follower, Line
from harness.planning.random_streams import Streams
from harness.planning.run_options import REPLY_PATTERN, TRACE_WRITES
from harness.planning.spec import SECOND
from harness.planning.subject import Subject, fair_damage
from harness.planning.upgrades import version_names
from harness.running.clients.caller import client_name, expel, farewell
from harness.running.faults.membership_changes import Roster
from harness.storage.logs import LOG_FILE, write_times
from harness.storage.messages_file import REPLY, REQUEST
from harness.systems.port import UNANSWERED, UNSERVED
from harness.systems.user_client import run_in_thread
from nemeses.crash_points import FOLLOWER, LEADER, RECOVERY, SERVICE, Answer, Arrival, LockPointPort
from nemeses.port import Damage, DamagedFile, DataPort, DiskTrouble, Lie, Link, LinkCount, LinkRule, NodeState
from nemeses.services import Services
from nemeses.types.disk import LOST
from nemeses.types.lose_reply import CLIENTS, ReplyLoss
from nemeses.types.maintenance import Outcomes, Work
from nodes.description import minority
from nodes.panics import EXCEPTION
from workloads.port import CallTimeoutError

CONTROL = "c1000000400"
"""the client name under which the harness itself speaks to nodes"""
INIT_PROCESS = 1_100_000_000
"""As in Maelstrom, each ``init`` is the first request of a new client. Their numbers follow this one."""
READING_S = 0.5
Hear = Callable[[str, Line], None]
"""called with each trace event as it happens: the node, and the line that it wrote"""


class Containers(Protocol):
    """Replaces the containers of nodes that are down, as ``ContainerPort`` describes."""

    async def remove(self, node: str, *, keeps_files: bool) -> None: ...
    def identity(self, node: str) -> tuple[str, str]: ...


class DependentNodes(Protocol):
    """Restarts the nodes that depend on one that is replaced (harness/live/compose/dependents.py)."""

    async def stop(self, node: str, *, but: Collection[str] = ()) -> None: ...
    def release(self, node: str) -> None: ...
    async def started(self, node: str) -> None: ...


class LiveCluster(LiveRuntime):
    """The real nodes of a run, on a network that the harness controls.

    The environment supplies the ``members``. ``able`` names the faults that they are prepared for, and ``hear`` is
    called with each trace event.

    Nodes communicate through ``proxies`` if given; otherwise the harness forwards their messages. The optional
    ``firewall`` creates partitions, ``netem`` delays and drops packets, ``replies`` drops TCP replies, and ``points``
    holds threads at crash points. ``rules`` and ``operators`` say how the system is started and kept running.
    """

    cables: Cables | None = None
    containers: Containers | None = None
    services: Services | None = None
    dependents: DependentNodes | None = None
    """all four are set by the environments that have them"""

    def __init__(
        self,
        subject: Subject,
        able: frozenset[str],
        members: Sequence[Member],
        hear: Hear,
        proxies: Wires | None = None,
        firewall: Firewall | None = None,
        netem: Netem | None = None,
        *,
        rules: StartRules | None = None,
        operators: Sequence[Operator] = (),
        points: Points | None = None,
        replies: Replies | None = None,
        maintenance: Maintenance | None = None,
    ) -> None:
        spec, streams, system = subject.spec, subject.streams, subject.system
        self.nodes = spec.node_names()
        self.capabilities = able
        self.size = spec.nodes
        self._may_fail = system.may_fail if system is not None else minority
        self._has_core = system is not None and "voter-replacement" in system.monitors
        self._fair = partial(fair_damage, spec, system)
        self.may_lie = subject.sut.may_lie(spec.nodes)
        self._recovers_from_disk_errors = bool(subject.sut.promises.recovers_from_disk_errors)
        self._roster = Roster(self, spec, subject.membership)
        self.own = system is not None
        self._damages_files = not self.own and DataPort in (subject.interfaces or ())
        self._has_adapter = subject.adapter is not None
        self._can_escape = not (self._has_adapter and spec.traits.has_containers)
        """no process leaves its container, whose published port answers even if it is dead"""
        self.traced = self.own or subject.adapter is not None
        """whether each incarnation of a node has a trace, written by the node or by its probes"""
        self.means: dict[str, str] = {}
        """family of faults -> the mechanism that injects them, if there are several; the run's record shows it"""
        self.world: list[Event] = []
        self.folders = {member.name: member.folder for member in members}
        latency = settings.latency(spec)
        self.startup = Startup(rules or StartRules(settings.init_timeout_s(spec)), members, self._init)
        super().__init__(self._request)
        self._members = {member.name: member for member in members}
        self.versions = version_names(spec) if spec.upgrade_from is not None else {}
        self._router = Router(
            self._members, services(streams), self._send, self._replied, numbered=bool(spec.bin)
        )
        self.recorded = (
            RecordedNetwork(latency, streams, self._router.deliver, time.monotonic_ns, self.up)
            if spec.bin
            else None
        )
        if self.recorded is not None:
            self._router.on_served = self.recorded.served
        self._carrier = self.recorded or Network(latency, streams, self._router.deliver)
        self.network: Wires = self._carrier if proxies is None else proxies
        if isinstance(proxies, LinkProxies):
            proxies.latency = latency
            proxies.arrived = self._router.arrived
        self.counts_all_messages = bool(spec.bin) and self.network is self._carrier
        is_carried = isinstance(proxies, LinkProxies) or (
            spec.has_local_processes and subject.adapter is None
        )
        self._cost_meter = CostMeter(members, self.network if is_carried else None)
        self._message_replies = MessageReplies(REPLY_PATTERN.of(spec))
        self._replies = replies or self._message_replies
        self._maintenance = maintenance
        self._points = points or Points()
        self._points.role = self.role
        self._points.sees_locks = subject.may_use(LockPointPort)
        self._points.traces_writes = TRACE_WRITES.of(subject.spec)
        self._operators = operators
        for operator in operators:
            operator.cluster = self
        self._link_faults = LinkFaults(self.network, firewall, netem)
        self._power = {name: streams.stream("power", name) for name in self.nodes}
        self._follower = Follower(hear, subject.roles)
        self.files = FileChanges(self.folders.values())
        self.files.on("trace-", self._follower.poll)
        self.files.on(LOG_FILE, self._date_logs)
        # A protocol's node has no children, and writes its exceptions to the trace itself.
        watched = [] if self.own else [member.runner for member in members]
        self._log_limit = log_limit.LogLimit([member.runner for member in members])
        self._inner_crashes = inner_crashes.InnerCrashes(watched, self.note, self._log_limit.keep_offset)
        self.files.on(LOG_FILE, self._inner_crashes.read_logs, inner_crashes.GAP_S)
        self.files.on(LOG_FILE, partial(self._log_limit.trim, self._inner_crashes.scanned), log_limit.GAP_S)
        self._disk_events = disk_events.DiskEventReader(self.folders, hear)
        self.files.on(disk_events.FILE, self._disk_events.poll)
        self._control_id = 0
        self._restarting: set[str] = set()
        self._has_plain_disk = spec.traits.has_native_processes
        """whether the nodes write to this machine's disk, and no fault has interfered with that yet"""
        """the nodes that have crashed, and that an operator will restart"""
        self._own_clients = {CONTROL}
        """the clients that are the harness itself"""
        self.driven_nodes: set[str] = set()
        """the nodes whose address a driver or a ``setup`` function has asked for"""
        self.checked_nodes: set[str] = set()
        """the nodes whose address a check has asked for"""
        listener = Listener(self._router.on_line, self._on_exit, self.note, self.fail)
        for member in members:
            member.attach(listener)
            ask = partial(self._control, member, seconds=READING_S)
            member.machine = Machine(member, ask)
            member.byzantine = NativeLiar(ask) if self.own else self._interceptor(member, streams)

    def _interceptor(self, member: Member, streams: Streams) -> Interceptor:
        name = member.name
        return Interceptor(
            name,
            self.nodes,
            streams.stream("lies", name),
            write=member.channel.write,
            send=partial(self._send, name),
            reply=partial(self.replied, name),
            trace=partial(self.note, name),
        )

    # --- lifecycle ----------------------------------------------------------------------------------------

    async def start_all(self) -> None:
        """Start every node, and start the run's clock once the cluster is set up. Raises StartError."""
        self._inner_crashes.open()
        for operator in self._operators:
            await operator.prepare()
        awake = [member for name, member in self._members.items() if self._roster.may_start(name)]
        tasks = [asyncio.ensure_future(self._start_first(member)) for member in awake]
        try:
            await asyncio.gather(*tasks)
        finally:
            await cancel_all(tasks)
        for operator in self._operators:
            await operator.set_up()
        if self._damages_files:
            await asyncio.gather(*(member.machine.copy_data() for member in awake))
        await self._cost_meter.begin()
        self.begin()
        if guest_kernel.is_running():
            guest_kernel.tell(f"origin {self.origin_ns}")

    async def _start_first(self, member: Member) -> None:
        """Start a node for the first time, and again if it exits and the rules say so. Raises StartError."""
        rules = self.startup.rules
        deadline = time.monotonic() + rules.timeout_s
        while True:
            try:
                await self._spawn(member)
                return await self._initialise_or_kill(member)
            except StartError:
                if self._follower.panicked.get(member.name) == EXCEPTION:
                    return None  # an exception in the protocol is a finding, so the run goes on
                has_crashed = member.exited.is_set() and not member.killing
                if rules.retry_s is None or not has_crashed or time.monotonic() + rules.retry_s > deadline:
                    raise
                await asyncio.sleep(rules.retry_s)
                if self.is_kept_down(member.name):  # it was a job, and has finished
                    return None

    async def tend(self) -> None:
        """Wait until the system has recovered from the last fault, and have the operators repair it."""
        await self._cost_meter.end()
        await asyncio.gather(
            until_serving(self._members.values(), self.startup.rules.timeout_s),
            *(operator.await_recovery() for operator in self._operators),
        )
        for operator in self._operators:
            await operator.repair()

    async def close(self) -> None:
        """Kill every node and release its resources."""
        await self._inner_crashes.close()
        await self.cancel()
        for name, member in self._members.items():
            if not self.own and member.initialised and member.spoke_ns and member.unanswered:
                self.note(name, "silent", {"received": member.unanswered}, member.spoke_ns)
        await asyncio.gather(*(member.close() for member in self._members.values()))
        self._follower.close()
        self._disk_events.close()
        for operator in self._operators:
            await operator.close()

    async def watch_logs(self) -> None:
        """Follow the nodes' traces, logs and other output until this coroutine is cancelled."""
        try:
            await self.files.follow()
        except Exception as e:  # noqa: BLE001  nothing awaits this coroutine, so it ends the run itself
            self.fail(e)

    def _date_logs(self) -> None:
        """Date the lines of the logs that local processes write. Containers date their own."""
        for member in self._members.values():
            runner = member.runner
            if runner.writes_log and note_size(runner.folder, runner.log_sizes):
                member.channel.logged()

    def fault_changed(self) -> None:
        self._log_limit.keep_present()

    def finish_logs(self) -> None:
        """Cut the logs that are too long, and store the times of their lines. The nodes must have ended."""
        self._log_limit.finish()
        for name, member in self._members.items():
            if sizes := member.runner.log_sizes:
                with suppress(OSError):  # the folder of an interactive cluster may have been deleted
                    write_times(self.folders[name], ((at - self.origin_ns, size) for at, size in sizes))

    def write_used(self) -> None:
        """Store what each node ran. The nodes must have ended."""
        for member in self._members.values():
            member.runner.footprint.write()

    def figures(self) -> dict[str, Any]:
        """Return run statistics: message counts, starts per node, and the fault-injection mechanisms used."""
        counts = self.links()
        unused = unused_sources(member.runner.program for member in self._members.values())
        return {
            **({"unused_versions": unused} if unused else {}),
            **({"costs": self._cost_meter.costs} if self._cost_meter.costs else {}),
            **{name: value for operator in self._operators for name, value in operator.figures().items()},
            "delivered": sum(c.delivered for c in counts.values()),
            **({"direct": True} if self.traced and not self.own else {}),
            "refused": sum(c.refused for c in counts.values()),
            "garbage": {name: member.garbage for name, member in self._members.items() if member.garbage},
            **({"means": self.means} if self.means else {}),
            "incarnations": {name: member.incarnation for name, member in self._members.items()},
        }

    async def _spawn(self, member: Member) -> None:
        """Start a new process for the node. Raises StartError if that fails."""
        for operator in self._operators:
            await operator.starting(member)
        await member.spawn()
        self._inner_crashes.started(member.runner)
        if self.traced:
            self._follower.started(member.name, member.folder / f"trace-{member.incarnation}.jsonl")

    async def _initialise(self, member: Member) -> None:
        """Wait for the node's ``init_ok``, and apply the faults that outlast a restart. Raises StartError."""
        await self.startup.await_init(member)
        if member.up:  # it may have exited right after its answer
            self._router.admit(member.name)
            member.runner.started()
        if not self.own:
            self.note(member.name, "started", {})
        if self.own and "clock" in self.capabilities:
            await self._set_clock(member)
        await member.machine.started()
        await member.byzantine.started()

    async def _initialise_or_kill(self, member: Member) -> None:
        try:
            await self._initialise(member)
        except BaseException:
            member.gone()
            await member.kill()
            raise

    async def _initialise_eventually(self, member: Member, incarnation: int) -> None:
        while member.up and member.incarnation == incarnation and not member.initialised:
            # On StartError the node is either still starting (retry) or has exited (already in the trace).
            with suppress(StartError):
                await self._initialise(member)

    async def _init(self, node: str, seconds: float) -> dict[str, Any]:
        """Send ``init`` to a node and return the reply. Raises CallTimeoutError."""
        members = self._members[node].runner.program.members or self.nodes[: self.size]
        body = {"type": "init", "node_id": node, "node_ids": members}
        if spares := tuple(name for name in self.nodes if name not in members):
            body["spares"] = spares
        client = client_name(INIT_PROCESS + len(self._own_clients))
        self._own_clients.add(client)
        return await self.call(client, node, body, 1, int(seconds * SECOND))

    async def _control(self, member: Member, body: dict[str, Any], seconds: float) -> dict[str, Any]:
        """Send a control request from the harness to a node and return the reply. Raises CallTimeoutError."""
        self._control_id += 1
        name = member.name
        return await self.call(CONTROL, name, body, self._control_id, int(seconds * SECOND))

    # --- messages -----------------------------------------------------------------------------------------

    def _request(self, client: str, node: str, data: bytes) -> None:
        """Send a client's request. If the node is a third-party program that is down, fail the request
        immediately.
        """
        member = self._members[node]
        if self.recorded is not None:
            self.recorded.keep(REQUEST, client, node, data)
        self._message_replies.asked(client, node, data)
        if client in self._own_clients:
            self._router.hand(node, data)
        elif (refusal := self._roster.refusal(node)) is not None:
            self.refuse(node, refusal, but=self._own_clients)
        elif self.own or member.initialised:
            self._router.deliver(node, data)
        else:
            text = f"{node} is down" + (f": it {member.end}" if member.end else "")
            self.refuse(node, {"type": "error", "code": UNSERVED, "text": text}, but=self._own_clients)

    def _replied(self, node: str, client: str, body: dict[str, Any]) -> None:
        if client not in self._own_clients and body.get("type") != "error":
            self._members[node].machine.has_served = True
        if client not in self._own_clients and self._message_replies.drops((node, CLIENTS), client, body):
            return
        if self.recorded is not None:
            self.recorded.keep(REPLY, node, client, line(node, client, body))
        self.replied(node, client, body)

    def _send(self, src: str, dst: str, data: bytes) -> None:
        if self._message_replies.passes(src, dst, data):
            self._carrier.send(src, dst, data)

    def _on_exit(self, node: str) -> None:
        member = self._members[node]
        self._follower.ended(node)
        self._inner_crashes.read_log(node)
        self._log_limit.keep_present()
        status = member.runner.exit_status
        # An exit is unexpected unless the harness killed the node, the host became unreachable (no exit status), or
        # the node is being removed from the cluster.
        by_itself = not member.killing and status is not None and node not in self._roster.leaving
        last_words = member.channel.last_words() if by_itself else ""
        if by_itself:
            member.end = f"{member.runner.describe_exit()}: {last_words}".rstrip(": ")
            if self._has_plain_disk and os.strerror(errno.ENOSPC).lower() in member.end.lower():
                self.fail(OSError(f"{os.strerror(errno.ENOSPC)}: {node} {member.end}"))
        if not self.own:
            text = f"{node} {member.end or 'was killed'}"
            self.refuse(node, {"type": "error", "code": UNANSWERED, "text": text}, but=self._own_clients)
        if member.losing_power:
            return  # ``power_loss`` writes the event to the trace, once it knows how much data was lost
        if by_itself:
            circumstances = {
                "job": any(operator.is_job(member) for operator in self._operators),
                "joining": not self.own and node not in self._roster.members,
                "supervised": self._restart_if_supervised(member),
                "stack": stack_of_exit(member.folder / LOG_FILE, last_words),
            }
            if node not in self._follower.panicked:
                known = {name: value for name, value in circumstances.items() if value}
                self.note(node, "panic", {"why": member.end, "exit_status": status, **known})
        else:
            self.note(node, "killed", {"exit_status": status, **member.repair})

    def _restart_if_supervised(self, member: Member) -> bool:
        """Plan the restart of a node that has stopped by itself. Return whether a supervisor does that."""
        for operator in self._operators:
            if (delay_s := operator.restart_delay_s(member)) is not None:
                self._restarting.add(member.name)
                self.spawn(self._restart(member.name, delay_s))
                return True
        # If the node crashed on a disk fault that has already been healed, nothing else will restart it.
        if member.machine.outlived:
            self.spawn(self.start(member.name))
        return False

    async def _restart(self, node: str, after_s: float) -> None:
        await asyncio.sleep(after_s)
        await self.start(node)

    async def serve(self, workload: str) -> None:
        """Get ready for the requests of another workload."""
        await asyncio.gather(*(member.channel.serve(workload) for member in self._members.values()))

    # --- for operators and users' code --------------------------------------------------------------------

    def exit_reason(self, node: str) -> str:
        """Return how a node exited by itself, or "" if it runs or was killed."""
        return self._members[node].end

    def address(self, node: str, port: int, *, for_check: bool = False) -> str:
        """Return the ``host:port`` at which this machine reaches a node's port. Any thread may call this."""
        (self.checked_nodes if for_check else self.driven_nodes).add(node)
        try:
            for operator in self._operators:
                operator.check_address(node, port)
        except UsageError as e:
            self._loop.call_soon_threadsafe(self.fail, e)  # a driver's exception alone would not end the run
            raise
        endpoint = self._members[node].channel.endpoint(port)
        if endpoint is None:
            raise UsageError(f"{node}: only the nodes of third-party systems have addresses for drivers")
        return "{}:{}".format(*endpoint)

    def exec(self, node: str, argv: Sequence[str]) -> str:
        """Run a program beside a node, and return its output. Any thread may call this, and it blocks."""
        if not self.up(node):
            raise ConnectionError(f"{node} is down")
        return self._members[node].runner.exec(list(argv))

    def member(self, node: str) -> Member:
        return self._members[node]

    def in_progress(self, node: str, client: str, msg_id: int) -> bool:
        return self._members[node].channel.in_progress(client, msg_id)

    def fail(self, error: Exception) -> None:
        """End the run with an error."""
        if not self.failed.done():
            self.failed.set_exception(error)

    def last_words(self, node: str) -> str:
        return self._members[node].channel.last_words()

    def note(self, node: str, kind: str, data: dict[str, Any], at_ns: int = 0) -> None:
        """Add an event about a node to the trace. It happens now, unless ``at_ns`` gives its monotonic time."""
        member = self._members[node]
        self.world.append(Event(at_ns or time.monotonic_ns(), node, member.incarnation, 1 << 60, kind, data))

    # --- FaultPort interface ------------------------------------------------------------------------------

    async def at_once(self, acts: Sequence[Callable[[], Awaitable[None]]]) -> None:
        done = await asyncio.gather(*(act() for act in acts), return_exceptions=True)
        for error in done:
            if isinstance(error, BaseException):
                raise error

    def leader(self) -> str | None:
        return self._follower.leader() if self.traced else None

    def is_settled(self, gone: Container[str]) -> bool:
        present = [name for name in self.members if name not in gone]
        return all(map(self.serving, present)) and self._follower.is_settled(present)

    async def cut(self, links: Iterable[Link]) -> int:
        return await self._link_faults.cut(links)

    async def shape(self, links: Iterable[Link], rule: LinkRule) -> int:
        return await self._link_faults.shape(links, rule)

    async def release(self, handle: int) -> None:
        await self._link_faults.release(handle)

    async def lose_replies(self, loss: ReplyLoss) -> None:
        await self._replies.lose(loss)

    async def deliver_replies(self, loss: ReplyLoss) -> None:
        await self._replies.deliver(loss)

    async def maintenance_operations(self) -> Sequence[str]:
        assert self._maintenance is not None  # the fault is offered only for third-party systems
        return await self._maintenance.operations()

    def maintaining(self, work: Work) -> AbstractAsyncContextManager[Mapping[str, Outcomes]]:
        assert self._maintenance is not None
        return self._maintenance.doing(work)

    async def hold(self, decide: Callable[[Arrival], Answer], is_over: Callable[[], bool]) -> Arrival | None:
        return await self._points.hold(decide, is_over)

    def role(self, node: str) -> str:
        """Return the role by which crash points are told apart."""
        member = self._members[node]
        if not (member.initialised and member.channel.has_recovered):
            return RECOVERY
        leader = self.leader()
        if leader is None:
            return SERVICE
        return LEADER if leader == node else FOLLOWER

    async def leave(self, node: str) -> None:
        await farewell(self, self.nodes, node)

    async def expel(self, node: str) -> None:
        await expel(self, self.nodes, node)

    @property
    def members(self) -> tuple[str, ...]:
        return self._roster.members

    @property
    def may_fail(self) -> int:
        return self._may_fail(len(self.members))

    async def regroup(self, members: Sequence[str], deadline_ns: int) -> list[str]:
        return await self._roster.regroup(members, deadline_ns)

    async def roster(self) -> dict[str, tuple[str, ...]]:
        return await self._roster.member_lists()

    def up(self, node: str) -> bool:
        return self._members[node].up

    def serving(self, node: str) -> bool:
        return self._members[node].initialised and not self._members[node].holds

    async def admit(self, node: str, members: Sequence[str]) -> None:
        """Restart a node so that it joins ``members``."""
        with ExitStack() as joining:
            for operator in self._operators:
                joining.enter_context(operator.admitting(node, members))
            await self.kill(node)
            await self.start(node)

    async def retire(self, node: str) -> None:
        """Make a spare of a node that is no member: stop it, and delete its data."""
        await self._roster.retire(node)
        member = self._members[node]
        if member.incarnation:
            await member.runner.damage(Damage(LOST))
            await member.runner.keep()
            member.runner.discard_volumes()

    async def swap(self, come: str | None, go: str | None, deadline_ns: int) -> str:
        """Add a retired node, remove a member, or both. Return why that failed, or "" if it did not."""
        if come is not None:
            self._members[come].runner.program.members = self.members
        return await self._roster.swap(come, go, deadline_ns)

    async def kill(self, node: str) -> None:
        member = self._members[node]
        await self.refresh()  # read the packet counters, which vanish with the node's network
        async with member.changing:
            if member.up:
                await member.kill()

    async def kill_to_repair(self, node: str, repair: str, why: str = "") -> None:
        """Kill a node only in order to restart it. The verdict lists that (checkers/liveness/repairs.py)."""
        self._members[node].repair = {"repair": repair, "why": why}
        await self.kill(node)

    async def stop(self, node: str) -> None:
        """Stop the node gracefully. A paused node is resumed first, so that it can handle the signal."""
        member = self._members[node]
        await self.refresh()
        async with member.changing:
            if not member.up:
                return
            if member.holds > member.machine.short:
                self.note(node, "resumed", {})
            if member.holds:
                member.holds = 0
                await member.runner.resume()
            member.killing = True
            await member.runner.stop()

    async def remove(self, node: str, *, keeps_files: bool = False) -> None:
        assert self.containers is not None  # the fault is offered only for a Compose file
        assert self.dependents is not None
        await self.dependents.stop(node)
        await self.stop(node)
        member = self._members[node]
        async with member.changing:
            await member.kill()  # another fault or a restart policy may have started it again
            await self.containers.remove(node, keeps_files=keeps_files)

    async def recreate(self, node: str) -> None:
        assert self.dependents is not None
        self.dependents.release(node)

    def identity(self, node: str) -> tuple[str, str]:
        assert self.containers is not None
        return self.containers.identity(node)

    def has_cable(self, node: str) -> bool:
        return self.cables is not None and self.cables.has(node)

    async def unplug(self, node: str) -> None:
        assert self.cables is not None
        await self.cables.unplug(node)

    async def plug(self, node: str) -> None:
        assert self.cables is not None
        await self.cables.plug(node)

    async def connections_to(self, node: str) -> dict[str, int]:
        assert self.cables is not None
        return await self.cables.connections_to(node)

    async def keep_down(self, node: str) -> None:
        self._roster.kept_down.add(node)
        if self._members[node].incarnation:
            await self.kill(node)
        if self.dependents is not None:  # they must not wait for it forever
            self.dependents.release(node)
            await self.dependents.started(node)

    async def hold_back(self, node: str) -> None:
        """Stop a node that the deployed version of the system lacks, and let no fault start it."""
        self._roster.kept_down.add(node)
        self._roster.asleep.add(node)
        if self._members[node].incarnation:
            await self.stop(node)

    def let_start(self, node: str) -> None:
        """Undo ``hold_back``."""
        self._roster.kept_down.discard(node)
        self._roster.asleep.discard(node)

    def is_kept_down(self, node: str) -> bool:
        return node in self._roster.kept_down

    async def power_loss(self, node: str, *, may_tear: bool = True) -> None:
        """Kill the node and discard what it has not synced (nodes/power.py)."""
        if "power-loss" not in self.capabilities:
            raise UsageError(
                f"cannot inject power-loss on {node}: the node does not track what it has synced"
            )
        member = self._members[node]
        await self.refresh()
        async with member.changing:
            if member.up:
                member.killing = member.losing_power = True
                try:
                    await member.kill()
                finally:
                    member.losing_power = False
                ended_ns = time.monotonic_ns()
                lost = await member.runner.lose_power(self._power[node], may_tear=may_tear)
                member.lost_bytes += lost
                self.note(node, "power_lost", {"lost_bytes": lost}, ended_ns)

    async def start(self, node: str) -> None:
        """Start a dead node. If it does not come up it stays dead, and the trace records a panic of the node."""
        await self._start_again(node)
        if self.dependents is not None:
            await self.dependents.started(node)

    async def _start_again(self, node: str) -> None:
        member = self._members[node]
        wait_s = self.startup.rules.restart_wait_s
        async with member.changing:
            self._restarting.discard(node)
            if member.up or not self._roster.may_start(node):
                return
            try:
                await self._spawn(member)
                if wait_s is None:
                    await self._initialise_or_kill(member)
            except OutOfReachError:
                return  # the node stays down; its unreachable host has already been reported
            except StartError as e:
                self.note(node, "panic", {"why": str(e), "failed_start": True})
                return
        if wait_s is not None:
            self.spawn(self._initialise_eventually(member, member.incarnation))
            await until_serving([member], wait_s)

    async def pause(self, node: str) -> None:
        """Pause the node unless it is dead. Pauses nest: each one needs its own ``resume``."""
        member = self._members[node]
        async with member.changing:
            if not member.up:
                return
            member.holds += 1
            if member.holds == 1:
                await member.runner.pause()
                member.stalled += self.under_way(node)
                self.note(node, "paused", {})

    async def resume(self, node: str) -> None:
        """Undo one pause. The node continues when all its pauses are undone."""
        member = self._members[node]
        async with member.changing:
            if not member.up or not member.holds:
                return
            member.holds -= 1
            if not member.holds:
                self.note(node, "resumed", {})
                await member.runner.resume()

    def watch(self, nodes: Iterable[str], *, are_paused: bool) -> EscapeWatch:
        """Begin to watch whether nodes respond although they are paused, or down."""
        members = [self._members[node] for node in nodes if node in self._members and self._can_escape]
        return EscapeWatch(members, are_paused=are_paused, are_third_party=self._has_adapter)

    async def set_clock(self, node: str, offset_ns: int, rate_ppm: int) -> None:
        """Set the node's clock offset and drift: immediately if it responds, otherwise at its next start."""
        member = self._members[node]
        member.clock = (offset_ns, rate_ppm)
        if member.up or member.runner.fake_clock is not None:
            await self._set_clock(member)
            self.note(node, "clock", {"offset_ns": offset_ns, "rate_ppm": rate_ppm + member.wall_ppm})

    async def drift_wall_clock(self, node: str, rate_ppm: int) -> None:
        member = self._members[node]
        member.wall_ppm = rate_ppm
        await self.set_clock(node, *member.clock)

    async def _set_clock(self, member: Member) -> None:
        offset_ns, rate_ppm = member.clock
        if member.runner.fake_clock is not None:
            await member.runner.fake_clock.set(offset_ns, rate_ppm, member.wall_ppm)
            return
        body = {"type": "splitbrain_clock", "offset_ns": offset_ns, "rate_ppm": rate_ppm}
        member.set_reading = await self._reading(member, body)

    async def _reading(self, member: Member, body: dict[str, Any]) -> Reading | None:
        """Read the node's clock; None if it does not answer because it is dead, paused or too busy."""
        try:
            reply = await self._control(member, body, READING_S)
            return msgspec.convert(reply, Reading)
        except CallTimeoutError, msgspec.ValidationError:
            return None

    async def set_disk(self, node: str, trouble: DiskTrouble) -> None:
        """Set the node's disk faults. A third-party node that has had errors is killed when they end.

        It may reject requests until it is restarted, which the fault does. Only a restart shows what it has lost.
        It is left running if the system promises to recover by itself.
        """
        member = self._members[node]
        self._has_plain_disk = False
        if self.own:
            await member.machine.set_disk(trouble)
        elif refused := await member.runner.set_disk(trouble):
            member.must_recover = self._recovers_from_disk_errors
            if not member.must_recover:
                await self.kill_to_repair(node, AFTER_DISK_ERROR, after_disk_error(refused))

    async def damage(self, node: str, damage: Damage) -> int:
        changed = await self._members[node].machine.damage(self._fair(damage))
        if damage.how == LOST and changed:
            self.note(node, "disk_lost", {"lost_bytes": changed})
        return changed

    async def begin_trial(self, node: str, damage: Damage) -> bool:
        return await self._members[node].machine.begin_trial(self._fair(damage))

    async def damaged_file(self, node: str) -> DamagedFile | None:
        return await self._members[node].machine.damaged_file()

    async def mend(self, node: str) -> None:
        await self._members[node].machine.mend()

    async def limit_cpu(self, node: str, percent: int) -> None:
        await self._members[node].machine.limit_cpu(percent)

    async def limit_memory(self, node: str, headroom_kb: int | None) -> None:
        await self._members[node].machine.limit_memory(headroom_kb)

    async def install(self, node: str, version: str) -> None:
        """Set the node's next version. A third-party node is stopped gracefully, as many upgrades require."""
        for operator in self._operators:
            await operator.installing(node, version)
        if not self.own:
            await self.stop(node)
        self._members[node].runner.program.install(version)

    async def visit(self, node: str, act: Callable[[str, int], Any]) -> Any:
        endpoint = self._members[node].channel.endpoint()
        if endpoint is None:
            raise UsageError(
                f"{node}: a custom fault needs a third-party node with a port; aim it at another group"
            )
        return await run_in_thread(lambda: act(*endpoint))

    async def lie(self, node: str, lie: Lie) -> None:
        await self._members[node].byzantine.tell(lie)

    async def observe(self) -> dict[str, NodeState]:
        observed = await asyncio.gather(*(self._observe(self._members[name]) for name in self.nodes))
        states = dict(zip(self.nodes, observed, strict=True))
        for name in self.nodes if self._has_core else ():
            states[name].core = self._follower.voters(name)
        return states

    async def _observe(self, member: Member) -> NodeState:
        runner = member.runner
        paused = await runner.paused() and member.holds > member.machine.short
        answers = self.own and member.initialised and not paused
        if answers and "disk" in self.capabilities:
            await member.machine.read()
        if answers and member.byzantine.way:
            await member.byzantine.read()
        if answers and "clock" in self.capabilities:
            now = await self._reading(member, {"type": "splitbrain_clock"})
            if now is not None:
                member.last_state = error_of_clock(member.set_reading, now)
        elif runner.fake_clock is not None:
            member.last_state = await runner.fake_clock.error()
        observed = NodeState(
            incarnation=member.incarnation,
            up=runner.up,
            exit_status=runner.exit_status,
            paused=paused,
            stalled=member.stalled + await runner.stalled_traffic(is_paused=paused),
            version=runner.program.version,
            clock_offset_ns=member.last_state[0],
            clock_rate_ppm=member.last_state[1],
            lost_bytes=member.lost_bytes,
            lying=member.byzantine.way,
            lies=member.byzantine.lies,
            asleep=runner.name in self._roster.asleep,
            starting=not member.initialised if runner.up else self._is_about_to_start(member),
        )
        if runner.fake_clock is not None:
            observed.clock_reads = runner.fake_clock.reads()
            observed.monotonic_reads = runner.fake_clock.monotonic_reads()
            observed.can_drift_monotonic = runner.fake_clock.drifts_monotonic
        member.machine.fill(observed)
        await runner.observe_disk(observed)
        return observed

    def _is_about_to_start(self, member: Member) -> bool:
        return member.name in self._restarting or member.changing.locked()

    async def refresh(self) -> None:
        await self._link_faults.refresh()

    def links(self) -> dict[Link, LinkCount]:
        return self._link_faults.counts()
