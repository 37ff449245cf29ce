"""How a run gets from its main phase to its final reads: after fixed times, or once the system has recovered."""

from __future__ import annotations

from collections.abc import Container
from typing import Protocol, cast

from checkers.faults import away
from checkers.faults import faults as recorded_faults
from harness.planning.environment import Cluster
from harness.planning.plan import Plan
from harness.planning.spec import SECOND
from harness.planning.timeouts import allowance_s, quiet_s, settle_s
from harness.planning.upgrades import is_upgrade
from harness.running.clients.client_threads import Interpreter
from harness.running.clients.phase_requests import is_written
from harness.running.ending.recovery_wait import await_allowance, write_patience_ns
from harness.running.ending.short_run_recovery import ClusterWithPositions, EarlyEnd, UntilWell, await_backlog
from harness.running.faults.nemesis_driver import AwaitedWrite
from harness.running.recording.history_checksums import Ledger
from harness.running.verdict.stop_at_first_violation import Until
from nemeses.types.membership import UNFINISHED
from workloads.generators import Gen, time_limit

POLL_NS = SECOND // 10
"""A quiet period looks at this interval whether the system has recovered."""


class Probed(Protocol):
    """A cluster of third-party programs, whose state the harness learns by probing them."""

    def is_settled(self, gone: Container[str]) -> bool:
        """Return whether the nodes that are not ``gone`` are ready and, if they have roles, exactly one leads."""


class Ending:
    """The usual ending: the main phase lasts ``time_limit``, and a quiet period follows."""

    def __init__(self, planned: Plan, cluster: Cluster, ledger: Ledger) -> None:
        self._planned = planned
        self._cluster = cluster
        self._ledger = ledger
        self.quiet_until_ns = 0
        """The quiet period is planned to end at this time. A system that has recovered may go on earlier."""

    def limited(self, main: Gen) -> Gen:
        """Return the operations of ``main`` up to the end of the main phase."""
        return time_limit(int(self._planned.spec.time_limit * SECOND), main)

    async def after_faults(self, interpreter: Interpreter, limit_ns: int) -> None:
        """Return when the main phase may end. All faults have healed, and the time limit is at ``limit_ns``."""

    def gone(self) -> frozenset[str]:
        """Return the nodes that get no more requests."""
        return away(recorded_faults(self._ledger.faults))

    async def rest(self) -> None:
        """Wait out the quiet period. After ``spec.quiet``, it ends once a third-party system has recovered."""
        planned, cluster = self._planned, self._cluster
        self.quiet_until_ns = cluster.now() + int(quiet_s(planned) * SECOND)
        is_generated = not (planned.spec.operations or planned.spec.drivers)
        # Ending early is safe only if the final reads will be repeated until the nodes agree.
        repeats_reads = is_generated and "settle_s" not in planned.sut.stated
        if planned.sut.is_probed and repeats_reads:
            await self._rest_for(planned.spec.quiet)
            # No client is active, so a system that has served no write by now cannot show that it has recovered.
            if any(is_written(op, planned.workload.reads) for op in self._ledger.since_last_fault):
                await self._await_settling()
                return
        await cluster.rest_until(self.quiet_until_ns)

    async def _await_settling(self) -> None:
        """Rest until the nodes report nothing unsettled, or the quiet period is over."""
        cluster, gone = self._cluster, self.gone()
        while cluster.now() < self.quiet_until_ns and not cast("Probed", cluster).is_settled(gone):
            await cluster.rest_until(min(self.quiet_until_ns, cluster.now() + POLL_NS))

    async def await_recovery(self, gone: frozenset[str]) -> None:
        """Give a system whose requests still fail the rest of its allowance."""
        await await_allowance(self._planned, self._cluster, self._ledger, gone)

    async def _rest_for(self, seconds: float) -> None:
        await self._cluster.rest_until(self._cluster.now() + int(seconds * SECOND))


class WaitingEnding(Ending):
    """The ending of a run whose faults may come late. Clients go on until the last one has healed."""

    def __init__(self, planned: Plan, cluster: Cluster, ledger: Ledger) -> None:
        super().__init__(planned, cluster, ledger)
        self._end_ns: int | None = None
        """The main phase ends at this time. It is None until the last fault has healed."""

    def limited(self, main: Gen) -> Gen:
        return Until(self._is_over, main)

    def _is_over(self) -> bool:
        return self._end_ns is not None and self._cluster.now() >= self._end_ns

    async def after_faults(self, interpreter: Interpreter, limit_ns: int) -> None:
        self._end_ns = limit_ns
        interpreter.wake()


class ShortEnding(Ending):
    """The ending of a short run (option ``short``), which watches the replicas instead of waiting for fixed times.

    If the run has a list of operations, its main phase ends with the last of them.
    """

    def __init__(self, planned: Plan, cluster: Cluster, ledger: Ledger, reads: frozenset[str]) -> None:
        super().__init__(planned, cluster, ledger)
        # Only simulated runs can be short.
        self._simulated_cluster = cast("ClusterWithPositions", cluster)
        self._early_end = None if planned.spec.operations else EarlyEnd(reads, planned.workload.parts)

    def limited(self, main: Gen) -> Gen:
        return main if self._early_end is None else UntilWell(self._early_end, main)

    async def after_faults(self, interpreter: Interpreter, limit_ns: int) -> None:
        if self._early_end is None:
            return
        await self._cluster.sleep_until(limit_ns)
        nodes = remaining(self._cluster, self._ledger)
        allowance_ns = int(allowance_s(self._planned) * SECOND)
        await self._early_end.wait(
            self._simulated_cluster, interpreter, nodes, self._planned.spec.short_ns, allowance_ns
        )

    def gone(self) -> frozenset[str]:
        """Return the nodes that get no more requests. These include spares, as a short run has few final requests."""
        serving = remaining(self._cluster, self._ledger)
        return super().gone() | set(self._cluster.nodes).difference(serving)

    async def rest(self) -> None:
        # After an early end, the system has recovered already, and its replicas only have to settle.
        rest_s = quiet_s(self._planned) if self._early_end is None else settle_s(self._planned)
        await self._rest_for(rest_s)
        await await_backlog(self._simulated_cluster, self._planned.spec.short_ns)

    async def await_recovery(self, gone: frozenset[str]) -> None:
        """Do nothing, because the run has waited in its main phase."""


def awaited_write(planned: Plan, reads: frozenset[str]) -> AwaitedWrite | None:
    """Return the wait for a write that precedes faults on a real cluster, or None if no fault waits for one.

    The wait is long enough to prove an outage if no write succeeds.
    """
    spec = planned.spec
    if spec.simulated or spec.operations or planned.sut.is_application:
        return None
    if not any(fault.waits_for_service for fault in planned.schedule.faults):
        return None
    if any(fault.after_write or fault.until_write for fault in planned.schedule.faults):
        # These faults wait while another is active, so the wait must prove the outage before that one is healed. The
        # usual patience of two allowances is too short, because the checkers give an unready node three.
        return AwaitedWrite(reads, 2 * write_patience_ns(planned))
    return AwaitedWrite(reads, write_patience_ns(planned))


def _upgrades_in_real_time(planned: Plan) -> bool:
    """Return whether real nodes are upgraded. No step is skipped, so some may come after the time limit."""
    is_upgraded = any(is_upgrade(fault.family) for fault in planned.schedule.faults)
    return is_upgraded and not (planned.spec.simulated or planned.spec.operations)


def ending_of(planned: Plan, cluster: Cluster, ledger: Ledger, reads: frozenset[str]) -> Ending:
    """Return the ending that the run asks for. ``reads`` names the workload's read-only operations."""
    if planned.spec.short_ns:
        return ShortEnding(planned, cluster, ledger, reads)
    if planned.sut.is_application or awaited_write(planned, reads) or _upgrades_in_real_time(planned):
        return WaitingEnding(planned, cluster, ledger)
    return Ending(planned, cluster, ledger)


def remaining(cluster: Cluster, ledger: Ledger) -> list[str]:
    """Return the nodes that may serve after the last heal. After an unfinished change of members, any node may."""
    members = cluster.nodes if has_unknown_members(ledger) else cluster.members
    gone = away(recorded_faults(ledger.faults))
    return [node for node in members if node not in gone]


def has_unknown_members(ledger: Ledger) -> bool:
    """Return whether a change of members was left unfinished."""
    membership_steps: list[str] = []
    for fault in recorded_faults(ledger.faults):
        if fault.family == "membership":
            membership_steps += fault.evidence.get("changes", ())
            membership_steps += fault.evidence.get("undone", ())
    return not UNFINISHED.isdisjoint(membership_steps)
