"""Recognises refusals that a working lock service or job queue has to make, for the "progress" checker.

User-supplied clients report all refusals with the same error code, so only the history can distinguish contention
from an outage. Two kinds of refusal are not evidence of an outage:

- ``HELD``: a refused ``acquire`` or ``grant`` while the key may be held, even through a request whose reply was lost.
  This is a conflict, and counts as service.
- ``CONTENDED``: a refusal while a rival's request is pending, or of a holder whose lock, lease or task may have
  expired. This shows neither service nor an outage.
"""

from __future__ import annotations

import math
from collections.abc import Hashable, Iterable
from typing import NamedTuple

from checkers.formatting import identity
from checkers.history import Op
from checkers.runs.stats import refused
from checkers.stepwise import MS

TAKES = frozenset({"acquire", "grant"})
HELD, CONTENDED = "held", "a lock may have been taken or have expired"


class _Hold(NamedTuple):
    """A period of ``ttl`` ns from ``since`` in which a client may hold a lock. ``certain``: the grant was
    acknowledged.
    """

    since: int
    ttl: float
    certain: bool


class Contention:
    """A tracker of who may hold each lock or lease. ``grace``: how long a lease may outlive its TTL, in ns."""

    def __init__(self, grace: int) -> None:
        self._grace = grace
        self._healed = 0
        self._holds: dict[Hashable, dict[int | str, _Hold]] = {}

    def healed(self, time: int) -> None:
        """Record when a fault was healed, because a new leader may then restart every lease's TTL."""
        self._healed = time

    def explain(self, invoke: Op, op: Op, pending: Iterable[tuple[Op, int]]) -> str:
        """Return ``HELD``, ``CONTENDED`` or "" for an op that was not served. ``pending``: the open invocations."""
        if op.type != "fail" or not refused(op.error):
            return ""
        if invoke.f in TAKES:
            holds = self._holds.get(identity(invoke.key), {}).values()
            if any(invoke.time <= max(h.since, self._healed) + h.ttl + self._grace for h in holds):
                return HELD
            return CONTENDED if any(o.f in TAKES and o.key == invoke.key for o, _ in pending) else ""
        value = invoke.value
        is_holder = invoke.f == "release" or (
            isinstance(value, dict) and ("token" in value or "lease" in value)
        )
        return CONTENDED if is_holder else ""

    def ended(self, invoke: Op, op: Op) -> None:
        """Add a completed operation."""
        if op.type == "fail" or not (invoke.f in TAKES or invoke.f in ("renew", "release")):
            return
        key = identity(invoke.key)
        holds = self._holds.pop(key, {})
        if invoke.f in TAKES:
            if op.type == "ok":
                holds = {p: h for p, h in holds.items() if not h.certain or h.since >= invoke.time}
            holds[op.process] = _Hold(op.time, _ttl(op, invoke), op.type == "ok")
        elif invoke.f == "renew" and op.process in holds:
            holds[op.process] = holds[op.process]._replace(since=op.time)
        elif op.type == "ok":
            holds.pop(op.process, None)
        if holds:
            self._holds[key] = holds


def _ttl(*ops: Op) -> float:
    """Return the first ``ttl_ms`` found in the ops' values, converted to ns, or infinity if there is none."""
    for op in ops:
        if isinstance(op.value, dict) and isinstance(ttl_ms := op.value.get("ttl_ms"), int | float):
            return ttl_ms * MS
    return math.inf
