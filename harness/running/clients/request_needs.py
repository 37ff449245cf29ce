"""Records which groups each operation needed, for the liveness rule (harness/storage/README.md)."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Any


class RequestNeeds:
    """A collector of what ``needs`` says about each request. An operation needs what all its requests do."""

    def __init__(self, needs: Callable[[Mapping[str, Any]], tuple[str, ...] | None]) -> None:
        self._needs = needs
        self._by_invocation: dict[int, frozenset[str] | None] = {}
        """This maps an invocation's index to the groups or nodes that it needs, or to None if it needs all groups."""

    def add(self, invocation: int, request: Mapping[str, Any]) -> None:
        """Add what ``request`` needs to the needs of the operation whose invocation has this index."""
        known = self._by_invocation.get(invocation, frozenset())
        needed = self._needs(request)
        if known is None or needed is None:
            self._by_invocation[invocation] = None
        else:
            self._by_invocation[invocation] = known.union(needed)

    def table(self) -> dict[str, list[int]]:
        """Return the checker option ``needs``. It leaves out the operations that need all groups."""
        table: dict[str, list[int]] = {}
        for invocation, names in self._by_invocation.items():
            if names:
                key = " ".join(sorted(names))
                table.setdefault(key, []).append(invocation)
        return table
