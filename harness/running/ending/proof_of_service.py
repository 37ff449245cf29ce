"""Ends a run with its workload's probe: one client alone reads and writes through every node (docs/liveness.md)."""

from __future__ import annotations

from collections.abc import Callable, Collection, Sequence
from typing import Any

import msgspec

from checkers.faults import PROBE
from checkers.faults import faults as recorded_faults
from checkers.history import NEMESIS, MalformedHistoryError, Op
from checkers.liveness.proof import Attempt, Duty, Proof
from checkers.liveness.quorums import RECOVERIES
from checkers.liveness.streaks import BAD_REQUESTS, only_reads
from checkers.liveness.timeline import Timeline
from checkers.operations import operations
from checkers.runs.stats import error_code
from harness.planning.environment import Cluster
from harness.planning.plan import Plan
from harness.planning.run_options import RETRIES
from harness.planning.spec import SECOND
from harness.planning.timeouts import allowance_s
from harness.running.clients.caller import Caller
from harness.running.ending.patience import Patience
from harness.running.ending.quiet_period import has_unknown_members, remaining
from harness.running.recording.history_checksums import Ledger
from workloads import user_probe
from workloads.generators import Draws
from workloads.port import CallError, CallTimeoutError
from workloads.probes import Step

FIRST_PROCESS = 1_100_000_000
"""The probe's client has this process number, and the next one after each request whose outcome is unknown."""
FIRST_NUMBER = 1_500_000_000
"""The probe's values begin here. No other phase gets so far, and they fit into 32 bits."""


class _Client:
    """The probe's client. It sends each request once, to ``node``, so that no other node responds in its place."""

    def __init__(self, planned: Plan, cluster: Cluster, new_caller: Callable[..., Caller]) -> None:
        self._cluster = cluster
        self._client = planned.workload.client()
        self._new_caller = new_caller
        # A timeout proves something only if the client waited for as long as the system usually needs to recover.
        self._timeout_ns = int(max(planned.spec.op_timeout, allowance_s(planned) / RECOVERIES) * SECOND)
        self._process = FIRST_PROCESS - 1
        self._caller = self._next_caller()
        self.stream: Draws = planned.streams.stream("probe")
        self.node = ""
        self.last: Op | None = None
        """This is the invocation of the latest request."""

    def _next_caller(self) -> Caller:
        self._process += 1
        return self._new_caller(
            self._cluster, process=self._process, timeout_ns=self._timeout_ns, sessions=False, naming=None
        )

    async def __call__(self, f: str, key: Any = None, value: Any = None) -> Any:
        self.last = Op(-1, self._cluster.now(), self._process, "invoke", f, key, value, self.node)
        try:
            completion = await self._client.invoke(self.last, self.node, self._caller)
        except (CallError, CallTimeoutError) as error:
            if not (isinstance(error, CallError) and error.definite):
                self._caller = self._next_caller()
            raise
        return completion.value


class ProofOfService:
    """Sends the probe's steps, and records each attempt. ``unready`` is a live set, as for ``Patience``."""

    def __init__(
        self,
        planned: Plan,
        cluster: Cluster,
        ledger: Ledger,
        new_caller: Callable[..., Caller],
        unready: Collection[str],
    ) -> None:
        self._planned = planned
        self._cluster = cluster
        self._ledger = ledger
        self._unready = unready
        self._client = _Client(planned, cluster, new_caller)
        self._proof = Proof()
        self._number = FIRST_NUMBER
        self._used: set[str] = set()
        """The system has understood these operations."""
        self._has_unknown_members = has_unknown_members(ledger)

    async def run(self) -> None:
        """Go through the steps, and repeat one until the nodes have done their duty. Give up at one that fails."""
        nodes = self._nodes()
        for position, step in enumerate(self._steps()):
            patience = Patience(self._planned, self._cluster, nodes, self._unready)
            while await self._try(position, step, nodes):
                if await patience.next_round():
                    continue
                if not self._proof.is_served(position):
                    return
                # The other nodes may still fail in a way that says more than these did.
                nodes = [node for node in nodes if self._proof.is_met(position, node)]

    def _steps(self) -> list[Step]:
        """Return the steps for the operations that the run has sent, except those that the system does not know."""
        probe = self._planned.workload.probe or user_probe.repeating
        try:
            sent = operations(self._ledger.ops)
        except MalformedHistoryError:  # The run's self-check reports that.
            return []
        understood = [
            operation
            for operation in sent
            if operation.completion is not None and error_code(operation.completion.error) not in BAD_REQUESTS
        ]
        self._used = {operation.f for operation in understood}
        return [step for step in probe(understood) if step.f in self._used]

    def _nodes(self) -> list[str]:
        """Return the members that serve clients, and were neither lost for good nor made Byzantine."""
        planned, cluster = self._planned, self._cluster
        timeline = Timeline(
            fault for fault in recorded_faults(self._ledger.faults) if fault.start is not None
        )
        byzantine = timeline.byzantine(cluster.now() + 1)
        members = remaining(cluster, self._ledger)
        nodes = [node for node in members if node in planned.served and node not in byzantine]
        asks_all = planned.sut.answers(planned.spec.nodes) > 1
        return nodes[:1] if asks_all else nodes

    async def _try(self, position: int, step: Step, nodes: Sequence[str]) -> bool:
        """Attempt a step at each node that owes it, the leader first. Return whether one still does."""
        leader = self._cluster.leader()
        for node in sorted(nodes, key=lambda node: node != leader):
            if self._owes(position, step, node) and not await self._attempt(position, step, node):
                return False
        return any(self._owes(position, step, node) for node in nodes)

    def _owes(self, position: int, step: Step, node: str) -> bool:
        if step.key is not None:
            return not self._proof.is_served(position)
        return not self._proof.is_met(position, node)

    async def _attempt(self, position: int, step: Step, node: str) -> bool:
        """Attempt a step, and record its last request. Return False if the step does not apply."""
        client = self._client
        client.node, client.last = node, None
        self._number += 2
        error: Any = None
        try:
            await step.attempt(client, self._number)
        except CallTimeoutError as timeout:
            error = str(timeout)
        except CallError as rejection:
            error = [rejection.code, rejection.text]
        request = client.last
        if request is None or (request.f not in self._used and error_code(error) in BAD_REQUESTS):
            return False
        attempt = Attempt(
            step=position,
            f=request.f,
            kind="reads" if only_reads(request, self._planned.workload.reads) else "writes",
            sent=request.time,
            duty=Duty.NONE if step.key is not None else self._duty(node),
            value=request.value,
            failing_key=step.key,
        )
        value = msgspec.to_builtins(attempt)
        op = Op(-1, self._cluster.now(), NEMESIS, "info", PROBE, request.key, value, node, error)
        self._proof.add(self._ledger.record(op))
        return True

    def _duty(self, node: str) -> Duty:
        """Return what a node owes now, by the system's promise or else by the roles that its nodes report."""
        sut = self._planned.sut
        may_reject = sut.promises.followers_reject
        if may_reject is None and sut.roles.leader is not None:
            leader = self._cluster.leader()
            if leader not in self._planned.served and not self._has_unknown_members:
                return Duty.UNKNOWN
            may_reject = leader != node
        if not (may_reject or self._has_unknown_members):
            return Duty.SERVE
        # Where clients ask the next node after a timeout, a backup may ignore them instead of rejecting them.
        fails_over = sut.sessions and RETRIES.of(self._planned.spec)
        return Duty.NONE if fails_over else Duty.RESPOND
