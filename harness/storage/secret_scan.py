"""Finds secrets by their form: random strings, and the formats of tokens that detect-secrets knows.

Only the library's patterns are used. Its verification, which would send a suspect to its provider, is never reached.
Nor are its comments that exempt a line.
"""

from __future__ import annotations

import math
import re
from collections import Counter
from collections.abc import Iterator
from functools import cache

lazy from detect_secrets import plugins
lazy from detect_secrets.plugins.base import RegexBasedDetector
lazy from detect_secrets.util.importlib import import_types_from_package

WORD = re.compile(r"(?<![\w+/=.:-])[\w+/=.:-]{20,}", re.ASCII)
WORD_MAX = 4096
"""Longer words are data, and some patterns would take quadratic time in them."""
UNBROKEN = re.compile(r"[A-Za-z0-9]{17,}")
"""Paths and the names of runs have only shorter parts."""
BASE64 = re.compile(r"[\w+/-]{23,200}={0,2}", re.ASCII)
"""no shorter string reaches ``RANDOM_BITS``"""
RANDOM_BITS = 4.5
"""the entropy for each character above which a string counts as random"""
DIGEST = re.compile(r"(?:\bsha\d+|\bh1|\bchecksum|\bintegrity)\W{1,5}[\w+/=-]+", re.IGNORECASE)
REST_OF_TOKEN = re.compile(r"[\w+/=-]*", re.ASCII)


def secrets_by_form(text: str, *, with_random: bool) -> Iterator[str]:
    """Yield the tokens of known formats and, if asked, the random strings that are not labelled as digests."""
    for word in dict.fromkeys(WORD.findall(DIGEST.sub("$", text) if with_random else text)):
        if len(word) > WORD_MAX or not _may_be_secret(word):
            continue
        tokens = [*_tokens(word)]
        yield from tokens
        if with_random and not tokens:
            yield from filter(_is_random, BASE64.findall(word))


def _may_be_secret(word: str) -> bool:
    """Return whether a word has a long part with capitals, unlike paths and most ids and digests."""
    return any(part != part.lower() for part in UNBROKEN.findall(word))


def _tokens(word: str) -> Iterator[str]:
    for pattern in _formats():
        for found in pattern.finditer(word):
            rest = REST_OF_TOKEN.match(word, found.end())
            yield (found[0] + (rest[0] if rest else "")).lstrip("=:")


def _is_random(word: str) -> bool:
    shares = (count / len(word) for count in Counter(word).values())
    return _may_be_secret(word) and -sum(share * math.log2(share) for share in shares) > RANDOM_BITS


@cache
def _formats() -> list[re.Pattern[str]]:
    classes = import_types_from_package(
        plugins, filter=lambda kind: not (isinstance(kind, type) and issubclass(kind, RegexBasedDetector))
    )
    others = ("RegexBasedDetector", "IPPublicDetector")
    return [pattern for kind in classes if kind.__name__ not in others for pattern in kind().denylist]
