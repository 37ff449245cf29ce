"""Tells whether the release of a former holder frees its successor's lock, if locks may also expire.

A service may acknowledge such a release and ignore it. And one lock that changes hands afterwards proves nothing,
because it may have expired just then. The evidence is that a held lock changes hands after nearly every such
release, and hardly ever otherwise.
"""

from __future__ import annotations

from collections.abc import Hashable

import msgspec

from checkers.formatting import identity
from checkers.history import Op

FREED_MIN = 5
CHANCE_MAX = 1e-9
"""how likely it may be that all these locks expired, given how often the others did"""


def is_stale(invoke: Op) -> bool:
    """Return whether a client has marked its request as one that carries an old token on purpose."""
    return isinstance(invoke.value, dict) and invoke.value.get("stale") is True


class _Tenure(msgspec.Struct):
    """The time from the completion of ``acquired`` until its client begins a release."""

    acquired: Op
    stale_release: tuple[Op, ...] = ()
    """the invocation and completion of an acknowledged stale release, until an acquire shows its effect"""


class StaleReleases:
    """Counts how the acquires of held locks end, after a stale release and otherwise."""

    def __init__(self) -> None:
        self._tenures: dict[Hashable, _Tenure] = {}
        self._first: tuple[Op, ...] = ()
        self.freed = 0
        self._kept = 0
        self._expired = 0
        self._rejected = 0

    def began(self, op: Op) -> None:
        tenure = self._tenures.get(identity(op.key)) if op.f == "release" else None
        if tenure is not None and tenure.acquired.process == op.process:
            del self._tenures[identity(op.key)]

    def ended(self, invoke: Op, op: Op) -> None:
        key = identity(invoke.key)
        tenure = self._tenures.get(key)
        if (
            tenure is not None
            and tenure.acquired.index < invoke.index
            and tenure.acquired.process != op.process
        ):
            if invoke.f == "acquire" and op.type != "info":
                self._count(tenure, invoke, op)
            elif invoke.f == "release" and op.type == "ok":
                tenure.stale_release = (invoke, op)
        if invoke.f == "acquire" and op.type == "ok":
            self._tenures[key] = _Tenure(op)

    def _count(self, tenure: _Tenure, invoke: Op, op: Op) -> None:
        if not tenure.stale_release:
            self._expired += op.type == "ok"
            self._rejected += op.type == "fail"
        elif op.type == "ok":
            self.freed += 1
            self._first = self._first or (tenure.acquired, *tenure.stale_release, op)
        elif tenure.stale_release[1].index < invoke.index:
            self._kept += 1
            tenure.stale_release = ()

    def evidence(self) -> tuple[Op, ...]:
        """Return the first case if stale releases free locks: an acquire, the two ops of a release, an acquire."""
        expiry_rate = (self._expired + 1) / (self._expired + self._rejected + 1)
        is_proved = self.freed >= FREED_MIN * (1 + self._kept) and expiry_rate**self.freed < CHANCE_MAX
        return self._first if is_proved else ()
