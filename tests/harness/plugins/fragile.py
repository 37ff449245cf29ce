"""A protocol of one node, without monitors, that fails in the way that its setting ``defect`` names."""

from __future__ import annotations

from typing import Any

from nodes.description import Roles, System
from nodes.kernel import Message, Persist, Record, Reply, Request, Send, Start, Trace
from nodes.kv import KeyValue


class Note(Message, frozen=True, tag="note"):
    body: Any


class Write(Record, frozen=True, tag="write"):
    body: Any


def endless(depth: int) -> int:
    return endless(depth + 1)


class Fragile:
    def __init__(self, name: str, defect: str) -> None:
        if defect == "build":
            raise KeyError(name)
        self.name, self.defect, self.data, self.writes = name, defect, KeyValue(), 0

    def handle(self, event: Any, now: Any) -> Any:
        del now
        if type(event) is Start:
            for record in event.recovered:
                self.data.apply(record.body)
            self.is_new = not event.recovered
        if type(event) is not Request:
            return []
        if self.name != "n0":
            return [Reply(event.client, event.msg_id, {"type": "error", "code": 11, "text": "ask n0"})]
        if self.data.is_read(event.body):
            answer = self.data.read(event.body)
            return [Reply(event.client, event.msg_id, answer, after=self.writes or None)]
        if self.writes == 3 and self.is_new and self.defect:
            return self.fail(event)
        self.writes += 1
        answer = self.data.apply(event.body)
        write = Persist(self.writes, (Write(event.body),))
        return [write, Reply(event.client, event.msg_id, answer, after=self.writes)]

    def fail(self, request: Request) -> Any:
        match self.defect:
            case "comprehension":
                return [
                    1 // count  # the line that fails
                    for count in (1, 0)
                ]
            case "recursion":
                return endless(0)
            case "os-error":
                raise FileNotFoundError(object())
        return {
            "message": [Send("n1", Note(object()))],
            "held-message": [Persist(4, (Write({"type": "none"}),)), Send("n1", Note(object()), after=4)],
            "record": [Persist(4, (Write(object()),))],
            "reply": [Reply(request.client, request.msg_id, {"type": object()})],
            "trace": [Trace("note", {"what": object()})],
            "no-effect": ["send"],
            "no-list": None,
        }[self.defect]


SYSTEM = System(
    "fragile",
    lambda name, _names, _bug, config: Fragile(name, config.get("defect", "")),
    Note,
    Write,
    frozenset({"read", "write", "cas"}),
    roles=Roles(leader=None, names=("member",)),
)
