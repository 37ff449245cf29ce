"""Sharded transactions with two-phase locking and presumed-abort two-phase commit.

After Mohan, Lindsay and Obermarck, "Transaction Management in the R* Distributed Database Management System" (1986).
A coordinator executes a transaction's *branches* at their shards, collects votes, and forces a commit record. It logs
nothing for an abort, so it answers "abort" to an inquiry about a transaction that it does not know. A branch that has
only read ends with its vote. Transactions are strictly serializable.

Simplified: the process tree has two levels, shards are not replicated, and logs are never compacted. A transaction
that meets a lock aborts instead of waiting, so there are no deadlocks. While a coordinator is down, its prepared
branches keep their locks, and transactions on those keys fail with a conflict. So none may fail for good.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Annotated, Any, Literal
from zlib import crc32

from msgspec import Meta, Struct

from splitbrain import (
    Effect,
    Event,
    Group,
    KeyValue,
    Message,
    Now,
    Persist,
    Promises,
    Receive,
    Record,
    Reply,
    Request,
    Roles,
    Send,
    SetTimer,
    Start,
    System,
    Timer,
    builder,
    error,
    regressions,
)

Key = int | str
Body = dict[str, Any]
Ops = list[tuple[str, Key, Any]]

COORDINATORS = Group("coordinator", 2)
SHARDS = Group("shard", 3, serves=False)
INQUIRE_TICKS = 4  # a shard asks about a branch that is this old
TIMEOUT_TICKS = 12  # a coordinator aborts a transaction that is still undecided
ABANDON_TICKS = 16  # a shard drops a branch that is still not prepared


class Config(Struct, forbid_unknown_fields=True):
    tick_ms: Annotated[int, Meta(ge=1)] = 25


class Id(Struct, frozen=True, array_like=True):
    """Names a transaction, or one execution of a branch."""

    node: str
    boot: int
    number: int


class Execute(Message, frozen=True, tag="execute"):
    txn: Id
    ops: Ops


class Executed(Message, frozen=True, tag="executed"):
    txn: Id
    execution: Id
    results: Ops


class Refused(Message, frozen=True, tag="refused"):
    txn: Id
    reply: Body


class Prepare(Message, frozen=True, tag="prepare"):
    txn: Id
    execution: Id


class Vote(Message, frozen=True, tag="vote"):
    txn: Id
    vote: Literal["yes", "no", "read"]


class Commit(Message, frozen=True, tag="commit"):
    txn: Id


class Abort(Message, frozen=True, tag="abort"):
    txn: Id


class Ack(Message, frozen=True, tag="ack"):
    txn: Id


class Inquire(Message, frozen=True, tag="inquire"):
    txn: Id


class Booted(Record, frozen=True, tag="booted"):
    boot: int


class Decided(Record, frozen=True, tag="decided"):
    txn: Id
    shards: list[str]


class Ended(Record, frozen=True, tag="ended"):
    txn: Id


class Prepared(Record, frozen=True, tag="prepared"):
    txn: Id
    execution: Id
    writes: list[tuple[Key, Any]]


class Resolved(Record, frozen=True, tag="resolved"):
    txn: Id
    committed: bool


def shard_of(key: Key) -> str:
    return SHARDS.nodes[(key if isinstance(key, int) else crc32(key.encode())) % SHARDS.size]


def refusal(body: Body) -> Body | None:
    return KeyValue().refuse(body) or (None if body["type"] == "txn" else error(10, "only txn is supported"))


class Site:
    """What coordinators and shards share: a log, a tick, and ids that are unique across restarts."""

    def __init__(self, node_id: str, _node_ids: tuple[str, ...], config: Config) -> None:
        self.id, self.tick_ns = node_id, config.tick_ms * 1_000_000
        self.boot = self.number = self.token = 0
        self.forced: int | None = None
        self.effects: list[Effect] = []

    def handle(self, event: Event, _now: Now) -> list[Effect]:
        self.effects = []
        match event:
            case Start(recovered):
                self.begin_numbering(recovered)
                self.recover(recovered)
            case Timer():
                self.tick()
            case _:
                self.receive(event)
        if isinstance(event, Start | Timer):
            self.effects.append(SetTimer("tick", self.tick_ns, self.tick_ns * 5 // 4))
        return self.effects

    def recover(self, records: tuple[Any, ...]) -> None:
        raise NotImplementedError

    def tick(self) -> None:
        raise NotImplementedError

    def receive(self, event: Event) -> None:
        raise NotImplementedError

    def begin_numbering(self, records: tuple[Any, ...]) -> None:
        self.boot = 1 + max((record.boot for record in records if isinstance(record, Booted)), default=0)
        self.log(Booted(self.boot), force=True)

    def new_id(self) -> Id:
        self.number += 1
        return Id(self.id, self.boot, self.number)

    def log(self, record: Record, *, force: bool) -> None:
        self.token += 1
        self.effects.append(Persist(self.token, (record,), sync=force))
        if force:
            self.forced = self.token

    def send(self, to: str, message: Message) -> None:
        """Send a message once all forced records are on disk."""
        self.effects.append(Send(to, message, after=self.forced))


@dataclass
class Transaction:
    request: Request
    branches: dict[str, Ops]
    executed: dict[str, Executed] = field(default_factory=dict)
    votes: dict[str, str] = field(default_factory=dict)
    age: int = 0

    @property
    def voting(self) -> bool:
        """Whether all locks were taken. Only then may a shard release any."""
        return len(self.executed) == len(self.branches)


class Coordinator(Site):
    def recover(self, records: tuple[Any, ...]) -> None:
        self.undecided: dict[Id, Transaction] = {}
        self.committing: dict[Id, list[str]] = {}  # the shards that have not acknowledged the commit
        for record in records:
            match record:
                case Decided(txn, shards):
                    self.committing[txn] = list(shards)
                case Ended(txn):
                    self.committing.pop(txn, None)

    def tick(self) -> None:
        for txn, state in list(self.undecided.items()):
            state.age += 1
            if state.age >= TIMEOUT_TICKS:
                self.abort(txn, error(11, "a shard did not answer"))
            elif state.age > 1:
                self.advance(txn)
        for txn, shards in self.committing.items():
            for shard in shards:
                self.send(shard, Commit(txn))

    def receive(self, event: Event) -> None:
        match event:
            case Request():
                self.begin(event)
            case Receive(shard, Executed(txn) as executed) if txn in self.undecided:
                state = self.undecided[txn]
                if not state.voting:
                    state.executed[shard] = executed
                    if state.voting:
                        self.begin_voting(txn)
            case Receive(_, Refused(txn, reply)) if txn in self.undecided:
                self.abort(txn, reply)
            case Receive(_, Vote(txn, "no")) if txn in self.undecided:
                self.abort(txn, error(30, "a shard no longer holds the locks"))
            case Receive(shard, Vote(txn, vote)) if txn in self.undecided:
                state = self.undecided[txn]
                state.votes[shard] = vote
                if len(state.votes) == len(state.branches):
                    self.commit(txn)
            case Receive(shard, Ack(txn)) if shard in self.committing.get(txn, ()):
                self.committing[txn].remove(shard)
                if not self.committing[txn]:
                    del self.committing[txn]
                    self.log(Ended(txn), force=False)
            case Receive(shard, Inquire(txn)):
                self.answer_inquiry(shard, txn)

    def begin(self, request: Request) -> None:
        if refused := refusal(request.body):
            self.effects.append(Reply(request.client, request.msg_id, refused))
            return
        branches: dict[str, Ops] = {}
        for f, key, value in request.body["txn"]:
            branches.setdefault(shard_of(key), []).append((f, key, value))
        txn = self.new_id()
        self.undecided[txn] = Transaction(request, branches)
        self.advance(txn)

    def begin_voting(self, txn: Id) -> None:
        self.advance(txn)

    def advance(self, txn: Id) -> None:
        """Ask the shards for what is missing in this phase, or commit if nothing is."""
        state = self.undecided[txn]
        for shard, ops in state.branches.items():
            if shard not in state.executed:
                self.send(shard, Execute(txn, ops))
            elif state.voting and shard not in state.votes:
                self.send(shard, Prepare(txn, state.executed[shard].execution))
        if len(state.votes) == len(state.branches):
            self.commit(txn)

    def commit(self, txn: Id) -> None:
        state = self.undecided.pop(txn)
        if writers := [shard for shard, vote in state.votes.items() if vote == "yes"]:
            self.log(Decided(txn, writers), force=True)
            self.committing[txn] = list(writers)
        for shard in writers:
            self.send(shard, Commit(txn))
        results = {shard: iter(executed.results) for shard, executed in state.executed.items()}
        done = [list(next(results[shard_of(key)])) for _, key, _ in state.request.body["txn"]]
        reply = {"type": "txn_ok", "txn": done}
        self.effects.append(Reply(state.request.client, state.request.msg_id, reply, after=self.forced))

    def abort(self, txn: Id, reply: Body) -> None:
        state = self.undecided.pop(txn)
        for shard in state.branches:
            self.send(shard, Abort(txn))
        self.effects.append(Reply(state.request.client, state.request.msg_id, reply))

    def answer_inquiry(self, shard: str, txn: Id) -> None:
        if txn in self.committing:
            self.send(shard, Commit(txn))
        elif txn not in self.undecided:
            self.send(shard, Abort(txn))


@dataclass
class Branch:
    """A transaction's part at one shard. It holds shared locks on ``reads`` and exclusive locks on ``writes``."""

    execution: Id
    writes: dict[Key, Any]
    reads: set[Key] = field(default_factory=set)
    results: Ops = field(default_factory=list)
    prepared: bool = False
    age: int = 0


class Shard(Site):
    def recover(self, records: tuple[Any, ...]) -> None:
        self.data: dict[Key, Any] = {}
        self.branches: dict[Id, Branch] = {}
        self.locks: dict[Key, dict[Id, bool]] = {}  # key -> holder -> whether its lock is exclusive
        for record in records:
            match record:
                case Prepared(txn, execution, writes):
                    self.branches[txn] = Branch(execution, dict(writes), prepared=True)
                case Resolved(txn, committed):
                    self.finish(txn, committed)
        self.lock_in_doubt()

    def lock_in_doubt(self) -> None:
        """Take the write locks of prepared branches again. Their transactions are past needing read locks."""
        for txn in self.branches:
            self.lock(txn)

    def tick(self) -> None:
        for txn, branch in list(self.branches.items()):
            branch.age += 1
            if branch.age >= ABANDON_TICKS and not branch.prepared:
                self.finish(txn, False)
            elif branch.age % INQUIRE_TICKS == 0:
                self.send(txn.node, Inquire(txn))

    def receive(self, event: Event) -> None:
        match event:
            case Request(client, msg_id):
                self.effects.append(Reply(client, msg_id, error(11, "ask a coordinator")))
            case Receive(src, Execute(txn, ops)):
                if txn not in self.branches and (refused := self.execute(txn, ops)):
                    self.send(src, Refused(txn, refused))
                elif (branch := self.branches[txn]).results:  # a recovered branch has none
                    self.send(src, Executed(txn, branch.execution, branch.results))
            case Receive(src, Prepare(txn, execution)):
                self.send(src, Vote(txn, self.prepare(txn, execution)))
            case Receive(src, Commit(txn)):
                self.resolve(txn, True)
                self.send(src, Ack(txn))
            case Receive(_, Abort(txn)):
                self.resolve(txn, False)

    def execute(self, txn: Id, ops: Ops) -> Body | None:
        """Lock the keys and stage the writes, or return an error."""
        branch = Branch(self.new_id(), {})
        for f, key, value in ops:
            if any(exclusive or f != "r" for exclusive in self.locks.get(key, {}).values()):
                return error(30, f"key {key!r} is locked")
            held = branch.writes.get(key, self.data.get(key))
            if f == "r":
                branch.reads.add(key)
            elif f == "w":
                branch.writes[key] = value
            elif isinstance(held, list | None):
                branch.writes[key] = [*(held or ()), value]
            else:
                return error(22, f"the value of {key!r} is not a list")
            branch.results.append((f, key, held if f == "r" else value))
        self.branches[txn] = branch
        self.lock(txn)
        return None

    def prepare(self, txn: Id, execution: Id) -> Literal["yes", "no", "read"]:
        branch = self.branches.get(txn)
        if (
            branch is None or branch.execution != execution
        ):  # the locks were lost since the coordinator's reads
            return "no"
        if not branch.writes:
            self.finish(txn, False)
            return "read"
        if not branch.prepared:
            branch.prepared = True
            self.log(Prepared(txn, execution, list(branch.writes.items())), force=True)
        return "yes"

    def resolve(self, txn: Id, committed: bool) -> None:
        """Apply a decision. An unprepared branch of a committed transaction stems from a duplicated message."""
        if branch := self.branches.get(txn):
            if branch.prepared:
                self.log_outcome(Resolved(txn, committed))
            self.finish(txn, committed and branch.prepared)

    def log_outcome(self, record: Resolved) -> None:
        self.log(record, force=record.committed)

    def lock(self, txn: Id) -> None:
        branch = self.branches[txn]
        for key in (*branch.reads, *branch.writes):
            self.locks.setdefault(key, {})[txn] = key in branch.writes

    def finish(self, txn: Id, apply: bool) -> None:
        branch = self.branches.pop(txn)
        if apply:
            self.data.update(branch.writes)
        for key in (*branch.reads, *branch.writes):
            self.locks.get(key, {}).pop(txn, None)


class PresumesAbortEarly(Coordinator):
    """Answers an inquiry with abort whenever there is no commit record, even while it still collects votes."""

    def answer_inquiry(self, shard: str, txn: Id) -> None:
        self.send(shard, Commit(txn) if txn in self.committing else Abort(txn))


class ReadersSkipVote(Coordinator):
    """Releases read-only branches without asking for their votes, and so misses that a shard lost its locks."""

    def begin_voting(self, txn: Id) -> None:
        state = self.undecided[txn]
        for shard, ops in state.branches.items():
            if all(f == "r" for f, _, _ in ops):
                state.votes[shard] = "read"
                self.send(shard, Abort(txn))
        self.advance(txn)


class ReusesIds(Coordinator):
    """Numbers transactions on from the log's highest, although undecided ones have left no record."""

    def begin_numbering(self, records: tuple[Any, ...]) -> None:
        self.number = max((record.txn.number for record in records if isinstance(record, Decided)), default=0)


class UnforcedCommit(Shard):
    """Acknowledges a commit without forcing its record, which is safe only for an abort."""

    def log_outcome(self, record: Resolved) -> None:
        self.log(record, force=False)


class InDoubtUnlocked(Shard):
    """Recovers prepared branches after a restart, but not their locks."""

    def lock_in_doubt(self) -> None:
        pass


BUGS = regressions(PresumesAbortEarly, ReadersSkipVote, ReusesIds, UnforcedCommit, InDoubtUnlocked)


def needs(request: Mapping[str, Any]) -> list[str]:
    return [] if refusal(dict(request)) else [shard_of(key) for _, key, _ in request["txn"]]


SYSTEM = System(
    name="two-phase-commit",
    build=builder("two-phase-commit", {COORDINATORS: Coordinator, SHARDS: Shard}, Config, BUGS),
    bugs=BUGS,
    messages=Execute | Executed | Refused | Prepare | Vote | Commit | Abort | Ack | Inquire,
    records=Booted | Decided | Ended | Prepared | Resolved,
    requests=frozenset({"txn"}),
    roles=Roles(leader=None, names=("member",)),
    groups=[COORDINATORS, SHARDS],
    needs=needs,
    promises=Promises(consistency="strict-serializable"),
    recovery_s=lambda config: 1.25 * ABANDON_TICKS * config.get("tick_ms", Config().tick_ms) / 1000,
    tuned=lambda draws, trip_ms, sync_ms: {"tick_ms": max(5, draws.between(2, 5) * (trip_ms + sync_ms))},
    defaults={"workload": "txn-list-append"},
)
