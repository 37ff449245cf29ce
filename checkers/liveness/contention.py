"""Recognises refusals that a working lock service or job queue has to make, for the "progress" checker.

User-supplied clients report all refusals with the same error code, so only the history can distinguish contention
from an outage. Two kinds of refusal are not evidence of an outage:

- ``HELD``: a refused ``acquire`` or ``grant`` while the key may be held, even through a request whose reply was lost.
  This is a conflict, and counts as service.
- ``CONTENDED``: a refusal while a rival's request is pending, or of a holder whose lock, lease or task may have
  expired. This shows neither service nor an outage.

A holder's request is not excused while its grant is too recent to have expired. Nor is a refused ``acquire`` or
``grant`` if the system has shown that it reports a taken lock with the error code of a conflict.
"""

from __future__ import annotations

import math
from collections.abc import Hashable, Iterable
from typing import NamedTuple

from checkers.formatting import identity
from checkers.history import Op
from checkers.runs.stats import answers, refused
from checkers.stepwise import MS

TAKES = frozenset({"acquire", "grant"})
RETURNS = frozenset({"release", "done", "fail", "postpone", "cancel"})
SURELY_HELD = 0.9
"""the share of a lease's duration in which it is taken to be held, whatever the clocks' rates"""
HELD, CONTENDED = "held", "contended"


class _Hold(NamedTuple):
    """A period of ``ttl`` ns from ``since`` in which a client may hold a lock. ``certain``: the grant was
    acknowledged.
    """

    since: int
    ttl: float
    certain: bool


class _Grant(NamedTuple):
    """A lock, lease or task that ``process`` asked for at ``since``, and holds for at least ``ttl`` ns from then."""

    process: int | str
    since: int
    ttl: float


class Contention:
    """A tracker of who may hold each lock or lease.

    A lease may outlive its TTL by the ``grace`` that the system declares, and then by the ``allowance``, both in ns.
    """

    def __init__(self, allowance: int, grace: int) -> None:
        self._allowance = allowance
        self._overrun = grace + allowance
        self._healed = 0
        self._holds: dict[Hashable, dict[int | str, _Hold]] = {}
        self._grants: dict[Hashable, _Grant] = {}
        self._has_conflict_code = False

    def healed(self, time: int) -> None:
        """Record when a fault was healed, because a new leader may then restart every lease's TTL."""
        self._healed = time

    def explain(self, invoke: Op, op: Op, pending: Iterable[tuple[Op, int]]) -> str:
        """Return ``HELD``, ``CONTENDED`` or "" for an op that was not served. ``pending``: the open invocations."""
        if op.type != "fail" or not refused(op.error):
            return ""
        if invoke.f in TAKES:
            if self._has_conflict_code:
                return ""
            holds = self._holds.get(identity(invoke.key), {}).values()
            if any(invoke.time <= max(h.since, self._healed) + h.ttl + self._overrun for h in holds):
                return HELD
            return CONTENDED if any(o.f in TAKES and o.key == invoke.key for o, _ in pending) else ""
        value = invoke.value
        is_holder = invoke.f == "release" or (
            isinstance(value, dict) and ("token" in value or "lease" in value)
        )
        return CONTENDED if is_holder and not self._is_held(invoke, op) else ""

    def _is_held(self, invoke: Op, op: Op) -> bool:
        """Return whether a request came from a holder whose grant, made after the last heal, cannot have expired."""
        grant = self._grants.get(identity(invoke.key))
        if grant is None or grant.process != op.process:
            return False
        return self._healed <= grant.since and op.time < grant.since + grant.ttl

    def _follow_grants(self, invoke: Op, op: Op) -> None:
        """Record a successful grant, renewal or return. A lock of unknown duration must outlast a failover."""
        if invoke.f in TAKES:
            ttl = _ttl(op, invoke)
            lasts = self._allowance / 2 if ttl == math.inf else ttl * SURELY_HELD
            self._grants[identity(invoke.key)] = _Grant(op.process, invoke.time, lasts)
        elif invoke.f == "claim" and isinstance(op.value, dict) and isinstance(invoke.value, dict):
            if isinstance(lease_ms := invoke.value.get("lease_ms"), int | float):
                grant = _Grant(op.process, invoke.time, lease_ms * MS * SURELY_HELD)
                self._grants[identity(op.value.get("name"))] = grant
        elif invoke.f in RETURNS:
            self._grants.pop(identity(invoke.key), None)

    def ended(self, invoke: Op, op: Op) -> None:
        """Add a completed operation."""
        if op.type == "ok":
            self._follow_grants(invoke, op)
        elif invoke.f in TAKES and answers(op):
            self._has_conflict_code = True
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
