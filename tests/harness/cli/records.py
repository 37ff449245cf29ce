"""Histories as JSON records."""

from __future__ import annotations

import json
import re
from typing import Any

VALID, INVALID, UNKNOWN, USAGE = 0, 1, 2, 254
OPTIONS = re.compile(r"(?:--option (?:'[^']*'|[^\s;]+) ?)+")
Records = list[dict[str, Any]]


def history(seen: int, *, tie: bool = False, **columns: list[Any]) -> Records:
    """Return two puts and a get of ``seen``, with further ``columns``. With ``tie``, the get begins as a put ends."""
    steps = [("put", 1, 10, 20), ("put", 2, 30, 40), ("get", seen, 40 if tie else 50, 60)]
    return [
        {"client": n, "op": f, "key": "k", "value": value, "start": start, "end": end}
        | {name: cells[n] for name, cells in columns.items() if cells[n] is not None}
        for n, (f, value, start, end) in enumerate(steps)
    ]


def events(records: Records) -> Records:
    return [
        {"process": r["client"], "type": kind, "f": r["op"], "key": "k"}
        | {"value": None if (kind, r["op"]) == ("invoke", "get") else r["value"]}
        | {name: r[name] for name in list(r)[6:]}
        for r in records
        for kind in ("invoke", "ok")
    ]


def swap(old: int, new: int, process: int = 0) -> Records:
    return [{"process": process, "type": kind, "f": "cas", "value": [old, new]} for kind in ("invoke", "ok")]


def lines(records: Records) -> str:
    return "".join(json.dumps(record) + "\n" for record in records)
