"""Runs the harness's coroutines in real time: ``harness.runtime.Runtime`` over asyncio."""

from __future__ import annotations

import asyncio
import time
from collections import deque
from collections.abc import Awaitable, Callable, Container, Coroutine, Iterable, Sequence
from typing import Any, TypeVar

import msgspec

from harness.eager import Eager, Handover
from harness.live.deadlines import Deadlines
from harness.runtime import Believe, Mailbox
from workloads.port import CallTimeoutError

T = TypeVar("T")

_encode = msgspec.json.Encoder().encode


class Message(msgspec.Struct, gc=False):
    """A message in Maelstrom's JSON protocol."""

    src: str
    dest: str
    body: Any


def line(src: str, dest: str, body: Any) -> bytes:
    """Encode one message as a line of JSON."""
    return _encode(Message(src, dest, body)) + b"\n"


class _Pending(msgspec.Struct):
    """A request that waits for its reply."""

    nodes: Sequence[str]
    reply: Handover[dict[str, Any] | None]
    """gets None if the request times out"""
    believe: Believe


class LiveMailbox:
    def __init__(self, loop: asyncio.AbstractEventLoop) -> None:
        self._loop = loop
        self._items: deque[Any] = deque()
        self._waiting: Handover[None] | None = None
        self._timer: asyncio.TimerHandle | None = None
        self._timer_at_ns: int | None = None
        """The timer stays set after an item arrives, because the next wait often has the same deadline."""

    def put(self, item: Any) -> None:
        self._items.append(item)
        if self._waiting is not None:
            self._waiting.give(None)

    def __len__(self) -> int:
        return len(self._items)

    async def take(self, deadline_ns: int | None) -> Any:
        """Wait for the next item; None if the monotonic clock reaches the deadline first."""
        if self._items:
            await asyncio.sleep(0)  # a reader that causes its own items must not block the event loop
        else:
            if deadline_ns != self._timer_at_ns:
                self._set_timer(deadline_ns)
            self._waiting = Handover(loop=self._loop)
            try:
                await self._waiting
            finally:
                self._waiting = None
        return self._items.popleft() if self._items else None

    def _set_timer(self, deadline_ns: int | None) -> None:
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None
        self._timer_at_ns = deadline_ns
        if deadline_ns is not None:
            self._timer = self._loop.call_at(deadline_ns / 1e9, self._expire)

    def _expire(self) -> None:
        self._timer = self._timer_at_ns = None
        if self._waiting is not None:
            self._waiting.give(None)


def _time_out(reply: Handover[dict[str, Any] | None]) -> None:
    reply.set_result(None)


class LiveRuntime:
    """A real-time runtime whose clock starts at ``begin``. It sends requests through ``post(client, node, line)``."""

    def __init__(self, post: Callable[[str, str, bytes], None]) -> None:
        self._post = post
        self._loop = asyncio.get_running_loop()
        self._waiting: dict[tuple[str, int], _Pending] = {}
        self._deadlines = Deadlines(self._loop)
        self._tasks: set[asyncio.Future[None]] = set()
        self.failed: asyncio.Future[None] = self._loop.create_future()
        """a future that gets the first exception of a spawned coroutine"""
        self.origin_ns = 0
        self.begin()

    def begin(self) -> None:
        """Set the time to 0: the run starts now."""
        self.origin_ns = time.monotonic_ns()

    def now(self) -> int:
        return time.monotonic_ns() - self.origin_ns

    @property
    def has_failed(self) -> bool:
        """Always false: only the checkers can tell whether a real node has a defect."""
        return False

    async def rest_until(self, time_ns: int) -> None:
        await self.sleep_until(time_ns)

    def on_prompt(self, prompt: Callable[..., bool]) -> None:
        """Do nothing: in real time, no request can be timed to a node's step."""

    def wrote(self, node: str) -> None:
        """Do nothing, as for ``on_prompt``."""

    async def sleep_until(self, time_ns: int) -> None:
        await asyncio.sleep(max(0, time_ns - self.now()) / 1e9)

    async def call(
        self, client: str, node: str, body: dict[str, Any], msg_id: int, timeout_ns: int
    ) -> dict[str, Any]:
        """Send a request and wait for its reply's body, errors included. Raises CallTimeoutError."""
        return await self.ask_all(client, (node,), body, msg_id, timeout_ns, lambda _, answer: answer)

    async def ask_all(
        self,
        client: str,
        nodes: Sequence[str],
        body: dict[str, Any],
        msg_id: int,
        timeout_ns: int,
        believe: Believe,
    ) -> dict[str, Any]:
        asked = self._waiting[client, msg_id] = _Pending(nodes, Handover(loop=self._loop), believe)
        self._deadlines.add(asked.reply, timeout_ns / 1e9, _time_out)
        try:
            for node in nodes:
                self._post(client, node, line(client, node, {**body, "msg_id": msg_id}))
            reply = await asked.reply
        finally:
            if self._waiting.get((client, msg_id)) is asked:
                del self._waiting[client, msg_id]
        if reply is None:
            raise CallTimeoutError(f"{', '.join(nodes)} did not respond within {timeout_ns / 1e9:g} s")
        return reply

    def refuse(self, node: str, body: dict[str, Any], *, but: Container[str]) -> None:
        """Complete the pending requests addressed only to ``node`` with the error reply ``body``.

        Two kinds of request stay pending: those sent by a client in ``but``, and those for which
        ``in_progress`` is true.
        """
        for (client, msg_id), asked in self._waiting.items():
            alone = asked.nodes == (node,) and client not in but and not asked.reply.done()
            if alone and not self.in_progress(node, client, msg_id):
                asked.reply.set_result(dict(body))

    def in_progress(self, node: str, client: str, msg_id: int) -> bool:
        """Return whether a pending request can still get a reply after its node has exited. False unless
        overridden.
        """
        del node, client, msg_id
        return False

    def under_way(self, node: str) -> int:
        """Count the requests that the node has not answered yet."""
        return sum(node in asked.nodes for asked in self._waiting.values())

    def replied(self, node: str, client: str, body: dict[str, Any]) -> bool:
        """Deliver a node's reply to the client's request. Return False if that is no longer pending."""
        in_reply_to = body.pop("in_reply_to", None)
        asked = self._waiting.get((client, in_reply_to)) if isinstance(in_reply_to, int) else None
        if asked is None or asked.reply.done():
            return False
        believed = asked.believe(node, body)
        if believed is not None:
            asked.reply.give(believed)
        return True

    def mailbox(self) -> LiveMailbox:
        return LiveMailbox(self._loop)

    async def receive(self, mailbox: Mailbox, deadline_ns: int | None) -> Any:
        assert isinstance(mailbox, LiveMailbox)
        return await mailbox.take(None if deadline_ns is None else self.origin_ns + deadline_ns)

    def spawn(self, coroutine: Coroutine[Any, Any, None]) -> None:
        task = self._loop.create_task(coroutine)
        self._tasks.add(task)
        task.add_done_callback(self._ended)

    def spawn_plain(self, coroutine: Coroutine[Any, Any, None]) -> None:
        task = Eager(self._loop, coroutine, self._ended)
        if not task.done():
            self._tasks.add(task)

    def run_plain(self, coroutine: Coroutine[Any, Any, T]) -> Awaitable[T]:
        return Eager(self._loop, coroutine)

    async def cancel(self) -> None:
        """Cancel all spawned coroutines and wait for their end."""
        await cancel_all(self._tasks)

    def _ended(self, task: asyncio.Future[None]) -> None:
        self._tasks.discard(task)
        if not task.cancelled() and (error := task.exception()) is not None and not self.failed.done():
            self.failed.set_exception(error)


async def cancel_all(tasks: Iterable[asyncio.Future[Any]]) -> None:
    """Cancel the tasks, and wait for their end."""
    ending = list(tasks)
    for task in ending:
        task.cancel()
    await asyncio.gather(*ending, return_exceptions=True)
