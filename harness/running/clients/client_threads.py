"""Takes operations from a workload's generator, executes them on client threads, and records them.

As in Jepsen, a thread executes one operation at a time. After an operation with an unknown outcome (``info``), the
thread gets a new process id: the old id plus ``concurrency``.
"""

from __future__ import annotations

from bisect import insort
from collections.abc import Callable, Container
from functools import partial

from checkers.history import Op
from harness.planning.random_streams import Stream
from harness.running.clients.caller import Caller
from harness.running.clients.leader_routing import LeaderRouting
from harness.running.clients.request_needs import RequestNeeds
from harness.running.recording.history_checksums import Sink
from harness.runtime import Runtime
from workloads.generators import PENDING, Context, Gen
from workloads.port import CallError, CallTimeoutError, Client, Workload

POLL_NS = 1_000_000
"""A generator that has no operation ready is asked again after this time, or as soon as an operation completes."""
TXN = "txn"
BUILT_IN = "workloads."
"""The modules of the built-in workloads begin with this. Their clients await nothing but their own requests."""
PROMPT_DRAWS = 8
"""``Interpreter.prompt`` takes at most this many operations from the generator to find one of the wanted kind."""
REUSED_THREADS = 2
"""If ``Interpreter.prompt`` is given a random stream, it chooses among only this many of a node's free threads, so
that their sessions have several requests.
"""


def is_read(op: Op, workload: Workload) -> bool:
    """Return whether an operation only reads. A transaction does if all of its micro-operations do."""
    if op.f == TXN and isinstance(op.value, list):
        return all(isinstance(part, list) and part[:1] == ["r"] for part in op.value)
    return op.f in workload.reads


class Interpreter:
    """An executor of one workload's operations. Client state persists between calls to ``run``."""

    def __init__(
        self,
        workload: Workload,
        runtime: Runtime,
        recorder: Sink,
        nodes: tuple[str, ...],
        threads: int,
        caller: Callable[[int], Caller],
        stream: Stream,
        poll_ns: int = POLL_NS,
        routing: LeaderRouting | None = None,
        needs: RequestNeeds | None = None,
    ) -> None:
        self._needs = needs
        """This records which groups or nodes each operation's requests need, for the liveness checks."""
        self._routing = routing
        self._poll_ns = poll_ns
        self._workload = workload
        self._runtime = runtime
        self._recorder = recorder
        self._nodes = nodes
        self._caller_of = caller
        self._threads = tuple(range(threads))
        self._processes = {thread: thread for thread in self._threads}
        self._callers: dict[int, Caller] = {}
        self._clients: dict[int, Client] = {}
        self._has_built_in_clients = False
        """Built-in clients await only their requests, so ``spawn_plain`` can run them without asyncio's tasks."""
        self._stream = stream
        self._invoked = 0
        self._invoked_before = 0
        """This many operations had been invoked when the current call of ``run`` began."""
        self._completions = runtime.mailbox()
        self._generator: Gen | None = None
        """While ``run`` waits, its generator is kept here, so that ``prompt`` can advance it."""
        self._free = list(self._threads)
        """These threads have no open operation. The list is sorted."""
        self.on_write: Callable[[str], None] | None = None
        """This is called with the node of each acknowledged operation that is not a read."""

    async def run(self, generator: Gen) -> Gen:
        """Run a generator until it is exhausted and every operation has completed. Returns the generator in its last
        state.
        """
        # The loop awaits only the runtime, so it can use ``run_plain``, which is faster than an asyncio task.
        return await self._runtime.run_plain(self._run(generator))

    async def _run(self, generator: Gen) -> Gen:
        runtime = self._runtime
        self._invoked_before = self._invoked
        while True:
            now = runtime.now()
            context = self._context(now)
            emission = generator.op(context)
            if emission is None:
                if len(self._free) == len(self._threads):
                    return generator
                deadline = None
            else:
                op, advanced = emission
                if op is PENDING:
                    # No operation is ready. Poll again if a thread is free; otherwise wait for a completion.
                    generator = advanced
                    deadline = now + self._poll_ns if context.free else None
                elif op.time > now:
                    deadline = op.time
                else:
                    invocation = self._begin(op, now, may_run_at_once=True)
                    generator = advanced.update(context, invocation)
                    continue
            self._generator = generator
            completed = await runtime.receive(self._completions, deadline)
            generator = self._generator  # ``prompt`` may have advanced it meanwhile.
            self._generator = None
            if completed is not None:  # It is None at the deadline, and after ``wake``.
                thread, completion = completed
                if thread not in self._free:
                    insort(self._free, thread)
                if completion.type == "info":
                    self._processes[thread] = completion.process + len(self._threads)
                generator = generator.update(self._context(runtime.now()), completion)

    def prompt(self, node: str, read: bool, stream: Stream | None = None) -> bool:
        """Make a free client of ``node`` begin an operation now, ahead of its time. Return whether one did.

        The operation is a read if ``read`` is true, and otherwise any other. If ``stream`` is given, the generator's
        random choices come from it, and the same few clients are used each time.
        """
        generator = self._generator
        if generator is None:
            return False
        now = self._runtime.now()
        context = self._context(now)
        context.stream = stream or self._stream
        node_threads = self.threads_of((node,))
        context.free = tuple(thread for thread in context.free if thread in node_threads)
        if stream is not None:
            # Reusing clients gives them sessions of several requests. A session of one request checks nothing.
            context.free = context.free[:REUSED_THREADS]
        if not context.free:
            return False
        for _ in range(PROMPT_DRAWS):
            emission = generator.op(context)
            if emission is None:
                break
            op, advanced = emission
            if op is PENDING or op.type != "invoke":
                break
            # If the workload has no reads, any operation will do.
            may_have_reads = bool(self._workload.reads) or op.f == TXN
            if not may_have_reads or is_read(op, self._workload) == read:
                invocation = self._begin(op, now, may_run_at_once=False)
                self._generator = advanced.update(context, invocation)
                self.wake()
                return True
        return False

    def wake(self) -> None:
        """Make ``run`` ask the generator again."""
        if self._generator is not None:
            self._completions.put(None)

    def threads_of(self, nodes: Container[str]) -> list[int]:
        """Return the clients whose usual node is one of ``nodes``."""
        return [thread for thread in self._threads if self._nodes[thread % len(self._nodes)] in nodes]

    def _context(self, now: int) -> Context:
        return Context(
            now, self._threads, tuple(self._free), self._processes, self._stream, self._invoked_before
        )

    def _begin(self, op: Op, now: int, *, may_run_at_once: bool) -> Op:
        """Record an invocation and start executing it. An ``info`` op is only an annotation: it is recorded, not
        executed. With ``may_run_at_once``, the execution may begin, and even end, within this call.
        """
        op.time = now
        if op.type == "info":
            return self._recorder.record(op)
        assert isinstance(op.process, int)
        thread = op.process % len(self._threads)
        if thread in self._free:
            self._free.remove(thread)
        self._invoked += 1
        if not op.node and self._nodes:  # A run with drivers has no nodes here, as drivers choose their own.
            op.node = self._routing.node(thread) if self._routing else self._nodes[thread % len(self._nodes)]
        self._recorder.record(op)
        # ``spawn_plain`` uses no asyncio task, which is safe only for built-in clients. It may also start at once.
        needs_no_task = may_run_at_once and self._has_built_in_clients
        spawn = self._runtime.spawn_plain if needs_no_task else self._runtime.spawn
        spawn(self._perform(op, thread))
        return op

    async def _perform(self, op: Op, thread: int) -> None:
        """Make one operation's request and record its completion the moment it is known."""
        assert isinstance(op.process, int)
        if thread not in self._clients:
            client = self._workload.client()
            self._clients[thread] = client
            self._has_built_in_clients = type(client).__module__.startswith(BUILT_IN)
        if op.process not in self._callers:
            previous_process = op.process - len(self._threads)
            self._callers.pop(previous_process, None)
            self._callers[op.process] = self._caller_of(op.process)
        has_no_effect = op.f in self._workload.reads
        # This completion is used if the request raises an error. Its index (-1) and time (0) are set later.
        completion = Op(-1, 0, op.process, "info", op.f, op.key, op.value, op.node)
        caller = self._callers[op.process]
        if self._needs is not None:
            caller.on_request = partial(self._needs.add, op.index)
        try:
            completion = await self._clients[thread].invoke(op, op.node or "", caller)
            if completion.type == "ok" and completion.node == op.node:
                completion.node = caller.answered_by or op.node
            completion.responders = caller.responders
        except CallTimeoutError as error:
            completion.error = str(error)
            completion.type = "fail" if has_no_effect else "info"
        except CallError as error:
            completion.error = [error.code, error.text]
            completion.statements = error.statements
            completion.responders = caller.responders
            if caller.responders is None and caller.answered_by not in (None, op.node):
                completion.responders = [caller.answered_by]  # the error came from a retry at another node
            completion.type = "fail" if has_no_effect or error.definite else "info"
        completion.time = self._runtime.now()
        self._recorder.record(completion)
        if self._routing is not None:
            self._routing.completed(thread, completion)
            if pause_ns := self._routing.pause_ns(thread):
                await self._runtime.sleep_until(completion.time + pause_ns)
        if self.on_write is not None and completion.type == "ok" and not is_read(op, self._workload):
            self.on_write(completion.node or "")
        self._completions.put((thread, completion))
