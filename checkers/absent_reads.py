"""Counts a read that failed with "key does not exist" as a read of an absent key.

Maelstrom and many clients record a missing key as an error. Other failed reads assert nothing, but this one reports
the state of the key.
"""

from __future__ import annotations

import re
from copy import copy
from typing import Any

import numpy as np

from checkers.columns import FAIL, NIL, OK, STR, Column, History
from checkers.synonyms import spelled, usual
from checkers.unused import flags
from splitbrain_io.english import count

CODES = frozenset({"20", "404"})
"""Maelstrom's and HTTP's"""
_MISSING = "(?:notfound|doesno?texist|notexists?|missing|absent)"
_ABSENT = re.compile(
    rf"(?:http)?(?:404)?(?:err(?:or)?)?(?:(?:key)?{_MISSING}|(?:no|nosuch|missing)key)(?:error|exception)?"
)
"""a whole error, without case and punctuation. "leader not found" says nothing about the key."""
_KEY_ABSENT = re.compile(
    r"(?i)(?:^|: )(?:the )?(?:key (?:\S+ )?(?:not found|does(?: not|n't) exist)|no such key)"
)
"""a clause of a message, which may quote the key"""


def means_absent(error: Any) -> bool:
    """Return whether an op's error says that its key does not exist. A bare "not found" must come first."""
    if isinstance(error, dict):
        error = [
            error[name]
            for name in ("code", "status", "name", "type", "error", "message", "text")
            if name in error
        ]
    if isinstance(error, list):
        return any(map(means_absent, error[:1])) or any(_KEY_ABSENT.search(str(part)) for part in error)
    return str(error) in CODES or bool(_ABSENT.fullmatch(spelled(error)) or _KEY_ABSENT.search(str(error)))


def with_absent_reads(history: History, *, as_text: bool = False) -> History:
    """Return a history of registers in which those reads succeed, and return nil, or "" if ``as_text``."""
    reads = [code for code, f in enumerate(history.fs) if usual(f) == "read"]
    failed = np.flatnonzero(history.type == FAIL)
    failed = failed[np.isin(history.f[failed], reads)]
    if not len(failed):
        return history
    errors, firsts = history.codes(history.error, failed)
    is_absent = np.array([means_absent(op.error) for op in history.picked(firsts)])
    absent = failed[is_absent[errors]]
    if not len(absent):
        return history
    result = copy(history)
    result.type = history.type.copy()
    result.type[absent] = OK
    if as_text and "" not in history.strings:
        result.strings = [*history.strings, ""]
    result.value = kind, word = Column(history.value.kind.copy(), history.value.word.copy())
    kind[absent], word[absent] = (STR, result.strings.index("")) if as_text else (NIL, 0)
    note = (
        f"counted as finding the key absent: {count(len(absent), 'failed read')} (first at op "
        f"{history.index[absent[0]]}); to ignore errors, pass {flags({}, {'fields': {'error': None}})}"
    )
    result.notes += (note,)
    return result
