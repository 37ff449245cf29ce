"""Encoding detection for text files: UTF-8, UTF-16 and UTF-32."""

from __future__ import annotations

import codecs

MARKS = {
    codecs.BOM_UTF8: "utf-8",
    codecs.BOM_UTF32_LE: "utf-32-le",
    codecs.BOM_UTF32_BE: "utf-32-be",
    codecs.BOM_UTF16_LE: "utf-16-le",
    codecs.BOM_UTF16_BE: "utf-16-be",
}
"""byte order mark -> encoding. The first fit decides, so UTF-32 comes first: its LE mark begins with UTF-16's."""


def encoding_of(head: bytes) -> tuple[str, int]:
    """Detect the encoding from a file's first bytes. Return it with the length of the byte order mark.

    Without a mark, UTF-16 is recognized by the zero bytes in the first two characters, which are assumed to be ASCII.
    """
    for mark, encoding in MARKS.items():
        if head.startswith(mark):
            return encoding, len(mark)
    zeros = [place for place, byte in enumerate(head[:4]) if not byte]
    return "utf-16-le" if zeros == [1, 3] else "utf-16-be" if zeros == [0, 2] else "utf-8", 0


def as_text(data: bytes) -> str:
    """Decode a file without its byte order mark. Invalid bytes become replacement characters."""
    encoding, start = encoding_of(data)
    return data[start:].decode(encoding, "replace")


def as_utf8(data: bytes) -> bytes:
    """Return a text in UTF-8 without a byte order mark. Raises UnicodeDecodeError for invalid UTF-16 or UTF-32."""
    encoding, start = encoding_of(data)
    return data[start:] if encoding == "utf-8" else data[start:].decode(encoding).encode()
