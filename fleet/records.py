"""The immutable records that the board stores: notes, claims and tasks."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any, TypeVar

import msgspec

from fleet.requests import State
from nodes.tables import Table


class Note(msgspec.Struct, frozen=True, array_like=True):
    value: Any
    revision: int


class Claim(msgspec.Struct, frozen=True, array_like=True):
    """A lease on a lock or task. ``since`` and ``until`` are timestamps of the Raft log, in milliseconds."""

    holder: str
    token: int
    until: int
    since: int


class Task(msgspec.Struct, frozen=True, array_like=True):
    """A unit of work, described by ``what``, that depends on the tasks named in ``after``.

    ``added`` and ``revision`` are the board's revisions when the task was created and last changed.
    """

    what: str
    after: tuple[str, ...]
    added: int
    revision: int
    state: State
    result: Any = None
    tries: int = 0


R = TypeVar("R", Note, Claim, Task)


class Records(Table[str, R]):
    """A table of records of one type. In snapshots the records are plain lists."""

    __slots__ = ("_type",)

    def __init__(self, record_type: type[R]) -> None:
        super().__init__()
        self._type: type[R] = record_type

    def put(self, items: Iterable[tuple[str, Any]]) -> None:
        for name, record in items:
            self[name] = msgspec.convert(record, self._type)
