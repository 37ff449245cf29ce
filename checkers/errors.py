"""Classifies the errors that clients and nodes report, whatever their language or spelling."""

from __future__ import annotations

import re
from enum import Flag, auto
from typing import Any

from checkers.runs.stats import error_code
from splitbrain_io.client_errors import (
    CANNOT_OPEN,
    CONNECT_FAILED,
    OPEN_FAILED,
    REJECTED_FIRST,
    REJECTED_LAST,
)


class ErrorKind(Flag):
    """What an error says. It may say several of these things, or none."""

    TIMEOUT = auto()
    """time ran out somewhere on the request's way"""
    CLIENT_TIMEOUT = auto()
    """the client itself stopped waiting, so no node sent the error"""
    IO = auto()
    """a connection was lost, or a system call failed"""
    UNAVAILABLE = auto()
    """the node may be unreachable, starting or overloaded"""
    DAMAGE = auto()
    """the node has damaged data or a defect"""
    UNOPENED = auto()
    """the request was not sent, because a client's ``open`` failed"""
    PASSED_ON = auto()
    """the first node rejected the request, and the client then timed out at another"""
    REJECTED_LATE = auto()
    """the request timed out at its first node, and another then rejected it"""


_WORDS = {
    ErrorKind.TIMEOUT: (
        r"time[ds]?[ _-]?out|timing out|\bin time\b|\btime limit\b|exceeded ?time ?limit|time ?limit ?exceeded|"
        r"deadline|\bno (response|reply|answer)\b|(did not|didn't) (respond|reply|answer|return within)"
    ),
    ErrorKind.IO: r"\[Errno|closed the connection|connection ?(was )?(reset|closed|lost|aborted)|broken ?pipe",
    ErrorKind.UNAVAILABLE: (
        r"connect|refused|reset|closed|broken pipe|socket|unreach|available|\b50[234]\b|no responders|leader|primary|"
        r"master|quorum|\belect|starting|start-?up|initiali|loading|in recovery|recovering|shutting|\bready|not yet|"
        r"not running|is down|busy|\block|too many|overload|again|retry|later|\bwait"
    ),
    ErrorKind.DAMAGE: (
        r"corrupt|malformed|damaged|unreadable|checksum|\bcrc|short read|not a (valid )?database|internal ?error|"
        r"\b(bad|invalid|truncated) (block|page|magic|header|footer|record|file|log|wal)\b"
    ),
}
_PATTERNS = {kind: re.compile(words, re.IGNORECASE) for kind, words in _WORDS.items()} | {
    ErrorKind.UNOPENED: re.compile(re.escape(CANNOT_OPEN)),
}
_BEGINNINGS = {ErrorKind.PASSED_ON: REJECTED_FIRST, ErrorKind.REJECTED_LATE: REJECTED_LAST}
_NAME = re.compile(r"(field|argument|attribute|option|parameter|KeyError:) [`'\"]\w+[`'\"]|\b\w+_[mn]?s\b")
"""the name of a field or setting, which says nothing about the error, as in ``missing field `timeout```"""
_RAISED = re.compile(rf"\w*[A-Z][a-z]\w+:|{OPEN_FAILED}|{CONNECT_FAILED}")
"""how the text after an error code begins if the client raised it, as in ``ReadTimeout: ...``"""
_HTTP_STATUS = re.compile(
    r"gateway[ _-]?time|\b(http(error)?|status( code)?)[ :=]+(408|50\d)\b", re.IGNORECASE
)


def classify(error: Any) -> ErrorKind:
    """Return what an error says. It may be a text, ``[code, text]``, or any other list or map."""
    text = _NAME.sub("", _text(error))
    found = ErrorKind(0)
    for kind, pattern in _PATTERNS.items():
        if pattern.search(text):
            found |= kind
    for kind, beginning in _BEGINNINGS.items():
        if isinstance(error, str) and error.startswith(beginning):
            found |= kind
    is_from_client = error_code(error) is None or _RAISED.match(text)
    if ErrorKind.TIMEOUT in found and is_from_client and not _HTTP_STATUS.search(text):
        found |= ErrorKind.CLIENT_TIMEOUT
    return found


def is_timeout(error: Any) -> bool:
    return ErrorKind.TIMEOUT in classify(error)


def _text(error: Any) -> str:
    """Return the words of an error, without its code. In a map, a true flag counts by its name."""
    if isinstance(error, dict):
        error = [name if part is True else part for name, part in error.items()]
    if isinstance(error, list | tuple):
        return " ".join(filter(None, map(_text, error)))
    return error if isinstance(error, str) else ""
