"""A protocol other than Raft, complete in this file: one member keeps all data, and the others ask it.

The first member is the ``chair``, the rest are ``guests``; each start is a new ``session``. While the chair is down
nobody answers, and after its restart it must know every write that it acknowledged: a monitor compares that with what
the guests were told. The planted bug ``forgetful`` writes no log.
"""

from __future__ import annotations

from typing import Any

import msgspec

from checkers.record import TraceEvent
from checkers.result import Result
from checkers.stepwise import Stepwise
from nodes import kernel
from nodes.description import Bug, Roles, System, builder
from nodes.kernel import Effect, Event, Message, Now, Persist, Record, Reply, Send, Trace
from nodes.kv import FIELDS, KeyValue
from nodes.sessions import Sessions

CHAIR, GUEST = "chair", "guest"


class Ask(Message, frozen=True, tag="ask"):
    client: str
    msg_id: int
    body: dict[str, Any]


class Answer(Message, frozen=True, tag="answer"):
    client: str
    msg_id: int
    body: dict[str, Any]
    done: int
    """the number of writes so far"""


class Done(Record, frozen=True, tag="done"):
    client: str
    msg_id: int
    body: dict[str, Any]


class Begun(Record, frozen=True, tag="begun"):
    session: int


class Config(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """An empty configuration: nothing can be set."""


class Member:
    def __init__(self, node_id: str, node_ids: tuple[str, ...], config: Config) -> None:
        del config
        self.id, self.chair = node_id, node_ids[0]
        self.machine, self.sessions = KeyValue(), Sessions()
        self.token = self.done = 0

    def handle(self, event: Event, now: Now) -> list[Effect]:
        del now
        match event:
            case kernel.Start():
                return self._start(event.recovered)
            case kernel.Request() if self.id == self.chair:
                effects, reply = self._serve(event.client, event.msg_id, event.body)
                return [*effects, Reply(event.client, event.msg_id, reply, self.token or None)]
            case kernel.Request():
                return [Send(self.chair, Ask(event.client, event.msg_id, event.body))]
            case kernel.Receive(message=Ask() as asked):
                effects, reply = self._serve(asked.client, asked.msg_id, asked.body)
                return [
                    *effects,
                    Send(event.src, Answer(asked.client, asked.msg_id, reply, self.done), self.token or None),
                ]
            case kernel.Receive(message=Answer() as answer):
                told = Trace("told", {"done": answer.done})
                return [told, Reply(answer.client, answer.msg_id, answer.body)]
        return []

    def _start(self, recovered: tuple[Any, ...]) -> list[Effect]:
        session = 1 + sum(isinstance(record, Begun) for record in recovered)
        for record in recovered:
            if isinstance(record, Done):
                self.sessions.note(record.client, record.msg_id, self.machine.apply(record.body))
                self.done += 1
        role = CHAIR if self.id == self.chair else GUEST
        told = [Trace("started", {"session": session}), Trace("role", {"role": role, "session": session})]
        if role == CHAIR:
            told.append(Trace("remembers", {"done": self.done}))
        return [self._write(Begun(session)), *told]

    def _serve(self, client: str, msg_id: int, body: dict[str, Any]) -> tuple[list[Effect], dict[str, Any]]:
        refusal = self.machine.refuse(body)
        if refusal is not None or self.machine.is_read(body):
            return [], refusal or self.machine.read(body)
        if self.sessions.has_seen(client, msg_id):
            return [], self.sessions.reply(client, msg_id)
        self.sessions.note(client, msg_id, self.machine.apply(body))
        self.done += 1
        return self._keep(Done(client, msg_id, body)), self.sessions.reply(client, msg_id)

    def _keep(self, record: Done) -> list[Effect]:
        return [self._write(record)]

    def _write(self, record: Record) -> Effect:
        self.token += 1
        return Persist(self.token, (record,))


class Memory(Stepwise):
    """Does the chair remember all that was ever done? ("memory")"""

    name = "memory"
    anomalies = ("forgotten",)
    told = remembered = 0

    def observe_trace(self, event: TraceEvent) -> None:
        if event.kind == "told":
            self.told = max(self.told, event.data["done"])
        elif event.kind == "remembers":
            self.remembered += 1
            if (done := event.data["done"]) < self.told:
                self._report(
                    "forgotten", [], [event.index], f"{event.node} remembers {done} writes of {self.told}"
                )

    def result(self) -> Result:
        return self._verdict({"starts": self.remembered}, "" if self.remembered else "no chair ever started")


class Forgetful(Member):
    def _keep(self, record: Done) -> list[Effect]:
        del record
        return []


BUGS = {
    "forgetful": Bug(
        "forgetful", 1, "what was acknowledged is not written to disk", Forgetful,
        (("linearizability", "nonlinearizable"), ("memory", "forgotten")), "kill", client_symptom=True,
    )
}  # fmt: skip

SYSTEM = System(
    name="chair",
    build=builder("chair", Member, Config, BUGS),
    messages=Ask | Answer,
    records=Done | Begun,
    requests=frozenset(FIELDS),
    sessions=True,
    monitors=("memory", "elections", "startup"),
    bugs=BUGS,
    roles=Roles(leader=CHAIR, epoch="session", names=(GUEST, CHAIR)),
    may_fail=lambda _: 1,
    gauges={},
)
