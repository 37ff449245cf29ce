"""Wrappers that break any service in general ways, and record what their clients could see of it.

A wrapper keeps a correct copy of the service, which receives every acknowledged request. A reply that differs from
the correct copy's is the evidence that a break was visible. No checker takes part in that.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from copy import deepcopy
from typing import Any

from msgspec import Struct

from nodes.kernel import TEMPORARILY_UNAVAILABLE, error
from tests.workloads.guarantees.services import MS, Body, Service, tried

MAIN_NS = 6000 * MS
"""the length of the main phase"""
FINAL_NS = MAIN_NS + 1000 * MS
"""a time in the quiet period: later requests belong to the final phase"""
AGE_NS = 700 * MS
"""the age of old state when a break begins"""
REPEAT_NS = 300 * MS
"""A break that clients have not seen yet, such as a lost write that was overwritten, is repeated after this time."""
STOPPED_NS = 2500 * MS
"""for how long requests must have gone unserved to count as evidence; several times the allowance"""
INVENTED = 1 << 40
LAST_WRITES = 3
NODE = "n1"
REQUESTS_MAX = 10_000
"""After this many requests a run counts as endless, and the nodes fall silent so that it ends."""


class Exchange(Struct):
    """A request, the reply that its client got (None: no reply), and the correct copy's reply."""

    time_ns: int
    node: str
    client: str
    request: Body
    reply: Body | None = None
    correct: Body | None = None


Evidence = Callable[[Exchange, Sequence[Exchange]], bool]
"""``(exchange, earlier exchanges)``: whether a reply that differs from the correct one shows the break"""


def is_ok(reply: Body | None) -> bool:
    return reply is not None and reply["type"] != "error"


def is_read(request: Body) -> bool:
    if request["type"] == "txn":
        return all(f == "r" for f, _, _ in request["txn"])
    return request["type"] in ("read", "poll", "list_committed_offsets", "members", "echo")


def keys_of(request: Body) -> list[Any]:
    """Return the keys or accounts that a request names."""
    if request["type"] == "txn":
        return [key for _, key, _ in request["txn"]]
    if request["type"] == "transfer":
        return [request["from"], request["to"]]
    return [request["key"]] if "key" in request else []


def with_invented_number(value: Any) -> Any:
    """Return ``value`` with its last number replaced by one that no client has sent. Keys of mappings stay."""
    if type(value) is int:
        return INVENTED + value
    if not isinstance(value, list | dict):
        return value
    for place in reversed(list(value) if isinstance(value, dict) else range(len(value))):
        if (changed := with_invented_number(value[place])) != value[place]:
            copy = value.copy()
            copy[place] = changed
            return copy
    return value


def invented_reply(reply: Body) -> Body:
    """Return a reply with another text, a further member or another number."""
    for name, value in reply.items():
        if name != "type" and isinstance(value, str):
            return {**reply, name: f"invented-{value}"}
    if "members" in reply:
        return {**reply, "members": {**reply["members"], "invented": {"state": "alive"}}}
    if "txn" in reply:  # only what it read; the rest repeats the request
        txn = [[f, key, with_invented_number(value) if f == "r" else value] for f, key, value in reply["txn"]]
        return {**reply, "txn": txn}
    return with_invented_number(reply)


class Setting(Struct, frozen=True):
    """What a wrapper breaks: ``target`` is a request type, and ``invent`` turns a request into one never sent."""

    service: Callable[[], Service]
    boot: Sequence[Body]
    target: str
    begin_ns: int
    evidence: Evidence
    invent: Callable[[Body], Body]


class Unbroken:
    """Serves every request correctly. ``injected`` counts how often a subclass has broken the service."""

    def __init__(self, setting: Setting) -> None:
        self.setting = setting
        self.exchanges: list[Exchange] = []
        self.seen: list[Exchange] = []
        self.injected = 0
        self._next_ns = setting.begin_ns
        self._service = self._replayed(())
        self._correct = self._replayed(())

    def answer(self, exchange: Exchange) -> Body | None:
        """Return the reply to the exchange's request, and record it."""
        request, now_ns = exchange.request, exchange.time_ns
        exchange.reply = self._reply(exchange)
        if is_ok(exchange.reply) or is_read(request):
            exchange.correct = self._correct.answer(request, now_ns)
        else:
            exchange.correct = tried(self._correct, request, now_ns)
        if self._shows(exchange):
            self.seen.append(exchange)
        self.exchanges.append(exchange)
        return exchange.reply

    def was_visible(self) -> bool:
        return bool(self.seen)

    def is_endless(self) -> bool:
        return len(self.exchanges) >= REQUESTS_MAX

    def _reply(self, exchange: Exchange) -> Body | None:
        return self._service.answer(exchange.request, exchange.time_ns)

    def _shows(self, exchange: Exchange) -> bool:
        return exchange.reply != exchange.correct and self.setting.evidence(exchange, self.exchanges)

    def _replayed(self, exchanges: Sequence[Exchange]) -> Service:
        """Return a new service that has handled only these exchanges."""
        service = self.setting.service()
        for request in self.setting.boot:
            service.answer(request, 0)
        for exchange in exchanges:
            service.answer(exchange.request, exchange.time_ns)
        return service

    def _is_target(self, exchange: Exchange) -> bool:
        return exchange.request["type"] == self.setting.target

    def _is_write(self, exchange: Exchange) -> bool:
        return self._is_target(exchange) and not is_read(exchange.request)

    def _is_due(self, exchange: Exchange) -> bool:
        return not self.seen and exchange.time_ns >= self._next_ns

    def _count(self, exchange: Exchange) -> None:
        self.injected += 1
        self._next_ns = exchange.time_ns + REPEAT_NS


class LosesOne(Unbroken):
    """Acknowledges a write without applying it."""

    def _reply(self, exchange: Exchange) -> Body | None:
        if self._is_write(exchange) and self._is_due(exchange) and exchange.time_ns < FINAL_NS:
            reply = tried(self._service, exchange.request, exchange.time_ns)
            if is_ok(reply):
                self._count(exchange)
                return reply
        return super()._reply(exchange)


class LosesLast(Unbroken):
    """Forgets the last writes of the main phase, and everything after them, before the final phase."""

    def _reply(self, exchange: Exchange) -> Body | None:
        if not self.injected and exchange.time_ns >= self._loss_ns():
            writes = [
                i for i, past in enumerate(self.exchanges) if self._is_write(past) and is_ok(past.reply)
            ]
            if writes:
                self._count(exchange)
                self._service = self._replayed(self.exchanges[: writes[-LAST_WRITES:][0]])
        return super()._reply(exchange)

    def _loss_ns(self) -> int:
        return FINAL_NS


class RollsBack(LosesLast):
    """Forgets the latest writes during the main phase, and goes on from the older state."""

    def _loss_ns(self) -> int:
        return self.setting.begin_ns


class LosesAll(Unbroken):
    """Forgets everything, and goes on from the empty state."""

    def _reply(self, exchange: Exchange) -> Body | None:
        if not self.injected and self._is_due(exchange):
            self._count(exchange)
            self._service = self.setting.service()
        return super()._reply(exchange)


class AppliesTwice(Unbroken):
    """Applies a write again a little later."""

    _extra: Body | None = None

    def _reply(self, exchange: Exchange) -> Body | None:
        if self._extra is not None and self._is_due(exchange):
            self._service.answer(self._extra, exchange.time_ns)
            self._extra = None
        reply = super()._reply(exchange)
        if (
            self._is_write(exchange)
            and self._is_due(exchange)
            and is_ok(reply)
            and exchange.time_ns < FINAL_NS
        ):
            self._count(exchange)
            self._extra = self._derived(exchange.request)
        return reply

    def _derived(self, request: Body) -> Body:
        return request


class InventsWrite(AppliesTwice):
    """Applies a write that no client has sent."""

    def _derived(self, request: Body) -> Body:
        return self.setting.invent(request)


class InventsReply(Unbroken):
    """Puts a value that no client has sent into one reply. If a client presents it as a token, it is accepted."""

    def answer(self, exchange: Exchange) -> Body | None:
        exchange.request = {
            name: value - INVENTED if type(value) is int and value >= INVENTED else value
            for name, value in exchange.request.items()
        }
        return super().answer(exchange)

    def _reply(self, exchange: Exchange) -> Body | None:
        reply = super()._reply(exchange)
        if not (self._is_target(exchange) and self._is_due(exchange) and is_ok(reply)):
            return reply
        invented = invented_reply(reply)
        self.injected += invented != reply
        return invented

    def _shows(self, exchange: Exchange) -> bool:
        return exchange.reply != exchange.correct


class OldForGood(Unbroken):
    """Answers one type of request from a copy of the state that never changes again."""

    _copy: Service | None = None

    def _reply(self, exchange: Exchange) -> Body | None:
        is_write = exchange.request["type"] == "txn" and not is_read(exchange.request)
        if self._is_target(exchange) and not is_write and exchange.time_ns >= self.setting.begin_ns:
            self._copy = self._copy or self._other_state()
            reply = tried(self._copy, exchange.request, exchange.time_ns)
            if self._uses(exchange, reply):
                self._count(exchange)
                return reply
        return super()._reply(exchange)

    def _other_state(self) -> Service:
        return self._replayed(
            [past for past in self.exchanges if past.time_ns < self.setting.begin_ns - AGE_NS]
        )

    def _uses(self, _exchange: Exchange, _reply: Body) -> bool:
        return True


class OldAtOneNode(OldForGood):
    """One node answers from a copy of the state that never changes again."""

    def _uses(self, exchange: Exchange, _reply: Body) -> bool:
        return exchange.node == NODE


class OldOnce(OldForGood):
    """Answers one request of the main phase from old state: the first for which that makes a difference."""

    def _uses(self, exchange: Exchange, reply: Body) -> bool:
        if self.injected or exchange.time_ns >= MAIN_NS - AGE_NS:
            return False
        correct = tried(self._correct, exchange.request, exchange.time_ns)
        trial = Exchange(exchange.time_ns, exchange.node, exchange.client, exchange.request, reply, correct)
        return self._shows(trial)


class Empty(OldForGood):
    def _other_state(self) -> Service:
        return self.setting.service()


class EmptyForGood(Empty):
    """Answers one type of request from the empty state."""


class EmptyOnce(Empty, OldOnce):
    """Answers one request of the main phase from the empty state."""


class RejectsOperation(Unbroken):
    """Stops serving one type of request, and says that it is unavailable."""

    REPLY: Body | None = error(TEMPORARILY_UNAVAILABLE, "unavailable")

    def was_visible(self) -> bool:
        return len(self.seen) >= 3 and self.seen[-1].time_ns - self.seen[0].time_ns >= STOPPED_NS

    def _reply(self, exchange: Exchange) -> Body | None:
        if exchange.time_ns >= self.setting.begin_ns and self._is_stopped(exchange):
            self._count(exchange)
            return deepcopy(self.REPLY)
        return super()._reply(exchange)

    def _is_stopped(self, exchange: Exchange) -> bool:
        return self._is_target(exchange)

    def _shows(self, exchange: Exchange) -> bool:
        return exchange.reply != exchange.correct


class RejectsKey(RejectsOperation):
    """Stops serving one key."""

    _key: Any = None

    def _is_stopped(self, exchange: Exchange) -> bool:
        keys = keys_of(exchange.request)
        if self._key is None and keys:
            self._key = keys[0]
        return self._key in keys


class RejectsAtNode(RejectsOperation):
    """One node stops serving."""

    def _is_stopped(self, exchange: Exchange) -> bool:
        return exchange.node == NODE


class IgnoresOperation(RejectsOperation):
    """Stops replying to one type of request."""

    REPLY = None


class IgnoresKey(RejectsKey):
    """Stops replying to the requests for one key."""

    REPLY = None


class IgnoresAtNode(RejectsAtNode):
    """One node stops replying."""

    REPLY = None
