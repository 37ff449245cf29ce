"""The requests that Raft serves itself, and the requests that a follower has forwarded (Raft thesis 6.2)."""

from __future__ import annotations

from typing import Any

from nodes import kernel
from nodes.kv import unwritable
from nodes.raft import changes

TRANSFER = "transfer_leadership"
"""type of the request that asks the leader to let another member lead"""
MEMBERS = "members"
"""type of the request for the list of the cluster's members"""
OWN = (TRANSFER, MEMBERS, *changes.FIELDS)
"""types of the requests that Raft itself serves, not its state machine"""


def refuse(body: dict[str, Any]) -> dict[str, Any] | None:
    """Return an error reply if a request of one of the types ``OWN`` is malformed, else None."""
    kind = body["type"]
    why = unwritable(body) or (changes.malformed(body) if kind in changes.FIELDS else "")
    return kernel.error(kernel.MALFORMED_REQUEST, f"{kind}: {why}") if why else None


class Forwards(dict[tuple[str, int], tuple[dict[str, Any], int]]):
    """Requests that wait for the leader's response, oldest first: (client, msg_id) -> (body, when it was sent)."""

    __slots__ = ()

    def pop_older(self, sent_ns: int) -> tuple[str, int, dict[str, Any]] | None:
        """Remove and return the oldest request, as (client, msg_id, body), if it was sent before ``sent_ns``."""
        for (client, msg_id), (body, asked_ns) in self.items():
            if asked_ns >= sent_ns:
                break
            del self[client, msg_id]
            return client, msg_id, body
        return None
