"""The client side of a request: timeouts, retries, reply quorums and error classification."""

from __future__ import annotations

from collections.abc import Callable, Container, Mapping, Sequence
from contextlib import suppress
from functools import partial
from typing import Any, Protocol

from checkers.formatting import canonical
from checkers.requests import ClientName
from harness.runtime import Believe
from nodes.description import Translate
from splitbrain_io.client_errors import REJECTED_FIRST, REJECTED_LAST
from workloads.port import CallError, CallTimeoutError

MS = 1_000_000
PAUSE_NS = 10 * MS
"""the pause before the first retry; it doubles three times"""

DEFINITE = frozenset({1, 10, 11, 12, 14, 20, 21, 22, 30})
"""Maelstrom error codes which guarantee that the request had no effect."""

UNAVAILABLE = 11
RETRIED = frozenset({0, 1, UNAVAILABLE, 13})
"""error codes after which another attempt, at another node, may succeed"""


class Wire(Protocol):
    """The subset of ``harness.runtime.Runtime`` needed to send client requests."""

    def now(self) -> int: ...
    async def sleep_until(self, time_ns: int) -> None: ...
    async def call(
        self, client: str, node: str, body: dict[str, Any], msg_id: int, timeout_ns: int
    ) -> dict[str, Any]: ...
    async def ask_all(
        self,
        client: str,
        nodes: Sequence[str],
        body: dict[str, Any],
        msg_id: int,
        timeout_ns: int,
        believe: Believe,
    ) -> dict[str, Any]: ...


LEAVE_TIMEOUT_NS = 500 * MS
LEAVE_PROCESS = 1_000_000_001
"""Base process number of the clients that send ``leave`` and ``force_leave``; node i uses this number plus i."""


async def farewell(wire: Wire, nodes: tuple[str, ...], node: str) -> None:
    """Ask a node to leave the cluster gracefully. Errors and timeouts are ignored."""
    client, msg_id = client_name(LEAVE_PROCESS + nodes.index(node)), wire.now() // MS + 1
    with suppress(CallTimeoutError):
        await wire.call(client, node, {"type": "leave"}, msg_id, LEAVE_TIMEOUT_NS)


async def expel(wire: Wire, nodes: tuple[str, ...], node: str) -> None:
    """Ask each of the other nodes in turn to remove ``node`` from the cluster, until one confirms."""
    client = client_name(LEAVE_PROCESS + nodes.index(node))
    for other in nodes:
        if other != node:
            body, msg_id = {"type": "force_leave", "member": node}, wire.now() // MS + 1
            with suppress(CallTimeoutError):
                reply = await wire.call(client, other, body, msg_id, LEAVE_TIMEOUT_NS)
                if reply["type"] == "force_leave_ok":
                    return


def client_name(process: int | str) -> str:
    """Return the Maelstrom client id for a process number."""
    return f"c{process}"


class ReplyQuorum:
    """A reply quorum for one request: a reply is accepted once ``needed`` nodes have sent identical ones.

    Rejections count as replies. "Unavailable" errors include the node's name, so no two of them are identical.
    If the replies are ``signed``, their field ``signature`` is not compared.
    """

    def __init__(self, needed: int, *, signed: bool = False) -> None:
        self._needed, self._signed = needed, signed
        self._texts: dict[str, bytes] = {}
        """node -> its answer as JSON text: answers are compared as texts, because 1 == True in Python"""

    def believe(self, node: str, body: dict[str, Any]) -> dict[str, Any] | None:
        if body.get("type") == "error" and body.get("code") in RETRIED - {UNAVAILABLE}:
            return None  # node-local failures do not count towards the quorum
        self._texts[node] = text = canonical({**body, "signature": None} if self._signed else body)
        return body if sum(other == text for other in self._texts.values()) >= self._needed else None


class Caller:
    """The request sender of one client process. A request is identified by the process and its ``msg_id``.

    ``answers`` is the number of identical replies required. It exceeds 1 for Byzantine systems, and each request
    then goes to all nodes. ``sign(client, msg_id, body)`` adds the client's signature. ``translate`` converts
    requests for a system with a different protocol. ``naming`` gives a process another name and numbering.

    If the system deduplicates requests (``sessions``), an unanswered request is retried at the next node with the
    same id until ``timeout_ns`` has passed. A failure is definite only if every attempt definitely failed.
    """

    def __init__(
        self,
        runtime: Wire,
        nodes: tuple[str, ...],
        process: int | str,
        timeout_ns: int,
        *,
        sessions: bool,
        answers: int = 1,
        sign: Callable[[str, int, dict[str, Any]], dict[str, Any]] | None = None,
        translate: Translate | None = None,
        pause_ns: int = PAUSE_NS,
        sessionless: Container[str] = (),
        signs_replies: bool = False,
        naming: Callable[[int], ClientName] | None = None,
    ) -> None:
        name = naming(process) if naming is not None and isinstance(process, int) else None
        self._signs_replies = signs_replies
        self._sessionless = sessionless
        self._pause_ns = pause_ns
        self._runtime = runtime
        self._nodes = nodes
        self._client = client_name(process) if name is None else str(name)
        self._timeout_ns = timeout_ns
        self._sessions = sessions
        self._answers = answers
        self._sign = sign
        self._translate = translate
        if translate is not None:
            # Translating a request may take extra reads. Send those as a separate client, because trace checkers
            # expect exactly one msg_id per client operation.
            self._reader = Caller(
                runtime,
                nodes,
                f"{process}-reader",
                timeout_ns,
                sessions=sessions,
                answers=answers,
                sign=sign,
                pause_ns=pause_ns,
                sessionless=sessionless,
                signs_replies=signs_replies,
            )
        self._msg_id = 0 if name is None else name.offset
        self.on_request: Callable[[Mapping[str, Any]], None] | None = None
        self.answered_by: str | None = None
        """The node that sent the last reply; None if a quorum of replies was required."""

    async def __call__(self, node: str, body: Mapping[str, Any]) -> dict[str, Any]:
        if self.on_request is not None:
            self.on_request(body)
        if self._translate is None:
            return await self._ask(node, body)
        self.answered_by = self._reader.answered_by = None
        reply = await self._translate(partial(self._ask, node), partial(self._reader, node), dict(body))
        self.answered_by = self.answered_by or self._reader.answered_by
        if reply["type"] == "error":
            raise CallError(reply["code"], reply["text"], definite=True)
        return reply

    async def _ask(self, node: str, body: Mapping[str, Any]) -> dict[str, Any]:
        runtime = self._runtime
        self._msg_id += 1
        msg_id, request = self._msg_id, dict(body)
        if self._sign is not None:
            request = self._sign(self._client, msg_id, request)
        believe = self._new_believe()
        sessions = self._sessions and body.get("type") not in self._sessionless
        attempt_ns = self._timeout_ns // 4 if sessions else self._timeout_ns
        deadline = runtime.now() + self._timeout_ns
        at = self._nodes.index(node)
        unknown = False
        outstanding = False
        """whether an attempt has timed out, so that its reply may still arrive"""
        rejection = ""
        """what the node that was asked first has answered: the history books a failure under that node"""
        silent = sessions and self._answers == 1
        """whether that node has not responded, so that another node's rejection says nothing about it"""
        pause = self._pause_ns
        while True:
            refusal: CallError | None = None
            patience = min(attempt_ns, deadline - runtime.now())
            try:
                asked = self._nodes if self._answers > 1 else self._nodes[at : at + 1]
                reply = await runtime.ask_all(self._client, asked, request, msg_id, patience, believe)
            except CallTimeoutError:
                unknown, outstanding = True, self._answers == 1
            else:
                if reply.get("type") != "error":
                    return reply
                code, text = reply.get("code", 13), str(reply.get("text", ""))
                unknown = unknown or code not in DEFINITE
                refusal = CallError(code, text, definite=not unknown, statements=reply.get("statements"))
                silent = silent and self.answered_by != node
                if code == UNAVAILABLE and self.answered_by == node:
                    rejection = f"{REJECTED_FIRST} ({code}: {text}), then "
            # Retry only if the system deduplicates requests (sessions). Never retry an error that a quorum agreed on,
            # or whose code is not in ``RETRIED``.
            last = not sessions or (
                refusal is not None and (self._answers > 1 or refusal.code not in RETRIED)
            )
            if last or runtime.now() + pause >= deadline:
                if refusal is None:
                    raise CallTimeoutError(f"{rejection}no response in time")
                if silent and unknown and refusal.code == UNAVAILABLE:
                    raise CallTimeoutError(f"{REJECTED_LAST} by {self.answered_by} ({refusal})")
                raise refusal
            resume = runtime.now() + pause
            if outstanding and (late := await self._late_reply(request, msg_id, pause)) is not None:
                if late.get("type") != "error":
                    return late
                code, text = late.get("code", 13), str(late.get("text", ""))
                if code not in RETRIED:
                    raise CallError(code, text, definite=False)
                silent = silent and self.answered_by != node
                if code == UNAVAILABLE and self.answered_by == node:
                    rejection = f"{REJECTED_FIRST} ({code}: {text}), then "
            if runtime.now() < resume:
                await runtime.sleep_until(resume)
            pause = min(2 * pause, 8 * self._pause_ns)
            at = (at + 1) % len(self._nodes)

    def _new_believe(self) -> Believe:
        """Return what decides which reply to a new request is accepted."""
        if self._answers > 1:
            return ReplyQuorum(self._answers, signed=self._signs_replies).believe
        return self._accept_reply

    async def _late_reply(self, request: dict[str, Any], msg_id: int, wait_ns: int) -> dict[str, Any] | None:
        """Wait for the reply to an attempt that has timed out, without sending anything."""
        try:
            return await self._runtime.ask_all(self._client, (), request, msg_id, wait_ns, self._accept_reply)
        except CallTimeoutError:
            return None

    def _accept_reply(self, node: str, answer: dict[str, Any]) -> dict[str, Any]:
        """Record ``node`` as the responder and return its reply unchanged."""
        self.answered_by = node
        return answer
