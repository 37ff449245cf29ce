"""The format of ``messages.jsonl``: the messages of a run, and what its nodes did in between (docs/api.md)."""

from __future__ import annotations

from collections.abc import Iterable
from contextlib import suppress
from pathlib import Path
from typing import Any

import msgspec

from harness.storage.store import write_atomic

MESSAGES_FILE = "messages.jsonl"
ALTERED_FILE = "altered.jsonl"
"""has the same format, and only the messages that Byzantine nodes altered"""

MESSAGE, REQUEST, REPLY = "message", "request", "reply"
TIMER, WRITE, STATE, TRACE = "timer", "write", "state", "trace"
ARROWS = (MESSAGE, REQUEST, REPLY)

DELIVERED, DROPPED, PARTITIONED, DOWN, IN_FLIGHT = (
    "delivered",
    "dropped",
    "partitioned",
    "node down",
    "in flight",
)


class Activity(msgspec.Struct, omit_defaults=True, kw_only=True):
    """A message, or something that a node did. A message is listed when it is handled or lost."""

    time_ns: int
    step: int = 0
    """the simulator's step; 0 on a real cluster"""
    kind: str
    src: str
    """the sender of a message, or the node that acted"""
    dst: str = ""
    type: str = ""
    """the type of a message, the name of a timer, or the kind of a trace event"""
    body: dict[str, Any] = {}
    fate: str = ""
    sent_ns: int | None = None
    sent_step: int = 0
    unsynced: int = 0
    """the token of the sender's latest write, if that was not yet on disk when the message left"""


def write_messages(folder: Path, activities: Iterable[Activity], name: str = MESSAGES_FILE) -> None:
    write_atomic(folder / name, msgspec.json.Encoder().encode_lines(activities))


def read_messages(folder: Path, name: str = MESSAGES_FILE) -> list[Activity]:
    """Read a run's activities up to the first damaged line; none if the file is missing."""
    found: list[Activity] = []
    decode = msgspec.json.Decoder(Activity).decode
    with (
        suppress(OSError, ValueError, RecursionError, msgspec.MsgspecError),
        (folder / name).open("rb") as file,
    ):
        found.extend(map(decode, file))
    return found
