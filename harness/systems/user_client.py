"""Runs the client of a client file. Its requests block, so each runs in a thread, on a connection of its own.

``invoke`` gets the body of a Maelstrom request, ``{"type": "read", "key": 3}``. Its result becomes the reply: False
means that the request had no effect; a mapping is the reply itself; any other value is the answer that the request
asks for.

If ``open`` fails, the request was not sent, and counts as refused. If ``invoke`` fails, the outcome is unknown,
unless it raises RefusedError; the client is then closed, and another one opened.
"""

from __future__ import annotations

import asyncio
import threading
from collections.abc import Callable, Mapping
from contextlib import suppress
from functools import partial
from typing import Any, TypeVar

from harness.systems.port import (
    ASKING,
    FAILURES,
    PRECONDITION_FAILED,
    UNAVAILABLE,
    UNSERVED,
    RefusedError,
    UnknownError,
)

T = TypeVar("T")

THREADS = 64
"""how many requests one member gets at the same time; others wait"""
ANSWERS = {
    "read": "value",
    "dequeue": "value",
    "txn": "txn",
    "generate": "id",
    "echo": "echo",
    "send": "offset",
    "acquire": "token",
    "campaign": "term",
    "grant": "lease",
    "claim": "name",
    "tasks": "tasks",
}
"""type of request -> the field of the reply that gets what ``invoke`` returned, if that is no mapping"""
NOTHING = ("read", "dequeue", "claim")
"""requests for which a result of None is an answer: there is no value, or no task"""


async def apart(call: Callable[[], T]) -> T:
    """Run ``call`` in a thread and return or raise its outcome. The end of the run does not wait for the thread."""
    loop = asyncio.get_running_loop()
    done: asyncio.Future[T] = loop.create_future()

    def tell(put: Callable[[], None]) -> None:
        if not done.cancelled():
            put()

    def work() -> None:
        try:
            put = partial(done.set_result, call())
        except Exception as e:  # noqa: BLE001  the caller that waits raises it
            put = partial(done.set_exception, e)
        except SystemExit as e:
            put = partial(done.set_exception, RuntimeError(f"it called exit({e.code!r})"))
        with suppress(RuntimeError):  # the run is over
            loop.call_soon_threadsafe(tell, put)

    threading.Thread(target=work, daemon=True).start()
    return await done


class LeanClient:
    """Sends requests through the blocking clients of a client file, each of which serves one request at a time.

    ``make`` creates a blocking client, and ``told`` has attributes to set on it. A request that names its ``owner``
    goes to the one that served this owner before, as a lock may belong to a connection. If ``make.alone`` is true, no
    two of the harness's clients share a blocking client.
    """

    def __init__(
        self,
        make: Callable[[], Any],
        door: tuple[str, int],
        told: Mapping[str, Any] | None = None,
        unsure: tuple[type[Exception], ...] = (),
    ) -> None:
        self._make = make
        self.door = door
        self._told = told or {}
        self._unsure = unsure
        self._unopened: tuple[type[Exception], ...] = (*FAILURES, *unsure)
        self._idle: list[Any] = []
        self._owned: dict[str, Any] = {}
        self._turn = asyncio.Semaphore(THREADS)

    async def request(self, body: dict[str, Any]) -> dict[str, Any]:
        await self._turn.acquire()
        owner = ASKING.get() if getattr(self._make, "alone", False) else body.get("owner")

        def ask() -> dict[str, Any]:
            try:
                return self._ask(body, owner)
            finally:
                with suppress(RuntimeError):  # the run is over
                    loop.call_soon_threadsafe(self._turn.release)

        loop = asyncio.get_running_loop()
        return await apart(ask)

    def _ask(self, body: dict[str, Any], owner: str | None) -> dict[str, Any]:
        client = self._owned.pop(owner, None) if owner is not None else None
        if client is None:
            client = self._idle.pop() if self._idle and owner is None else self._opened()
        try:
            result = client.invoke(dict(body))
        except RefusedError:
            self._keep(client, owner)
            raise
        except BaseException as e:
            with suppress(Exception):
                client.close()
            if isinstance(e, self._unsure):
                raise UnknownError(f"{type(e).__name__}: {e}") from e
            raise
        self._keep(client, owner)
        return reply(body["type"], result)

    def _keep(self, client: Any, owner: str | None) -> None:
        if owner is None:
            self._idle.append(client)
        else:
            self._owned[owner] = client

    def _opened(self) -> Any:
        client = self._make()
        for name, value in self._told.items():
            if name != "members" or not hasattr(
                client, name
            ):  # clients may have had this name for something else
                setattr(client, name, value)
        try:
            client.open(*self.door)
        except self._unopened as e:
            raise RefusedError(UNSERVED, f"cannot open a client: {e}") from e
        return client

    async def close(self) -> None:
        for client in (*self._idle, *self._owned.values()):
            with suppress(Exception):
                client.close()
        self._idle.clear()
        self._owned.clear()


def reply(kind: str, result: Any) -> dict[str, Any]:
    """Make the fields of a reply from the result of a client's ``invoke``. Raises RefusedError, TypeError."""
    if result is False:
        raise RefusedError(PRECONDITION_FAILED if kind == "cas" else UNAVAILABLE, f"{kind} was refused")
    if isinstance(result, dict):
        return result
    if kind in ANSWERS and (kind in NOTHING or not (result is None or result is True)):
        return {ANSWERS[kind]: sorted(result) if isinstance(result, set) else result}
    if result is None or result is True:
        return {}
    raise TypeError(f"invoke returned {result!r} for {kind}; expected a mapping, True, False or nothing")
