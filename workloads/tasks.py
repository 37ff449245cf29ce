"""Tasks with dependencies: workers add them, claim the next one that is ready, renew their lease, and finish it.

Some workers crash silently, so their leases must expire. Others pause, and submit a result after their task may have
been reassigned. At the end the workers finish what is left. With ``change_percent``, the plan also changes while
they work (workloads/task_changes.py).
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

import msgspec

from checkers.history import Op
from checkers.operations import Operation
from checkers.runs.stats import answers
from workloads.delayed_results import DelayedResults
from workloads.generators import PENDING, Context, Emission, Gen, Spec, each_thread, invocation
from workloads.generators.threads import EachThread
from workloads.options import Option, resolve
from workloads.port import Call, CallError, Workload
from workloads.probes import Send, Step, request
from workloads.replies import field, ok
from workloads.task_changes import CHANGES, FINAL_CHANGES, Planner, is_optional

MS = 1_000_000
NOTHING_READY = 20
LISTED_MAX = 10_000
RECENT = 8
"""A new task chooses its dependencies among this many most recently added tasks."""
FREEZE_LEASES = 3
"""The longest time for which a simulated frozen worker stalls, in lease durations."""
CLAIM_PAUSE_PERIOD = 4
"""Workers stop claiming for one lease duration out of this many, so that expired tasks stay unclaimed for a while.
This tests that a late result is rejected even if no other worker holds the task.
"""
RESEND_ONE_IN = 8
"""One worker in this many sends its result twice."""
PAUSE_NS, PAUSE_NS_MAX = 100 * MS, 5_000 * MS
LIST_AFTER, GIVE_UP_AFTER = 10, 80
"""In the final phase, the numbers of consecutive empty claims after which a worker lists the tasks, and gives up."""
WASTED_MAX = 30
"""In the final phase, a worker gives up after this many claims in a row that led to nothing."""
TASKS_PER_REQUEST = 4
"""no request of the main phase adds more tasks"""
LEASE_MS_MAX = 3_600_000
OPTIONS = (
    Option("backlog", 50, 1, 10_000, "maximum number of unfinished tasks"),
    Option("after", 2, 0, RECENT, "maximum number of dependencies per task"),
    Option("lease_ms", 500, 10, LEASE_MS_MAX, "duration of a task's lease", recoveries=2),
    Option(
        "wait_ms",
        100,
        0,
        60_000,
        "how long a blocking claim waits for a task to become ready; half of all claims are blocking",
    ),
    Option("die_percent", 10, 0, 50, "percentage of workers that die while holding a task"),
    Option(
        "freeze_percent", 15, 0, 50, "percentage of workers that stall while holding a task and resume later"
    ),
    Option("renewals", 2, 0, 100, "maximum number of renewals per lease"),
    Option(
        "fail_percent",
        12,
        0,
        50,
        "percentage of tasks that a worker reports as failed; another worker then retries them",
    ),
    Option("release_percent", 12, 0, 50, "percentage of tasks that a worker releases without finishing them"),
    Option(
        "list_percent",
        15,
        0,
        50,
        "percentage chance that an idle worker lists the tasks; 0 also disables the final listing",
    ),
    Option(
        "change_percent",
        0,
        0,
        50,
        f"percentage chance that an idle worker changes the task graph ({', '.join(CHANGES)})",
    ),
)


class TaskClient:
    """Sends each operation as a request. The history gets only those parts of the answers that the checker needs."""

    async def invoke(self, op: Op, node: str, call: Call) -> Op:
        body = {"type": op.f, **({} if op.key is None else {"name": op.key}), **(op.value or {})}
        if op.f == "tasks":
            entries = field(await call(node, {**body, "limit": LISTED_MAX}), "tasks", list[dict[str, Any]])
            return ok(op, node, [_checked_fields(entry) for entry in entries])
        try:
            reply = await call(node, body)
        except CallError as e:
            if op.f != "claim" or op.key is not None or e.code != NOTHING_READY or not e.definite:
                raise
            return ok(op, node, None)
        if op.f == "purge":
            return ok(op, node, {"purged": field(reply, "purged", list[str])})
        if op.f == "cancel" and "cancelled" in reply:
            return ok(op, node, {"cancelled": field(reply, "cancelled", list[str])})
        if op.f != "claim":
            return ok(op, node, op.value)
        if reply.get("name", op) is None:
            return ok(op, node, None)
        return ok(op, node, {"name": field(reply, "name"), "token": field(reply, "token", int)})


def _checked_fields(entry: Mapping[str, Any]) -> dict[str, Any]:
    """Return the fields of a listed task that the checker uses, and whether it is in a backoff."""
    fields = {
        name: entry[name] for name in ("name", "state", "holder", "token") if entry.get(name) is not None
    }
    return fields | ({"delayed": True} if entry.get("not_before") and entry.get("state") == "waiting" else {})


class Worker(msgspec.Struct, frozen=True):
    """The state of the simulated worker on one client thread.

    ``generation`` counts the earlier workers that died on this thread, and is part of the worker's name. ``task``
    is the (name, token) that it holds. It renews the lease ``renewals`` more times and then sends ``last``:
    ``done``, ``fail``, ``release`` or ``postpone``. ``since_ns`` is the earliest time of its next request.
    """

    generation: int = 0
    task: tuple[str, int] | None = None
    renewals: int = 0
    last: str = "done"
    since_ns: int = 0


class WorkerPool(msgspec.Struct, frozen=True):
    """The workers of the main phase, by thread.

    ``added``: tasks so far; ``recent``: the tasks that new ones may depend on; ``left``: the approximate number of
    unfinished tasks; ``empty``: whether the last claim found no task that was ready.
    """

    options: dict[str, int]
    workers: dict[int, Worker]
    added: int = 0
    recent: tuple[str, ...] = ()
    left: int = 0
    empty: bool = True
    planner: Planner = Planner()

    def op(self, ctx: Context) -> Emission:
        if not ctx.free:
            return PENDING, self
        times = {thread: max(ctx.time, self._worker(thread).since_ns) for thread in ctx.free}
        soonest = min(times.values())
        thread = ctx.stream.choice([thread for thread, time in times.items() if time == soonest])
        worker = self._worker(thread)
        spec = self._idle(ctx, thread, worker) if worker.task is None else self._busy(worker, worker.task)
        op = invocation(ctx.restrict((thread,)), *spec)
        op.time = soonest
        return op, msgspec.structs.replace(self, added=self.added + (op.f in ("add", "create", "postpone")))

    def _worker(self, thread: int) -> Worker:
        return self.workers.get(thread, Worker())

    def _idle(self, ctx: Context, thread: int, worker: Worker) -> Spec:
        o, stream = self.options, ctx.stream
        if o["change_percent"] and stream.below(100) < o["change_percent"]:
            held = [other.task[0] for other in self.workers.values() if other.task is not None]
            return self.planner.change(ctx, self.added, self.recent, held, o)
        if self.left < o["backlog"] and (self.empty or stream.below(4) == 0):
            after = stream.shuffle(self.recent)[: stream.below(o["after"] + 1)]
            return "add", f"t{self.added}", {"after": sorted(after)}
        claims_paused = ctx.time // (o["lease_ms"] * MS) % CLAIM_PAUSE_PERIOD == CLAIM_PAUSE_PERIOD - 1
        if o["list_percent"] and (claims_paused or stream.below(100) < o["list_percent"]):
            return "tasks", None, {"state": "claimed"}
        return "claim", None, _claim(o, f"w{thread}.{worker.generation}", o["wait_ms"] * stream.below(2))

    def _busy(self, worker: Worker, task: tuple[str, int]) -> Spec:
        name, token = task
        if worker.renewals:
            return "renew", name, {"token": token, "lease_ms": self.options["lease_ms"]}
        if worker.last == "postpone":
            return "postpone", name, {"token": token, "tasks": [{"name": f"t{self.added}"}]}
        return worker.last, name, {"token": token}

    def update(self, ctx: Context, op: Op) -> Gen:
        thread = ctx.thread_of(op.process)
        if op.type == "invoke" or thread is None:
            return self
        worker, recent, left, empty = self._worker(thread), self.recent, self.left, self.empty
        if op.type == "info":
            worker = Worker(worker.generation + 1)
        elif op.f == "claim":
            empty = op.type == "ok" and op.value is None
            if op.type == "ok" and op.value is not None:
                worker = self._plan_work(ctx, worker, (op.value["name"], op.value["token"]))
        elif op.f == "renew":
            worker = msgspec.structs.replace(
                worker, renewals=worker.renewals - 1, since_ns=ctx.time + self._work_time(ctx)
            )
        elif op.f == "tasks":
            worker = msgspec.structs.replace(worker, since_ns=ctx.time + self._work_time(ctx))
        elif op.type == "fail" or op.f != "done" or ctx.stream.below(RESEND_ONE_IN):
            worker = Worker(worker.generation)
        if op.type == "ok" and op.f == "add":
            recent, left = (*recent[1 - RECENT :], op.key), left + 1
            empty = False
        elif op.type != "fail" and op.f == "done" and not is_optional(op.key):
            left = max(0, left - 1)
        elif op.type == "ok" and op.f == "postpone":
            left += 1
        elif op.type == "ok" and op.f == "purge":
            recent = tuple(name for name in recent if name not in op.value["purged"])
        planner = self.planner.update(op) if self.options["change_percent"] else self.planner
        workers = {**self.workers, thread: worker}
        return msgspec.structs.replace(
            self, workers=workers, recent=recent, left=left, empty=empty, planner=planner
        )

    def _plan_work(self, ctx: Context, worker: Worker, task: tuple[str, int]) -> Worker:
        """Randomly choose whether the worker will finish, fail or release its new task, or will pause or crash."""
        o, stream = self.options, ctx.stream
        fate = stream.below(100)
        if fate < o["die_percent"]:
            return Worker(worker.generation + 1)
        end = stream.below(100) - o["fail_percent"]
        last = "fail" if end < 0 else "release" if end < o["release_percent"] else "done"
        if o["change_percent"] and stream.below(200) < o["change_percent"]:
            last = "postpone"
        if fate < o["die_percent"] + o["freeze_percent"]:
            late = ctx.time + stream.below(FREEZE_LEASES * o["lease_ms"] * MS)
            return Worker(worker.generation, task, min(stream.below(2), o["renewals"]), last, late)
        return Worker(
            worker.generation, task, stream.below(o["renewals"] + 1), last, ctx.time + self._work_time(ctx)
        )

    def _work_time(self, ctx: Context) -> int:
        """Return a random working time in ns, up to a quarter of the lease duration."""
        return ctx.stream.below(self.options["lease_ms"] * MS // 4 + 1)


class Finisher(msgspec.Struct, frozen=True):
    """A final-phase worker that adds one task and then completes tasks until none is left.

    - ``first``: the request types that have not succeeded yet. They are sent first, to show that each type works.
    - ``empty``: the number of consecutive attempts that yielded no task. If the workload never lists tasks, the
      worker stops when this reaches ``LIST_AFTER``.
    - ``late``: the number of results that arrived too late. Each doubles the lease, to allow for a slow network.
    - ``claims``, ``wasted``: the tasks that it has received, and how many in a row it could not finish or give back.
      Both are limited, in case a faulty system hands out tasks without end.
    """

    options: dict[str, int]
    first: tuple[str, ...]
    task: tuple[str, int] | None = None
    empty: int = 0
    late: int = 0
    since_ns: int = 0
    over: bool = False
    claims: int = 0
    wasted: int = 0

    def _gives_up(self, ctx: Context) -> bool:
        is_endless = self.wasted > WASTED_MAX or self.claims > TASKS_PER_REQUEST * (ctx.asked + WASTED_MAX)
        return self.empty > GIVE_UP_AFTER or is_endless

    def op(self, ctx: Context) -> Emission:
        if self.over or self._gives_up(ctx):
            return None
        if not ctx.free:
            return PENDING, self
        name, lists = f"f{ctx.processes[ctx.free[0]]}", self.empty and self.empty % LIST_AFTER == 0
        if lists and not self.options["list_percent"]:
            return None
        first = self.first
        if self.task is not None:
            op = invocation(ctx, first[0] if first else "done", self.task[0], {"token": self.task[1]})
            if op.f == "renew":
                op.value["lease_ms"] = self._lease_ms
            elif op.f == "postpone":
                op.value["tasks"] = [{"name": f"{name}p"}]
        elif first and first[0] in FINAL_CHANGES:
            op = invocation(ctx, first[0], *FINAL_CHANGES[first[0]])
        elif lists:
            op = invocation(ctx, "tasks")
        elif "add" in self.first:
            op = invocation(ctx, "add", name, {"after": []})
        else:
            claim = {**_claim(self.options, name, 0), "lease_ms": self._lease_ms}
            op = invocation(ctx, "claim", None, claim)
        op.time = max(op.time, self.since_ns)
        return op, self

    def update(self, ctx: Context, op: Op) -> Gen:
        if op.type == "invoke":
            return self
        first = self.first
        if op.f in first[:1] and (op.type == "ok" or (op.f in CHANGES and answers(op))):
            first = first[1:]
        late = self.late + (op.type == "fail" and self.task is not None)
        if op.type == "ok" and op.f == "claim" and op.value is not None:
            task = op.value["name"], op.value["token"]
            return Finisher(
                self.options, first, task, late=late, claims=self.claims + 1, wasted=self.wasted + 1
            )
        if op.type == "ok" and op.f not in ("claim", "tasks"):
            held, wasted = (self.task, self.wasted) if op.f == "renew" else (None, 0)
            return Finisher(self.options, first, held, late=late, claims=self.claims, wasted=wasted)
        over = op.type == "ok" and op.f == "tasks" and _nothing_left(op.value)
        since_ns = ctx.time + self._pause_ns
        return Finisher(
            self.options, first, None, self.empty + 1, late, since_ns, over, self.claims, self.wasted
        )

    @property
    def _pause_ns(self) -> int:
        """The delay between empty claims, long enough that abandoned leases expire before the worker gives up."""
        attempts = GIVE_UP_AFTER if self.options["list_percent"] else LIST_AFTER
        return min(max(PAUSE_NS, 2 * self.options["lease_ms"] * MS // attempts), PAUSE_NS_MAX)

    @property
    def _lease_ms(self) -> int:
        return min(self.options["lease_ms"] << self.late, LEASE_MS_MAX)


class Finishers(msgspec.Struct, frozen=True):
    """Gives ``one`` to the first thread that takes part in the final phase, and ``others`` to each of the rest."""

    one: Finisher
    others: Finisher

    def op(self, ctx: Context) -> Emission:
        if not ctx.free:
            return PENDING, self
        return EachThread(self.others, {ctx.free[0]: self.one}).op(ctx)

    def update(self, ctx: Context, op: Op) -> Gen:
        del ctx, op
        return self


def _nothing_left(tasks: list[dict[str, Any]]) -> bool:
    """Return whether these tasks are all finished, or may wait for one that will not be done."""
    states = {"delayed" if task.get("delayed") else task.get("state") for task in tasks}
    stopped = states & {"cancelled", "failed"}
    return states <= {"done", *stopped, *(["waiting"] if stopped else [])}


def _claim(options: Mapping[str, int], holder: str, wait_ms: int) -> dict[str, Any]:
    return {
        "holder": holder,
        "lease_ms": options["lease_ms"],
        **({"wait_ms": wait_ms} if wait_ms else {}),
    }


def generator(options: dict[str, Any]) -> Gen:
    """Return the generator of the main phase, which never ends."""
    pool = WorkerPool(resolve("tasks", OPTIONS, options), {})
    return DelayedResults(pool) if pool.options["freeze_percent"] else pool


def final(options: dict[str, Any]) -> Gen:
    """Let every thread finish tasks until all are done, and then list them."""
    o = resolve("tasks", OPTIONS, options)
    wanted = {"add": 1, "release": o["release_percent"], "fail": o["fail_percent"], "renew": o["renewals"]}
    first = tuple(name for name, share in wanted.items() if share)
    if not o["change_percent"]:
        return each_thread(Finisher(o, first))
    return Finishers(Finisher(o, (*FINAL_CHANGES, "add", "postpone", *first[1:])), Finisher(o, first))


def probe(operations: Sequence[Operation]) -> list[Step]:
    """List the claimed tasks, add one, and claim and finish one."""
    claims = (done.invoke.value for done in operations if done.invoke.f == "claim")
    usual_ms = resolve("tasks", OPTIONS, {})["lease_ms"]
    lease_ms = max([usual_ms, *(claim.get("lease_ms", 0) for claim in claims)])

    async def claim_and_finish(send: Send, number: int) -> None:
        task = await send("claim", None, {"holder": f"p{number}", "lease_ms": lease_ms})
        if task is not None:
            await send("done", task["name"], {"token": task["token"]})

    return [
        request("tasks", None, {"state": "claimed"}),
        Step("add", lambda send, number: send("add", f"p{number}", {"after": []})),
        Step("claim", claim_and_finish),
    ]


WORKLOAD = Workload(
    name="tasks",
    doc="Workers that claim tasks under leases. Finds tasks that are lost, finished twice or started before "
    "their dependencies.",
    protocol="`add` (name, after) adds a task. `claim` (holder, lease_ms, wait_ms) returns a string `name` and "
    "an increasing `token`, or error 20 after `wait_ms`. The holder sends `renew` (name, token, lease_ms), and "
    "`done`, `fail` or `release` (name, token). `tasks` (state, limit) returns each task's `name` and `state` "
    "(`waiting`, `ready`, `claimed` or `done`), plus `holder` and `token` if it is claimed.",
    client=TaskClient,
    generator=generator,
    final=final,
    probe=probe,
    reads=frozenset({"tasks"}),
    checkers=("tasks", "stats", "availability", "progress"),
    requests=("add", "claim", "renew", "done", "fail", "release", "tasks"),
    options=OPTIONS,
    spare={
        "renew": {"renewals": 0},
        "fail": {"fail_percent": 0},
        "release": {"release_percent": 0},
        "tasks": {"list_percent": 0},
    },
    extras={CHANGES: {"change_percent": 20}},
)
