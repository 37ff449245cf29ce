"""Fill in the invocations and process ids that the example histories of Elle and elle-cli omit."""

from __future__ import annotations

from copy import copy

import numpy as np

from checkers.columns import INVOKE, NEMESIS, OK, History
from checkers.history import Op

TXN = "txn"


def apart(history: History) -> History:
    """Assign a separate process to each operation if the history has overlapping operations but no process ids.

    Otherwise all ops would default to process 0, which cannot run operations concurrently. Completions are matched to
    pending invocations by function and key, then by value. If a completion has no unique match, the history is
    returned unchanged for the checker to reject.
    """
    client = history.process != NEMESIS
    invoked = history.type[client] == INVOKE
    if (history.process[client] != 0).any() or not (invoked[1:] & invoked[:-1]).any():
        return history
    process = history.process.copy()
    opened: dict[int, Op] = {}
    for at in np.flatnonzero(client).tolist():
        op = history[at]
        if op.type == "invoke":
            opened[at] = op
            process[at] = at
            continue
        fit = [i for i, other in opened.items() if (other.f, other.key) == (op.f, op.key)]
        if len(fit) > 1:
            fit = [i for i in fit if opened[i].value == op.value]
        if len(fit) != 1:
            return history
        process[at] = fit[0]
        del opened[fit[0]]
    result = copy(history)
    result.process = process
    return result


def begun(history: History) -> History:
    """Add invocations to a history of transactions that has only completions.

    Their real-time order is unknown, so all transactions are treated as concurrent, and each invocation gets the
    index of its completion. If a process has more than one transaction, each transaction gets a process of its own.
    Other histories are returned unchanged.
    """
    client = history.process != NEMESIS
    kinds, fs = (
        history.type[client],
        {history.fs[code] for code in np.flatnonzero(np.bincount(history.f[client]))},
    )
    if fs != {TXN} or not bool((kinds == OK).any()) or bool((kinds == INVOKE).any()):
        return history
    places = np.flatnonzero(client)
    order = np.concatenate((places, np.arange(len(history))))
    process = history.process
    if len(np.unique(process[places])) < len(places):
        process = np.where(client, np.cumsum(client) - 1, process)
    result = history.rows(order)
    result.process = process[order]
    result.type[: len(places)] = INVOKE
    result.time[: len(places)] = history.time.min()
    return result
