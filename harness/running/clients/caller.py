"""The client side of a request: timeouts, retries, reply quorums and error classification."""

from __future__ import annotations

from collections.abc import Callable, Container, Mapping, Sequence
from contextlib import suppress
from functools import partial
from typing import Any, Protocol

from checkers.formatting import canonical
from checkers.requests import ClientName
from harness.runtime import RESPONDERS, Believe
from nodes.description import Translate
from splitbrain_io.client_errors import REJECTED_FIRST, REJECTED_LAST
from workloads.port import CallError, CallTimeoutError

MS = 1_000_000
PAUSE_NS = 10 * MS
"""A client pauses this long before its first retry. The pause doubles with each further retry."""
PAUSE_GROWTH_MAX = 8
"""The pause between retries grows to at most this multiple of the first."""
ATTEMPTS_PER_TIMEOUT = 4
"""If a request may be retried, each attempt waits for the request's timeout divided by this number."""

DEFINITE = frozenset({1, 10, 11, 12, 14, 20, 21, 22, 30})
"""These error codes of Maelstrom guarantee that the request had no effect."""

TIMEOUT = 0
NODE_NOT_FOUND = 1
UNAVAILABLE = 11
CRASH = 13
RETRIED = frozenset({TIMEOUT, NODE_NOT_FOUND, UNAVAILABLE, CRASH})
"""After one of these error codes, another attempt at another node may succeed."""
NODE_LOCAL = RETRIED - {UNAVAILABLE}
"""These error codes describe a failure of one node, so they do not count towards a quorum of replies."""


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
"""The client that asks for the removal of node i has this process number plus i."""


def _leave_msg_id(wire: Wire) -> int:
    """Return a positive message id that grows with time, because the clients that remove nodes keep no counter."""
    return wire.now() // MS + 1


async def farewell(wire: Wire, nodes: tuple[str, ...], node: str) -> None:
    """Ask a node to leave the cluster gracefully. Errors and timeouts are ignored."""
    client = client_name(LEAVE_PROCESS + nodes.index(node))
    msg_id = _leave_msg_id(wire)
    with suppress(CallTimeoutError):
        await wire.call(client, node, {"type": "leave"}, msg_id, LEAVE_TIMEOUT_NS)


async def expel(wire: Wire, nodes: tuple[str, ...], node: str) -> None:
    """Ask each of the other nodes in turn to remove ``node`` from the cluster, until one confirms."""
    client = client_name(LEAVE_PROCESS + nodes.index(node))
    for other in nodes:
        if other != node:
            body = {"type": "force_leave", "member": node}
            msg_id = _leave_msg_id(wire)
            with suppress(CallTimeoutError):
                reply = await wire.call(client, other, body, msg_id, LEAVE_TIMEOUT_NS)
                if reply["type"] == "force_leave_ok":
                    return


def client_name(process: int | str) -> str:
    """Return the Maelstrom client id for a process number."""
    return f"c{process}"


def _code_and_text(error: dict[str, Any]) -> tuple[Any, str]:
    """Return the code and the text of an error reply. One without a code counts as a crash."""
    return error.get("code", CRASH), str(error.get("text", ""))


def _quoted_rejection(code: Any, text: str) -> str:
    """Return a prefix that quotes an "unavailable" error in the text of a later timeout, or "" for other errors."""
    return f"{REJECTED_FIRST} ({code}: {text}), then " if code == UNAVAILABLE else ""


class ReplyQuorum:
    """A reply quorum for one request: a reply is accepted once ``needed`` nodes have sent identical ones.

    Rejections count as replies. "Unavailable" errors include the node's name, so no two of them are identical.
    If the replies are ``signed``, their field ``signature`` is not compared.
    """

    def __init__(self, needed: int, *, signed: bool = False) -> None:
        self._needed = needed
        self._signed = signed
        self._replies: dict[str, bytes] = {}
        """This maps each node to its reply as JSON. Replies are compared as text, because 1 == True in Python."""
        self.agreeing: list[str] = []
        """These nodes sent the reply that was accepted."""

    def believe(self, node: str, body: dict[str, Any]) -> dict[str, Any] | None:
        """Count a node's reply. Return it if it now has a quorum, or else None."""
        if body.get("type") == "error" and body.get("code") in NODE_LOCAL:
            return None
        text = canonical({**body, "signature": None} if self._signed else body)
        self._replies[node] = text
        identical = [sender for sender, reply in self._replies.items() if reply == text]
        if len(identical) < self._needed:
            return None
        self.agreeing = sorted(identical)
        return body


class Caller:
    """The request sender of one client process. A request is identified by the process and its ``msg_id``.

    ``answers`` is the number of identical replies required. It exceeds 1 for Byzantine systems, and each request
    then goes to all nodes. ``sign(client, msg_id, body)`` adds the client's signature. ``translate`` converts
    requests for a system with a different protocol. ``naming`` gives a process another client name, and an
    offset for its message ids.

    If the system deduplicates requests (``sessions``), an unanswered request is retried at the next node with the
    same id until ``timeout_ns`` has passed. The request types in ``sessionless`` are never retried. A failure is
    definite only if every attempt definitely failed.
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
        self._replies_needed = answers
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
        """This is called with the body of each request, before it is translated."""
        self.answered_by: str | None = None
        """This node sent the last reply. It is None if a quorum of replies was required."""
        self.responders: list[str] | None = None
        """These nodes sent the last reply, if it needed a quorum or says that the client was redirected."""

    async def __call__(self, node: str, body: Mapping[str, Any]) -> dict[str, Any]:
        """Send a request and return its reply. Raises CallError, or CallTimeoutError if no reply came in time."""
        if self.on_request is not None:
            self.on_request(body)
        if self._translate is None:
            return await self._ask(node, body)
        self.answered_by = None
        self.responders = None
        self._reader.answered_by = None
        reply = await self._translate(partial(self._ask, node), partial(self._reader, node), dict(body))
        if self.answered_by is None and self.responders is None:  # The translation needed only reads.
            self.answered_by = self._reader.answered_by
            self.responders = self._reader.responders
        if reply["type"] == "error":
            raise CallError(reply["code"], reply["text"], definite=True)
        return reply

    async def _ask(self, node: str, body: Mapping[str, Any]) -> dict[str, Any]:
        """Send one request to ``node``. If that is safe, retry it at the following nodes until the timeout."""
        runtime = self._runtime
        self._msg_id += 1
        msg_id = self._msg_id
        request = dict(body) if self._sign is None else self._sign(self._client, msg_id, dict(body))
        self.responders = None
        reply_filter = self._new_reply_filter()
        may_retry = self._sessions and body.get("type") not in self._sessionless
        attempt_ns = self._timeout_ns // ATTEMPTS_PER_TIMEOUT if may_retry else self._timeout_ns
        deadline_ns = runtime.now() + self._timeout_ns
        node_index = self._nodes.index(node)
        asks_all_nodes = self._replies_needed > 1
        may_have_effect = False
        may_reply_late = False
        """Once an attempt has timed out, its reply may still arrive."""
        first_rejection = ""
        """The history blames a failure on ``node``, so the text of a final timeout quotes that node's rejection."""
        is_node_silent = may_retry and not asks_all_nodes
        """While ``node`` has not responded, the rejection of another node says nothing about it."""
        pause_ns = self._pause_ns
        while True:
            refusal: CallError | None = None
            wait_ns = min(attempt_ns, deadline_ns - runtime.now())
            recipients = self._nodes if asks_all_nodes else (self._nodes[node_index],)
            try:
                reply = await runtime.ask_all(
                    self._client, recipients, request, msg_id, wait_ns, reply_filter
                )
            except CallTimeoutError:
                may_have_effect = True
                may_reply_late = not asks_all_nodes
            else:
                if reply.get("type") != "error":
                    return reply
                code, text = _code_and_text(reply)
                if code not in DEFINITE:
                    may_have_effect = True
                refusal = CallError(
                    code, text, definite=not may_have_effect, statements=reply.get("statements")
                )
                if self.answered_by == node:
                    is_node_silent = False
                    first_rejection = _quoted_rejection(code, text) or first_rejection
            # Retry only if the system deduplicates requests (sessions). Never retry an error that a quorum agreed on,
            # or whose code is not in ``RETRIED``.
            is_final_refusal = refusal is not None and (asks_all_nodes or refusal.code not in RETRIED)
            if not may_retry or is_final_refusal or runtime.now() + pause_ns >= deadline_ns:
                if refusal is None:
                    raise CallTimeoutError(f"{first_rejection}no response in time")
                if is_node_silent and may_have_effect and refusal.code == UNAVAILABLE:
                    raise CallTimeoutError(f"{REJECTED_LAST} by {self.answered_by} ({refusal})")
                raise refusal
            # Pause before the next attempt, and meanwhile listen for the reply to an earlier one.
            resume_ns = runtime.now() + pause_ns
            late_reply = await self._late_reply(request, msg_id, pause_ns) if may_reply_late else None
            if late_reply is not None:
                if late_reply.get("type") != "error":
                    return late_reply
                code, text = _code_and_text(late_reply)
                if code not in RETRIED:
                    raise CallError(code, text, definite=False)
                if self.answered_by == node:
                    is_node_silent = False
                    first_rejection = _quoted_rejection(code, text) or first_rejection
            if runtime.now() < resume_ns:
                await runtime.sleep_until(resume_ns)
            pause_ns = min(2 * pause_ns, PAUSE_GROWTH_MAX * self._pause_ns)
            node_index = (node_index + 1) % len(self._nodes)

    def _new_reply_filter(self) -> Believe:
        """Return the function that decides which reply to a new request is accepted."""
        if self._replies_needed > 1:
            return partial(self._count_reply, ReplyQuorum(self._replies_needed, signed=self._signs_replies))
        return self._accept_reply

    async def _late_reply(self, request: dict[str, Any], msg_id: int, wait_ns: int) -> dict[str, Any] | None:
        """Wait for the reply to an attempt that has timed out, without sending anything."""
        try:
            return await self._runtime.ask_all(self._client, (), request, msg_id, wait_ns, self._accept_reply)
        except CallTimeoutError:
            return None

    def _accept_reply(self, node: str, answer: dict[str, Any]) -> dict[str, Any]:
        """Record ``node`` as the responder and return its reply."""
        self.answered_by = node
        self.responders = answer.pop(RESPONDERS) if RESPONDERS in answer else None
        return answer

    def _count_reply(self, quorum: ReplyQuorum, node: str, answer: dict[str, Any]) -> dict[str, Any] | None:
        accepted = quorum.believe(node, answer)
        if accepted is not None:
            self.responders = quorum.agreeing
        return accepted
