"""Exceptions and error codes of the fleet's client."""

from __future__ import annotations

import errno
from typing import Any

NOT_SUPPORTED = 10
"""the fleet does not know the request: it uses gossip, or a member runs an earlier release"""
UNREACHABLE = 11
"""no member could serve the request (Maelstrom's temporarily-unavailable)"""
MALFORMED = 12
NOT_ALLOWED = 14
"""Authentication failed: the client's key is missing or differs from the server's (Maelstrom's abort)."""
NOTHING_READY = NO_SUCH_TASK = 20
TASK_EXISTS = 21
PRECONDITION_FAILED = 22
"""somebody else holds the lock or task, or the note has another revision than the request expects"""

DISK_FAILURES = ("EIO", "EUCLEAN", "EBADMSG", "ENXIO", "ENODEV", "ESTALE")
"""the errors of a failed device or a corrupt file system. They are given by name, because some exist only on Linux"""


def is_disk_failure(error: OSError) -> bool:
    """Return whether an error means that data is damaged, unlike a missing permission or a full disk."""
    return errno.errorcode.get(error.errno or 0) in DISK_FAILURES


class Refused(Exception):  # noqa: N818  named after the outcome of the request
    """A request that definitely was not executed. ``body`` is the server's error reply, if there was one."""

    def __init__(self, code: int, text: str, body: dict[str, Any] | None = None) -> None:
        super().__init__(text)
        self.code = code
        self.text = text
        self.body = body or {}


class Unknown(Exception):  # noqa: N818
    """A request whose outcome is unknown because no reply arrived. It may have been executed, or may yet be."""
