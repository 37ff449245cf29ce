"""An exact O(n log n) linearizability check for a lock that any process may release.

Such a lock requires only that acquires and releases alternate. The check scans the history once and linearizes each
operation as late as possible. If an acquire completes while the lock is held, one pending release is linearized just
before it, and vice versa. One is enough, because any further acquire-release pair can be postponed.

Pending operations of the same type are interchangeable, so it is safe to pick the one that completes first.
Operations with an unknown outcome are optional, and are picked last.
"""

from __future__ import annotations

import numpy as np

from checkers.kernels import deadlines, view
from checkers.linearizability.budget import Budget
from checkers.linearizability.datatypes.timeline import Timeline
from checkers.linearizability.engines import DECLINED, INVALID, VALID, Decisions, Engine, undecided
from checkers.linearizability.objects import CRASHED, Objects
from checkers.models import Model


def decide(objects: Objects, _model: Model, _budget: Budget) -> Decisions:
    decisions = undecided(objects.keys)
    decisions.status[:] = VALID
    timeline = Timeline(objects)
    releases = objects.named("release")
    odd = ~(releases | objects.named("acquire"))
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
        decisions.why[key] = "it supports only `acquire` and `release`"
    return decisions


ENGINE = Engine("mutex", decide)
