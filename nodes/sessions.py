"""Client sessions for a replicated state machine, so that a retried request is executed only once.

A client numbers its requests and has one under way at a time, so its last reply is all that a replica remembers
(Ongaro and Ousterhout 2014, section 8). A replica forgets that reply when the client has been silent for long. It
measures this by the timestamps of the log's entries, so that all replicas forget the reply at the same entry
(Ongaro's thesis, 6.3).
"""

from __future__ import annotations

from itertools import takewhile
from typing import Any

from nodes import kernel
from nodes.tables import Table

LASTS_MS = 3_600_000


class Sessions(Table[str, tuple[int, dict[str, Any], int]]):
    """The last request of each client that was executed: client -> (msg_id, reply, time in ms).

    The client that has been silent for longest comes first. ``now``: the time of the last entry in the log.
    """

    __slots__ = ("_lasts_ms", "_swept", "now")

    def __init__(self, lasts_ms: int = LASTS_MS) -> None:
        super().__init__()
        self.now = self._swept = 0
        self._lasts_ms = lasts_ms

    def has_seen(self, client: str, msg_id: int) -> bool:
        """Return whether this request, or a later one of the client, was executed."""
        session = self.get(client)
        return session is not None and session[0] >= msg_id and not self._has_expired(client)

    def note(self, client: str, msg_id: int, reply: dict[str, Any]) -> None:
        """Remember that a request was executed."""
        if self._readers:
            self._keep(client)
        self.pop(client, None)  # move the client to the end of the expiry order
        dict.__setitem__(self, client, (msg_id, reply, self.now))

    def reply(self, client: str, msg_id: int) -> dict[str, Any]:
        """Return the reply to an executed request, or an error if the client has sent later ones."""
        last, reply, _ = self[client]
        return reply if last == msg_id else kernel.error(kernel.TIMEOUT, "the session has moved on")

    def sweep(self) -> None:
        """Remove expired sessions, at most once per 1/64 of the session lifetime."""
        if self.now - self._swept > self._lasts_ms // 64:
            self._swept = self.now
            for client in list(takewhile(self._has_expired, self)):
                self.remove(client)

    def _has_expired(self, client: str) -> bool:
        return self.now - self[client][2] > self._lasts_ms
