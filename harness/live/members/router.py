"""The router of messages: between members, to the harness's clients, and to the services that members may call."""

from __future__ import annotations

import re
import time
from collections.abc import Callable, Mapping
from itertools import count
from typing import Any

import msgspec

from harness.live.members.liars import Interceptor
from harness.live.members.maelstrom_services import Service
from harness.live.members.member import Member
from harness.live.runtime import line

GARBAGE_KEPT = 100
NOT_SUPPORTED = 10


class _Envelope(msgspec.Struct, gc=False):
    src: str
    dest: str
    body: msgspec.Raw


_envelope = msgspec.json.Decoder(_Envelope).decode
_body = msgspec.json.Decoder(dict[str, Any]).decode


def _interceptor(member: Member) -> Interceptor | None:
    """Return the object that alters this program's messages to make it lie; None while it is honest."""
    byzantine = member.byzantine
    return byzantine if isinstance(byzantine, Interceptor) and byzantine.way else None


def parse_error(data: bytes) -> str:
    """Return why a line is not a valid Maelstrom message."""
    try:
        _envelope(data)
    except (msgspec.MsgspecError, UnicodeDecodeError) as e:
        return str(e)
    return "its body is not a JSON object"


class Router:
    """Routes messages: ``send(src, dest, line)`` to other nodes, ``replied(node, client, body)`` to clients.

    If ``numbered``, each message to a node gets an ``id``, as in Maelstrom.
    """

    def __init__(
        self,
        members: Mapping[str, Member],
        services: Mapping[str, Service],
        send: Callable[[str, str, bytes], None],
        replied: Callable[[str, str, dict[str, Any]], object],
        *,
        numbered: bool,
    ) -> None:
        self._ids = count() if numbered else None
        self._members = members
        self._services = services
        self._send = send
        self._replied = replied
        self.on_served: Callable[[str, str, bytes], None] = lambda _src, _dest, _line: None
        """sees each message to or from a service"""

    def arrived(self, node: str) -> None:
        """Count a message that reached a node while it was paused."""
        member = self._members[node]
        if member.holds > member.machine.short:
            member.stalled += 1
        elif member.holds:
            member.machine.waited += 1

    def deliver(self, node: str, data: bytes) -> None:
        """Hand a message to a node, or keep it until the node has answered ``init``."""
        member = self._members[node]
        if member.ready and not member.initialised:
            member.early.append(data)
        else:
            self.hand(node, data)

    def hand(self, node: str, data: bytes) -> None:
        self.arrived(node)
        member = self._members[node]
        member.unanswered += 1
        if member.ready:
            if self._ids is not None:
                message = _envelope(data)
                data = b'{"id":%d,%b' % (next(self._ids), line(message.src, message.dest, message.body)[1:])
            interceptor = _interceptor(member)
            (member.channel.write if interceptor is None else interceptor.hear)(data)

    def admit(self, node: str) -> None:
        """Mark the node as initialised and deliver the messages queued for it."""
        member = self._members[node]
        member.initialised = True
        early, member.early = member.early, []
        for data in early:
            self.hand(node, data)

    def on_line(self, node: str, data: bytes) -> None:
        try:
            envelope = _envelope(data)
        except msgspec.MsgspecError, UnicodeDecodeError:
            self._on_garbage(node, data)
            return
        member = self._members[node]
        member.spoke_ns, member.unanswered = time.monotonic_ns(), 0
        dest = envelope.dest
        interceptor = _interceptor(member)
        if dest in self._members and (interceptor is None or dest == node):
            if dest == node:
                self.deliver(node, data + b"\n")
            else:
                self._send(node, dest, data + b"\n")
            return
        try:
            body = _body(envelope.body)
        except msgspec.MsgspecError, UnicodeDecodeError, RecursionError:
            self._on_garbage(node, data)
            return
        service = self._services.get(dest)
        if interceptor is not None and service is None:
            interceptor.say(dest, body)
        elif service is None:
            if not isinstance(body.get("in_reply_to"), int):  # neither for a node or a service, nor a reply
                self._keep_dropped(node, data)
            self._replied(node, dest, body)
        else:
            self._serve(node, envelope, body)

    def _serve(self, node: str, request: _Envelope, body: dict[str, Any]) -> None:
        self.on_served(node, request.dest, line(node, request.dest, request.body))
        reply = {**self._services[request.dest](node, body), "in_reply_to": body.get("msg_id")}
        if reply.get("code") == NOT_SUPPORTED and body.get("in_reply_to") is not None:
            return  # the node has answered an answer, and would do so for ever
        response = line(request.dest, node, reply)
        self.on_served(request.dest, node, response)
        if re.fullmatch(r"c\d+", request.src):  # the node has forwarded a client's request unchanged
            self._replied(node, request.src, reply)
        else:  # even before init_ok: the node may need this reply to finish initialising
            self.hand(node, response)

    def _keep_dropped(self, node: str, data: bytes) -> None:
        """Count a line that nobody receives, and save it if it is among the node's first."""
        member = self._members[node]
        member.garbage += 1
        if member.garbage <= GARBAGE_KEPT:
            with (member.folder / "garbage.log").open("ab") as file:
                file.write(data[:1000] + b"\n")

    def _on_garbage(self, node: str, data: bytes) -> None:
        if not data.strip():
            return
        self._keep_dropped(node, data)
        member = self._members[node]
        if member.first_garbage is not None and not member.first_garbage.done():
            member.first_garbage.set_result(data)
