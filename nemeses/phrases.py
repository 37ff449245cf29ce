"""Helpers that phrase faults for a report."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

import msgspec

from splitbrain_io.english import listing


class Phrase(msgspec.Struct, frozen=True):
    """A fault in words: "n0", "was", "cut off". Labels omit "was" and "were", so "was sent" goes in ``rest``."""

    subject: str
    verb: str
    rest: str
    brief: str = ""
    """replaces ``rest`` where a sentence would get too long"""

    @property
    def short(self) -> str:
        parts = self.subject, self.verb, self.rest
        return " ".join(part for part in parts if part not in ("", "was", "were"))

    @property
    def clause(self) -> str:
        return " ".join(part for part in (self.subject, self.verb, self.brief or self.rest) if part)


def mapping(v: Any) -> dict[str, Any]:
    return v if isinstance(v, dict) else {}


def number(detail: Mapping[str, Any], field: str) -> int:
    """Return the number in a field of a fault's detail, or 0 if it is missing."""
    asked = detail.get(field, 0)
    return asked if isinstance(asked, int) else 0


def unasked(nodes: Sequence[str], how: str) -> str:
    """Explain that pausing or throttling these nodes had no visible effect because no message reached them."""
    it = "it was" if len(nodes) == 1 else "they were"
    return (
        f"no message reached {listing(nodes)} while {it} {how}; more clients or a higher rate would produce more "
        "messages"
    )


def of_nodes(evidence: Mapping[str, Any]) -> list[tuple[str, dict[str, Any]]]:
    """Return (node name, observations) pairs from a fault's evidence, sorted by name."""
    nodes = mapping(evidence.get("nodes"))
    return [(name, mapping(nodes[name])) for name in sorted(nodes)]
