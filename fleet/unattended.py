"""The clients of workers and MCP servers. They act for agents, so they must not become the operator by accident."""

from __future__ import annotations

import sys
from functools import cache

from fleet.client import PATIENCE_S, Fleet
from fleet.errors import NOT_ALLOWED, Refused


def connect(patience_s: float = PATIENCE_S) -> Fleet:
    """Return a client as ``Fleet()`` does. Raises Refused if it found the operator's key, which must be named."""
    fleet = Fleet(patience_s=patience_s)
    path, identity = fleet.cluster.fallback, fleet.cluster.identity
    if path and identity and identity.named_only:
        raise Refused(
            NOT_ALLOWED,
            "this board has identities; pass --identity with a key file from `splitbrain fleet agents issue`, "
            f"or with the operator's, {path}",
        )
    if path:
        _warn(path)
    return fleet


@cache
def _warn(path: str) -> None:
    sys.stderr.write(
        f"warning: acting as the operator ({path}), because no --identity was given; to forbid that, run: "
        "splitbrain fleet agents fallback off\n"
    )
