"""Keeps a run from ending before failing requests have had the allowance to recover (docs/liveness.md).

The allowance is the time that the liveness checkers give a system to recover. A run waits only in three cases:
requests have failed and were not served again after the last fault, a running member is not ready, or the final reads
lack acknowledged writes.
"""

from __future__ import annotations

from collections.abc import Collection

from checkers import registry as checkers
from checkers.history import Op
from checkers.liveness import quorums
from checkers.liveness.service import Failure, Streak, is_served
from checkers.liveness.streaks import Streaks, only_reads
from checkers.record import Record
from harness.planning.checker_options import options_of
from harness.planning.environment import Cluster
from harness.planning.plan import Plan
from harness.planning.spec import SECOND
from harness.planning.subject import role_options
from harness.planning.timeouts import allowance_s
from harness.running.clients import phase_requests
from harness.running.clients.client_threads import Interpreter
from harness.running.ending.patience import Patience
from harness.running.recording.history_checksums import Ledger
from harness.runtime import Runtime
from workloads.generators import script
from workloads.invocation import Invocation

UNREADY_ALLOWANCES = quorums.CONTESTED
"""A node that is not ready gets this many allowances, as it does from the checker ``catch-up``."""


def write_patience_ns(planned: Plan) -> int:
    """Return for how long after a fault writes are tried without success."""
    return int(2 * (allowance_s(planned) + planned.spec.op_timeout) * SECOND)


async def await_allowance(planned: Plan, runtime: Runtime, ledger: Ledger, gone: Collection[str]) -> None:
    """Delay the final requests until the allowance has passed, if the main phase ended in failures."""
    due_ns = ledger.last_fault_ns + int(allowance_s(planned) * SECOND)
    if runtime.now() < due_ns and _unserved(planned, ledger, gone, with_single_keys=False):
        await runtime.sleep_until(due_ns)


async def repeat_failed_reads(
    planned: Plan,
    cluster: Cluster,
    ledger: Ledger,
    interpreter: Interpreter,
    gone: Collection[str],
    unready: Collection[str],
) -> bool:
    """Repeat the final reads that failed until they are served, or have failed for long enough for a verdict.

    ``unready`` is a live set, as for ``Patience``. Return whether reads had failed, and have now been served.
    """
    # The last op of the nemesis marks the start of the final phase.
    final_phase_index = ledger.faults[-1].index
    clients = planned.spec.clients()
    patience = Patience(planned, cluster, [node for node in cluster.nodes if node not in gone], unready)
    has_repeated = False
    while True:
        reads = [
            op
            for op in _unserved(planned, ledger, gone, with_single_keys=True)
            if op.index > final_phase_index and only_reads(op, planned.workload.reads)
        ]
        if not reads:
            return has_repeated
        if not await patience.next_round():
            return False
        has_repeated = True
        repeated = (
            Invocation(
                at_us=0, client=int(op.process) % clients, f=op.f, key=op.key, value=op.value, node=op.node
            )
            for op in reads[:clients]
        )
        await interpreter.run(script(repeated, cluster.now()))


async def await_readiness(
    planned: Plan, cluster: Cluster, ledger: Ledger, members: Collection[str], unready: Collection[str]
) -> bool:
    """Wait until the running ``members`` are ready, or have been unready for long enough for a verdict.

    ``unready`` is a live set, as for ``Patience``. Return whether there was anything to wait for.
    """
    if not any(node in unready for node in members):
        return False
    states = await cluster.observe()
    running = [node for node in members if states[node].up]
    allowance_ns = int(allowance_s(planned) * SECOND)
    pause_ns = allowance_ns // quorums.STEPS
    # The last op of the nemesis marks the start of the final phase.
    due_ns = ledger.faults[-1].time + UNREADY_ALLOWANCES * allowance_ns + pause_ns
    has_waited = False
    while cluster.now() < due_ns and any(node in unready for node in running):
        await cluster.sleep_until(cluster.now() + pause_ns)
        has_waited = True
    return has_waited


async def repeat_lagging_reads(
    planned: Plan,
    runtime: Runtime,
    ledger: Ledger,
    interpreter: Interpreter,
    gone: Collection[str],
    quiet_until_ns: int = 0,
) -> None:
    """Repeat the final reads, at growing intervals for up to ``agree_s``, while they lack acknowledged writes."""
    if planned.workload.final is None:
        return
    deadline_ns = phase_requests.agree_by(planned, runtime, quiet_until_ns)
    pause_ns = int(phase_requests.PAUSE_S * SECOND)
    while runtime.now() < deadline_ns and any(_lags(planned, ledger, name) for name in planned.checkers):
        await runtime.sleep_until(min(deadline_ns, runtime.now() + pause_ns))
        await interpreter.run(phase_requests.final(planned, runtime, gone))
        pause_ns *= 2


def _lags(planned: Plan, ledger: Ledger, checker: str) -> bool:
    """Return whether the checker finds anomalies so far, and a lagging replica could explain all of them."""
    lag_types = {declared.name for declared in checkers.describe(checker).anomalies if declared.lagging}
    if not lag_types:
        return False
    try:
        result = checkers.create(checker).check(Record(ledger.ops, options=options_of(planned)))
    except ValueError:  # the run's own check reports a malformed history
        return False
    # A read that is known to have been stale stays a violation, however long the run waits.
    may_heal = (anomaly.type in lag_types and anomaly.facts.kind != "stale" for anomaly in result.anomalies)
    return bool(result.anomalies) and all(may_heal)


def _unserved(planned: Plan, ledger: Ledger, gone: Collection[str], *, with_single_keys: bool) -> list[Op]:
    """Return an invocation for each node and key whose requests have been failing since they were last served.

    A key that fails at only one node, or within transactions, counts only ``with_single_keys``. Failures of
    whole nodes come before those of keys.
    """
    ops = ledger.since_last_fault
    if all(op.type == "invoke" or is_served(op) for op in ops):
        return []
    options = {**role_options(planned.sut.roles), "read_operations": planned.workload.reads}
    streaks = Streaks(options, allowance=0)
    pending: dict[int | str, Op] = {}
    failed_invocations: dict[int, Op] = {}
    for op in ops:
        if op.type == "invoke":
            pending[op.process] = op
            continue
        invoke = pending.pop(op.process, None)
        if invoke is None or invoke.node in gone:
            continue
        if is_served(op):
            streaks.succeeded(invoke, op)
        else:
            streaks.failed(invoke, op)
            failed_invocations[invoke.index] = invoke
    return [
        failed_invocations[index] for index in _latest_failures(streaks, with_single_keys=with_single_keys)
    ]


def _latest_failures(streaks: Streaks, *, with_single_keys: bool) -> list[int]:
    """Return the index of the last failed invocation for each kind of request, node and key that is still failing."""
    of_nodes: dict[tuple[str, str], int] = {}
    of_keys: dict[tuple[str, str, object], int] = {}
    for streak in streaks.all():
        # A narrow streak follows one operation, a key within transactions, or one key at one node.
        is_wanted = not streak.is_narrow or (with_single_keys and streak.key is not None)
        if not (streak.is_open and is_wanted):
            continue
        for failure in streak.failures:
            if not _may_be_outage(streak, failure):
                continue
            if streak.key is None:
                of_nodes[streak.kind, failure.node] = failure.op
            else:
                of_keys[streak.kind, failure.node, streak.key] = failure.op
    return list(dict.fromkeys([*of_nodes.values(), *of_keys.values()]))


def _may_be_outage(streak: Streak, failure: Failure) -> bool:
    """Return whether a failure counts. A backup may reject everything, as long as another node serves."""
    if streak.node:
        return True
    # ``others`` and ``since`` each hold the time of the last success, or -1 if there was none.
    has_node_served = failure.others >= 0
    began_after_success = streak.since >= 0
    is_nothing_served = streak.key is None and not began_after_success
    return has_node_served or is_nothing_served
