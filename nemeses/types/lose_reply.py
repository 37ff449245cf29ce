"""Lost replies: a server receives a request and answers, but the reply is dropped and the connection is reset.

The client cannot know whether its request took effect, so this fault tests retries. It works on any TCP protocol. A
reply is whatever the server sends next, and the server is the side that accepted the connection.

Most replies belong to handshakes and polls. So a random number of each connection's first replies is spared, and rare
kinds of reply, and kinds that were seldom dropped so far, are preferred.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import AsyncIterator, Iterable
from contextlib import asynccontextmanager
from typing import Any, Protocol

from nemeses.draws import Draws
from nemeses.family import (
    BETWEEN,
    REACHABLE,
    TIMELY_MESSAGES,
    Effect,
    Family,
    Parameter,
    Shape,
    Words,
    linger,
)
from nemeses.fault import Fault
from nemeses.links import OTHERS, counted
from nemeses.phrases import Phrase, mapping
from nemeses.port import BasePort, Link
from nemeses.targets import resolve
from splitbrain_io.english import listing

NAME = "lose-reply"
CLIENTS = "clients"
"""stands for the harness's own clients, in place of a node"""
SPARED = (0, 0, 0, 1, 2, 4, 8)
"""choices for the number of a connection's first replies that always arrive"""
REQUEST_BYTES, HEAD_BYTES = 4096, 64
"""how much of a request a pattern is matched against, and how much of it decides its kind"""
IDLE = "no reply was dropped: the server must be named first, and it must get requests during the fault"

_TLS_RECORD = re.compile(rb"[\x14-\x17]\x03[\x00-\x04]")
_WORD = re.compile(rb"[A-Za-z_]{4,}")
_COMMAND = re.compile(rb"\b[A-Z]{3,}\b")
_ANY_CASE = re.compile(
    rb"\A\*\d+\r\n\$\d+\r\n[a-z]+\r\n"
    rb"|(?<![^\0\3])\s*(?:select|insert into|update|delete from|begin|commit|rollback)(?![^\s\0;])",
    re.IGNORECASE,
)
"""Redis commands and SQL statements, which some clients send in lower case"""


class Exchange:
    """What is known of one connection: its latest request, and how many replies it has had."""

    def __init__(self, link: Link) -> None:
        self.link = link
        """(server, client)"""
        self.request = b""
        self.is_answered = False
        self.spared: int | None = None

    def asked(self, data: bytes) -> None:
        self.request = (data if self.is_answered else self.request + data)[:REQUEST_BYTES]
        self.is_answered = False

    @property
    def head(self) -> bytes:
        """The start of the request, without a binary header of a type and a length, such as PostgreSQL's.

        It is empty with TLS, whose ciphertext has letters only by chance.
        """
        if _TLS_RECORD.match(self.request):
            return b""
        start = 5 if self.request[1:3] == b"\0\0" else 0
        return self.request[start : start + HEAD_BYTES]


class ReplyLoss:
    """Chooses the replies that one fault drops on ``links``, which are (server, client) pairs, and counts them."""

    def __init__(self, links: Iterable[Link], share_ppm: int, draws: Draws) -> None:
        self.links = frozenset(links)
        self.pattern: re.Pattern[bytes] | None = None
        """if set, only a reply that matches, or whose request matches, is dropped"""
        self.resets = True
        """whether a dropped reply's connection is reset; if not, its request times out"""
        self.lost: Counter[str] = Counter()
        """``server>client`` -> dropped replies"""
        self.commands: Counter[str] = Counter()
        """the capitalized words at the start of a request, such as ``INSERT INTO`` -> dropped replies"""
        self._share_ppm = share_ppm
        self._draws = draws
        self._seen: Counter[object] = Counter()
        self._dropped: Counter[object] = Counter()
        self._replies = 0

    def drops(self, exchange: Exchange, reply: bytes) -> bool:
        """Decide whether to drop the reply that begins with ``reply``."""
        if exchange.link not in self.links:
            return False
        kind = (exchange.link, *_WORD.findall(exchange.head)[:2], len(reply).bit_length() // 2)
        self._seen[kind] += 1
        self._replies += 1
        if not self._is_eligible(exchange, reply):
            return False
        usual = max(1, self._replies // len(self._seen))
        rare_ppm = self._share_ppm * usual // max(usual, self._seen[kind])
        if not self._draws.chance(rare_ppm // (1 + self._dropped[kind])):
            return False
        self._dropped[kind] += 1
        self.lost[">".join(exchange.link)] += 1
        head = _ANY_CASE.sub(lambda found: found[0].upper(), exchange.head, count=1)
        if command := b" ".join(_COMMAND.findall(head)[:2]):
            self.commands[command.decode().removesuffix(" HTTP")] += 1
        return True

    def _is_eligible(self, exchange: Exchange, reply: bytes) -> bool:
        if self.pattern is not None:
            return bool(self.pattern.search(exchange.request) or self.pattern.search(reply))
        exchange.spared = (self._draws.choice(SPARED) if exchange.spared is None else exchange.spared) - 1
        return exchange.spared < 0


class ReplyPort(BasePort, Protocol):
    """Drops single replies."""

    async def lose_replies(self, loss: ReplyLoss) -> None:
        """Begin to drop the replies that ``loss`` chooses."""
        ...

    async def deliver_replies(self, loss: ReplyLoss) -> None:
        """Undo ``lose_replies``."""
        ...


@asynccontextmanager
async def applied(fault: Fault, port: ReplyPort, stream: Draws) -> AsyncIterator[Effect]:
    servers = await resolve(fault.target, port, stream)
    everyone = [CLIENTS] if fault.shape == CLIENTS else [*port.nodes, CLIENTS]
    clients = str(fault.parameters.get(OTHERS, "")).split() or everyone
    links = [(server, client) for server in servers.nodes for client in clients if server != client]
    loss = ReplyLoss(links, int(fault.parameters["share_ppm"]), stream)
    effect = Effect(list(servers.nodes), {"shape": fault.shape, **servers.detail, **fault.parameters})
    since = port.now()
    await port.lose_replies(loss)
    try:
        yield effect
        await linger(fault, port, since)
        effect.evidence = {
            "lost": dict(loss.lost),
            "commands": dict(loss.commands.most_common(10)),
            "bit": bool(loss.lost),
            **({} if loss.resets else {"unit": "message"}),
            **({} if loss.lost else {"idle": IDLE}),
        }
    finally:
        await port.deliver_replies(loss)


def _phrase(targets: list[str], detail: dict[str, Any]) -> Phrase:
    clients = [CLIENTS] if detail.get("shape") == CLIENTS else str(detail.get(OTHERS, "")).split()
    to = f" to {listing(clients)}" if clients else ""
    is_named = targets not in ([], ["all nodes"])  # not every node replies
    source = f" from {listing(targets)}" if is_named else ""
    return Phrase(f"some replies{source}{to}", "were", "lost")


def _observed(evidence: dict[str, Any]) -> str:
    commands = [f"{command} ({n})" for command, n in mapping(evidence.get("commands")).items()]
    if "unit" in evidence:
        return counted("lost", "dropped")(evidence)
    lost = counted("lost", "reset")({**evidence, "unit": "connection"})
    return lost + (f", losing replies to {listing(commands)}" if commands else "")


_SHARE = Parameter(
    "share_ppm",
    1,
    1_000_000,
    lambda s: s.between(300_000, 900_000),
    doc="the probability for a rare kind of reply that was not lost before",
)
_ALL = (("all", 1),)
_LONG = (70, 120)

FAMILY = Family(
    NAME,
    "a request is delivered, but its reply is dropped",
    (
        Shape("all", "replies are lost on all connections", 9, _ALL, (_SHARE,), percent=_LONG),
        Shape("one", "replies of one node are lost", 1, parameters=(_SHARE,), percent=_LONG),
        Shape(
            CLIENTS,
            "replies to Splitbrain's clients are lost",
            1,
            _ALL,
            (_SHARE,),
            percent=_LONG,
            by_name=True,
        ),
        Shape(
            "between",
            "replies of the named nodes to the nodes in `others`, or to `clients`, are lost",
            0,
            parameters=(_SHARE, BETWEEN[0]),
            percent=_LONG,
        ),
    ),
    applied,
    takes=(TIMELY_MESSAGES,),
    needs=REACHABLE,
    uses=(ReplyPort,),
    words=Words(_phrase, _observed, rank=70),
    evidence="a reply was dropped",
    details=(
        "With a third-party system the connection is reset. With a protocol or a Maelstrom node the request times "
        "out, and a reply is a message with `in_reply_to`, which protocols send only to clients. "
        "`lose-reply:SERVER/CLIENT` names the connections, and the client `clients` stands "
        "for Splitbrain's own. Rare kinds of reply are preferred. The option `reply_pattern` limits the fault to "
        "requests or replies that match a regular expression. If third-party nodes run as processes, a client's "
        "`host` is the node's own address, and the replies to `ready` and `leads` arrive."
    ),
)
