"""Writes counts, lists and durations in English."""

from __future__ import annotations

from collections.abc import Sequence

SECOND = 1_000_000_000


def were(names: Sequence[str]) -> str:
    """Return ``was`` for one node, ``were`` for several or for "all nodes"."""
    return "was" if len(names) == 1 and names[0] != "all nodes" else "were"


def count(n: int, noun: str, plural: str | None = None) -> str:
    """Return a number with its noun: ``1 kill``, ``1,200 kills``."""
    return f"{n:,} {noun if n == 1 else plural or noun + 's'}"


def listing(items: Sequence[object], limit: int = 6, *, last: str = " and ") -> str:
    """Join items: ``a``, ``a and b``, ``a, b and c``, and ``a, b, c and 9 more`` beyond ``limit``."""
    shown = [str(item) for item in items[:limit]]
    if len(items) > limit:
        shown[-1] = f"{len(items) - limit + 1} more"
    if len(shown) < 2:
        return "".join(shown)
    return f"{', '.join(shown[:-1])}{last}{shown[-1]}"


def duration(ns: int) -> str:
    """Format a duration with at most three significant digits, such as ``5 ms``, ``1.2 s`` or ``365 d``."""
    size = abs(ns)
    sign = "\u2212" if ns < 0 else ""
    for unit, name in ((86_400 * SECOND, "d"), (SECOND, "s"), (1_000_000, "ms"), (1_000, "\u00b5s")):
        if size >= unit:
            whole = size // unit
            digits = 0 if whole >= 100 else 1
            text = f"{size / unit:.{digits}f}"
            return f"{sign}{text.removesuffix('.0')} {name}"
    return f"{sign}{size} ns"
