"""Tracks when clients definitely held a lease, and whether another client requested it during that time."""

from __future__ import annotations

from collections.abc import Hashable
from typing import Any

import msgspec

from checkers.formatting import identity
from checkers.history import Op
from checkers.kernels.paired import Paired
from checkers.stepwise import MS


class Lease(msgspec.Struct, gc=False):
    """A lease that was certainly held from ``begin`` to ``end``, in ns."""

    begin: int
    end: int
    lasts: int
    asked: int = -1
    """when a client last asked for the same key, and got an answer while the lease was held"""


class Held(Paired):
    """A collector of the leases in a history, built from its ``grant``, ``renew`` and ``release`` operations."""

    def __init__(self) -> None:
        super().__init__()
        self.leases: list[Lease] = []
        self._known: dict[Hashable, Lease] = {}
        self._latest: dict[Hashable, Lease] = {}
        """the latest lease of each key"""

    def began(self, op: Op, position: int) -> None:  # noqa: ARG002
        if op.f == "release" and (lease := self._named(op)) is not None:
            lease.end = min(lease.end, op.time)

    def ended(self, invoke: Op, begin: int, op: Op, end: int) -> None:  # noqa: ARG002
        if op.type == "ok" and invoke.f == "renew" and (lease := self._named(invoke)) is not None:
            lease.end = max(lease.end, invoke.time + lease.lasts)
        if op.type == "info" or invoke.f != "grant":
            return
        key = identity(invoke.key)
        before = self._latest.get(key)
        if before is not None and op.time < before.end:
            before.asked = invoke.time
        given = {**_fields(invoke.value), **_fields(op.value)}
        ttl_ms = given.get("ttl_ms")
        if op.type == "ok" and "lease" in given and isinstance(ttl_ms, int | float):
            lasts = int(ttl_ms * MS)
            lease = self._latest[key] = Lease(op.time, invoke.time + lasts, lasts)
            self._known[identity(given["lease"])] = lease
            self.leases.append(lease)

    def over(self, start: int, stop: int) -> bool:
        """Return whether a lease granted by time ``start`` was contended, while still held, after time ``stop``."""
        return any(lease.begin <= start and lease.asked > stop for lease in self.leases)

    def _named(self, op: Op) -> Lease | None:
        return self._known.get(identity(_fields(op.value).get("lease"))) if self._known else None


def _fields(value: Any) -> dict[str, Any]:
    return value if isinstance(value, dict) else {}
