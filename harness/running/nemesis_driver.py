"""The nemesis driver: executes a fault schedule on a cluster and records each fault and its observed effect."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, cast

import msgspec

from checkers.faults import KEPT
from checkers.history import Op
from harness.planning.environment import Cluster
from harness.planning.random_streams import Streams
from harness.running.failed_requests import failed_during
from harness.running.online_checking import Watch
from harness.running.self_checks.ledger import Ledger
from harness.runtime import Mailbox, Runtime
from nemeses.family import LIFE, NEW_LEADER, Family
from nemeses.fault import Fault, Trigger
from nemeses.kill import NEVER_STARTS
from nemeses.permanent import GuardedPort
from nemeses.port import FaultPort
from nemeses.schedule import Schedule
from nodes.description import LED, Roles

MS = 1_000_000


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
        watch: Watch,
    ) -> None:
        self._schedule = schedule
        self._families = families
        self._runtime = runtime
        self._port = port
        self._recorder = recorder
        self._streams = streams
        self._triggers = triggers
        self._watch = watch
        self._origin_ns = 0
        self._guarded = any(fault.permanent for fault in schedule.faults)
        self._fixed: set[tuple[str, str]] = set()

    async def prepare(self) -> frozenset[str]:
        """Keep down the nodes that never start, and return them. Call this before the cluster starts."""
        absent = [node for fault in self._schedule.faults if _never_starts(fault) for node in fault.target]
        for node in absent:
            await self._port.keep_down(node)
        return frozenset(absent)

    async def run(self, origin_ns: int) -> None:
        """Execute the fault schedule, with times relative to ``origin_ns``, and return once all faults are healed
        or, if they are permanent, verified.

        If an online checker finds a violation, active faults are healed immediately and the rest are skipped.
        """
        self._origin_ns = origin_ns
        done = self._runtime.mailbox()
        last: dict[str, Mailbox] = {}
        for number, fault in enumerate(self._schedule.faults):
            before, healed = last.get(fault.family), self._runtime.mailbox()
            if self._families[fault.family].in_turn:
                last[fault.family] = healed
            self._runtime.spawn(self._play(number, fault, before, healed, done))
        for _ in self._schedule.faults:
            await self._runtime.receive(done, None)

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
            late = before is not None and self._runtime.now() >= self._origin_ns + fault.stop_ms * MS
            fired = self._watch.over() or (
                not late and (fault.trigger is None or await self._triggered(fault))
            )
            if self._watch.over():
                return
            if not fired:
                self._note(fault, {"fault": number, "phase": "unfired"})
                return
            stream = self._streams.stream("nemesis", str(number))
            since = 0 if _never_starts(fault) else self._runtime.now()
            family = self._families[fault.family]
            guard = GuardedPort(self._port, self._fixed)
            port = cast("FaultPort", guard) if self._guarded else self._port
            async with family.applied(fault, port, stream) as effect:
                targets = list(effect.targets)
                if fault.permanent:
                    guard.make_permanent()
                    for node in targets if LIFE in family.takes else ():
                        await self._port.keep_down(node)
                value = {
                    "fault": number,
                    "phase": "start",
                    "targets": targets,
                    "detail": effect.detail,
                    "takes": list(family.takes),
                    "needs": list(family.needs),
                    **({"permanent": True} if fault.permanent else {}),
                }
                begun = self._runtime.now()
                start = self._note(fault, value | ({"since": since} if since < begun else {}))
                await self._watch.sleep_until(self._runtime, self._stop_ns(fault, begun))
            evidence = self._with_failures(effect.evidence, start)
            phase = KEPT if fault.permanent else "stop"
            self._note(fault, {"fault": number, "phase": phase, "targets": targets, "evidence": evidence})
        finally:
            healed.put(number)
            done.put(number)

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

    async def _triggered(self, fault: Fault) -> bool:
        trigger = fault.trigger
        assert trigger is not None
        mailbox = self._runtime.mailbox()
        self._triggers.wait_for(trigger, mailbox)
        fired = await self._watch.receive(self._runtime, mailbox, self._origin_ns + fault.stop_ms * MS)
        if fired is not None:
            # Sleep at least 1 ns so that the node finishes handling the triggering event. If it were killed in the
            # middle, its handler would keep running after its death.
            await self._runtime.sleep_until(self._runtime.now() + max(1, trigger.delay_ms * MS))
        return fired is not None

    def _note(self, fault: Fault, value: dict[str, Any]) -> Op:
        return self._recorder.nemesis(self._runtime.now(), fault.family, value)
