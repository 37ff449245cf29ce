"""Checks a message for the words and values that matter, so that a test survives a rewording."""

from __future__ import annotations

import re


def mentions(text: str, *parts: str) -> bool:
    """Return whether the text has every part, in any order. ``"n1"`` does not match ``n12``, nor ``"2"`` ``0.2``."""
    return all(re.search(_whole(part), text) for part in parts)


def _whole(part: str) -> str:
    before = r"(?<!\w)(?<!\d\.)" if part[0].isalnum() else ""
    after = r"(?!\w|\.\d)" if part[-1].isalnum() else ""
    return before + re.escape(part) + after
