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
from harness.running.clients.requests import is_written
from harness.running.faults.ambiguous_evidence import shares_counters, was_out_of_reach
from harness.running.faults.failed_requests import failed_during
from harness.running.faults.point_crashes import Applied, PointCrashes
from harness.running.faults.point_holds import PointHolds
from harness.running.faults.point_sweep import Sweep, Sweeping
from harness.running.faults.point_tally import PointTally
from harness.running.recording.ledger import Ledger
from harness.running.verdict.online_checking import OnlineChecks
from harness.runtime import Mailbox, Runtime
from nemeses import crash_points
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
WRITE_POLL_NS = 10 * MS
"""An ``after_write`` fault follows its write closely, before other nodes have learned of it."""
READY_NS = 60_000 * MS
"""how long a ``when_ready`` fault waits for nodes to start. After one such wait in vain, no later fault waits"""
CALM_NS_MAX = 2_000 * MS
"""Nodes that were ready late then get half of the planned time between the faults, up to this."""
SERVING_NS = 500 * MS
"""how long a cluster that serves again is left alone, so that the next fault has writes to lose"""
TOO_LATE = "it began after the last request; increase `time_limit` (--time-limit)"


class AwaitedCalls(NamedTuple):
    """The drivers that must succeed again before a ``when_ready`` fault, and how long that fault waits for them."""

    drivers: frozenset[str]
    limit_ns: int

    def missing(self, ledger: Ledger) -> str:
        """Name what has not succeeded since the last fault; "" if the system serves again."""
        down = self.drivers - {op.f for op in ledger.since_last_fault if op.type == "ok"}
        return f"call of {listing(sorted(down))}" if down else ""


class AwaitedWrite(NamedTuple):
    """The same for a cluster, which serves once it acknowledges a write. ``reads`` are the other operations."""

    reads: frozenset[str]
    limit_ns: int

    def missing(self, ledger: Ledger) -> str:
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
        """the nodes whose last ``ready`` event said that they are not"""

    def wait_for(self, trigger: Trigger, mailbox: Mailbox) -> None:
        self._waiting.append(Waiting(trigger, mailbox, trigger.nth))

    def observe(self, index: int, time: int, node: str, kind: str, data: dict[str, Any]) -> None:
        del index, time
        if kind == "ready" and "ready" in data:
            (self.unready.discard if data["ready"] else self.unready.add)(node)
        if not self._waiting:
            return
        leading = {**data, **NEW_LEADER} if kind == "role" and self._roles.leads(data) else data
        for waiting in self._waiting:
            if waiting.trigger.matches(kind, data) or waiting.trigger.matches(kind, leading):
                waiting.left -= 1
                if not waiting.left:
                    waiting.mailbox.put(node)
        self._waiting = [w for w in self._waiting if w.left > 0]


def _never_starts(fault: Fault) -> bool:
    return (fault.family, fault.shape) == ("kill", NEVER_STARTS)


def _ending_before(planned: Sequence[Fault], number: int) -> dict[int, int]:
    """Return the numbers and the ends of the earlier faults that are over when this one is to begin."""
    start_ms = planned[number].start_ms
    return {n: one.end_ms for n, one in enumerate(planned[:number]) if one.end_ms <= start_ms}


class NemesisDriver:
    """A driver that runs all scheduled faults concurrently: each waits for its time or trigger, is applied, then
    healed unless it is permanent.
    """

    def __init__(
        self,
        schedule: Schedule,
        families: Mapping[str, Family],
        runtime: Runtime,
        port: Cluster,
        recorder: Ledger,
        streams: Streams,
        triggers: Triggers,
        watch: OnlineChecks,
        sweeping: Sweeping | None = None,
        awaited: AwaitedCalls | AwaitedWrite | None = None,
    ) -> None:
        self.schedule = schedule
        """the planned faults, in which the crashes that a sweep has chosen replace it"""
        self._planned = schedule.faults
        self._sweeping = sweeping or Sweeping(PointTally())
        self._families = families
        self._runtime = runtime
        self._port = port
        self._recorder = recorder
        self._streams = streams
        self._triggers = triggers
        self._watch = watch
        self._origin_ns = 0
        self._claims = Claims(port.up)
        self.has_clients = True
        """false once the clients have sent their last request before the final reads"""
        self._ended: set[int] = set()
        """the numbers of the faults that are over"""
        self._begun = 0
        """how many faults no longer wait for service"""
        self._awaits_nodes = True
        self._awaited = None if any(fault.permanent for fault in schedule.faults) else awaited
        self._why_stuck = ""
        """once a fault has waited in vain for service: for what, and how long"""

    async def prepare(self) -> frozenset[str]:
        """Keep down the nodes that never start, and return them. Call this before the cluster starts."""
        absent = [node for fault in self.schedule.faults if _never_starts(fault) for node in fault.target]
        for node in absent:
            await self._port.keep_down(node)
        return frozenset(absent)

    async def run(self, origin_ns: int) -> None:
        """Execute the fault schedule, with times relative to ``origin_ns``, and return once all faults are healed
        or, if they are permanent, verified.

        If an online checker finds a violation, active faults are healed immediately and the rest are skipped. They
        are also skipped once the system stays out of service, because they could restart what is stuck.
        """
        self._origin_ns = origin_ns
        done = self._runtime.mailbox()
        last: dict[str, Mailbox] = {}
        planned = self._planned
        for number, fault in enumerate(planned):
            if fault.when_ready and not self._why_stuck:
                await self._await_turn(planned, number)
            if fault.after_write and not self._why_stuck:
                await self._await_write(planned, number)
            self._begun = number + 1
            if self._why_stuck:
                self._note(fault, {"fault": number, "phase": "unfired", "skipped": self._why_stuck})
                done.put(number)
                continue
            before, healed = last.get(fault.family), self._runtime.mailbox()
            if self._families[fault.family].in_turn:
                last[fault.family] = healed
            self._runtime.spawn(self._play(number, fault, before, healed, done))
        for _ in planned:
            await self._runtime.receive(done, None)
        if isinstance(self._awaited, AwaitedWrite) and not self._why_stuck:
            await self._await_calls(self._runtime.now())  # the final requests only read

    async def _await_turn(self, planned: Sequence[Fault], number: int) -> None:
        """Wait for the faults that end before this one, and for the nodes. Delay the schedule to fit."""
        fault, runtime = planned[number], self._runtime
        earlier = _ending_before(planned, number)
        if number == 0 and isinstance(self._awaited, AwaitedWrite):  # a new cluster may have no leader yet
            await self._watch.sleep_until(runtime, self._origin_ns + fault.start_ms * MS)
            await self._await_calls(runtime.now())
            self._origin_ns = runtime.now() - fault.start_ms * MS
        if not earlier:
            return
        await self._await_heals(earlier)
        healed_ns = runtime.now()
        await self._await_starts(self._watch.over)
        calm_ns = min(CALM_NS_MAX, (fault.start_ms - max(earlier.values())) * MS // 2)
        due_ns = runtime.now() + calm_ns
        if len(earlier) == number:  # no fault is active
            await self._await_calls(healed_ns)
        self._origin_ns = max(self._origin_ns, max(due_ns, runtime.now()) - fault.start_ms * MS)

    async def _await_write(self, planned: Sequence[Fault], number: int) -> None:
        """Wait for a fault's time, and for a write under the faults that are active then. Delay the schedule."""
        awaited = self._awaited
        if awaited is None:
            return
        start_ns, runtime = planned[number].start_ms * MS, self._runtime
        await self._watch.sleep_until(runtime, self._origin_ns + start_ns)
        await self._await_heals(_ending_before(planned, number))
        # A node that is cut off may be unable to complete its start, but the others can serve without it.
        await self._await_starts(lambda: self._watch.over() or not awaited.missing(self._recorder))
        await self._await_calls(runtime.now(), WRITE_POLL_NS, serving_ns=0)
        self._origin_ns = runtime.now() - start_ns

    async def _await_heals(self, numbers: Collection[int]) -> None:
        while not self._ended.issuperset(numbers):
            await self._runtime.sleep_until(self._runtime.now() + POLL_NS)

    async def _await_starts(self, is_needless: Callable[[], bool]) -> None:
        runtime = self._runtime
        deadline_ns = runtime.now() + READY_NS
        while self._awaits_nodes and not is_needless() and await self._is_any_starting():
            self._awaits_nodes = runtime.now() < deadline_ns
            await runtime.sleep_until(runtime.now() + POLL_NS)

    async def _outlast_waits(self, number: int, fault: Fault) -> None:
        """Keep a fault active for as long as the later ``after_write`` faults that overlap it are delayed.

        This has a deadline, because those faults may in turn be waiting for this one to end.
        """
        later = list(enumerate(self._planned))[number + 1 :]
        waiting = [n for n, one in later if one.after_write and one.start_ms < fault.stop_ms]
        if not waiting:
            return
        write_ns = self._awaited.limit_ns if self._awaited else 0
        deadline_ns = self._runtime.now() + (waiting[-1] - number) * (READY_NS + write_ns)
        while self._begun <= waiting[-1] and not self._watch.over() and self._runtime.now() < deadline_ns:
            await self._runtime.sleep_until(self._runtime.now() + POLL_NS)
        await self._watch.sleep_until(self._runtime, self._origin_ns + fault.stop_ms * MS)

    async def _await_calls(
        self, healed_ns: int, poll_ns: int = POLL_NS, serving_ns: int = SERVING_NS
    ) -> None:
        """Wait until the system has served since the last fault, or note that it is stuck."""
        awaited = self._awaited
        if awaited is None:
            return
        while missing := awaited.missing(self._recorder):
            if self._runtime.now() >= healed_ns + awaited.limit_ns:
                since = "the last injected fault" if self._ended else "the start"
                self._why_stuck = f"no {missing} succeeded within {duration(awaited.limit_ns)} after {since}"
            if self._why_stuck or self._watch.over():
                return
            await self._runtime.sleep_until(self._runtime.now() + poll_ns)
        if isinstance(awaited, AwaitedWrite):
            await self._watch.sleep_until(self._runtime, self._runtime.now() + serving_ns)

    async def _is_any_starting(self) -> bool:
        return any(state.starting for state in (await self._port.observe()).values())

    async def _play(
        self, number: int, fault: Fault, before: Mailbox | None, healed: Mailbox, done: Mailbox
    ) -> None:
        """Apply and heal one fault.

        If ``before`` is given, first wait on it for the signal that the previous fault of the same family is healed.
        """
        try:
            await self._watch.sleep_until(self._runtime, self._origin_ns + fault.start_ms * MS)
            if before is not None and not len(before):
                await self._runtime.receive(before, None)
            # The steps of an upgrade build on one another, so none is skipped because nodes start slowly.
            may_skip = before is not None and self._families[fault.family] is not upgrade.FAMILY
            late = may_skip and self._runtime.now() >= self._origin_ns + fault.stop_ms * MS
            fired = None if late or self._watch.over() else await self._triggered(fault)
            if self._watch.over():
                return
            if fired is None:
                self._note(fault, {"fault": number, "phase": "unfired"})
                return
            fault = fired
            stream = self._streams.stream("nemesis", str(number))
            if crash_points.is_at_points(fault):
                await self._at_points(number, fault, stream)
                return
            applied = self._families[fault.family].applied
            since = 0 if _never_starts(fault) else self._runtime.now()
            await self._inject(
                number, fault, lambda port: applied(fault, port, stream), since, partial(self._stop_ns, fault)
            )
        finally:
            self._ended.add(number)
            healed.put(number)
            done.put(number)

    async def _at_points(self, number: int, fault: Fault, stream: Stream) -> None:
        """Inject a fault at a point, or sweep over the points. A sweep's faults replace it in ``schedule``."""
        numbers: list[int] = []

        def inject(crash: Fault, applied: Applied, since: int) -> Coroutine[Any, Any, None]:
            faults = list(self.schedule.faults)
            numbers.append(len(faults) if numbers else number)
            faults[numbers[-1] : numbers[-1] + 1] = [crash]
            self.schedule = Schedule(faults=faults)
            if crash_points.is_hold(crash):
                return self._inject(numbers[-1], crash, applied, since, partial(self._stop_ns, crash))
            down_ns = int(crash.parameters["down_ms"]) * MS
            return self._inject(numbers[-1], crash, applied, since, lambda begun: begun + down_ns)

        crashes = PointCrashes(self._port, self._origin_ns, self._watch.over, inject)
        if fault.shape == crash_points.CRASH_AT:
            await crashes.crash_at(fault)
        elif fault.shape == crash_points.HOLD_AT:
            await PointHolds(self._port, crashes).hold_at(fault)
        elif fault.shape == crash_points.SWEEP_HOLDS:
            await PointHolds(self._port, crashes).sweep(fault, self._sweeping.tally, stream)
        else:
            await Sweep(fault, crashes, self._port, self._recorder.ops, stream, self._sweeping).run()
        if not numbers:
            self._note(fault, {"fault": number, "phase": "unfired"})

    async def _inject(
        self, number: int, fault: Fault, applied: Applied, since: int, stop_ns: Callable[[int], int]
    ) -> None:
        """Apply a fault, and heal it at ``stop_ns(time at which it took hold)``. Record both."""
        family = self._families[fault.family]
        takes = getattr(family.shape(fault.shape), "takes", ()) or family.takes
        view = FaultView(self._port, self._claims)
        requests = self._recorder.requests
        async with applied(cast("FaultPort", view)) as effect:
            targets = list(effect.targets)
            if effect.chosen:
                self._store_choices(number, effect.chosen)
            if fault.permanent:
                view.make_permanent()
                for node in targets if LIFE in takes else ():
                    await self._port.keep_down(node)
            value = {
                "fault": number,
                "phase": "start",
                "targets": targets,
                "detail": effect.detail,
                "takes": list(takes),
                "needs": list(family.needs),
                **({"permanent": True} if fault.permanent else {}),
            }
            begun = self._runtime.now()
            start = self._note(fault, value | ({"since": since} if since < begun else {}))
            await self._watch.sleep_until(self._runtime, stop_ns(begun))
            await self._outlast_waits(number, fault)
            if fault.until_write and not self._why_stuck:
                await self._await_calls(self._runtime.now(), serving_ns=0)
            until = self._runtime.now()
        await view.close()
        # A triggered fault waits out its length while its context exits, so its healing begins later.
        healing_ns = until if fault.trigger is None else self._runtime.now()
        evidence = effect.evidence
        if family.needs == REACHABLE and family.name != "disk":  # a disk fault does not hold its nodes
            evidence = self._with_failures(evidence, start)
        if was_out_of_reach(self._recorder.faults, start, healing_ns):
            evidence = {**evidence, "bit": False}
        if not self.has_clients and self._recorder.requests == requests:
            evidence = not_felt(evidence, TOO_LATE)
        elif not family.evidence or shares_counters(self._recorder.faults, start, healing_ns):
            evidence = {**evidence, "observable": False}
        phase = KEPT if fault.permanent else "stop"
        value = {"fault": number, "phase": phase, "targets": targets, "evidence": evidence}
        self._note(fault, value | ({"until": healing_ns} if healing_ns < self._runtime.now() else {}))

    def _store_choices(self, number: int, chosen: dict[str, int | str]) -> None:
        faults = list(self.schedule.faults)
        faults[number] = msgspec.structs.replace(
            faults[number], parameters=faults[number].parameters | chosen
        )
        self.schedule = Schedule(faults=faults)

    def _with_failures(self, evidence: dict[str, Any], start: Op) -> dict[str, Any]:
        """Add the failed requests to the evidence of a fault that held its nodes, but saw nothing arrive there."""
        if "idle" not in evidence or "nodes" not in evidence:
            return evidence
        failed = failed_during(self._recorder.ops, self._recorder.faults, start)
        observed = {name: value for name, value in evidence.items() if name != "idle"}
        return {**observed, "failed_requests": failed, "bit": True} if failed else evidence

    def _stop_ns(self, fault: Fault, begun_ns: int) -> int:
        """Return the time at which to heal a fault. A timed fault that began late still gets its full duration."""
        planned = self._origin_ns + fault.stop_ms * MS
        return planned if fault.trigger else max(planned, begun_ns + (fault.stop_ms - fault.start_ms) * MS)

    async def _triggered(self, fault: Fault) -> Fault | None:
        """Wait for the fault's trigger, if it has one. Return the fault to inject, or None if no event came."""
        trigger = fault.trigger
        if trigger is None:
            return fault
        mailbox = self._runtime.mailbox()
        self._triggers.wait_for(trigger, mailbox)
        fired = await self._watch.receive(self._runtime, mailbox, self._origin_ns + fault.stop_ms * MS)
        if fired is None:
            return None
        # Sleep at least 1 ns so that the node finishes handling the triggering event. If it were killed in the
        # middle, its handler would keep running after its death.
        await self._runtime.sleep_until(self._runtime.now() + max(1, trigger.delay_ms * MS))
        if fault.target == "one" and (fault.cue or trigger.kind == DISK_EVENT):
            fault = msgspec.structs.replace(fault, target=(fired,))
        if not fault.cue:
            return fault
        now_ms = (self._runtime.now() - self._origin_ns) // MS
        stop_ms = min(fault.stop_ms, now_ms + trigger.hold_ms)
        return msgspec.structs.replace(fault, start_ms=now_ms, stop_ms=stop_ms, trigger=None)

    def _note(self, fault: Fault, value: dict[str, Any]) -> Op:
        return self._recorder.nemesis(self._runtime.now(), fault.family, value)
