"""A specification of the key-value store (nodes/kv.py), with which it shares no code."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from typing import Any

import msgspec

from nodes.kernel import KEY_DOES_NOT_EXIST, PRECONDITION_FAILED

Body = dict[str, Any]

ABSENT = {"type": "error", "code": KEY_DOES_NOT_EXIST}
FAILED = {"type": "error", "code": PRECONDITION_FAILED}
LEAST, MOST = -(1 << 63), (1 << 64) - 1

_text = msgspec.json.Encoder().encode
_canonical = msgspec.json.Encoder(order="sorted").encode


def _is_any(_: object) -> bool:
    return True


def _is_key(value: object) -> bool:
    return type(value) in (str, int)


def _is_count(value: object) -> bool:
    return type(value) is int and value >= 0


def _is_txn(value: object) -> bool:
    return type(value) is list and all(
        type(one) is list and len(one) == 3 and one[0] in ("r", "w", "append") and _is_key(one[1])
        for one in value
    )


def _are_offsets(value: object) -> bool:
    return type(value) is dict and all(map(_is_count, value.values()))


_CAS: dict[str, Callable[[Any], bool]] = {"key": _is_key, "from": _is_any, "to": _is_any}
FORMS: dict[str, tuple[dict[str, Callable[[Any], bool]], ...]] = {
    "read": ({}, {"key": _is_key}),
    "write": ({"key": _is_key, "value": _is_any},),
    "cas": (_CAS, {**_CAS, "create_if_not_exists": _is_any}),
    "delete": ({"key": _is_key},),
    "txn": ({"txn": _is_txn},),
    "transfer": ({"from": _is_key, "to": _is_key, "amount": _is_count},),
    "add": ({"element": _is_any}, {"delta": lambda delta: type(delta) is int}),
    "remove": ({"element": _is_any},),
    "broadcast": ({"message": _is_any},),
    "send": ({"key": _is_key, "msg": _is_any},),
    "poll": ({"offsets": _are_offsets},),
    "commit_offsets": ({"offsets": _are_offsets},),
    "list_committed_offsets": ({"keys": lambda keys: type(keys) is list},),
    "topology": ({"topology": _is_any}, {}),
    "echo": ({"echo": _is_any},),
}
"""type of request -> the sets of fields that it may have, each field with a test of its value"""
_FORM_OF = {(kind, frozenset({"type", *form})): form for kind, forms in FORMS.items() for form in forms}


def validity(body: Body) -> bool | None:
    """Return whether a request is valid; None if it has a type or further fields that are not specified here."""
    kind = body.get("type")
    if type(kind) is not str:
        return None
    names = frozenset(body)
    if (form := _FORM_OF.get((kind, names))) is not None:
        return all(is_fit(body[name]) for name, is_fit in form.items())
    return False if any(names < {"type", *form} for form in FORMS.get(kind, ())) else None


def is_write(body: Body) -> bool:
    """Return whether a valid request can change the store."""
    if body["type"] == "txn":
        return any(f != "r" for f, _, _ in body["txn"])
    return body["type"] not in ("read", "poll", "list_committed_offsets", "topology", "echo")


def require_reply(body: Body, reply: Body, expected: Body) -> None:
    """Raise AssertionError unless ``reply`` has the expected fields. It may have others too."""
    for name, value in expected.items():
        if name not in reply or not _agrees(body, reply[name], value):
            raise AssertionError(
                f"the store responded to {body!r:.150} with {reply!r:.150}; expected {expected!r:.150}"
            )


def _agrees(body: Body, found: Any, expected: Any) -> bool:
    """Compare as JSON. A set has no order, and a poll may return only the first messages."""
    if type(found) is type(expected) is str:
        return found == expected
    if _canonical(found) == _canonical(expected):
        return True
    if body == {"type": "read"} and type(found) is type(expected) is list:
        return sorted(map(_canonical, found)) == sorted(map(_canonical, expected))
    if body["type"] == "poll" and type(found) is type(expected) is dict:
        pairs = ((found.get(key, []), rows) for key, rows in expected.items())
        return all(_canonical(got) == _canonical(rows[: len(got) or 1]) for got, rows in pairs)
    return False


class StoreModel:
    """The store's data. Each type of request has a method, which returns the fields of its response."""

    def __init__(self) -> None:
        self._values: dict[str | int, Any] = {}
        self._elements: dict[bytes, Any] = {}
        self._messages: dict[bytes, Any] = {}
        self._sum: int | None = None
        self._logs: dict[str, list[Any]] = {}
        self._offsets: dict[str, int] = {}

    def respond(self, body: Body) -> Body:
        """Execute a copy of a valid request, so that the store cannot change what the model holds."""
        copy = msgspec.json.decode(_text(body))
        return {"type": f"{body['type']}_ok", **(getattr(self, f"_{body['type']}")(copy) or {})}

    def reads(self) -> Iterator[Body]:
        """Yield the requests that read all the data."""
        yield {"type": "read"}
        yield {"type": "poll", "offsets": dict.fromkeys(self._logs, 0)}
        yield {"type": "poll", "offsets": {key: len(log) - 1 for key, log in self._logs.items()}}
        yield {"type": "list_committed_offsets", "keys": [*self._offsets]}
        yield from ({"type": "read", "key": key} for key in self._values)

    def _read(self, body: Body) -> Body:
        if "key" in body:
            return {"value": self._values[body["key"]]} if body["key"] in self._values else ABSENT
        value = [*self._elements.values()] if self._sum is None else self._sum
        return {"value": value, "messages": [*self._messages.values()]}

    def _write(self, body: Body) -> None:
        self._values[body["key"]] = body["value"]

    def _cas(self, body: Body) -> Body:
        if body["key"] not in self._values and not body.get("create_if_not_exists"):
            return ABSENT
        if self._values.get(body["key"], body["from"]) != body["from"]:
            return FAILED
        self._values[body["key"]] = body["to"]
        return {}

    def _delete(self, body: Body) -> Body:
        return ABSENT if self._values.pop(body["key"], ABSENT) is ABSENT else {}

    def _txn(self, body: Body) -> Body:
        values, done = dict(self._values), []
        for f, key, value in body["txn"]:
            held = values.get(key)
            if f == "append" and held is not None and type(held) is not list:
                return FAILED
            if f != "r":
                values[key] = value if f == "w" else [*(held or ()), value]
            done.append([f, key, held if f == "r" else value])
        self._values = values
        return {"txn": done}

    def _transfer(self, body: Body) -> Body:
        values, payer, payee, amount = self._values, body["from"], body["to"], body["amount"]
        if any(type(values.get(key)) is not int for key in (payer, payee)):
            return ABSENT
        if values[payer] < amount or values[payee] + amount > MOST:
            return FAILED
        values[payer] -= amount
        values[payee] += amount
        return {}

    def _add(self, body: Body) -> Body:
        if "element" in body:
            self._elements[_text(body["element"])] = body["element"]
        elif LEAST <= (total := (self._sum or 0) + body["delta"]) <= MOST:
            self._sum = total
        else:
            return FAILED
        return {}

    def _remove(self, body: Body) -> None:
        self._elements.pop(_text(body["element"]), None)

    def _broadcast(self, body: Body) -> None:
        self._messages[_text(body["message"])] = body["message"]

    def _send(self, body: Body) -> Body:
        log = self._logs.setdefault(str(body["key"]), [])
        log.append(body["msg"])
        return {"offset": len(log) - 1}

    def _poll(self, body: Body) -> Body:
        return {
            "msgs": {key: [*enumerate(self._logs.get(key, ()))][at:] for key, at in body["offsets"].items()}
        }

    def _commit_offsets(self, body: Body) -> None:
        self._offsets |= {key: max(at, self._offsets.get(key, 0)) for key, at in body["offsets"].items()}

    def _list_committed_offsets(self, body: Body) -> Body:
        return {"offsets": {key: at for key, at in self._offsets.items() if key in map(str, body["keys"])}}

    def _topology(self, _: Body) -> None:
        """Change nothing."""

    def _echo(self, body: Body) -> Body:
        return {"echo": body["echo"]}
