"""The clients of workers and MCP servers. They act for agents, so they must not become the operator by accident."""

from __future__ import annotations

from fleet.client import PATIENCE_S, Fleet
from fleet.errors import NOT_ALLOWED, Refused


def connect(patience_s: float = PATIENCE_S) -> Fleet:
    """Return a client as ``Fleet()`` does. Raises Refused if it found the operator's key, which must be named."""
    fleet = Fleet(patience_s=patience_s)
    if path := fleet.cluster.unnamed_key:
        raise Refused(
            NOT_ALLOWED,
            "this board has identities; pass --identity with a key file from `splitbrain fleet agents issue`, "
            f"or with the operator's, {path}",
        )
    return fleet
