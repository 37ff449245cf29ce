"""Client request handling: Maelstrom's broadcast, g-set, counter and echo workloads, plus registers.

Each member answers from its own replica, even when partitioned. The guarantees are:

- An acknowledged update survives a crash and eventually reaches all members.
- A ``read`` reflects everything that the same member has acknowledged or returned before.
- A ``remove`` cancels only the adds that the member has seen, so a concurrent ``add`` wins.
- A ``write`` overwrites the writes that the member has seen. Among concurrent writes, the latest timestamp wins.
- An overwritten value never disappears before its replacement arrives.

One key can hold several data types, and ``crdt`` selects the one to read. Sets and counters need no key. Without
``crdt``, reading an unwritten key returns error 20.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from nodes import kernel
from nodes.gossip.crdt import READS, Key
from nodes.gossip.replica import Replica
from nodes.gossip.validation import unstorable
from nodes.kv import NESTED_MAX

Body = dict[str, Any]

FIELDS: dict[str, tuple[str, ...]] = {
    "read": (),
    "add": (),
    "remove": ("element",),
    "broadcast": ("message",),
    "write": ("key", "value"),
    "topology": (),
    "echo": ("echo",),
    "members": (),
    "leave": (),
    "force_leave": ("member",),
}
"""type of a request -> the fields that it must have"""
COUNT_MAX = (1 << 63) - 1
"""the most that one member may have added to a counter, in either direction"""
WRITES = {"lww-register": "write", "mv-register": "assign"}
"""type of a register -> the kind (``Update.f``) of the updates that write it"""


def refuse(body: Body) -> Body | None:
    """Return an error reply for an invalid request, else None."""
    why = unstorable(body, NESTED_MAX)
    if why:
        return kernel.error(kernel.MALFORMED_REQUEST, why)
    kind = body.get("type")
    if not isinstance(kind, str) or kind not in FIELDS:
        return kernel.error(kernel.NOT_SUPPORTED, f"unknown request type {kind!r}")
    missing = [name for name in FIELDS[kind] if name not in body]
    why = f"{kind} lacks {', '.join(missing)}" if missing else _malformed(kind, body)
    return kernel.error(kernel.MALFORMED_REQUEST, why) if why else None


def _malformed(kind: str, body: Body) -> str | None:
    key, crdt = body.get("key"), body.get("crdt")
    if key is not None and type(key) not in (str, int):
        return "a key must be a string or an integer"
    if kind == "write" and crdt not in (None, *WRITES):
        return f"the crdt of a write must be one of {', '.join(WRITES)}"
    if crdt is not None and crdt not in tuple(READS):
        return f"crdt must be one of {', '.join(READS)}"
    if kind == "add" and ("element" in body) == ("delta" in body):
        return "add requires either an element or a delta"
    if kind == "add" and type(body.get("delta", 0)) is not int:
        return "a delta must be an integer"
    return None


class Requests:
    """The handler of client requests that read or update data."""

    __slots__ = ("_answers", "_replica")

    def __init__(self, replica: Replica) -> None:
        self._replica = replica
        self._answers: dict[str, Callable[[Body, int], Body]] = {
            "read": self._read,
            "add": self._add,
            "remove": lambda body, time: self._update("remove", body, "element", time),
            "broadcast": lambda body, time: self._update("broadcast", body, "message", time),
            "write": self._write,
            "topology": lambda _, __: {"type": "topology_ok"},
            "echo": lambda body, _: {"type": "echo_ok", "echo": body["echo"]},
        }

    def answer(self, body: Body, time_ns: int) -> Body:
        return self._answers[body["type"]](body, time_ns)

    def _update(self, f: str, body: Body, field: str, time_ns: int) -> Body:
        self._replica.update(f, body.get("key"), body[field], time_ns)
        return {"type": f"{body['type']}_ok"}

    def _add(self, body: Body, time_ns: int) -> Body:
        if "delta" in body:
            data, origin = self._replica.data, self._replica.origin
            seen = data.seen("count", body.get("key"), origin, None)
            if abs(body["delta"] + sum(update.value for update in seen)) > COUNT_MAX:
                return kernel.error(
                    kernel.PRECONDITION_FAILED,
                    f"the total added by {origin} would exceed the counter's limit",
                )
            return self._update("count", body, "delta", time_ns)
        return self._update("add", body, "element", time_ns)

    def _write(self, body: Body, time_ns: int) -> Body:
        f = WRITES[body.get("crdt") or "lww-register"]
        update = self._replica.update(f, body["key"], body["value"], time_ns)
        assert update is not None
        return {"type": "write_ok", "timestamp": [update.stamp, update.origin]}

    def _read(self, body: Body, _: int) -> Body:
        """Read a key.

        Maelstrom's workloads send reads with no key or CRDT type. Such a read returns the broadcast messages, plus
        the default counter (or the default set, if the counter is unused).
        """
        data, key, crdt = self._replica.data, body.get("key"), body.get("crdt")
        if key is None and crdt is None:
            kind = "pn-counter" if data.knows("pn-counter", None) else "or-set"
            messages = data.read("messages", None)
            return {"type": "read_ok", "value": data.read(kind, None), "messages": messages}
        found = crdt or next((kind for kind in READS if data.knows(kind, key)), None)
        if found is None or (found == "lww-register" and not data.knows(found, key)):
            return no_key(key)
        return {"type": "read_ok", "value": data.read(found, key)}


def no_key(key: Key) -> Body:
    return kernel.error(kernel.KEY_DOES_NOT_EXIST, f"no key {key!r}")
