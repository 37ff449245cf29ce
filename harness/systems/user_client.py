"""Runs a user's blocking ``Client`` class. Each concurrent request gets its own instance, with its own thread.

``Client.invoke`` receives a Maelstrom request body, such as ``{"type": "read", "key": 3}``. It returns False if the
request had no effect, a dict to use as the reply body, or a plain result such as the value read.

If ``open`` fails, the request was not sent, and counts as refused. If ``invoke`` fails, the outcome is unknown,
unless it raises RefusedError; the client is then closed, and another one opened.
"""

from __future__ import annotations

import asyncio
import os
import threading
import time
from collections import defaultdict, deque
from collections.abc import Callable, Mapping
from contextlib import suppress
from contextvars import Context
from functools import partial
from queue import SimpleQueue
from typing import Any, TypeVar

from harness.systems.optional_names import is_placeholder
from harness.systems.port import (
    ASKING,
    CANNOT_OPEN,
    FAILURES,
    NOT_SUPPORTED,
    PRECONDITION_FAILED,
    UNAVAILABLE,
    UNSERVED,
    RefusedError,
    UnknownError,
)

T = TypeVar("T")

THREADS = 64
"""The maximum number of concurrent requests to one member."""
BUSY_REQUESTS = 50
BUSY_S = 0.5
"""A thread is busy if it serves ``BUSY_REQUESTS`` within this time."""
REPLY_FIELDS = {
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
"""Maps a request type to the reply field that receives a plain (non-dict) result of ``invoke``."""
REJECTED = "was rejected"
"""ends the error of a request for which ``invoke`` returned False"""
NULLABLE_REPLIES = ("read", "dequeue", "claim")
"""requests for which a result of None is an answer: there is no value, or no task"""


async def run_in_thread(call: Callable[[], T]) -> T:
    """Run ``call`` in a daemon thread, and return its result or raise its exception."""
    loop = asyncio.get_running_loop()
    done: asyncio.Future[T] = loop.create_future()

    def work() -> None:
        settle = _outcome(call, done)
        with suppress(RuntimeError):  # the event loop is already closed
            loop.call_soon_threadsafe(settle)

    threading.Thread(target=work, daemon=True).start()
    return await done


def _outcome(call: Callable[[], T], done: asyncio.Future[T]) -> Callable[[], None]:
    """Run ``call``, and return the function with which the event loop passes its result or exception to ``done``."""
    try:
        put = partial(done.set_result, call())
    except StopIteration as e:  # a future rejects it
        error = RuntimeError("it raised StopIteration").with_traceback(e.__traceback__)
        put = partial(done.set_exception, error)
    except Exception as e:  # noqa: BLE001  the caller that waits raises it
        put = partial(done.set_exception, e)
    except SystemExit as e:
        put = partial(done.set_exception, RuntimeError(f"it called exit({e.code!r})"))
    except BaseException as e:  # noqa: BLE001  such as the CancelledError of an asynchronous driver
        put = partial(done.set_exception, UnknownError(f"{type(e).__name__}: {e}"))

    def settle() -> None:
        if not done.cancelled():
            put()

    return settle


class NoClient:
    """The client of a node that serves no requests."""

    async def request(self, body: dict[str, Any]) -> dict[str, Any]:
        raise RefusedError(NOT_SUPPORTED, f"this node does not serve {body['type']}")

    async def close(self) -> None:
        pass


class _Worker:
    """A thread with one of the user's ``Client`` objects, which it opens when a request needs it."""

    def __init__(self, open_client: Callable[[], Any], unknown_errors: tuple[type[Exception], ...]) -> None:
        self._open_client = open_client
        self._unknown_errors = unknown_errors
        self._client: Any = None
        self._jobs: SimpleQueue[Callable[[], None] | None] = SimpleQueue()
        threading.Thread(target=self._work, daemon=True).start()

    def submit(self, job: Callable[[], None]) -> None:
        self._jobs.put(job)

    def stop(self) -> None:
        """End the thread after its remaining jobs."""
        self._jobs.put(None)

    def _work(self) -> None:
        since = time.monotonic()
        for served, job in enumerate(iter(self._jobs.get, None), 1):
            Context().run(job)  # what one request notes in its context must not apply to the next
            if served % BUSY_REQUESTS == 0:
                now = time.monotonic()
                _share_one_cpu(is_busy=now - since < BUSY_S)
                since = now

    @property
    def is_open(self) -> bool:
        return self._client is not None

    def invoke(self, body: dict[str, Any]) -> dict[str, Any]:
        if self._client is None:
            self._client = self._open_client()
        try:
            result = self._client.invoke(dict(body))
        except RefusedError:
            raise
        except BaseException as e:
            self.close()
            if isinstance(e, self._unknown_errors):
                sent = e.statements if isinstance(e, UnknownError) else ()
                raise UnknownError(f"{type(e).__name__}: {e}").after(sent) from e
            raise
        return reply(body["type"], result)

    def close(self) -> None:
        client = self._client
        self._client = None
        if client is not None:
            with suppress(Exception):
                client.close()


def _share_one_cpu(*, is_busy: bool) -> None:
    """Confine the calling thread, while it is busy, to the CPU that all busy threads of this process share.

    Only one of them holds Python's interpreter lock at a time, and passing that between CPUs costs more than a fast
    request does. Other threads stay free, because they may start programs, which would inherit the limit.
    """
    if not hasattr(os, "sched_setaffinity"):
        return
    process = os.getpid()
    with suppress(OSError):
        cpus = sorted(os.sched_getaffinity(process))
        os.sched_setaffinity(0, [cpus[process % len(cpus)]] if is_busy else cpus)


class _Completions:
    """Passes results from threads to the event loop. One wake-up of the loop serves all results that are waiting."""

    def __init__(self) -> None:
        self._waiting: deque[Callable[[], None]] = deque()
        self._is_announced = False

    def put(self, loop: asyncio.AbstractEventLoop, deliver: Callable[[], None]) -> None:
        self._waiting.append(deliver)
        if not self._is_announced:
            self._is_announced = True
            with suppress(RuntimeError):  # the event loop is already closed
                loop.call_soon_threadsafe(self._deliver)

    def _deliver(self) -> None:
        self._is_announced = False  # first, so that a result that arrives meanwhile is announced again
        while self._waiting:
            self._waiting.popleft()()


class ThreadedClient:
    """An asynchronous client backed by a pool of the user's blocking ``Client`` objects, each with its own thread.

    Each object is created by ``make``, given the ``attributes``, and connected to the (host, port) pair ``endpoint``.
    The exception types in ``unsure`` mean that the outcome of a request is unknown.

    Requests with the same ``owner`` use the same object, since a lock may be tied to a connection. If ``make.alone``
    is true, each workload client gets its own object.
    """

    def __init__(
        self,
        make: Callable[[], Any],
        endpoint: tuple[str, int],
        attributes: Mapping[str, Any] | None = None,
        unsure: tuple[type[Exception], ...] = (),
    ) -> None:
        self._make = make
        self.endpoint = endpoint
        self._attributes = attributes or {}
        self._unknown_errors = unsure
        self._open_errors: tuple[type[Exception], ...] = (*FAILURES, *unsure)
        self._idle: defaultdict[str | None, list[_Worker]] = defaultdict(list)
        """owner -> its idle workers. Those under None serve the requests without an owner"""
        self._slots = asyncio.Semaphore(THREADS)
        self._completions = _Completions()
        self._is_closed = False

    async def request(self, body: dict[str, Any]) -> dict[str, Any]:
        await self._slots.acquire()
        owner = ASKING.get() if getattr(self._make, "alone", False) else body.get("owner")
        idle = self._idle[owner]
        worker = idle.pop() if idle else _Worker(self._open_client, self._unknown_errors)
        loop = asyncio.get_running_loop()
        done: asyncio.Future[dict[str, Any]] = loop.create_future()

        def finish(settle: Callable[[], None]) -> None:
            self._slots.release()
            self._return_to_pool(worker, owner)
            settle()

        def ask() -> None:
            settle = _outcome(partial(worker.invoke, body), done)
            if self._is_closed:  # the event loop may be gone, and then ``finish`` is never called
                worker.close()
                worker.stop()
            # This comes last, because the worker may then be idle, and ``close`` must find its thread running.
            self._completions.put(loop, partial(finish, settle))

        worker.submit(ask)
        return await done

    def _return_to_pool(self, worker: _Worker, owner: str | None) -> None:
        if worker.is_open and not self._is_closed:
            self._idle[owner].append(worker)
        else:
            worker.submit(worker.close)
            worker.stop()

    def _open_client(self) -> Any:
        client = self._make()
        for name, value in self._attributes.items():
            if not _is_own(client, name):
                setattr(client, name, value)
        try:
            client.open(*self.endpoint)
        except self._open_errors as e:
            raise RefusedError(UNSERVED, f"{CANNOT_OPEN}{e}") from e
        return client

    async def close(self) -> None:
        """Close all idle clients at once, because a driver may wait for its dead server. Busy ones close later."""
        self._is_closed = True
        workers = [worker for idle in self._idle.values() for worker in idle]
        self._idle.clear()
        await asyncio.gather(*map(self._close, workers), return_exceptions=True)

    async def _close(self, worker: _Worker) -> None:
        loop = asyncio.get_running_loop()
        done: asyncio.Future[None] = loop.create_future()
        worker.submit(lambda: self._completions.put(loop, _outcome(worker.close, done)))
        worker.stop()
        await done


def _is_own(client: Any, name: str) -> bool:
    """Return whether the user's class has an attribute for its own purposes, from before Splitbrain set it."""
    if name == "members":
        return hasattr(client, name)
    return name == "workload" and not is_placeholder(getattr(client, name, None))


def reply(kind: str, result: Any) -> dict[str, Any]:
    """Make the fields of a reply from the result of a client's ``invoke``. Raises RefusedError, TypeError."""
    if result is False:
        raise RefusedError(PRECONDITION_FAILED if kind == "cas" else UNAVAILABLE, f"{kind} {REJECTED}")
    if isinstance(result, dict):
        return result
    if kind in REPLY_FIELDS and (kind in NULLABLE_REPLIES or not (result is None or result is True)):
        return {REPLY_FIELDS[kind]: sorted(result) if isinstance(result, set) else result}
    if result is None or result is True:
        return {}
    raise TypeError(f"invoke() returned {result!r} for {kind}; expected a mapping, True, False or None")
