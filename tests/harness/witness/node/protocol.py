"""The witness as a protocol. It logs to the trace, with the events of program.py.

A core sees no I/O error, because its node exits on one.
"""

from pathlib import Path
from typing import Any

from msgspec import Struct

from splitbrain import (
    Message,
    Persist,
    Receive,
    Record,
    Reply,
    Request,
    Roles,
    Send,
    SetTimer,
    Start,
    Stored,
    System,
    Timer,
    Trace,
    builder,
)

TICK = SetTimer("tick", 20_000_000, 20_000_000)
VERSION = Path(__file__).parent.name


class Ping(Message, frozen=True, tag="ping"):
    token: int


class Entry(Record, frozen=True, tag="entry"):
    token: int


class Config(Struct, forbid_unknown_fields=True):
    """The witness has no settings."""


def log(event: str, **fields: Any) -> Trace:
    return Trace("witness", {"event": event, **fields})


class Witness:
    def __init__(self, node_id: str, node_ids: list[str], _config: Config) -> None:
        self.peers = [node for node in node_ids if node != node_id]
        self.writes = 0
        self.writing: int | None = None
        self.ballast: list[bytes] = []

    def handle(self, event: Any, now: Any) -> list[Any]:
        match event:
            case Start(recovered):
                return [log("start", found=[entry.token for entry in recovered], version=VERSION), TICK]
            case Timer():
                return self.tick(now)
            case Stored():
                token, self.writing = self.writing, None
                return [log("write", token=token, result="synced", took=now.monotonic_ns - token)]
            case Receive(src, Ping(token)):
                return [log("heard", peer=src, token=token)]
            case Request(client, msg_id, body):
                reply = {"type": f"{body['type']}_ok", "echo": body.get("echo")}
                return [log("request", type=body["type"], echo=reply["echo"]), Reply(client, msg_id, reply)]
        return []

    def tick(self, now: Any) -> list[Any]:
        token = now.monotonic_ns
        self.ballast.append(b"x" * 30_000)  # so that a memory limit is reached
        effects = [log("tick", token=token, wall=now.wall_ns), TICK]
        effects += [Send(peer, Ping(token)) for peer in self.peers]
        if self.writing is None:
            self.writing = token
            self.writes += 1
            effects.append(Persist(self.writes, (Entry(token),)))
        return effects


SYSTEM = System(
    name="witness",
    build=builder("witness", Witness, Config, {}),
    messages=Ping,
    records=Entry,
    requests=frozenset({"echo", "read"}),
    roles=Roles(leader=None, names=("witness",)),
    may_fail=lambda members: members - 1,
    recovery_s=0.2,
)
