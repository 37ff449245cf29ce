"""Services that have one bug each.

Unlike the wrappers in breaks.py, they do not try again until a client has seen the bug. The workload must provoke it.
"""

from __future__ import annotations

from collections import deque
from copy import deepcopy

from nodes.kernel import TEMPORARILY_UNAVAILABLE, error
from tests.workloads.guarantees.breaks import Exchange, is_ok, is_read
from tests.workloads.guarantees.services import MS, Body, Service, ok, tried

EVERY = 20
"""A bug that needs no special request affects one in this many."""
LAG_NS = 200 * MS
SPLIT_NS = 3000 * MS
IDLE_NS = 1500 * MS
TXN_CONFLICT = 30


class Correct:
    """Passes requests to ``service``. A subclass has a bug in requests of the type ``target``."""

    DELAY_NS = 0
    """how long the nodes hold each reply back"""

    def __init__(self, service: Service, target: str = "") -> None:
        self._service = service
        self._target = target
        self._count = 0
        self._sides: dict[str, int] = {}
        self._start()

    def answer(self, exchange: Exchange) -> Body:
        return self._service.answer(exchange.request, exchange.time_ns)

    def is_endless(self) -> bool:
        return False

    def _start(self) -> None:
        """Set up the state of a subclass."""

    def _is_target(self, exchange: Exchange) -> bool:
        return exchange.request["type"] == self._target

    def _is_due(self, exchange: Exchange) -> bool:
        self._count += self._is_target(exchange)
        return self._is_target(exchange) and self._count % EVERY == 0

    def _side(self, exchange: Exchange) -> int:
        """Assign the clients to two replicas in turn, as a load balancer does. This works with one node too."""
        return self._sides.setdefault(exchange.client, len(self._sides) % 2)


class HasOneErrorCode(Correct):
    """Reports conflicts as a client file does that returns False, which is no bug."""

    def answer(self, exchange: Exchange) -> Body:
        reply = super().answer(exchange)
        return reply if is_ok(reply) else error(TEMPORARILY_UNAVAILABLE, "no")


class Drops(Correct):
    """Acknowledges some requests without applying them."""

    def answer(self, exchange: Exchange) -> Body:
        if self._is_due(exchange):
            return tried(self._service, exchange.request, exchange.time_ns)
        return super().answer(exchange)


class DeniesApplied(Correct):
    """Applies some requests, and says that they failed."""

    def answer(self, exchange: Exchange) -> Body:
        reply = super().answer(exchange)
        return error(TEMPORARILY_UNAVAILABLE, "aborted") if self._is_due(exchange) else reply


class Repeats(Correct):
    """Applies some requests again a little later."""

    def _start(self) -> None:
        self._later: deque[tuple[int, Body]] = deque()

    def answer(self, exchange: Exchange) -> Body:
        while self._later and self._later[0][0] <= exchange.time_ns:
            self._service.answer(self._later.popleft()[1], exchange.time_ns)
        if self._is_due(exchange):
            self._later.append((exchange.time_ns + LAG_NS, self._follow_up(exchange)))
        return super().answer(exchange)

    def _follow_up(self, exchange: Exchange) -> Body:
        return exchange.request


class Undoes(Repeats):
    """Reverts some updates of a set or register a little later."""

    def _follow_up(self, exchange: Exchange) -> Body:
        request = exchange.request
        if self._target != "write":
            return {**request, "type": "remove" if self._target == "add" else "add"}
        read = {"type": "read", "key": request["key"]}
        old = self._service.answer(read, exchange.time_ns).get("value")
        return {**request, "value": old[0] if isinstance(old, list) else old} if old else read


class ReadsLag(Correct):
    """Serves reads from a replica that gets the writes late."""

    def _start(self) -> None:
        self._replica = deepcopy(self._service)
        self._writes: deque[Exchange] = deque()

    def answer(self, exchange: Exchange) -> Body:
        while self._writes and self._writes[0].time_ns + LAG_NS <= exchange.time_ns:
            self._replica.answer(self._writes.popleft().request, exchange.time_ns)
        if is_read(exchange.request):
            return self._replica.answer(exchange.request, exchange.time_ns)
        self._writes.append(exchange)
        return super().answer(exchange)


class Splits(Correct):
    """After a while, two replicas go on independently."""

    _other: Service | None = None

    def answer(self, exchange: Exchange) -> Body:
        if exchange.time_ns < SPLIT_NS:
            return super().answer(exchange)
        self._other = self._other or deepcopy(self._service)
        replica = self._other if self._side(exchange) else self._service
        return replica.answer(exchange.request, exchange.time_ns)


class ReplicatesLate(Correct):
    """Two replicas accept writes, and each gets those of the other late."""

    def _start(self) -> None:
        self._replicas = (self._service, deepcopy(self._service))
        self._writes: deque[Exchange] = deque()

    def answer(self, exchange: Exchange) -> Body:
        while self._writes and self._writes[0].time_ns + LAG_NS <= exchange.time_ns:
            write = self._writes.popleft()
            self._replicas[1 - self._side(write)].answer(write.request, exchange.time_ns)
        self._writes.append(exchange)
        return self._replicas[self._side(exchange)].answer(exchange.request, exchange.time_ns)


class MixesUpReplies(Correct):
    """Answers some requests with the previous reply."""

    _last: Body | None = None

    def answer(self, exchange: Exchange) -> Body:
        if not self._is_due(exchange):
            self._last = super().answer(exchange)
        return self._last


class ComparesNothing(Correct):
    """A compare-and-set always writes."""

    def answer(self, exchange: Exchange) -> Body:
        request = exchange.request
        if request["type"] != "cas":
            return super().answer(exchange)
        self._service.answer({**request, "type": "write", "value": request["to"]}, exchange.time_ns)
        return ok(request)


class ForgetsCredit(Correct):
    """Some transfers only withdraw."""

    def answer(self, exchange: Exchange) -> Body:
        if self._is_due(exchange):
            self._service.answer({"type": "write", "key": "nobody", "value": 0}, exchange.time_ns)
            exchange.request = {**exchange.request, "to": "nobody"}
        return super().answer(exchange)


class Optimistic(Correct):
    """Transactions read a snapshot and commit later. One that meets an open writer is aborted, which is correct."""

    DELAY_NS = 10 * MS

    def _start(self) -> None:
        self._open: deque[Exchange] = deque()

    def answer(self, exchange: Exchange) -> Body:
        while self._open and self._open[0].time_ns + self.DELAY_NS <= exchange.time_ns:
            super().answer(self._open.popleft())
        written = {key for other in self._open for f, key, _ in other.request["txn"] if f != "r"}
        if any(key in written and self._validates(f) for f, key, _ in exchange.request["txn"]):
            return error(TXN_CONFLICT, "conflict")
        self._open.append(exchange)
        return tried(self._service, exchange.request, exchange.time_ns)

    def _validates(self, _f: str) -> bool:
        return True


class ValidatesOnlyWrites(Optimistic):
    """Snapshot isolation, which allows write skew."""

    def _validates(self, f: str) -> bool:
        return f != "r"


class ValidatesNothing(Optimistic):
    """Concurrent transactions overwrite each other's updates."""

    def _validates(self, _f: str) -> bool:
        return False


class NeverCommits(Correct):
    def answer(self, exchange: Exchange) -> Body:
        return tried(self._service, exchange.request, exchange.time_ns)


class SkipsMessages(Correct):
    """Some offsets are never delivered."""

    def answer(self, exchange: Exchange) -> Body:
        reply = super().answer(exchange)
        if "msgs" not in reply:
            return reply
        return {**reply, "msgs": {key: self._delivered(rows) for key, rows in reply["msgs"].items()}}

    def _delivered(self, rows: list) -> list:
        return [row for row in rows if (row[0] + 1) % EVERY]


class ReversesBatches(SkipsMessages):
    def _delivered(self, rows: list) -> list:
        return rows[::-1]


class ForgetsCommitsWhenIdle(Correct):
    """Loses the committed offsets while no client is active, as in a slow restart."""

    _last_ns = 0
    _is_lost = False

    def answer(self, exchange: Exchange) -> Body:
        self._is_lost |= exchange.time_ns - self._last_ns > IDLE_NS
        self._last_ns = exchange.time_ns
        reply = super().answer(exchange)
        return {**reply, "offsets": {}} if self._is_lost and "offsets" in reply else reply


class DeclaresDead(Correct):
    """After a while, a running node is listed as dead."""

    def answer(self, exchange: Exchange) -> Body:
        reply = super().answer(exchange)
        if "members" in reply and exchange.time_ns >= SPLIT_NS:
            reply["members"]["n0"] = {"state": "dead"}
        return reply


class DetectsNoFailure(Correct):
    """The table's member list has no failure detector, which is a bug once a node has died."""


class _KnowsHolders(Correct):
    """The base of bugs in locks, elections and leases. ``_overrule`` may replace the rejection of a request."""

    def _start(self) -> None:
        self._holders: dict[int, Body] = {}
        """key -> the fields with which its latest holder identifies itself"""

    def answer(self, exchange: Exchange) -> Body:
        request = exchange.request
        reply = super().answer(exchange)
        if "owner" not in request:
            return reply
        if self._is_target(exchange) and not is_ok(reply):
            reply = self._overrule(exchange) or reply
        if is_ok(reply) and request["type"] in ("acquire", "campaign", "grant"):
            self._holders[request["key"]] = {**request, **reply}
        return reply

    def _overrule(self, exchange: Exchange) -> Body | None:
        raise NotImplementedError

    def _free(self, exchange: Exchange) -> None:
        if holder := self._holders.get(exchange.request["key"]):
            self._service.answer({**holder, "type": "release"}, exchange.time_ns)

    def _has_successor(self, request: Body) -> bool:
        return self._holders[request["key"]]["owner"] != request["owner"]


class GrantsWhileHeld(_KnowsHolders):
    def _overrule(self, exchange: Exchange) -> Body | None:
        self._free(exchange)
        return self._service.answer(exchange.request, exchange.time_ns)


class Acknowledges(_KnowsHolders):
    """Acknowledges the request of a former holder, and changes nothing. For a release, that is harmless."""

    def _overrule(self, exchange: Exchange) -> Body | None:
        return ok(exchange.request)


class AcceptsUntilReplaced(_KnowsHolders):
    """Compares the holder, but does not look at the time."""

    def _overrule(self, exchange: Exchange) -> Body | None:
        return None if self._has_successor(exchange.request) else ok(exchange.request)


class AcceptsOnceReplaced(_KnowsHolders):
    """Mistakes the successor's grant for that of the former holder."""

    def _overrule(self, exchange: Exchange) -> Body | None:
        return ok(exchange.request) if self._has_successor(exchange.request) else None


class FreesSuccessor(_KnowsHolders):
    """A release frees the key, whoever holds it."""

    def _overrule(self, exchange: Exchange) -> Body | None:
        self._free(exchange)
        return ok(exchange.request)


class Resets(Correct):
    """Forgets its state once, right after a request has succeeded."""

    def _start(self) -> None:
        self._empty: Service | None = deepcopy(self._service)

    def answer(self, exchange: Exchange) -> Body:
        reply = super().answer(exchange)
        if self._empty and self._is_target(exchange) and is_ok(reply) and exchange.time_ns >= SPLIT_NS:
            self._service = self._empty
            self._empty = None
        return reply


class IgnoresDependencies(Correct):
    def answer(self, exchange: Exchange) -> Body:
        if "after" in exchange.request:
            exchange.request = {**exchange.request, "after": []}
        return super().answer(exchange)


class AcceptsAnyResult(Correct):
    """Accepts another worker's result for a task that is already done."""

    def _start(self) -> None:
        self._done: set[str] = set()

    def answer(self, exchange: Exchange) -> Body:
        request = exchange.request
        reply = super().answer(exchange)
        if request["type"] != "done":
            return reply
        if is_ok(reply):
            self._done.add(request["name"])
        return ok(request) if request["name"] in self._done else reply
