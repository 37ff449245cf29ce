"""Histories as sequences of steps."""

from __future__ import annotations

from typing import Any

Step = tuple[str, Any, Any, Any]
"""function, key, argument, result; a result in a tuple is one that the history is wrong without"""
Records = list[dict[str, Any]]


def events(steps: list[Step]) -> Records:
    found: Records = []
    for number, (f, key, *values) in enumerate(steps):
        for kind, value in zip(("invoke", "ok"), values, strict=True):
            op = {
                "index": len(found),
                "time": 10 * len(found) + 10,
                "process": number // 2,
                "type": kind,
                "f": f,
            }
            found.append({**op, "key": key, "value": value[0] if isinstance(value, tuple) else value})
    return found
