"""Varies the settings that most clusters leave at their defaults, for a protocol's ``small``."""

from __future__ import annotations

from collections.abc import Sequence
from copy import copy
from hashlib import sha256
from typing import Any

from nodes.description import Draws

ONE_IN = 4
"""one of this many runs has unusual settings"""


def unusual(draws: Draws, **values: Sequence[Any]) -> dict[str, Any]:
    """In some runs, choose one of its ``values`` for about half of the settings. Leave out all others.

    It does not advance ``draws``, so a setting can be added here without changing a seed's other choices.
    """
    seed = copy(draws).between(0, 1 << 62)

    def below(n: int, purpose: str) -> int:
        return int.from_bytes(sha256(f"{seed} {purpose}".encode()).digest()) % n

    if below(ONE_IN, "run"):
        return {}
    chosen = [name for name in values if below(2, f"setting {name}")]
    return {name: values[name][below(len(values[name]), f"value {name}")] for name in chosen}
