"""Linearizability of append-only lists and strings, where each read reveals the order of the appends.

Lists are checked by checkers/txn, with each operation as a transaction. Strings are handled only if no written
fragment is a prefix of another, so that a read splits into fragments in only one way (checkers/kernels/pieces.py);
checkers/kernels/growth.py then checks their order.
"""

from __future__ import annotations

from contextlib import suppress

import numpy as np

from checkers.columns import INFO, LEN, LIST, NIL, OK, STR, Column, Int8, Int64
from checkers.kernels import growth, pieces, view, witness
from checkers.linearizability.budget import Budget, BudgetExceededError
from checkers.linearizability.engines import DECLINED, INVALID, VALID, Decisions, Engine, Witness, undecided
from checkers.linearizability.objects import CRASHED, NONE, Objects
from checkers.models import Model
from checkers.result import Anomaly
from checkers.txn import micro as txn
from checkers.txn.graph import build, components
from checkers.txn.kinds import LEVELS
from checkers.txn.list_append import judge
from checkers.txn.lists import edges, versions
from checkers.txn.micro import Micro, indexes

STATES_MAX = 3
"""how many possible texts an explanation looks for"""
SHOWN_MAX = 100_000
"""how many characters of a text are shown"""
READ, APPEND = pieces.PARTS["read"], pieces.PARTS["append"]
WHY = {
    pieces.STRANGE: "it supports only `put`, `append` and `read`",
    pieces.NO_TEXT: "a non-string value was written by a put or appended to a string",
    pieces.EMPTY: "an empty string was written or appended",
    pieces.ALIKE: "one written value is a prefix of another",
    growth.REPEATED: "a read matches several identical writes, and the result depends on which one it saw",
}


def decide(objects: Objects, model: Model, _budget: Budget) -> Decisions:
    decisions = undecided(objects.keys)
    status, position, reasons = decisions
    why = np.empty(objects.keys, np.int64)
    if _are_lists(objects, model):
        _decide_lists(objects, model, status, why)
        position[:] = np.maximum.reduceat(objects.end * (objects.end != CRASHED), objects.start[:-1])
    else:
        _loaded(objects, model).decide(view(objects.start), view(status), view(position), view(why))
    reasons.update((key, WHY[int(why[key])]) for key in np.flatnonzero(status == DECLINED).tolist())
    return decisions


def _parts(objects: Objects) -> Int64:
    """Translate the names in ``objects.fs`` to integer codes; NONE for all but read, put and append."""
    return np.array([pieces.PARTS.get(f, NONE) for f in objects.fs], np.int64)


# --- lists


def _are_lists(objects: Objects, model: Model) -> bool:
    """Return whether the keys hold lists rather than strings, going by the initial state and the appended values."""
    kinds = objects.history.value.kind[objects.begin[_parts(objects)[objects.f] == APPEND]]
    return bool(model.initial == () or (model.initial is None and len(kinds) and STR not in kinds))


def _decide_lists(objects: Objects, model: Model, status: Int8, why: Int64) -> None:
    """Check append-only lists, and write each key's verdict to ``status``.

    A key is invalid if it has a dependency cycle, an element that was never appended, or contradictory reads. For a
    key that this check cannot handle, ``why`` receives the reason.
    """
    micro = _transactions(objects)
    found = versions(micro)
    cyclic = components(build(micro, *edges(found), process=False), LEVELS[-1].all)[: len(micro)] >= 0
    status[:] = VALID
    status[micro.key[cyclic | (found.not_prefix == 1)]] = INVALID
    status[np.repeat(np.arange(micro.keys), np.diff(found.offsets))[found.writers < 0]] = INVALID
    part, nothing = _parts(objects)[objects.f], (NIL,) if model.initial is None else (NIL, LIST)
    odd = (part == READ) & (found.base == 0) & ~np.isin(micro.value.kind, nothing)
    for reason, keys in (
        (growth.REPEATED, found.ambiguous >= 0),
        (pieces.STRANGE, micro.key[odd | ~np.isin(part, (READ, APPEND))]),
    ):
        status[keys], why[keys] = DECLINED, reason


def _transactions(objects: Objects) -> Micro:
    """Convert each list operation to a transaction with its own process id, for the transaction checker.

    The keys are placed one after the other in time, so that operations on one key do not order those on another.
    """
    history, count = objects.history, len(objects.begin)
    key = np.repeat(np.arange(objects.keys, dtype=np.int32), np.diff(objects.start))
    later = key * np.int64(len(history))
    reads = _parts(objects)[objects.f] == READ
    source = np.where(reads, objects.end, objects.begin)
    return Micro(
        history,
        begin=objects.begin + later,
        end=np.where(objects.done < 0, -1, objects.done + later),
        outcome=np.where(objects.end == CRASHED, INFO, OK).astype(np.uint8),
        process=np.arange(count),
        offsets=np.arange(count + 1),
        txn=np.arange(count, dtype=np.int32),
        f=np.where(reads, txn.R, txn.APPEND).astype(np.uint8),
        key=key,
        keys=objects.keys,
        key_value=Column(history.key.kind[objects.begin], history.key.word[objects.begin]),
        value=Column(history.value.kind[source], history.value.word[source]),
        kinds=sum(1 << kind for kind in range(LEN) if (history.pool.kind == kind).any()),
    )


def tell(objects: Objects, model: Model) -> Anomaly | None:
    """Explain why one key's append-only list is not linearizable, using the earliest anomaly that the list-append
    checker finds. Return None if it finds none, or if the key holds a string.
    """
    if not _are_lists(objects, model):
        return None
    micro = _transactions(objects)
    found = judge("", micro, {}).anomalies
    if not found:
        return None
    first = min(found, key=lambda anomaly: anomaly.op_indexes[-1])
    edges = first.data.get("edges", ())
    kind = "incomplete read" if "rw" in edges else "no possible order" if edges else first.type
    # The longest read is the evidence for the order of two appends (a ww edge), so the report must show it.
    reader = indexes(micro, versions(micro).top.tolist()) if "ww" in edges else []
    ops = sorted({*first.op_indexes, *reader})
    answers = objects.history.index[micro.end[micro.f == txn.R]].tolist()
    data = {
        **first.data,
        "key": objects.key(0),
        "model": model.name,
        "kind": kind,
        "op": max({*answers}.intersection(ops), default=ops[-1]),
    }
    return Anomaly("nonlinearizable", ops, [], first.explanation, data)


# --- strings


def why(objects: Objects, model: Model, position: int, budget: Budget) -> Witness | None:
    """Return a minimal counterexample for a non-linearizable string, or None if the key holds a list."""
    if _are_lists(objects, model):
        return None
    found = _loaded(objects, model)
    found.attend(budget.charge)
    texts = []
    with suppress(BudgetExceededError):
        position = found.earliest(position)
        found.fewest(position)
        texts = found.held(position, STATES_MAX)
    return Witness(position, found.kept, [text or model.initial for text in texts if len(text) <= SHOWN_MAX])


def _loaded(objects: Objects, model: Model) -> witness.Witness:
    """Create the compiled checker for append-only strings from the operations in ``objects``."""
    history = objects.history
    return witness.Witness(
        view(objects.begin),
        view(objects.end),
        view(objects.f),
        view(_parts(objects)),
        view(history.value.kind),
        view(history.value.word),
        history.strings,
        model.initial is None,
        model.initial == "",
    )


ENGINE = Engine("append", decide, witness=why, tell=tell)
