"""Byzantine faults in real clusters. Built-in nodes misbehave on request; the harness alters others' messages."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Awaitable, Callable, Iterable, Sequence
from typing import Any, Protocol

import msgspec

from harness.errors import UsageError, as_usage_error
from harness.live.runtime import line
from harness.planning.random_streams import Stream
from nemeses.port import Lie
from nodes import kernel
from nodes.alterations import traced
from nodes.kernel import (
    MALFORMED_REQUEST,
    Effect,
    Event,
    Now,
    Receive,
    Reply,
    Request,
    Send,
    SetTimer,
    Timer,
    Trace,
)
from nodes.liar import Liar
from workloads.port import CallTimeoutError

NS = 1_000_000_000

_decode = msgspec.json.Decoder().decode


def plan_of(lie: Lie) -> kernel.Lie:
    """Convert a ``nemeses`` Lie to the equivalent ``nodes`` type; those packages may not import each other."""
    return kernel.Lie(*msgspec.structs.astuple(lie))


class ByzantineControl(Protocol):
    """The interface for making one node Byzantine and counting its lies (falsified messages)."""

    @property
    def way(self) -> str:
        """The name of the node's current Byzantine behaviour; empty while it is honest."""
        ...

    @property
    def lies(self) -> int:
        """The number of times that the node has misbehaved, summed across restarts."""
        ...

    async def tell(self, lie: Lie) -> None:
        """Set the node's Byzantine behaviour. It persists across restarts."""
        ...

    async def started(self) -> None:
        """Reapply the behaviour after the node has restarted and answered ``init``."""
        ...

    async def read(self) -> None:
        """Bring ``way`` and ``lies`` up to date."""
        ...


class NativeLiar:
    """Byzantine control of a built-in node through ``splitbrain_lie`` requests. The node counts its own lies."""

    def __init__(self, ask: Callable[[dict[str, Any]], Awaitable[dict[str, Any]]]) -> None:
        self._ask = ask
        self._lie = Lie()
        self._before = 0
        """how often the node misbehaved in its earlier incarnations, as far as it reported them"""
        self.way = ""
        self.lies = 0

    async def tell(self, lie: Lie) -> None:
        self._lie = lie
        await self._request({"lie": msgspec.to_builtins(lie)})

    async def started(self) -> None:
        self._before, self.way = self.lies, ""
        if self._lie.way:
            await self.tell(self._lie)

    async def read(self) -> None:
        """Fetch the node's lie count, resending the desired behaviour if the node has not applied it yet."""
        await (self._request({}) if self.way == self._lie.way else self.tell(self._lie))

    async def _request(self, change: dict[str, Any]) -> None:
        try:
            reply = await self._ask({"type": "splitbrain_lie", **change})
        except CallTimeoutError:
            return  # the node is dead, paused or too busy
        if reply.get("code") == MALFORMED_REQUEST:
            raise UsageError(str(reply.get("text")))
        if reply.get("type") == "splitbrain_lie_ok":
            self.way, self.lies = reply["way"], self._before + reply["lies"]


class Interceptor:
    """Byzantine control of a third-party program: the harness intercepts and alters its messages.

    ``write`` passes a line to the program. ``send(to, line)`` forwards its messages to peers, and ``reply(client,
    body)`` to clients.
    """

    def __init__(
        self,
        name: str,
        nodes: Sequence[str],
        choices: Stream,
        *,
        write: Callable[[bytes], None],
        send: Callable[[str, bytes], None],
        reply: Callable[[str, dict[str, Any]], object],
        trace: Callable[[str, dict[str, Any]], None],
    ) -> None:
        self._name = name
        self._nodes = frozenset(nodes)
        self._choices = choices
        self._write = write
        self._send = send
        self._reply = reply
        self._trace = trace
        self._heard = b""
        self._liar = Liar(self, name, {}, choices)
        self._liar.report = traced

    @property
    def way(self) -> str:
        return self._liar.plan.way

    @property
    def lies(self) -> int:
        return self._liar.lies

    async def tell(self, lie: Lie) -> None:
        with as_usage_error(ValueError):
            self._perform(self._liar.tell(plan_of(lie)))

    async def started(self) -> None:
        """Do nothing: the state lives in the harness and survives node restarts."""

    async def read(self) -> None:
        """Do nothing: the count is kept in the harness and is always current."""

    def hear(self, data: bytes) -> None:
        """Deliver an incoming message to the program, by way of the Byzantine wrapper."""
        self._heard = data
        match _decode(data):
            case {"src": src, "body": body} if src in self._nodes:
                self._event(Receive(src, body))
            case {"src": src, "body": {"msg_id": msg_id, **rest} as body} if "in_reply_to" not in rest:
                self._event(Request(src, msg_id, body))
            case _:
                self._write(data)  # an answer of a service such as lin-kv, which the program gets unchanged

    def handle(self, event: Event, now: Now) -> list[Effect]:
        """Write the pending incoming message to the program.

        This object stands in for the state machine that ``Liar`` normally wraps. It returns no effects, because
        the program's output arrives later through ``say``.
        """
        del event, now
        self._write(self._heard)
        return []

    def say(self, to: str, body: dict[str, Any]) -> None:
        """Forward a message from the program to a peer or client, applying the Byzantine behaviour."""
        if to in self._nodes:
            self._perform(self._liar.bend([Send(to, body)]))
        elif type(answered := body.get("in_reply_to")) is int:
            self._perform(self._liar.bend([Reply(to, answered, body)]))

    def _event(self, event: Event) -> None:
        time_ns = time.monotonic_ns()
        self._perform(self._liar.handle(event, Now(time_ns, time_ns)))

    def _perform(self, effects: Iterable[Effect]) -> None:
        for effect in effects:
            match effect:
                case Send():
                    self._send(effect.to, line(self._name, effect.to, effect.message))
                case Reply():
                    self._reply(effect.client, {**effect.body, "in_reply_to": effect.msg_id})
                case SetTimer():
                    delay_ns = self._choices.between(effect.delay_ns_min, effect.delay_ns_max)
                    loop = asyncio.get_running_loop()
                    loop.call_later(delay_ns / NS, self._event, Timer(effect.name))
                case Trace():
                    self._trace(effect.kind, effect.data)
