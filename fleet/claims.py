"""Claims: leases on tasks and locks, and what becomes of a task when its claim ends."""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Sequence

from msgspec.structs import astuple, replace

from fleet import planning, requests
from fleet.graph import Graph, rank
from fleet.keyfile import OPERATOR, holder_name
from fleet.records import AgentClaim, Claim, Leases, Task
from fleet.requests import DeniedError, RejectedError
from fleet.settings import TRIES
from nodes import kernel
from nodes.machine import Body

DOUBLINGS_MAX = 5
"""how often a task's backoff doubles"""


class Claims:
    """The claims of a board. ``now`` is the time in the Raft log, never that of a node's own clock."""

    def __init__(self, graph: Graph) -> None:
        self._graph = graph
        self._changes = graph.changes
        self.on_tasks = self.on_locks = Leases()
        """One table in format 1, where a lock is a claim on a name that no task has."""
        self.now = self.late_results = 0

    def separate_locks(self) -> None:
        """Move the locks into a table of their own, so that a lock and a task can have the same name."""
        self.on_locks = Leases()
        for name, claim in list(self.on_tasks.items()):
            if name not in self._graph.tasks:
                self.on_tasks.end(name)
                self.on_locks.hold(name, replace(claim, reserves_name=True))

    def is_reserved(self, name: str) -> bool:
        """Return whether somebody holds a lock that was taken with ``claim``, as the first release does."""
        if self.on_locks is self.on_tasks:
            return name in self.on_locks and name not in self._graph.tasks
        return name in self.on_locks and self.on_locks[name].reserves_name

    # --- time -------------------------------------------------------------------------------------------------

    @property
    def due(self) -> int | None:
        """When the next lease or backoff ends."""
        due = None
        for index in (self.on_tasks.ends, self.on_locks.ends, self._graph.delayed):
            if index and (due is None or index[0][0] < due):
                due = index[0][0]
        return due

    def pass_time(self, now_ms: int) -> None:
        self.now, graph = now_ms, self._graph
        while (due := self.due) is not None and due <= now_ms:
            for leases in (self.on_tasks, self.on_locks):
                if leases.ends and leases.ends[0][0] == due:
                    self._end(leases, leases.ends[0][1], "expired")
                    break
            else:
                name = graph.delayed[0][1]
                graph.settle(name, replace(graph.tasks[name], not_before=0))

    # --- acquiring --------------------------------------------------------------------------------------------

    def claim(self, request: requests.Claim) -> Body:
        graph, name = self._graph, request.name
        if name is None:
            if not graph.count("ready"):
                claimed = graph.count("claimed")
                left = graph.count("waiting") + claimed
                raise RejectedError(kernel.KEY_DOES_NOT_EXIST, "no task is ready", left=left, claimed=claimed)
            name = graph.ranks["ready"][0][2]
        task = graph.tasks.get(name)
        if task is None:
            separate = self.on_locks is not self.on_tasks
            return self.lock(requests.Lock(name, request.holder, request.lease_ms), reserves_name=separate)
        _check_free(self.on_locks if request.name and self.is_reserved(name) else self.on_tasks, name)
        if task.state != "ready":
            raise RejectedError(
                kernel.PRECONDITION_FAILED, f"task {name!r} is {task.state}", state=task.state
            )
        task = replace(task, tries=task.tries + 1)
        holder = holder_name(self._changes.by, request.holder)
        token = graph.set(name, task, "claimed", holder=holder)
        claim = Claim(holder, token, 0, self.now, task.timeout_ms and self.now + task.timeout_ms)
        until = self._extend(self.on_tasks, name, self._own(claim, confirm=request.confirm), request.lease_ms)
        return {"name": name, "token": token, "until": until, "tries": task.tries, "what": task.what}

    def lock(self, request: requests.Lock, *, reserves_name: bool = False) -> Body:
        name, holder = request.name, holder_name(self._changes.by, request.holder)
        _check_free(self.on_locks, name)
        token = self._changes.record("claim", name, holder=holder)
        claim = self._own(Claim(holder, token, 0, self.now, reserves_name=reserves_name))
        until = self._extend(self.on_locks, name, claim, request.lease_ms)
        return {"name": name, "token": token, "until": until, "tries": 1}

    def _own(self, claim: Claim, *, confirm: bool = False) -> Claim:
        """Return a new claim with the fields of format 3, if it needs them."""
        by = self._changes.by
        return AgentClaim(*astuple(claim), by=by, unconfirmed=confirm) if by or confirm else claim  # type: ignore[misc]

    def can_serve(self, body: Body, ahead: Sequence[str | None]) -> bool:
        """Return whether a waiting ``claim``, ``lock`` or ``turn`` would succeed now, or can never succeed.

        ``ahead`` lists what earlier claims, not yet applied, will take; None stands for the next ready task.
        """
        name, unnamed, tasks = body.get("name"), ahead.count(None), self._graph.tasks
        taken = {other for other in ahead if other and other in tasks and tasks[other].state == "ready"}
        if name is None:
            return self._graph.count("ready") > unnamed + len(taken)
        task = tasks.get(name)
        if task is None or body["type"] == "lock" or body.get("lock"):
            is_held = name in self.on_locks and self._task_of(self.on_locks, body["name"]) is None
            return not is_held and name not in ahead
        if task.state != "ready":
            return task.state in requests.FINISHED
        own = rank(name, task)
        earlier = bisect_left(self._graph.ranks["ready"], own) - sum(rank(n, tasks[n]) < own for n in taken)
        return name not in taken and earlier >= unnamed and not self.is_reserved(name)

    def locks(self, _: requests.Locks) -> Body:
        locks = [
            {"name": name, "holder": c.holder, "token": c.token, "seconds": (self.now - c.since) / 1000}
            for name, c in sorted(self.on_locks.items(), key=lambda item: item[1].token)
            if self._task_of(self.on_locks, name) is None
        ]
        return {"locks": locks}

    # --- requests of a holder ---------------------------------------------------------------------------------

    def renew(self, request: requests.Renew) -> Body:
        leases = self._held(request.name, request.token, self.on_tasks, self.on_locks)
        if isinstance(claim := leases[request.name], AgentClaim):
            claim = replace(claim, unconfirmed=False)
        return {"until": self._extend(leases, request.name, claim, request.lease_ms)}

    def release(self, request: requests.Release) -> Body:
        self._end(
            self._held(request.name, request.token, self.on_tasks, self.on_locks), request.name, "released"
        )
        return {}

    def done(self, request: requests.Done) -> Body:
        return {"revision": self._graph.set(request.name, self._take_result(request), "done")}

    def fail(self, request: requests.Fail) -> Body:
        task = self._take_result(request)
        again = request.again and not 0 < task.max_tries <= task.tries
        return {"revision": self._end_try(request.name, task, again=again)}

    def postpone(self, request: requests.Postpone) -> Body:
        self._graph.get(request.name)
        self._held(request.name, request.token, self.on_tasks)
        reply = planning.postpone(self._graph, request)
        self.on_tasks.end(request.name)
        return reply

    def _take_result(self, request: requests.Done | requests.Fail) -> Task:
        """End the sender's claim, and return its task with the result. A late result is recorded and rejected."""
        name, task = request.name, self._graph.get(request.name)
        try:
            self._held(name, request.token, self.on_tasks).end(name)
        except DeniedError:
            raise
        except RejectedError:
            taken = self._changes.get(request.token, {})
            holder = taken.get("holder") if taken.get("name") == name else None
            self.late_results += 1
            self._changes.record("late", name, token=request.token, holder=holder, state=task.state)
            raise
        return replace(task, result=request.result)

    def _held(self, name: str, token: int, *tables: Leases) -> Leases:
        """Return the table in which ``token`` holds ``name``. Raises RejectedError if the token is stale.

        Tokens are no secret. So with identities, one that was not given to the sender raises DeniedError.
        """
        holder, agent = None, self._changes.by
        for leases in tables:
            if (claim := leases.get(name)) is not None:
                if self._is_holder(claim, token):
                    if agent and agent != (getattr(claim, "by", "") or OPERATOR):
                        raise DeniedError(f"{claim.holder} holds {name!r}, not {agent}")
                    return leases
                holder = holder or claim.holder
        is_forgotten = token <= self._changes.revision and token not in self._changes
        if agent not in ("", OPERATOR, self._changes.get(token, {}).get("by")) and not is_forgotten:
            raise DeniedError(f"token {token} was not given to {agent}")
        task = self._graph.tasks.get(name)
        now = "it was cancelled" if task and task.state == "cancelled" else f"{holder or 'nobody'} has it"
        text = f"token {token} does not hold {name!r} any more; {now}"
        raise RejectedError(kernel.PRECONDITION_FAILED, text, holder=holder)

    def _is_holder(self, claim: Claim, token: int) -> bool:
        """Return whether this token still holds the claim. The holder's name is not compared."""
        return claim.token == token

    def _extend(self, leases: Leases, name: str, claim: Claim, lease_ms: int) -> int:
        """Make a lease last for at least ``lease_ms`` more, but not beyond its deadline. Return when it ends."""
        until = max(claim.until, self.now + lease_ms)
        until = min(until, claim.deadline or until)
        leases.hold(name, replace(claim, until=until))
        return until

    # --- the end of a claim -----------------------------------------------------------------------------------

    def cancel(self, request: requests.Cancel) -> Body:
        cancelled, left = planning.cancel(self._graph, request)
        self.on_tasks.end(request.name)
        tasks = self._graph.tasks
        waiting = (
            name for name in self._graph.needed_by.get(request.name, ()) if tasks[name].state == "waiting"
        )
        blocked = [] if left else self._graph.by_age(waiting)
        more = {"left": left} if left else {}
        return {"revision": self._changes.revision, "cancelled": cancelled, "blocked": blocked, **more}

    def end_all(self, agent: str) -> None:
        """End the leases of an agent whose key was revoked."""
        for leases in (self.on_tasks, self.on_locks):
            for name in sorted(name for name, claim in leases.items() if getattr(claim, "by", "") == agent):
                self._end(leases, name, "revoked")

    def _task_of(self, leases: Leases, name: str) -> Task | None:
        return self._graph.tasks.get(name) if leases is self.on_tasks else None

    def _end(self, leases: Leases, name: str, why: str) -> None:
        """End a claim that was released or has expired. That is no try of its task, unless the task timed out."""
        claim, task = leases[name], self._task_of(leases, name)
        leases.end(name)
        if task is None:
            self._changes.record("claim", name, holder=None, why=why)
        elif why == "expired" and getattr(claim, "unconfirmed", False):
            self._graph.set(name, replace(task, tries=task.tries - 1), "ready", why=why, unconfirmed=True)
        elif why == "expired" and claim.until == claim.deadline:
            task = replace(task, result=f"{planning.TIMED_OUT}{(claim.deadline - claim.since) / 1000:g} s")
            self._end_try(name, task, again=task.tries < (task.max_tries or TRIES), why="timeout")
        elif why == "expired" and task.max_deaths:
            task = replace(task, tries=task.tries - 1, deaths=task.deaths + 1)
            if task.deaths < task.max_deaths:
                self._graph.set(name, task, "ready", why=why)
            else:
                result = (
                    f"workers that died while holding this task: {task.deaths}; the last was {claim.holder}"
                )
                self._graph.set(name, replace(task, result=result), "failed", why=why)
        else:
            self._graph.set(name, replace(task, tries=task.tries - 1), "ready", why=why)

    def _end_try(self, name: str, task: Task, *, again: bool, **noted: str) -> int:
        """Mark a task as failed, or have it tried again after its backoff."""
        if not again:
            return self._graph.set(name, task, "failed", **noted)
        if task.backoff_ms:
            doublings = min(max(task.tries - 1, 0), DOUBLINGS_MAX)  # for tries < 1, see Board.objection
            task = replace(task, not_before=self.now + (task.backoff_ms << doublings))
        return self._graph.settle(name, task, **noted)


def _check_free(leases: Leases, name: str) -> None:
    if (claim := leases.get(name)) is not None:
        text = f"{claim.holder} has {name!r}"
        raise RejectedError(kernel.PRECONDITION_FAILED, text, holder=claim.holder, token=claim.token)
