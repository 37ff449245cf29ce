"""Tells root from a root without privileges, as in a container with default capabilities."""

from __future__ import annotations

import os
from pathlib import Path

STATUS = Path("/proc/thread-self/status")
CAP_NET_ADMIN, CAP_SYS_ADMIN = 12, 21
NEEDED = 1 << CAP_NET_ADMIN | 1 << CAP_SYS_ADMIN


def is_privileged() -> bool:
    """Return whether this is root with the capabilities to create, enter and configure network namespaces."""
    return os.geteuid() == 0 and _capabilities() & NEEDED == NEEDED


def _capabilities() -> int:
    """Return the thread's effective capabilities as a bit mask; none outside Linux."""
    try:
        lines = STATUS.read_bytes().splitlines()
    except OSError:
        return 0
    return next((int(line.split()[1], 16) for line in lines if line.startswith(b"CapEff:")), 0)
