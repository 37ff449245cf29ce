"""Reads strings as numbers, for stores that return "7" where 7 was written."""

from __future__ import annotations

import re
from copy import copy

import numpy as np

from checkers.columns import INT, STR, Column, History

INTEGER = re.compile(r"0|-?[1-9][0-9]{0,17}")
"""an integer in its one usual spelling, which fits 64 bits"""


def with_numbers(history: History) -> History:
    """Return the history with each value that is the text of an integer replaced by that integer."""
    fits = np.array([INTEGER.fullmatch(text) is not None for text in history.strings], bool)
    numbers = np.array(
        [int(text) if fit else 0 for text, fit in zip(history.strings, fits, strict=True)], np.int64
    )
    kind, word = history.value.kind.copy(), history.value.word.copy()
    texts = np.flatnonzero(kind == STR)
    texts = texts[fits[word[texts]]]
    kind[texts], word[texts] = INT, numbers[word[texts]]
    result = copy(history)
    result.value = Column(kind, word)
    return result
