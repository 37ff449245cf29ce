"""The conversation with one member of a foreign system: clients' requests, and probes of its state.

Requests go through the adapter's client, in a task each. Those in progress when the member ends go on, because what
the client returns is an answer all the same. A probe asks the member for its state, such as who leads, and changes go
to the member's trace.
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import Awaitable, Callable, Coroutine, Iterable
from contextlib import suppress
from http import HTTPStatus
from pathlib import Path
from typing import Any, BinaryIO
from urllib.error import HTTPError

import msgspec

from harness.errors import OwnCodeError, one_line
from harness.live.members.member import OnLine
from harness.live.runtime import line
from harness.live.trace import Line
from harness.systems.port import (
    ASKING,
    CRASH,
    FAILURES,
    UNAVAILABLE,
    Adapter,
    Client,
    Event,
    Place,
    RefusedError,
    UnknownError,
    blame,
)

POLL_S = 0.02
PROBE_S = 0.2
PROBE_TIMEOUT_S = 1.0
HUNG_UP_S = 0.2
"""A new connection that stays open for this long has reached a program. Docker accepts connections to a published
port even if no program listens in the container, but closes them within this time."""
ROLE_LOST_S = 3.0
"""A member that has not answered probes for this long, and is not paused, has no known role."""
PATIENCE_S = 15.0
"""a request is cancelled after this time, as its sender has given up by then"""


class Request(msgspec.Struct):
    """A request of a client, or the harness's ``init``."""

    src: str
    dest: str
    body: dict[str, Any]


decode = msgspec.json.Decoder(Request).decode
_encode = msgspec.json.Encoder().encode
CLIENT_ERROR = 4
OWN = 1000
"""Systems define their own error codes from this one on. Such an error leaves the outcome of the request unknown."""


class Conversation:
    """The conversation with one member, across its incarnations.

    ``up`` and ``paused`` tell whether the member runs, and whether it is paused; ``failed`` is called when a function
    of the adapter raises an error. ``seen``: the last event of each kind from the member.
    """

    def __init__(
        self,
        adapter: Adapter,
        place: Place,
        on_line: OnLine,
        up: Callable[[], bool],
        paused: Callable[[], Awaitable[bool]],
        failed: Callable[[Exception], None],
    ) -> None:
        self.seen: dict[str, dict[str, Any]] = {}
        self._adapter = adapter
        self._place = place
        self._on_line = on_line
        self._up = up
        self._paused = paused
        self._failed = failed
        self._client: Client | None = None
        self._tasks: set[asyncio.Task[None]] = set()
        self._requests: dict[tuple[str, int], asyncio.Task[None]] = {}
        """sender and message id of each request in progress -> its task"""
        self._partings: set[asyncio.Task[None]] = set()
        """tasks that close the clients of earlier incarnations"""
        self._trace: BinaryIO | None = None

    def write_to(self, trace: Path) -> None:
        """Open the trace of the incarnation that is about to start."""
        self._trace = trace.open("ab", buffering=0)

    def open(self) -> None:
        """Begin to probe a member that has just started."""
        self.seen = {}
        self._client = self._adapter.client(self._place)
        self._task(self._probe(self._client))

    def write(self, line: bytes) -> None:
        request = decode(line)
        if self._client is None:
            return
        if request.body["type"] == "init":
            self._task(self._init(request))
            return
        key = request.src, request.body["msg_id"]
        task = asyncio.get_running_loop().create_task(self._serve(request, self._client))
        self._requests[key] = task
        task.add_done_callback(lambda _: self._requests.pop(key, None))

    def in_progress(self, client: str, msg_id: int) -> bool:
        return (client, msg_id) in self._requests

    def note(self, event: Event) -> None:
        """Write an event to the trace of the present incarnation, or of the one that has just ended."""
        if self._trace is not None:
            self._trace.write(_encode(Line(time.monotonic_ns(), event.kind, event.data)) + b"\n")

    async def close(self) -> None:
        """End the conversation with one incarnation. Its client is closed once it has no requests in progress."""
        await _cancel(self._tasks)
        if self._client is not None:
            parting = self._part(self._client, list(self._requests.values()))
            self._client = None
            self._partings.add(task := asyncio.get_running_loop().create_task(parting))
            task.add_done_callback(self._partings.discard)
        if self._trace is not None:
            self._trace.close()
            self._trace = None

    async def end(self) -> None:
        """Give up the requests in progress, and wait until all clients are closed."""
        await _cancel(self._requests.values())
        await asyncio.gather(*self._partings, return_exceptions=True)

    async def _part(self, client: Client, requests: list[asyncio.Task[None]]) -> None:
        await asyncio.gather(*requests, return_exceptions=True)
        await client.close()

    def _task(self, coroutine: Coroutine[Any, Any, None]) -> None:
        task = asyncio.get_running_loop().create_task(coroutine)
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)

    async def _init(self, request: Request) -> None:
        """Answer ``init`` as soon as the port for clients accepts connections."""
        while self._up():
            with suppress(OSError):
                if await listens(*self._place.door(self._adapter.port()), published=self._place.contained):
                    self._reply(request, {"type": "init_ok"})
                    return
            await asyncio.sleep(POLL_S)

    async def _serve(self, request: Request, client: Client) -> None:
        ASKING.set(request.src)
        kind = request.body["type"]
        body = {k: v for k, v in request.body.items() if k != "msg_id"}
        try:
            async with asyncio.timeout(PATIENCE_S):
                reply = {**await client.request(body), "type": f"{kind}_ok"}
        except RefusedError as e:
            reply = {"type": "error", "code": e.code, "text": str(e)}
        except HTTPError as e:
            reply = {"type": "error", "code": code_of(e.code), "text": str(e)}
        except (UnknownError, *FAILURES) as e:
            reply = {"type": "error", "code": CRASH, "text": f"{type(e).__name__}: {e}"}
        except Exception as e:  # noqa: BLE001  a user's adapter may raise anything: the run ends with its error
            hint = "where the server hung up, raise EOFError: the outcome is then unknown"
            self._broken(f"{blame(f'client on {kind}', e)}; {hint}")
            return
        self._reply(request, reply)

    def _reply(self, request: Request, body: dict[str, Any]) -> None:
        body = {**body, "in_reply_to": request.body["msg_id"]}
        name = self._place.name
        self._on_line(name, line(name, request.src, body).rstrip(b"\n"))

    async def _probe(self, client: Client) -> None:
        answered = time.monotonic()
        while self._up():
            try:
                async with asyncio.timeout(PROBE_TIMEOUT_S):
                    events = await self._adapter.probe(self._place, client)
                for event in events:
                    self._tell(event)
                answered = time.monotonic()
            except (RefusedError, UnknownError, *FAILURES):
                # The member is still starting, paused, or out of order. One that is paused keeps its role.
                if await self._paused():
                    answered = time.monotonic()
                elif time.monotonic() - answered > ROLE_LOST_S and "role" in self.seen:
                    self._tell(Event("role", {"role": "unknown"}))
            except Exception as e:  # noqa: BLE001  a user's adapter may raise anything
                self._broken(blame("probe", e))
                return
            await asyncio.sleep(PROBE_S)

    def _broken(self, why: str) -> None:
        """End the run: an adapter with an error cannot be relied on after that."""
        self._failed(OwnCodeError(one_line(f"adapter {self._adapter.name}: {why}")))

    def _tell(self, event: Event) -> None:
        """Write an event to the trace, if it differs from the last one of its kind."""
        if self.seen.get(event.kind) != event.data and self._trace is not None:
            self.seen[event.kind] = event.data
            self._trace.write(_encode(Line(time.monotonic_ns(), event.kind, event.data)) + b"\n")

    async def wall(self) -> tuple[int, int, int] | None:
        """Return this machine's monotonic clock before and after the request, and the member's wall clock, in ns."""
        if self._client is None:
            return None
        asked = time.monotonic_ns()
        try:
            async with asyncio.timeout(PROBE_TIMEOUT_S):
                told = await self._adapter.clock(self._client)
        except (RefusedError, UnknownError, *FAILURES):
            return None
        except Exception as e:  # noqa: BLE001  a user's adapter may raise anything
            self._broken(blame("clock", e))
            return None
        return None if told is None else (asked, time.monotonic_ns(), told)


async def _cancel(tasks: Iterable[asyncio.Task[None]]) -> None:
    ending = list(tasks)
    for task in ending:
        task.cancel()
    await asyncio.gather(*ending, return_exceptions=True)


def code_of(status: int) -> int:
    """Return Maelstrom's code for an HTTP status.

    With 4xx, 307 and 308 the request had no effect. After any other status the outcome is unknown, and the system
    gets a code of its own.
    """
    refused = status // 100 == CLIENT_ERROR and status != HTTPStatus.REQUEST_TIMEOUT
    elsewhere = status in (HTTPStatus.TEMPORARY_REDIRECT, HTTPStatus.PERMANENT_REDIRECT)
    return UNAVAILABLE if refused or elsewhere else OWN + status


async def listens(host: str, port: int, *, published: bool) -> bool:
    """Return whether a program listens at that address. Docker accepts connections to a ``published`` port even if no
    program listens, and then closes them.
    """
    try:
        async with asyncio.timeout(PROBE_TIMEOUT_S):
            reader, writer = await asyncio.open_connection(host, port)
    except (OSError, TimeoutError):
        return False
    try:
        if not published:
            return True
        async with asyncio.timeout(HUNG_UP_S):
            return bool(await reader.read(1))
    except TimeoutError:
        return True
    except OSError:
        return False
    finally:
        writer.close()
