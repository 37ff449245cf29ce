"""What a failed or cancelled task holds up. Clients work this out from the tasks that they have read."""

from __future__ import annotations

import json
from collections.abc import Iterable, Mapping
from typing import Any, NamedTuple

STOPPED = ("failed", "cancelled")
REASON_MAX = 200


class Blocker(NamedTuple):
    """A failed or cancelled task, with the waiting tasks that it ``blocks`` directly or through others."""

    name: str
    state: str
    reason: str
    blocks: list[str]


def needed_by(tasks: Iterable[Mapping[str, Any]]) -> dict[str, list[str]]:
    """Return the direct dependents of each task that one of these depends on."""
    found: dict[str, list[str]] = {}
    for task in tasks:
        for other in task["after"]:
            found.setdefault(other, []).append(task["name"])
    return found


def downstream(edges: Mapping[str, Iterable[str]], names: Iterable[str]) -> list[str]:
    """Return all that ``edges`` lead to from ``names``, the nearest first, without these themselves."""
    queue = list(dict.fromkeys(names))
    seen, start = set(queue), len(queue)
    for name in queue:
        found = [other for other in dict.fromkeys(edges.get(name, ())) if other not in seen]
        queue += found
        seen.update(found)
    return queue[start:]


def blockers(tasks: list[dict[str, Any]]) -> list[Blocker]:
    """Return those of the tasks that block others of them, the worst first."""
    edges = needed_by(task for task in tasks if task["state"] == "waiting")
    found = [
        Blocker(task["name"], task["state"], reason(task["result"]), downstream(edges, [task["name"]]))
        for task in tasks
        if task["state"] in STOPPED and task["name"] in edges
    ]
    return sorted(found, key=lambda blocker: (-len(blocker.blocks), blocker.name))


def reason(result: object) -> str:
    """Return the first and the last line of a result: for a command, how it ended and its last words."""
    text = (
        result if isinstance(result, str) else json.dumps(result, ensure_ascii=False)
    )  # ``str`` would depend on Python's version
    first, _, rest = ("" if result is None else text).strip().partition("\n")
    return (first + (": " + rest.rpartition("\n")[2] if rest else ""))[:REASON_MAX]


def cancelled_with(name: str) -> str:
    """Return the reason of the dependents that are cancelled together with a task."""
    return f"cancelled with {name}"


def cancelled_together(task: Mapping[str, Any]) -> set[str]:
    """Return the reasons that those dependents of a task have which were cancelled together with it."""
    own = str(task["result"])
    return {cancelled_with(task["name"]), *([own] if own.startswith(cancelled_with("")) else [])}
