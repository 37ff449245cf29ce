"""Blocking and asyncio clients for a fleet's notes, locks and tasks. They need only the standard library,
unless the fleet's strategy is ``bft``.

    from fleet.client import Fleet

    fleet = Fleet()
    task = fleet.claim(holder="me", wait_s=30)
    if task is not None:
        fleet.done(task, result="ok")

Requests are retried automatically and executed at most once. ``Refused`` means that a request was not executed,
``Unknown`` that it may have been. ``Fleet`` is thread-safe, and ``AsyncFleet`` supports concurrent calls.
"""

from __future__ import annotations

import os
import time
from collections.abc import Awaitable, Callable, Coroutine, Iterable, Mapping
from functools import wraps
from math import ceil, inf
from typing import Any, Concatenate, NamedTuple, ParamSpec, Self, TypeVar, Unpack

from fleet.errors import (
    MALFORMED,
    NO_SUCH_TASK,
    NOT_SUPPORTED,
    NOTHING_READY,
    PRECONDITION_FAILED,
    TASK_EXISTS,
    UNREACHABLE,
    Refused,
    Unknown,
)
from fleet.folder import locate
from fleet.session import Sessions
from fleet.session_rules import Body
from fleet.settings import (
    STUCK,
    Settings,
    as_list,
    as_states,
    new_task,
    on_the_wire,
    with_seconds,
    without_purged,
)
from fleet.stuck import STOPPED, Blocker, blockers, cancelled_together, cancelled_with, downstream, needed_by
from fleet.wire import Blocking, NonBlocking, Transport

__all__ = ["AsyncFleet", "Changes", "Claim", "Fleet", "Note", "Page", "Refused", "Tasks", "Unknown"]

LEASE_S = 30.0
PATIENCE_S = 10.0
WAIT_MAX_S = 20.0
"""Longest time that one request blocks on the server. Longer waits are split, to detect dead connections."""
STALE_S = 1.0
"""A grant that took longer than this to arrive, and longer than a third of its lease, may have ended meanwhile."""
PAGE_SIZE = 1000
PREVIEW_MAX = 10_000
"""The most tasks that the dry run of a purge names."""
LOCK_VARIABLE = "FLEET_LOCK_TOKEN"
"""Set for a command that runs under ``fleet lock``."""
UNPROTECTED = (
    "a lock does not protect a hybrid fleet's ordinary notes: its next holder may read an older value. Set "
    "`consistent` in every read and write of this note, or set it to false if nobody else writes the note"
)
UPGRADE_S = 2.0
"""How long a request waits for members that have just started to agree on their version."""
UPGRADE = "upgrade that node, then run `splitbrain fleet up --restart` on its machine"
TOO_OLD = "a node runs a release before 0.9.0; upgrade the fleet to 0.9.0 first"
FINISHED = ("done", *STOPPED)
LIVE = ("alive", "suspect")
"""The states of the machines that gossip has not declared dead: this side of a partition."""

P = ParamSpec("P")
T = TypeVar("T")


class Note(NamedTuple):
    """A value in the shared key-value store. For a missing key, ``value`` is None and ``revision`` is 0."""

    key: str
    value: Any
    revision: int


class Claim(NamedTuple):
    """A lease on a task or lock. ``token`` is a fencing token, which increases with every acquisition."""

    name: str
    token: int
    until: int
    tries: int = 0
    what: str | None = None
    """the task's description; None for a lock"""


class Tasks(NamedTuple):
    tasks: list[dict[str, Any]]
    counts: dict[str, int]
    """the number of tasks in each state"""


class Page(NamedTuple):
    items: list[Any]
    total: int
    """the number of matches on all pages"""


class Changes(NamedTuple):
    revision: int
    """Revision of the last entry in ``changes``. Pass it to ``since`` to get the changes that follow."""
    changes: list[dict[str, Any]]


class AsyncFleet:
    """An asyncio client for a fleet's shared notes, locks and tasks.

    ``address`` is the fleet's directory or ``HOST:PORT,HOST:PORT``. It defaults to ``$SPLITBRAIN_FLEET``, then to
    the nearest ``.fleet`` directory; Refused is raised if there is none. Each request is retried for up to
    ``patience_s`` seconds.

    On a board with identities, ``identity`` is the path of a key file, which also has the addresses. It defaults to
    ``$SPLITBRAIN_IDENTITY``, then to this user's operator key. ``key_file`` alone means the fleet's shared key.
    """

    _transport: Callable[[], Transport] = NonBlocking

    def __init__(
        self,
        address: str | None = None,
        key_file: str | None = None,
        *,
        patience_s: float = PATIENCE_S,
        identity: str | None = None,
    ) -> None:
        self.cluster = locate(address, key_file, identity)
        self._sessions = Sessions(self.cluster, self._transport, patience_s)
        self._is_upgraded = False
        self._withdrawals = 0
        self._locks: dict[str, float] = {}
        """name of a lock that this client has acquired -> when its lease ends, by ``time.monotonic``"""

    async def put(
        self, key: str, value: Any, *, if_revision: int | None = None, consistent: bool | None = None
    ) -> int:
        """Store ``value`` under ``key`` and return the new revision. A value of None deletes the key.

        If ``if_revision`` is given, the write succeeds only if the key is at that revision (0 for a missing key).
        On a hybrid fleet that needs a ``consistent`` note: one that lives in Raft, apart from the gossiped notes.
        On a Raft fleet, all notes are consistent.

        A lock does not protect a gossiped note, so the holder of one must say whether the note is ``consistent``.
        """
        if consistent is None and self._holds_lock:
            await self.check_lock_protects_notes()
        reply = await self._send_note("put", bool(consistent), key=key, value=value, if_revision=if_revision)
        return int(reply["revision"])

    async def check_lock_protects_notes(self) -> None:
        """Raise Refused on a hybrid fleet, where a lock protects only ``consistent`` notes."""
        if not self.cluster.validators and await self.topology():
            raise Refused(NOT_SUPPORTED, UNPROTECTED)

    async def get(self, key: str, *, consistent: bool = False) -> Note:
        """Read a note. ``consistent`` is as in ``put``."""
        note = await self.note(key, consistent=consistent)
        return Note(key, note["value"], note["revision"])

    async def note(self, key: str, *, consistent: bool = False) -> dict[str, Any]:
        """Return a note's ``key``, ``value`` and ``revision`` and, with identities, whom it was written ``by``."""
        reply = await self._send_note("get", consistent, key=key)
        return {"key": key} | {field: reply[field] for field in ("value", "revision", "by") if field in reply}

    async def keys(self, prefix: str = "", *, consistent: bool = False) -> dict[str, int]:
        """Return the keys that begin with ``prefix``, with the revisions of their notes."""
        found: dict[str, int] = {}
        after = None
        while True:
            page = (await self._send_note("list", consistent, prefix=prefix, after=after, limit=PAGE_SIZE))[
                "keys"
            ]
            found.update(page)
            if len(page) < PAGE_SIZE:
                return found
            after = page[-1][0]

    async def find_keys(
        self, prefix: str = "", *, after: str = "", limit: int = 100, consistent: bool = False
    ) -> Page:
        """Return a page of the keys that begin with ``prefix``. ``after`` is the last key of the previous page."""
        reply = await self._send_note("list", consistent, prefix=prefix, after=after, limit=max(limit, 1))
        return Page([key for key, _ in reply["keys"][:limit]], reply["total"])

    async def claim(
        self,
        name: str | None = None,
        *,
        holder: str,
        wait_s: float = 0.0,
        lease_s: float = LEASE_S,
        confirm: bool = False,
    ) -> Claim | None:
        """Claim the next ready task, or return None if there is none. With a ``name``, claim that task or, if no
        task has the name, acquire it as a lock.

        Raises Refused if somebody holds that lock or task; the exception's ``body`` names the holder.
        ``confirm`` promises a ``renew`` before the work starts. Until then, an expiry counts as no death or try.
        """
        try:
            return await self._acquire("claim", name, holder, wait_s, lease_s, confirm=confirm or None)
        except Refused as e:
            if name is None and e.code == NOTHING_READY:
                return None
            raise

    async def lock(self, name: str, *, holder: str, wait_s: float = 0.0, lease_s: float = LEASE_S) -> Claim:
        """Acquire a lock, which is unrelated to any task. Raises Refused if it is still held after ``wait_s``."""
        await self._require_upgrade("lock")
        return await self._acquire("lock", name, holder, wait_s, lease_s)

    async def _acquire(
        self, kind: str, name: str | None, holder: str, wait_s: float, lease_s: float, **more: Any
    ) -> Claim:
        """Wait for this client's turn, then acquire. A client that dies while it waits so gets nothing."""
        end, withdrawals = time.monotonic() + wait_s, self._withdrawals
        queues = name is not None  # so that a lock goes to those who have waited longest
        while withdrawals == self._withdrawals:
            poll_s = min(max(end - time.monotonic(), 0.0), WAIT_MAX_S) if queues else 0.0
            turn = {"name": name, "holder": holder, "lock": kind == "lock", "wait_ms": ceil(poll_s * 1000)}
            if poll_s and await self._send_optional("turn", poll_s, **turn):  # else the request itself waits
                queues = False
                continue
            try:
                return await self._take(kind, name, poll_s, lease_s, holder=holder, **more)
            except Refused as e:
                may_change = (
                    e.code in (NOTHING_READY, PRECONDITION_FAILED) and e.body.get("state") not in FINISHED
                )
                if not may_change or time.monotonic() >= end:
                    raise
            queues = True
        raise Unknown("the request was withdrawn")

    async def _take(self, kind: str, name: str | None, wait_s: float, lease_s: float, **more: Any) -> Claim:
        """Send a ``claim`` or ``lock``. The response to a retry repeats the grant, so confirm one that is late."""
        sent, times = time.monotonic(), {"lease_ms": int(lease_s * 1000), "wait_ms": ceil(wait_s * 1000)}
        reply = await self._send(kind, wait_s, name=name, **more, **times)
        claim = Claim(reply["name"], reply["token"], reply["until"], reply.get("tries", 0), reply.get("what"))
        self._note_lease(claim, lease_s)
        if time.monotonic() - sent <= max(STALE_S, lease_s / 3):
            return claim
        try:
            return await self.renew(claim, lease_s=lease_s)
        except Refused as e:
            if e.code == PRECONDITION_FAILED and name is None:
                raise Refused(NOTHING_READY, e.text) from e
            if e.code == UNREACHABLE:
                raise Unknown(f"{claim.name!r} was granted, but its lease may have ended: {e}") from e
            raise

    async def renew(self, claim: Claim, *, lease_s: float = LEASE_S) -> Claim:
        """Extend a claim's lease to ``lease_s`` seconds from now. Raises Refused if it is no longer held."""
        lease_ms = int(lease_s * 1000)
        reply = await self._send("renew", name=claim.name, token=claim.token, lease_ms=lease_ms)
        self._note_lease(claim, lease_s)
        return claim._replace(until=reply["until"])

    async def release(self, claim: Claim) -> None:
        """Release a lock or an unfinished task. Raises Refused if it is no longer held."""
        self._note_lease(claim, 0)
        await self._send("release", name=claim.name, token=claim.token)

    async def add(
        self, name: str, what: str = "", *, after: str | Iterable[str] = (), **settings: Unpack[Settings]
    ) -> int:
        """Add a task, which becomes ready once all tasks in ``after`` are done, and return its revision.

        Adding a failed task again retries it; a non-empty ``what`` then replaces its description.
        """
        if on_the_wire(settings):
            reply = await self.add_all([{"name": name, "what": what, "after": after, **settings}])
        else:
            task = {"name": name, "what": what, "after": as_list(after)}
            reply = await self._add([task], lambda tasks: self._send("add", **tasks[0]))
        return int(reply["revision"])

    async def add_all(self, tasks: Iterable[Mapping[str, Any]]) -> dict[str, int]:
        """Add all of these tasks or none. Each has the arguments of ``add``, and may depend on any of the others.

        Return the ``revision``, and how many tasks were ``added`` and ``retried``.
        """
        reply = await self._add([*map(new_task, tasks)], lambda tasks: self._send_new("create", tasks=tasks))
        return {field: reply[field] for field in ("revision", "added", "retried")}

    async def _add(self, tasks: list[Body], send: Callable[[list[Body]], Awaitable[Body]]) -> Body:
        """Send tasks. If some exist in another form, perhaps only because of a purge, allow for that."""
        try:
            return await send(tasks)
        except Refused as e:
            if e.code != TASK_EXISTS or not any(task["after"] for task in tasks):
                raise
        board = {task["name"]: task for task in (await self.tasks()).tasks}
        return await send([without_purged(task, board) for task in tasks])

    async def edit(
        self,
        name: str,
        what: str | None = None,
        *,
        after: str | Iterable[str] = (),
        not_after: str | Iterable[str] = (),
        retry: bool = False,
        **settings: Unpack[Settings],
    ) -> str:
        """Change a task that is not done, and return its state.

        ``after`` adds dependencies and ``not_after`` removes some. ``retry`` revives a failed or cancelled task.
        """
        fields = {"after": as_list(after), "not_after": as_list(not_after), **on_the_wire(settings)}
        return str((await self._send_new("edit", name=name, what=what, retry=retry, **fields))["state"])

    async def retry(
        self, /, name: str, what: str | None = None, *, dependents: bool = False, **changes: Any
    ) -> dict[str, str]:
        """Revive a failed or cancelled task and, with ``dependents``, those that were cancelled together with it.

        ``changes`` are as in ``edit``, and apply to this task alone. Return the new state of each, by name.
        """
        together = cancelled_together(await self.task(name)) if dependents else set()
        others = [
            task
            for task in (await self.dependents(name) if dependents else [])
            if task["state"] == "cancelled" and str(task["result"]) in together
        ]
        await self.check_owner(others)
        states = {name: await self.edit(name, what, retry=True, **changes)}
        for task in others:
            states[task["name"]] = await self.edit(task["name"], retry=True)
        return states

    async def cancel(
        self, name: str, reason: str = "", *, dependents: bool = False, dry_run: bool = False
    ) -> dict[str, list[str]]:
        """Cancel a task and, with ``dependents``, all that depend on it. Its holder's result will be rejected.

        Return the tasks that this ``cancelled``, and those that are ``blocked`` because they wait for this one,
        directly or through others. A ``dry_run`` changes nothing.
        """
        if dry_run:
            if (task := await self.task(name))["state"] == "done":
                raise Refused(PRECONDITION_FAILED, f"task {name!r} is done: it can no longer be cancelled")
            chosen = [task, *(await self.dependents(name) if dependents else ())]
            cancelled = [each["name"] for each in chosen if each["state"] != "cancelled"]
            may_block = not dependents
        else:
            cancelled, may_block = await self._cancel(name, reason, dependents=dependents)
        waiting = (await self.brief_tasks("waiting"))["tasks"] if may_block else []
        return {"cancelled": cancelled, "blocked": downstream(needed_by(waiting), [name])}

    async def _cancel(self, name: str, reason: str, *, dependents: bool) -> tuple[list[str], bool]:
        """Cancel a task. Return all that this cancelled, and whether others still wait for it."""
        cancelled: list[str] = []
        while True:
            try:
                reply = await self._send_new(
                    "cancel", name=name, reason=reason, dependents=dependents, limit=PAGE_SIZE
                )
            except Refused as e:
                if not e.body.get("one_by_one"):
                    raise
                return cancelled + await self._cancel_singly(name, reason), False
            cancelled += reply["cancelled"]
            if not reply.get("left"):
                return cancelled, bool(reply["blocked"])

    async def _cancel_singly(self, name: str, reason: str) -> list[str]:
        """Cancel a task and its dependents, but none that is done or behind a done one (``Board.objection``)."""
        others = [task for task in await self.dependents(name) if task["state"] != "cancelled"]
        await self.check_owner(others)
        cancelled = []
        for each, why in ((name, reason), *((task["name"], cancelled_with(name)) for task in others)):
            cancelled += (await self._send_new("cancel", name=each, reason=why))["cancelled"]
        return cancelled

    async def check_owner(self, tasks: Iterable[Mapping[str, Any]]) -> None:
        """Raise Refused unless this client may change all of these tasks, which are as ``task`` returns them.

        Call it before a series of changes, so that a denial does not leave the series half done.
        """
        for task in tasks if self.cluster.agent else ():
            if task.get("added_by") != self.cluster.agent:
                await self._send_new("edit", name=task["name"])  # the board denies and counts it

    async def postpone(
        self, claim: Claim, *, after: str | Iterable[str] = (), tasks: Iterable[Mapping[str, Any]] = ()
    ) -> str:
        """In one step, give a task back and make it wait for ``after`` and ``tasks``. Return its state.

        ``tasks`` are as in ``add_all``; those that exist stay as they are, and a new one needs ``what``. The try
        does not count.
        """
        specs = [new_task(task) for task in tasks]
        for name in (spec["name"] for spec in specs if not spec["what"]):
            try:
                await self.task(name)
            except Refused as e:
                if e.code != NO_SUCH_TASK:
                    raise
                raise Refused(e.code, f"{e.text}, and a new prerequisite needs a description") from e
        fields = {"after": as_list(after), "tasks": specs}
        return str((await self._send_new("postpone", name=claim.name, token=claim.token, **fields))["state"])

    async def purge(
        self, names: str | Iterable[str] | None = None, *, failed: bool = False, dry_run: bool = False
    ) -> dict[str, Any]:
        """Remove the finished tasks ``names`` or else all that are done or cancelled, or with ``failed`` failed.

        Return how many were ``purged``, their ``names``, and how many were ``kept`` because a task that is not done
        needs them. A ``dry_run`` changes nothing.
        """
        states, left, kept = ["done", "cancelled", *["failed"] * failed], as_list(names), 0
        limit = PREVIEW_MAX if dry_run else PAGE_SIZE
        purged: dict[str, None] = {}
        while left or names is None:
            reply = await self._send_new("purge", names=left, states=states, limit=limit, dry_run=dry_run)
            purged.update(dict.fromkeys(reply["purged"]))
            left, kept = [name for name in left if name not in purged], reply["kept"]
            if dry_run or len(reply["purged"]) < limit or not kept:
                break
        return {"purged": len(purged), "kept": kept, "names": list(purged)}

    async def find(
        self, states: str | Iterable[str] = (), prefix: str = "", *, after: str = "", limit: int = 100
    ) -> Page:
        """Return a page of task summaries, sorted by name. ``after`` is the last name of the previous page."""
        if STUCK in (states := as_states(states, STUCK)):
            return await self._find_stuck(states, prefix, after, limit)
        fields = {"states": states, "prefix": prefix, "after": after, "limit": max(limit, 1)}
        reply = await self._send_new("find", **fields)
        return Page(reply["tasks"][:limit], reply["total"])

    async def _find_stuck(self, states: list[str], prefix: str, after: str, limit: int) -> Page:
        stuck = {name for blocker in await self.stuck() for name in (blocker.name, *blocker.blocks)}
        read, found, last = {*states, "waiting", *STOPPED} - {STUCK}, [], ""
        while page := (await self.find(sorted(read), prefix, after=last, limit=PAGE_SIZE)).items:
            found += [task for task in page if task["name"] in stuck or task["state"] in states]
            last = page[-1]["name"]
        return Page([task for task in found if task["name"] > after][:limit], len(found))

    async def stuck(self) -> list[Blocker]:
        """Return the failed and cancelled tasks that keep others waiting, the worst first."""
        counts = (await self.brief_tasks(limit=1))["counts"]
        if not counts["waiting"] or not any(counts.get(state) for state in STOPPED):
            return []
        states = [state for state in ("waiting", *STOPPED) if counts.get(state)]
        return blockers([task for state in states for task in (await self.brief_tasks(state))["tasks"]])

    async def dependents(self, *names: str) -> list[dict[str, Any]]:
        """Return the waiting, failed and cancelled tasks that depend on these, directly or through one another."""
        await self._require_upgrade("dependents")
        tasks = {task["name"]: task for task in await self._in_states(("waiting", *STOPPED))}
        return [tasks[name] for name in downstream(needed_by(tasks.values()), names)]

    async def _in_states(self, states: Iterable[str]) -> list[dict[str, Any]]:
        return [task for state in states for task in (await self.tasks(state)).tasks]

    async def status(self) -> dict[str, Any]:
        """Return the counts of ``tasks``, the tasks that ``agents`` hold, ``locks``, ``stuck`` and ``members``.

        A hybrid fleet also lists idle agents, and adds the agents on each live machine in ``machines``. While this
        machine is cut off, ``cut_off`` has the reason, and tasks and locks are left empty.
        """
        agents: dict[str, list[str]] = {}
        hybrid: dict[str, Any] = {}
        if topology := await self.topology():
            live = {
                name: [*each["agents"]]
                for name, each in topology["machines"].items()
                if each["state"] in LIVE
            }
            agents = {agent: [] for names in live.values() for agent in names}
            hybrid = {"machine": topology["node"], "machines": live, "cut_off": topology["why"]}
            if topology["cut_off"]:
                empty = {"tasks": {}, "agents": agents, "locks": {}, "stuck": []}
                return {**empty, "members": await self.members(), **hybrid}
        claimed = await self.brief_tasks("claimed")
        for task in claimed["tasks"]:
            agents.setdefault(task["holder"], []).append(task["name"])
        return {
            "tasks": claimed["counts"],
            "agents": agents,
            "locks": {lock["name"]: lock["holder"] for lock in await self.locks()},
            "stuck": [{**each._asdict(), "blocks": len(each.blocks)} for each in await self.stuck()],
            "members": await self.members(),
            **hybrid,
        }

    async def topology(self) -> dict[str, Any] | None:
        """Return a hybrid fleet as this machine sees it, even while cut off; None for the other strategies.

        It has this ``node``, the ``leader``, the ``voters``, ``cut_off`` and ``why``, the ``last_replacement``, the
        ``settings``, and all ``machines`` by name, each with its ``state``, ``address`` and ``agents``.
        """
        return await self._send_optional("status")

    async def present(self, agent: str, *, ttl_s: float = LEASE_S) -> bool:
        """List an agent as running on this machine for ``ttl_s`` seconds; 0 removes it.

        Return False if the fleet is not hybrid, and so does not track idle agents.
        """
        return await self._send_optional("present", agent=agent, ttl_ms=int(ttl_s * 1000)) is not None

    async def done(self, claim: Claim, result: Any = None) -> int:
        """Mark a claimed task as done. Raises Refused, without storing ``result``, if the claim is no longer held."""
        reply = await self._send("done", name=claim.name, token=claim.token, result=result)
        return int(reply["revision"])

    async def fail(self, claim: Claim, result: Any = None, *, again: bool = True) -> int:
        """Report that a task failed. It is retried if ``again`` is true, otherwise marked as failed."""
        reply = await self._send("fail", name=claim.name, token=claim.token, result=result, again=again)
        return int(reply["revision"])

    async def tasks(self, state: str | None = None) -> Tasks:
        """List the tasks, or those in one state: waiting, ready, claimed, done, failed or cancelled."""
        reply = await self._read_tasks(state, inf, brief=False)
        return Tasks([with_seconds(task) for task in reply["tasks"]], reply["counts"])

    async def brief_tasks(self, state: str | None = None, *, limit: int | None = None) -> dict[str, Any]:
        """Return the first ``tasks`` in the order of claiming, with the board's ``counts``, ``revision`` and ``now``.

        Descriptions and results may be shortened, and settings and finished dependencies left out.
        """
        return await self._read_tasks(state, limit or inf, brief=True)

    async def _read_tasks(self, state: str | None, limit: float, *, brief: bool) -> Body:
        """Read pages up to ``limit`` tasks. Return the last reply, with the tasks of all."""
        found: dict[str, dict[str, Any]] = {}
        after = place = None
        as_states(state)
        while True:
            size = min(PAGE_SIZE, limit - len(found))
            fields = {"state": state, "after": after, "place": place, "limit": size}
            reply = await self._read_page("tasks", {"paged": True, "brief": brief}, **fields)
            found.update((task["name"], task) for task in reply["tasks"])
            if len(found) >= limit or not reply["more"]:
                return reply | {"tasks": list(found.values())}
            last = reply["tasks"][-1]
            after = last["name"]
            place = [last.get("priority", 0), last["added"]]

    async def task(self, name: str) -> dict[str, Any]:
        """Return one task, as in ``tasks``. Raises Refused if there is none.

        It also has ``waits_for``, the number of its ``dependents``, and up to 100 of them in ``needed_by``.
        """
        return with_seconds((await self._send("task", name=name))["task"])

    async def dependency_results(self, name: str) -> dict[str, Any]:
        """Return the result of each task that the task ``name`` directly depends on, by name."""
        rows: list[list[Any]] = []
        while True:
            page = await self._read_page("task", {"results_after": rows[-1][0] if rows else ""}, name=name)
            rows += page["results"]
            if not page.get("more"):
                return {other: result for other, _, result in sorted(rows, key=lambda row: row[1])}

    async def locks(self) -> list[dict[str, Any]]:
        """List the held locks, oldest first, each with ``name``, ``holder``, ``token`` and its age in ``seconds``."""
        found: list[dict[str, Any]] = []
        while True:
            page = await self._read_page("locks", {"after_token": found[-1]["token"] if found else 0})
            found += page["locks"]
            if not page.get("more"):
                return found

    async def since(self, revision: int, *, wait_s: float = 0.0, limit: int | None = None) -> Changes:
        """Return the changes made after ``revision``, in order. If there are none, wait up to ``wait_s`` for one."""
        poll_s = min(wait_s, WAIT_MAX_S)
        reply = await self._send("since", poll_s, revision=revision, wait_ms=int(poll_s * 1000), limit=limit)
        return Changes(reply["revision"], reply["changes"])

    async def members(self) -> dict[str, str]:
        """Return the state of each cluster member, such as "voter" or "learner", by name."""
        reply = await self._send("members")
        return {name: member["state"] for name, member in reply["members"].items()}

    async def enable_identities(self) -> None:
        """Switch identities on, with this client's as the operator's. ``fleet agents enable`` also makes the key."""
        await self._require_upgrade("identities", 3)
        await self._send("enable")

    async def request(self, kind: str, /, **fields: Any) -> Body:
        """Send a raw request of type ``kind``, such as a membership change, and return the reply."""
        return await self._send(kind, **fields)

    def withdraw(self) -> None:
        """Make the calls that wait raise Unknown. One that has just succeeded still returns its result."""
        self._withdrawals += 1
        self._sessions.withdraw()

    def close(self) -> None:
        """Close all connections and cancel pending requests."""
        self._withdrawals += 1
        self._sessions.close()

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        self.close()

    @property
    def _holds_lock(self) -> bool:
        return LOCK_VARIABLE in os.environ or max(list(self._locks.values()), default=0) > time.monotonic()

    def _note_lease(self, claim: Claim, lease_s: float) -> None:
        if claim.what is None and lease_s:
            self._locks[claim.name] = time.monotonic() + lease_s
        elif claim.what is None:
            self._locks.pop(claim.name, None)

    async def _outdated(self, version: int | None = None) -> str:
        """Return who may not know a version of the protocol, by default the second; "" if all members do."""
        if self._is_upgraded and not version:
            return ""
        names = (await self._send("outdated", version=version))["members"]
        self._is_upgraded = not names
        return ", ".join(names)

    async def _require_upgrade(self, what: str, version: int | None = None) -> None:
        end = time.monotonic() + UPGRADE_S
        while who := await self._outdated(version):
            if time.monotonic() > end:
                raise Refused(NOT_SUPPORTED, f"{what}: {who} runs an earlier release or is down; {UPGRADE}")
            await self._sessions.sleep(UPGRADE_S / 20)

    async def _send_optional(self, kind: str, wait_s: float = 0.0, /, **fields: Any) -> Body | None:
        """Send a request that not every strategy knows. Return None if the fleet does not."""
        try:
            return await self._send(kind, wait_s, **fields)
        except Refused as e:
            if e.code != NOT_SUPPORTED:
                raise
            return None

    async def _read_page(self, kind: str, paging: Body, /, **fields: Any) -> Body:
        """Send a read with the fields ``paging``, which validators take only within another request."""
        if self.cluster.validators:  # see ``BoardLedger._enclosed_read``
            reply = await self._send("outdated", read={"type": kind, **paging, **fields})
            if reply["type"] != "outdated_ok":
                return reply
            await self._send(kind, **fields)  # raises the reason, if the read is forbidden or invalid
            raise Refused(NOT_SUPPORTED, TOO_OLD)
        try:
            return await self._send(kind, **paging, **fields)
        except Refused as e:
            if e.code == MALFORMED and "unknown field" in e.text:
                raise Refused(NOT_SUPPORTED, TOO_OLD) from e
            raise

    async def _send_note(self, kind: str, consistent: bool, /, **fields: Any) -> Body:
        return await self._send(kind, consistent=consistent or None, **fields)

    async def _send_new(self, kind: str, /, **fields: Any) -> Body:
        """Send a request of the protocol's second version."""
        await self._require_upgrade(kind)
        return await self._send(kind, **fields)

    async def _send(self, kind: str, wait_s: float = 0.0, /, **fields: Any) -> Body:
        """Send a request. Fields that are None are left out, except ``value`` and ``result``."""
        given = {
            name: field for name, field in fields.items() if field is not None or name in ("value", "result")
        }
        return await self._sessions.ask({"type": kind, **given}, wait_s)


class _BlockingFleet(AsyncFleet):
    _transport = Blocking


def _blocking_method(
    method: Callable[Concatenate[AsyncFleet, P], Coroutine[Any, Any, T]],
) -> Callable[Concatenate[Fleet, P], T]:
    """Wrap an ``AsyncFleet`` method for ``Fleet``. Its sockets block, so the coroutine needs no event loop."""

    @wraps(method)
    def call(self: Fleet, /, *args: P.args, **kwargs: P.kwargs) -> T:
        try:
            method(self._fleet, *args, **kwargs).send(None)
        except StopIteration as end:
            return end.value  # type: ignore[no-any-return]
        raise AssertionError("the coroutine was suspended, although its transport is blocking")

    return call


class Fleet:
    """The synchronous version of ``AsyncFleet``: a client for shared notes, locks and tasks."""

    def __init__(
        self,
        address: str | None = None,
        key_file: str | None = None,
        *,
        patience_s: float = PATIENCE_S,
        identity: str | None = None,
    ) -> None:
        self._fleet = _BlockingFleet(address, key_file, patience_s=patience_s, identity=identity)
        self.cluster = self._fleet.cluster

    put = _blocking_method(AsyncFleet.put)
    check_lock_protects_notes = _blocking_method(AsyncFleet.check_lock_protects_notes)
    get = _blocking_method(AsyncFleet.get)
    note = _blocking_method(AsyncFleet.note)
    keys = _blocking_method(AsyncFleet.keys)
    find_keys = _blocking_method(AsyncFleet.find_keys)
    lock = _blocking_method(AsyncFleet.lock)
    claim = _blocking_method(AsyncFleet.claim)
    renew = _blocking_method(AsyncFleet.renew)
    release = _blocking_method(AsyncFleet.release)
    add = _blocking_method(AsyncFleet.add)
    add_all = _blocking_method(AsyncFleet.add_all)
    edit = _blocking_method(AsyncFleet.edit)
    retry = _blocking_method(AsyncFleet.retry)
    cancel = _blocking_method(AsyncFleet.cancel)
    check_owner = _blocking_method(AsyncFleet.check_owner)
    postpone = _blocking_method(AsyncFleet.postpone)
    purge = _blocking_method(AsyncFleet.purge)
    find = _blocking_method(AsyncFleet.find)
    stuck = _blocking_method(AsyncFleet.stuck)
    dependents = _blocking_method(AsyncFleet.dependents)
    status = _blocking_method(AsyncFleet.status)
    topology = _blocking_method(AsyncFleet.topology)
    present = _blocking_method(AsyncFleet.present)
    done = _blocking_method(AsyncFleet.done)
    fail = _blocking_method(AsyncFleet.fail)
    tasks = _blocking_method(AsyncFleet.tasks)
    brief_tasks = _blocking_method(AsyncFleet.brief_tasks)
    task = _blocking_method(AsyncFleet.task)
    dependency_results = _blocking_method(AsyncFleet.dependency_results)
    locks = _blocking_method(AsyncFleet.locks)
    since = _blocking_method(AsyncFleet.since)
    members = _blocking_method(AsyncFleet.members)
    enable_identities = _blocking_method(AsyncFleet.enable_identities)
    request = _blocking_method(AsyncFleet.request)

    def withdraw(self) -> None:
        self._fleet.withdraw()

    def close(self) -> None:
        self._fleet.close()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()
