"""The phases of a run: startup, main phase under faults, healing, quiet period, final reads.

The same coroutine runs in all environments.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from typing import cast

from checkers.faults import away
from checkers.faults import faults as recorded_faults
from harness.errors import UsageError
from harness.planning.environment import Cluster
from harness.planning.plan import Plan
from harness.planning.spec import SECOND
from harness.planning.timeouts import allowance_s, quiet_s, set_up_s, settle_s, setup_timeout_s
from harness.running import requests
from harness.running.caller import PAUSE_NS, Caller, Wire
from harness.running.client_threads import POLL_NS, Interpreter
from harness.running.early_end import EarlyEnd, Simulated, UntilWell, await_backlog
from harness.running.functions import Functions
from harness.running.leader_routing import LeaderRouting
from harness.running.nemesis_driver import NemesisDriver, Triggers
from harness.running.online_checking import Until, Watch
from harness.running.point_sweep import Sweeping
from harness.running.point_tally import PointTally
from harness.running.recovery_wait import await_allowance, repeat_failed_reads, retry_writes
from harness.running.request_needs import RequestNeeds
from harness.running.self_checks.audit import Attempts, Outcomes, raise_on, unhealed
from harness.running.self_checks.ledger import Ledger
from nemeses.membership import UNFINISHED
from workloads.generators import time_limit
from workloads.generators.timing import TimeLimit

SETUP_PROCESS = 1_000_000_000
"""Process number of the client that sends setup requests. They are not recorded in the history."""
SHORT_PAUSES = 8
"""in a short run, clients that must wait pause for the recovery time divided by this"""
PROGRESS_NS = SECOND // 5

OnProgress = Callable[[int, int], None]
"""called now and then with the run's time in ns and the number of ops so far"""


async def take(
    planned: Plan,
    ledger: Ledger,
    guard: Watch,
    triggers: Triggers,
    on_progress: OnProgress | None,
    cluster: Cluster,
    *,
    start: bool = True,
    needs: RequestNeeds | None = None,
) -> None:
    """Run all phases, from starting the nodes (unless ``start`` is false) to the final reads. Raises HarnessError if
    a harness self-check fails, and UsageError if the setup fails, unless a simulated system has a defect.
    """
    spec = planned.spec
    attempts = Attempts(cluster)
    caller = partial(caller_of(planned, cluster), attempts)
    routing = routing_of(planned, cluster)
    functions = Functions(planned, cluster, ledger)
    workload, served = functions.clients(planned)
    interpreter = Interpreter(
        workload,
        cluster,
        Outcomes(ledger, attempts, workload.reads),
        served,
        spec.clients(),
        lambda process: caller(process=process),
        planned.streams.stream("generator"),
        spec.short_ns // SHORT_PAUSES or POLL_NS,
        routing,
        needs,
    )
    if hasattr(cluster, "on_prompt"):  # only the simulator can time requests to a step
        cluster.on_prompt(interpreter.prompt)
        interpreter.on_write = cast("Simulated", cluster).wrote
    assert planned.families is not None
    groups = {node: group.name for group in planned.sut.groups for node in group.nodes}
    sweeping = Sweeping(PointTally(planned.points_file, spec.workload), workload.reads, groups)
    driver = NemesisDriver(
        planned.schedule,
        planned.families,
        cluster,
        cluster,
        ledger,
        planned.streams,
        triggers,
        guard,
        sweeping,
    )
    absent = await driver.prepare()
    if start:
        await cluster.start_all()
    unserved = absent | (set(cluster.nodes) - set(planned.served))
    setup_call = setup_caller(planned, cluster, attempts)
    try:
        await requests.set_up(workload, cluster, setup_call, set_up_s(planned), spec.nodes, unserved)
    except UsageError:
        if not getattr(cluster, "has_failed", False):  # only the simulator knows; the checkers then report it
            raise
        ledger.nemesis(cluster.now(), "phase", {"name": "main"})  # without operations, which need the setup
        return
    is_polled = "settle_s" not in planned.sut.stated
    if is_polled:
        present = [node for node in spec.member_names() if node not in unserved]
        await requests.await_set_up(planned, cluster, setup_call, present)
    ledger.nemesis(cluster.now(), "phase", {"name": "main"})
    faults, ended = cluster.mailbox(), cluster.mailbox()

    early = EarlyEnd(workload.reads) if spec.short_ns and not spec.operations else None

    async def play() -> None:
        end_ns = cluster.now() + int(spec.time_limit * SECOND)
        try:
            await driver.run(cluster.now())
        finally:
            planned.schedule = driver.schedule
        if early is not None:
            await cluster.sleep_until(end_ns)
            nodes = _remaining(cluster, ledger)
            allowance_ns = int(allowance_s(planned) * SECOND)
            await early.wait(cast("Simulated", cluster), interpreter, nodes, spec.short_ns, allowance_ns)
        faults.put(True)

    async def progress(callback: OnProgress) -> None:
        while not len(ended):
            callback(cluster.now(), len(ledger))
            await cluster.sleep_until(cluster.now() + PROGRESS_NS)

    cluster.spawn(play())
    functions.begin()
    if on_progress is not None and not spec.simulated:
        cluster.spawn(progress(on_progress))
    main = requests.main(planned, cluster)
    if early is not None:
        main = UntilWell(early, main)
    elif not spec.short_ns:  # the recorded operations of a short run continue after its time limit
        main = time_limit(int(spec.time_limit * SECOND), main)
    rest = cast("Until", await interpreter.run(Until(guard.over, main))).gen
    await cluster.receive(faults, None)
    gone = away(recorded_faults(ledger.faults))
    if spec.short_ns:  # its few final requests are not spent on spares
        gone = gone | set(cluster.nodes).difference(_remaining(cluster, ledger))
    if routing is not None:
        routing.end(gone)
    await cluster.tend()
    if isinstance(rest, TimeLimit) and not (gone or spec.operations or spec.drivers):
        await retry_writes(planned, cluster, ledger, interpreter, Until(guard.over, rest.gen))
    rest_until = getattr(cluster, "rest_until", cluster.sleep_until)  # the simulator measures idle traffic
    await rest_until(cluster.now() + int((settle_s if early else quiet_s)(planned) * SECOND))
    if spec.short_ns:
        await await_backlog(cast("Simulated", cluster), spec.short_ns)
    await _await_detection(planned, cluster, away(recorded_faults(ledger.faults)))
    if not spec.short_ns:  # a short run has waited in its main phase
        await await_allowance(planned, cluster, ledger, gone)
    if is_polled and not spec.operations:
        await requests.settle(planned, cluster, interpreter, gone)
    ledger.nemesis(cluster.now(), "phase", {"name": "final"})
    await cluster.refresh()
    quiet = cluster.links()
    if spec.operations or workload.final is not None:
        await interpreter.run(requests.final(planned, cluster, gone))
    elif spec.drivers:
        await interpreter.run(functions.final_calls())
    if not (spec.operations or spec.drivers):
        await repeat_failed_reads(planned, cluster, ledger, interpreter, gone, triggers.unready)
    await functions.finish()
    ended.put(True)
    await cluster.refresh()
    raise_on(unhealed(ledger.faults, await cluster.observe(), quiet, cluster.links()))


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
    pause_ns = int(settle_s(planned) * SECOND) or PAUSE_NS
    while cluster.now() < deadline_ns and not all(map(crashed.isdisjoint, (await cluster.roster()).values())):
        await cluster.sleep_until(min(deadline_ns, cluster.now() + pause_ns))


def _remaining(cluster: Cluster, ledger: Ledger) -> list[str]:
    """Return the nodes that may serve after the last heal. After an unfinished change of members, any node may."""
    faults = recorded_faults(ledger.faults)
    logs = (
        fault.evidence.get(log, ())
        for fault in faults
        if fault.family == "membership"
        for log in ("changes", "undone")
    )
    members = cluster.members if all(map(UNFINISHED.isdisjoint, logs)) else cluster.nodes
    gone = away(faults)
    return [node for node in members if node not in gone]


def caller_of(planned: Plan, cluster: Cluster) -> Callable[..., Caller]:
    """Return a ``Caller`` factory configured for the system: timeout, retries, signing and reply quorum."""
    system, config = planned.sut, planned.config
    bug = system.bugs.get(planned.spec.bug or "")
    return partial(
        Caller,
        nodes=planned.served if system.groups else cluster.nodes,
        timeout_ns=int(planned.spec.op_timeout * SECOND),
        sessions=system.sessions and planned.spec.options.get("retries", True),
        answers=(bug and bug.answers) or system.answers(len(cluster.nodes)),
        sign=partial(system.sign, config) if system.sign else None,
        signs_replies=system.signs_replies,
        translate=system.translate,
        sessionless=tuple(system.sessionless),
        pause_ns=planned.spec.short_ns // SHORT_PAUSES or PAUSE_NS,
    )


def setup_caller(planned: Plan, cluster: Cluster, wire: Wire) -> Caller:
    """Return the sender of setup requests. The run's own clients may give up before a forwarded request returns."""
    timeout_s = setup_timeout_s(planned)
    return caller_of(planned, cluster)(wire, process=SETUP_PROCESS, timeout_ns=int(timeout_s * SECOND))


def routing_of(planned: Plan, cluster: Cluster) -> LeaderRouting | None:
    """Return the routing of clients that follow the leader. Other clients stay with their nodes, or retry."""
    if not planned.sut.is_probed or planned.spec.operations or planned.spec.drivers:
        return None
    return LeaderRouting(planned.served, cluster.leader)
