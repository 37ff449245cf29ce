"""The nemesis driver: executes a fault schedule on a cluster and records each fault and its observed effect."""

from __future__ import annotations

from collections.abc import Callable, Collection, Coroutine, Mapping, Sequence
from functools import partial
from typing import Any, NamedTuple, cast

import msgspec

from checkers.faults import KEPT
from checkers.history import Op
from checkers.liveness.streaks import only_reads
from harness.planning.environment import Cluster
from harness.planning.random_streams import Stream, Streams
from harness.running.clients.phase_requests import is_written
from harness.running.faults.ambiguous_evidence import shares_counters, was_out_of_reach
from harness.running.faults.crash_point_counts import PointTally
from harness.running.faults.failed_requests import failed_during
from harness.running.faults.point_crashes import Applied, PointCrashes
from harness.running.faults.point_holds import PointHolds
from harness.running.faults.point_sweep import Sweep, Sweeping
from harness.running.faults.refutation import Refutation
from harness.running.recording.history_checksums import Ledger
from harness.running.verdict.stop_at_first_violation import OnlineChecks
from harness.runtime import Mailbox, Runtime
from nemeses import crash_points, services
from nemeses.exemptions import Exemptions
from nemeses.family import LIFE, NEW_LEADER, REACHABLE, Family, not_felt
from nemeses.fault import DISK_EVENT, Fault, Trigger
from nemeses.overlap import Claims, FaultView
from nemeses.port import FaultPort
from nemeses.schedule import Schedule
from nemeses.types import upgrade
from nemeses.types.kill import NEVER_STARTS
from nodes.description import LED, Roles
from splitbrain_io.english import duration, listing

MS = 1_000_000
POLL_NS = 100 * MS
"""A fault that waits for a condition tests it at this interval."""
WRITE_POLL_NS = 10 * MS
"""An ``after_write`` fault polls this often, so that it follows its write before other nodes have learned of it."""
READY_NS = 60_000 * MS
"""A ``when_ready`` fault waits this long for nodes to start. If that is not enough, no later fault waits for them."""
CALM_NS_MAX = 2_000 * MS
"""Nodes that were ready late are left alone for half of the planned gap between the faults, but at most this long."""
SERVING_NS = 500 * MS
"""A cluster that serves again is left alone this long, so that the next fault has writes to lose."""
TOO_LATE = "it began after the last request; increase `time_limit` (--time-limit)"


class AwaitedCalls(NamedTuple):
    """The drivers that must succeed again before a ``when_ready`` fault, and how long that fault waits for them."""

    drivers: frozenset[str]
    limit_ns: int

    def missing(self, ledger: Ledger) -> str:
        """Name what has not succeeded since the last fault; "" if the system serves again."""
        unserved = self.drivers - {op.f for op in ledger.since_last_fault if op.type == "ok"}
        return f"call of {listing(sorted(unserved))}" if unserved else ""


class AwaitedWrite(NamedTuple):
    """A write that must succeed before a fault, and how long that fault waits for it.

    Every operation that is not named in ``reads`` counts as a write.
    """

    reads: frozenset[str]
    limit_ns: int

    def missing(self, ledger: Ledger) -> str:
        """Return "write" if the workload writes and none has succeeded since the last fault, or else ""."""
        if any(is_written(op, self.reads) for op in ledger.since_last_fault):
            return ""
        has_writes = any(op.type == "invoke" and not only_reads(op, self.reads) for op in ledger.ops)
        return "write" if has_writes else ""


class Waiting(msgspec.Struct):
    """A fault that waits for its trigger. The fault begins when ``left`` more events have matched the trigger."""

    trigger: Trigger
    mailbox: Mailbox
    left: int


class Triggers:
    """The pending faults that are triggered by trace events. ``observe`` must be called with every event.

    A trigger on the role ``leader`` matches the system's own name for that role, so schedules are portable
    between systems.
    """

    def __init__(self, roles: Roles = LED) -> None:
        self._roles = roles
        self._waiting: list[Waiting] = []
        self.unready: set[str] = set()
        """These nodes reported in their last ``ready`` event that they are not ready."""

    def wait_for(self, trigger: Trigger, mailbox: Mailbox) -> None:
        """Arrange that ``mailbox`` gets the name of the node whose event fires ``trigger``."""
        self._waiting.append(Waiting(trigger, mailbox, trigger.nth))

    def observe(self, index: int, time: int, node: str, kind: str, data: dict[str, Any]) -> None:
        del index, time
        if kind == "ready" and "ready" in data:
            if data["ready"]:
                self.unready.discard(node)
            else:
                self.unready.add(node)
        if not self._waiting:
            return
        with_common_role = data
        if kind == "role" and self._roles.leads(data):
            with_common_role = {**data, **NEW_LEADER}
        for waiting in self._waiting:
            if waiting.trigger.matches(kind, data) or waiting.trigger.matches(kind, with_common_role):
                waiting.left -= 1
                if not waiting.left:
                    waiting.mailbox.put(node)
        self._waiting = [waiting for waiting in self._waiting if waiting.left > 0]


def _never_starts(fault: Fault) -> bool:
    return fault.family == "kill" and fault.shape == NEVER_STARTS


def _ending_before(planned: Sequence[Fault], number: int) -> dict[int, int]:
    """Find the earlier faults that should be over before fault ``number`` begins. Return ``{number: end_ms}``.

    A fault's ``end_ms`` is its planned ``stop_ms``, plus the time by which a trigger may prolong it.
    """
    start_ms = planned[number].start_ms
    earlier = enumerate(planned[:number])
    return {other_number: other.end_ms for other_number, other in earlier if other.end_ms <= start_ms}


class NemesisDriver:
    """A driver that runs all scheduled faults concurrently: each waits for its time or trigger, is applied, then
    healed unless it is permanent.
    """

    def __init__(
        self,
        schedule: Schedule,
        families: Mapping[str, Family],
        runtime: Runtime,
        cluster: Cluster,
        ledger: Ledger,
        streams: Streams,
        triggers: Triggers,
        online_checks: OnlineChecks,
        sweeping: Sweeping | None = None,
        awaited: AwaitedCalls | AwaitedWrite | None = None,
        exemptions: Exemptions | None = None,
    ) -> None:
        self.schedule = schedule
        """The schedule is updated as faults make choices. For example, a sweep is replaced by its crashes."""
        self._planned = schedule.faults
        self._sweeping = sweeping or Sweeping(PointTally())
        self._families = families
        self._runtime = runtime
        self._cluster = cluster
        self._exemptions = exemptions or Exemptions()
        self._ledger = ledger
        self._streams = streams
        self._triggers = triggers
        self._online_checks = online_checks
        self._origin_ns = 0
        """The schedule's times count from this moment. Moving it forward delays all faults that have not begun."""
        self._claims = Claims(cluster.up)
        self.has_clients = True
        """This becomes false once the clients have sent their last request before the final reads."""
        self._ended: set[int] = set()
        """The faults with these numbers are over."""
        self._released = 0
        """This many faults, from the start of the schedule, no longer wait for the system to serve."""
        self._awaits_nodes = True
        """This becomes false once a fault has waited in vain for nodes to start."""
        has_permanent_fault = any(fault.permanent for fault in schedule.faults)
        self._awaited = None if has_permanent_fault else awaited
        """These requests show that the system serves. None is awaited if a permanent fault may prevent them."""
        self._why_stuck = ""
        """Once a fault has waited in vain for the system to serve, this says for what it waited, and how long."""

    async def prepare(self) -> frozenset[str]:
        """Keep down the nodes that never start, and return them. Call this before the cluster starts."""
        never_starting = [fault for fault in self.schedule.faults if _never_starts(fault)]
        absent = [node for fault in never_starting for node in fault.target]
        for node in absent:
            await self._cluster.keep_down(node)
        return frozenset(absent)

    async def run(self, origin_ns: int) -> None:
        """Execute the fault schedule, with times relative to ``origin_ns``, and return once all faults are healed
        or, if they are permanent, verified.

        If an online checker finds a violation, active faults are healed immediately and the rest are skipped. The
        rest are also skipped once the system is stuck, because a fault that restarts nodes would hide that.
        """
        self._origin_ns = origin_ns
        done = self._runtime.mailbox()
        last_healed_of_type: dict[str, Mailbox] = {}
        planned = self._planned
        for number, fault in enumerate(planned):
            if fault.when_ready and not self._why_stuck:
                await self._await_turn(planned, number)
            if fault.after_write and not self._why_stuck:
                await self._await_write(planned, number)
            self._released = number + 1
            if self._why_stuck:
                self._note(fault, {"fault": number, "phase": "unfired", "skipped": self._why_stuck})
                done.put(number)
                continue
            previous_healed = last_healed_of_type.get(fault.family)
            healed = self._runtime.mailbox()
            if self._families[fault.family].in_turn:
                last_healed_of_type[fault.family] = healed
            self._runtime.spawn(self._run_fault(number, fault, previous_healed, healed, done))
        for _ in planned:
            await self._runtime.receive(done, None)
        if isinstance(self._awaited, AwaitedWrite) and not self._why_stuck:
            # The checkers of results do not see the probe, so they need a write between the last fault and the reads.
            await self._await_service(self._runtime.now())

    async def _await_turn(self, planned: Sequence[Fault], number: int) -> None:
        """Hold back a ``when_ready`` fault until earlier faults have healed, and the nodes run and serve.

        The rest of the schedule is delayed by as much.
        """
        fault = planned[number]
        runtime = self._runtime
        earlier = _ending_before(planned, number)
        if number == 0 and isinstance(self._awaited, AwaitedWrite):
            # A new cluster may have no leader yet, so the first fault waits for a write too.
            await self._online_checks.sleep_until(runtime, self._origin_ns + fault.start_ms * MS)
            await self._await_service(runtime.now())
            self._origin_ns = runtime.now() - fault.start_ms * MS
        if not earlier:
            return
        await self._await_heals(earlier)
        healed_ns = runtime.now()
        await self._await_starts(self._online_checks.over)
        planned_gap_ns = (fault.start_ms - max(earlier.values())) * MS
        calm_ns = min(CALM_NS_MAX, planned_gap_ns // 2)
        due_ns = runtime.now() + calm_ns
        all_earlier_have_ended = len(earlier) == number
        if all_earlier_have_ended:
            await self._await_service(healed_ns)
        start_ns = max(due_ns, runtime.now())
        self._origin_ns = max(self._origin_ns, start_ns - fault.start_ms * MS)

    async def _await_write(self, planned: Sequence[Fault], number: int) -> None:
        """Hold back an ``after_write`` fault until its time has come and a write succeeds despite the active faults.

        The rest of the schedule is delayed by as much.
        """
        awaited = self._awaited
        if awaited is None:
            return
        start_ns = planned[number].start_ms * MS
        runtime = self._runtime
        await self._online_checks.sleep_until(runtime, self._origin_ns + start_ns)
        await self._await_heals(_ending_before(planned, number))
        # A node that is cut off may be unable to complete its start, but the others can serve without it.
        await self._await_starts(
            is_needless=lambda: self._online_checks.over() or not awaited.missing(self._ledger)
        )
        await self._await_service(runtime.now(), WRITE_POLL_NS, serving_ns=0)
        self._origin_ns = runtime.now() - start_ns

    async def _await_heals(self, numbers: Collection[int]) -> None:
        while not self._ended.issuperset(numbers):
            await self._runtime.sleep_until(self._runtime.now() + POLL_NS)

    async def _await_starts(self, is_needless: Callable[[], bool]) -> None:
        """Wait until no node is starting, or ``is_needless`` returns true, for at most ``READY_NS``."""
        runtime = self._runtime
        deadline_ns = runtime.now() + READY_NS
        while self._awaits_nodes and not is_needless() and await self._is_any_starting():
            self._awaits_nodes = runtime.now() < deadline_ns
            await runtime.sleep_until(runtime.now() + POLL_NS)

    async def _outlast_waits(self, number: int, fault: Fault) -> None:
        """Keep a fault active for as long as the later ``after_write`` faults that overlap it are delayed.

        This has a deadline, because those faults may in turn be waiting for this one to end.
        """
        waiting = [
            other_number
            for other_number, other in enumerate(self._planned)
            if other_number > number and other.after_write and other.start_ms < fault.stop_ms
        ]
        if not waiting:
            return
        last_waiting = waiting[-1]
        write_ns = self._awaited.limit_ns if self._awaited else 0
        # Each fault up to that last one may wait for nodes to start, and then for a write.
        deadline_ns = self._runtime.now() + (last_waiting - number) * (READY_NS + write_ns)
        while (
            self._released <= last_waiting
            and not self._online_checks.over()
            and self._runtime.now() < deadline_ns
        ):
            await self._runtime.sleep_until(self._runtime.now() + POLL_NS)
        await self._online_checks.sleep_until(self._runtime, self._origin_ns + fault.stop_ms * MS)

    async def _await_service(
        self, healed_ns: int, poll_ns: int = POLL_NS, serving_ns: int = SERVING_NS
    ) -> None:
        """Wait until the system has served since the last fault, and then let it serve for ``serving_ns``.

        If it does not serve within its limit after ``healed_ns``, note that it is stuck.
        """
        awaited = self._awaited
        if awaited is None:
            return
        while missing := awaited.missing(self._ledger):
            if self._runtime.now() >= healed_ns + awaited.limit_ns:
                since = "the last injected fault" if self._ended else "the start"
                self._why_stuck = f"no {missing} succeeded within {duration(awaited.limit_ns)} after {since}"
            elif lost := services.lost(self._cluster):
                self._why_stuck = f"{listing(lost)} had exited, and no {missing} had succeeded"
            if self._why_stuck or self._online_checks.over():
                return
            await self._runtime.sleep_until(self._runtime.now() + poll_ns)
        if isinstance(awaited, AwaitedWrite):
            await self._online_checks.sleep_until(self._runtime, self._runtime.now() + serving_ns)

    async def _is_any_starting(self) -> bool:
        states = await self._cluster.observe()
        return any(state.starting for state in states.values())

    async def _run_fault(
        self, number: int, fault: Fault, previous_healed: Mailbox | None, healed: Mailbox, done: Mailbox
    ) -> None:
        """Apply and heal one fault.

        If faults of its type take turns, ``previous_healed`` signals that the one before it is healed. At the end,
        ``healed`` gives that signal to the next one, and ``done`` gives it to ``run``.
        """
        try:
            await self._online_checks.sleep_until(self._runtime, self._origin_ns + fault.start_ms * MS)
            if previous_healed is not None and len(previous_healed) == 0:
                await self._runtime.receive(previous_healed, None)
            # The steps of an upgrade build on one another, so none is skipped because nodes start slowly.
            may_skip = previous_healed is not None and self._families[fault.family] is not upgrade.FAMILY
            is_too_late = may_skip and self._runtime.now() >= self._origin_ns + fault.stop_ms * MS
            fired = None
            if not is_too_late and not self._online_checks.over():
                fired = await self._triggered(fault)
            if self._online_checks.over():
                return
            if fired is None:
                self._note(fault, {"fault": number, "phase": "unfired"})
                return
            fault = fired
            stream = self._streams.stream("nemesis", str(number))
            if crash_points.is_at_points(fault):
                await self._at_points(number, fault, stream)
                return
            family = self._families[fault.family]
            # A node that never starts has been down since the beginning of the run.
            since_ns = 0 if _never_starts(fault) else self._runtime.now()
            await self._inject(
                number,
                fault,
                fault_context=lambda port: family.applied(fault, port, stream),
                since_ns=since_ns,
                stop_ns_of=partial(self._stop_ns, fault),
            )
        finally:
            self._ended.add(number)
            healed.put(number)
            done.put(number)

    async def _at_points(self, number: int, fault: Fault, stream: Stream) -> None:
        """Inject a fault at a crash point, or sweep over the points. A sweep's faults replace it in ``schedule``."""
        has_injected = False

        def inject(crash: Fault, fault_context: Applied, since_ns: int) -> Coroutine[Any, Any, None]:
            nonlocal has_injected
            faults = list(self.schedule.faults)
            # The first crash takes the place of the planned fault. Later ones are appended, to keep the numbers.
            if has_injected:
                crash_number = len(faults)
                faults.append(crash)
            else:
                crash_number = number
                faults[number] = crash
            has_injected = True
            self.schedule = Schedule(faults=faults)
            if crash_points.is_hold(crash):
                return self._inject(
                    crash_number, crash, fault_context, since_ns, partial(self._stop_ns, crash)
                )
            down_ns = int(crash.parameters["down_ms"]) * MS
            return self._inject(
                crash_number, crash, fault_context, since_ns, lambda begun_ns: begun_ns + down_ns
            )

        cluster = self._exemptions.port_of(fault, self._cluster)
        crashes = PointCrashes(cluster, self._origin_ns, self._online_checks.over, inject)
        if fault.shape == crash_points.CRASH_AT:
            await crashes.crash_at(fault)
        elif fault.shape == crash_points.HOLD_AT:
            await PointHolds(cluster, crashes).hold_at(fault)
        elif fault.shape == crash_points.SWEEP_HOLDS:
            await PointHolds(cluster, crashes).sweep(fault, self._sweeping.tally, stream)
        else:
            await Sweep(fault, crashes, cluster, self._ledger.ops, stream, self._sweeping).run()
        if not has_injected:
            self._note(fault, {"fault": number, "phase": "unfired"})

    async def _inject(
        self,
        number: int,
        fault: Fault,
        fault_context: Applied,
        since_ns: int,
        stop_ns_of: Callable[[int], int],
    ) -> None:
        """Apply a fault, heal it, and record both.

        ``fault_context`` makes a context manager that applies the fault on entry and heals it on exit. ``since_ns``
        is when the injection began. Given the time at which the fault took hold, ``stop_ns_of`` says when to heal it.
        """
        family = self._families[fault.family]
        # A fault takes abilities from its targets, such as running at all (``LIFE``). A variant may state its own.
        takes = getattr(family.shape(fault.shape), "takes", ()) or family.takes
        view = FaultView(self._exemptions.port_of(fault, self._cluster), self._claims)
        requests_before = self._ledger.requests
        refutation = Refutation(self._cluster, takes)
        async with fault_context(cast("FaultPort", view)) as effect:
            targets = list(effect.targets)
            if effect.chosen:
                self._store_choices(number, effect.chosen)
            if fault.permanent:
                view.make_permanent()
                if LIFE in takes:
                    for node in targets:
                        await self._cluster.keep_down(node)
            value: dict[str, Any] = {
                "fault": number,
                "phase": "start",
                "targets": targets,
                "detail": effect.detail,
                "takes": list(takes),
                "needs": list(family.needs),
            }
            if fault.permanent:
                value["permanent"] = True
            begun_ns = self._runtime.now()
            if since_ns < begun_ns:
                value["since"] = since_ns
            start = self._note(fault, value)
            with refutation.watching(targets, self._ledger.ops):
                await self._online_checks.sleep_until(self._runtime, stop_ns_of(begun_ns))
                await self._outlast_waits(number, fault)
                if fault.until_write and not self._why_stuck:
                    await self._await_service(self._runtime.now(), serving_ns=0)
            exit_began_ns = self._runtime.now()
        await view.close()
        # A fault with a trigger stays active during the exit too, until it has lasted the trigger's ``hold_ms``.
        active_until_ns = exit_began_ns if fault.trigger is None else self._runtime.now()
        evidence = self._corrected_evidence(effect.evidence, family, start, active_until_ns, requests_before)
        phase = KEPT if fault.permanent else "stop"
        stop_value = {
            "fault": number,
            "phase": phase,
            "targets": targets,
            "evidence": refutation.correct(evidence),
        }
        if active_until_ns < self._runtime.now():
            stop_value["until"] = active_until_ns
        self._note(fault, stop_value)

    def _corrected_evidence(
        self, evidence: dict[str, Any], family: Family, start: Op, active_until_ns: int, requests_before: int
    ) -> dict[str, Any]:
        """Correct a fault's evidence of its own effect with what the history shows about clients and other faults."""
        # ``needs`` lists the abilities that a target must have for the fault's effect to be observed.
        shows_in_message_handling = family.needs == REACHABLE
        # A node with a disk fault keeps running, so failed requests are no evidence of such a fault.
        if shows_in_message_handling and family.name != "disk":
            evidence = self._with_failed_requests(evidence, start)
        if was_out_of_reach(self._ledger.faults, start, active_until_ns):
            evidence = {**evidence, "bit": False}  # The stored key "bit" says whether the fault took effect.
        met_no_request = self._ledger.requests == requests_before
        if met_no_request and not self.has_clients:
            return not_felt(evidence, TOO_LATE)
        type_defines_evidence = bool(family.evidence)
        # Disks and links count effects without noting which fault caused them, so overlapping faults are ambiguous.
        if not type_defines_evidence or shares_counters(self._ledger.faults, start, active_until_ns):
            return {**evidence, "observable": False}
        return evidence

    def _store_choices(self, number: int, chosen: dict[str, int | str]) -> None:
        """Write what a fault has chosen during the run into the schedule, so that a replay chooses the same."""
        faults = list(self.schedule.faults)
        faults[number] = msgspec.structs.replace(
            faults[number], parameters=faults[number].parameters | chosen
        )
        self.schedule = Schedule(faults=faults)

    def _with_failed_requests(self, evidence: dict[str, Any], start: Op) -> dict[str, Any]:
        """Count a fault that saw no effect at its nodes as effective, if it made client requests fail."""
        saw_no_effect = "idle" in evidence  # The value of "idle" is the reason.
        has_observed_nodes = "nodes" in evidence
        if not (saw_no_effect and has_observed_nodes):
            return evidence
        failed = failed_during(self._ledger.ops, self._ledger.faults, start)
        if not failed:
            return evidence
        observed = {name: value for name, value in evidence.items() if name != "idle"}
        return {**observed, "failed_requests": failed, "bit": True}

    def _stop_ns(self, fault: Fault, begun_ns: int) -> int:
        """Return the time at which to heal a fault. A timed fault that began late still gets its full duration."""
        planned_stop_ns = self._origin_ns + fault.stop_ms * MS
        if fault.trigger:
            return planned_stop_ns
        duration_ns = (fault.stop_ms - fault.start_ms) * MS
        return max(planned_stop_ns, begun_ns + duration_ns)

    async def _triggered(self, fault: Fault) -> Fault | None:
        """Wait for the fault's trigger, if it has one. Return the fault to inject, or None if no event came."""
        trigger = fault.trigger
        if trigger is None:
            return fault
        mailbox = self._runtime.mailbox()
        self._triggers.wait_for(trigger, mailbox)
        triggering_node = await self._online_checks.receive(
            self._runtime, mailbox, self._origin_ns + fault.stop_ms * MS
        )
        if triggering_node is None:
            return None
        # Sleep at least 1 ns so that the node finishes handling the triggering event. If it were killed in the
        # middle, its handler would keep running after its death.
        await self._runtime.sleep_until(self._runtime.now() + max(1, trigger.delay_ms * MS))
        # A cue is a trigger whose event a scripted step emits on purpose. It names the target, as a disk event does.
        if fault.target == "one" and (fault.cue or trigger.kind == DISK_EVENT):
            fault = msgspec.structs.replace(fault, target=(triggering_node,))
        if not fault.cue:
            return fault
        # Once its cue has come, the fault is an ordinary timed one.
        now_ms = (self._runtime.now() - self._origin_ns) // MS
        stop_ms = min(fault.stop_ms, now_ms + trigger.hold_ms)
        return msgspec.structs.replace(fault, start_ms=now_ms, stop_ms=stop_ms, trigger=None)

    def _note(self, fault: Fault, value: dict[str, Any]) -> Op:
        """Record a step of a fault in the history."""
        self._cluster.fault_changed()
        return self._ledger.nemesis(self._runtime.now(), fault.family, value)
