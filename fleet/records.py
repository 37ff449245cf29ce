"""The immutable records that the board stores: notes, claims and tasks."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any, TypeVar

import msgspec

from fleet.index import Index
from fleet.requests import State
from nodes.tables import Table


class Note(msgspec.Struct, frozen=True, array_like=True):
    value: Any
    revision: int


class Claim(msgspec.Struct, frozen=True, array_like=True):
    """A lease on a lock or task. Times are timestamps of the Raft log, in milliseconds."""

    holder: str
    token: int
    until: int
    since: int
    deadline: int = 0
    """when the task times out; 0: never"""
    reserves_name: bool = False
    """in format 2: whether taken with ``claim``, whose senders expect locks and tasks to share their names"""


class Task(msgspec.Struct, frozen=True, array_like=True):
    """A unit of work, described by ``what``, that depends on the tasks named in ``after``.

    ``added`` and ``revision`` are the board's revisions when the task was created and last changed. The fields
    from ``priority`` on are 0 in format 1, whose readers skip them. ``requests.NewTask`` describes the settings.
    """

    what: str
    after: tuple[str, ...]
    added: int
    revision: int
    state: State
    result: Any = None
    tries: int = 0
    priority: int = 0
    timeout_ms: int = 0
    backoff_ms: int = 0
    max_tries: int = 0
    max_deaths: int = 0
    deaths: int = 0
    """how many of its leases have expired; counted only if there is a ``max_deaths``"""
    not_before: int = 0
    """when its backoff ends; 0 if it is in none"""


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


class Leases(Records[Claim]):
    """A table of claims by name. ``ends`` has (``until``, name) of each."""

    __slots__ = ("ends",)

    def __init__(self) -> None:
        super().__init__(Claim)
        self.reindex()

    def reindex(self) -> None:
        self.ends = Index((claim.until, name) for name, claim in self.items())

    def hold(self, name: str, claim: Claim) -> None:
        if name in self:
            self.ends.drop((self[name].until, name))
        self[name] = claim
        self.ends.add((claim.until, name))

    def end(self, name: str) -> None:
        """Remove the claim on ``name``, if there is one."""
        if name in self:
            self.ends.drop((self[name].until, name))
            self.remove(name)
