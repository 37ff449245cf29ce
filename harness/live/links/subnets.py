"""Finds which subnets of 198.18.0.0/15 this machine uses already. All networks of nodes are made in that range."""

from __future__ import annotations

import struct
from pathlib import Path

ROUTES = Path("/proc/net/route")
DESTINATION = 1
"""the column of /proc/net/route with the destination, in hexadecimal and the machine's byte order"""


def taken() -> set[str]:
    """Return the first three octets (e.g. ``198.18.7``) of every network in the routing table. Linux only."""
    try:
        lines = ROUTES.read_text().splitlines()[1:]
    except OSError:
        return set()
    found = set()
    for line in lines:
        number = int(line.split()[DESTINATION], 16)
        found.add(".".join(str(part) for part in struct.pack("=I", number)[:3]))
    return found
