"""Keeps a run from ending before failing requests have had the allowance to recover (docs/liveness.md).

Nothing happens here unless requests failed, and were not served again after the last fault, or the final reads
lack acknowledged writes.
"""

from __future__ import annotations

from collections.abc import Collection
from itertools import takewhile

import msgspec

from checkers import registry as checkers
from checkers.history import NEMESIS, Op
from checkers.liveness.outages import OVERDUE_MIN
from checkers.liveness.quorums import CONTESTED, STEPS
from checkers.liveness.service import is_served
from checkers.liveness.streaks import Streaks
from checkers.record import Record
from harness.planning.checker_options import options_of
from harness.planning.plan import Plan
from harness.planning.spec import SECOND
from harness.planning.subject import role_options
from harness.planning.timeouts import allowance_s
from harness.running.clients import requests
from harness.running.clients.client_threads import Interpreter
from harness.running.clients.requests import is_written
from harness.running.recording.ledger import Ledger
from harness.runtime import Runtime
from workloads.generators import Context, Emission, Gen, script, time_limit
from workloads.invocation import Invocation


class _UntilWritten(msgspec.Struct, frozen=True):
    """A generator that yields the operations of ``gen`` until a write is served."""

    reads: frozenset[str]
    gen: Gen
    is_over: bool = False

    def op(self, ctx: Context) -> Emission:
        answer = None if self.is_over else self.gen.op(ctx)
        return None if answer is None else (answer[0], _UntilWritten(self.reads, answer[1]))

    def update(self, ctx: Context, op: Op) -> Gen:
        is_over = self.is_over or is_written(op, self.reads)
        return _UntilWritten(self.reads, self.gen.update(ctx, op), is_over)


def write_patience_ns(planned: Plan) -> int:
    """Return for how long after a fault writes are tried without success."""
    return int(2 * (allowance_s(planned) + planned.spec.op_timeout) * SECOND)


async def retry_writes(
    planned: Plan, runtime: Runtime, ledger: Ledger, interpreter: Interpreter, main: Gen
) -> None:
    """Resume the generator ``main`` if requests failed after the last write, and that was before the last fault.

    The final requests only read, so a system that comes back read-only would otherwise pass.
    """
    reads = planned.workload.reads
    if any(is_written(op, reads) for op in ledger.since_last_fault):
        return
    since_written = takewhile(lambda op: not is_written(op, reads), reversed(ledger.ops))
    if all(op.process == NEMESIS or op.type == "invoke" or is_served(op) for op in since_written):
        return
    due = ledger.last_fault_ns + write_patience_ns(planned)
    if runtime.now() < due:
        await interpreter.run(time_limit(due - runtime.now(), _UntilWritten(reads, main)))


async def await_allowance(planned: Plan, runtime: Runtime, ledger: Ledger, gone: Collection[str]) -> None:
    """Delay the final requests until the allowance has passed, if the main phase ended in failures."""
    due = ledger.last_fault_ns + int(allowance_s(planned) * SECOND)
    if runtime.now() < due and _unserved(planned, ledger, gone, narrow=False):
        await runtime.sleep_until(due)


async def repeat_failed_reads(
    planned: Plan,
    runtime: Runtime,
    ledger: Ledger,
    interpreter: Interpreter,
    gone: Collection[str],
    unready: Collection[str],
) -> None:
    """Repeat the final reads that failed until they are served, or have failed for long enough for a verdict.

    ``unready`` holds the nodes that are not ready at present. They get as long as ``catch-up`` gives them.
    """
    allowance, begin, final = int(allowance_s(planned) * SECOND), runtime.now(), ledger.faults[-1].index
    clients, overdue, counted_from = planned.spec.clients(), 0, begin
    while overdue < OVERDUE_MIN:
        reads = [
            op
            for op in _unserved(planned, ledger, gone, narrow=True)
            if op.index > final and op.f in planned.workload.reads
        ]
        if not reads:
            return
        await runtime.sleep_until(runtime.now() + allowance // STEPS)
        if not set(gone).issuperset(unready):
            counted_from = min(runtime.now(), begin + (CONTESTED - 1) * allowance)
        overdue += runtime.now() > counted_from + allowance
        again = (
            Invocation(
                at_us=0, client=int(op.process) % clients, f=op.f, key=op.key, value=op.value, node=op.node
            )
            for op in reads[:clients]
        )
        await interpreter.run(script(again, runtime.now()))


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
    deadline = requests.agree_by(planned, runtime, quiet_until_ns)
    pause = int(requests.PAUSE_S * SECOND)
    while runtime.now() < deadline and any(_lags(planned, ledger, name) for name in planned.checkers):
        await runtime.sleep_until(min(deadline, runtime.now() + pause))
        await interpreter.run(requests.final(planned, runtime, gone))
        pause *= 2


def _lags(planned: Plan, ledger: Ledger, checker: str) -> bool:
    """Return whether all that the checker finds so far may be due to a lagging replica."""
    lagging = {declared.name for declared in checkers.describe(checker).anomalies if declared.lagging}
    if not lagging:
        return False
    try:
        result = checkers.create(checker).check(Record(ledger.ops, options=options_of(planned)))
    except ValueError:  # the run's own check reports a malformed history
        return False
    # A read that is known to have been stale stays a violation, however long the run waits.
    may_heal = (anomaly.type in lagging and anomaly.facts.kind != "stale" for anomaly in result.anomalies)
    return bool(result.anomalies) and all(may_heal)


def _unserved(planned: Plan, ledger: Ledger, gone: Collection[str], *, narrow: bool) -> list[Op]:
    """Return an invocation for each node and key whose requests have been failing since they were last served.

    ``narrow``: also for a key that fails at one node only.
    """
    ops = ledger.since_last_fault
    if all(op.type == "invoke" or is_served(op) for op in ops):
        return []
    options = {**role_options(planned.sut.roles), "read_operations": planned.workload.reads}
    streaks, pending, failed = Streaks(options, 0), dict[int | str, Op](), dict[int, Op]()
    for op in ops:
        if op.type == "invoke":
            pending[op.process] = op
        elif (invoke := pending.pop(op.process, None)) is None or invoke.node in gone:
            continue
        elif is_served(op):
            streaks.succeeded(invoke, op)
        else:
            streaks.failed(invoke, op)
            failed[invoke.index] = invoke
    latest = {
        (streak.kind, failure.node, streak.key): failure.op
        for streak in streaks.all()
        if not streak.is_narrow or (narrow and None not in (streak.node, streak.key))
        for failure in streak.failures
        # A backup may reject everything, as long as another node serves.
        if streak.is_open
        and (streak.node or failure.others >= 0 or (streak.since < 0 and streak.key is None))
    }
    return [failed[index] for index in dict.fromkeys(latest[place] for place in sorted(latest, key=_is_key))]


def _is_key(place: tuple[str, str, object]) -> bool:
    return place[2] is not None
