"""The immutable records that the board stores: notes, claims, tasks and keys.

The fields of format 3 are in subclasses, so that records which do not need them are stored as before.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any, TypeVar

import msgspec
from msgspec.structs import asdict

from fleet.index import Index
from fleet.requests import FINISHED, State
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


class AgentNote(Note, frozen=True):
    by: str = ""


class AgentClaim(Claim, frozen=True):
    by: str = ""
    unconfirmed: bool = False
    """whether the holder has promised to renew before it starts, and has not yet done so"""


class AgentTask(Task, frozen=True):
    """A task with the names of the agents that added it, claimed it last, and finished, failed or cancelled it."""

    added_by: str = ""
    claimed_by: str = ""
    finished_by: str = ""


class Key(msgspec.Struct, frozen=True, array_like=True):
    """A key of the agent ``name``, and how many of its requests were denied."""

    name: str
    revoked: bool = False
    rejected: int = 0


EXTENDED: dict[type, Any] = {Note: AgentNote, Claim: AgentClaim, Task: AgentTask}
R = TypeVar("R", Note, Claim, Task, Key)


def attributed(task: Task, before: State | None, state: State, agent: str) -> Task:
    """Return a task that records who took it from the state ``before`` (None for a new one) to ``state``."""
    if not agent or state == before:
        return task
    fields: dict[str, Any] = asdict(task) | {"finished_by": agent if state in FINISHED else ""}
    if before is None or state == "claimed":
        fields["added_by" if before is None else "claimed_by"] = agent
    return AgentTask(**fields)


class Records(Table[str, R]):
    """A table of records of one type. In snapshots the records are plain lists."""

    __slots__ = ("_type",)

    def __init__(self, record_type: type[R]) -> None:
        super().__init__()
        self._type: type[R] = record_type

    def put(self, items: Iterable[tuple[str, Any]]) -> None:
        plain = len(self._type.__struct_fields__)
        for name, record in items:
            kind = EXTENDED.get(self._type, self._type) if len(record) > plain else self._type
            self[name] = msgspec.convert(record, kind)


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
