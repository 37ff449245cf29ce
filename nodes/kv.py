"""The replicated state machine: a transactional key-value store, two grow-only sets, a counter and message logs.

Requests and replies are bodies of Maelstrom's protocol (lin-kv, txn-list-append, txn-rw-register, g-set, g-counter,
pn-counter, broadcast, kafka, echo). An additional request, ``transfer {from, to, amount}``, moves an amount between
two keys and fails with error 22 on an overdraft. Requests that would overflow 64 bits fail too. ``apply`` is
deterministic, and never raises for a request that passed validation.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any
from zlib import crc32

import msgspec

from nodes import kernel, request_limits, topics
from nodes.machine import Body, Machine
from nodes.tables import Table
from nodes.topics import Topics

_encode = msgspec.json.Encoder().encode
_pack = msgspec.msgpack.Encoder().encode

# request type -> its required fields
FIELDS: dict[str, tuple[str, ...]] = {
    "read": (),
    "write": ("key", "value"),
    "cas": ("key", "from", "to"),
    "delete": ("key",),
    "txn": ("txn",),
    "transfer": ("from", "to", "amount"),
    "add": (),
    "remove": ("element",),
    "broadcast": ("message",),
    "send": ("key", "msg"),
    "poll": ("offsets",),
    "commit_offsets": ("offsets",),
    "list_committed_offsets": ("keys",),
    "topology": (),
    "echo": ("echo",),
}
NESTED_MAX = request_limits.NESTED_MAX
MICRO_OPS = ("r", "w", "append")
INTEGERS = range(-(1 << 63), 1 << 64)
"""the integers that members can store and send"""
READS = frozenset({"read", "topology", "echo", "poll", "list_committed_offsets"})
TOO_LARGE = kernel.error(kernel.PRECONDITION_FAILED, "the sum would not fit in 64 bits")
REREAD_MAX = 64 << 20
"""the most bytes that a transaction may get from keys that it has read before"""


def _is_key(key: object) -> bool:
    return isinstance(key, str) or (isinstance(key, int) and not isinstance(key, bool))


def _malformed_txn(txn: object) -> str | None:
    if not isinstance(txn, list):
        return "txn must be a list of [f, key, value]"
    for micro in txn:
        if not (isinstance(micro, list) and len(micro) == 3 and micro[0] in MICRO_OPS and _is_key(micro[1])):
            return f"not a micro-operation [r|w|append, key, value]: {micro!r}"
    return None


def _malformed(body: Body) -> str | None:
    """Validate the field values of a request. Return an error message, or None if they are valid."""
    kind = body["type"]
    if "key" in body and not _is_key(body["key"]):
        return "a key must be a string or an integer"
    if kind == "txn":
        return _malformed_txn(body["txn"])
    if kind == "add" and ("element" in body) == ("delta" in body):
        return "add requires either an element or a delta"
    if kind == "add" and "delta" in body and type(body["delta"]) is not int:
        return "a delta must be an integer"
    if kind == "transfer" and not (
        _is_key(body["from"]) and _is_key(body["to"]) and type(body["amount"]) is int and body["amount"] >= 0
    ):
        return "transfer takes two keys and an amount"
    return topics.malformed(body)


def unwritable(body: Body) -> str | None:
    """Return why a request cannot be serialised, or None. Call it first: even ``repr`` fails on deep nesting."""
    try:
        text = _encode(body)
        _pack(body)
    except OverflowError:
        return "an integer does not fit in 64 bits"
    except (TypeError, ValueError, RecursionError) as e:
        return f"not JSON: {e}"
    if len(text) <= 2 * NESTED_MAX:  # each level takes two brackets
        return None
    if text.count(b"[") + text.count(b"{") > NESTED_MAX and request_limits.is_deeper(body, NESTED_MAX):
        return f"nested more than {NESTED_MAX} deep"
    return None


class KeyValue(Machine):
    """The state machine of one replica."""

    __slots__ = ("_apply", "_elements", "_messages", "_sum", "_topics", "_values")

    def __init__(self) -> None:
        self._values: Table[str | int, Any] = Table()
        self._elements: Table[bytes, Any] = Table()
        self._messages: Table[bytes, Any] = Table()
        self._sum: int | None = None
        """the counter; None before the first addition, and then a read without a key returns the set"""
        self._topics = Topics()
        self.tables = (self._values, self._elements, self._messages, *self._topics.tables)
        self.digest = 0
        self._apply: dict[str, Callable[[Body], Body]] = {
            "write": self._write,
            "cas": self._cas,
            "delete": self._delete,
            "txn": self._txn,
            "transfer": self._transfer,
            "add": self._add,
            "remove": self._remove,
            "broadcast": self._broadcast,
            "send": self._topics.send,
            "poll": self._topics.poll,
            "commit_offsets": self._topics.commit,
            "list_committed_offsets": self._topics.committed,
            "topology": lambda _: {"type": "topology_ok"},
            "echo": lambda body: {"type": "echo_ok", "echo": body["echo"]},
            "read": self.read,
        }

    def refuse(self, body: Body) -> Body | None:
        if why := unwritable(body):
            return kernel.error(kernel.MALFORMED_REQUEST, why)
        kind = body.get("type")
        if not isinstance(kind, str) or kind not in FIELDS:
            return kernel.error(kernel.NOT_SUPPORTED, f"unknown request type {kind!r}")
        missing = [name for name in FIELDS[kind] if name not in body]
        if missing:
            return kernel.error(kernel.MALFORMED_REQUEST, f"{kind} lacks {', '.join(missing)}")
        why = _malformed(body)
        return kernel.error(kernel.MALFORMED_REQUEST, why) if why else None

    def is_read(self, body: Body) -> bool:
        kind = body["type"]
        if kind == "txn":
            return all(micro[0] == "r" for micro in body["txn"])
        return kind in READS

    def read(self, body: Body) -> Body:
        """Serve a read. Without a key, return the counter (the set, if that is unused) and all broadcasts."""
        if body["type"] != "read":
            return self._apply[body["type"]](body)
        if "key" not in body:
            value = list(self._elements.values()) if self._sum is None else self._sum
            return {"type": "read_ok", "value": value, "messages": list(self._messages.values())}
        if body["key"] not in self._values:
            return self._no_key(body)
        return {"type": "read_ok", "value": self._values[body["key"]]}

    def apply(self, body: Body) -> Body:
        reply = self._apply[body["type"]](body)
        self.digest = crc32(_encode((body, reply)), self.digest)
        return reply

    def dump(self) -> list[Any]:
        """Return the whole state as JSON-compatible values."""
        elements, messages = list(self._elements.values()), list(self._messages.values())
        return [list(self._values.items()), elements, messages, self._sum, self._topics.dump(), self.digest]

    def load(self, dumped: list[Any]) -> None:
        """Restore the output of ``dump`` into this state machine, which must be empty."""
        values, elements, messages, self._sum, topics_, self.digest = dumped
        self._values.put(values)
        self._elements.put((_encode(element), element) for element in elements)
        self._messages.put((_encode(message), message) for message in messages)
        self._topics.load(topics_)

    @property
    def figures(self) -> tuple[int | None, ...]:
        return self._sum, self.digest

    @figures.setter
    def figures(self, figures: tuple[int | None, ...]) -> None:
        self._sum, digest = figures
        self.digest = digest or 0

    def _no_key(self, body: Body) -> Body:
        return kernel.error(kernel.KEY_DOES_NOT_EXIST, f"no key {body['key']!r}")

    def _write(self, body: Body) -> Body:
        self._values[body["key"]] = body["value"]
        return {"type": "write_ok"}

    def _cas(self, body: Body) -> Body:
        """Compare as Python does, so ``true`` equals ``1``. Stored logs must replay with the same outcomes."""
        key = body["key"]
        if key not in self._values:
            if not body.get("create_if_not_exists"):
                return self._no_key(body)
        elif self._values[key] != body["from"]:
            return kernel.error(
                kernel.PRECONDITION_FAILED, f"expected {body['from']!r}, had {self._values[key]!r}"
            )
        self._values[key] = body["to"]
        return {"type": "cas_ok"}

    def _delete(self, body: Body) -> Body:
        if body["key"] not in self._values:
            return self._no_key(body)
        self._values.remove(body["key"])
        return {"type": "delete_ok"}

    def _txn(self, body: Body) -> Body:
        """Execute all micro-operations in order, or none of them."""
        staged: dict[str | int, Any] = {}
        done: list[list[Any]] = []
        read: set[str | int] = set()
        reread = 0
        private: set[str | int] = set()  # keys whose staged lists nothing else refers to
        for f, key, value in body["txn"]:
            held = staged[key] if key in staged else self._values.get(key)
            if f == "r":
                reread += len(_pack(held)) if key in read else 0
                if reread > REREAD_MAX:
                    return kernel.error(
                        kernel.PRECONDITION_FAILED, f"repeated reads exceed {REREAD_MAX} bytes"
                    )
                read.add(key)
                private.discard(key)
                done.append([f, key, held])
                continue
            if f == "append":
                if not isinstance(held, list | None):
                    return kernel.error(kernel.PRECONDITION_FAILED, f"the value of {key!r} is not a list")
                if key not in private:
                    staged[key] = list(held or ())
                    private.add(key)
                staged[key].append(value)
            else:
                private.discard(key)
                staged[key] = value
            done.append([f, key, value])
        self._values.put(staged.items())
        return {"type": "txn_ok", "txn": done}

    def _transfer(self, body: Body) -> Body:
        amount, held = body["amount"], self._values.get(body["from"])
        if type(held) is not int or type(self._values.get(body["to"])) is not int:
            return kernel.error(kernel.KEY_DOES_NOT_EXIST, "no such account")
        if held < amount:
            return kernel.error(kernel.PRECONDITION_FAILED, f"{held} is less than {amount}")
        if self._values[body["to"]] + amount not in INTEGERS:
            return TOO_LARGE
        self._values[body["from"]] = held - amount
        self._values[body["to"]] += amount
        return {"type": "transfer_ok"}

    def _add(self, body: Body) -> Body:
        if "delta" in body:
            total = (self._sum or 0) + body["delta"]
            if total not in INTEGERS:
                return TOO_LARGE
            self._sum = total
            return {"type": "add_ok"}
        self._elements[_encode(body["element"])] = body["element"]
        return {"type": "add_ok"}

    def _remove(self, body: Body) -> Body:
        self._elements.remove(_encode(body["element"]))
        return {"type": "remove_ok"}

    def _broadcast(self, body: Body) -> Body:
        self._messages[_encode(body["message"])] = body["message"]
        return {"type": "broadcast_ok"}
