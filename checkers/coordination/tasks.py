"""Is each task finished once, by its current holder, and after its dependencies? ("tasks")

Client operations on a board of tasks (docs/formats.md). A claim gives a task to a worker for a limited time, under a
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

| anomaly | what was seen |
|---|---|
| claimed-too-early | a task was given out while one of its dependencies was definitely unfinished |
| stale-token-accepted | a result, renewal or release was accepted from a worker who no longer held the task |
| finished-twice | two results of one task were accepted: either their tokens or their outcomes differ |
| reopened | a task that was done was given out again, or listed as not done |
| lost-task | a list of all tasks lacks one that was added |
| held-by-nobody | a list shows a task as claimed under a token that no claim of its holder can have returned |
| token-not-monotonic | a claim got a token that is not greater than that of an earlier claim of the task |
| two-holders | a task was given to a worker while another one's lease was running for certain |
| withheld | a worker was given no task, though one had been ready for longer than a lease and an election take |

Tokens determine who holds a task. Timing checks use a margin. A lease is definitely held for 90% of its duration,
counted from the request, unless a clock fault occurred. It has definitely expired after 110% of its duration, not
counting time under faults or the ``settle_s`` after each heal. An operation of unknown outcome may have happened.

Time under faults does count while writes are acknowledged in quick succession, which leaves no room for an election.
A lease that has run out by this measure is ``withheld`` only if a later list shows that it still held its task,
because a claim of unknown outcome may take effect at any time under a fault. This finds leases that are extended by
every change of leader.
"""

from __future__ import annotations

from collections.abc import Hashable, Iterable, Mapping
from typing import Any

import msgspec

from checkers.faults import CLOCK, FINAL, PHASE, Fault
from checkers.history import MalformedHistoryError, Op
from checkers.liveness.elections import SETTLE_S
from checkers.result import Result
from checkers.running import Running, conclude
from checkers.runs.stats import answers, refused
from checkers.stepwise import MS, SECOND, number
from checkers.words import canonical, identity, listing, plural, seconds, who

HOLDER_REQUESTS = {"renew": "renewal", "done": "result", "fail": "failure", "release": "release"}
"""Maps each request that needs a token to the noun used for it in messages."""
CLAIMED, DONE = "claimed", "done"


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


class _Task(msgspec.Struct, eq=False):
    """The state of one task. ``dependency_sets`` holds the dependencies given by each ``add`` of it that has
    not failed.
    """

    name: Any
    dependency_sets: list[frozenset[Hashable]]
    claims: dict[int, _Claim]
    suspects: list[tuple[_Task, _Claim]]
    """claims of tasks that depend on this one, each made while it was unknown whether this one was done"""
    added: int | None = None
    """The history position at which the task's ``add`` was acknowledged."""
    endings: int = 0
    """The number of requests to finish the task that have not failed."""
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

    @property
    def after(self) -> frozenset[Hashable]:
        return frozenset.intersection(*self.dependency_sets) if self.dependency_sets else frozenset()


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
        value = op.value
        if not isinstance(value, dict) or type(value.get("fault")) is not int:
            return
        fault = Fault(value["fault"], op.f, op)
        if value.get("phase") == "start":
            self._sum = self.at(fault.since)
            self._faults[fault.number] = CLOCK in fault.takes
        elif value.get("phase") == "stop" and fault.number in self._faults:
            if self._faults.pop(fault.number):
                self._undisturbed_from = op.time
            self._from = op.time + self._settle

    def at(self, time: int) -> int:
        return self._sum if self._faults else self._sum + max(0, time - self._from)

    def clocks_undisturbed(self, since: int) -> bool:
        """Return whether no fault has moved a clock since the time ``since``."""
        return since >= self._undisturbed_from and not any(self._faults.values())


class _ServiceClock:
    """A lower bound on the time for which a cluster has served: fault-free time, plus the gaps of at most ``gap`` ns
    between acknowledged writes under faults.
    """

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
    """Checks that each task is done once, by the worker that holds it, and after the tasks on which it depends.

    Options: ``settle_s`` (2): the time that the cluster may need to elect a leader after a fault has ended.
    ``patience_s`` (``settle_s``): no election takes less than a sixteenth of this.

    Every task and every successful claim is kept in memory.
    """

    name = "tasks"
    functions = frozenset({"add", "claim", "renew", "done", "fail", "release", "tasks"})
    anomalies = (
        "claimed-too-early",
        "stale-token-accepted",
        "finished-twice",
        "reopened",
        "lost-task",
        "held-by-nobody",
        "token-not-monotonic",
        "two-holders",
        "withheld",
    )

    def __init__(self, options: Mapping[str, Any] | None = None) -> None:
        super().__init__(options)
        self._settle = int(number(self.options, "settle_s", SETTLE_S) * SECOND)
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

    def disturbed(self, op: Op, position: int) -> None:
        del position
        self._final = self._final or (op.f == PHASE and op.value == {"name": FINAL})
        self._fault_free.observe(op)

    def _task(self, name: Any) -> _Task:
        found = self._tasks.get(identity(name))
        if found is None:
            found = self._tasks[identity(name)] = _Task(name, [], {}, [])
        return found

    def began(self, op: Op, position: int) -> None:
        del position
        if op.f == "add":
            self._task(op.key).dependency_sets.append(_after(op))
        elif op.f == "claim":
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
        task = self._task(invoke.key)
        if op.type != "fail":
            task.changed_at = self._fault_free.at(op.time)
        if invoke.f != "add":
            self._check_holder_request(task, invoke, op, end)
        elif op.type == "fail":
            task.dependency_sets.remove(_after(invoke))
        elif op.type == "ok" and task.added is None:
            task.added = end
            if task.finished is None:
                self._open_tasks[identity(invoke.key)] = task

    # --- claims -------------------------------------------------------------------------------------------

    def _claim(self, invoke: Op, begin: int, op: Op, end: int) -> None:
        served = self._served_at.pop(invoke.process)
        holder = self._holders[identity(_field(invoke, "holder"))]
        lease = int(number(invoke.value, "lease_ms", 0) * MS)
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
        """Check a successful claim for anomalies and record it."""
        last = task.last
        given = f"{who(claim.done)} was given it at {seconds(claim.done.time)}, with token {claim.token}"
        self._check_claim_order(task, claim, begin, given)
        twin = task.claims.setdefault(claim.token, claim)
        if twin is not claim or (last is not None and last.end < begin and claim.token < last.token):
            other = twin if twin is not claim or last is None else last
            text = f"{given}, after {who(other.done)} had been given it with token {other.token}"
            self._report("token-not-monotonic", task, text, claim.invoke, claim.done, other.done)
            task.claims[claim.token] = claim  # if a token is issued twice, the later claim owns it
        elif last is not None:
            first, second = sorted((last, claim), key=lambda one: one.token)
            until = first.begin + first.lease * 9 // 10
            overlap = not first.returned and second.done.time < until
            if overlap and not self._fault_free.clocks_undisturbed(first.begin):
                self._unjudged += 1
            elif overlap:
                text = (
                    f"{who(first.done)} held it with token {first.token}, for {seconds(first.lease)} from "
                    f"{seconds(first.begin)} on at least, and {who(second.done)} was given it with token "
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
        for name in sorted(task.after, key=canonical):
            other = self._tasks.get(name)
            if other is None or other.finished is not None:
                continue
            if other.endings:
                other.suspects.append((task, claim))
            else:
                self._report_early_claim(other, task, claim)
        if task.finished is not None and (claim.token > task.finished[0] or begin > task.finished[2]):
            _, done, _ = task.finished
            text = f"{given}, though the result of {who(done)} was accepted at {seconds(done.time)}"
            self._report("reopened", task, text, done, claim.invoke, claim.done)

    def _report_early_claim(self, other: _Task, task: _Task, claim: _Claim) -> None:
        text = (
            f"{who(claim.done)} was given it at {seconds(claim.done.time)}, though it depends on {_name(other)}, "
            "which nobody had finished"
        )
        self._report("claimed-too-early", task, text, claim.invoke, claim.done)

    def _check_empty_claim(self, invoke: Op, op: Op) -> None:
        """Report ``withheld`` if a claim got no task, though one was ready for longer than a lease plus
        ``settle_s``.
        """
        if any(other.f == "claim" for other, _ in self.open.values()):
            return  # another claim is in progress: it may have just been given the task that was ready
        busy = {identity(other.key) for other, _ in self.open.values()}
        since = self._fault_free.at(invoke.time) - self._lease * 11 // 10 - self._settle
        for name, task in self._open_tasks.items():
            needed = [self._tasks.get(other) for other in task.after]
            if task.endings or name in busy or max(task.changed_at, self._last_unanswered_claim) >= since:
                continue
            if all(one is not None and one.finished is not None and one.changed_at < since for one in needed):
                last = task.last
                text = (
                    f"{who(invoke)} was told at {seconds(op.time)} that no task is ready, and this one was: "
                )
                if last is None:
                    text += "nobody had been given it"
                else:
                    text += f"{who(last.done)} had been given it at {seconds(last.done.time)} and held it no longer"
                text += ". The system has lost the task, or holds it back"
                seen = (last.invoke, last.done) if last is not None else ()
                self._report("withheld", task, text, *seen, invoke, op)

    def _note_overdue(self, invoke: Op, op: Op, end: int, served: int) -> None:
        """Mark the leases that had run out, by the time for which the cluster served, when a claim got no task."""
        since = served - self._lease * 11 // 10 - self._settle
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
            f"{who(asked)} was told at {seconds(told.time)} that no task is ready, and {who(op)} saw at "
            f"{seconds(op.time)} that {who(claim.done)} still held this one, though its lease of "
            f"{seconds(claim.lease)} from {seconds(claim.begin)} on had run out while the cluster served. The system "
            "extends leases, perhaps at each change of leader"
        )
        self._report("withheld", task, text, claim.invoke, claim.done, asked, told, invoke, op)

    # --- what holders do ----------------------------------------------------------------------------------

    def _check_holder_request(self, task: _Task, invoke: Op, op: Op, end: int) -> None:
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
            if not task.endings:
                for other, early in task.suspects:
                    self._report_early_claim(task, other, early)
                task.suspects.clear()
        if op.type != "ok" or self._repeats(task, invoke):
            return
        if invoke.f == "done" and gone is None and task.last is not None and task.last.token > token:
            gone = task.last.done
        if invoke.f == "done" and task.finished is not None:
            _, first, _ = task.finished
            text = (
                f"the result of {who(op)} was accepted at {seconds(op.time)}, and that of {who(first)} had been "
                f"at {seconds(first.time)}"
            )
            self._report("finished-twice", task, text, first, invoke, op)
        elif gone is not None:
            text = (
                f"the {HOLDER_REQUESTS[invoke.f]} of {who(op)} with token {token} was accepted "
                f"at {seconds(op.time)}, though "
                f"it no longer held the task: {_proof(gone)}"
            )
            self._report(
                "stale-token-accepted", task, text, *((claim.done,) if claim else ()), gone, invoke, op
            )
        if invoke.f == "done" and task.finished is None:
            task.finished, task.outcome = (token, op, end), _outcome(invoke)
            task.suspects.clear()
            self._finished += 1
            self._open_tasks.pop(identity(invoke.key), None)
        if invoke.f == "renew" and claim is not None:
            claim.begin, claim.lease = invoke.time, int(number(invoke.value, "lease_ms", 0) * MS)
        elif claim is not None:
            claim.over = claim.over or op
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
                    f"{who(op)} saw it as {state} at {seconds(op.time)}, though the result of {who(done)} was "
                    f"accepted at {seconds(done.time)}"
                )
                self._report("reopened", task, text, done, invoke, op)
            holder, token = self._holders.get(identity(entry.get("holder"))), entry.get("token")
            if state == CLAIMED and holder is not None and not holder.unknown and token not in holder.tokens:
                text = (
                    f"{who(op)} saw at {seconds(op.time)} that {entry['holder']} holds it with token {token}, and "
                    "none of the claims of that worker was given this token"
                )
                self._report("held-by-nobody", task, text, invoke, op)
        for name, task in self._tasks.items() if only is None else ():
            if name not in shown and task.added is not None and task.added < begin:
                text = f"{who(op)} saw a list of all tasks at {seconds(op.time)}, and this one was missing"
                self._report("lost-task", task, text, invoke, op)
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

    # --- results------------------------------------------------------------------------------------------

    def _report(self, kind: str, task: _Task, text: str, *ops: Op) -> None:
        """Report an anomaly of a task, unless the same kind was already reported since the task's latest claim."""
        once = kind, task.last.token if task.last is not None else None
        if once not in task.reported:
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
        }
        why = "" if self._claimed else "no task was claimed"
        left = [_name(task) for task in self._open_tasks.values() if not task.endings]
        if self._claimed and self._final and left and not self._given_up:
            why = f"in the end {plural(len(left), 'task')} had no result ({listing(left, 3)})"
        result = conclude(self.name, self.anomalies, self.found, coverage, why)
        result.why = result.why or "; ".join(self._untested())
        return result

    def _untested(self) -> Iterable[str]:
        """Return caveats for a valid verdict: the properties that this history did not test."""
        if self._unjudged:
            yield f"two-holders is not judged under clock faults, where {plural(self._unjudged, 'lease')} ended early"
        if not self._fenced:
            yield (
                "the check of tokens was not tested: no serving member got a stale result for an unfinished task. "
                "Raise freeze_percent, concurrency or time_limit, and let the client follow redirects to the leader"
            )


def _name(task: _Task) -> str:
    return f"task {task.name if isinstance(task.name, str) else canonical(task.name).decode()}"


def _proof(gone: Op) -> str:
    """Describe the op ``gone`` as evidence that a claim had ended, e.g. "its release was accepted at ..."."""
    at = seconds(gone.time)
    if gone.f == "claim":
        return f"{who(gone)} had been given it at {at}"
    return f"{who(gone)} saw so at {at}" if gone.f == "tasks" else f"its {gone.f} was accepted at {at}"


def _finishes_task(op: Op) -> bool:
    """Return whether an operation ends its task, if it is accepted."""
    return op.f == "done" or (op.f == "fail" and op.value.get("again") is False)


def _outcome(op: Op) -> Any:
    return identity({name: value for name, value in op.value.items() if name != "token"})


def _after(op: Op) -> frozenset[Hashable]:
    after = op.value.get("after") if isinstance(op.value, dict) else op.value
    if not isinstance(after, list | tuple | None):
        raise MalformedHistoryError(f"op {op.index}: expected after as a list of tasks, got {after!r}")
    return frozenset(map(identity, after or ()))


def _entries(op: Op) -> Iterable[dict[str, Any]]:
    if not isinstance(op.value, list | tuple) or not all(isinstance(entry, dict) for entry in op.value):
        raise MalformedHistoryError(f"op {op.index}: expected a list of tasks, each a map, got {op.value!r}")
    return op.value


def _field(op: Op, name: str, value: Any = None) -> Any:
    value = op.value if value is None else value
    if not isinstance(value, dict) or value.get(name) is None:
        raise MalformedHistoryError(f"op {op.index}: expected a map with {name}, got {value!r}")
    return value[name]


def _token(op: Op) -> int:
    token = _field(op, "token")
    if type(token) is not int:
        raise MalformedHistoryError(f"op {op.index}: a token is an integer, not {token!r}")
    return token
