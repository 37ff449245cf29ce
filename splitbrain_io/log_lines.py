"""Reduces a log line to its *template*, which is the same on every node and in every run.

A standalone script imports this module, so it may use only the standard library.
"""

from __future__ import annotations

import re
from functools import lru_cache

TEMPLATE_WORDS = 10
MESSAGE = re.compile(rb'\b(?:msg|message)"?[:=] ?"([^"]+)')
COLOUR = re.compile(rb"\x1b\[[0-9;]*m")
DATE = rb"\b(?:Mon|Tue|Wed|Thu|Fri|Sat|Sun|Jan|Feb|Mar|Apr|May|Jun|Jul|Aug|Sep|Oct|Nov|Dec|AM|PM)\b"
PATH, CLASS, BRACKETS = rb"(?:/[\w.-]+){2,}", rb"\b\w+(?:\.\w+){2,}", rb"\[(?:[^][]|\[[^][]*\])*\]"
CONTEXT = re.compile(b"|".join((DATE, PATH, CLASS, BRACKETS)))
WORD = re.compile(rb"(?<![A-Za-z0-9])[A-Za-z]{2,}(?![A-Za-z0-9])")
ZEROS = bytes.maketrans(b"123456789", b"0" * 9)
"""Most lines of a long log differ only in their digits. With this translation, a cache recognizes them."""


def template(line: bytes) -> str:
    """Return the first words of a log line, or of its field ``msg``, without numbers and ``CONTEXT``."""
    return _template(line.translate(ZEROS))


@lru_cache(maxsize=1024)
def _template(line: bytes) -> str:
    line = COLOUR.sub(b"", line).lstrip().partition(b"\n")[0]
    message = MESSAGE.search(line)
    words = WORD.findall(CONTEXT.sub(b" ", message[1] if message else line))
    return b" ".join(words[:TEMPLATE_WORDS]).decode()
