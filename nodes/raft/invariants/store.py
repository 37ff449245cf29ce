"""Applies the rules of the key-value store to Raft. refusals.py compares errors with a node's own data."""

from __future__ import annotations

from typing import Any

from nodes.invariants.store import StoreRules
from nodes.raft.core import Raft


class Store(StoreRules):
    """The store follows its specification, and no valid request is rejected as invalid."""

    def applies_to(self, core: Any) -> bool:
        return type(core) is Raft
