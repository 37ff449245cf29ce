"""The example's MongoDB with an observer, which avoids the driver because that hides its connections."""

from __future__ import annotations

import struct
from typing import Any

import bson
from observer import Status, Stream, example, observed

OP_MSG = 2013
HEADER = struct.Struct("<iiiiIB")
"""length, id, the id that is answered, operation, flags, and the kind of the only section"""


class Probe(Stream):
    def ask(self, command: dict[str, Any]) -> dict[str, Any]:
        body = bson.encode(command)
        self.send(HEADER.pack(HEADER.size + len(body), 1, 0, OP_MSG, 0, 0) + body)
        length, *_ = HEADER.unpack(self.read(HEADER.size))
        return bson.decode(self.read(length - HEADER.size), bson.CodecOptions(tz_aware=True))

    def status(self) -> Status:
        state = self.ask({"replSetGetStatus": 1, "$db": "admin"})
        peers = [member for member in state["members"] if not member.get("self")]
        return {"clock": state["date"].timestamp(), "sees_peers": any(peer["health"] for peer in peers)}


mongodb = example("mongodb")
globals().update(observed(mongodb, {mongodb.port: Probe}))
