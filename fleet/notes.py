"""Eventually consistent notes, replicated by gossip: both sides of a network partition accept writes.

Locks and tasks are rejected, because both sides could grant the same one. Concurrent writes to a note are resolved
by last-writer-wins, and a note's revision is the timestamp of its last write in microseconds. Each node uses
its own microseconds, so different writes of a note have different revisions.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Any, ClassVar

import msgspec
from msgspec.structs import asdict, replace

from fleet.dialect import translate
from fleet.index import Index, with_prefix
from fleet.pages import Pages, Row
from fleet.records import AgentNote, Note
from fleet.requests import (
    EXPORT_NOTES,
    OUTDATED,
    TYPES,
    Export,
    Get,
    List,
    Put,
    RejectedError,
    as_consistent,
    parse,
)
from nodes import kernel
from nodes.description import Bug, System, builder
from nodes.gossip.bugs import BUGS as GOSSIP_BUGS
from nodes.gossip.config import GossipConfig
from nodes.gossip.core import Gossip
from nodes.gossip.crdt import Data, Key
from nodes.gossip.log import covers
from nodes.gossip.messages import Ack, Compare, GossipMessage, GossipRecord, Ping, Update
from nodes.gossip.outbox import MS
from nodes.gossip.overlay import places
from nodes.gossip.replica import Replica
from nodes.gossip.validation import unstorable
from nodes.kv import NESTED_MAX
from nodes.promises import Promises

Body = dict[str, Any]
REGISTER = "lww-register"
WRITERS = "mv-register"
"""with identities, a note's key also has a register of this type, with [revision, writer] of its last writes"""
NO_CONSENSUS = "gossip nodes accept writes independently"
HAND_OVER = "hand_over"
"""the timer with which a node that shuts down repeats its offer of notes"""
HAND_OVER_MS = 50


def _revision(update: Update) -> int:
    """Return the revision of a write. It is never 0, which stands for a note that does not exist."""
    return update.stamp // 1000 if update.stamp >= 1000 else 1


class IndexedData(Data):
    """Replicated data with an ``index`` of the keys whose note exists."""

    __slots__ = ("index",)

    def __init__(self) -> None:
        super().__init__()
        self.index: Index[str] = Index()

    def _prune(self, place: tuple[str, Key], name: Any) -> None:
        """Update the index too. Every change of a key ends here."""
        super()._prune(place, name)
        crdt, key = place
        if crdt == REGISTER and isinstance(key, str):
            exists = self.read(crdt, key) is not None
            if exists != self.index.has(key):
                (self.index.add if exists else self.index.drop)(key)


class NotesReplica(Replica):
    data: IndexedData

    def begin(self, origin: str, *, syncing: bool = False) -> None:
        super().begin(origin, syncing=syncing)
        self.data = IndexedData()

    def rows(self) -> list[Row]:
        """Return the notes for an export."""
        return [("notes", key, self.note(key)) for key in self.data.index]

    def note(self, key: str) -> Note:
        if (last := self.data.last(REGISTER, key)) is None:
            return Note(None, 0)
        value, revision = last.value, _revision(last)
        writers = self.data.read(WRITERS, key)  # in a gossip fleet, a client can put anything there
        by = next((str(w[1]) for w in writers if isinstance(w, list) and w[:-1] == [revision]), "")
        return AgentNote(value, revision, by) if by else Note(value, revision)

    def _stamp(self, time_ns: int, seen: Sequence[Update]) -> int:
        """Return the next microsecond that is this node's turn and later than the revisions of ``seen``."""
        names = self._members.names
        earliest = max([1, time_ns // 1000, *(_revision(update) + 1 for update in seen)])
        return (earliest + (places(names)[self._me] - earliest) % len(names)) * 1000


class Notes(Gossip):
    """A gossip node that serves the board's ``put``, ``get`` and ``list`` requests."""

    replica_type = NotesReplica
    replica: NotesReplica
    timers: ClassVar[dict[str, str]] = {**Gossip.timers, HAND_OVER: "_offer"}

    def __init__(self, node_id: str, node_ids: tuple[str, ...], config: GossipConfig) -> None:
        super().__init__(node_id, node_ids, config)
        self._pages = Pages(self.replica.rows)
        self._owed: dict[str, int] = {}
        """during a shutdown: the version vector of the notes that no peer has confirmed yet"""

    # --- shutdown ---------------------------------------------------------------------------------------------

    def retire(self, now: kernel.Now) -> list[kernel.Effect]:
        """Begin to pass on this node's notes, until one live peer has stored them all."""
        if not self.membership.left and not self.members.alone:
            self._owed = dict(self.replica.log.have)
        return self.handle(kernel.Timer(HAND_OVER), now)

    @property
    def retired(self) -> bool:
        return not self._owed

    def _offer(self) -> None:
        """Probe a few peers. One that differs responds with its version vector, and ``same`` makes one that does
        not respond with the checksum of its stored updates.
        """
        if self._owed:
            for peer in self.members.some(self.config.gossip_nodes, self.choices):
                self.out.send_stored(peer, Ping(0, self.replica.log.checksum, same=(self.id,)))
            self.out.timer(HAND_OVER, HAND_OVER_MS * MS)

    def _on_ack(self, src: str, message: Ack) -> None:
        super()._on_ack(src, message)
        if self._owed and message.held == self.replica.log.checksum:
            self._owed = {}

    def _on_compare(self, src: str, message: Compare) -> None:
        super()._on_compare(src, message)
        if self._owed and covers(message.have, self._owed.items()):
            self._owed = {}

    # --- requests ---------------------------------------------------------------------------------------------

    @property
    def unavailable(self) -> str:
        return f"{self.id} is waiting for the notes of another node" if self.replica.syncing else ""

    def _time(self) -> int:
        """Trust the own clock while no other is known. Else a node that restarts alone would lose every conflict."""
        return super()._time() or self._now.wall_ns

    def _answer(self, body: Body) -> Body:
        kind = body.get("type")
        if kind == OUTDATED:  # no request depends on the peers' release
            return {"type": "outdated_ok", "members": []}
        if kind == EXPORT_NOTES:
            return self._read(None, lambda: self._export(body))
        if not isinstance(kind, str) or kind not in TYPES:
            return super()._answer(body)
        why = unstorable(body, NESTED_MAX)
        if why:
            return kernel.error(kernel.MALFORMED_REQUEST, f"{kind}: {why}")
        if as_consistent(body):
            return kernel.error(
                kernel.NOT_SUPPORTED, f"consistent: {NO_CONSENSUS}; use a Raft or hybrid fleet"
            )
        try:
            match parse(body):
                case Put(if_revision=None) as put:
                    return self._put(put)
                case Get(key):
                    return self._read(key, lambda: self._get(key))
                case List() as listed:
                    return self._read(None, lambda: self._list(listed))
                case Put():
                    why = f"if_revision: {NO_CONSENSUS}, so no node knows the latest revision"
                case _:
                    why = (
                        f"{body['type']}: {NO_CONSENSUS}, "
                        "so both sides of a partition could grant the same task or lock"
                    )
        except msgspec.ValidationError as e:
            return kernel.error(kernel.MALFORMED_REQUEST, f"{body['type']}: {e}")
        return kernel.error(kernel.NOT_SUPPORTED, why)

    @property
    def counts(self) -> dict[str, int]:
        return {"notes": len(self.replica.data.index)}

    def _export(self, body: Body) -> Body:
        try:
            request = msgspec.convert({**body, "type": "export"}, Export)
            return {"type": f"{EXPORT_NOTES}_ok", **self._pages.page(request, self.replica.log.checksum)}
        except msgspec.ValidationError as e:
            return kernel.error(kernel.MALFORMED_REQUEST, f"{EXPORT_NOTES}: {e}")
        except RejectedError as e:
            return e.reply

    def _put(self, request: Put) -> Body:
        reply = super()._answer({"type": "write", "key": request.key, "value": request.value})
        if reply["type"] == "error":
            return reply
        return {"type": "put_ok", "revision": self.replica.note(request.key).revision}

    def _read(self, key: str | None, answer: Callable[[], Body]) -> Body:
        """Return ``answer()``, or an error reply if this node started empty and has not yet caught up."""
        reply = super()._answer({"type": "read", "key": key, "crdt": REGISTER})
        return reply if reply.get("code") == kernel.TEMPORARILY_UNAVAILABLE else answer()

    def _get(self, key: str) -> Body:
        note = self.replica.note(key)
        return {"type": "get_ok", **asdict(Note(None, 0) if note.value is None else note)}

    def _list(self, request: List) -> Body:
        data = self.replica.data
        keys, total = with_prefix(data.index, request.prefix, request.after, request.limit)
        listed = [[key, _revision(last) if (last := data.last(REGISTER, key)) else 0] for key in keys]
        return {"type": "list_ok", "keys": listed, "total": total}


def _in_notes(bug: Bug) -> Bug:
    """Plant a bug of the gossip protocol in a node that serves notes."""
    replica: type[Replica] = NotesReplica
    if (faulty := bug.core.replica_type) is not Replica:
        replica = type(faulty.__name__, (faulty, NotesReplica), {})
    return replace(bug, core=type(bug.core.__name__, (bug.core, Notes), {"replica_type": replica}))


BUGS = {name: _in_notes(bug) for name, bug in GOSSIP_BUGS.items()}

SYSTEM = System(
    name="notes",
    build=builder("notes", Notes, GossipConfig, BUGS),
    bugs=BUGS,
    messages=GossipMessage,
    records=GossipRecord,
    requests=frozenset({"put", "get", "list", "members", "add", "read"}),
    translate=translate,
    # ``read`` and ``add`` serve neither members nor counters
    promises=Promises(unclaimed=["linearizability", "membership", "pn-counter"]),
)
