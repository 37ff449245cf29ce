"""The phases of a run: startup, main phase under faults, healing, quiet period, final reads, proof of service.

The same coroutine runs in all environments.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial

from checkers.faults import away
from checkers.faults import faults as recorded_faults
from harness.errors import UsageError
from harness.planning.checker_options import options_of
from harness.planning.environment import Cluster
from harness.planning.plan import Plan
from harness.planning.run_options import RETRIES, UNUSUAL_DATA, VALUE_BYTES
from harness.planning.spec import SECOND
from harness.planning.timeouts import set_up_s, settle_s, setup_timeout_s
from harness.planning.unusual_data import READS, UnusualData, unusual_client
from harness.running.clients import phase_requests
from harness.running.clients.caller import PAUSE_NS, Caller, Wire
from harness.running.clients.client_threads import POLL_NS, Interpreter
from harness.running.clients.large_values import with_large_values
from harness.running.clients.leader_routing import LeaderRouting
from harness.running.clients.request_needs import RequestNeeds
from harness.running.drivers.calls_without_faults import DriverCalls
from harness.running.drivers.user_functions import Functions
from harness.running.ending.proof_of_service import ProofOfService
from harness.running.ending.quiet_period import awaited_write, ending_of, remaining
from harness.running.ending.recovery_wait import (
    await_readiness,
    repeat_failed_reads,
    repeat_lagging_reads,
)
from harness.running.faults.crash_point_counts import PointTally
from harness.running.faults.nemesis_driver import AwaitedCalls, AwaitedWrite, NemesisDriver, Triggers
from harness.running.faults.point_sweep import Sweeping
from harness.running.recording.history_checksums import Ledger
from harness.running.verdict.self_checks import Attempts, Outcomes, raise_on, unhealed
from harness.running.verdict.stop_at_first_violation import OnlineChecks, Until
from nodes.description import Translate
from workloads import drivers

SETUP_PROCESS = 1_000_000_000
"""The client that sends setup requests has this process number. Its requests are not recorded in the history."""
SHORT_PAUSES = 8
"""In a short run, a client that must wait pauses for the recovery time divided by this number."""
PROGRESS_NS = SECOND // 5
"""Progress is reported at this interval."""

OnProgress = Callable[[int, int, str], None]
"""A progress callback gets the run's time in ns, the number of ops so far, and the driver or check being awaited."""


async def run_phases(
    planned: Plan,
    ledger: Ledger,
    online_checks: OnlineChecks,
    triggers: Triggers,
    on_progress: OnProgress | None,
    cluster: Cluster,
    *,
    start: bool = True,
    needs: RequestNeeds | None = None,
) -> None:
    """Run all phases, from starting the nodes (unless ``start`` is false) to the proof of service.

    Raises HarnessError if a self-check fails, and UsageError if the setup fails. If a defect of the system made the
    setup fail, the run ends without an error, and the checkers report that defect.
    """
    run = _Run(planned, ledger, online_checks, triggers, cluster, needs)
    is_set_up = await run.start(start_nodes=start)
    if on_progress is not None:
        cluster.spawn(run.report_progress(on_progress))
    if is_set_up:
        is_set_up = await run.set_up_user_functions()
    ledger.nemesis(cluster.now(), "phase", {"name": "main"})
    if not is_set_up:
        return
    await run.main_phase()
    gone = await run.recover()
    ledger.nemesis(cluster.now(), "phase", {"name": "final"})
    await run.final_phase(gone)


class _Run:
    """The clients and the nemesis of one run, with a method for each phase."""

    def __init__(
        self,
        planned: Plan,
        ledger: Ledger,
        online_checks: OnlineChecks,
        triggers: Triggers,
        cluster: Cluster,
        needs: RequestNeeds | None,
    ) -> None:
        spec = planned.spec
        self._planned = planned
        self._ledger = ledger
        self._online_checks = online_checks
        self._triggers = triggers
        self._cluster = cluster
        self._polls_for_agreement = "settle_s" not in planned.sut.stated
        """If the system does not state how long its nodes take to agree, they are polled until they do."""
        self._is_over = False
        self._attempts = Attempts(cluster)
        new_caller = caller_of(planned, cluster)
        self._routing = routing_of(planned, cluster)
        self._functions = Functions(planned, cluster, ledger)
        self._workload, served = self._functions.clients(planned)
        reads = self._workload.reads
        self._interpreter = Interpreter(
            workload=self._workload,
            runtime=cluster,
            recorder=Outcomes(ledger, self._attempts, reads),
            nodes=served,
            threads=spec.clients(),
            caller=lambda process: new_caller(self._attempts, process=process),
            stream=planned.streams.stream("generator"),
            poll_ns=_pause_ns(planned, usual_ns=POLL_NS),
            routing=self._routing,
            needs=needs,
        )
        # A simulated fault can make a client send a request at a moment of the fault's choice.
        cluster.on_prompt(self._interpreter.prompt)
        self._interpreter.on_write = cluster.wrote
        self._driver_calls: DriverCalls | None = None
        # A run with a list of operations calls its drivers as that list says.
        if spec.drivers and not spec.operations:
            self._driver_calls = DriverCalls(planned, cluster, self._functions, self._interpreter)
        awaited: AwaitedWrite | AwaitedCalls | None = awaited_write(planned, reads)
        if awaited is None and self._driver_calls is not None:
            awaited = self._driver_calls.between_faults()
        assert planned.families is not None
        group_of = {node: group.name for group in planned.sut.groups for node in group.nodes}
        dependencies = frozenset(
            node for group in planned.sut.groups if not group.serves for node in group.nodes
        )
        self._nemesis = NemesisDriver(
            planned.schedule,
            planned.families,
            runtime=cluster,
            cluster=cluster,
            ledger=ledger,
            streams=planned.streams,
            triggers=triggers,
            online_checks=online_checks,
            sweeping=Sweeping(PointTally(planned.points_file, spec.workload), reads, group_of, dependencies),
            awaited=awaited,
            exemptions=planned.sut.exemptions,
        )
        self._ending = ending_of(planned, cluster, ledger, reads)
        self._is_dead = False
        """whether all nodes of a real cluster stayed down after the last heal, which fails the run"""

    @property
    def _has_real_time_violation(self) -> bool:
        """Whether a run on a real cluster has failed already. Waiting to prove an outage would then waste time."""
        return self._is_dead or (self._online_checks.over() and not self._planned.spec.simulated)

    async def start(self, *, start_nodes: bool) -> bool:
        """Start the nodes and set up the workload. Return False if a defect of the system made the setup fail."""
        planned = self._planned
        cluster = self._cluster
        absent = await self._nemesis.prepare()
        if start_nodes:
            await cluster.start_all()
        without_clients = absent | (set(cluster.nodes) - set(planned.served))
        call = setup_caller(planned, cluster, self._attempts)
        try:
            await phase_requests.set_up(
                self._workload,
                cluster,
                call,
                patience_s=set_up_s(planned),
                size=planned.spec.nodes,
                absent=without_clients,
                follows_leader=planned.sut.is_probed,
            )
        except UsageError:
            if cluster.has_failed:
                return False
            raise
        if self._polls_for_agreement:
            present = [node for node in planned.spec.member_names() if node not in without_clients]
            await phase_requests.await_set_up(planned, cluster, call, present)
        return True

    async def set_up_user_functions(self) -> bool:
        """Run the user's setup, and try the drivers before any fault. Return False if one fails an assertion."""
        await self._functions.set_up()
        if self._driver_calls is None:
            return True
        return await self._driver_calls.first()

    async def main_phase(self) -> None:
        """Run the clients and the faults until both have ended."""
        cluster = self._cluster
        healed = cluster.mailbox()

        async def inject() -> None:
            await self._inject_faults()
            healed.put(True)

        cluster.spawn(inject())
        self._functions.begin()
        main = phase_requests.main(self._planned, cluster)
        if self._driver_calls is not None:
            main = self._driver_calls.continued(main)
        main = self._ending.limited(main)
        await self._interpreter.run(Until(self._online_checks.over, main))
        # From now on, a fault comes too late for any client to notice it. That is no mistake if the run lists its
        # operations with their times, or if it has no clients at all.
        if not self._planned.spec.operations and self._ledger.requests:
            self._nemesis.has_clients = False
        await cluster.receive(healed, None)

    async def _inject_faults(self) -> None:
        """Run the fault schedule, and then wait until the main phase may end."""
        began_ns = self._cluster.now()
        try:
            await self._nemesis.run(began_ns)
        finally:
            self._planned.schedule = self._nemesis.schedule  # It now holds what the faults have chosen.
        limit_ns = began_ns + int(self._planned.spec.time_limit * SECOND)
        await self._ending.after_faults(self._interpreter, limit_ns)

    async def report_progress(self, on_progress: OnProgress) -> None:
        """Call ``on_progress`` at intervals until the run is over."""
        while not self._is_over:
            awaited = self._functions.awaited
            if self._driver_calls is not None and self._driver_calls.awaited:
                awaited = self._driver_calls.awaited
            on_progress(self._cluster.now(), len(self._ledger), awaited)
            await self._cluster.sleep_until(self._cluster.now() + PROGRESS_NS)

    async def recover(self) -> frozenset[str]:
        """Give the system the time to recover and converge. Return the nodes that get no final reads."""
        planned = self._planned
        cluster = self._cluster
        spec = planned.spec
        gone = self._ending.gone()
        if self._routing is not None:
            self._routing.end(gone)
        await cluster.tend()  # This makes the repairs that the system expects from its operator.
        self._is_dead = await _has_lost_all_nodes(planned, cluster, gone)
        if self._is_dead:
            return gone
        await self._ending.rest()
        permanently_away = away(recorded_faults(self._ledger.faults))
        await _await_detection(planned, cluster, permanently_away)
        # A run with drivers need not wait here, because it repeats their final calls until the allowance is over.
        if self._driver_calls is None and not self._has_real_time_violation:
            await self._ending.await_recovery(gone)
        if self._polls_for_agreement and not spec.operations:
            await phase_requests.settle(
                planned, cluster, self._interpreter, gone, self._ending.quiet_until_ns
            )
        return gone

    async def final_phase(self, gone: frozenset[str]) -> None:
        """Read the final state, run the last checks and the probe, and verify that no fault is still in effect."""
        planned = self._planned
        cluster = self._cluster
        spec = planned.spec
        await cluster.refresh()
        links_before = cluster.links()
        if spec.operations or self._workload.final is not None:
            await self._interpreter.run(phase_requests.final(planned, cluster, gone))
        if not (spec.operations or spec.drivers):
            if not self._has_real_time_violation:
                await self._read_again_when_recovered(gone)
            quiet_until_ns = self._ending.quiet_until_ns
            await repeat_lagging_reads(
                planned, cluster, self._ledger, self._interpreter, gone, quiet_until_ns
            )
        final_calls = None if self._driver_calls is None else self._driver_calls.final
        await self._functions.finish(final_calls)
        if spec.workload != drivers.NAME and not (self._online_checks.over() or self._is_dead):
            new_caller = caller_of(planned, cluster)
            await ProofOfService(planned, cluster, self._ledger, new_caller, self._triggers.unready).run()
        self._is_over = True
        await cluster.refresh()
        states = await cluster.observe()
        raise_on(unhealed(self._ledger.faults, states, links_before, cluster.links()))

    async def _read_again_when_recovered(self, gone: frozenset[str]) -> None:
        """Wait until failed reads are served and the members are ready, and then repeat all the final reads.

        A sweep of the keys ends early if its reads fail, and a history ends with its last request.
        """
        planned = self._planned
        cluster = self._cluster
        if self._workload.final is None:
            return
        unready = self._triggers.unready  # This set changes as nodes report their readiness.
        repeat = partial(
            repeat_failed_reads, planned, cluster, self._ledger, self._interpreter, gone, unready
        )
        has_recovered = await repeat()
        members = remaining(cluster, self._ledger)
        has_waited = await await_readiness(planned, cluster, self._ledger, members, unready)
        if has_recovered or has_waited:
            await self._interpreter.run(phase_requests.final(planned, cluster, gone))
        if has_recovered:
            await repeat()


async def _has_lost_all_nodes(planned: Plan, cluster: Cluster, gone: frozenset[str]) -> bool:
    """Return whether no real node runs or is about to, and the checker ``startup`` fails the run for that.

    It does not if all nodes are ``gone`` or out of reach, so another one must have been seen to exit.
    """
    if planned.spec.simulated or any(map(cluster.up, cluster.nodes)):
        return False
    if "startup" not in planned.sut.monitors or options_of(planned).get("exceptions_only"):
        return False
    states = await cluster.observe()
    if any(state.up or state.starting for state in states.values()):
        return False
    return any(state.exit_status is not None for node, state in states.items() if node not in gone)


async def _await_detection(planned: Plan, cluster: Cluster, gone: frozenset[str]) -> None:
    """Extend the quiet period while a running node lists a permanently crashed one as a member.

    The wait is limited to the system's ``detection_s`` for each crashed node, as one crash can hide the next.
    """
    system = planned.sut
    crashed = {node for node in gone if not cluster.up(node)}
    if not crashed or system.detection_s is None:
        return
    limit_s = len(crashed) * system.detection_s(len(cluster.nodes), planned.config)
    deadline_ns = cluster.now() + int(limit_s * SECOND)
    settle_ns = int(settle_s(planned) * SECOND)
    pause_ns = settle_ns if settle_ns > 0 else PAUSE_NS
    while cluster.now() < deadline_ns:
        rosters = await cluster.roster()
        if all(crashed.isdisjoint(members) for members in rosters.values()):
            return
        await cluster.sleep_until(min(deadline_ns, cluster.now() + pause_ns))


def _pause_ns(planned: Plan, usual_ns: int) -> int:
    """Return how long a client pauses when it must wait. A short run scales that to the system's recovery time."""
    scaled_ns = planned.spec.short_ns // SHORT_PAUSES  # This is 0 unless the run is short.
    return scaled_ns if scaled_ns > 0 else usual_ns


def caller_of(planned: Plan, cluster: Cluster) -> Callable[..., Caller]:
    """Return a ``Caller`` factory configured for the system: timeout, retries, signing and reply quorum."""
    system = planned.sut
    config = planned.config
    bug = system.bugs.get(planned.spec.bug or "")
    replies_needed = system.answers(len(cluster.nodes))
    if bug is not None and bug.answers:  # The planted bug is that clients accept another number of replies.
        replies_needed = bug.answers
    unusual_data_seed = UNUSUAL_DATA.of(planned.spec)
    return partial(
        Caller,
        nodes=planned.served if system.groups else cluster.nodes,
        timeout_ns=int(planned.spec.op_timeout * SECOND),
        sessions=system.sessions and RETRIES.of(planned.spec),
        answers=replies_needed,
        sign=partial(system.sign, config) if system.sign else None,
        signs_replies=system.signs_replies,
        translate=_translation(planned),
        naming=partial(unusual_client, unusual_data_seed) if unusual_data_seed else None,
        sessionless=tuple(system.sessionless),
        pause_ns=_pause_ns(planned, usual_ns=PAUSE_NS),
    )


def _translation(planned: Plan) -> Translate | None:
    """Return the function that converts the workload's requests for the nodes, or None if none is needed."""
    spec = planned.spec
    unusual_data_seed = UNUSUAL_DATA.of(spec)
    value_bytes = VALUE_BYTES.of(spec)
    supports_unusual_data = spec.workload in READS
    if unusual_data_seed and supports_unusual_data:
        return UnusualData(
            unusual_data_seed, spec.workload, planned.workload.requests, value_bytes, planned.sut.translate
        )
    return with_large_values(planned.sut.translate, value_bytes, is_random=not spec.simulated)


def setup_caller(planned: Plan, cluster: Cluster, wire: Wire) -> Caller:
    """Return the sender of setup requests. It has its own timeout, as the run's may be too short for a setup."""
    timeout_ns = int(setup_timeout_s(planned) * SECOND)
    new_caller = caller_of(planned, cluster)
    return new_caller(wire, process=SETUP_PROCESS, timeout_ns=timeout_ns, naming=None)


def routing_of(planned: Plan, cluster: Cluster) -> LeaderRouting | None:
    """Return the routing of clients that follow the leader. Other clients stay with their nodes, or retry."""
    if not planned.sut.is_probed or planned.spec.operations or planned.spec.drivers:
        return None
    return LeaderRouting(planned.served, cluster.leader)
