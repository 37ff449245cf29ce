"""Kafka-style append-only logs with committed offsets, for Maelstrom's ``kafka`` workload."""

from __future__ import annotations

from typing import Any

from nodes.tables import Table

Body = dict[str, Any]

BATCH = 100
"""the most messages of a key in one answer to a poll"""


class Topics:
    """One message log per key. Keys are converted to strings, because they also appear as JSON object keys."""

    __slots__ = ("_committed", "_lengths", "_messages", "tables")

    def __init__(self) -> None:
        self._messages: Table[str, Any] = Table()
        """``_place(key, offset)`` -> message"""
        self._lengths: Table[str, int] = Table()
        self._committed: Table[str, int] = Table()
        self.tables = (self._messages, self._lengths, self._committed)

    def dump(self) -> list[Any]:
        logs = {key: self._slice(key, 0, length) for key, length in self._lengths.items()}
        return [logs, dict(self._committed)]

    def load(self, dumped: list[Any]) -> None:
        """Restore the output of ``dump`` into this object, which must be empty."""
        logs, committed = dumped
        for key, log in logs.items():
            self._lengths[key] = len(log)
            self._messages.put((_place(key, offset), message) for offset, message in enumerate(log))
        self._committed.put(committed.items())

    def send(self, body: Body) -> Body:
        key = str(body["key"])
        offset = self._lengths.get(key, 0)
        self._messages[_place(key, offset)] = body["msg"]
        self._lengths[key] = offset + 1
        return {"type": "send_ok", "offset": offset}

    def poll(self, body: Body) -> Body:
        found: dict[str, list[list[Any]]] = {}
        for key, offset in body["offsets"].items():
            end = min(self._lengths.get(key, 0), offset + BATCH)
            found[key] = [[at, message] for at, message in enumerate(self._slice(key, offset, end), offset)]
        return {"type": "poll_ok", "msgs": found}

    def _slice(self, key: str, first: int, end: int) -> list[Any]:
        return [self._messages[_place(key, offset)] for offset in range(first, end)]

    def commit(self, body: Body) -> Body:
        for key, offset in body["offsets"].items():
            self._committed[key] = max(offset, self._committed.get(key, 0))
        return {"type": "commit_offsets_ok"}

    def committed(self, body: Body) -> Body:
        asked = [str(key) for key in body["keys"]]
        offsets = {key: self._committed[key] for key in asked if key in self._committed}
        return {"type": "list_committed_offsets_ok", "offsets": offsets}


def _place(key: str, offset: int) -> str:
    return f"{offset}/{key}"


def malformed(body: Body) -> str | None:
    """Validate a request's ``offsets`` and ``keys`` fields. Return an error message, or None if they are valid."""
    if "offsets" not in body and "keys" not in body:
        return None
    offsets = body.get("offsets", {})
    if not isinstance(offsets, dict) or not all(type(o) is int and o >= 0 for o in offsets.values()):
        return "offsets must be a map of key to offset"
    if not isinstance(body.get("keys", []), list):
        return "keys must be a list"
    return None
