"""Recognizes request types that a client acknowledges without executing them.

An ``invoke`` that has no case for a request returns None, and so may one that has executed a write. The results
therefore cannot tell the two apart, but the history can: it becomes valid if the ignored requests are left out,
whereas leaving out executed ones makes the reads of their effects wrong.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Sequence
from itertools import combinations

from msgspec.structs import replace

from checkers.history import NEMESIS, Op
from harness.running.verdict.client_mistakes import ATTEMPTS_MIN

UPDATES = {
    name: name for name in ("write", "cas", "delete", "add", "remove", "enqueue", "broadcast", "release")
}
UPDATES["put"] = "write"
"""Maps an operation to its request type, if it has no result and other operations show its effect."""


def hint(history: Sequence[Op], is_valid: Callable[[list[Op]], bool]) -> str:
    """Name the fewest request types whose lack of any effect explains an invalid history; "" if there are none."""
    suspects = [name for name in UPDATES if _always_succeeds(history, name)]
    for size in range(1, len(suspects) + 1):
        for names in combinations(suspects, size):
            if is_valid(_without(history, names)):
                types = " and ".join(f"`{UPDATES[name]}`" for name in names)
                return (
                    f"every {types} was acknowledged, but none had a visible effect; an `invoke` that does not "
                    f"handle a request returns None, which means success, so handle {types}, or declare only "
                    "the `workloads` and `requests` that the client supports"
                )
    return ""


def _always_succeeds(history: Sequence[Op], name: str) -> bool:
    outcomes = [op.type for op in history if op.f == name and op.type != "invoke" and op.process != NEMESIS]
    return len(outcomes) >= ATTEMPTS_MIN and set(outcomes) == {"ok"}


def _without(history: Sequence[Op], names: Collection[str]) -> list[Op]:
    kept = (op for op in history if op.f not in names)
    return [replace(op, index=index) for index, op in enumerate(kept)]
