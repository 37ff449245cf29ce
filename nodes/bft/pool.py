"""The mempool: undecided requests in arrival order, and the clients that await a reply from this member."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import Any, TypeAlias

import msgspec

from nodes import kernel
from nodes.bft.messages import Batch, Command
from nodes.bft.sessions import Sessions
from nodes.kernel import Reply

POOL_MAX = 10_000
BATCH_BYTES = 4 << 20
"""a batch is full once its requests have this many bytes, as it must fit into a message"""

Identity: TypeAlias = tuple[str, int]
"""(client, ``msg_id``) of a request"""

FULL = kernel.error(kernel.TIMEOUT, "too many requests wait at this member; another one may have taken it")
"""The error is not definite, as the request may still be executed: every member that has it may propose it, and a
liar may do so although it has answered with this error.
"""

_encode = msgspec.json.Encoder().encode


def fits(batch: Batch) -> bool:
    """Return whether a batch is small enough: an honest member adds requests only until it has ``BATCH_BYTES``."""
    return sum(len(_encode(command.body)) for command in batch[:-1]) < BATCH_BYTES


class Pool:
    """The mempool of undecided requests. ``sessions`` is used to filter out those already executed."""

    __slots__ = ("_owed", "_sessions", "_ticks", "_waiting")

    def __init__(self, sessions: Sessions) -> None:
        self._sessions = sessions
        self._waiting: dict[Identity, Command] = {}
        self._owed: dict[Identity, None] = {}
        """requests that clients sent to this member, which owes each one answer; ``_waiting`` has them, too"""
        self._ticks: dict[Identity, int] = {}
        """request -> how often ``late`` was called since the request came"""

    def __len__(self) -> int:
        return len(self._waiting)

    def ask(self, command: Command) -> dict[str, Any] | None:
        """Take a request that a client sent to this member. Returns the answer if the request has one already."""
        identity = (command.client, command.msg_id)
        answer = self._sessions.answer(*identity)
        if answer is None:
            self.add(command)
            if identity not in self._waiting:
                return FULL
            self._owed[identity] = None
        return answer

    def add(self, command: Command) -> None:
        """Add a request, unless the pool has it already or is full, or the request can no longer be executed."""
        if len(self._waiting) < POOL_MAX and not self._sessions.has_seen(command.client, command.msg_id):
            self._waiting.setdefault((command.client, command.msg_id), command)

    def settle(self, executed: Iterable[tuple[Command, dict[str, Any]]] = ()) -> list[Reply]:
        """Remove requests that were ``executed``, and earlier ones of the same clients: they can never be executed.

        Returns the replies to clients that sent such a request to this member.
        """
        replies = []
        for command, answer in executed:
            identity = (command.client, command.msg_id)
            if identity in self._owed:
                del self._owed[identity]
                replies.append(Reply(*identity, answer))
        seen = self._sessions.has_seen
        self._waiting = {key: command for key, command in self._waiting.items() if not seen(*key)}
        for identity in [key for key in self._owed if key not in self._waiting]:
            del self._owed[identity]
            fate = self._sessions.answer(*identity)
            assert fate is not None, "a request that is dropped has met its fate"
            replies.append(Reply(*identity, fate))
        return replies

    def move(self, sessions: Sessions) -> list[Reply]:
        """Replace the sessions by those of a snapshot that was fetched. Returns replies as ``settle`` does."""
        self._sessions = sessions
        return self.settle()

    def next(self, size: int, waiting_max: int = POOL_MAX) -> Batch:
        """Return the next batch: the oldest ``size`` requests, keeping each client's in ``msg_id`` order.

        To shed load, a full batch also includes the requests queued beyond ``waiting_max``, marked as rejected.
        """
        last: dict[str, int] = {}
        chosen: list[Command] = []
        room = BATCH_BYTES
        for command in self._waiting.values():
            if len(chosen) == size or room <= 0:
                break
            if command.msg_id > last.get(command.client, command.msg_id - 1):
                last[command.client] = command.msg_id
                chosen.append(command)
                room -= len(_encode(command.body))
        if len(chosen) == size and len(self._waiting) > waiting_max:
            chosen += self._excess(last, waiting_max, room)
        return tuple(chosen)

    def _excess(self, executed: dict[str, int], waiting_max: int, room: int) -> Iterator[Command]:
        """Refuse the requests after the first ``waiting_max``.

        Requests of one client are settled in order: once request 6 is refused, request 5 can never be executed. So
        request 6 is not refused while request 5 still waits among the first ``waiting_max``. ``executed``: client ->
        its last request that the batch executes.
        """
        waiting = set()
        for place, command in enumerate(self._waiting.values()):
            if command.msg_id <= executed.get(command.client, command.msg_id - 1):
                continue  # the batch executes this request, or a later one of its client
            if place < waiting_max:
                waiting.add(command.client)
            elif room > 0 and command.client not in waiting:
                waiting.add(command.client)
                room -= len(_encode(command.body))
                yield command.refuse()

    def late(self, size: int) -> Batch:
        """Return those of the next ``size`` requests that are due to be sent to other members again.

        A request is due at the 2nd, 3rd, 5th, 9th, ... call after it came. The growing pauses keep large requests
        from filling the network.
        """
        self._ticks = {key: self._ticks.get(key, -1) + 1 for key in self._waiting}
        due = {key for key, ticks in self._ticks.items() if ticks and not ticks & (ticks - 1)}
        next_ = self.next(size) if due else ()
        return tuple(command for command in next_ if (command.client, command.msg_id) in due)
