"""Tells Linux from other operating systems, on which only a part of Splitbrain works."""

from __future__ import annotations

import os
import sys
from importlib.util import find_spec

from splitbrain_io.errors import UsageError


def is_linux() -> bool:
    """Return whether this is Linux, and Python has what it takes to control processes there."""
    return sys.platform == "linux" and hasattr(os, "waitid") and find_spec("fcntl") is not None


def require_linux(what: str) -> None:
    """Raise UsageError on another operating system."""
    if not is_linux():
        raise UsageError(f"{what} needs Linux; use a Linux container, a virtual machine or WSL")


def sudo_caller() -> tuple[int, int] | None:
    """Return the user and the group that have called ``sudo``."""
    user, group = os.environ.get("SUDO_UID", ""), os.environ.get("SUDO_GID", "")
    if user.isdecimal() and group.isdecimal() and hasattr(os, "fwalk") and os.geteuid() == 0:
        return int(user), int(group)
    return None
