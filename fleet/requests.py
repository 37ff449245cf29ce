"""The request types that the board accepts, with the constraints on their fields."""

from __future__ import annotations

from typing import Annotated, Any, Literal, TypeAlias, get_args

import msgspec
from msgspec import Meta

NAME_MAX = 200
LIST_MAX = 100_000
LEASE_MS_MAX = WAIT_MS_MAX = 86_400_000

Name: TypeAlias = Annotated[str, Meta(min_length=1, max_length=NAME_MAX)]
"""a note's key, or the name of a lock or task"""
Number: TypeAlias = Annotated[int, Meta(ge=0)]
Lease: TypeAlias = Annotated[int, Meta(ge=1, le=LEASE_MS_MAX)]
Wait: TypeAlias = Annotated[int, Meta(ge=0, le=WAIT_MS_MAX)]
Limit: TypeAlias = Annotated[int, Meta(ge=1, le=LIST_MAX)]
State: TypeAlias = Literal["waiting", "ready", "claimed", "done", "failed"]
"""the state of a task"""
STATES: tuple[State, ...] = get_args(State)


class Request(msgspec.Struct, frozen=True, tag=str.lower, forbid_unknown_fields=True, gc=False):
    """Base class of requests. The ``type`` field on the wire is the class name in lower case."""


class Put(Request, frozen=True):
    """A request to write a note, or to delete it if ``value`` is None."""

    key: Name
    value: Any
    if_revision: Number | None = None
    """Write only if the note has this revision; 0 means that it must not exist yet."""


class Get(Request, frozen=True):
    key: Name


class List(Request, frozen=True):
    prefix: str = ""
    after: str = ""
    limit: Limit = 100


class Claim(Request, frozen=True):
    """A request to acquire the lock or task ``name``, or the oldest ready task if ``name`` is None."""

    holder: Name
    lease_ms: Lease
    name: Name | None = None
    wait_ms: Wait = 0


class Renew(Request, frozen=True):
    """A request to extend a lease to at least ``lease_ms`` from now."""

    name: Name
    token: Number
    lease_ms: Lease


class Release(Request, frozen=True):
    name: Name
    token: Number


class Add(Request, frozen=True):
    """A request to add a task, which becomes ready once all tasks in ``after`` are done.

    Adding a failed task again retries it; a non-empty ``what`` then replaces its description.
    """

    name: Name
    what: str = ""
    after: tuple[Name, ...] = ()


class Done(Request, frozen=True):
    name: Name
    token: Number
    result: Any = None


class Fail(Request, frozen=True):
    """A report that a task failed. The task is retried if ``again`` is true, otherwise marked as failed."""

    name: Name
    token: Number
    result: Any = None
    again: bool = True


class Tasks(Request, frozen=True):
    """A request for a page of tasks in creation order. ``after`` names the last task of the previous page."""

    state: State | None = None
    after: Name | None = None
    limit: Limit = 100


class Task(Request, frozen=True):
    """A request for one task, including its result."""

    name: Name


class Locks(Request, frozen=True):
    """A request for the locks that are currently held, oldest first."""


class Since(Request, frozen=True):
    """A request for the changes made after ``revision``, which waits up to ``wait_ms`` if there are none."""

    revision: Number
    wait_ms: Wait = 0
    limit: Limit = 100


AnyRequest: TypeAlias = (
    Put | Get | List | Claim | Renew | Release | Add | Done | Fail | Tasks | Task | Locks | Since
)
READS = frozenset(kind.__name__.lower() for kind in (Get, List, Tasks, Task, Locks, Since))
TYPES: dict[str, type[AnyRequest]] = {kind.__name__.lower(): kind for kind in get_args(AnyRequest)}


def parse(body: dict[str, Any]) -> AnyRequest:
    """Decode the body of a request, whose type must be in ``TYPES``. Raises ValidationError for a wrong field."""
    return msgspec.convert(body, TYPES[body["type"]])
