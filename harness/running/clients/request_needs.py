"""Records which groups each operation needed, for the liveness rule (harness/storage/README.md)."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Any


class RequestNeeds:
    """A collector of what ``needs`` says about each request. An operation needs what all its requests do."""

    def __init__(self, needs: Callable[[Mapping[str, Any]], tuple[str, ...] | None]) -> None:
        self._needs = needs
        self._of: dict[int, frozenset[str] | None] = {}
        """index of an invocation -> names of groups or nodes; None: all groups"""

    def add(self, invocation: int, request: Mapping[str, Any]) -> None:
        known, needed = self._of.get(invocation, frozenset()), self._needs(request)
        self._of[invocation] = None if known is None or needed is None else known.union(needed)

    def table(self) -> dict[str, list[int]]:
        """Return the checker option ``needs``. It leaves out the operations that need all groups."""
        table: dict[str, list[int]] = {}
        for invocation, names in self._of.items():
            if names:
                table.setdefault(" ".join(sorted(names)), []).append(invocation)
        return table
