"""The phases of a run: startup, main phase under faults, healing, quiet period, final reads.

The same coroutine runs in all environments.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from typing import cast

from checkers.faults import away
from checkers.faults import faults as recorded_faults
from checkers.liveness import quorums
from checkers.liveness.progress import BOUND_S
from harness.errors import UsageError
from harness.planning.environment import Cluster
from harness.planning.plan import Plan
from harness.planning.spec import SECOND
from harness.running import requests
from harness.running.caller import PAUSE_NS, Caller, Wire
from harness.running.client_threads import POLL_NS, Interpreter
from harness.running.early_end import EarlyEnd, Simulated, UntilWell, await_backlog
from harness.running.leader_routing import LeaderRouting
from harness.running.nemesis_driver import NemesisDriver, Triggers
from harness.running.online_checking import Until, Watch
from harness.running.self_checks.audit import Attempts, Outcomes, trust, unhealed
from harness.running.self_checks.ledger import Ledger
from nemeses.membership import UNFINISHED
from workloads.generators import time_limit

SETUP_PROCESS = 1_000_000_000
"""Process number of the client that sends setup requests. They are not recorded in the history."""
SETUP_TIMEOUT_S = 1.0
"""the shortest timeout of a setup request"""
START_S = 1.0
"""Time allowed for a node to start serving when healing the last fault restarts it. In simulation, one
recovery time if that is shorter.
"""
PATIENCE = quorums.RECOVERIES
QUIET_S_MAX = 20.0
"""the longest quiet period that a third-party system gets by its recovery time; the final reads wait longer"""
TRIPS = 4
"""one-way message delays that a recovery adds to its timeouts: a pre-vote and a vote, or a request's commit"""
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
) -> None:
    """Run all phases, from starting the nodes (unless ``start`` is false) to the final reads. Raises HarnessError if
    a harness self-check fails, and UsageError if the setup fails, unless a simulated system has a defect.
    """
    spec, workload = planned.spec, planned.workload
    attempts = Attempts(cluster)
    caller = partial(caller_of(planned, cluster), attempts)
    routing = routing_of(planned, cluster)
    interpreter = Interpreter(
        workload,
        cluster,
        Outcomes(ledger, attempts, workload.reads),
        planned.served,
        spec.clients(),
        lambda process: caller(process=process),
        planned.streams.stream("generator"),
        spec.short_ns // SHORT_PAUSES or POLL_NS,
        routing,
    )
    if hasattr(cluster, "on_prompt"):  # only the simulator can time requests to a step
        cluster.on_prompt(interpreter.prompt)
    assert planned.families is not None
    driver = NemesisDriver(
        planned.schedule, planned.families, cluster, cluster, ledger, planned.streams, triggers, guard
    )
    absent = await driver.prepare()
    if start:
        await cluster.start_all()
    founders = min(spec.nodes, len(planned.served))
    patience_s = max(requests.SET_UP_S, quorums.CONTESTED * PATIENCE * (spec.recovery_s or 0.0))
    setup_call = setup_caller(planned, cluster, attempts)
    try:
        await requests.set_up(workload, cluster, setup_call, patience_s, founders, absent)
    except UsageError:
        if not getattr(cluster, "has_failed", False):  # only the simulator knows; the checkers then report it
            raise
        ledger.nemesis(cluster.now(), "phase", {"name": "main"})  # without operations, which need the setup
        return
    if planned.system is None:
        present = [node for node in planned.served[:founders] if node not in absent]
        await requests.await_set_up(planned, cluster, setup_call, present)
    ledger.nemesis(cluster.now(), "phase", {"name": "main"})
    faults, ended = cluster.mailbox(), cluster.mailbox()

    early = EarlyEnd(workload.reads) if spec.short_ns and not spec.operations else None

    async def play() -> None:
        end_ns = cluster.now() + int(spec.time_limit * SECOND)
        await driver.run(cluster.now())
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
    if on_progress is not None and not spec.simulated:
        cluster.spawn(progress(on_progress))
    main = requests.main(planned, cluster)
    if early is not None:
        main = UntilWell(early, main)
    elif not spec.short_ns:  # the recorded operations of a short run continue after its time limit
        main = time_limit(int(spec.time_limit * SECOND), main)
    await interpreter.run(Until(guard.over, main))
    await cluster.receive(faults, None)
    gone = away(recorded_faults(ledger.faults))
    if spec.short_ns:  # its few final requests are not spent on spares
        gone = gone.union(node for node in cluster.nodes if node not in _remaining(cluster, ledger))
    if routing is not None:
        routing.end(gone)
    await cluster.tend()
    await cluster.sleep_until(cluster.now() + int((settle_s if early else quiet_s)(planned) * SECOND))
    if spec.short_ns:
        await await_backlog(cast("Simulated", cluster), spec.short_ns)
    await _await_detection(planned, cluster, away(recorded_faults(ledger.faults)))
    if planned.system is None and not spec.operations:
        await requests.settle(planned, cluster, interpreter, gone)
    ledger.nemesis(cluster.now(), "phase", {"name": "final"})
    await cluster.refresh()
    quiet = cluster.links()
    if spec.operations or workload.final is not None:
        await interpreter.run(requests.final(planned, cluster, gone))
    ended.put(True)
    await cluster.refresh()
    trust(unhealed(ledger.faults, await cluster.observe(), quiet, cluster.links()))


async def _await_detection(planned: Plan, cluster: Cluster, gone: frozenset[str]) -> None:
    """Extend the quiet period while a running node lists a permanently crashed one as a member.

    The wait is limited to the system's ``detection_s`` for each crashed node, as one crash can hide the next.
    """
    system = planned.system
    crashed = {node for node in gone if not cluster.up(node)}
    if not crashed or system is None or system.detection_s is None:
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
    return [node for node in members if node not in away(faults)]


def caller_of(planned: Plan, cluster: Cluster) -> Callable[..., Caller]:
    """Return a ``Caller`` factory configured for the system: timeout, retries, signing and reply quorum."""
    system, config = planned.system, planned.config
    patient = partial(Caller, nodes=cluster.nodes, timeout_ns=int(planned.spec.op_timeout * SECOND))
    if system is None:
        return partial(patient, sessions=False, answers=1, sign=None)
    return partial(
        patient,
        sessions=system.sessions and planned.spec.options.get("retries", True),
        answers=system.answers(len(cluster.nodes)),
        sign=partial(system.sign, config) if system.sign else None,
        translate=system.translate,
        sessionless=tuple(system.sessionless),
        pause_ns=planned.spec.short_ns // SHORT_PAUSES or PAUSE_NS,
    )


def setup_caller(planned: Plan, cluster: Cluster, wire: Wire) -> Caller:
    """Return the sender of setup requests. The run's own clients may give up before a forwarded request returns."""
    spec = planned.spec
    recovery_s = spec.recovery_s if planned.system is not None else None  # it grows with the links' latency
    timeout_s = max(spec.op_timeout, SETUP_TIMEOUT_S, recovery_s or 0.0)
    return caller_of(planned, cluster)(wire, process=SETUP_PROCESS, timeout_ns=int(timeout_s * SECOND))


def routing_of(planned: Plan, cluster: Cluster) -> LeaderRouting | None:
    """Return the routing of a third-party system's clients. Other clients stay with their nodes, or retry."""
    if planned.adapter is None or planned.spec.operations:
        return None
    return LeaderRouting(planned.served, cluster.leader)


def quiet_s(planned: Plan) -> float:
    """Return the seconds to wait between the last heal and the final reads: ``spec.quiet``, or longer for a slow
    system.
    """
    recovery_s = planned.spec.recovery_s or 0.0
    if planned.system is None:
        # A third-party system needs no extra margin: ``requests.settle`` later polls until its nodes agree.
        return max(planned.spec.quiet, min(recovery_s, QUIET_S_MAX))
    promised = max(settle_s(planned), PATIENCE * recovery_s)
    start_s = min(START_S, allowance_s(planned) / PATIENCE) if planned.spec.simulated else START_S
    return max(planned.spec.quiet, promised + start_s if promised else 0.0)


def allowance_s(planned: Plan) -> float:
    """Return the seconds for which a quorum may be healthy without serving requests or catching up.

    That is a few times the recovery time that the run or the system states, plus the delay of slow links. A long
    ``quiet`` period or a checker option can also say that the system is slow (docs/liveness.md).
    """
    spec, system, adapter = planned.spec, planned.system, planned.adapter
    recovery_s = spec.recovery_s or (adapter.recovery_s if adapter is not None else None)
    if recovery_s is None and system is not None and system.recovery_s is not None:
        recovery_s = system.recovery_s(planned.config)
    delay_s: float = TRIPS * spec.options.get("latency", {}).get("mean_us", 0) / 1e6
    alone = (
        system is not None
        and system.roles.leader is None
        and 0 < system.may_fail(spec.nodes) == spec.nodes - 1
    )
    usual_s = quorums.allowance_s(recovery_s, simulated=spec.simulated, alone=alone) + PATIENCE * delay_s
    quiet_s = 0.0 if spec.simulated and recovery_s else spec.quiet + BOUND_S
    given = spec.options.get("checker", {})
    stated_s: float = max(given.get("max_recovery_s") or 0.0, given.get("patience_s", 0.0))
    return float(given.get("allowance_s", max(usual_s, quiet_s, stated_s)))


def settle_s(planned: Plan) -> float:
    """Return the seconds that replicas may take to converge after the last heal.

    The system's default is scaled up if the run's configuration makes recovery slower. In simulation it is also
    scaled down, with a margin for delays that the settings do not shorten.
    """
    system = planned.system
    if system is None or not system.settle_s or system.recovery_s is None:
        return system.settle_s if system is not None else 0.0
    scaled = system.settle_s * system.recovery_s(planned.config) / system.recovery_s({})
    return max(scaled, min(system.settle_s, 2 * scaled) if planned.spec.simulated else system.settle_s)
