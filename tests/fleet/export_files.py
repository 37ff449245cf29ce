"""Exports of a board."""

from __future__ import annotations

import json

import msgspec

from fleet import backup as backups

TASKS = [
    {"name": "api", "state": "ready"},  # the edit: it was done
    {"name": "tests", "after": ["api"], "state": "done", "result": "passed"},
    {"name": "release", "after": ["tests"], "state": "ready", "backoff_ms": 1000},
    {"name": "manual", "after": ["api"], "state": "waiting"},
]
FILE = {
    "format": 1,
    "strategy": "raft",
    "exported_at": "2025-01-01T00:00:00Z",
    "revision": 40,
    "tasks": [
        {"name": "b", "what": "first", "state": "done", "result": {"ok": [1]}, "tries": 2},
        {"name": "a", "after": ["b"], "state": "claimed", "tries": 1, "priority": 3, "timeout_ms": 500},
        {"name": "c", "after": ["a"], "state": "waiting"},
        {"name": "d", "state": "cancelled", "result": "no"},
    ],
    "notes": [{"key": "k", "value": "é\n", "revision": 7}],
    "leases": [{"kind": "task", "name": "a", "holder": "w", "token": 39}],
}
UNCHECKED = msgspec.convert(FILE | {"tasks": TASKS}, backups.Backup)


def decoded(**changes):
    return backups.decode(json.dumps(FILE | changes).encode(), "file")


def content(export):
    """Return the tasks and notes of an export, as an import leaves them."""
    fields = json.loads(export)
    tasks = [task for task in fields["tasks"] if task["state"] != "claimed"]
    return tasks, fields["notes"], len(fields["tasks"])
