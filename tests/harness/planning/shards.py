"""A store whose gateway forwards each request to the shard that owns its key."""

from typing import Any

from msgspec import Struct

from splitbrain import (
    Group,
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
    error,
)

SHARDS = Group("shard", 3, serves=False)


def owner(request):
    return SHARDS.nodes[request["key"] % SHARDS.size]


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


class Config(Struct):
    pass


class Node:
    def __init__(self, node_id, _node_ids, _config):
        self.id, self.data, self.writes = node_id, KeyValue(), 0

    def handle(self, event, _now):
        match event:
            case Start(recovered):
                for record in recovered:
                    self.data.apply(record.body)
            case Request(client, msg_id, body):
                assert self.id not in SHARDS.nodes
                if type(body.get("key")) is not int or self.data.refuse(body):
                    return [Reply(client, msg_id, error(12, "malformed request"))]
                return [Send(owner(body), Ask(client, msg_id, body))]
            case Receive(gateway, Ask(client, msg_id, body)):
                self.writes += 1
                answer = Answer(client, msg_id, self.data.apply(body))
                return [Persist(self.writes, (Write(body),)), Send(gateway, answer, after=self.writes)]
            case Receive(_, Answer(client, msg_id, body)):
                return [Reply(client, msg_id, body)]
        return []


SYSTEM = System(
    name="shards",
    build=builder("shards", Node, Config, {}),
    messages=Ask | Answer,
    records=Write,
    requests=frozenset({"read", "write", "cas"}),
    roles=Roles(leader=None, names=("member",)),
    recovery_s=lambda _config: 0.1,
    groups=(Group("coordinator"), SHARDS),
    needs=owner,
)
