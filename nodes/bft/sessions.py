"""Clients' sessions, part of the state: a request is executed once, and its client can learn the outcome.

A client numbers its requests. Once a request was executed, earlier ones of the same client never are. So a liar
cannot keep a request back and have it executed long after the client has given up.
"""

from __future__ import annotations

from typing import Any

import msgspec

from nodes import kernel

NUMBERS = 64
"""the number of latest requests of each client for which the state knows whether they were executed"""
_ALL = (1 << NUMBERS) - 1

OVERTAKEN = kernel.error(
    kernel.ABORT, "never executed: a later request of this client was, and this one cannot be"
)
REFUSED = kernel.error(
    kernel.TEMPORARILY_UNAVAILABLE,
    "never executed: too many requests wait; ask again, under another number",
)
FORGOTTEN = kernel.error(
    kernel.TIMEOUT, "executed, and its answer is kept no more: the client has sent later ones"
)
LONG_AGO = kernel.error(
    kernel.TIMEOUT, "whether it was executed is known no more: the client has sent many later ones"
)


class Session(msgspec.Struct, array_like=True, gc=False):
    """The session of one client.

    ``last`` is the number of its last request that was executed or refused, and ``reply`` the answer to that.
    """

    last: int
    reply: dict[str, Any]
    executed: int
    """bit i is 1 if the client's request number ``last - i`` was executed"""


class Sessions(dict[str, Session]):
    """A map from client name to session."""

    def has_seen(self, client: str, msg_id: int) -> bool:
        """Return whether this request, or a later one of the client, was executed."""
        return client in self and self[client].last >= msg_id

    def note(self, client: str, msg_id: int, reply: dict[str, Any], *, executed: bool = True) -> None:
        """Remember that a request was executed or refused. It must be later than all earlier ones of the client."""
        done = int(executed)
        if client in self:
            session = self[client]
            ahead = msg_id - session.last
            done |= session.executed << ahead & _ALL if ahead < NUMBERS else 0
        self[client] = Session(msg_id, reply, done)

    def answer(self, client: str, msg_id: int) -> dict[str, Any] | None:
        """Return the answer to a request that was executed, refused or overtaken by a later one; else None.

        All members in the same state return the same.
        """
        if not self.has_seen(client, msg_id):
            return None
        session = self[client]
        ago = session.last - msg_id
        if ago == 0:
            return session.reply
        if ago >= NUMBERS:
            return LONG_AGO
        return FORGOTTEN if session.executed >> ago & 1 else OVERTAKEN
