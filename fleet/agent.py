"""What the tools of ``splitbrain-mcp`` do for one agent. fleet/tools.py has their schemas."""

from __future__ import annotations

import os
import socket
import threading
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from typing import Any

from fleet.client import Claim, Fleet
from fleet.errors import MALFORMED, PRECONDITION_FAILED, UNREACHABLE, Refused, Unknown
from fleet.folder import locate
from fleet.keyfile import holder_name
from fleet.lease_renewal import LeaseRenewer
from fleet.presence import Presence
from fleet.settings import SETTINGS, STATES, TRIES, may_try_again
from fleet.unattended import connect

PATIENCE_S = 5.0
WAIT_S = 20
WAIT_MAX_S = 50
"""Longest time that a call may block. Many MCP clients time a call out after a minute."""
LIST_LIMIT = 100
LIST_MAX = 100_000
SHOWN = ("what", "after", "result", "tries")
"""the fields of a task that are shown even if they are empty"""
EDITS = ("what", "after", "not_after", *SETTINGS)
ACTIONS = {
    "edit": EDITS,
    "retry": (*EDITS, "dependents"),
    "cancel": ("reason", "dependents", "dry_run"),
    "purge": ("dry_run",),
}
"""the arguments of each action of ``task_update``"""
AGENT_VARIABLE = "SPLITBRAIN_AGENT"

Json = dict[str, Any]


class UnconfirmedError(Unknown):
    """The board has not confirmed a task's outcome. Repeating the call is safe."""


class Agent:
    """The agent that this process serves, with its locks and tasks. Methods returning ``Json`` are the ``TOOLS``."""

    def __init__(self) -> None:
        self.name = _name("agent")
        self._presence: Presence | None = None
        self._lock = threading.Lock()
        self._fleet: Fleet | None = None
        self._renewer: LeaseRenewer
        self._waiting: dict[threading.Thread, Fleet] = {}
        """thread of a call that waits -> the client that it has to itself"""
        self._confirms = True
        """whether the next claim counts as a try only once it is confirmed: see ``Worker``"""

    def set_name(self, client: str) -> None:
        """Name the agent after its MCP client, and announce it to the fleet."""
        self.name = _name(client)
        if self._presence is None or self._presence.name != self.name:
            if self._presence is not None:
                self._presence.close()
            self._presence = Presence(self.name)

    def close(self) -> None:
        """Cancel pending calls so that they acquire nothing more, then release the agent's locks and tasks."""
        for waiting in list(self._waiting.values()):
            waiting.close()
        if self._presence is not None:
            self._presence.close()
        if self._fleet is not None:
            self._fleet.close()
            self._renewer.close()

    def withdraw(self, thread: threading.Thread) -> None:
        """End the wait of the call that runs in ``thread``, if it waits."""
        if (waiting := self._waiting.get(thread)) is not None:
            waiting.withdraw()

    @contextmanager
    def _own_client(self, wait_s: float) -> Iterator[Fleet]:
        """Yield a client whose wait can be ended without disturbing other calls."""
        shared, thread = self.fleet, threading.current_thread()
        if wait_s <= 0:
            yield shared
            return
        with connect(PATIENCE_S) as self._waiting[thread]:
            try:
                yield self._waiting[thread]
            finally:
                del self._waiting[thread]

    @property
    def fleet(self) -> Fleet:
        """The client, created on first use so that the fleet may start later. Raises Refused without a fleet."""
        with self._lock:
            if self._fleet is None:
                self._fleet = connect(PATIENCE_S)
                self._renewer = LeaseRenewer(self._fleet)
            return self._fleet

    def store(
        self,
        key: str,
        value: Any,
        namespace: str = "default",
        if_revision: int | None = None,
        *,
        consistent: bool | None = None,
    ) -> Json:
        fleet = self.fleet
        # The shared client does not know of a lock for which another one has waited.
        if consistent is None and any(claim.what is None for claim in self._renewer.held):
            fleet.check_lock_protects_notes()
        revision = fleet.put(_full_key(namespace, key), value, if_revision=if_revision, consistent=consistent)
        return {"success": True, "key": key, "namespace": namespace, "revision": revision}

    def retrieve(self, key: str, namespace: str = "default", *, consistent: bool = False) -> Json:
        note = self.fleet.note(_full_key(namespace, key), consistent=consistent)
        return {**note, "key": key, "namespace": namespace, "found": note["value"] is not None}

    def list_keys(
        self,
        namespace: str = "default",
        prefix: str = "",
        limit: int = LIST_LIMIT,
        *,
        consistent: bool = False,
    ) -> Json:
        if limit < 0:
            raise Refused(MALFORMED, f"memory_list: 'limit' must not be negative, got {limit}")
        page = self.fleet.find_keys(
            _full_key(namespace, prefix), limit=min(limit, LIST_MAX), consistent=consistent
        )
        skip = len(_full_key(namespace, ""))
        return {"entries": [{"key": key[skip:]} for key in page.items], "total": page.total}

    def create(self, tasks: Sequence[Json] = (), postpone: str | None = None, **task: Any) -> Json:
        if "name" not in task and (task or not tasks):
            raise Refused(
                MALFORMED,
                "task_create needs either 'name' (for one task) or 'tasks' (for several). With 'tasks', "
                "omit the other task fields; nothing was done",
            )
        new = [task, *tasks] if task else tasks
        if postpone is not None:
            with self._giving_up(postpone) as claim:
                return {
                    "success": True,
                    "postponed": postpone,
                    "state": self.fleet.postpone(claim, tasks=new),
                }
        if tasks:
            return {"success": True, **self.fleet.add_all(new)}
        self.fleet.add(**task)
        return {"success": True}

    def update(self, name: str | None = None, action: str = "edit", **fields: Any) -> Json:
        if misplaced := fields.keys() - ACTIONS[action]:
            raise Refused(
                MALFORMED, f"task_update: {action} does not accept {min(misplaced)!r}; nothing was done"
            )
        if action == "purge":
            purged = self.fleet.purge(name, **fields)
            return {"success": True, **purged, "names": purged["names"][:LIST_LIMIT]}
        if name is None or (action == "edit" and not fields):
            raise Refused(
                MALFORMED, "task_update needs 'name' and at least one field to change; nothing was done"
            )
        if action == "cancel":
            lists = self.fleet.cancel(name, **fields)
            return {"success": True, **{kind: names[:LIST_LIMIT] for kind, names in lists.items()}}
        if action == "retry":
            states = self.fleet.retry(name, **fields)
            return {"success": True, "state": states[name], "retried": list(states)[:LIST_LIMIT]}
        return {"success": True, "state": self.fleet.edit(name, **fields)}

    def list_tasks(self, name: str | None = None, **query: Any) -> Json:
        if name is not None and query:
            raise Refused(MALFORMED, f"task_list: 'name' cannot be combined with {min(query)!r}")
        if name is not None:
            fields = self.fleet.task(name).items()
            return {f: value for f, value in fields if f in SHOWN or (value and not f.endswith("_ms"))}
        if (limit := query.get("limit", LIST_LIMIT)) < 1:
            raise Refused(MALFORMED, f"task_list: 'limit' must be positive, got {limit}")
        state, prefix, cursor = query.get("state", ()), query.get("prefix", ""), query.get("cursor", "")
        page = self.fleet.find(state, prefix, after=cursor, limit=min(limit + 1, LIST_MAX))
        tasks = [{field: value for field, value in task.items() if value} for task in page.items[:limit]]
        more = {"cursor": tasks[-1]["name"]} if len(page.items) > limit else {}
        return {"tasks": tasks, "total": page.total, **more}

    def claim(self, wait_s: float = WAIT_S) -> Json:
        with self._own_client(wait_s) as fleet:
            wait_s = min(max(wait_s, 0), WAIT_MAX_S)
            task = fleet.claim(holder=self.name, wait_s=wait_s, confirm=self._confirms)
        if task is None:
            counts = self.fleet.brief_tasks(limit=1)["counts"]
            return {"success": False, "error": "no task is ready", "tasks": counts}
        self._confirms = True
        self._renewer.keep(task)
        try:
            results = self.fleet.dependency_results(task.name)
            self.fleet.renew(task)
        except BaseException as e:
            self._renewer.drop(task)  # the lease then expires, and another agent can claim the task
            self._confirms = not (isinstance(e, Refused) and e.code == PRECONDITION_FAILED)
            raise
        return {
            "success": True,
            "name": task.name,
            "what": task.what,
            "token": task.token,
            "try": task.tries,
            "results": results,
        }

    def complete(self, name: str, result: Any = None, token: int | None = None) -> Json:
        self._report(name, token, result, ("done",), lambda task: self.fleet.done(task, result))
        return {"success": True}

    def fail(self, name: str, reason: str, *, final: bool = False, token: int | None = None) -> Json:
        def send(task: Claim) -> None:
            self.fleet.fail(task, reason, again=not final and may_try_again(self.fleet.task(name), TRIES))

        self._report(name, token, reason, STATES, send)
        return {"success": True, "state": self.fleet.task(name)["state"]}

    def _report(
        self,
        name: str,
        token: int | None,
        result: Any,
        states: Sequence[str],
        send: Callable[[Claim], object],
    ) -> None:
        """Send a task's outcome, which leaves it in one of ``states`` with ``result``.

        If the board is unavailable, keep trying in the background: the agent may move on, and never call again.
        """

        def send_again() -> None:
            now = self.fleet.task(name)
            if now["token"] == task.token or now["state"] not in states or now["result"] != result:
                send(task)

        try:
            with self._giving_up(name, token) as task:
                send_again() if self._renewer.is_ending(task) else send(task)
        except (Refused, Unknown) as e:
            if self._fleet is None or (isinstance(e, Refused) and e.code != UNREACHABLE):
                raise
            self._renewer.end_later(task, send_again)
            text = (
                f"{e}. Your work is not lost: this server keeps sending it. Try this call again to confirm it"
            )
            raise UnconfirmedError(text) from e

    def lock(self, name: str, wait_s: float = 0) -> Json:
        with self._own_client(wait_s) as fleet:
            claim = fleet.lock(name, holder=self.name, wait_s=min(max(wait_s, 0), WAIT_MAX_S))
        self._renewer.keep(claim)
        return {"success": True, "name": name, "token": claim.token}

    def unlock(self, name: str, token: int | None = None) -> Json:
        claim = self._find_claim(name, token, task=False)
        if not claim.until:  # not the lock that this process holds, but perhaps its task
            claim = self._find_claim(name, token)
        self._renewer.drop(claim)
        self.fleet.release(claim)
        return {"success": True}

    def status(self) -> Json:
        status = self.fleet.status()
        you = holder_name(identity.name if (identity := locate().identity) else "", self.name)
        held = {"you": you, "yours": [claim.name for claim in self._renewer.held]}
        return {**status, "stuck": status["stuck"][:LIST_LIMIT], **held}

    @contextmanager
    def _giving_up(self, name: str, token: int | None = None) -> Iterator[Claim]:
        """Yield the claim on a task for a request that ends it. Stop renewing it unless it is still held."""
        task = self._find_claim(name, token)
        try:
            yield task
        except Refused as e:
            if "holder" in e.body:  # the token is stale
                self._renewer.drop(task)
            raise
        except Unknown as e:
            raise UnconfirmedError(str(e)) from e
        self._renewer.drop(task)

    def _find_claim(self, name: str, token: int | None = None, *, task: bool = True) -> Claim:
        claim = self._renewer.get(name, task=task) if self.fleet else None
        if token is not None and (claim is None or claim.token != token):
            return Claim(name, token, until=0)  # another process's claim; the server checks the token
        if claim is None:
            raise Refused(PRECONDITION_FAILED, f"this agent does not hold {name!r}")
        return claim


def _name(client: str) -> str:
    """Return ``$SPLITBRAIN_AGENT``, or derive a name from the MCP client's name, the host and the pid."""
    return os.environ.get(AGENT_VARIABLE) or f"{client[:100]}@{socket.gethostname()[:60]}-{os.getpid()}"


def _full_key(namespace: str, key: str) -> str:
    """Return ``namespace/key``, or just ``key`` in the default namespace."""
    return key if namespace == "default" else f"{namespace}/{key}"
