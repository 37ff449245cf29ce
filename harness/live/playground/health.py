"""Reads the health page (/healthz) of a protocol's node."""

from __future__ import annotations

import http.client
from typing import Any

import msgspec

PAGE_S = 5.0
"""includes opening a tunnel to the node, if its container engine is on another machine"""
OF_EVERY_NODE = frozenset({"status", "node", "role", "leads", "why"})
"""the fields of /healthz that every system has"""


class Health(msgspec.Struct):
    """A node's parsed /healthz response. ``told`` holds the system-specific fields, such as the Raft term."""

    role: str
    leads: bool
    told: dict[str, int | str]


def health_of(page: bytes) -> Health:
    """Parse a /healthz response. Raises msgspec.MsgspecError if it is malformed."""
    said = msgspec.json.decode(page, type=dict[str, Any])
    figures = {name: _cell(value) for name, value in said.items() if name not in OF_EVERY_NODE}
    return msgspec.convert({**said, "told": figures}, Health)


def _cell(value: object) -> int | str:
    """Return a field of /healthz as a number or as text. It may hold any JSON, such as a list of nodes."""
    if isinstance(value, list):
        return ",".join(map(str, value)) or "none"
    return value if type(value) is int else str(value)


def fetch_health(host: str, port: int) -> Health | None:
    """Fetch a node's health page; None if it does not respond. This call blocks."""
    page = http.client.HTTPConnection(host, port, timeout=PAGE_S)
    try:
        page.request("GET", "/healthz")
        return health_of(page.getresponse().read())
    except OSError, http.client.HTTPException, msgspec.MsgspecError:
        return None
    finally:
        page.close()
