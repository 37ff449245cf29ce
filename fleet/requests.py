"""The request types that the board accepts, with the constraints on their fields."""

from __future__ import annotations

from typing import Annotated, Any, Literal, TypeAlias, get_args

import msgspec
from msgspec import Meta

from nodes import kernel

NAME_MAX = 200
LIST_MAX = 100_000
LEASE_MS_MAX = WAIT_MS_MAX = 86_400_000
BATCH_MAX = 10_000
"""the most tasks that one request adds or purges, since a node does nothing else meanwhile"""

Name: TypeAlias = Annotated[str, Meta(min_length=1, max_length=NAME_MAX)]
"""a note's key, or the name of a lock or task"""
AgentName: TypeAlias = Annotated[str, Meta(pattern=r"^[A-Za-z0-9][A-Za-z0-9_.@-]{0,63}\Z")]
KeyId: TypeAlias = Annotated[str, Meta(min_length=16, max_length=NAME_MAX)]
Number: TypeAlias = Annotated[int, Meta(ge=0)]
Lease: TypeAlias = Annotated[int, Meta(ge=1, le=LEASE_MS_MAX)]
Wait: TypeAlias = Annotated[int, Meta(ge=0, le=WAIT_MS_MAX)]
Limit: TypeAlias = Annotated[int, Meta(ge=1, le=LIST_MAX)]
Priority: TypeAlias = Annotated[int, Meta(ge=-1_000_000, le=1_000_000)]
Duration: TypeAlias = Annotated[int, Meta(ge=0, le=365 * 86_400_000)]
Cap: TypeAlias = Annotated[int, Meta(ge=0, le=1_000_000)]
Finished: TypeAlias = Literal["done", "failed", "cancelled"]
State: TypeAlias = Literal["waiting", "ready", "claimed", "done", "failed", "cancelled"]
"""the state of a task"""
STATES: tuple[State, ...] = get_args(State)
FINISHED: tuple[Finished, ...] = get_args(Finished)


class RejectedError(Exception):
    """A valid request that the board's state does not allow. ``more`` are additional fields of the reply."""

    def __init__(self, code: int, text: str, **more: Any) -> None:
        super().__init__(text)
        self.reply = {**kernel.error(code, text), **more}


class DeniedError(RejectedError):
    """A request that its sender may not make. The board counts it against the sender."""

    def __init__(self, text: str) -> None:
        super().__init__(kernel.ABORT, text, denied=True)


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
    """A request to acquire the task ``name``, or the next ready one. If no task has the name, it is a lock."""

    holder: Name
    lease_ms: Lease
    name: Name | None = None
    wait_ms: Wait = 0
    confirm: bool = False
    """whether the holder renews before it starts. If it never does, the expiry is neither a death nor a try"""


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
    """A request for a page of tasks by priority and age. ``after`` names the last task of the previous page."""

    state: State | None = None
    after: Name | None = None
    limit: Limit = 100
    place: tuple[Priority, Number] | None = None
    """``priority`` and ``added`` of that task, in case it was edited or purged since."""
    paged: bool = False
    """whether the page is also limited in bytes. The reply then says whether there may be ``more``."""
    brief: bool = False
    """whether to shorten descriptions and results, and omit settings and finished dependencies."""


class Task(Request, frozen=True):
    """A request for one task, including its result."""

    name: Name
    results_after: str | None = None
    """asks instead for a page of its dependencies' results, by name, that follows this name."""


class Locks(Request, frozen=True):
    """A request for the locks that are currently held, oldest first."""

    after_token: Number | None = None
    """asks for only one page of them, which follows this token."""


class Since(Request, frozen=True):
    """A request for the changes made after ``revision``, which waits up to ``wait_ms`` if there are none."""

    revision: Number
    wait_ms: Wait = 0
    limit: Limit = 100


class Lock(Request, frozen=True):
    """A request to acquire a lock, which has nothing to do with a task of the same name."""

    name: Name
    holder: Name
    lease_ms: Lease
    wait_ms: Wait = 0


class Turn(Request, frozen=True):
    """A request that waits until the holder's ``claim``, or its ``lock``, would succeed, but acquires nothing.

    So a client that dies while it waits gets nothing. No log contains it.
    """

    holder: Name
    name: Name | None = None
    lock: bool = False
    wait_ms: Wait = 0


class Export(Request, frozen=True):
    """A request for the rows from ``start`` on of a copy of the whole board, which the client names ``copy``."""

    copy: Name
    start: Number = 0


class NewTask(msgspec.Struct, frozen=True, forbid_unknown_fields=True, gc=False):
    """A task to add. For each of the limits, 0 means none."""

    name: Name
    what: str = ""
    after: tuple[Name, ...] = ()
    priority: Priority = 0
    """Ready tasks with a higher one are claimed first."""
    timeout_ms: Duration = 0
    """how long one try may take, however often its lease is renewed"""
    backoff_ms: Duration = 0
    """the pause after the first failed try; it doubles after later ones, up to 32 times this value"""
    max_tries: Cap = 0
    """Tries that are postponed, released or ended by a worker's death do not count."""
    max_deaths: Cap = 0
    """The task fails when this many of its leases have expired."""


SETTINGS = ("priority", "timeout_ms", "backoff_ms", "max_tries", "max_deaths")
NewTasks: TypeAlias = Annotated[tuple[NewTask, ...], Meta(max_length=BATCH_MAX)]


class Create(Request, frozen=True):
    """A request to add all of these tasks or none. They may depend on one another, in any order."""

    tasks: NewTasks


class Edit(Request, frozen=True):
    """A request to change a task that is not done. ``after`` adds dependencies, ``not_after`` removes some."""

    name: Name
    what: str | None = None
    after: tuple[Name, ...] = ()
    not_after: tuple[Name, ...] = ()
    priority: Priority | None = None
    timeout_ms: Duration | None = None
    backoff_ms: Duration | None = None
    max_tries: Cap | None = None
    max_deaths: Cap | None = None
    retry: bool = False
    """whether to give a failed or cancelled task a fresh start"""
    result: str | None = None
    """a new result for the last try. A worker adds the output of a command that timed out"""


class Cancel(Request, frozen=True):
    """A request to cancel a task that is not done and, with ``dependents``, all that depend on it."""

    name: Name
    reason: str = ""
    dependents: bool = False
    limit: Annotated[int, Meta(ge=1, le=BATCH_MAX)] | None = None
    """the most tasks to cancel, so that a large graph does not stall the node; repeat the request for the rest"""


class Postpone(Request, frozen=True):
    """A holder's request to give its task back until ``after`` and ``tasks`` (added if missing) are done."""

    name: Name
    token: Number
    after: tuple[Name, ...] = ()
    tasks: NewTasks = ()


class Purge(Request, frozen=True):
    """A request to remove the finished tasks ``names`` or, without any, those in ``states``."""

    names: tuple[Name, ...] = ()
    states: tuple[Finished, ...] = ("done", "cancelled")
    limit: Annotated[int, Meta(ge=1, le=BATCH_MAX)] = 1000
    dry_run: bool = False


class Find(Request, frozen=True):
    """A request for a page of task summaries, by name. Without ``states``, tasks in any state match."""

    states: tuple[State, ...] = ()
    prefix: str = ""
    after: str = ""
    limit: Limit = 100


class Enable(Request, frozen=True):
    """A request to switch identities on for good, with the sender's key as the operator's."""

    machines: tuple[str, ...] = ()
    """the nodes to admit. The leader of a hybrid fleet fills this in"""


class Issue(Request, frozen=True):
    name: AgentName
    key: KeyId


class Revoke(Request, frozen=True):
    """A request to revoke an agent's key, and to end its leases."""

    name: AgentName


class Admit(Request, frozen=True):
    """A request to let these nodes of a hybrid fleet become voters."""

    machines: tuple[Name, ...]


class Agents(Request, frozen=True):
    """A request for the names to which keys were issued."""


class Deny(Request, frozen=True):
    """Stands in the log for a forbidden request of type ``what`` that would not get there, so that it is counted."""

    what: Name


First: TypeAlias = (
    Put | Get | List | Claim | Renew | Release | Add | Done | Fail | Tasks | Task | Locks | Since
)
Second: TypeAlias = Lock | Create | Edit | Cancel | Postpone | Purge | Find
Third: TypeAlias = Enable | Issue | Revoke | Admit | Deny
AnyRequest: TypeAlias = First | Second | Third | Turn | Export | Agents
SECOND_VERSION = frozenset(kind.__name__.lower() for kind in get_args(Second))
"""the requests that nodes of the first release do not know"""
THIRD_VERSION = frozenset(kind.__name__.lower() for kind in get_args(Third))
BY = "by"
"""the field for the id of the key that a request was proved to come from (fleet/identities.py)"""
OUTDATED = "outdated"
"""type of the request for the nodes that keep the leader from accepting those; the board never sees it"""
EXPORT_NOTES = "export_notes"
"""type of the request that is to gossiped notes what ``export`` is to the board"""
CONSISTENT = "consistent"
READS = frozenset(
    kind.__name__.lower() for kind in (Get, List, Tasks, Task, Locks, Since, Find, Turn, Export, Agents)
)
TYPES: dict[str, type[AnyRequest]] = {kind.__name__.lower(): kind for kind in get_args(AnyRequest)}


def version_of(body: dict[str, Any]) -> int:
    """Return the first version of the protocol, and format of the board, that knows a request."""
    if body["type"] in THIRD_VERSION or BY in body or "confirm" in body:
        return 3
    return 2 if body["type"] in SECOND_VERSION else 1


def without(body: dict[str, Any], field: str) -> dict[str, Any]:
    return {name: value for name, value in body.items() if name != field} if field in body else body


def as_consistent(body: dict[str, Any]) -> dict[str, Any] | None:
    """Return a request for a note that must live in Raft, without the field that says so; None for any other.

    The field stays out of the log, so nodes of earlier releases can apply the request.
    """
    if body.get(CONSISTENT) is True and body.get("type") in ("put", "get", "list"):
        return without(body, CONSISTENT)
    return None


def parse(body: dict[str, Any]) -> AnyRequest:
    """Decode the body of a request, whose type must be in ``TYPES``. Raises ValidationError for a wrong field."""
    return msgspec.convert(body, TYPES[body["type"]])
