"""Correct services for every workload. Each handles one request at a time, so it is linearizable."""

from __future__ import annotations

from copy import deepcopy
from typing import Any, Protocol

from nodes.kernel import KEY_DOES_NOT_EXIST, PRECONDITION_FAILED, error
from nodes.kv import KeyValue
from tests.workloads.board import Board, Task, refused
from workloads.port import CallError

Body = dict[str, Any]
MS = 1_000_000


class Service(Protocol):
    """A deterministic service, which ``deepcopy`` can copy."""

    def answer(self, request: Body, now_ns: int) -> Body: ...


def ok(request: Body, **fields: Any) -> Body:
    return {"type": f"{request['type']}_ok", **fields}


class Store:
    """The state machine of the reference protocols: registers, transactions, a set, a counter and logs."""

    def __init__(self) -> None:
        self._data = KeyValue()

    def answer(self, request: Body, _now_ns: int) -> Body:
        return self._data.apply(request)

    def __deepcopy__(self, _memo: object) -> Store:
        copy = type(self)()
        copy._data.load(self._data.dump())
        return copy


class Counter(Store):
    """A counter, which is zero before the first addition."""

    def answer(self, request: Body, now_ns: int) -> Body:
        reply = super().answer(request, now_ns)
        return ok(request, value=reply["value"] or 0) if request["type"] == "read" else reply


class Sets:
    """Sets, with or without names."""

    def __init__(self) -> None:
        self._sets: dict[int | None, set[int]] = {}

    def answer(self, request: Body, _now_ns: int) -> Body:
        elements = self._sets.setdefault(request.get("key"), set())
        if request["type"] == "read":
            return ok(request, value=sorted(elements))
        change = elements.add if request["type"] == "add" else elements.discard
        change(request["element"])
        return ok(request)


class MultiValues:
    """Multi-value registers. No two writes are concurrent, so each register holds at most one value."""

    def __init__(self) -> None:
        self._values: dict[int, list[int]] = {}

    def answer(self, request: Body, _now_ns: int) -> Body:
        if request["type"] == "read":
            return ok(request, value=self._values.get(request["key"], []))
        self._values[request["key"]] = [request["value"]]
        return ok(request)


class Ids:
    """Issues consecutive ids."""

    def __init__(self) -> None:
        self._last = 0

    def answer(self, request: Body, _now_ns: int) -> Body:
        self._last += 1
        return ok(request, id=self._last)


class Queue:
    """A first-in, first-out queue."""

    def __init__(self) -> None:
        self._messages: list[int] = []

    def answer(self, request: Body, _now_ns: int) -> Body:
        if request["type"] == "dequeue":
            return ok(request, value=self._messages.pop(0) if self._messages else None)
        self._messages.append(request["value"])
        return ok(request)


class Members:
    """A list of the nodes that have joined. An evicted node is back after ``REJOIN_NS``."""

    REJOIN_NS = 100 * MS

    def __init__(self) -> None:
        self._alive_from: dict[str, int] = {}

    def answer(self, request: Body, now_ns: int) -> Body:
        if request["type"] == "members":
            states = {name: "alive" if now_ns >= at else "left" for name, at in self._alive_from.items()}
            return ok(request, members={name: {"state": state} for name, state in states.items()})
        self._alive_from[request["member"]] = 0 if request["type"] == "join" else now_ns + self.REJOIN_NS
        return ok(request)


class Locks:
    """Locks whose fencing tokens count the holders of each key."""

    TOKEN = "token"
    LASTS_NS = 1 << 62

    def __init__(self) -> None:
        self._tokens: dict[int, int] = {}
        self._holders: dict[int, tuple[str, int]] = {}
        """key -> (owner, the time at which the lock expires)"""

    def answer(self, request: Body, now_ns: int) -> Body:
        key = request["key"]
        owner, until_ns = self._holders.get(key, ("", 0))
        is_held = now_ns < until_ns
        if request["type"] in ("acquire", "campaign"):
            if is_held:
                return error(PRECONDITION_FAILED, "held")
            self._tokens[key] = self._tokens.get(key, 0) + 1
            self._holders[key] = (request["owner"], now_ns + self.LASTS_NS)
            return ok(request, **{self.TOKEN: self._tokens[key]})
        if not is_held or (request["owner"], request[self.TOKEN]) != (owner, self._tokens[key]):
            return error(PRECONDITION_FAILED, "not the holder")
        if request["type"] in ("release", "resign"):
            del self._holders[key]
        return ok(request)


class Elections(Locks):
    """Elections whose terms end after half a second."""

    TOKEN = "term"
    LASTS_NS = 500 * MS


class Leases:
    """Leases whose id is the time of their grant. A holder may ask for its lease again."""

    def __init__(self) -> None:
        self._leases: dict[int, tuple[int, int, int]] = {}
        """key -> (id, duration, the time at which it expires)"""
        self._owners: dict[int, str] = {}

    def answer(self, request: Body, now_ns: int) -> Body:
        key = request["key"]
        lease, ttl_ns, until_ns = self._leases.get(key, (0, 0, 0))
        if request["type"] == "grant":
            if now_ns < until_ns and self._owners[key] != request["owner"]:
                return error(PRECONDITION_FAILED, "held")
            self._owners[key] = request["owner"]
            self._leases[key] = (now_ns, request["ttl_ms"] * MS, now_ns + request["ttl_ms"] * MS)
            return ok(request, lease=now_ns)
        if now_ns >= until_ns or request["lease"] != lease:
            return error(PRECONDITION_FAILED, "not the holder")
        if request["type"] == "release":
            del self._leases[key]
        elif request["type"] == "renew":
            self._leases[key] = (lease, ttl_ns, now_ns + ttl_ns)
        return ok(request)


class Tasks(Board):
    """The task board, whose tokens are the times of the claims."""

    def answer(self, request: Body, now_ns: int) -> Body:
        self.now = now_ns
        self.count = now_ns // 1000
        try:
            reply = super().answer(request)
        except CallError as e:
            return error(e.code, e.text)
        return {name: value for name, value in reply.items() if name not in ("revision", "until")}

    def _add(self, body: Body) -> Body:
        if body["name"] in self.tasks:
            raise refused(21, "the task exists")
        return super()._add(body)

    def _held(self, body: Body) -> Task:
        if body["name"] not in self.tasks:
            raise refused(KEY_DOES_NOT_EXIST, "no such task")
        return super()._held(body)


class NotesTasksLocks:
    """Registers, tasks and locks in one service."""

    def __init__(self) -> None:
        self._notes = Store()
        self._tasks = Tasks()
        self._locks = Locks()

    def answer(self, request: Body, now_ns: int) -> Body:
        if "owner" in request:
            return self._locks.answer(request, now_ns)
        return (self._notes if "key" in request else self._tasks).answer(request, now_ns)


def tried(service: Service, request: Body, now_ns: int) -> Body:
    """Return the service's reply without changing its state."""
    return deepcopy(service).answer(request, now_ns)
