"""Is each task finished once, by its current holder, and after its dependencies? ("tasks")

Client operations on a board of tasks. A claim gives a task to a worker for a limited time, under a
token. When that time is over, the task is free for the next worker.

| f | invocation | ok |
|---|---|---|
| add | key: the task; ``{after: [tasks]}`` | |
| claim | key: the task, null: any that is ready; ``{holder, lease_ms}`` | ``{name, token}``; null if none is ready |
| renew | key; ``{token, lease_ms}`` | |
| done | key; ``{token}`` | |
| fail | key; ``{token}``; with ``{again: false}`` the task is given to nobody else | |
| release | key; ``{token}`` | |
| tasks | ``{state}``: only tasks in this state; null: all | a list of ``{name, state, holder, token}`` |
| create | ``{tasks: [{name, after, ...limits}]}``: adds all or none | |
| edit | key; ``{after, not_after, retry, ...limits}``: adds and removes dependencies | |
| postpone | key; ``{token, after, tasks}``: adds dependencies, and gives the task back | |
| cancel | key; must fail if the task is done | ``{cancelled: [tasks]}``, if it cancelled others too |
| purge | removes finished tasks | ``{purged: [tasks]}`` |

The limits are ``timeout_ms``, ``backoff_ms``, ``max_tries`` and ``max_deaths``. A task may fail by them at any time.

Tokens determine who holds a task. Timing checks use a margin. A lease is definitely held for 90% of its duration,
counted from the request, unless a clock fault occurred. It has definitely expired after 110% of its duration plus
``grace_ms``, not counting time under faults or the ``settle_s`` after each heal. An operation of unknown outcome may
have happened.

Time under faults does count while writes are acknowledged in quick succession, which leaves no room for an election.
A lease that has run out by this measure is ``withheld`` only if a later list shows that it still held its task,
because a claim of unknown outcome may take effect at any time under a fault. This finds leases that are extended by
every change of leader.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Hashable, Iterable, Mapping
from typing import Any

import msgspec

from checkers import options as shared
from checkers.coordination.locks import TWO_HOLDERS
from checkers.coordination.task_plan import NEVER, PLANNING, Plan, duration, listed, new_tasks
from checkers.declarations import BOOLEAN, NUMBER, Anomalies, AnomalyType, Option
from checkers.exemptions import Exemption, with_exemptions
from checkers.faults import CLOCK, FINAL, PHASE, faults
from checkers.formatting import canonical, identity, seconds, who
from checkers.history import MalformedHistoryError, Op
from checkers.liveness.elections import SETTLE_S
from checkers.result import Result
from checkers.running import Running, conclude
from checkers.runs.stats import answers, refused
from checkers.stepwise import MS, SECOND, number
from splitbrain_io.english import count, listing

HOLDER_REQUESTS = {
    "renew": "renewal",
    "done": "result",
    "fail": "failure",
    "release": "release",
    "postpone": "postponement",
}
"""Maps each request that needs a token to the noun used for it in messages."""
CLAIMED, DONE, CANCELLED = "claimed", "done", "cancelled"
BACKOFF_GROWTH = 64
"""a backoff is assumed to grow to no more than this many times its first length"""


class _Claim(msgspec.Struct, eq=False):
    """A successful claim of a task.

    ``end`` is the history position of its completion. ``begin`` is the time of the claim or its latest renewal, and
    ``lease`` the duration requested then, both in ns.
    """

    token: int
    invoke: Op
    done: Op
    end: int
    begin: int
    lease: int
    returned: bool = False
    """whether its holder has asked to finish the task, or to give it back"""
    over: Op | None = None
    """the first op that shows that the claim no longer holds the task"""
    served: int = 0
    """the ``_ServiceClock`` time at which the claim or its latest renewal was acknowledged"""
    renewals: int = 0
    """how many of its renewals are in progress or have an unknown outcome"""
    overdue: tuple[Op, Op, int] | None = None
    """the first claim that got no task after this lease had run out: invocation, completion and its position"""
    failure: Op | None = None
    """the invocation of its holder's ``fail``, if that was accepted"""
    revoked: tuple[Op, int] | None = None
    """the first cancellation of the task after this claim, and the position of its completion"""


class _Task(msgspec.Struct, eq=False):
    """The state of one task. ``Plan`` has its dependencies."""

    name: Any
    claims: dict[int, _Claim]
    suspects: list[tuple[_Task, _Claim]]
    """claims of tasks that depend on this one, each made while it was unknown whether this one was done"""
    added: int | None = None
    """The history position at which the task's ``add`` was acknowledged."""
    endings: int = 0
    """The number of requests to finish the task that have not failed."""
    results: int = 0
    """how many of those are ``done``: a task that has failed for good frees none of its dependents"""
    finished: tuple[int, Op, int] | None = None
    """the first result that was accepted: its token, its completion, and the completion's position"""
    outcome: Any = None
    """The payload of the accepted ``done`` request, without its token."""
    last: _Claim | None = None
    """the claim with the greatest token"""
    reported: set[tuple[str, int | None]] = set()
    """the anomalies reported for this task, each with the greatest token at that time"""
    changed_at: int = 0
    """The time of the last change to the task, not counting time under faults (see ``_FaultFreeClock``)."""


class _Holder(msgspec.Struct):
    """The tokens issued to one worker. ``unknown`` counts its unanswered claims, which may also have been granted."""

    tokens: set[int]
    unknown: int = 0


class _FaultFreeClock:
    """A clock that is paused while a fault is active and for ``settle`` ns after each heal."""

    def __init__(self, settle: int) -> None:
        self._settle = settle
        self._faults: dict[int, bool] = {}
        """number of each fault in force -> whether the fault moves clocks"""
        self._sum = self._from = 0
        self._undisturbed_from = 0

    def observe(self, op: Op) -> None:
        if not (found := faults([op])):
            return
        fault = found[0]
        if fault.start is not None:
            self._sum = self.at(fault.since)
            self._faults[fault.number] = CLOCK in fault.takes
        elif fault.stop is not None and fault.number in self._faults:
            if self._faults.pop(fault.number):
                self._undisturbed_from = op.time
            self._from = op.time + self._settle

    def at(self, time: int) -> int:
        return self._sum if self._faults else self._sum + max(0, time - self._from)

    def clocks_undisturbed(self, since: int) -> bool:
        """Return whether no fault has moved a clock since the time ``since``."""
        return since >= self._undisturbed_from and not any(self._faults.values())


class _ServiceClock:
    """A lower bound on service time: fault-free time, plus gaps up to ``gap`` ns between acknowledged writes."""

    def __init__(self, fault_free: _FaultFreeClock, gap: int) -> None:
        self._fault_free, self._gap = fault_free, gap
        self._under_faults = 0
        self._last: tuple[int, int] | None = None
        """when the last write was acknowledged, in real and in fault-free time"""

    def acknowledged(self, invoke: Op, op: Op) -> None:
        calm = self._fault_free.at(op.time)
        if self._last is not None and op.time - min(self._last[0], invoke.time) <= self._gap:
            self._under_faults += max(0, op.time - self._last[0] - max(0, calm - self._last[1]))
        self._last = op.time, calm

    def at(self, time: int) -> int:
        return self._fault_free.at(time) + self._under_faults


class Tasks(Running):
    """Every task and every successful claim is kept in memory."""

    name = "tasks"
    functions = frozenset({"claim", "tasks", *HOLDER_REQUESTS, *PLANNING})
    summary = "Is each task finished once, by its current holder, and after its dependencies?"
    guarantee = (
        "Each task is completed once, after its dependencies are done. Only the current holder can complete "
        "it. A dead worker's tasks are released. Every task comes from a client, and every claim from a worker."
    )
    checked_results = True
    accepts = (
        shared.SETTLE_S.using("how long the cluster may need to elect a leader after a heal", SETTLE_S),
        shared.PATIENCE_S.using("no election takes less than a sixteenth of this; by default, `settle_s`"),
        Option("grace_ms", NUMBER, "how long after its end a lease may still hold its task", 0),
        Option("prefilled", BOOLEAN, "whether the board may hold tasks from before the history", False),
    )
    anomalies = Anomalies(
        AnomalyType("claimed-too-early", "a task was assigned before one of its dependencies was done"),
        AnomalyType(
            "stale-token-accepted",
            "a request was accepted from a client that no longer held the lock or task",
        ),
        AnomalyType("finished-twice", "two results were accepted for the same task"),
        AnomalyType("reopened", "a finished task was later treated as unfinished"),
        AnomalyType("lost-task", "an added task was later missing, or was purged before it was finished"),
        AnomalyType("phantom-task", "a worker was given a task that was never added"),
        AnomalyType("held-by-nobody", "a task was listed with a claim that had never been granted"),
        AnomalyType("token-not-monotonic", "fencing tokens did not increase from one holder to the next"),
        TWO_HOLDERS,
        AnomalyType("withheld", "workers were told that no task was ready, although a task was available"),
        AnomalyType("cancel-ignored", "a task was still treated as active after it was cancelled"),
        AnomalyType("cycle-accepted", "a dependency was accepted although it created a cycle"),
        AnomalyType("half-added", "the results show only some of the tasks of an atomic request"),
        AnomalyType("retried-too-soon", "a task was reassigned during its backoff"),
    )

    def __init__(self, options: Mapping[str, Any] | None = None) -> None:
        super().__init__(options)
        self._settle = int(self.option("settle_s") * SECOND)
        self._grace = int(self.option("grace_ms") * MS)
        self._fault_free = _FaultFreeClock(self._settle)
        patience = int(number(self.options, "patience_s", 0) * SECOND) or self._settle
        self._service = _ServiceClock(self._fault_free, min(patience, self._settle) // 16)
        self._served_at: dict[int | str, int] = {}
        """process -> the ``_ServiceClock`` time at which its latest claim was invoked"""
        self._tasks: dict[Hashable, _Task] = {}
        self._open_tasks: dict[Hashable, _Task] = {}
        """tasks that were added and are not done"""
        self._holders: dict[Hashable, _Holder] = {}
        self._stale_token_proofs: dict[int | str, Op | None] = {}
        """For each process with a request in progress, the earlier op that proves its token stale, or None."""
        self._lease = 0
        """the longest lease that a claim or renewal requested, in ns"""
        self._last_unanswered_claim = 0
        """The ``_FaultFreeClock`` time at which a claim last timed out. Such a claim may have taken any task."""
        self._claimed = self._finished = self._late = self._lists = self._fenced = self._unjudged = 0
        self._serving: dict[str | None, bool] = {}
        """node -> whether it served its last add or claim; a follower refuses a result whatever its token is"""
        self._given_up = self._final = False
        self._plan = Plan()
        self._batches: list[Op] = []
        """the invocations that add several tasks"""
        self._adds: Counter[Hashable] = Counter()
        """task -> the number of requests that tried to add it"""
        self._changes = self._reused = 0

    def disturbed(self, op: Op, position: int) -> None:
        del position
        self._final = self._final or (op.f == PHASE and op.value == {"name": FINAL})
        self._fault_free.observe(op)

    def _task(self, name: Any) -> _Task:
        found = self._tasks.get(identity(name))
        if found is None:
            found = self._tasks[identity(name)] = _Task(name, {}, [])
        return found

    def began(self, op: Op, position: int) -> None:
        del position
        if op.f in PLANNING:
            self._plan.began(op)
            names = [identity(self._task(name).name) for name, _ in new_tasks(op)]
            self._adds.update(names)
            if len(names) > 1:
                self._batches.append(op)
        if op.f == "claim":
            holder = identity(_field(op, "holder"))
            self._holders.setdefault(holder, _Holder(set())).unknown += 1
            self._served_at[op.process] = self._service.at(op.time)
        elif op.f in HOLDER_REQUESTS:
            task = self._task(op.key)
            claim = task.claims.get(_token(op))
            self._stale_token_proofs[op.process] = claim.over if claim is not None else None
            if claim is not None and op.f != "renew":
                claim.returned = True
            elif claim is not None:
                claim.renewals += 1
            task.endings += _finishes_task(op)
            task.results += op.f == "done"

    def ended(self, invoke: Op, begin: int, op: Op, end: int) -> None:
        if invoke.f in ("add", "claim"):
            self._serving[invoke.node] = answers(op)
        if invoke.f == "tasks":
            if op.type == "ok":
                self._list(invoke, begin, op)
            return
        if op.type == "ok" and (invoke.f != "claim" or op.value is not None):
            self._service.acknowledged(invoke, op)
        if invoke.f == "claim":
            self._claim(invoke, begin, op, end)
            return
        if invoke.f in PLANNING:
            self._change_plan(invoke, begin, op, end)
        if invoke.f in HOLDER_REQUESTS:
            task = self._task(invoke.key)
            if op.type != "fail":
                task.changed_at = self._fault_free.at(op.time)
            self._check_holder_request(task, invoke, begin, op, end)

    # --- claims -------------------------------------------------------------------------------------------

    def _claim(self, invoke: Op, begin: int, op: Op, end: int) -> None:
        served = self._served_at.pop(invoke.process)
        holder = self._holders[identity(_field(invoke, "holder"))]
        lease = duration(invoke, invoke.value, "lease_ms")
        self._lease = max(self._lease, lease)
        if op.type == "info":
            self._last_unanswered_claim = self._fault_free.at(op.time)
            return
        holder.unknown -= 1
        if op.type == "ok" and op.value is None:
            if invoke.key is None:
                self._check_empty_claim(invoke, op)
                self._note_overdue(invoke, op, end, served)
        elif op.type == "ok":
            self._claimed += 1
            token = _token(op)
            holder.tokens.add(token)
            task = self._task(_field(op, "name"))
            task.changed_at = self._fault_free.at(op.time)
            claim = _Claim(token, invoke, op, end, invoke.time, lease, served=self._service.at(op.time))
            self._record_claim(task, claim, begin)

    def _record_claim(self, task: _Task, claim: _Claim, begin: int) -> None:
        last = task.last
        given = f"{who(claim.done)} claimed the task at {seconds(claim.done.time)} with token {claim.token}"
        if self._adds and not self._adds[identity(task.name)] and not self.option("prefilled"):
            hint = "If the board starts with tasks, set the checker option `prefilled`"
            text = f"{given}, but nobody had added it. {hint}"
            self._report("phantom-task", task, text, claim.invoke, claim.done)
        self._check_claim_order(task, claim, begin, given)
        self._check_cancelled(task, begin, given, claim.invoke, claim.done)
        self._check_backoff(task, claim, given)
        same = task.claims.setdefault(claim.token, claim)
        if same is not claim or (last is not None and last.end < begin and claim.token < last.token):
            other = same if same is not claim or last is None else last
            text = f"{given}, after {who(other.done)} had claimed the same task with token {other.token}"
            self._report("token-not-monotonic", task, text, claim.invoke, claim.done, other.done)
            task.claims[claim.token] = claim  # if a token is issued twice, the later claim owns it
        elif last is not None:
            first, second = sorted((last, claim), key=lambda one: one.token)
            name = identity(task.name)
            timeout = first.invoke.time + self._plan[name].timeout * 9 // 10
            until = min(first.begin + first.lease * 9 // 10, timeout)
            revoked = self._plan[name].cancelled.tried(on=False)
            overlap = not first.returned and not revoked and second.done.time < until
            # A lease counts from its last renewal, but a timeout from the claim.
            since = first.begin if self._plan[name].timeout == NEVER else first.invoke.time
            if overlap and not self._fault_free.clocks_undisturbed(since):
                self._unjudged += 1
            elif overlap:
                length, start = (
                    (self._plan[name].timeout, first.invoke.time)
                    if until == timeout
                    else (first.lease, first.begin)
                )
                limit = "the task's timeout" if until == timeout else "its lease"
                text = (
                    f"{who(first.done)} held the task with token {first.token} for {limit} of {seconds(length)} "
                    f"from {seconds(start)}, but {who(second.done)} claimed the task with token "
                    f"{second.token} at {seconds(second.done.time)}"
                )
                if first.done.process == second.done.process:
                    text += " (two claims by one process count as two workers)"
                self._report("two-holders", task, text, last.invoke, last.done, claim.invoke, claim.done)
        if last is not None and last.token > claim.token:
            claim.over = last.done
        else:
            if last is not None:
                last.over = last.over or claim.done
            task.last = claim

    def _check_claim_order(self, task: _Task, claim: _Claim, begin: int, given: str) -> None:
        """Check that when the task was claimed, its dependencies were finished and the task itself was not."""
        for name in sorted(self._plan.required(identity(task.name), begin, claim.token), key=canonical):
            other = self._tasks.get(name)
            if other is None or other.finished is not None:
                continue
            if other.results:
                other.suspects.append((task, claim))
            else:
                self._report_early_claim(other, task, claim)
        if task.finished is not None and (claim.token > task.finished[0] or begin > task.finished[2]):
            _, done, _ = task.finished
            text = f"{given}, although the result from {who(done)} had been accepted at {seconds(done.time)}"
            self._report("reopened", task, text, done, claim.invoke, claim.done)

    def _check_backoff(self, task: _Task, claim: _Claim, given: str) -> None:
        last, name = task.last, identity(task.name)
        if last is None or last.failure is None or last.token > claim.token:
            return
        backoff, failed = min(self._plan[name].backoffs, default=0), last.failure.time
        early = claim.done.time < failed + backoff * 9 // 10 - MS
        if early and self._fault_free.clocks_undisturbed(failed) and not self._plan.may_have_restarted(name):
            text = (
                f"{given}, although an attempt had failed at {seconds(failed)} and the task's backoff is "
                f"{seconds(backoff)}"
            )
            self._report("retried-too-soon", task, text, last.failure, claim.invoke, claim.done)

    def _report_early_claim(self, other: _Task, task: _Task, claim: _Claim) -> None:
        text = (
            f"{who(claim.done)} claimed the task at {seconds(claim.done.time)}, although the task depended "
            f"on {_name(other)}, which was not finished"
        )
        self._report("claimed-too-early", task, text, claim.invoke, claim.done)

    def _check_empty_claim(self, invoke: Op, op: Op) -> None:
        """Report ``withheld`` if a claim got no task, though one was ready for over a lease plus ``settle_s``."""
        if any(other.f == "claim" for other, _ in self.open.values()):
            return  # another claim is in progress: it may have just been given the task that was ready
        busy = {identity(other.key) for other, _ in self.open.values()}
        since = self._fault_free.at(invoke.time) - self._lease * 11 // 10 - self._grace - self._settle
        for name, task in self._open_tasks.items():
            if task.endings or name in busy or max(task.changed_at, self._last_unanswered_claim) >= since:
                continue
            needed = [self._tasks.get(other) for other in self._plan.possible(name)]
            if (
                all(one is not None and one.finished is not None and one.changed_at < since for one in needed)
                and task.changed_at + BACKOFF_GROWTH * max(self._plan[name].backoffs, default=0) < since
                and not self._plan.may_stop(name)
            ):
                last = task.last
                text = (
                    f"{who(invoke)} was told at {seconds(op.time)} that no task was ready, but this task was "
                    "ready: "
                )
                if last is None:
                    text += "it had never been claimed"
                else:
                    text += (
                        f"{who(last.done)} had claimed it at {seconds(last.done.time)} and no longer held it"
                    )
                text += ". The system has lost the task or is withholding it"
                seen = (last.invoke, last.done) if last is not None else ()
                self._report("withheld", task, text, *seen, invoke, op)

    def _note_overdue(self, invoke: Op, op: Op, end: int, served: int) -> None:
        """Mark the leases that had run out, by the time for which the cluster served, when a claim got no task."""
        since = served - self._lease * 11 // 10 - self._grace - self._settle
        for task in self._open_tasks.values():
            claim = task.last
            if claim is None or claim.served >= since or claim.renewals or claim.overdue is not None:
                continue
            if self._fault_free.clocks_undisturbed(claim.invoke.time):
                claim.overdue = invoke, op, end

    def _still_held(self, task: _Task, claim: _Claim, invoke: Op, begin: int, op: Op) -> None:
        """Report ``withheld`` if a list shows that a lease still held its task after it was overdue."""
        if claim.overdue is None or claim.overdue[2] > begin:
            return
        asked, told, _ = claim.overdue
        text = (
            f"{who(asked)} was told at {seconds(told.time)} that no task was ready, although this task's lease "
            f"({seconds(claim.lease)}, starting at {seconds(claim.begin)}) had expired while the cluster was "
            f"available. At {seconds(op.time)}, {who(op)} saw that {who(claim.done)} still held the task. "
            "The system is evidently extending leases, perhaps at each leader change"
        )
        self._report("withheld", task, text, claim.invoke, claim.done, asked, told, invoke, op)

    # --- what holders do ----------------------------------------------------------------------------------

    def _check_holder_request(self, task: _Task, invoke: Op, begin: int, op: Op, end: int) -> None:
        gone, token = self._stale_token_proofs.pop(invoke.process, None), _token(invoke)
        claim = task.claims.get(token)
        if claim is not None and invoke.f == "renew" and op.type != "info":
            claim.renewals -= 1
            if op.type == "ok":
                claim.served = self._service.at(op.time)
        if op.type == "fail":
            self._late += gone is not None
            replied = op.error is None or refused(op.error)
            heard = answers(op) or (replied and self._serving.get(invoke.node, False))
            self._fenced += heard and gone is not None and invoke.f == "done" and task.finished is None
            task.endings -= _finishes_task(invoke)
            task.results -= invoke.f == "done"
            if not task.results:
                for other, early in task.suspects:
                    self._report_early_claim(task, other, early)
                task.suspects.clear()
        if op.type != "ok" or self._repeats(task, invoke):
            return
        # A task that is done cannot be cancelled, so a result and a cancellation conflict in either order.
        accepted = f"the {HOLDER_REQUESTS[invoke.f]} from {who(op)} was accepted at {seconds(op.time)}"
        cancelled = self._check_cancelled(task, end if invoke.f == "done" else begin, accepted, invoke, op)
        if not cancelled and claim is not None and claim.revoked is not None and claim.revoked[1] < begin:
            gone = gone or claim.revoked[0]  # a retry does not give the task back to its holder
        if invoke.f == "done" and gone is None and task.last is not None and task.last.token > token:
            gone = task.last.done
        if invoke.f == "done" and task.finished is not None:
            _, first, _ = task.finished
            text = (
                f"the result from {who(op)} was accepted at {seconds(op.time)}, but the result from "
                f"{who(first)} had already been accepted at {seconds(first.time)}"
            )
            self._report("finished-twice", task, text, first, invoke, op)
        elif gone is not None:
            text = (
                f"the {HOLDER_REQUESTS[invoke.f]} from {who(op)} with token {token} was accepted at "
                f"{seconds(op.time)}, although that worker no longer held the task: {_proof(gone)}"
            )
            if (timeout := self._plan[identity(invoke.key)].timeout) != NEVER:
                text += f" (the task's timeout of {timeout // MS} ms ends a claim even during its lease)"
            self._report(
                "stale-token-accepted", task, text, *((claim.done,) if claim else ()), gone, invoke, op
            )
        if invoke.f == "done" and task.finished is None:
            task.finished, task.outcome = (token, op, end), _outcome(invoke)
            task.suspects.clear()
            self._finished += 1
            self._open_tasks.pop(identity(invoke.key), None)
        if invoke.f == "renew" and claim is not None:
            claim.begin, claim.lease = invoke.time, duration(invoke, invoke.value, "lease_ms")
        elif claim is not None:
            claim.over = claim.over or op
            claim.failure = invoke if invoke.f == "fail" else None
        self._given_up = self._given_up or (invoke.f == "fail" and _finishes_task(invoke))

    def _repeats(self, task: _Task, invoke: Op) -> bool:
        """Return whether ``invoke`` is a retry of the ``done`` request already accepted for the task."""
        accepted = task.finished is not None and task.finished[0] == _token(invoke)
        return invoke.f == "done" and accepted and task.outcome == _outcome(invoke)

    # --- lists --------------------------------------------------------------------------------------------

    def _list(self, invoke: Op, begin: int, op: Op) -> None:
        self._lists += 1
        only = invoke.value.get("state") if isinstance(invoke.value, dict) else None
        shown = {identity(_field(op, "name", entry)): entry for entry in _entries(op)}
        for name, entry in shown.items():
            task, state = self._tasks.get(name), entry.get("state")
            if task is None:
                continue
            if task.finished is not None and task.finished[2] < begin and state != DONE:
                _, done, _ = task.finished
                text = (
                    f"{who(op)} saw the task in state {state} at {seconds(op.time)}, although the result from "
                    f"{who(done)} had been accepted at {seconds(done.time)}"
                )
                self._report("reopened", task, text, done, invoke, op)
            if state != CANCELLED:
                self._check_cancelled(
                    task, begin, f"{who(op)} saw the task in state {state} at {seconds(op.time)}", invoke, op
                )
            holder, token = self._holders.get(identity(entry.get("holder"))), entry.get("token")
            if isinstance(token, list | dict):
                raise MalformedHistoryError(f"op {op.index}: a token must be an integer, got {token!r}")
            if state == CLAIMED and holder is not None and not holder.unknown and token not in holder.tokens:
                text = (
                    f"{who(op)} saw at {seconds(op.time)} that {entry['holder']} held the task with token "
                    f"{token}, but that worker never received this token from a claim"
                )
                self._report("held-by-nobody", task, text, invoke, op)
        if only is None:
            self._check_complete(shown, invoke, begin, op)
        for name, task in self._open_tasks.items():
            there, last = shown.get(name), task.last
            if last is None or last.over is not None or last.end > begin:
                continue
            if there is None:
                held = only not in (None, CLAIMED)
            else:
                held = there.get("state") == CLAIMED and there.get("token", last.token) == last.token
            if not held:
                last.over = op
            elif there is not None and there.get("token") == last.token:
                self._still_held(task, last, invoke, begin, op)

    def _check_complete(self, shown: Mapping[Hashable, Any], invoke: Op, begin: int, op: Op) -> None:
        """Check that a list of all tasks has those that were added, and all or none of each batch."""
        saw = f"{who(op)} listed all tasks at {seconds(op.time)}"

        def is_missing(task: _Task) -> bool:
            name = identity(task.name)
            return name not in shown and not (self._plan.may_be_purged(name) and self._may_be_finished(task))

        for task in self._tasks.values():
            if task.added is not None and task.added < begin and is_missing(task):
                self._report("lost-task", task, f"{saw}, but this task was missing", invoke, op)
        for batch in self._batches:
            tasks = [self._task(name) for name, _ in new_tasks(batch)]
            there = [
                task
                for task in tasks
                if identity(task.name) in shown and self._adds[identity(task.name)] == 1
            ]
            for task in [task for task in tasks if there and task.added is None and is_missing(task)]:
                text = (
                    f"{saw}. The list contained {_name(there[0])} but not this task, although {who(batch)} "
                    "had added both in one request"
                )
                self._report("half-added", task, text, batch, invoke, op)

    # --- changes of the plan ------------------------------------------------------------------------------

    def _change_plan(self, invoke: Op, begin: int, op: Op, end: int) -> None:
        self._plan.ended(invoke, begin, op, end)
        added = [self._task(name) for name, _ in new_tasks(invoke)]
        changed = added if invoke.key is None or invoke.f == "add" else [*added, self._task(invoke.key)]
        for task in changed if op.type != "fail" else ():
            task.changed_at = self._fault_free.at(op.time)
        if op.type != "ok":
            return
        self._changes += invoke.f != "add"
        for task in added:
            if task.added is None:
                task.added = end
                if task.finished is None:
                    self._open_tasks[identity(task.name)] = task
        accepted = f"the {invoke.f} from {who(op)} was accepted at {seconds(op.time)}"
        if invoke.f in ("cancel", "purge"):
            self._check_removal(invoke, begin, op, end, accepted)
        elif invoke.f != "add":
            in_cycles = self._plan.in_cycles([identity(task.name) for task in changed], self._open_tasks)
            for task in changed:
                if identity(task.name) in in_cycles:
                    self._report(
                        "cycle-accepted",
                        task,
                        f"{accepted}, which made the task depend on itself",
                        invoke,
                        op,
                    )

    def _check_removal(self, invoke: Op, begin: int, op: Op, end: int, accepted: str) -> None:
        """Check that a cancellation hit no task that is done, and a purge none that is unfinished."""
        reply = op.value if isinstance(op.value, dict) else {}
        names = (
            listed(op, reply, "purged")
            if invoke.f == "purge"
            else [invoke.key, *listed(op, reply, CANCELLED)]
        )
        for task in map(self._task, names):
            if invoke.f == "purge" and task.added is not None and not self._may_be_finished(task):
                self._report(
                    "lost-task",
                    task,
                    f"{accepted}. The purge removed this unfinished task",
                    invoke,
                    op,
                )
            elif invoke.f == "cancel" and task.finished is not None:
                done = task.finished[1]
                text = (
                    f"{accepted}, but the result from {who(done)} was also accepted, at {seconds(done.time)}"
                )
                self._report("cancel-ignored", task, text, done, invoke, op)
            elif invoke.f == "cancel" and task.last is not None and task.last.end < begin:
                task.last.revoked = task.last.revoked or (op, end)

    def _check_cancelled(self, task: _Task, before: int, happened: str, *ops: Op) -> bool:
        """Report ``cancel-ignored`` if the task has been cancelled for certain since the position ``before``."""
        if cancel := self._plan[identity(task.name)].cancelled.proof(before, on=True):
            text = f"{happened}, although {who(cancel)} had cancelled the task at {seconds(cancel.time)}"
            self._report("cancel-ignored", task, text, cancel, *ops)
        return cancel is not None

    def _may_be_finished(self, task: _Task) -> bool:
        return task.endings > 0 or self._plan.may_stop(identity(task.name))

    # --- results ------------------------------------------------------------------------------------------

    def _report(self, kind: str, task: _Task, text: str, *ops: Op) -> None:
        """Report an anomaly of a task, unless the same kind was already reported since the task's latest claim."""
        once = kind, task.last.token if task.last is not None else None
        name = identity(task.name)
        if self._plan.is_reused(name) and (task.endings or self._plan.may_stop(name, by_reuse=False)):
            self._reused += 1
        elif once not in task.reported:
            task.reported.add(once)
            if self.found.room(kind):
                self.found.keep(kind, [op.index for op in ops], f"{_name(task)}: {text}", task=task.name)

    def result(self) -> Result:
        coverage: dict[str, Any] = {
            "tasks": sum(task.added is not None or task.last is not None for task in self._tasks.values()),
            "claimed": self._claimed,
            "finished": self._finished,
            "late": self._late,
            "stale_results_refused": self._fenced,
            "overlaps_under_clock_faults": self._unjudged,
            "lists": self._lists,
            **({"changes_of_plan": self._changes} if self._changes else {}),
        }
        why = "" if self._claimed else "no task was claimed"
        stopped = self._plan.all_that_may_stop()
        left = [
            _name(task) for name, task in self._open_tasks.items() if not task.endings and name not in stopped
        ]
        if self._claimed and self._final and left and not self._given_up:
            why = f"{count(len(left), 'task')} had no result at the end of the run ({listing(left, 3)})"
        if self._reused:
            why = (
                f"could not check {count(self._reused, 'operation')} on tasks that may have been purged and added"
                " again; give each task a new name"
            )
        result = conclude(self.name, self.anomalies, self.found, coverage, why)
        result.why = result.why or "; ".join(self._untested())
        why = "the previous lease ended early during a clock fault"
        return with_exemptions(result, Exemption(self._unjudged, self._claimed, "claim", why))

    def _untested(self) -> Iterable[str]:
        """Return caveats for a valid verdict: the properties that this history did not test."""
        if not self._fenced:
            yield (
                "fencing was not tested: no available node received a stale result for an unfinished task. "
                "Increase `freeze_percent`, `concurrency` or `time_limit`, and let the client follow redirects "
                "to the leader"
            )


def _name(task: _Task) -> str:
    return f"task {task.name if isinstance(task.name, str) else canonical(task.name).decode()}"


def _proof(gone: Op) -> str:
    """Describe the op ``gone`` as evidence that a claim had ended, e.g. "its release was accepted at ..."."""
    at = seconds(gone.time)
    if gone.f == "claim":
        return f"{who(gone)} had claimed the task at {at}"
    return (
        f"a listing by {who(gone)} at {at} showed that the claim had ended"
        if gone.f == "tasks"
        else f"the worker's {gone.f} request had been accepted at {at}"
    )


def _finishes_task(op: Op) -> bool:
    """Return whether an operation ends its task, if it is accepted."""
    return op.f == "done" or (op.f == "fail" and op.value.get("again") is False)


def _outcome(op: Op) -> Any:
    return identity({name: value for name, value in op.value.items() if name != "token"})


def _entries(op: Op) -> Iterable[dict[str, Any]]:
    if not isinstance(op.value, list | tuple) or not all(isinstance(entry, dict) for entry in op.value):
        raise MalformedHistoryError(f"op {op.index}: expected a list of tasks, each a map, got {op.value!r}")
    return op.value


def _field(op: Op, name: str, value: Any = None) -> Any:
    value = op.value if value is None else value
    if not isinstance(value, dict) or value.get(name) is None:
        raise MalformedHistoryError(f"op {op.index}: expected a map with the field `{name}`, got {value!r}")
    return value[name]


def _token(op: Op) -> int:
    token = _field(op, "token")
    if type(token) is not int:
        raise MalformedHistoryError(f"op {op.index}: a token must be an integer, got {token!r}")
    return token
