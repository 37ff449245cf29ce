"""Drops replies among the JSON messages that the harness carries. Their requests then time out."""

from __future__ import annotations

import re
from typing import Any

import msgspec

from nemeses.port import Link
from nemeses.types.lose_reply import Exchange, ReplyLoss


class _Message(msgspec.Struct):
    body: dict[str, Any]


_decode = msgspec.json.Decoder(_Message).decode
_encode = msgspec.json.Encoder().encode


class MessageReplies:
    """Follows requests and replies while any loss is active. A reply is a message that has ``in_reply_to``."""

    def __init__(self, pattern: str | None) -> None:
        self._pattern = None if pattern is None else re.compile(pattern.encode())
        self._losses: list[ReplyLoss] = []
        self._exchanges: dict[Link, Exchange] = {}
        self._requests: dict[tuple[str, str, str], bytes] = {}
        """(server, client, message id) -> a request that has no reply yet"""

    async def lose(self, loss: ReplyLoss) -> None:
        loss.pattern = self._pattern
        loss.resets = False
        self._losses.append(loss)

    async def deliver(self, loss: ReplyLoss) -> None:
        self._losses.remove(loss)
        if not self._losses:
            self._exchanges.clear()
            self._requests.clear()

    def passes(self, src: str, dst: str, line: bytes) -> bool:
        """Note a message between two nodes, and return whether to deliver it."""
        if not self._losses:
            return True
        body = _body(line)
        self._remember(dst, src, body)
        return not self.drops((src, dst), dst, body)

    def asked(self, client: str, node: str, line: bytes) -> None:
        """Note the request of one of the harness's clients."""
        if self._losses:
            self._remember(node, client, _body(line))

    def drops(self, link: Link, client: str, body: dict[str, Any]) -> bool:
        """Decide whether to drop a message to ``client`` on ``link``, which is a (server, client) pair."""
        if not self._losses or body.get("in_reply_to") is None:
            return False
        exchange = self._exchanges.setdefault(link, Exchange(link))
        exchange.request = self._requests.pop((link[0], client, str(body["in_reply_to"])), b"")
        reply = _encode(body)
        return any(loss.drops(exchange, reply) for loss in self._losses)

    def _remember(self, server: str, client: str, body: dict[str, Any]) -> None:
        if "msg_id" in body and body.get("in_reply_to") is None:
            type_first = {"type": body.get("type"), **body}  # the first words decide the kind of a request
            self._requests[server, client, str(body["msg_id"])] = _encode(type_first)


def _body(line: bytes) -> dict[str, Any]:
    """Return a message's body; an empty one if it is no JSON object."""
    try:
        return _decode(line).body
    except msgspec.MsgspecError, UnicodeDecodeError, RecursionError:
        return {}
