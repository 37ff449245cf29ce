"""No requests stop a board, even one that began as an edited export, and a rejected request changes nothing."""

from __future__ import annotations

from datetime import UTC, datetime

import msgspec
from hypothesis import settings
from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, initialize, invariant, precondition, rule

from fleet import backup as backups
from fleet import offline
from fleet.backup import Backup, SavedKey, SavedNote, SavedTask
from fleet.board import Board
from fleet.errors import Refused
from fleet.identities import STRANGERS
from fleet.invariants import inconsistency
from fleet.requests import STATES, TYPES, NewTask
from tests.fleet.desk import copied
from tests.sample_size import sized

NAMES = "abcd"
KEYS = {"operator": "0" * 64, "alice": "a" * 64, "bob": "b" * 64, "eve": "e" * 64}
LARGEST = 2**64 - 1

names = st.sampled_from(NAMES)
some_names = st.lists(names, max_size=2)
numbers = st.sampled_from([0, 1, 1000, 1003, LARGEST])
values = st.sampled_from([None, 1, "timed out after 0.02 s\nx", {"a": [LARGEST, 0.5]}])
texts = st.sampled_from(["", "a", "\0\né"])
SETTINGS = {
    "priority": st.sampled_from([0, 1, -1_000_000]),
    "timeout_ms": st.sampled_from([0, 20]),
    "backoff_ms": st.sampled_from([20, 0, 365 * 86_400_000]),
    "max_tries": st.sampled_from([0, 1, 2]),
    "max_deaths": st.sampled_from([0, 1]),
}
FIELDS = {
    **SETTINGS,
    **dict.fromkeys(("name", "key", "holder", "copy"), names),
    **dict.fromkeys(("not_after", "names", "machines"), some_names),
    **dict.fromkeys(("token", "revision", "if_revision", "start", "after_token"), numbers),
    **dict.fromkeys(("value", "result"), values),
    **dict.fromkeys(("what", "reason", "prefix", "results_after"), texts),
    **dict.fromkeys(
        ("confirm", "again", "lock", "retry", "dependents", "dry_run", "paged", "brief"), st.booleans()
    ),
    "after": some_names | names,
    "lease_ms": st.sampled_from([1000, 10]),
    "wait_ms": st.just(0),
    "limit": st.sampled_from([1, 1000]),
    "place": st.tuples(SETTINGS["priority"], numbers).map(list),
    "state": st.sampled_from(STATES),
    "states": st.lists(st.sampled_from(STATES[3:]), max_size=2),
}
"""field of any request -> its values"""


def fields_of(kind, **own):
    """Return a strategy for the fields of a type of request. A field without values fails the collection."""
    every, table = msgspec.structs.fields(kind), FIELDS | own
    required = {field.name: table[field.name] for field in every if field.required}
    return st.fixed_dictionaries(required, optional={f.name: table[f.name] for f in every if not f.required})


FIELDS["tasks"] = st.lists(fields_of(NewTask, after=some_names), max_size=3)
agents = st.sampled_from(list(KEYS))
OWN = {
    "issue": {"name": agents, "key": agents.map(KEYS.get)},
    "revoke": {"name": agents},
    "deny": {"what": st.sampled_from(list(TYPES))},
}
BODIES = {name: fields_of(kind, **OWN.get(name, {})) for name, kind in TYPES.items()}
senders = st.sampled_from(["operator"] * 4 + ["", "alice", "bob", "eve"])


@st.composite
def edited_exports(draw):
    """Return the export of a half-finished project, in which some states were changed. Its counts are arbitrary."""
    done = draw(st.sampled_from([2, 3, 0]))
    edits = draw(st.sampled_from([{"a": "ready"}, {}]) | st.dictionaries(names, st.sampled_from(STATES)))
    chained = draw(st.booleans())
    tasks = [
        SavedTask(
            name,
            after=tuple(other for other in NAMES[:place] if chained or draw(st.booleans())),
            state=edits.get(name, "done" if place < done else "ready"),
            tries=draw(st.sampled_from([0, 1, backups.REVISION_MAX // 2])),
            deaths=draw(st.sampled_from([0, 5])),
            result=draw(values),
            added_by=draw(st.sampled_from(["", "alice"])),
            **draw(st.fixed_dictionaries(SETTINGS)),
        )
        for place, name in enumerate(NAMES[: draw(st.integers(3, 4))])
    ]
    keys = [SavedKey(KEYS[name], name, revoked=name == "bob") for name in ("operator", "alice", "bob")]
    notes = [SavedNote("a", 1, draw(st.sampled_from([1, backups.REVISION_MAX])))]
    return Backup(
        2,
        "raft",
        datetime(2025, 1, 1, tzinfo=UTC),
        9,
        tasks=tasks,
        notes=notes,
        keys=draw(st.sampled_from([[], keys])),
    )


def is_accepted(backup):
    try:
        backups.decode(backups.encode(backup), "file")
    except Refused:
        return False
    return True


def without_format(board, table, name, value):
    """Return a row as format 2 has it. Any request of that format moves the board there, even a rejected one."""
    if table == "locks":
        value = msgspec.structs.replace(value, reserves_name=board.claims.is_reserved(name))
    return table, name, value


def content(board):
    """Return all that a rejected request must leave alone: not the counts of denials and late results."""
    rows = [without_format(board, *row) for row in board.rows() if row[0] != "keys"]
    keys = {
        key_id: (key.name, key.revoked) for key_id, key in board.identities.items() if key_id not in STRANGERS
    }
    return rows, keys, [change for change in board.changes.values() if change["kind"] != "late"]


class AnyRequests(RuleBasedStateMachine):
    """``objects`` is false for a log that 0.5.0 wrote. ``is_sound`` is false for a file that only 0.5.0 imports."""

    @initialize(export=edited_exports() | st.none(), objects=st.booleans())
    def start(self, export, objects):
        self.board = copied(offline._board(export, 1000)) if export else Board()
        self.replica = copied(self.board)
        self.is_sound = export is None or is_accepted(export)
        self.objects = objects

    def send(self, sender, kind, **fields):
        board, body = self.board, {"type": kind, **fields}
        if sender and (board.identities or kind == "enable"):
            body["by"] = KEYS[sender]
        if board.refuse(body):
            return
        if board.objection(body):
            assert not self.is_sound
            if self.objects:
                return
        before = content(board)
        done = [name for name, task in board.graph.tasks.items() if task.state == "done"]
        if board.is_read(body):
            reply = board.read(body)
        else:
            reply = board.apply(body)
            assert self.replica.apply(body) == reply
        msgspec.msgpack.encode(reply)
        if reply["type"] == "error" or board.is_read(body):
            assert content(board) == before
        if (self.is_sound or self.objects) and kind != "purge":
            assert all(board.graph.tasks[name].state == "done" for name in done)

    @rule(sender=senders, kind=st.sampled_from(list(TYPES)), data=st.data())
    def any_request(self, sender, kind, data):
        self.send(sender, kind, **data.draw(BODIES[kind]))

    @rule(sender=senders, confirm=st.booleans())
    def claim_all(self, sender, confirm):
        for name in NAMES:
            self.send(sender, "claim", name=name, holder="w", lease_ms=1000, confirm=confirm)

    @rule(name=names, retry=st.booleans())
    def cancel_dependents(self, name, retry):
        self.send("operator", "cancel", name=name, dependents=True)
        for other in NAMES if retry else ():
            self.send("operator", "edit", name=other, retry=True)

    @precondition(lambda self: self.board.claims.on_tasks)
    @rule()
    def fail_all(self):
        for name, claim in sorted(self.board.claims.on_tasks.items()):
            self.send(getattr(claim, "by", "") or "operator", "fail", name=name, token=claim.token)

    @precondition(lambda self: self.board.claims.on_tasks)
    @rule(kind=st.sampled_from(["fail", "done", "renew", "release", "postpone"]), data=st.data())
    def request_of_a_holder(self, kind, data):
        name, claim = data.draw(st.sampled_from(sorted(self.board.claims.on_tasks.items())))
        fields = data.draw(BODIES[kind]) | {"name": name, "token": claim.token}
        self.send(getattr(claim, "by", "") or "operator", kind, **fields)

    @rule(ms=st.sampled_from([20, 1000, 10**12]))
    def pass_time(self, ms):
        for board in (self.board, self.replica):
            board.pass_time(board.now + ms)

    @rule()
    def load_a_snapshot(self):
        self.replica = copied(self.replica)

    @invariant()
    def replicas_agree(self):
        assert (self.replica.figures, self.replica.tables) == (self.board.figures, self.board.tables)

    @invariant()
    def is_consistent(self):
        assert not (self.is_sound and self.board.changes and inconsistency(self.board))

    @invariant()
    def can_be_exported_and_imported(self):
        export = backups.assemble(
            "raft", self.board.changes.revision, offline._plain(self.board.rows()), [], {}
        )
        assert is_accepted(export) or not (self.is_sound or self.objects)


TestAnyRequests = AnyRequests.TestCase
TestAnyRequests.settings = settings(
    max_examples=sized(15, 2000),
    stateful_step_count=sized(25, 50),
    derandomize=sized(small=True, large=False),
)
