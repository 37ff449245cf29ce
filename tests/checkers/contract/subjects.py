"""What the contract must know about each checker, and about each model of linearizability."""

from collections.abc import Callable, Mapping
from functools import cache
from random import Random  # noqa: TID251 - seeded, and it decides only which histories are tried
from types import MappingProxyType
from typing import NamedTuple

from msgspec.structs import replace

from checkers import requests, selftest
from checkers.record import Record
from tests.checkers.contract.padding import put_and_get, transactions
from tests.checkers.contract.spellings import (
    amount,
    by_key,
    client,
    each,
    fields,
    fixed,
    key,
    opaque,
    ordered,
    ordered_or_zero,
    row,
    steps,
)
from tests.checkers.linearizability.batches import batch
from tests.checkers.linearizability.oracle import Oracle
from tests.checkers.linearizability.shapes import drawn
from tests.checkers.linearizability.specs import SPECS
from tests.checkers.random_histories import scramble
from tests.checkers.txn.scrambling import scrambled
from tests.sample_size import sized

TXN = each(row(fixed, key, opaque))
TERMS = dict.fromkeys(("term", "last_term", "entry_term"), ordered_or_zero)
LOG = {**TERMS, "entries": each(row(ordered_or_zero, fixed))}


class Subject(NamedTuple):
    """A row of the contract. Shapes are explained in spellings.py."""

    value: Callable
    """the shape of an op's value, unless ``by_function`` has one"""
    unrelated: Callable | None
    """number -> correct operations (f, key, request, response); None if every operation bears on the verdict"""
    generate: Callable | None = None
    """seed -> record. Without it, ``generated`` leaves parts out of the checker's pairs."""
    by_function: Mapping = MappingProxyType({"txn": TXN})
    process: Callable = client
    event: Callable = fields(**LOG)
    initial: Callable | None = None
    """the shape of the option ``initial``, if it is not that of a value"""
    is_timed: bool = False
    """whether the verdict depends on times or indexes, which some formats lack"""
    is_padded_first: bool = False
    """whether operations are unrelated only before all others"""
    variant: Callable | None = None
    """record -> the fields of this row that differ for it"""

    def of(self, record):
        return self._replace(**self.variant(record)) if self.variant else self


def checker_of(name):
    return name.partition("/")[0]


@cache
def pairs(name):
    """Return the valid and invalid records of checkers/pairs. A model's are its first generated ones."""
    if "/" in name:
        return [generated(name, seed) for seed in range(sized(2, 6))]
    return [record for case in selftest.cases(name) for record in selftest.records(case)]


def generated(name, seed):
    if generate := SUBJECTS[name].generate:
        return generate(seed)
    random = Random(seed)
    record = random.choice(pairs(name))
    absent = random.choice([None, *(op.process for op in record.history)])
    ops = [op for op in record.history if op.process != absent]
    events = record.trace[: len(record.trace) - random.randrange(3)]
    return replace(record, history=[replace(op, index=at) for at, op in enumerate(ops)], trace=events)


def _random(kind, *options):
    options = options or ({},)
    return lambda seed: Record(
        scramble(kind, seed, 30, wrong=(0, 5, 15)[seed % 3]), options=options[seed // 3 % len(options)]
    )


def _isolation(write):
    levels = (
        "strict-serializable",
        "serializable",
        "snapshot-isolation",
        "read-committed",
        "causal-consistency",
    )
    return Subject(
        TXN,
        transactions(write, listed=write == "append"),
        lambda seed: Record(scrambled(seed, write), options={"model": levels[seed % len(levels)]}),
        initial=by_key(opaque, opaque),
    )


def _models(names, value, unrelated):
    def row_of(name):
        def generate(seed):
            oracle = Oracle(SPECS[name])
            *_, (history, _) = drawn(Random(seed), oracle, 1 + seed % 2)  # the first is invalid
            return Record(list(batch(oracle.kinds, [history])), options={"model": name.partition(",")[0]})

        return Subject(value, unrelated, generate)

    return {f"linearizability/{name}": row_of(name) for name in names}


def _locking(n):
    return [("acquire", n, None, n), ("release", n, None, None)]


def _messages(n):
    return [
        ("send", None, [["send", n, n]], [["send", n, [0, n]]]),
        ("poll", None, [["poll"]], [["poll", {str(n): [[0, n]]}]]),
    ]


def _watching(n):
    return [("watch", n, {"watch": n}, {"events": []})]


def _if_appending(record):
    return {"unrelated": LISTS} if any(op.f == "append" for op in record.history) else {}


def _if_counting(record):
    return {"value": amount} if record.options["crdt"].endswith("counter") else {}


def _if_prefilled(record):
    """A board counts as prefilled until the first task is added."""
    first = next((op.f for op in record.history if op.type == "invoke"), None)
    return {} if first in ("add", "create") else {"unrelated": None}


def _decided(spelling, value):
    is_request = isinstance(value, str) and requests.parse(value)
    return value if is_request else opaque(spelling, value)


def _purged_task(n):
    return [("add", f"t{n}", {}, {}), ("cancel", f"t{n}", {}, {}), ("purge", None, {}, {"purged": [f"t{n}"]})]


def _task(spelling, value):
    names = dict.fromkeys(("name", "after", "not_after", "cancelled", "purged"), key)
    return fields(**names, tasks=_task, token=ordered, holder=client, result=opaque)(spelling, value)


REGISTERS, SETS = put_and_get("write", "read"), put_and_get("add", "read", listed=True)
COUNTERS, QUEUES = put_and_get("add", "read"), put_and_get("enqueue", "dequeue")
LISTS = put_and_get("append", "read", listed=True)
STRICT = {"linearizable": True}
MESSAGE = row(ordered, opaque, otherwise=opaque)
MESSAGES = steps(send=row(fixed, key, MESSAGE), poll=row(fixed, by_key(each(MESSAGE), key)))
CHANGE = {"revision": ordered, "key": key, "value": opaque, "previous": opaque}
TRACED = Subject(opaque, REGISTERS, is_timed=True, is_padded_first=True)
"""a checker of the nodes' events, or of when requests were served"""
SIGNED = TRACED._replace(event=fixed)
UPDATES = TRACED._replace(event=fields(value=opaque))

SUBJECTS = {
    "adya-g2": Subject(opaque, lambda n: [("insert", n, [n, None], [n, None])], _random("insert")),
    # Log entries name their clients by number.
    "agreement": TRACED._replace(
        process=fixed, unrelated=None, event=fields(**LOG, value=_decided, height=ordered)
    ),
    "assertions": TRACED._replace(value=fixed),
    "bank": Subject(
        by_key(fixed),
        lambda _: [("transfer", None, *[{"from": "a", "to": "a", "amount": 0}] * 2)],
        _random("bank", {"total": 10}, {"accounts": ["a", "b"], "balance": 5}),
        {"transfer": fields(**{"from": key, "to": key})},
        is_padded_first=True,
    ),
    "causal": Subject(opaque, REGISTERS, _random("register"), variant=_if_appending),
    "causal-register": Subject(
        fields(position=ordered, link=ordered),
        lambda n: [("write", n, 1, 1), ("read", n, None, 1)],
        _random("causal-register"),
    ),
    "causal-reverse": Subject(opaque, put_and_get("write", "read", listed=True), _random("writes")),
    "convergence": TRACED._replace(unrelated=SETS, generate=_random("g-set")),
    "counter": Subject(amount, COUNTERS, _random("counter")),
    "crdt": TRACED._replace(
        value=fields(opaque, timestamp=ordered),
        unrelated=lambda n: [("read", n, None, None)],
        variant=_if_counting,
    ),
    "echo": Subject(opaque, lambda n: [("echo", None, n, n)]),
    "kafka": Subject(
        by_key(ordered, key),
        _messages,
        _random("kafka", {}, {"allow": []}),
        dict.fromkeys(("send", "poll", "txn"), MESSAGES),
        is_padded_first=True,
    ),
    "leases": Subject(
        fields(opaque, lease=opaque, value=opaque),
        lambda n: [("grant", n, {"ttl_ms": 1}, {"lease": n})],
        is_timed=True,
    ),
    "linearizability": Subject(opaque, REGISTERS, _random("register")),
    "list-append": _isolation("append"),
    "lock": Subject(
        fields(ordered, token=ordered, value=opaque), _locking, _random("lock", {}, {"leases": True})
    ),
    "long-fork": Subject(TXN, transactions("w"), _random("fork")),
    "membership": TRACED._replace(
        unrelated=lambda n: [("write", n, n, n)], event=fields(incarnation=ordered)
    ),
    "monotonic": Subject(
        by_key(ordered, ordered), lambda n: [("read", n, None, n)], _random("counter", {}, {"realtime": True})
    ),
    "pn-counter": Subject(amount, COUNTERS, _random("counter", {}, STRICT)),
    "progress": TRACED._replace(unrelated=None),
    "queue": Subject(opaque, QUEUES, _random("queue")),
    "rw-register": _isolation("w"),
    "sessions": Subject(opaque, REGISTERS, lambda seed: _random(("register", "list")[seed % 2])(seed)),
    "set": Subject(opaque, SETS, _random("g-set")),
    "set-full": Subject(
        opaque,
        lambda n: [("add", None, n, n), ("remove", None, n, n)],
        _random("set", {}, STRICT),
        is_padded_first=True,
    ),
    "state-divergence": TRACED._replace(event=fields(**LOG, state=opaque)),
    "tasks": TRACED._replace(value=_task, unrelated=_purged_task, variant=_if_prefilled),
    "total-queue": Subject(opaque, QUEUES, _random("queue", {}, {"drained": True})),
    "unique-ids": Subject(opaque, lambda n: [("generate", None, None, n)], _random("ids")),
    "watch": Subject(
        fields(
            opaque, **CHANGE, **{"from": ordered}, watch=opaque, bookmark=ordered, events=fields(**CHANGE)
        ),
        _watching,
    ),
    **dict.fromkeys(("accountability", "bft-agreement", "bft-progress"), SIGNED),
    **dict.fromkeys(("spreading", "tombstones"), UPDATES),
    **dict.fromkeys(("availability", "elections", "hang", "health", "rest", "startup", "storm"), TRACED),
    **dict.fromkeys(("catch-up", "compatibility", "growth", "invariants", "leadership", "takeover"), TRACED),
    **dict.fromkeys(("fault-effect", "raft-invariants", "stats", "voter-replacement", "well-formed"), TRACED),
    **_models(("register", "cas-register", "cas-register-strict"), opaque, REGISTERS),
    **_models(("kv",), opaque, put_and_get("put", "get")),
    **_models(
        ("kv, appended", "append-kv"), fixed, lambda n: [("append", n, "a", "a"), ("get", n, None, "a")]
    ),
    **_models(("versioned-register",), row(fixed, opaque), lambda n: [("write", n, [None, n], [1, n])]),
    **_models(("multi-register",), TXN, transactions("write", "read", key=lambda n: n)),
    **_models(("append-list",), opaque, LISTS),
    **_models(("counter",), fixed, COUNTERS),
    **_models(("counter, any steps",), amount, COUNTERS),
    **_models(("set", "set, read whole"), opaque, SETS),
    **_models(("fifo-queue", "fifo-queue, peeked", "unordered-queue"), opaque, QUEUES),
    **_models(("priority-queue",), ordered, QUEUES),
    **_models(("stack",), opaque, put_and_get("push", "pop")),
    **_models(("mutex", "owner-aware-mutex", "reentrant-mutex"), fields(client=client), _locking),
    **_models(("fenced-mutex", "reentrant-fenced-mutex"), fields(ordered_or_zero, client=client), _locking),
}
