"""Turns a file's bytes into text. Text is UTF-8, with or without a byte order mark."""

from __future__ import annotations

import codecs
from collections.abc import Iterable, Iterator

from splitbrain_io.errors import UsageError, one_line


class NotTextError(UsageError):
    """A file is binary, or has another encoding than UTF-8."""


def as_text(data: bytes, source: object = "") -> str:
    """Decode the content of the file ``source``. Raises NotTextError."""
    return "".join(decoded([data], source))


def decoded(pieces: Iterable[bytes], source: object) -> Iterator[str]:
    """Decode the file ``source`` piece by piece. Raises NotTextError.

    No text has a zero byte. That also rejects UTF-16 without a mark, which can be valid as UTF-8.
    """
    line = 1
    try:
        for text in codecs.iterdecode(pieces, "utf-8-sig"):
            if "\0" in text:
                raise _not_text(source, line + text.count("\n", 0, text.index("\0")))
            yield text
            line += text.count("\n")
    except UnicodeDecodeError as e:
        raise _not_text(source, line + e.object.count(b"\n", 0, e.start)) from e


def _not_text(source: object, line: int) -> NotTextError:
    return NotTextError(
        f"{one_line(str(source))}:{line}: not UTF-8 text; save the file with the encoding UTF-8"
    )
