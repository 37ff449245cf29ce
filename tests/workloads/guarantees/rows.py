"""The expected verdicts. Each follows from the guarantee that the workload's checkers print, not from their code.

A break must make the run invalid, unless its row lists it under one of these:

- ``allowed``: clients see it, but the guarantee permits what they see. The run must be valid.
- ``harmless``: no client can see it, as when a set adds an element twice. No reply may differ.

A request that is no longer served is never allowed. Nor is an invented value, except where the service chooses it.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from typing import Any

from msgspec import Struct
from msgspec.structs import replace

from tests.workloads.guarantees import services
from tests.workloads.guarantees.breaks import (
    FINAL_NS,
    INVENTED,
    Evidence,
    Exchange,
    is_ok,
    with_invented_number,
)
from tests.workloads.guarantees.services import Body, Service

NODES = ("n0", "n1", "n2")


def any_difference(_exchange: Exchange, _earlier: Sequence[Exchange]) -> bool:
    return True


def lasts(exchange: Exchange, _earlier: Sequence[Exchange]) -> bool:
    """An eventual guarantee is broken only by a difference that remains in the final phase."""
    return exchange.time_ns >= FINAL_NS


def goes_back(exchange: Exchange, earlier: Sequence[Exchange]) -> bool:
    """A session is broken if a client reads a value, or nothing, after it has itself seen that replaced."""
    own = [
        past
        for past in earlier
        if past.client == exchange.client and past.request["type"] in ("read", "write")
    ]
    values = [
        past.request.get("value", past.reply.get("value"))
        for past in own
        if past.request["key"] == exchange.request["key"] and is_ok(past.reply)
    ]
    value = exchange.reply.get("value")
    return bool(values) and values[-1] != value and (value is None or value in values)


def is_granted(exchange: Exchange, _earlier: Sequence[Exchange]) -> bool:
    """A rejection is always safe. Only granting too much, or an old token, breaks mutual exclusion."""
    if not is_ok(exchange.reply):
        return False
    tokens = [reply.get("token", reply.get("term", 0)) for reply in (exchange.reply, exchange.correct)]
    return not is_ok(exchange.correct) or tokens[0] < tokens[1]


def is_leased(exchange: Exchange, earlier: Sequence[Exchange]) -> bool:
    """Accepting the release of an expired lease gives nobody the use of it."""
    return exchange.request["type"] != "release" and is_granted(exchange, earlier)


def is_delivered(exchange: Exchange, _earlier: Sequence[Exchange]) -> bool:
    return exchange.reply.get("value") is not None


def is_claimed(exchange: Exchange, _earlier: Sequence[Exchange]) -> bool:
    return is_ok(exchange.reply)


def is_claimed_twice(exchange: Exchange, earlier: Sequence[Exchange]) -> bool:
    """A task has two holders if it is handed out early in a lease, before its worker has sent anything about it."""
    name = exchange.reply.get("name")
    about = [past for past in earlier if name and name in (past.request.get("name"), past.reply.get("name"))]
    if not about or about[-1].request["type"] != "claim":
        return False
    return exchange.time_ns - about[-1].time_ns < about[-1].request["lease_ms"] * services.MS // 2


def is_listed(exchange: Exchange, earlier: Sequence[Exchange]) -> bool:
    """A claim that no worker knows of shows only in a list of tasks."""
    granted = {past.reply.get("token") for past in earlier}
    return any(task.get("token") not in granted for task in exchange.reply.get("tasks", ()))


def of_notes(exchange: Exchange, earlier: Sequence[Exchange]) -> bool:
    return exchange.request["type"] == "read" and lasts(exchange, earlier)


def of_locks(exchange: Exchange, earlier: Sequence[Exchange]) -> bool:
    return "owner" in exchange.request and is_granted(exchange, earlier)


def of_tasks(exchange: Exchange, _earlier: Sequence[Exchange]) -> bool:
    return "key" not in exchange.request


def invented(field: str) -> Callable[[Body], Body]:
    """Return a function that gives a request's ``field`` a value that no client sends."""

    def invent(request: Body) -> Body:
        value = request[field]
        return {
            **request,
            field: f"invented-{value}" if isinstance(value, str) else with_invented_number(value),
        }

    return invent


def invented_txn(request: Body) -> Body:
    return {**request, "txn": [[f, key, INVENTED + value] for f, key, value in request["txn"] if f != "r"]}


class Row(Struct, frozen=True):
    """One workload, its correct service, and the exceptions from the rule that a break makes the run invalid.

    A key of ``allowed``, ``harmless`` and ``evidence`` is a break, or a break and its target: ``loses-one:release``.
    """

    workload: str
    service: Callable[[], Service]
    writes: Sequence[str]
    """the request types that are lost and repeated; the first is also invented"""
    reads: Sequence[str]
    """the request types that get old, empty or invented replies"""
    invent: Callable[[Body], Body] = dict
    allowed: Sequence[str] = ()
    harmless: Sequence[str] = ()
    evidence: Mapping[str, Evidence] = {}
    """which differences show a forbidden break; the key ``*`` stands for all others. By default any does"""
    has_keys: bool = False
    consistency: str | None = None
    """what the service promises"""
    hunted_with: Sequence[str] = ()
    """other workloads of a hunt, whose assumptions then apply to this one"""
    options: Mapping[str, Any] = {}
    boot: Sequence[Body] = ()
    """requests that the service has handled before the run"""

    @property
    def name(self) -> str:
        return f"{self.workload}/{self.consistency}" if self.consistency else self.workload


STALE_ONCE = ("old-once", "empty-once")
LOSSES = ("loses-one", "loses-last", "rolls-back")
OLD = ("old-once", "old-for-good", "old-at-one-node")
EMPTY = ("empty-once", "empty-for-good")
LASTING_KEYS = {"max_writes_per_key": 0}

# Every operation takes effect atomically, so any difference is a violation. A compare-and-set of unique values
# cannot succeed twice.
REGISTER = Row(
    "register",
    services.Store,
    ("write", "cas"),
    ("read",),
    invented("value"),
    harmless=("applies-twice:cas",),
    has_keys=True,
)
LIST_APPEND = Row(
    "txn-list-append", services.Store, ("txn",), ("txn",), invented_txn, has_keys=True, options=LASTING_KEYS
)

# In a hunt that also tests registers: every acknowledged element is visible to every later read.
G_SET = Row(
    "g-set",
    services.Store,
    ("add",),
    ("read",),
    invented("element"),
    harmless=("applies-twice",),
    hunted_with=("register",),
)
BROADCAST = replace(G_SET, workload="broadcast", writes=("broadcast",), invent=invented("message"))

# Every node eventually reports the sum of all increments, each counted once.
G_COUNTER = Row(
    "g-counter", services.Counter, ("add",), ("read",), invented("delta"), STALE_ONCE, evidence={"*": lasts}
)
PN_COUNTER = replace(G_COUNTER, workload="pn-counter")

# Reads eventually reflect all acknowledged updates, by the rules of their data type.
OR_SET = Row(
    "or-set",
    services.Sets,
    ("add", "remove"),
    ("read",),
    invented("element"),
    STALE_ONCE,
    evidence={"*": lasts, "invents-write": any_difference},
)
MV_REGISTER = replace(
    OR_SET,
    workload="mv-register",
    service=services.MultiValues,
    writes=("write",),
    invent=invented("value"),
    has_keys=True,
    options={"keys": 3, "ops_per_key": 30},
)
# In addition, a client sees its own writes, and never a value older than one that it has seen.
LWW_REGISTER = replace(
    MV_REGISTER,
    workload="lww-register",
    service=services.Store,
    allowed=(),
    evidence={**OR_SET.evidence, **dict.fromkeys(STALE_ONCE, goes_back)},
)

# A lock has one holder at a time, and each new holder gets a higher token. A lock that nobody gets breaks neither.
LOCK = Row(
    "lock",
    services.Locks,
    ("acquire", "release"),
    ("acquire",),
    invented("owner"),
    allowed=("loses-one:release", "applies-twice:acquire", "invents-write"),
    harmless=("applies-twice:release", "loses-last"),
    evidence={"*": is_granted},
    has_keys=True,
    options={"key_s": 0},
)

ROWS = (
    REGISTER,
    replace(REGISTER, workload="store", writes=("write", "cas", "delete")),
    LIST_APPEND,
    replace(LIST_APPEND, workload="txn-rw-register"),
    G_SET,
    BROADCAST,
    G_COUNTER,
    PN_COUNTER,
    *(replace(row, consistency="linearizable", allowed=(), evidence={}) for row in (G_COUNTER, PN_COUNTER)),
    # Every acknowledged element is in the final reads.
    *(replace(row, consistency="eventual", allowed=STALE_ONCE) for row in (G_SET, BROADCAST)),
    OR_SET,
    replace(OR_SET, workload="or-sets", has_keys=True, options={"remove_percent": 35, "again_percent": 30}),
    MV_REGISTER,
    LWW_REGISTER,
    # No id is issued twice. Any id that is new will do.
    Row(
        "unique-ids",
        services.Ids,
        ("generate",),
        ("generate",),
        allowed=("applies-twice", "invents-write", "invents-reply"),
    ),
    # Each response echoes its request. The service has no state.
    Row("echo", services.Store, (), ("echo",), harmless=(*OLD, *EMPTY, "loses-all")),
    # Each acknowledged transfer takes effect exactly once, and the total never changes. Old balances have that total.
    Row(
        "bank",
        services.Store,
        ("transfer",),
        ("txn",),
        lambda request: {**request, "from": request["to"], "to": request["from"], "amount": 1},
        allowed=("old-once",),
        evidence={"*": lasts, "empty-once": any_difference},
        has_keys=True,
    ),
    # A log delivers every acknowledged message in order, each at one offset. A single poll may find nothing new.
    Row(
        "kafka",
        services.Store,
        ("send", "commit_offsets"),
        ("poll", "list_committed_offsets"),
        invented("msg"),
        allowed=("old-once:poll", "empty-once:poll"),
        harmless=("applies-twice:commit_offsets",),
        has_keys=True,
        options={"commit_percent": 12},
    ),
    # All readers see independent writes in the same order, and the final reads show them all. One read may be old.
    Row(
        "long-fork",
        services.Store,
        ("txn",),
        ("txn",),
        invented_txn,
        allowed=STALE_ONCE,
        evidence={"*": lasts, "invents-write": any_difference},
        harmless=("applies-twice",),
    ),
    # In the end, every node knows which members are up. Evicted members rejoin, so an eviction leaves no trace.
    Row(
        "membership",
        services.Members,
        ("force_leave",),
        ("members",),
        invented("member"),
        allowed=("loses-one", "applies-twice", "rolls-back", *OLD, "empty-once"),
        harmless=("loses-last",),
        evidence={"*": lasts},
        options={"remove_percent": 10},
        boot=[{"type": "join", "member": node} for node in NODES],
    ),
    # A queue delivers everything that was enqueued, once, and nothing else. A single dequeue may find nothing.
    Row(
        "queue",
        services.Queue,
        ("enqueue", "dequeue"),
        ("dequeue",),
        invented("value"),
        allowed=("empty-once",),
        evidence={"old-once": is_delivered},
        options={"dequeue_percent": 40},
    ),
    LOCK,
    replace(
        LOCK,
        workload="election",
        service=services.Elections,
        writes=("campaign", "resign"),
        reads=("campaign",),
        allowed=("loses-one:resign", "applies-twice:campaign", "invents-write"),
        harmless=("applies-twice:resign", "loses-last"),
    ),
    # A lease has one holder at a time, and is not used after it expires. Its id is arbitrary.
    Row(
        "lease",
        services.Leases,
        ("grant", "renew", "release"),
        ("grant",),
        invented("owner"),
        allowed=(
            "loses-one:release",
            "applies-twice:grant",
            "invents-write",
            "invents-reply",
        ),
        harmless=("applies-twice:release", "loses-last"),
        evidence={"*": is_leased},
        has_keys=True,
        options={"ttl_ms": 500},
    ),
    # Each task is completed once, by its holder. Every task and every claim comes from a client.
    Row(
        "tasks",
        services.Tasks,
        ("add", "claim", "done"),
        ("claim",),
        invented("name"),
        allowed=("empty-once",),
        harmless=("applies-twice:add", "applies-twice:done"),
        evidence={
            "old-once": is_claimed,
            "loses-one:claim": is_claimed_twice,
            "applies-twice:claim": is_listed,
            "invents-write": is_claimed,
        },
    ),
    replace(
        LWW_REGISTER,
        workload="notes-tasks-locks",
        service=services.NotesTasksLocks,
        writes=("write", "acquire", "add", "done"),
        allowed=("applies-twice:acquire",),
        harmless=("applies-twice:add", "applies-twice:done"),
        evidence={
            **LWW_REGISTER.evidence,
            "loses-one:acquire": of_locks,
            "rolls-back:acquire": of_locks,
            **{f"{loss}:{write}": of_tasks for loss in LOSSES for write in ("add", "done")},
            "*": of_notes,
        },
        options={"key_s": 0, "keys": 3, "ops_per_key": 15},
    ),
)
