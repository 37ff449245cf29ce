"""Adapts the register, set and lock workloads to the API of the board (fleet/board.py).

| workload's request | request to the board |
|---|---|
| ``read``, ``write``, ``cas`` of a key | ``get``, ``put``, and ``put`` with ``if_revision`` |
| ``add`` an element, ``read`` all | ``put`` a note for each element, ``list`` them |
| ``acquire``, ``use``, ``release`` a lock | ``claim`` or ``lock``, ``renew``, ``release`` |
"""

from __future__ import annotations

import json
from typing import Any
from zlib import crc32

import msgspec

from fleet.requests import LEASE_MS_MAX, LIST_MAX, TYPES
from nodes import kernel
from nodes.description import Ask

REQUESTS = frozenset({"read", "write", "cas", "add", "acquire", "use", "release"})
REGISTER, ELEMENT, LOCK = "register/", "element/", "lock/"


async def translate(ask: Ask, read: Ask, body: dict[str, Any]) -> dict[str, Any]:
    """Execute a register, set or lock request through fleet/board.py's API, whose own requests pass unchanged."""
    match body:
        case {"type": "read", "key": key}:
            note = await ask({"type": "get", "key": f"{REGISTER}{key}"})
            return {"type": "read_ok", "value": note["value"]}
        case {"type": "write", "key": key, "value": value}:
            await ask({"type": "put", "key": f"{REGISTER}{key}", "value": value})
        case {"type": "cas", "key": key, "from": old, "to": new}:
            note = await read({"type": "get", "key": f"{REGISTER}{key}"})
            if note["value"] != old:
                return kernel.error(kernel.PRECONDITION_FAILED, f"expected {old!r}, had {note['value']!r}")
            put = {"type": "put", "key": f"{REGISTER}{key}", "value": new}
            await ask({**put, "if_revision": note["revision"]})
        case {"type": "add", "element": element}:
            await ask({"type": "put", "key": f"{ELEMENT}{json.dumps(element)}", "value": True})
        case {"type": "read"}:
            return {"type": "read_ok", "value": await _elements(read)}
        case {"type": "acquire", "key": key, "owner": owner}:
            # Owners differ in the request that they use, and must exclude one another all the same.
            kind = ("claim", "lock")[crc32(str(owner).encode()) % 2]
            claim = {"type": kind, "name": f"{LOCK}{key}", "holder": owner, "lease_ms": LEASE_MS_MAX}
            return {"type": "acquire_ok", "token": (await ask(claim))["token"]}
        case {"type": "use", "key": key, "token": token}:
            await ask({"type": "renew", "name": f"{LOCK}{key}", "token": token, "lease_ms": 1})
        case {"type": "release", "key": key, "token": token}:
            await ask({"type": "release", "name": f"{LOCK}{key}", "token": token})
        case {"type": kind} if kind in TYPES:
            return await ask(body)
        case _:
            return kernel.error(
                kernel.NOT_SUPPORTED, f"the board does not support this form of {body['type']} request"
            )
    return {"type": f"{body['type']}_ok"}


async def translate_gossiped(ask: Ask, read: Ask, body: dict[str, Any]) -> dict[str, Any]:
    """Like ``translate``, for notes that are gossiped. A write reports its revision as its timestamp.

    Without it a checker must assume that the write which is later in real time wins, which fails under clock faults.
    """
    if body["type"] != "write":
        return await translate(ask, read, body)
    note = await ask({"type": "put", "key": f"{REGISTER}{body['key']}", "value": body["value"]})
    return {"type": "write_ok", "timestamp": note["revision"]}


async def _elements(read: Ask) -> list[Any]:
    found: list[str] = []
    while True:
        after = found[-1] if found else ""
        page = await read({"type": "list", "prefix": ELEMENT, "after": after, "limit": LIST_MAX})
        found += [key for key, _ in page["keys"]]
        if len(page["keys"]) < LIST_MAX:
            return [msgspec.json.decode(key.removeprefix(ELEMENT)) for key in found]
