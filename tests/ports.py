"""Finds free TCP ports."""

from __future__ import annotations

import secrets
import socket

CANDIDATES = range(10_000, 32_768)
"""The ports for servers. A higher one could be taken for an outgoing connection before its server listens."""


def free_ports(count: int) -> list[int]:
    """Find ports that are currently free."""
    found: list[int] = []
    for port in secrets.SystemRandom().sample(CANDIDATES, len(CANDIDATES)):
        if len(found) == count:
            break
        try:
            socket.create_server(("127.0.0.1", port)).close()
        except OSError:
            continue
        found.append(port)
    return found
