"""The content of a board at one moment, and its file: JSON with one task or note per line.

A description, result or note may have 8 MiB, and a file that is imported a quarter of the machine's memory. The
history of changes is not exported.
"""

from __future__ import annotations

import secrets
from collections import Counter
from collections.abc import Iterable
from contextlib import suppress
from datetime import UTC, datetime
from graphlib import CycleError, TopologicalSorter
from typing import Annotated, Any, Literal, TypeAlias

import msgspec
from msgspec.structs import asdict, replace

from fleet.board import Board
from fleet.client import Fleet
from fleet.errors import MALFORMED, NOT_SUPPORTED, PRECONDITION_FAILED, Refused
from fleet.identities import STRANGERS
from fleet.keyfile import OPERATOR
from fleet.records import AgentNote, AgentTask, Note, Task
from fleet.requests import EXPORT_NOTES, FINISHED, NAME_MAX, Issue, Name, NewTask, State, without
from nodes.gossip.validation import PEER_NESTED_MAX, unstorable
from nodes.request_limits import BYTES_MAX

FORMAT = 2
"""adds keys and authors. A board without identities is written in format 1"""
REVISION_MAX = 9 * 10**15
"""below 2**53, so that every JSON parser reads a token exactly"""
ATTEMPTS = 5

Strategy: TypeAlias = Literal["raft", "hybrid", "gossip", "bft"]
WITHOUT_GOSSIP = ("raft", "bft")
Count: TypeAlias = Annotated[int, msgspec.Meta(ge=0, le=REVISION_MAX)]
Rows: TypeAlias = Iterable[tuple[str, str, dict[str, Any]]]
"""``pages.Row``, with each record as a dictionary"""


class SavedTask(NewTask, frozen=True, omit_defaults=True, kw_only=True):
    state: State
    result: Any = None
    tries: Count = 0
    deaths: Count = 0
    added_by: str = ""
    claimed_by: str = ""
    finished_by: str = ""


class SavedNote(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    key: Name
    value: Any
    revision: Annotated[int, msgspec.Meta(ge=1, le=REVISION_MAX)] = 1
    by: str | msgspec.UnsetType = msgspec.UNSET


class SavedKey(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    id: str
    """a hash of the key or, under ``bft``, the public key"""
    name: Name
    revoked: bool = False
    rejected: Count = 0
    """how many of its requests were forbidden"""


class SavedLease(msgspec.Struct, frozen=True):
    kind: Literal["task", "lock"]
    name: str
    holder: str
    token: int


class _Header(msgspec.Struct):
    format: Any = None


class Backup(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    format: int
    strategy: Strategy
    exported_at: Annotated[datetime, msgspec.Meta(tz=True)]
    revision: Count
    """of the replicated state machine; no fencing token so far exceeds it"""
    settings: dict[Literal["voters", "replace_after_ms"], int] = {}
    encryption: Literal["optional", "required"] = "required"
    """read only by 0.9.0, whose import otherwise makes TLS optional"""
    tasks: list[SavedTask] = []
    """the oldest first"""
    notes: list[SavedNote] = []
    consistent_notes: list[SavedNote] = []
    """the notes that a hybrid fleet keeps in Raft"""
    leases: list[SavedLease] = []
    """for the reader: an import ends them all"""
    keys: list[SavedKey] = []

    def summary(self) -> str:
        notes = len(self.notes) + len(self.consistent_notes)
        done = sum(task.state == "done" for task in self.tasks)
        return f"{len(self.tasks)} tasks ({done} done) and {notes} notes"


def assemble(strategy: str, revision: int, board: Rows, gossiped: Rows, settings: dict[str, Any]) -> Backup:
    """Make a backup from the rows of the replicated state machine and those of gossip."""
    tasks, notes, leases, keys = [], [], [], []
    for table, key, record in board:
        if table == "notes":
            notes.append(SavedNote(key, **record))
        elif table == "keys":
            keys.append(SavedKey(key, **record))
        elif table == "tasks":
            fields = {name: record[name] for name in SavedTask.__struct_fields__ if name in record}
            fields["after"] = tuple(record["after"])
            tasks.append((record["added"], SavedTask(key, **fields)))
        else:
            kind: Literal["task", "lock"] = "task" if table == "claims" else "lock"
            leases.append(SavedLease(kind, key, record["holder"], record["token"]))
    return Backup(
        FORMAT if keys else 1,
        msgspec.convert(strategy, Strategy),
        datetime.now(UTC).replace(microsecond=0),
        revision,
        {name: settings[name] for name in ("voters", "replace_after_ms") if name in settings},
        "required",
        _repaired([task for _, task in sorted(tasks, key=lambda pair: pair[0])]),
        notes if strategy in WITHOUT_GOSSIP else [SavedNote(key, **record) for _, key, record in gossiped],
        [] if strategy in WITHOUT_GOSSIP else notes,
        leases,
        keys,
    )


def _repaired(tasks: list[SavedTask]) -> list[SavedTask]:
    """Return tasks that ``decode`` accepts, even those of a board that 0.5.0 imported from a file that it rejects."""
    done = {task.name for task in tasks if task.state == "done"}

    def repair(task: SavedTask) -> SavedTask:
        after = tuple(other for other in task.after if other in done) if task.name in done else task.after
        return replace(task, after=after, tries=max(task.tries, 0))

    return [repair(task) for task in tasks]


def fetch(fleet: Fleet) -> Backup:
    """Copy a running board. Raises Refused or Unknown."""
    topology = fleet.topology()
    is_raft = not topology and "voter" in fleet.members().values()
    revision, board = _download(fleet, "export") if topology or is_raft else (0, [])
    gossiped = [] if is_raft else _download(fleet, EXPORT_NOTES)[1]
    strategy = "hybrid" if topology else "raft" if is_raft else "gossip"
    if fleet.cluster.validators:
        return assemble("bft", revision, board, [], {})
    settings = topology["settings"] if topology else {}
    return assemble(strategy, revision, board, gossiped, settings)


def _download(fleet: Fleet, kind: str) -> tuple[int, list[Any]]:
    """Return the version and the rows of one copy. Start over if another node takes over meanwhile."""
    for _ in range(ATTEMPTS):
        copy = secrets.token_hex(8)
        try:
            first = page = fleet.request(kind, copy=copy)
            rows = first["rows"]
            while len(rows) < first["total"] and page["version"] == first["version"]:
                page = fleet.request(kind, copy=copy, start=len(rows))
                rows += page["rows"]
            if page["version"] == first["version"]:
                return first["version"], rows
        except Refused as e:
            if e.code != PRECONDITION_FAILED:
                raise
    raise Refused(PRECONDITION_FAILED, f"the leader changed during each of {ATTEMPTS} attempts; try again")


def encode(backup: Backup) -> bytes:
    def text(value: object) -> bytes:
        if isinstance(value, list) and value:
            return b"[\n    " + b",\n    ".join(map(text, value)) + b"\n  ]"
        return msgspec.json.format(msgspec.json.encode(value), indent=0)

    content = asdict(backup) if backup.keys else without(asdict(backup), "keys")
    fields = (b'  "%s": %s' % (name.encode(), text(value)) for name, value in content.items())
    return b"{\n" + b",\n".join(fields) + b"\n}\n"


def decode(data: bytes, source: str) -> Backup:
    """Parse and check a file. Raises Refused."""
    try:
        number = msgspec.json.decode(data, type=_Header).format
        if type(number) is int and number not in (1, FORMAT):
            raise Refused(MALFORMED, f"{source} is in format {number}; this version reads up to {FORMAT}")
        backup = msgspec.json.decode(data, type=Backup)
    except (msgspec.MsgspecError, UnicodeError, RecursionError) as e:
        raise Refused(MALFORMED, f"{source}: expected a complete file from `fleet export`: {e}") from e
    if why := _oversized(backup) or _inconsistency(backup) or _wrong_state(backup) or _wrong_key(backup):
        raise Refused(MALFORMED, f"{source}: {why}")
    return backup


def _oversized(backup: Backup) -> str:
    """Return which field is larger than any request could have made it. Nodes could not send it to one another."""
    for task in backup.tasks:
        authors = task.added_by, task.claimed_by, task.finished_by
        if why := _too_large(authors, what=task.what, result=task.result, after=task.after):
            return f"the task {task.name!r}: {why}"
    for note in (*backup.notes, *backup.consistent_notes):
        if why := _too_large([note.by or ""], value=note.value):
            return f"the note {note.key!r}: {why}"
    return ""


def _too_large(authors: Iterable[str], **fields: object) -> str:
    if any(len(author) > NAME_MAX for author in authors):
        return f"an agent's name has more than {NAME_MAX} characters"
    for name, value in fields.items():
        size = 0
        with suppress(OverflowError, RecursionError):  # ``_inconsistency`` names these
            size = len(msgspec.json.encode(value))
            size = max(size, len(msgspec.msgpack.encode(value)))
        if size > BYTES_MAX:
            return f"`{name}` has {size:,} bytes; the limit is {BYTES_MAX:,}"
    return ""


def _wrong_state(backup: Backup) -> str:
    """Return which task is done before its dependency. ``restore`` works out the states of unfinished tasks."""
    states = {task.name: task.state for task in backup.tasks}
    for task in backup.tasks:
        for other in task.after:
            if task.state == "done" and states[other] != "done":
                return (
                    f"the task {task.name!r} is done, but depends on {other!r}, which is {states[other]}; "
                    "set its state to waiting, or remove that dependency"
                )
    return ""


def _wrong_key(backup: Backup) -> str:
    """Return which key no board could have, such as a second valid one that a revocation would miss."""
    ids = Counter(key.id for key in backup.keys)
    valid = Counter(key.name for key in backup.keys if not key.revoked)
    for key in backup.keys:
        if ids[key.id] > 1:
            return f"the key {key.id!r:.80} appears twice"
        if valid[key.name] > 1:
            return f"{key.name!r} has two keys that are not revoked"
        try:
            if not (key.revoked and key.id in STRANGERS):
                msgspec.convert({"name": key.name, "key": key.id}, Issue)
        except msgspec.ValidationError as e:
            return f"the key of {key.name!r}: {e}"
    return ""


def _inconsistency(backup: Backup) -> str:
    after = {task.name: task.after for task in backup.tasks}
    tasks = [(task.name, task.result) for task in backup.tasks]
    notes, consistent = ([(n.key, n.value) for n in each] for each in (backup.notes, backup.consistent_notes))
    for kind, items in (("task", tasks), ("note", notes), ("consistent note", consistent)):
        counts = Counter(name for name, _ in items)
        for name, value in items:
            if counts[name] > 1:
                return f"the {kind} {name!r} appears twice"
            if why := unstorable(value, PEER_NESTED_MAX) or (
                value is None and kind != "task" and "it has no value"
            ):
                return f"the {kind} {name!r}: {why}"
    for name, needed in after.items():
        if missing := [other for other in needed if other not in after]:
            return f"the task {name!r} depends on {missing[0]!r}, which is not in the file"
    try:
        TopologicalSorter(after).prepare()
    except CycleError as e:
        return f"the task {e.args[1][0]!r} depends on itself, directly or through others"
    return ""


def converted(backup: Backup, strategy: Strategy) -> Backup:
    """Return the backup for a fleet of this strategy. Raises Refused if something would be lost.

    From Raft to hybrid, each note becomes both an ordinary and a consistent note.
    """
    notes = {note.key: note for note in backup.notes}
    if strategy == "gossip" and (backup.tasks or backup.consistent_notes or backup.keys):
        raise Refused(NOT_SUPPORTED, "a gossip fleet cannot hold the file's tasks, keys or consistent notes")
    if strategy in WITHOUT_GOSSIP:
        for note in backup.consistent_notes:
            if notes.setdefault(note.key, note).value != note.value:
                why = f"{note.key!r} is both a note and a consistent note, which only hybrid keeps apart"
                raise Refused(NOT_SUPPORTED, f"{why}; remove one from the file")
    # On Raft, a note is read both with and without the option ``consistent``.
    consistent = backup.notes if backup.strategy in WITHOUT_GOSSIP else backup.consistent_notes
    keys = backup.keys
    if backup.strategy == "bft":  # its valid keys must be issued again
        keys = [replace(key, revoked=True) for key in keys if key.revoked or key.name == OPERATOR]
    return replace(
        backup,
        strategy=strategy,
        notes=list(notes.values()),
        consistent_notes=consistent if strategy == "hybrid" else [],
        keys=keys,
    )


def restore(board: Board, tasks: Iterable[tuple[int, SavedTask]], notes: Iterable[SavedNote]) -> None:
    """Put notes, and tasks with their places, into a board's tables, but not into its indexes.

    There are no leases or backoffs, and an attempt that was in progress does not count.
    """
    revision, stored, kind = (
        board.changes.revision,
        board.graph.tasks,
        AgentTask if board.identities else Task,
    )
    for note in notes:
        plain = note.value, min(note.revision, revision)
        board.notes[note.key] = AgentNote(*plain, note.by) if note.by and board.identities else Note(*plain)
    unfinished = []
    for added, task in tasks:
        fields = asdict(task)
        fields["tries"] = max(0, task.tries - (task.state == "claimed"))
        fields = {name: value for name, value in fields.items() if name in kind.__struct_fields__}
        stored[task.name] = kind(added=added, revision=revision, **fields)
        unfinished += [task.name] * (task.state not in FINISHED)
    for name in unfinished:
        stored[name] = replace(
            stored[name], state="waiting" if any(board.graph.unfinished(stored[name])) else "ready"
        )
