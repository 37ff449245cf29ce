"""Does a client that sees a write also see the writes that it depends on? ("causal")

Checks causal consistency of plain reads and writes, compare-and-sets and transactions. The causal past of an
operation consists of the earlier operations of its process, the writes that it read, and their causal pasts. A
register read must return the last write in its causal past; a list read must include every append in its causal past.
Every operation is checked as a transaction under the model ``causal-consistency``, with the anomalies of
checkers/txn.

The option ``level`` is ``ccv`` or ``cc``. Under ``ccv`` (causal convergence, the default), all replicas must order
concurrent writes the same way. Under ``cc``, each read may order them differently (Bouajjani, Enea, Guerraoui, Hamza,
On Verifying Causal Consistency, POPL 2017).
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

import numpy as np

from checkers import options as shared
from checkers.columns import FAIL, INFO, LIST, NIL, Column, columnar
from checkers.consistency import causal_lists
from checkers.consistency.accesses import accesses, items
from checkers.declarations import TEXT, Option
from checkers.history import MalformedHistoryError
from checkers.micro_ops import FUNCTIONS
from checkers.record import Record
from checkers.result import Result
from checkers.txn import rw_register
from checkers.txn.isolation import of_transactions
from checkers.txn.micro import APPEND, Micro, R, W

LEVELS = ("cc", "ccv")
MODEL = {"model": "causal-consistency"}


def level_of(options: Mapping[str, Any]) -> str:
    """Return the causal consistency level in ``options``: ``ccv`` or ``cc``. Raises ValueError for any other."""
    level = options.get("level", "ccv")
    if level not in LEVELS:
        raise ValueError(f"causal: `level` is {level!r}, expected {' or '.join(LEVELS)}")
    return str(level)


class Causal:
    name = "causal"
    functions = FUNCTIONS
    summary = "Does a client that sees a write also see the writes that it depends on?"
    guarantee = "A client that sees a write also sees everything that the write depends on."
    initial_state = "nil"
    accepts = (
        Option(
            "level",
            TEXT,
            "`ccv`: all replicas order concurrent writes alike; `cc`: each read may differ",
            "ccv",
        ),
        shared.INITIAL,
    )
    anomalies = of_transactions(
        lambda name: name in causal_lists.FORBIDDEN and name not in ("cyclic-versions", "OTV")
    )
    final_violations = True

    def check(self, record: Record) -> Result:
        converging = level_of(record.options) == "ccv"
        micro = accesses(columnar(record.history))
        _forget_unseen(micro)
        appended = (micro.f == APPEND).any()
        if appended and (micro.f == W).any():
            why = (
                "the history has both writes and appends, but the causal checker supports only one kind of "
                "update per history"
            )
            return Result("unknown", self.name, why=why)
        if not appended and not (micro.value.kind == LIST).all():
            options = {**MODEL, "initial": record.options.get("initial")}
            return rw_register.judge(self.name, micro, options, converging=converging)
        _check_lists(micro)
        return causal_lists.judge(self.name, micro, converging=converging)


def _forget_unseen(micro: Micro) -> None:
    """Mark operations of unknown outcome as failed if nobody read what they wrote.

    The checker requires all writes that did not fail to have distinct values. Without this step, a timed-out write
    and its retry would break that rule.
    """
    unknown = micro.outcome == INFO
    if not unknown.any():
        return
    kind, word = micro.value
    read = (micro.f == R) & micro.known[micro.txn]
    pool = micro.history.pool
    at = items(pool, word[read & (kind == LIST)])[1]
    values = Column(np.append(kind, pool.kind[at]), np.append(word, pool.word[at]))
    codes, firsts = micro.history.codes(values)
    seen = np.zeros(len(firsts), np.bool_)
    seen[codes[: len(kind)][read]] = seen[codes[len(kind) :]] = True
    unknown[micro.txn[(micro.f != R) & seen[codes[: len(kind)]]]] = False
    micro.outcome[unknown] = FAIL


def _check_lists(micro: Micro) -> None:
    """Raise MalformedHistoryError if a read of a list did not return a list."""
    read = (micro.f == R) & micro.known[micro.txn]
    odd = np.flatnonzero(read & ~np.isin(micro.value.kind, (LIST, NIL)))
    if len(odd):
        m = int(odd[0])
        at = micro.operation(int(micro.txn[m])).indexes()[-1]
        raise MalformedHistoryError(
            f"op {at}: a read of key {micro.key_of(m)!r} must return a list, got {micro.value_of(m)!r}"
        )
