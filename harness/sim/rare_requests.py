"""Generates requests that no workload sends: several data types under one key, sums that overflow, rare fields.

They follow a run's final reads (malformed.py), so only the protocol's invariants check their responses.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from typing import Any

from harness.planning.random_streams import Stream
from harness.planning.unusual_data import KEYS, VALUES
from nodes.description import System
from nodes.request_limits import NESTED_MAX

NUMBERS = ((0, 1, -1), (0, 1, 2), (1, (1 << 63) - 1, (1 << 64) - 1), (-1, 1 - (1 << 63)))
PERMUTED = ({"a": 1, "b": 2}, {"b": 2, "a": 1})
THEMES = (
    ("write", "cas", "cas", "delete", "txn", "read"),
    ("write", "txn", "txn"),
    ("deposit", "transfer"),
    ("add", "count", "remove", "broadcast", "read-all", "echo", "write", "read"),
    ("add", "count", "remove", "read-all"),
    ("send", "send", "poll", "commit_offsets", "list_committed_offsets"),
)
"""requests that act on one another"""


def rare_requests(draws: Stream, system: System, members: Sequence[str]) -> Iterator[dict[str, Any]]:
    """Yield requests of one theme without end, on two keys and a few values."""
    makers = _makers(draws)
    themes = [[name for name in theme if makers[name]()["type"] in system.requests] for theme in THEMES]
    theme = draws.choice([theme for theme in themes if len(theme) > 1] or THEMES)
    changes = system.membership
    while True:
        if changes is not None and not draws.below(12):  # neither change is possible
            kind, member = draws.choice(((changes.add, draws.choice(members)), (changes.remove, "stranger")))
            yield {"type": kind, "member": member}
        yield makers[draws.choice(theme)]()


def _deepest() -> Any:
    value: Any = 0
    for _ in range(NESTED_MAX - 2):
        value = [value]
    return value


def _makers(draws: Stream) -> dict[str, Callable[[], dict[str, Any]]]:
    def among(items: Sequence[Any]) -> Callable[[], Any]:
        return lambda: draws.choice(items)

    key, number = among(draws.shuffle(draws.choice(KEYS))[:2]), among(draws.choice(NUMBERS))
    value = among(draws.choice((*VALUES[:5], PERMUTED, (_deepest(), 0))))
    place = among(draws.choice((({},), ({}, {"key": key()}))))
    flag = among(({}, {"create_if_not_exists": True}, {"create_if_not_exists": False}))
    f = among(("r", "r", "w", "append", "append"))
    return {
        "read": lambda: {"type": "read", "key": key()},
        "read-all": lambda: {"type": "read", **place()},
        "write": lambda: {"type": "write", "key": key(), "value": value()},
        "cas": lambda: {"type": "cas", "key": key(), "from": value(), "to": value(), **flag()},
        "delete": lambda: {"type": "delete", "key": key()},
        "txn": lambda: {"type": "txn", "txn": [[f(), key(), value()] for _ in range(draws.below(7))]},
        "deposit": lambda: {"type": "write", "key": key(), "value": number() if draws.below(6) else value()},
        "transfer": lambda: {"type": "transfer", "from": key(), "to": key(), "amount": number()},
        "add": lambda: {"type": "add", "element": value(), **place()},
        "count": lambda: {"type": "add", "delta": number(), **place()},
        "remove": lambda: {"type": "remove", "element": value(), **place()},
        "broadcast": lambda: {"type": "broadcast", "message": value()},
        "echo": lambda: {"type": "echo", "echo": value()},
        "send": lambda: {"type": "send", "key": key(), "msg": value()},
        "poll": lambda: {"type": "poll", "offsets": {str(key()): number()}},
        "commit_offsets": lambda: {"type": "commit_offsets", "offsets": {str(key()): number()}},
        "list_committed_offsets": lambda: {"type": "list_committed_offsets", "keys": [key(), key()]},
    }
