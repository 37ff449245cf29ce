"""The board: the replicated state machine that stores a fleet's notes, claims and tasks.

Every change increments one counter, the revision. A note's revision and a claim's fencing token are both taken from
that counter, so they only increase. A claim is a lease on a name: on the task of that name if there is one,
otherwise a plain lock. Leases expire according to the timestamps in the Raft log, never a member's own clock.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Container, Sequence
from heapq import heapify, heappop, heappush
from typing import Any
from zlib import crc32

import msgspec
from msgspec.structs import replace

from fleet import requests
from fleet.records import Claim, Note, Records, Task
from fleet.requests import READS, STATES, TYPES, parse
from nodes import kernel
from nodes.kv import unwritable
from nodes.machine import Body, Machine
from nodes.tables import Table

FORMAT = 1
"""version of the format of the board's snapshots"""
CHANGES_MAX = 10_000
"""Number of recent changes that are kept to answer ``since`` requests."""

_encode = msgspec.json.Encoder().encode


def refusal(code: int, text: str, **more: Any) -> Body:
    """Build an error reply with additional fields."""
    return {**kernel.error(code, text), **more}


class Board(Machine):
    """A cluster member's copy of the notes, claims and tasks, to which Raft applies committed requests."""

    def __init__(self) -> None:
        self._notes, self._claims, self._tasks = Records(Note), Records(Claim), Records(Task)
        self._changes: Table[int, Body] = Table()
        """The most recent ``CHANGES_MAX`` changes, keyed by revision."""
        self.tables = (self._notes, self._claims, self._tasks, self._changes)
        self._revision = self._late_results = self.digest = 0
        self._handlers: dict[str, Callable[[Any], Body]] = {
            "put": self._put,
            "get": self._get,
            "list": self._list,
            "claim": self._claim,
            "renew": self._renew,
            "release": self._release,
            "add": self._add,
            "done": self._done,
            "fail": self._fail,
            "tasks": self._list_tasks,
            "task": self._get_task,
            "locks": self._list_locks,
            "since": self._since,
        }
        self.loaded(0)

    # --- the interface that Raft calls ----------------------------------------------------------------------

    @property
    def figures(self) -> tuple[int | None, ...]:
        return FORMAT, self._revision, self._late_results, self.digest

    @figures.setter
    def figures(self, figures: tuple[int | None, ...]) -> None:
        if figures[0] != FORMAT:
            raise ValueError(f"the board's data have format {figures[0]}; this release reads {FORMAT}")
        self._revision, self._late_results, self.digest = (figure or 0 for figure in figures[1:])

    def loaded(self, now_ms: int) -> None:
        """Rebuild the in-memory indexes after a snapshot was loaded; snapshots do not contain them."""
        self.now = now_ms
        tasks = self._tasks
        self._counts = Counter(task.state for task in tasks.values())
        self._ready = [(task.added, name) for name, task in tasks.items() if task.state == "ready"]
        """Heap of (revision at creation, name) of ready tasks. It may contain stale entries."""
        self._leases = [(claim.until, name) for name, claim in self._claims.items()]
        """Heap of (expiry time, name) of claims. Renewing or releasing a claim leaves a stale entry."""
        heapify(self._ready)
        heapify(self._leases)
        self._dependents: dict[str, list[str]] = {}
        """Maps a task's name to the names of the tasks that depend on it."""
        for name, task in tasks.items():
            self._index_dependencies(name, task)

    @property
    def due(self) -> int | None:
        leases = self._leases
        while leases:
            until, name = leases[0]
            claim = self._claims.get(name)
            if claim is not None and claim.until == until:
                return until
            heappop(leases)
        return None

    @property
    def counts(self) -> dict[str, int]:
        return {
            **{f"tasks_{state}": self._counts[state] for state in STATES},
            "notes": len(self._notes),
            "claims": len(self._claims),
            "holders": len({claim.holder for claim in self._claims.values()}),
            "late_results": self._late_results,
            "revision": self._revision,
        }

    def pass_time(self, now_ms: int) -> None:
        self.now = now_ms
        while (due := self.due) is not None and due <= now_ms:
            self._end_claim(self._leases[0][1], "expired")

    def refuse(self, body: Body) -> Body | None:
        if why := unwritable(body):
            return kernel.error(kernel.MALFORMED_REQUEST, why)
        kind = body.get("type")
        if not isinstance(kind, str) or kind not in TYPES:
            return kernel.error(kernel.NOT_SUPPORTED, f"unknown request type {kind!r}")
        try:
            parse(body)
        except msgspec.ValidationError as e:
            return kernel.error(kernel.MALFORMED_REQUEST, f"{kind}: {e}")
        return None

    def is_read(self, body: Body) -> bool:
        return body["type"] in READS

    def read(self, body: Body) -> Body:
        kind = body["type"]
        return {"type": f"{kind}_ok"} | self._handlers[kind](parse(body))

    def apply(self, body: Body) -> Body:
        reply = self.read(body)
        self.digest = crc32(_encode((body, reply)), self.digest)
        return reply

    def can_serve(self, body: Body, ahead: Sequence[str | None]) -> bool:
        """Return whether a long-polling request (``claim`` or ``since``) can be answered now.

        That is the case if it would succeed now or can never succeed. ``ahead`` lists the locks and tasks that
        earlier claims, not yet applied, will take; a None entry means the next ready task.
        """
        if body["type"] == "since":
            return bool(body["revision"] < self._revision)
        name, unnamed, tasks = body.get("name"), ahead.count(None), self._tasks
        taken = {other for other in ahead if other and other in tasks and tasks[other].state == "ready"}
        if name is None:
            return self._counts["ready"] > unnamed + len(taken)
        task = tasks.get(name)
        if task is None:
            return name not in self._claims and name not in ahead
        if task.state != "ready":
            return task.state in ("done", "failed")
        return name not in taken and self._has_older_ready(task, unnamed, taken)

    def _has_older_ready(self, task: Task, count: int, taken: Container[str]) -> bool:
        """Return whether ``count`` claims for the next ready task will all get tasks that were added before this."""
        older: set[str] = set()
        for added, name in self._ready:
            if len(older) == count:
                break
            if added < task.added and self._tasks[name].state == "ready" and name not in taken:
                older.add(name)
        return len(older) == count

    # --- notes ----------------------------------------------------------------------------------------------

    def _put(self, request: requests.Put) -> Body:
        key, note = request.key, self._notes.get(request.key)
        revision = 0 if note is None else note.revision
        if request.if_revision not in (None, revision):
            return refusal(
                kernel.PRECONDITION_FAILED,
                f"{key!r} has revision {revision}, not {request.if_revision}",
                revision=revision,
            )
        revision = self._record_change("note", key)
        if request.value is None:
            self._notes.remove(key)
        else:
            self._notes[key] = Note(request.value, revision)
        return {"revision": revision}

    def _get(self, request: requests.Get) -> Body:
        note = self._notes.get(request.key, Note(None, 0))
        return {"value": note.value, "revision": note.revision}

    def _list(self, request: requests.List) -> Body:
        keys = sorted(key for key in self._notes if key.startswith(request.prefix))
        rest = [key for key in keys if key > request.after]
        found = [[key, self._notes[key].revision] for key in rest[: request.limit]]
        return {"keys": found, "total": len(keys)}

    # --- claims ---------------------------------------------------------------------------------------------

    def _claim(self, request: requests.Claim) -> Body:
        name = self._oldest_ready_task() if request.name is None else request.name
        if name is None:
            counts = self._counts
            left, claimed = counts["waiting"] + counts["claimed"], counts["claimed"]
            return refusal(kernel.KEY_DOES_NOT_EXIST, "no task is ready", left=left, claimed=claimed)
        claim, task = self._claims.get(name), self._tasks.get(name)
        if claim is not None:
            text = f"{claim.holder} has {name!r}"
            return refusal(kernel.PRECONDITION_FAILED, text, holder=claim.holder, token=claim.token)
        if task is not None and task.state != "ready":
            return refusal(kernel.PRECONDITION_FAILED, f"task {name!r} is {task.state}", state=task.state)
        if task is None:
            token, extra = self._record_change("claim", name, holder=request.holder), {}
        else:
            token = self._set_state(name, task, "claimed", tries=task.tries + 1, holder=request.holder)
            extra = {"what": task.what}
        claim = self._store_claim(name, Claim(request.holder, token, self.now + request.lease_ms, self.now))
        tries = 1 if task is None else task.tries + 1
        return {"name": name, "token": token, "until": claim.until, "tries": tries, **extra}

    def _renew(self, request: requests.Renew) -> Body:
        claim = self._claims.get(request.name)
        if claim is None or not self._is_holder(claim, request.token):
            return self._stale_token_error(request.name, request.token)
        until = max(claim.until, self.now + request.lease_ms)
        return {"until": self._store_claim(request.name, replace(claim, until=until)).until}

    def _release(self, request: requests.Release) -> Body:
        claim = self._claims.get(request.name)
        if claim is None or not self._is_holder(claim, request.token):
            return self._stale_token_error(request.name, request.token)
        self._end_claim(request.name, "released")
        return {}

    def _list_locks(self, _: requests.Locks) -> Body:
        locks = [
            {
                "name": name,
                "holder": claim.holder,
                "token": claim.token,
                "seconds": (self.now - claim.since) / 1000,
            }
            for name, claim in sorted(self._claims.items(), key=lambda item: item[1].token)
            if name not in self._tasks
        ]
        return {"locks": locks}

    def _is_holder(self, claim: Claim, token: int) -> bool:
        """Return whether this token still holds the claim. The holder's name is not compared."""
        return claim.token == token

    def _store_claim(self, name: str, claim: Claim) -> Claim:
        self._claims[name] = claim
        heappush(self._leases, (claim.until, name))
        return claim

    def _end_claim(self, name: str, why: str) -> None:
        """Remove the claim on a lock or task. A task becomes ready again, and the attempt is not counted."""
        self._claims.remove(name)
        task = self._tasks.get(name)
        if task is None:
            self._record_change("claim", name, holder=None, why=why)
        else:
            self._set_state(name, task, "ready", why=why, tries=task.tries - 1)

    def _stale_token_error(self, name: str, token: int) -> Body:
        """Build the error reply for a request whose token is not that of the current claim on ``name``."""
        claim = self._claims.get(name)
        holder = claim.holder if claim is not None else None
        text = f"token {token} does not hold {name!r} any more; {holder or 'nobody'} has it"
        return refusal(kernel.PRECONDITION_FAILED, text, holder=holder)

    # --- tasks ----------------------------------------------------------------------------------------------

    def _add(self, request: requests.Add) -> Body:
        name, task = request.name, self._tasks.get(request.name)
        if task is not None and task.state == "failed" and request.after in ((), task.after):
            return {"revision": self._set_state(name, task, "ready", what=request.what or task.what, tries=0)}
        if task is not None and (task.what, task.after) == (request.what, request.after):
            return {"revision": task.added}
        if task is not None:
            return kernel.error(kernel.KEY_ALREADY_EXISTS, f"task {name!r} exists, with other fields")
        if name in self._claims:
            return kernel.error(kernel.KEY_ALREADY_EXISTS, f"{name!r} is a lock, which somebody holds")
        unknown = [other for other in request.after if other not in self._tasks]
        if unknown:
            return kernel.error(kernel.KEY_DOES_NOT_EXIST, f"after: {unknown[0]!r} is no task")
        task = Task(request.what, request.after, self._revision + 1, 0, "waiting")
        self._counts["waiting"] += 1
        self._index_dependencies(name, task)
        return {"revision": self._set_state(name, task, "ready" if self._is_ready(task) else "waiting")}

    def _done(self, request: requests.Done) -> Body:
        return self._finish(request, "done")

    def _fail(self, request: requests.Fail) -> Body:
        return self._finish(request, "ready" if request.again else "failed")

    def _finish(self, request: requests.Done | requests.Fail, state: requests.State) -> Body:
        """Store a task's result and put the task into ``state``, if the sender still holds the task."""
        name, claim, task = request.name, self._claims.get(request.name), self._tasks.get(request.name)
        if task is None:
            return kernel.error(kernel.KEY_DOES_NOT_EXIST, f"{name!r} is no task")
        if claim is None or not self._is_holder(claim, request.token):
            taken = self._changes.get(request.token, {})
            holder = taken.get("holder") if taken.get("name") == name else None
            self._late_results += 1
            self._record_change("late", name, token=request.token, holder=holder, state=task.state)
            return self._stale_token_error(name, request.token)
        self._claims.remove(name)
        revision = self._set_state(name, task, state, result=request.result)
        for dependent in self._dependents.get(name, ()) if state == "done" else ():
            waiting = self._tasks[dependent]
            if waiting.state == "waiting" and self._is_ready(waiting):
                self._set_state(dependent, waiting, "ready")
        return {"revision": revision}

    def _is_ready(self, task: Task) -> bool:
        """Return whether all tasks in ``task.after`` are done, so that this one can be claimed."""
        return all(self._tasks[name].state == "done" for name in task.after)

    def _oldest_ready_task(self) -> str | None:
        """Return the ready task that was added first."""
        while self._ready and self._tasks[self._ready[0][1]].state != "ready":
            heappop(self._ready)
        return self._ready[0][1] if self._ready else None

    def _set_state(self, name: str, task: Task, state: requests.State, **more: Any) -> int:
        """Change a task's state and return the new revision.

        The keywords ``what``, ``result`` and ``tries`` update the task; all others go into the change log entry.
        """
        fields = {field: more.pop(field) for field in ("what", "result", "tries") if field in more}
        revision = self._record_change("task", name, state=state, **more)
        self._counts[task.state] -= 1
        self._counts[state] += 1
        self._tasks[name] = replace(task, state=state, revision=revision, **fields)
        if state == "ready":
            heappush(self._ready, (task.added, name))
        return revision

    def _index_dependencies(self, name: str, task: Task) -> None:
        for earlier in dict.fromkeys(task.after):
            self._dependents.setdefault(earlier, []).append(name)

    def _get_task(self, request: requests.Task) -> Body:
        if request.name not in self._tasks:
            return kernel.error(kernel.KEY_DOES_NOT_EXIST, f"{request.name!r} is no task")
        return {"task": self._task_as_dict(request.name)}

    def _list_tasks(self, request: requests.Tasks) -> Body:
        names = [name for name, task in self._tasks.items() if request.state in (None, task.state)]
        if request.after is not None:
            added = self._tasks[request.after].added if request.after in self._tasks else 0
            names = [name for name in names if self._tasks[name].added > added]
        tasks = [self._task_as_dict(name) for name in names[: request.limit]]
        return {
            "tasks": tasks,
            "counts": {state: self._counts[state] for state in STATES},
            "revision": self._revision,
            "now": self.now,
        }

    def _task_as_dict(self, name: str) -> Body:
        task, claim = self._tasks[name], self._claims.get(name)
        held = dict.fromkeys(Claim.__struct_fields__) if claim is None else msgspec.structs.asdict(claim)
        return {"name": name, **msgspec.structs.asdict(task), **held}

    # --- changes --------------------------------------------------------------------------------------------

    def _record_change(self, kind: str, name: str, **more: Any) -> int:
        """Increment the revision, append an entry to the change log, and return the new revision."""
        self._revision = revision = self._revision + 1
        change = {"revision": revision, "kind": kind, "name": name, **more}
        self._changes[revision] = change
        self._changes.remove(revision - CHANGES_MAX)
        return revision

    def _since(self, request: requests.Since) -> Body:
        first, last = request.revision + 1, min(request.revision + request.limit, self._revision)
        oldest = self._revision - len(self._changes) + 1
        if first < oldest:
            text = f"changes before {oldest} are forgotten"
            return refusal(kernel.PRECONDITION_FAILED, text, oldest=oldest)
        changes = [self._changes[number] for number in range(first, last + 1)]
        return {"revision": max(last, request.revision), "changes": changes}
