"""The requests that Raft serves itself, and the requests that a follower has forwarded (Raft thesis 6.2)."""

from __future__ import annotations

from typing import Any

import msgspec

from nodes import kernel
from nodes.kv import unwritable
from nodes.raft import changes
from nodes.request_limits import JSON_PER_MSGPACK

TRANSFER = "transfer_leadership"
"""type of the request that asks the leader to let another member lead"""
MEMBERS = "members"
"""type of the request for the list of the cluster's members"""
OWN = (TRANSFER, MEMBERS, *changes.FIELDS)
"""types of the requests that Raft itself serves, not its state machine"""
REPLY_BYTES_MAX = (32 << 20) - 1024
"""the largest forwarded response with its client's name, as JSON and as msgpack; it fits into a link's frame"""

_pack = msgspec.msgpack.Encoder().encode
_json = msgspec.json.Encoder().encode


def refuse(body: dict[str, Any]) -> dict[str, Any] | None:
    """Return an error reply if a request of one of the types ``OWN`` is malformed, else None."""
    kind = body["type"]
    why = unwritable(body) or (changes.malformed(body) if kind in changes.FIELDS else "")
    return kernel.error(kernel.MALFORMED_REQUEST, f"{kind}: {why}") if why else None


def size_of(body: dict[str, Any]) -> int:
    """Return the bytes that a request or a reply takes on a link."""
    return len(_pack(body))


def fitting(client: str, reply: dict[str, Any], code: int) -> dict[str, Any]:
    """Return ``reply``, or an error with ``code`` if it is too large for the link to a follower."""
    size = len(_pack((client, reply)))
    if size * JSON_PER_MSGPACK > REPLY_BYTES_MAX:
        size = max(size, len(_json((client, reply))))
    if size <= REPLY_BYTES_MAX:
        return reply
    return kernel.error(
        code, f"the response is {size} bytes, but a follower can forward at most {REPLY_BYTES_MAX}"
    )


class Forwarding(msgspec.Struct, gc=False):
    """A request that a follower has forwarded. Times in ns are those of its own clock."""

    body: dict[str, Any]
    first_ns: int
    sent_ns: int
    since: int
    """as in ``Forward``"""
    transfer_ns: int = 0
    """the extra time that it may take because of its size; 0 for a small one"""
    longest_pause_ns: int = 0
    """the longest time that a large message from the leader has taken since its last copy was sent"""
    due_ns: int = 0
    """when the response to its last copy is overdue, given the time that large messages have really taken"""


class Forwards(dict[tuple[str, int], Forwarding]):
    """Requests that wait for the leader's response, by (client, msg_id), the least recently sent first."""

    __slots__ = ("_paused_ns",)

    def __init__(self) -> None:
        super().__init__()
        self._paused_ns: int | None = None

    def expect(self, request: Forwarding, due_ns: int) -> None:
        """Expect the response to a new copy by ``due_ns``. A large one also has the extra time of all that wait."""
        request.due_ns, request.longest_pause_ns = due_ns, 0
        if request.transfer_ns:
            request.due_ns += sum(other.transfer_ns for other in self.values())

    def pause(self, now_ns: int) -> None:
        """Note that the leader has announced a large message. Responses queue behind it."""
        self._paused_ns = now_ns

    def resume(self, now_ns: int) -> None:
        """Note a message from the leader. A large one that was announced before it has arrived, or is lost.

        The longest pause counts twice, because the small messages that have queued up meanwhile need time too. If
        all did, nothing would ever be overdue on a link that is busy half of the time.
        """
        if self._paused_ns is None:
            return
        pause_ns = now_ns - self._paused_ns
        for request in self.values():
            request.due_ns += pause_ns
            if pause_ns > request.longest_pause_ns:
                request.due_ns += pause_ns - request.longest_pause_ns
                request.longest_pause_ns = pause_ns
        self._paused_ns = None

    def postpone(self, took_ns: int, latest_ns: int) -> None:
        """Give all requests the time that a large one took, but none beyond ``latest_ns``."""
        for request in self.values():
            if request.due_ns < latest_ns:
                request.due_ns = min(request.due_ns + took_ns, latest_ns)

    def unblocked_until(self, now_ns: int) -> int:
        """Return when the first large request left that may still be on its way; ``now_ns`` if there is none."""
        large = (request for request in self.values() if request.transfer_ns and now_ns < request.due_ns)
        return min((request.first_ns for request in large), default=now_ns)

    def pop_older(self, sent_ns: int) -> tuple[str, int, Forwarding] | None:
        """Remove and return the first request, with its client and msg_id, if it was sent before ``sent_ns``."""
        for (client, msg_id), request in self.items():
            if request.sent_ns >= sent_ns:
                break
            del self[client, msg_id]
            return client, msg_id, request
        return None
