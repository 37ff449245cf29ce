"""The everyday names of operations: ``get`` is ``read``, ``Put`` is ``write``."""

from __future__ import annotations

import re
from collections.abc import Collection
from functools import lru_cache

SYNONYMS = (
    ("read", "get", "r", "load"),
    ("write", "put", "set", "w", "store"),
    ("delete", "remove", "del", "erase"),
    ("cas", "compareandset", "compareandswap"),
    ("contains", "has", "exists", "member"),
    ("append",),
    ("add", "insert"),
    ("inc", "increment", "incr"),
    ("dec", "decrement", "decr"),
    ("enqueue", "enq", "offer"),
    ("dequeue", "deq"),
    ("acquire", "lock"),
    ("release", "unlock"),
    ("txn", "transaction"),
)
"""Names that mean the same on any object that has one of them. The first of each is its usual name."""

SIGNS = {"add": 1, "increment": 1, "inc": 1, "decrement": -1, "dec": -1}
"""the direction in which each update changes a counter"""

LIKELY = {
    **dict.fromkeys(("trylock", "tryacquire"), "acquire"),
    "tryrelease": "release",
    **dict.fromkeys(("produce", "publish", "push"), "enqueue"),
    **dict.fromkeys(("consume", "poll", "pop", "take"), "dequeue"),
    **dict.fromkeys(("getandset", "swap", "update"), "write"),
    **dict.fromkeys(("fetch", "find", "lookup", "query", "select"), "read"),
    **dict.fromkeys(("fetchadd", "fetchandadd", "incrby"), "add"),
}
"""names that may mean something else, so that they are only proposed to the user"""
OF_STACKS = ("push", "pop")
"""names that only the user can declare to be a queue's: checked as a queue, a correct stack is invalid"""

_GROUPS = {name: group for group in SYNONYMS for name in group}


def spelled(name: object) -> str:
    """Return a name in lower case, without dashes, underscores or spaces."""
    return _spelled(str(name))


@lru_cache(maxsize=1 << 14)
def _spelled(name: str) -> str:
    return re.sub(r"[\W_]", "", name).lower()


def usual(name: str) -> str:
    """Return the usual name of an operation, such as ``write`` for ``PUT``."""
    return _GROUPS.get(spelled(name), (name,))[0]


def is_function(name: object) -> bool:
    """Return whether ``name`` is known as the name of an operation."""
    return isinstance(name, str) and (spelled(name) in _GROUPS or spelled(name) in LIKELY)


def synonym(name: str, known: Collection[str]) -> str | None:
    """Return the operation in ``known`` that ``name`` certainly means, or None."""
    by_spelling = {spelled(other): other for other in sorted(known)}
    names = (spelled(name), *_GROUPS.get(spelled(name), ()))
    return next((by_spelling[one] for one in names if one in by_spelling), None)


def meant(name: str, known: Collection[str]) -> str | None:
    """Return the operation in ``known`` that ``name`` probably means (``acquire`` for ``tryLock``), or None."""
    if (same := synonym(name, known)) is not None or spelled(name) in OF_STACKS:
        return same
    if spelled(name) in LIKELY:
        return synonym(LIKELY[spelled(name)], known)
    found = {synonym(word, known) for word in re.findall(r"[A-Z]?[a-z]{2,}|[A-Z]{2,}", name)} - {None}
    return found.pop() if len(found) == 1 else None
