"""Helpers shared by checkers: message formatting, canonical JSON encoding and quantiles."""

from __future__ import annotations

from collections.abc import Collection, Hashable, Sequence
from typing import Any

import msgspec

from checkers.history import Op

_canonical = msgspec.json.Encoder(order="deterministic")

PLAIN = frozenset({int, str})
"""types whose values ``identity`` returns unchanged"""

QUANTILES = (("p50", 500), ("p95", 950), ("p99", 990), ("max", 1000))
"""name -> share in thousandths, by nearest rank"""


def seconds(time_ns: int) -> str:
    """Format nanoseconds as seconds, truncated to microseconds: ``1234567890`` -> ``1.234567 s``."""
    sign = "-" if time_ns < 0 else ""
    micros = abs(time_ns) // 1000
    return f"{sign}{micros // 1_000_000}.{micros % 1_000_000:06d} s"


def moment(op: Op) -> str:
    """Format an op's time, such as ``1.234567 s``, or its index, such as ``op 7``, in a history without times."""
    return seconds(op.time) if op.time else f"op {op.index}"


def who(op: Op) -> str:
    """Format an op's process and node, such as ``client 3 at n1``."""
    process = f"client {op.process}"
    return f"{process} at {op.node}" if op.node is not None else process


def canonical(value: Any) -> bytes:
    """Encode a JSON value as bytes, equal only for equal values; ``1``, ``1.0``, ``true`` and ``"1"`` differ."""
    return _canonical.encode(value)


def identity(value: Any) -> Hashable:
    """Return a dictionary key for a JSON value: ints and strings themselves, anything else as canonical bytes."""
    return value if type(value) is int or type(value) is str else canonical(value)


def identities(values: Collection[Any]) -> frozenset[Hashable]:
    """Convert JSON values to a set of hashable keys (see ``identity``)."""
    return frozenset(values if PLAIN.issuperset(map(type, values)) else map(identity, values))


def quantiles_ms(durations_ns: Sequence[int]) -> dict[str, float]:
    """Return the nearest-rank quantiles of the durations in milliseconds, or {} if there are no durations."""
    if not durations_ns:
        return {}
    ordered = sorted(durations_ns)
    last = len(ordered)
    return {name: ordered[-(-last * share // 1000) - 1] / 1_000_000 for name, share in QUANTILES}


def perhaps_initial(value: Any) -> str:
    """Return a hint at the option ``initial`` if an unwritten value looks like a default (0 or ""); else ""."""
    if type(value) not in (int, str) or value not in (0, ""):
        return ""
    return f" If that is the initial value, set the option initial={canonical(value).decode()}."


def how_often(count: int) -> str:
    """Format a number of occurrences: ``once``, ``twice``, ``3 times``."""
    return {1: "once", 2: "twice"}.get(count, f"{count} times")
