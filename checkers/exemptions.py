"""Records what a checker excused, so that the result shows it.

An exemption covers particular nodes, keys, operations or seconds, never a whole check:

    return with_exemptions(result, Exemption(2, 5, "node", "cut off by a permanent fault"))
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable

import msgspec

from checkers.labels import label
from checkers.result import MOSTLY_EXCUSED, Result

EXCUSED = "excused"
"""the key of ``Result.coverage`` that lists the exemptions"""


class Exemption(msgspec.Struct, frozen=True):
    """Of the ``total`` things that a checker had to check, it excused ``count``.

    ``unit`` is a singular noun, such as "node" or "second". ``why`` is a phrase about the excused things. Exemptions
    with the same unit and total are added up, so they must not overlap.
    """

    count: int | float
    total: int | float
    unit: str
    why: str

    def __str__(self) -> str:
        unit = self.unit if self.total == 1 else f"{self.unit}s"
        return f"{round(self.count, 2):,} of {round(self.total, 2):,} {unit} ({self.why})"


def exemptions(result: Result) -> list[Exemption]:
    """Return the exemptions of a result. A user's checker may keep something else under the same key."""
    try:
        return msgspec.convert(result.coverage.get(EXCUSED, []), list[Exemption])
    except msgspec.ValidationError:
        return []


def summary(results: Iterable[Result]) -> list[str]:
    """Return a line for each exemption in the results of a run, with the checkers that made it."""
    checkers: defaultdict[Exemption, list[str]] = defaultdict(list)
    for result in results:
        for one in exemptions(result):
            checkers[one].append(label(result.checker))
    return [f"excused by {', '.join(names)}: {one}" for one, names in checkers.items()]


def with_exemptions(result: Result, *added: Exemption) -> Result:
    """Return ``result`` with those exemptions in its coverage that excused anything.

    A valid verdict becomes unknown if more than half of what had to be checked was excused.
    """
    used = [*exemptions(result), *(one for one in added if one.count > 0)]
    if not used:
        return result
    result = msgspec.structs.replace(result, coverage={**result.coverage, EXCUSED: msgspec.to_builtins(used)})
    by_whole: defaultdict[tuple[str, float], list[Exemption]] = defaultdict(list)
    for one in used:
        by_whole[one.unit, one.total].append(one)
    for (_, total), parts in by_whole.items():
        if result.verdict == "valid" and 2 * sum(one.count for one in parts) > total:
            why = f"too little was checked; excused: {'; '.join(map(str, parts))}"
            return msgspec.structs.replace(result, verdict="unknown", why=why, reason=MOSTLY_EXCUSED)
    return result
