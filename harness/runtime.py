"""The interface by which the harness's own coroutines read the time, wait, and call nodes.

The simulation implements it in virtual time, live environments by asyncio. So the interpreter, the clients, the
nemesis driver and the recorder are written only once.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Coroutine, Sequence
from typing import Any, Protocol, TypeVar

T = TypeVar("T")

Believe = Callable[[str, dict[str, Any]], dict[str, Any] | None]
"""gets a node and its answer; returns the answer that the client accepts, or None if it must wait for others"""
RESPONDERS = "splitbrain_responders"
"""the field of a reply in which an adapter's channel lists the nodes to which its client was redirected"""


class Mailbox(Protocol):
    """An unbounded queue with one reader. ``put`` never waits."""

    def put(self, item: Any) -> None: ...
    def __len__(self) -> int: ...


class Runtime(Protocol):
    def now(self) -> int:
        """Return the time since the start of the run, in nanoseconds."""
        ...

    async def sleep_until(self, time_ns: int) -> None: ...

    async def call(
        self, client: str, node: str, body: dict[str, Any], msg_id: int, timeout_ns: int
    ) -> dict[str, Any]:
        """Send a request as ``client`` and return the reply's body, even of an error. Raises CallTimeoutError."""
        ...

    async def ask_all(
        self,
        client: str,
        nodes: Sequence[str],
        body: dict[str, Any],
        msg_id: int,
        timeout_ns: int,
        believe: Believe,
    ) -> dict[str, Any]:
        """Send one request to all nodes. Returns the first answer that ``believe`` accepts.

        Without ``nodes``, only wait for a reply to an earlier copy of the request. Raises CallTimeoutError.
        """
        ...

    def mailbox(self) -> Mailbox: ...

    async def receive(self, mailbox: Mailbox, deadline_ns: int | None) -> Any:
        """Wait for the next item; None if the deadline passes first."""
        ...

    def spawn(self, coroutine: Coroutine[Any, Any, None]) -> None:
        """Start a coroutine as a background task. An exception in it aborts the run."""
        ...

    def spawn_plain(self, coroutine: Coroutine[Any, Any, None]) -> None:
        """A faster ``spawn``, for a coroutine that awaits only this runtime. It may start within this call."""
        ...

    def run_plain(self, coroutine: Coroutine[Any, Any, T]) -> Awaitable[T]:
        """Return a faster way to await a coroutine that awaits only this runtime."""
        ...
