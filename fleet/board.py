"""The board: the replicated state machine that stores a fleet's notes, claims and tasks.

Every change increments one counter, the revision. A note's revision and a claim's fencing token are both taken from
that counter, so they only increase.

A board has format 1 until it applies one of the requests in ``requests.SECOND_VERSION``, which a leader accepts only
once every node knows them. Until then its replies to writes, and its snapshots, are those of the first release.
Format 2 adds a table of locks, the state ``cancelled``, and fields at the end of tasks and claims. Format 3
follows the first request of the third version. It adds the table of keys, and the subclasses in fleet/records.py.

What a logged request does must never change: nodes of two releases apply the same log, and restarts replay it. So a
request that these rules would apply wrongly is kept out (``Board.objection``). Replies to reads may change.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import partial
from itertools import islice
from typing import Any, ClassVar
from zlib import crc32

import msgspec
from msgspec.structs import asdict

from fleet import planning, requests
from fleet.changes import Changes
from fleet.claims import Claims
from fleet.graph import Graph, rank
from fleet.identities import Identities
from fleet.index import Index, with_prefix
from fleet.keyfile import OPERATOR
from fleet.pages import Pages, Row, first_page
from fleet.records import AgentNote, Key, Note, Records
from fleet.requests import BY, READS, STATES, TYPES, RejectedError, parse, version_of, without
from fleet.stuck import STOPPED, downstream, reason
from nodes import kernel
from nodes.kv import unwritable
from nodes.machine import Body, Machine

FORMAT = 3
"""the latest format of the board's snapshots"""
SUMMARY_MAX = 200
"""how many characters of a description ``find`` and a brief ``tasks`` return"""
BLOCKERS_MAX = 10
"""how many unfinished dependencies of a task ``find`` names"""
DEPENDENTS_MAX = 100
"""how many dependents ``task`` names. The worker of each dependent reads the task for its result"""
HELD = ("holder", "token", "until", "since", "deadline")
"""the fields of its claim that are shown with a task"""
AUTHORS = ("added_by", "claimed_by", "finished_by")

_encode = msgspec.json.Encoder().encode


class Board(Machine):
    """A node's copy of the notes, claims and tasks, to which Raft applies committed requests."""

    claims_type: ClassVar[type[Claims]] = Claims

    def __init__(self) -> None:
        self.notes, self.changes = Records(Note), Changes()
        self.keys: Index[str] = Index()
        self.graph = graph = Graph(self.changes)
        self.claims = claims = self.claims_type(graph)
        self.tables = (self.notes, claims.on_tasks, graph.tasks, self.changes)
        self.identities = Identities()
        self.format, self.digest = 1, 0
        pages = Pages(self.rows)
        self._handlers: dict[str, Callable[[Any], Body]] = {
            "put": self._put,
            "get": self._get,
            "list": self._list,
            "claim": claims.claim,
            "lock": claims.lock,
            "renew": claims.renew,
            "release": claims.release,
            "done": claims.done,
            "fail": claims.fail,
            "postpone": claims.postpone,
            "cancel": claims.cancel,
            "locks": self._list_locks,
            "add": self._add,
            "create": partial(planning.create, graph),
            "edit": partial(planning.edit, graph),
            "purge": partial(planning.purge, graph),
            "export": lambda request: pages.page(request, self.changes.revision),
            "tasks": self._list_tasks,
            "find": self._find_tasks,
            "task": self._get_task,
            "since": self.changes.since,
            "turn": lambda _: {},
            "enable": lambda _: {"enabled": bool(self.identities)},
            "issue": self._issue,
            "revoke": self._revoke,
            "admit": self.identities.add_machines,
            "agents": self.identities.listing,
            "deny": self._deny,
        }

    # --- the interface that Raft calls ----------------------------------------------------------------------

    @property
    def figures(self) -> tuple[int | None, ...]:
        return self.format, self.changes.revision, self.claims.late_results, self.digest

    @figures.setter
    def figures(self, figures: tuple[int | None, ...]) -> None:
        if figures[0] is None or not 1 <= figures[0] <= FORMAT:
            raise ValueError(
                f"the board's data is in format {figures[0]}; this release reads formats 1 to {FORMAT}"
            )
        self._migrate(figures[0])
        self.changes.revision, self.claims.late_results, self.digest = (figure or 0 for figure in figures[1:])

    def _migrate(self, wanted: int) -> None:
        """Go to a format, unless the board has that or a later one."""
        if self.format < 2 <= wanted:
            self.claims.separate_locks()
            self.tables += (self.claims.on_locks,)
        if self.format < 3 <= wanted:
            self.tables += (self.identities,)
        self.format = max(self.format, wanted)

    def start_identities(self, operator_key_id: str) -> None:
        """Switch identities on. The board must not have any yet."""
        self._migrate(3)
        self.identities[operator_key_id] = Key(OPERATOR)

    def loaded(self, now_ms: int) -> None:
        """Rebuild the indexes after a snapshot was loaded."""
        self.claims.now = now_ms
        self.keys = Index(self.notes)
        for indexed in (self.graph, self.claims.on_tasks, self.claims.on_locks):
            indexed.reindex()

    @property
    def now(self) -> int:
        return self.claims.now

    @property
    def due(self) -> int | None:
        return self.claims.due

    @property
    def counts(self) -> dict[str, int]:
        held = {
            c.token: c.holder
            for table in (self.claims.on_tasks, self.claims.on_locks)
            for c in table.values()
        }
        return {
            **{f"tasks_{state}": self.graph.count(state) for state in STATES},
            "notes": len(self.notes),
            "claims": len(held),
            "holders": len(set(held.values())),
            "late_results": self.claims.late_results,
            "revision": self.changes.revision,
        }

    def series(self) -> kernel.Series:
        """Return further metrics. They name no agent, because their port needs no key."""
        rejected = sum(self.identities.rejected.values())
        return {"agent_rejected_requests": [({}, rejected)]} if rejected else {}

    def pass_time(self, now_ms: int) -> None:
        self.claims.pass_time(now_ms)

    def refuse(self, body: Body) -> Body | None:
        if why := unwritable(body):
            return kernel.error(kernel.MALFORMED_REQUEST, why)
        kind = body.get("type")
        if not isinstance(kind, str) or kind not in TYPES:
            return kernel.error(kernel.NOT_SUPPORTED, f"unknown request type {kind!r}")
        try:
            parse(without(body, BY))
            if BY in body:
                msgspec.convert(body[BY], requests.KeyId)
        except msgspec.ValidationError as e:
            return kernel.error(kernel.MALFORMED_REQUEST, f"{kind}: {e}")
        return None

    def objection(self, body: Body) -> Body | None:
        """Return an error reply for a valid request that must stay out of the log, else None.

        The ``import`` of 0.5.0 accepted a done task that depends on an unfinished one. ``cancel`` with ``dependents``
        would cancel it too, and the claimed tasks behind it without ending their leases. The reply's ``one_by_one``
        tells a client to cancel the unfinished dependents singly.
        """
        if body["type"] != "cancel" or not body.get("dependents"):
            return None
        name, tasks = body["name"], self.graph.tasks
        reached = downstream(self.graph.needed_by, [name])
        started = [
            other for other in reached if tasks[other].state == "done" or other in self.claims.on_tasks
        ]
        if not started or tasks[name].state == "done":
            return None
        text = f"{min(started)!r} has run although it depends on {name!r}; cancel the dependents one by one"
        return RejectedError(kernel.PRECONDITION_FAILED, text, one_by_one=True).reply

    def is_read(self, body: Body) -> bool:
        return body["type"] in READS

    def read(self, body: Body) -> Body:
        kind = body["type"]
        try:
            self.changes.by = self.identities.admit(
                body.get(BY, ""), body["what"] if kind == "deny" else kind
            )
            return {"type": f"{kind}_ok"} | self._handlers[kind](parse(without(body, BY)))
        except RejectedError as e:
            return e.reply
        finally:
            self.changes.by = ""

    def apply(self, body: Body) -> Body:
        self._migrate(version_of(body))
        if body["type"] == "enable" and BY in body and not self.identities:
            self.start_identities(body[BY])
            self.identities.add_machines(requests.Admit(body.get("machines", ())))
        reply = self.read(body)
        if "denied" in reply and self.identities:
            self.identities.count_denial(body.get(BY, ""))
        # Error texts are hashed too, so rewording one would make nodes of different releases diverge.
        self.digest = crc32(_encode((body, reply)), self.digest)
        return reply

    def can_serve(self, body: Body, ahead: Sequence[str | None]) -> bool:
        """Return whether a long-polling request can be answered now. ``ahead``: see ``Claims.can_serve``."""
        if body["type"] == "since":
            return bool(body["revision"] < self.changes.revision)
        return self.claims.can_serve(body, ahead)

    def rows(self) -> list[Row]:
        """Return everything that an export contains, in the same order on every node."""
        tasks, claims = self.graph.tasks, self.claims
        locks = (
            name for name in claims.on_locks if claims.on_locks is not claims.on_tasks or name not in tasks
        )
        return [
            *(("notes", key, self.notes[key]) for key in self.keys),
            *(("tasks", name, tasks[name]) for name in sorted(tasks)),
            *(("claims", name, claims.on_tasks[name]) for name in sorted(claims.on_tasks) if name in tasks),
            *(("locks", name, claims.on_locks[name]) for name in sorted(locks)),
            *(("keys", key_id, key) for key_id, key in sorted(self.identities.of_clients.items())),
        ]

    # --- identities -------------------------------------------------------------------------------------------

    def _issue(self, request: requests.Issue) -> Body:
        self.identities.issue(request)
        return {"revision": self.changes.record("agent", request.name, why="issued")}

    def _revoke(self, request: requests.Revoke) -> Body:
        self.identities.revoke(request.name)
        self.claims.end_all(request.name)
        return {"revision": self.changes.record("agent", request.name, why="revoked")}

    def _deny(self, request: requests.Deny) -> Body:
        """Only a request that is allowed after all gets here."""
        if not self.identities:
            raise RejectedError(kernel.ABORT, "this board has no identities; use the fleet's shared key")
        raise RejectedError(
            kernel.TEMPORARILY_UNAVAILABLE, f"{request.what}: a node did not know the key yet"
        )

    # --- notes ----------------------------------------------------------------------------------------------

    def _put(self, request: requests.Put) -> Body:
        key, note = request.key, self.notes.get(request.key)
        revision = 0 if note is None else note.revision
        if request.if_revision not in (None, revision):
            text = f"{key!r} has revision {revision}, not {request.if_revision}"
            raise RejectedError(kernel.PRECONDITION_FAILED, text, revision=revision)
        revision = self.changes.record("note", key)
        if request.value is not None:
            by = self.changes.by
            self.notes[key] = AgentNote(request.value, revision, by) if by else Note(request.value, revision)
            if note is None:
                self.keys.add(key)
        elif note is not None:
            self.notes.remove(key)
            self.keys.drop(key)
        return {"revision": revision}

    def _get(self, request: requests.Get) -> Body:
        return asdict(self.notes.get(request.key, Note(None, 0)))

    def _list(self, request: requests.List) -> Body:
        keys, total = with_prefix(self.keys, request.prefix, request.after, request.limit)
        return {"keys": [[key, self.notes[key].revision] for key in keys], "total": total}

    # --- locks ----------------------------------------------------------------------------------------------

    def _list_locks(self, request: requests.Locks) -> Body:
        reply = self.claims.locks(request)
        if request.after_token is None:
            return reply
        later = [lock for lock in reply["locks"] if lock["token"] > request.after_token]
        page = first_page(later)
        return {"locks": page, "more": len(page) < len(later)}

    # --- tasks ----------------------------------------------------------------------------------------------

    def _add(self, request: requests.Add) -> Body:
        if self.claims.is_reserved(request.name) and request.name not in self.graph.tasks:
            raise RejectedError(
                kernel.KEY_ALREADY_EXISTS, f"{request.name!r} is a lock, which somebody holds"
            )
        return planning.add(self.graph, request)

    def _get_task(self, request: requests.Task) -> Body:
        if request.results_after is not None:
            return self._results(request.name, request.results_after)
        task, graph = self._whole(request.name), self.graph
        task["waits_for"] = list(graph.unfinished(graph.tasks[request.name]))
        dependents = graph.needed_by.get(request.name, {})
        task["needed_by"] = graph.by_age(islice(dependents, DEPENDENTS_MAX))
        return {"task": task | {"dependents": len(dependents)}, "now": self.now}

    def _results(self, name: str, after: str) -> Body:
        """Return a page of a task's dependencies, each as its name, its place among them and its result."""
        places = {other: place for place, other in enumerate(self.graph.get(name).after) if other > after}
        page = first_page([other, places[other], self.graph.tasks[other].result] for other in sorted(places))
        return {"results": page, "more": len(page) < len(places)}

    def _list_tasks(self, request: requests.Tasks) -> Body:
        graph = self.graph
        after, last = request.after or "", None
        if request.place is not None:
            last = -request.place[0], request.place[1], after
        elif after in graph.tasks:
            last = rank(after, graph.tasks[after])
        names = graph.by_rank(STATES if request.state is None else [request.state], last, request.limit)
        tasks = map(self._brief if request.brief else self._whole, names)
        page = first_page(tasks) if request.paged else list(tasks)
        more = len(page) < len(names) or len(names) == request.limit
        return {
            "tasks": page,
            **({"more": more} if request.paged else {}),
            # Clients of the first release do not expect the state "cancelled".
            "counts": {s: graph.count(s) for s in STATES if s != "cancelled" or graph.count(s)},
            "delayed": len(graph.delayed),
            "revision": self.changes.revision,
            "now": self.now,
            **({"rejected": self.identities.rejected} if self.identities else {}),
        }

    def _find_tasks(self, request: requests.Find) -> Body:
        names, total = self.graph.by_name(
            request.states or STATES, request.prefix, request.after, request.limit
        )
        return {"tasks": [self._summary(name) for name in names], "total": total}

    def _whole(self, name: str) -> Body:
        task, claim = self.graph.get(name), self.claims.on_tasks.get(name)
        held = {field: claim and getattr(claim, field) for field in HELD}
        return {"name": name, **asdict(task), **held}

    def _brief(self, name: str) -> Body:
        """Return those fields of ``_whole`` that a status needs, with short values."""
        task, claim = self.graph.tasks[name], self.claims.on_tasks.get(name)
        return {
            "name": name,
            "state": task.state,
            "priority": task.priority,
            "added": task.added,
            "tries": task.tries,
            "holder": claim and claim.holder,
            "since": claim and claim.since,
            "after": list(self.graph.unfinished(task)),
            "what": task.what[:SUMMARY_MAX],
            "result": reason(task.result) if task.state in STOPPED else None,
        }

    def _summary(self, name: str) -> Body:
        task, claim = self.graph.tasks[name], self.claims.on_tasks.get(name)
        return {
            "name": name,
            "state": task.state,
            "priority": task.priority,
            "tries": task.tries,
            "holder": claim and claim.holder,
            "waits_for": list(islice(self.graph.unfinished(task), BLOCKERS_MAX)),
            "what": task.what[:SUMMARY_MAX],
            "reason": reason(task.result) if task.state in STOPPED else "",
            **{field: getattr(task, field) for field in AUTHORS if hasattr(task, field)},
        }
