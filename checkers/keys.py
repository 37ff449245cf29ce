"""Detects keys that appear as both number and string (1, "1"). Checking them apart could miss violations."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

import numpy as np

from checkers.columns import INT, OTHER, STR, Column, History
from checkers.history import MalformedHistoryError


def check_keys(history: History, keys: Column, op_of: Callable[[int], Any] = int) -> None:
    """Raise MalformedHistoryError if a key appears both as a number and as a string, such as 1 and "1".

    ``op_of`` returns, for an index in ``keys``, the position of the op that has this key.
    """
    texts, numbers = np.flatnonzero(keys.kind == STR), np.flatnonzero(keys.kind == INT)
    large = np.flatnonzero(keys.kind == OTHER)
    if not len(texts) or not len(numbers) + len(large):
        return
    found, first = np.unique(keys.word[numbers], return_index=True)
    places = {str(number): numbers[at] for number, at in zip(found.tolist(), first.tolist(), strict=True)}
    places |= {str(history.others[keys.word[at]]): at for at in large}
    for word, at in zip(*np.unique(keys.word[texts], return_index=True), strict=True):
        text = history.strings[word]
        if text in places:
            one, other = (int(history.index[op_of(int(m))]) for m in (texts[at], places[text]))
            raise MalformedHistoryError(
                f'op {one}: the key "{text}" is a string, but op {other} uses the number {text}; expected the '
                "same type in both"
            )
