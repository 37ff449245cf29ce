"""Put a checker's text into a report's terms: "client" for a process of the history, and "null" for no value."""

from __future__ import annotations

import re

from checkers.registry import BUILT_IN

_QUOTING = frozenset({"assertions", "health", "invariants", "startup"})
"""the checkers that pass on the words of a user or a system, in which a process may be one of the operating system"""
_ABOUT_VALUES = tuple(
    f"checkers.{name}." for name in ("collections", "consistency", "coordination", "linearizability", "txn")
)
"""the packages in which nil is an absent value. Elsewhere it is a vote for no block, or part of a node's error"""
_WORD = re.compile(
    r'"(?:\\.|[^"\\\n])*"'  # a quoted value matches as a whole, and so is kept
    r"|(?<![\w-])(?<!key )(?:[Pp]rocess(?:es)?(?= \d)|[Nn]il(?![\w-]| pointer))"
)
_CLIENTS = {"process": "client", "Process": "Client", "processes": "clients", "Processes": "Clients"}
_NULLS = {"nil": "null", "Nil": "Null"}


def reworded(checker: str, text: str) -> str:
    """Return a text of ``checker`` in the report's terms. That of a third-party checker stays as it is."""
    if checker not in BUILT_IN or checker in _QUOTING:
        return text
    terms = _CLIENTS | _NULLS if BUILT_IN[checker].startswith(_ABOUT_VALUES) else _CLIENTS
    return _WORD.sub(lambda found: terms.get(found[0], found[0]), text)
