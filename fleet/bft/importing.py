"""The request ``import``, with which the operator loads an export into an empty board, one part at a time."""

from __future__ import annotations

from collections.abc import Iterator
from graphlib import TopologicalSorter
from hashlib import sha256

import msgspec

from fleet.backup import Backup, Count, SavedNote, SavedTask, restore
from fleet.board import Board
from fleet.changes import IMPORTED
from fleet.requests import DeniedError, KeyId, Name
from nodes import kernel
from nodes.kv import unwritable
from nodes.machine import Body

PART_BYTES = 500_000


class Import(msgspec.Struct, tag=IMPORTED, forbid_unknown_fields=True):
    """A part of the export with the hash ``export``. The board goes to ``revision``."""

    by: KeyId
    export: Name
    revision: Count
    tasks: list[tuple[Count, SavedTask]]
    """each with its place in the export, and after its dependencies"""
    notes: list[SavedNote]


def empty_part(backup: Backup, revision: int) -> Body:
    """Return the fields of a request that imports nothing yet, but fails wherever the ``parts`` would."""
    export = sha256(msgspec.json.encode(backup)).hexdigest()
    return {"export": export, "revision": revision, "tasks": [], "notes": []}


def parts(backup: Backup, revision: int) -> Iterator[Body]:
    """Yield the fields of the requests that import a backup."""
    tasks = {task.name: (place, task) for place, task in enumerate(backup.tasks, 1)}
    order = TopologicalSorter({task.name: task.after for task in backup.tasks}).static_order()
    rows = [*(("tasks", tasks[name]) for name in order), *(("notes", note) for note in backup.notes)]
    head = empty_part(backup, revision)
    part: dict[str, list[object]] = {"tasks": [], "notes": []}
    size = 0
    for table, row in rows:
        length = len(msgspec.json.encode(row))
        if size and size + length > PART_BYTES:
            yield head | part
            part, size = {"tasks": [], "notes": []}, 0
        part[table].append(msgspec.to_builtins(row))
        size += length
    yield head | part


def refuse(body: Body) -> Body | None:
    try:
        why = unwritable(body) or not msgspec.convert(body, Import)
    except msgspec.ValidationError as e:
        why = str(e)
    return kernel.error(kernel.MALFORMED_REQUEST, f"import: {why}") if why else None


def apply(board: Board, body: Body) -> Body:
    """Execute a request. A part may be repeated, as long as nothing else has changed the board."""
    request, changes = msgspec.convert(body, Import), board.changes
    try:
        board.identities.admit(request.by, IMPORTED)
    except DeniedError as e:
        board.identities.count_denial(request.by)
        return e.reply
    last = changes.get(changes.revision, {})
    continues = (last.get("kind"), last.get("name")) == (IMPORTED, request.export)
    if not continues and (board.graph.tasks or board.notes or board.claims.on_locks):
        return kernel.error(kernel.PRECONDITION_FAILED, "the board is not empty; import into a new fleet")
    tasks: dict[str, tuple[int, SavedTask]] = {}
    for place, task in request.tasks:
        if not all(name in tasks or name in board.graph.tasks for name in task.after):
            return kernel.error(kernel.PRECONDITION_FAILED, "a task precedes one that it depends on")
        if task.name not in board.graph.tasks:
            tasks.setdefault(task.name, (place, task))
    if not continues or request.revision > changes.revision:
        changes.clear()
        changes.revision = max(changes.revision, request.revision - 1)
        changes.record(IMPORTED, request.export)
    restore(board, tasks.values(), request.notes)
    board.loaded(board.now)
    return {"type": "import_ok", "revision": changes.revision}
