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
from harness.planning.run_options import BURST
from harness.planning.spec import SECOND
from harness.planning.subject import Subject
from harness.planning.timeouts import SET_UP_S, agree_s, agreement_waits, final_reads_ns
from harness.running.clients.client_threads import Interpreter
from harness.runtime import Runtime
from harness.systems.port import CRASH, UNANSWERED, UNAVAILABLE, UNSERVED
from workloads.crowded_keys import anticipating
from workloads.generators import PENDING, Context, Emission, Gen, map_ops, on_threads, script, stagger
from workloads.generators.base import mark
from workloads.generators.bursts import bursts
from workloads.generators.timing import spacing
from workloads.port import Call, CallError, CallTimeoutError, Workload

PAUSE_S = 0.25
"""seconds between two rounds of final reads, or two attempts at a request of the set-up"""
FINAL_CLIENTS_PER_NODE = 4
"""On a real cluster, only so many clients make the final reads, because each of them reads every key."""


class IdleTimeout(msgspec.Struct, frozen=True):
    """A generator that runs ``gen`` until nothing has succeeded for ``limit`` ns. ``since``: when an operation last
    succeeded.
    """

    limit: int
    since: int
    gen: Gen

    def op(self, ctx: Context) -> Emission:
        answer = None if ctx.time > self.since + self.limit else self.gen.op(ctx)
        return None if answer is None else (answer[0], IdleTimeout(self.limit, self.since, answer[1]))

    def update(self, ctx: Context, op: Op) -> Gen:
        since = op.time if op.type == "ok" else self.since
        return IdleTimeout(self.limit, since, self.gen.update(ctx, op))


class Paced(msgspec.Struct, frozen=True):
    """As ``stagger``, but draws an operation only when it is due, instead of again after each event.

    Until then it answers with a mark in the future, which the interpreter discards. So the generators around it must
    not look into operations, and ``Interpreter.prompt`` gets none.
    """

    gap_ns: int
    gen: Gen
    next_ns: int = 0

    def op(self, ctx: Context) -> Emission:
        if ctx.time < self.next_ns:
            return mark(self.next_ns, "wake"), self
        answer = self.gen.op(ctx)
        if answer is None:
            return None
        op, after = answer
        next_ns = self.next_ns if op is PENDING else op.time + spacing(self.gap_ns, ctx.stream)
        return op, Paced(self.gap_ns, after, next_ns)

    def update(self, ctx: Context, op: Op) -> Gen:
        return Paced(self.gap_ns, self.gen.update(ctx, op), self.next_ns)


class Round(msgspec.Struct, frozen=True):
    """One round of final reads: runs ``gen`` and collects the completions as ``answers``."""

    gen: Gen
    answers: tuple[Op, ...] = ()

    def op(self, ctx: Context) -> Emission:
        answer = self.gen.op(ctx)
        return None if answer is None else (answer[0], Round(answer[1], self.answers))

    def update(self, ctx: Context, op: Op) -> Gen:
        return Round(self.gen.update(ctx, op), self.answers if op.type == "invoke" else (*self.answers, op))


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

    Only the first ``size`` nodes are set up; the rest are spares. ``absent`` nodes get no requests. If a node keeps
    rejecting a request as a follower would, the other nodes get it; at once, if the run's client ``follows_leader``.
    Raises UsageError if all reject it, or if a node never answers.
    """
    nodes = tuple(node for node in cluster.nodes[:size] if node not in absent)
    for node, body in workload.setup(nodes) if workload.setup is not None else ():
        deadline = cluster.now() + int(patience_s * SECOND)
        others = [other for other in nodes if other != node]
        while (error := await _error_of(call, node, body)) is not None:
            responder = getattr(call, "answered_by", None) or node  # a retry goes to another node
            is_late = cluster.now() >= deadline
            is_refusal = isinstance(error, CallError) and error.code == UNAVAILABLE
            if is_refusal and (follows_leader or is_late) and await _is_served_by_any(call, others, body):
                break
            if is_late or (isinstance(error, CallError) and error.code not in (UNAVAILABLE, CRASH)):
                request = f"`{body['type']}` in the setup of {workload.name}"
                if isinstance(error, CallError):
                    raise UsageError(one_line(_describe_rejection(responder, request, error, follows_leader)))
                words = cluster.last_words(node)
                log = f"; its log ends with: {words}" if words else ""
                raise UsageError(
                    one_line(f"{node} did not respond to {request} within {patience_s:g} s{log}")
                )
            await cluster.sleep_until(cluster.now() + int(PAUSE_S * SECOND))


async def _error_of(call: Call, node: str, body: dict[str, Any]) -> CallError | CallTimeoutError | None:
    try:
        await call(node, body)
    except (CallError, CallTimeoutError) as e:
        return e
    return None


async def _is_served_by_any(call: Call, nodes: Sequence[str], body: dict[str, Any]) -> bool:
    for node in nodes:
        if await _error_of(call, node, body) is None:
            return True
    return False


def _describe_rejection(node: str, request: str, error: CallError, has_client_file: bool) -> str:
    if error.code in (UNANSWERED, UNSERVED):
        return f"{error.text} (after the run's initial request, {request})"
    text = f"{node} responded to {request} with error {error}"
    if error.code == CRASH and has_client_file:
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
            except (CallError, CallTimeoutError) as e:
                if (
                    isinstance(e, CallError)
                    and (e.definite or e.code == UNANSWERED)
                    and e.code not in ANSWERS
                ):
                    break
            await runtime.sleep_until(runtime.now() + int(PAUSE_S * SECOND))


def agree_by(subject: Subject, runtime: Runtime, quiet_until_ns: int = 0) -> int:
    """Return when replicas must agree. Their time counts from the end of the whole quiet period at the earliest."""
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
        read = await interpreter.run(Round(final(subject, runtime, away)))
        assert isinstance(read, Round)
        if agree(read.answers):
            return
        await runtime.sleep_until(runtime.now() + int(PAUSE_S * SECOND))


def main(subject: Subject, runtime: Runtime) -> Gen:
    """Return the operation generator for the main phase."""
    spec = subject.spec
    if spec.operations:
        return script((asked for asked in spec.operations if not asked.final), runtime.now())
    gap_ns, burst = int(SECOND / spec.rate), BURST.of(spec)
    gen = subject.workload.generator(subject.workload_options)
    gen = gen if spec.simulated else anticipating(gen)
    if burst > 1:
        return bursts(burst, burst * gap_ns, gen)
    return stagger(gap_ns, gen) if spec.simulated or spec.drivers else Paced(gap_ns, gen)


def final(subject: Subject, runtime: Runtime, away: Collection[str] = ()) -> Gen:
    """Return the operation generator for the final reads. None goes to the nodes that stay ``away``."""
    if subject.spec.operations:
        return script((asked for asked in subject.spec.operations if asked.final), runtime.now())
    assert subject.workload.final is not None
    gen: Gen = _avoiding(away, subject, subject.workload.final(subject.workload_options))
    return IdleTimeout(final_reads_ns(subject), runtime.now(), gen)


def _avoiding(away: Collection[str], subject: Subject, gen: Gen) -> Gen:
    """Restrict ``gen`` to the clients of the nodes that remain. Clients change nodes only if none of these has one,
    because a session's guarantees may hold at one node only.
    """
    nodes = subject.served
    remaining = [node for node in nodes if node not in away]
    spec = subject.spec
    most = spec.clients() if spec.simulated else FINAL_CLIENTS_PER_NODE * len(remaining)
    if not remaining or not (away or spec.short_ns or most < spec.clients()):
        return gen
    usable = [t for t in range(spec.clients()) if nodes[t % len(nodes)] not in away]
    # A short run needs one client per node, or two in all if each request goes to every node.
    asks_all = subject.sut.answers(spec.nodes) > 1
    threads = frozenset(usable[: 2 if asks_all else len(remaining)] if spec.short_ns else usable[:most])
    if threads:
        return on_threads(threads.__contains__, gen)
    return map_ops(lambda op: msgspec.structs.replace(op, node=remaining[0]), gen)


def agree(answers: Sequence[Op]) -> bool:
    """Return whether all reads succeeded and reads of the same key returned the same value, ignoring list order.

    Rejections by nodes that do not serve reads, such as backups, are ignored as long as some node answered.
    """
    seen: dict[tuple[str, bytes], Any] = {}
    for op in answers:
        value = _bag(op.value)
        if op.type != "ok" and not refused(op.error):
            return False
        if op.type == "ok" and seen.setdefault((op.f, canonical(op.key)), value) != value:
            return False
    return bool(seen)


def _bag(value: Any) -> Any:
    return sorted(map(canonical, value)) if isinstance(value, list) else canonical(value)


def is_written(op: Op, reads: frozenset[str]) -> bool:
    return is_served(op) and not only_reads(op, reads)
