"""Bounds the tables of a built-in core. A leak shows in no effect, and a slow one not even in a node's total size.

A class's ``TABLE_LIMITS`` stand above it, and give each table the most entries that it has a reason to keep, as a
function of the instance. None stands for a table that grows with the data, or that another rule bounds.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Iterator, Mapping
from functools import partial
from operator import attrgetter
from typing import Any

from nodes.declarations import bounded
from nodes.design_choices import departs, unchecked
from nodes.invariants.declared import Bounded, Step

CHECK_EVERY, SEARCH_EVERY = 7, 101
"""A leak lasts, so only some ticks are checked. These are primes, so that every node gets its turn."""
UNDECLARED_MAX, PER_NODE = 32, 4
"""A table without a limit gets a warning if it has more entries than this, and this many for each node."""


class Tables:
    """The bounds of one run. ``limits`` has those of each part of a core by its path, which is "" for the core."""

    def __init__(self, limits: Mapping[str, Mapping[str, Any]]) -> None:
        self._declared: set[str] = set()
        self._watches: list[Bounded] = []
        self._ticks = 0
        for part, tables in limits.items():
            for field, limit in tables.items():
                path = f"{part}.{field}" if part else field
                self._declared.add(path)
                if limit is not None:
                    of_core = partial(_limit_of, attrgetter(part), limit) if part else limit
                    self._watches.append(Bounded(bounded(f"`{path}`", attrgetter(path), of_core)))

    def tick(self, core: Any, step: Step, nodes: int) -> None:
        """Check a node after a periodic timer."""
        self._ticks += 1
        for watch in () if self._ticks % CHECK_EVERY else self._watches:
            try:
                watch(core, step)
            except AssertionError as e:
                departs(str(e))
            except (AttributeError, TypeError) as e:
                unchecked(f"the limit of {watch.name} does not fit the code: {e}")
        for path, size in () if self._ticks % SEARCH_EVERY else _sizes(core):
            if path not in self._declared and size > UNDECLARED_MAX + PER_NODE * nodes:
                unchecked(f"the table `{path}` had {size} entries, and has no declared limit")


def _limit_of(part: Any, limit: Any, core: Any) -> Any:
    return limit(part(core))


def _sizes(core: Any) -> Iterator[tuple[str, int]]:
    """Yield the shortest path and the size of each table in the objects of the core's own package."""
    package = type(core).__module__.rpartition(".")[0]
    parts = [("", core)] if package.endswith(("nodes.raft", "nodes.gossip", "nodes.bft")) else []
    seen = [core]
    for prefix, part in parts:  # grows while it is read
        slots = [name for kind in type(part).__mro__ for name in getattr(kind, "__slots__", ())]
        for name in (*slots, *getattr(part, "__dict__", ())):
            value: Any = getattr(part, name, None)
            is_table = isinstance(value, (dict, list, set, deque))
            is_part = type(value).__module__.startswith(package) and not hasattr(value, "__struct_fields__")
            if (is_table or is_part) and not any(value is other for other in seen):
                seen.append(value)
                if is_part:
                    parts.append((f"{prefix}{name}.", value))
                if is_table:
                    yield prefix + name, len(value)
