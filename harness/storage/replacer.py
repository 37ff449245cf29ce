"""Replaces many strings in one pass, so that the time does not grow with their number."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Mapping
from itertools import groupby

PREFIX = 4
"""the length of the beginnings by which strings are looked up; shorter strings are ignored"""


class Replacer:
    """Replaces the keys of ``replacements`` by their values. Of those that begin at one place, the longest wins."""

    def __init__(self, replacements: Mapping[str, str]) -> None:
        self._replacements = replacements
        lengths: dict[str, set[int]] = {}
        for old in replacements:
            if len(old) >= PREFIX:
                lengths.setdefault(old[:PREFIX], set()).add(len(old))
        self._lengths = {prefix: sorted(found, reverse=True) for prefix, found in lengths.items()}
        self._prefix = re.compile(_tree(sorted(lengths))) if lengths else None

    def find(self, text: str) -> Iterator[tuple[int, str]]:
        """Yield each occurrence with its position."""
        position = 0
        while self._prefix and (found := self._prefix.search(text, position)):
            start = found.start()
            position = start + 1
            for length in self._lengths[found[0]]:
                if (old := text[start : start + length]) in self._replacements and not _is_within_number(
                    text, start, old
                ):
                    yield start, old
                    position = start + len(old)
                    break

    def __call__(self, text: str) -> str:
        return spliced(text, ((start, old, self._replacements[old]) for start, old in self.find(text)))


def spliced(text: str, edits: Iterable[tuple[int, str, str]]) -> str:
    """Apply edits, which are ordered triples of a position, the text there and its replacement."""
    parts: list[str] = []
    position = 0
    for start, old, new in edits:
        parts += [text[position:start], new]
        position = start + len(old)
    return "".join([*parts, text[position:]])


def _is_within_number(text: str, start: int, old: str) -> bool:
    """Return whether digits are only a part of a number, such as a time."""
    end = start + len(old)
    return old.isdigit() and (
        text[max(0, start - 2) : start].removesuffix(".")[-1:].isdigit() or text[end : end + 1].isdigit()
    )


def _tree(words: list[str]) -> str:
    """Return a pattern for sorted words of one length that never compares a character twice."""
    if not words[0]:
        return ""
    branches = (
        re.escape(first) + _tree([word[1:] for word in group])
        for first, group in groupby(words, lambda w: w[0])
    )
    return f"(?:{'|'.join(branches)})"
