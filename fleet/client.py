"""Blocking and asyncio clients for a fleet's notes, locks and tasks. They need only the standard library.

    from fleet.client import Fleet

    fleet = Fleet()
    task = fleet.claim(holder="me", wait_s=30)
    if task is not None:
        fleet.done(task, result="ok")

Requests are retried automatically and executed at most once. ``Refused`` means that a request was not executed,
``Unknown`` that it may have been. ``Fleet`` is thread-safe, and ``AsyncFleet`` supports concurrent calls.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Coroutine, Iterable
from functools import wraps
from typing import Any, Concatenate, NamedTuple, ParamSpec, Self, TypeVar

from fleet.errors import NOTHING_READY, Refused, Unknown
from fleet.folder import locate
from fleet.session import Body, Sessions
from fleet.wire import Blocking, NonBlocking, Transport

__all__ = ["AsyncFleet", "Changes", "Claim", "Fleet", "Note", "Refused", "Tasks", "Unknown"]

LEASE_S = 30.0
PATIENCE_S = 10.0
WAIT_MAX_S = 20.0
"""Longest time that one request blocks on the server. Longer waits are split, to detect dead connections."""
PAGE_SIZE = 1000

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


class Changes(NamedTuple):
    revision: int
    """Revision of the last entry in ``changes``. Pass it to ``since`` to get the changes that follow."""
    changes: list[dict[str, Any]]


class AsyncFleet:
    """An asyncio client for a fleet's shared notes, locks and tasks.

    ``address`` is the fleet's directory or ``HOST:PORT,HOST:PORT``. It defaults to ``$SPLITBRAIN_FLEET``, then to
    the nearest ``.fleet`` directory; Refused is raised if there is none. Each request is retried for up to
    ``patience_s`` seconds.
    """

    _transport: Callable[[], Transport] = NonBlocking

    def __init__(
        self, address: str | None = None, key_file: str | None = None, *, patience_s: float = PATIENCE_S
    ) -> None:
        self._sessions = Sessions(locate(address, key_file), self._transport, patience_s)

    async def put(self, key: str, value: Any, *, if_revision: int | None = None) -> int:
        """Store ``value`` under ``key`` and return the new revision. A value of None deletes the key.

        If ``if_revision`` is given, the write succeeds only if the key is at that revision (0 for a missing key).
        """
        return int((await self._send("put", key=key, value=value, if_revision=if_revision))["revision"])

    async def get(self, key: str) -> Note:
        """Read a note."""
        reply = await self._send("get", key=key)
        return Note(key, reply["value"], reply["revision"])

    async def keys(self, prefix: str = "") -> dict[str, int]:
        """Return the keys that begin with ``prefix``, with the revisions of their notes."""
        found: dict[str, int] = {}
        after = None
        while True:
            page = (await self._send("list", prefix=prefix, after=after, limit=PAGE_SIZE))["keys"]
            found.update(page)
            if len(page) < PAGE_SIZE:
                return found
            after = page[-1][0]

    async def claim(
        self, name: str | None = None, *, holder: str, wait_s: float = 0.0, lease_s: float = LEASE_S
    ) -> Claim | None:
        """Acquire the lock or task ``name``. Without a name, claim the next ready task, or return None if there is
        none.

        Raises Refused if somebody holds that lock or task; the exception's ``body`` names the holder.
        """
        end = time.monotonic() + wait_s
        while True:
            begun = time.monotonic()
            poll_s = min(max(end - begun, 0.0), WAIT_MAX_S)
            wait_ms, lease_ms = int(poll_s * 1000), int(lease_s * 1000)
            fields = {"name": name, "holder": holder, "lease_ms": lease_ms, "wait_ms": wait_ms}
            try:
                reply = await self._send("claim", poll_s, **fields)
            except Refused as e:
                now = time.monotonic()
                if poll_s == WAIT_MAX_S and now >= begun + poll_s and now < end:
                    continue
                if name is None and e.code == NOTHING_READY:
                    return None
                raise
            return Claim(
                reply["name"], reply["token"], reply["until"], reply.get("tries", 0), reply.get("what")
            )

    async def renew(self, claim: Claim, *, lease_s: float = LEASE_S) -> Claim:
        """Extend a claim's lease to ``lease_s`` seconds from now. Raises Refused if it is no longer held."""
        lease_ms = int(lease_s * 1000)
        reply = await self._send("renew", name=claim.name, token=claim.token, lease_ms=lease_ms)
        return claim._replace(until=reply["until"])

    async def release(self, claim: Claim) -> None:
        """Release a lock or an unfinished task. Raises Refused if it is no longer held."""
        await self._send("release", name=claim.name, token=claim.token)

    async def add(self, name: str, what: str = "", *, after: str | Iterable[str] = ()) -> int:
        """Add a task, which becomes ready once all tasks in ``after`` are done, and return its revision.

        Adding a failed task again retries it; a non-empty ``what`` then replaces its description.
        """
        before = [after] if isinstance(after, str) else list(after)
        return int((await self._send("add", name=name, what=what, after=before))["revision"])

    async def done(self, claim: Claim, result: Any = None) -> int:
        """Mark a claimed task as done. Raises Refused, without storing ``result``, if the claim is no longer held."""
        reply = await self._send("done", name=claim.name, token=claim.token, result=result)
        return int(reply["revision"])

    async def fail(self, claim: Claim, result: Any = None, *, again: bool = True) -> int:
        """Report that a task failed. It is retried if ``again`` is true, otherwise marked as failed."""
        reply = await self._send("fail", name=claim.name, token=claim.token, result=result, again=again)
        return int(reply["revision"])

    async def tasks(self, state: str | None = None) -> Tasks:
        """List the tasks, or those in one state: waiting, ready, claimed, done or failed."""
        found: list[dict[str, Any]] = []
        after = None
        while True:
            reply = await self._send("tasks", state=state, after=after, limit=PAGE_SIZE)
            found += reply["tasks"]
            if len(reply["tasks"]) < PAGE_SIZE:
                return Tasks(found, reply["counts"])
            after = reply["tasks"][-1]["name"]

    async def task(self, name: str) -> dict[str, Any]:
        """Return one task, with the same fields as in ``tasks``. Raises Refused if it does not exist."""
        return dict((await self._send("task", name=name))["task"])

    async def dependency_results(self, name: str) -> dict[str, Any]:
        """Return the result of each task that the task ``name`` directly depends on, by name."""
        return {other: (await self.task(other))["result"] for other in (await self.task(name))["after"]}

    async def locks(self) -> list[dict[str, Any]]:
        """List the held locks, oldest first, each with ``name``, ``holder``, ``token`` and its age in ``seconds``."""
        return list((await self._send("locks"))["locks"])

    async def since(self, revision: int, *, wait_s: float = 0.0, limit: int | None = None) -> Changes:
        """Return the changes made after ``revision``, in order. If there are none, wait up to ``wait_s`` for one."""
        poll_s = min(wait_s, WAIT_MAX_S)
        reply = await self._send("since", poll_s, revision=revision, wait_ms=int(poll_s * 1000), limit=limit)
        return Changes(reply["revision"], reply["changes"])

    async def members(self) -> dict[str, str]:
        """Return the state of each cluster member, such as "voter" or "learner", by name."""
        reply = await self._send("members")
        return {name: member["state"] for name, member in reply["members"].items()}

    async def request(self, kind: str, /, **fields: Any) -> Body:
        """Send a raw request of type ``kind``, such as a membership change, and return the reply."""
        return await self._send(kind, **fields)

    def close(self) -> None:
        """Close all connections and cancel pending requests."""
        self._sessions.close()

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        self.close()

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
    """Wrap an ``AsyncFleet`` method as a synchronous ``Fleet`` method.

    No event loop is needed: ``Fleet`` uses blocking sockets, so the coroutine never suspends.
    """

    @wraps(method)
    def call(self: Fleet, /, *args: P.args, **kwargs: P.kwargs) -> T:
        try:
            method(self._fleet, *args, **kwargs).send(None)
        except StopIteration as end:
            return end.value  # type: ignore[no-any-return]
        raise AssertionError("a blocking transport suspended")

    return call


class Fleet:
    """The synchronous version of ``AsyncFleet``: a client for shared notes, locks and tasks."""

    def __init__(
        self, address: str | None = None, key_file: str | None = None, *, patience_s: float = PATIENCE_S
    ) -> None:
        self._fleet = _BlockingFleet(address, key_file, patience_s=patience_s)

    put = _blocking_method(AsyncFleet.put)
    get = _blocking_method(AsyncFleet.get)
    keys = _blocking_method(AsyncFleet.keys)
    claim = _blocking_method(AsyncFleet.claim)
    renew = _blocking_method(AsyncFleet.renew)
    release = _blocking_method(AsyncFleet.release)
    add = _blocking_method(AsyncFleet.add)
    done = _blocking_method(AsyncFleet.done)
    fail = _blocking_method(AsyncFleet.fail)
    tasks = _blocking_method(AsyncFleet.tasks)
    task = _blocking_method(AsyncFleet.task)
    dependency_results = _blocking_method(AsyncFleet.dependency_results)
    locks = _blocking_method(AsyncFleet.locks)
    since = _blocking_method(AsyncFleet.since)
    members = _blocking_method(AsyncFleet.members)
    request = _blocking_method(AsyncFleet.request)

    def close(self) -> None:
        self._fleet.close()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()
