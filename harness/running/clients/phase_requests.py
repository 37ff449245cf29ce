"""The client requests of each phase of a run: setup, main phase and final reads.

Every phase terminates regardless of how nodes respond. Final reads are abandoned when none has succeeded for
a while (harness/planning/timeouts.py).

The convergence time of a third-party system is unknown. If the workload requires convergence, its reads are
therefore repeated before the final phase until all nodes agree or ``agree_s`` has passed.
"""

from __future__ import annotations

from collections.abc import Collection, Sequence
from typing import Any

import msgspec

from checkers.formatting import canonical
from checkers.history import Op
from checkers.liveness.service import is_served
from checkers.liveness.streaks import only_reads
from checkers.runs.stats import ANSWERS, refused
from harness.errors import UsageError, one_line
from harness.planning.environment import Cluster
from harness.planning.run_options import BURST, BUSY_PERCENT
from harness.planning.spec import SECOND
from harness.planning.subject import Subject
from harness.planning.timeouts import SET_UP_S, agree_s, agreement_waits, final_reads_ns
from harness.running.clients.client_threads import Interpreter
from harness.runtime import Runtime
from harness.systems.port import CRASH, TXN_CONFLICT, UNANSWERED, UNAVAILABLE, UNSERVED
from workloads import crowded_keys
from workloads.generators import PENDING, Context, Emission, Gen, map_ops, on_threads, script, stagger
from workloads.generators.base import mark
from workloads.generators.bursts import bursts, intermittent
from workloads.generators.timing import spacing
from workloads.port import Call, CallError, CallTimeoutError, Workload

PAUSE_S = 0.25
"""Two rounds of final reads, or two attempts at a setup request, are this many seconds apart."""
TRANSIENT = (UNAVAILABLE, TXN_CONFLICT)
"""A setup request is retried after these rejections, and whenever its outcome is unknown."""
FINAL_CLIENTS_OF_QUORUM_READS = 2
"""If each request goes to every node, a short run makes its final reads with this many clients in all."""
FINAL_CLIENTS_PER_NODE = 2
"""On a real cluster, only so many clients make the final reads, because each of them reads every key.

One stays at its node, and the other may follow the leader.
"""


class IdleTimeout(msgspec.Struct, frozen=True):
    """A generator that runs ``gen`` until nothing has succeeded for ``limit`` ns.

    ``since`` is the time at which an operation last succeeded.
    """

    limit: int
    since: int
    gen: Gen

    def op(self, ctx: Context) -> Emission:
        if ctx.time > self.since + self.limit:
            return None
        emission = self.gen.op(ctx)
        if emission is None:
            return None
        op, rest = emission
        return op, IdleTimeout(self.limit, self.since, rest)

    def update(self, ctx: Context, op: Op) -> Gen:
        since = op.time if op.type == "ok" else self.since
        return IdleTimeout(self.limit, since, self.gen.update(ctx, op))


class Paced(msgspec.Struct, frozen=True):
    """A generator that spaces the operations of ``gen`` by ``gap_ns`` on average, as ``stagger`` does.

    It is cheaper, because it asks ``gen`` only when an operation is due, and not again after each event. Until then
    it returns a placeholder with a future time, which the interpreter waits for and discards. So the generators
    around it must not inspect operations. It does not suit simulated runs, whose faults may ask for an operation
    before it is due.
    """

    gap_ns: int
    gen: Gen
    next_ns: int = 0

    def op(self, ctx: Context) -> Emission:
        if ctx.time < self.next_ns:
            return mark(self.next_ns, "wake"), self
        emission = self.gen.op(ctx)
        if emission is None:
            return None
        op, rest = emission
        next_ns = self.next_ns if op is PENDING else op.time + spacing(self.gap_ns, ctx.stream)
        return op, Paced(self.gap_ns, rest, next_ns)

    def update(self, ctx: Context, op: Op) -> Gen:
        return Paced(self.gap_ns, self.gen.update(ctx, op), self.next_ns)


class Round(msgspec.Struct, frozen=True):
    """One round of final reads: runs ``gen`` and collects the completions as ``answers``."""

    gen: Gen
    answers: tuple[Op, ...] = ()

    def op(self, ctx: Context) -> Emission:
        emission = self.gen.op(ctx)
        if emission is None:
            return None
        op, rest = emission
        return op, Round(rest, self.answers)

    def update(self, ctx: Context, op: Op) -> Gen:
        completions = self.answers if op.type == "invoke" else (*self.answers, op)
        return Round(self.gen.update(ctx, op), completions)


async def set_up(
    workload: Workload,
    cluster: Cluster,
    call: Call,
    patience_s: float = SET_UP_S,
    size: int | None = None,
    absent: Collection[str] = (),
    *,
    follows_leader: bool = False,
) -> None:
    """Send the workload's setup requests, retrying each for up to ``patience_s``.

    Only the first ``size`` nodes are set up; the rest are spares. ``absent`` nodes get no requests. If a node rejects
    a request as a follower would, the request goes to the other nodes. That happens at once if the run's clients
    follow the leader, and otherwise after ``patience_s``. Raises UsageError if all reject it, or if a node never
    responds.
    """
    if workload.setup is None:
        return
    nodes = tuple(node for node in cluster.nodes[:size] if node not in absent)
    for node, body in workload.setup(nodes):
        deadline = cluster.now() + int(patience_s * SECOND)
        others = [other for other in nodes if other != node]
        while (error := await _error_of(call, node, body)) is not None:
            # If ``call`` is a ``Caller``, it may have retried the request at another node on its own.
            responder = getattr(call, "answered_by", None) or node
            is_late = cluster.now() >= deadline
            is_refusal = isinstance(error, CallError) and error.code == UNAVAILABLE
            may_ask_others = is_refusal and (follows_leader or is_late)
            if may_ask_others and await _is_served_by_any(call, others, body):
                break
            is_permanent = isinstance(error, CallError) and error.definite and error.code not in TRANSIENT
            if is_late or is_permanent:
                request = f"`{body['type']}` in the setup of {workload.name}"
                if isinstance(error, CallError):
                    raise UsageError(one_line(_describe_rejection(responder, request, error, follows_leader)))
                last_line = cluster.last_words(node)
                log = f"; its log ends with: {last_line}" if last_line else ""
                raise UsageError(
                    one_line(f"{node} did not respond to {request} within {patience_s:g} s{log}")
                )
            await cluster.sleep_until(cluster.now() + int(PAUSE_S * SECOND))


async def _error_of(call: Call, node: str, body: dict[str, Any]) -> CallError | CallTimeoutError | None:
    try:
        await call(node, body)
    except (CallError, CallTimeoutError) as error:
        return error
    return None


async def _is_served_by_any(call: Call, nodes: Sequence[str], body: dict[str, Any]) -> bool:
    for node in nodes:
        if await _error_of(call, node, body) is None:
            return True
    return False


def _describe_rejection(node: str, request: str, error: CallError, follows_leader: bool) -> str:
    """Return the message for a setup request that ended in ``error``."""
    if error.code in (UNANSWERED, UNSERVED):
        # The request timed out or reached no server, so there is no response of the node to quote.
        return f"{error.text} (after the run's initial request, {request})"
    text = f"{node} responded to {request} with error {error}"
    if error.code == CRASH and follows_leader:
        return f'{text}; if that is a follower\'s refusal, raise RefusedError(11, "not the leader") for it'
    return text


async def await_set_up(subject: Subject, runtime: Runtime, call: Call, nodes: Sequence[str]) -> None:
    """Poll each node until it returns the workload's initial data or rejects the read. Give up after ``agree_s``."""
    is_set_up = subject.workload.is_set_up
    if is_set_up is None:
        return
    deadline = agree_by(subject, runtime)
    for node in nodes:
        while runtime.now() < deadline:
            try:
                if await is_set_up(node, call):
                    break
            except CallTimeoutError:
                pass
            except CallError as error:
                # The codes in ``ANSWERS``, such as "key does not exist", mean that the data may still arrive.
                is_rejected = error.definite or error.code == UNANSWERED
                if is_rejected and error.code not in ANSWERS:
                    break
            await runtime.sleep_until(runtime.now() + int(PAUSE_S * SECOND))


def agree_by(subject: Subject, runtime: Runtime, quiet_until_ns: int = 0) -> int:
    """Return the deadline for replicas to agree: ``agree_s`` after now or ``quiet_until_ns``, whichever is later."""
    return max(runtime.now(), quiet_until_ns) + int(agree_s(subject) * SECOND)


async def settle(
    subject: Subject,
    runtime: Runtime,
    interpreter: Interpreter,
    away: Collection[str] = (),
    quiet_until_ns: int = 0,
) -> None:
    """Repeat the workload's final reads until all nodes agree or the ``agree_s`` timeout expires."""
    if subject.workload.final is None or not agreement_waits(subject):
        return
    deadline = agree_by(subject, runtime, quiet_until_ns)
    while runtime.now() < deadline:
        completed_round = await interpreter.run(Round(final(subject, runtime, away)))
        assert isinstance(completed_round, Round)
        if agree(completed_round.answers):
            return
        await runtime.sleep_until(runtime.now() + int(PAUSE_S * SECOND))


def main(subject: Subject, runtime: Runtime) -> Gen:
    """Return the operation generator for the main phase."""
    spec = subject.spec
    if spec.operations:
        return script((invocation for invocation in spec.operations if not invocation.final), runtime.now())
    gap_ns = int(SECOND / spec.rate)
    burst = BURST.of(spec)
    gen = subject.workload.generator(subject.workload_options)
    if not spec.simulated:
        # On real nodes, writes may queue up at a key. A compare-and-set must then expect the queued value to succeed.
        gen = crowded_keys.anticipating(gen)
    if burst > 1:
        return bursts(burst, burst * gap_ns, gen)
    if spec.simulated or spec.drivers:
        return stagger(gap_ns, gen)
    return _with_rests(subject, runtime, Paced(gap_ns, gen))


def final(subject: Subject, runtime: Runtime, away: Collection[str] = ()) -> Gen:
    """Return the operation generator for the final reads. None goes to the nodes that stay ``away``."""
    if subject.spec.operations:
        return script(
            (invocation for invocation in subject.spec.operations if invocation.final), runtime.now()
        )
    assert subject.workload.final is not None
    gen: Gen = _on_final_clients(away, subject, subject.workload.final(subject.workload_options))
    return IdleTimeout(final_reads_ns(subject), runtime.now(), _with_rests(subject, runtime, gen))


def _with_rests(subject: Subject, runtime: Runtime, gen: Gen) -> Gen:
    spec = subject.spec
    return gen if spec.simulated else intermittent(BUSY_PERCENT.of(spec), runtime.now(), gen)


def _on_final_clients(away: Collection[str], subject: Subject, gen: Gen) -> Gen:
    """Restrict ``gen`` to the clients that make the final reads, none of which belongs to a node that is ``away``.

    Clients are moved to another node only if no remaining node has a client, because a session's guarantees may
    hold at one node only.
    """
    nodes = subject.served
    remaining = [node for node in nodes if node not in away]
    if not remaining:
        return gen
    spec = subject.spec
    is_short_run = bool(spec.short_ns)
    if is_short_run:
        matching_replies_needed = subject.sut.answers(spec.nodes)
        asks_all_nodes = matching_replies_needed > 1  # A client that needs several replies asks every node.
        threads_max = FINAL_CLIENTS_OF_QUORUM_READS if asks_all_nodes else len(remaining)
    else:
        threads_max = spec.clients() if spec.simulated else FINAL_CLIENTS_PER_NODE * len(remaining)
        if not away and threads_max >= spec.clients():
            return gen
    # Client threads are assigned to the nodes in turn.
    usable = [thread for thread in range(spec.clients()) if nodes[thread % len(nodes)] not in away]
    threads = frozenset(usable[:threads_max])
    if threads:
        return on_threads(threads.__contains__, gen)
    return map_ops(lambda op: msgspec.structs.replace(op, node=remaining[0]), gen)


def agree(answers: Sequence[Op]) -> bool:
    """Return whether all reads succeeded and reads of the same key returned the same value, ignoring list order.

    Rejections by nodes that do not serve reads, such as backups, are ignored as long as some node answered.
    """
    seen: dict[tuple[str, bytes], Any] = {}
    for op in answers:
        if op.type == "ok":
            value = _unordered(op.value)
            first_value = seen.setdefault((op.f, canonical(op.key)), value)
            if value != first_value:
                return False
        elif not refused(op.error):
            return False
    return bool(seen)


def _unordered(value: Any) -> Any:
    """Return a form of ``value`` that compares equal to that of the same list in another order."""
    return sorted(map(canonical, value)) if isinstance(value, list) else canonical(value)


def is_written(op: Op, reads: frozenset[str]) -> bool:
    """Return whether ``op`` completes a request that is not a read, and that the system has served."""
    return is_served(op) and not only_reads(op, reads)
