"""A protocol in which the first node stores all data, and the others forward requests to it (docs/your-protocol.md).

It has a bug: the primary applies a write twice if the network duplicates a message.
"""

from typing import Any

from msgspec import Struct

from splitbrain import (
    KeyValue,
    Message,
    Persist,
    Receive,
    Record,
    Reply,
    Request,
    Roles,
    Send,
    Start,
    System,
    builder,
)


class Ask(Message, frozen=True, tag="ask"):
    client: str
    msg_id: int
    body: dict[str, Any]


class Answer(Message, frozen=True, tag="answer"):
    client: str
    msg_id: int
    body: dict[str, Any]


class Write(Record, frozen=True, tag="write"):
    body: dict[str, Any]


class Config(Struct, forbid_unknown_fields=True):
    """This protocol has no settings."""


class Member:
    def __init__(self, node_id, node_ids, config):
        self.id, self.primary = node_id, node_ids[0]
        self.data, self.writes = KeyValue(), 0

    def handle(self, event, now):
        match event:
            case Start(recovered):
                for record in recovered:
                    self.data.apply(record.body)
            case Request(client, msg_id, body) if self.id == self.primary:
                effects, answer = self.serve(body)
                return [*effects, Reply(client, msg_id, answer, after=self.writes or None)]
            case Request(client, msg_id, body):
                return [Send(self.primary, Ask(client, msg_id, body))]
            case Receive(member, Ask(client, msg_id, body)):
                effects, answer = self.serve(body)
                return [*effects, Send(member, Answer(client, msg_id, answer), after=self.writes or None)]
            case Receive(_, Answer(client, msg_id, body)):
                return [Reply(client, msg_id, body)]
        return []

    def serve(self, body):
        if refusal := self.data.refuse(body):
            return [], refusal
        if self.data.is_read(body):
            return [], self.data.read(body)
        self.writes += 1
        return [Persist(self.writes, (Write(body),))], self.data.apply(body)


SYSTEM = System(
    name="primary",
    build=builder("primary", Member, Config, {}),
    messages=Ask | Answer,
    records=Write,
    requests=frozenset({"read", "write", "cas"}),
    roles=Roles(leader=None, names=("member",)),
    may_fail=lambda members: 0,
)
