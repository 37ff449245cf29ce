"""Runs a user's blocking ``Client`` class. Each concurrent request gets its own instance, with its own thread.

``Client.invoke`` receives a Maelstrom request body, such as ``{"type": "read", "key": 3}``. It returns False if the
request had no effect, a dict to use as the reply body, or a plain result such as the value read.

If ``open`` fails, the request was not sent, and counts as refused. If ``invoke`` fails, the outcome is unknown,
unless it raises RefusedError; the client is then closed, and another one opened.
"""

from __future__ import annotations

import asyncio
import builtins
import os
import threading
import time
from collections import defaultdict, deque
from collections.abc import Callable, Mapping
from contextlib import suppress
from contextvars import Context
from functools import cached_property, partial
from queue import SimpleQueue
from typing import Any, NamedTuple, TypeVar, cast

from harness.eager import Handover
from harness.systems import maintenance
from harness.systems.port import (
    ASKING,
    FAILURES,
    NOT_SUPPORTED,
    PRECONDITION_FAILED,
    UNAVAILABLE,
    UNSERVED,
    RefusedError,
    UnknownError,
)
from harness.systems.wrong_port import PortCheck
from splitbrain_io.client_errors import CANNOT_OPEN

T = TypeVar("T")
Outcome = tuple[Any, Exception | None]
"""what a call has returned, and what it has raised"""

DICTS: tuple[type[Any], ...] = (dict, getattr(builtins, "frozendict", dict))
"""An embedded node may run on a Python that has no ``frozendict``."""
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
    done: Handover[Outcome] = Handover()

    def work() -> None:
        outcome = _outcome(call)
        with suppress(RuntimeError):  # the event loop is already closed
            loop.call_soon_threadsafe(done.give, outcome)

    threading.Thread(target=work, daemon=True).start()
    result: T
    result, error = await done
    if error is not None:
        raise error
    return result


def _outcome(call: Callable[..., Any], *arguments: Any) -> Outcome:
    """Run ``call``, and turn any exception into one that a coroutine can raise."""
    try:
        return call(*arguments), None
    except StopIteration as e:
        return None, RuntimeError("it raised StopIteration").with_traceback(e.__traceback__)
    except Exception as e:  # noqa: BLE001  the caller that waits raises it
        return None, e
    except SystemExit as e:
        return None, RuntimeError(f"it called exit({e.code!r})")
    except BaseException as e:  # noqa: BLE001  such as the CancelledError of an asynchronous driver
        return None, UnknownError(f"{type(e).__name__}: {e}")


class NoClient:
    """The client of a node that serves no requests."""

    async def request(self, body: dict[str, Any]) -> dict[str, Any]:
        raise RefusedError(NOT_SUPPORTED, f"this node does not serve {body['type']}")

    async def close(self) -> None:
        pass


class Serving(NamedTuple):
    """A request of type ``kind``, which a client has had ``since`` this monotonic time."""

    kind: str
    since: float


class ClientThread(threading.Thread):
    """The thread of one of the user's ``Client`` objects."""

    request: Serving | None = None


class _Worker:
    """A thread with one of the user's ``Client`` objects, which it opens when a request needs it."""

    def __init__(self, open_client: Callable[[], Any], unknown_errors: tuple[type[Exception], ...]) -> None:
        self._open_client = open_client
        self._unknown_errors = unknown_errors
        self._client: Any = None
        self._jobs: SimpleQueue[Callable[[], None] | None] = SimpleQueue()
        self.thread = ClientThread(target=self._work, daemon=True)
        self.thread.start()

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


class _Exchange:
    """Passes jobs to threads, and their results back to the event loop, in batches.

    A switch between threads costs more than the rest of a request. So one wake-up of the loop serves all results that
    are waiting, and the jobs that these cause wake their threads only after that.
    """

    def __init__(self) -> None:
        self.loop = asyncio.get_running_loop()
        self._results: deque[Callable[[], None]] = deque()
        self._is_announced = False
        self._held: list[tuple[_Worker, Callable[[], None]]] | None = None
        """the jobs that wait for the end of a batch; None between batches"""

    def submit(self, worker: _Worker, job: Callable[[], None]) -> None:
        if self._held is None:
            worker.submit(job)
        else:
            self._held.append((worker, job))

    def put(self, deliver: Callable[[], None]) -> None:
        """Have the event loop call ``deliver``. Any thread may call this."""
        self._results.append(deliver)
        if not self._is_announced:
            self._is_announced = True
            with suppress(RuntimeError):  # the event loop is already closed
                self.loop.call_soon_threadsafe(self._deliver)

    def _deliver(self) -> None:
        self._is_announced = False  # first, so that a result that arrives meanwhile is announced again
        held = self._held = []
        try:
            while self._results:
                self._results.popleft()()
        finally:
            self._held = None
            for worker, job in held:
                worker.submit(job)


class ThreadedClient:
    """An asynchronous client backed by a pool of the user's blocking ``Client`` objects, each with its own thread.

    Each object is created by ``make``, given the ``attributes``, and connected to the (host, port) pair ``endpoint``.
    The exception types in ``unknown_errors`` mean that the outcome of a request is unknown.

    Requests with the same ``owner`` use the same object, since a lock may be tied to a connection. If ``make.alone``
    is true, each workload client gets its own object.
    """

    needs_no_task = True

    def __init__(
        self,
        make: Callable[[], Any],
        endpoint: tuple[str, int],
        attributes: Mapping[str, Any] | None = None,
        unknown_errors: tuple[type[Exception], ...] = (),
        port_check: PortCheck | None = None,
    ) -> None:
        self._port_check = port_check
        self._make = make
        self.endpoint = endpoint
        self._attributes = attributes or {}
        self._unknown_errors = unknown_errors
        self._open_errors: tuple[type[Exception], ...] = (*FAILURES, *unknown_errors)
        self._idle: defaultdict[str | None, list[_Worker]] = defaultdict(list)
        """owner -> its idle workers. Those under None serve the requests without an owner"""
        self._busy: set[_Worker] = set()
        self._slots = asyncio.Semaphore(THREADS)
        self._is_closed = False

    @cached_property
    def _exchange(self) -> _Exchange:
        return _Exchange()

    async def request(self, body: dict[str, Any]) -> dict[str, Any]:
        exchange = self._exchange
        await self._slots.acquire()
        owner = ASKING.get() if getattr(self._make, "alone", False) else body.get("owner")
        idle = self._idle[owner]
        worker = idle.pop() if idle else _Worker(self._open_client, self._unknown_errors)
        done: Handover[Outcome] = Handover(loop=exchange.loop)

        def finish(outcome: Outcome) -> None:
            self._slots.release()
            self._busy.discard(worker)
            self._return_to_pool(worker, owner)
            done.give(outcome)

        def ask() -> None:
            worker.thread.request = Serving(body["type"], time.monotonic())
            outcome = _outcome(worker.invoke, body)
            worker.thread.request = None
            if self._port_check is not None:
                outcome = outcome[0], self._port_check.explain(outcome[1])
            if self._is_closed:  # the event loop may be gone, and then ``finish`` is never called
                worker.close()
                worker.stop()
            # This comes last, because the worker may then be idle, and ``close`` must find its thread running.
            exchange.put(partial(finish, outcome))

        self._busy.add(worker)
        exchange.submit(worker, ask)
        result, error = await done
        if error is not None:
            raise error
        return cast("dict[str, Any]", result)

    def overdue(self, seconds: float) -> list[ClientThread]:
        """Return the threads that have had their request for this long, the oldest first.

        Maintenance operations are left out, because they may take any time.
        """
        began_by = time.monotonic() - seconds
        since = {
            worker.thread: request.since
            for worker in self._busy
            if (request := worker.thread.request)
            and request.since <= began_by
            and request.kind != maintenance.RUN
        }
        return sorted(since, key=since.__getitem__)

    def _return_to_pool(self, worker: _Worker, owner: str | None) -> None:
        if worker.is_open and not self._is_closed:
            self._idle[owner].append(worker)
        else:
            worker.submit(worker.close)
            worker.stop()

    def _open_client(self) -> Any:
        client = self._make()
        for name, value in self._attributes.items():
            if name != "members" or not hasattr(client, name):  # a client of sets may have such a method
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
        done: Handover[Outcome] = Handover()
        worker.submit(lambda: self._exchange.put(partial(done.give, _outcome(worker.close))))
        worker.stop()
        await done


def reply(kind: str, result: Any) -> dict[str, Any]:
    """Make the fields of a reply from the result of a client's ``invoke``. Raises RefusedError, TypeError."""
    if result is False:
        raise RefusedError(PRECONDITION_FAILED if kind == "cas" else UNAVAILABLE, f"{kind} {REJECTED}")
    if isinstance(result, DICTS):
        return result if isinstance(result, dict) else dict(result)
    if kind in REPLY_FIELDS and (kind in NULLABLE_REPLIES or not (result is None or result is True)):
        return {REPLY_FIELDS[kind]: sorted(result) if isinstance(result, set) else result}
    if result is None or result is True:
        return {}
    raise TypeError(f"invoke() returned {result!r} for {kind}; expected a mapping, True, False or None")
