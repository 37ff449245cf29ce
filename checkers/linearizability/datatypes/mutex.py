"""Linearizability of a lock that any process may release, so acquisitions and releases just have to alternate.

Acquisitions differ only in their intervals, and so do releases. So among open operations of one type, the one with
the earliest end can always go first: in an order that chooses another one, the two can be exchanged. An operation
with an unknown outcome ("crashed") need not happen, and goes last.

Each operation is linearized as late as possible. If an acquisition completes while the lock is held, one pending
release is linearized just before it, and vice versa. One is enough, because any further acquire-release pair can be
postponed.

So the engine walks through the history once, with a heap of open operations for each type: O(n log n), exact, with
any number of crashed operations.
"""

from __future__ import annotations

import numpy as np
from numpy.typing import NDArray

from checkers.kernels import deadlines, view
from checkers.linearizability.budget import Budget
from checkers.linearizability.datatypes.timeline import Timeline
from checkers.linearizability.engines import (
    CRASHED,
    DECLINED,
    INVALID,
    NONE,
    VALID,
    Decisions,
    Engine,
    undecided,
)
from checkers.linearizability.objects import Objects
from checkers.models import Model


def decide(objects: Objects, model: Model, budget: Budget) -> Decisions:
    del model, budget
    decisions = undecided(objects.keys)
    decisions.status[:] = VALID
    timeline = Timeline(objects)
    releases = _is(objects, "release")
    odd = ~(releases | _is(objects, "acquire"))
    bad = np.full(objects.keys, -1)
    m = len(objects.begin)
    deadlines.alternate(
        view(objects.start),
        view(objects.begin),
        view(objects.end),
        view(releases.astype(np.int8)),
        view(np.argsort(timeline.end, kind="stable")),
        view(np.zeros(len(objects.history), np.int8)),
        view(np.zeros(m, np.int64)),
        view(np.zeros(m, np.int64)),
        view(bad),
        CRASHED,
    )
    invalid = np.flatnonzero(bad >= 0)
    decisions.status[invalid] = INVALID
    decisions.position[invalid] = objects.end[bad[invalid]]
    for key in np.unique(timeline.key[odd]).tolist():
        decisions.status[key] = DECLINED
        decisions.why[key] = "it decides acquire and release only"
    return decisions


def _is(objects: Objects, f: str) -> NDArray[np.bool_]:
    return np.equal(objects.f, objects.fs.index(f) if f in objects.fs else NONE)


ENGINE = Engine("mutex", decide)
