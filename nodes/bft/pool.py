"""The mempool: undecided requests in arrival order, and the clients that await a reply from this member.

A request that stays undecided is forwarded to the peers after 1, 2, 4 and 8 ticks, and then every 16. Of a large
batch, only the oldest request is forwarded, and only to peers without work. A node neither queues nor votes for a
request that its host would reject, but it accepts a quorum's certificate whatever the batch's size, because earlier
releases had other limits.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from typing import Any, TypeAlias

from nodes import kernel
from nodes.bft.messages import REFUSAL, Batch, Command, size_of
from nodes.bft.sessions import Sessions
from nodes.bft.transfers import LARGE_BYTES
from nodes.kernel import Reply
from nodes.request_limits import rejection

POOL_MAX = 10_000
POOL_BYTES = 64 << 20
SMALL_BYTES = 2048
"""a pool that holds ``POOL_BYTES`` takes only requests up to this size, so that large ones keep no renewal out"""
BACKOFF_MAX = 16
"""the most ticks between two times that a request is forwarded"""
BATCH_BYTES = 4 << 20
"""a batch is full once its requests, with names and signatures, have this many bytes of JSON. With one more request
and a quorum's signatures it still fits into a frame, although msgpack can take 9 bytes for 4 of JSON
"""

Identity: TypeAlias = tuple[str, int]
"""(client, ``msg_id``) of a request"""

FULL = kernel.error(
    kernel.TIMEOUT, "too many requests are pending on this node; another node may have accepted this request"
)
"""The error is not definite, as the request may still be executed: every member that has it may propose it, and a
liar may do so although it has answered with this error.
"""


def is_admissible(command: Command) -> bool:
    """Return whether a host would have passed this request to its core.

    Hosts answer any other with a definite error, so a Byzantine node must not get it executed by passing it on.
    """
    body = command.body
    sent = {**body, "signature": command.signature.removeprefix(REFUSAL)}
    return "msg_id" not in body and "signature" not in body and rejection(command.client, sent) is None


def fits(batch: Batch, room: int = BATCH_BYTES) -> bool:
    """Return whether a batch and its requests respect the limits. Only the last may take it past ``room`` bytes."""
    size = sum(map(size_of, batch[:-1]))
    return size < room and all(map(is_admissible, batch))


TABLE_LIMITS = {
    "_waiting": lambda pool: pool._most,
    "_owed": lambda pool: len(pool._waiting),
    "_sizes": lambda pool: len(pool._waiting),
    "_ticks": lambda pool: len(pool._waiting),
}


class Pool:
    """The mempool of undecided requests. ``sessions`` is used to filter out those already executed."""

    __slots__ = ("_large_bytes", "_most", "_owed", "_sessions", "_sizes", "_ticks", "_waiting", "bytes")

    def __init__(self, sessions: Sessions, most: int = POOL_MAX, large_bytes: int = LARGE_BYTES) -> None:
        self._most = most
        self._large_bytes = large_bytes
        self._sessions = sessions
        self._waiting: dict[Identity, Command] = {}
        self._owed: dict[Identity, None] = {}
        """requests that clients sent to this member, which owes each one answer; ``_waiting`` has them, too"""
        self._ticks: dict[Identity, int] = {}
        """request -> how often ``late`` was called since the request came"""
        self._sizes: dict[Identity, int] = {}
        self.bytes = 0
        """the size of all requests"""

    def __len__(self) -> int:
        return len(self._waiting)

    def __iter__(self) -> Iterator[Command]:
        return iter(self._waiting.values())

    def oldest(self) -> Identity | None:
        return next(iter(self._waiting), None)

    def bytes_of(self, commands: Iterable[Command]) -> int:
        """Return the size of some of the queued requests."""
        return sum(self._sizes[command.client, command.msg_id] for command in commands)

    def next_bytes(self, size: int, room: int = BATCH_BYTES) -> int:
        """Return the size of the next batch of at most ``size`` requests, or 0 if it is certainly small."""
        return self.bytes_of(self.next(size, room=room)) if self.bytes >= self._large_bytes else 0

    def ask(self, command: Command, objection: dict[str, Any] | None = None) -> dict[str, Any] | None:
        """Queue a client's request. Return the reply if one can be given immediately, else None.

        With an ``objection``, that is the reply to a request which is neither decided nor queued.
        """
        identity = (command.client, command.msg_id)
        answer = self._sessions.answer(*identity)
        if answer is None:
            if objection is None:
                self.add(command)
            if identity not in self._waiting:
                return objection or FULL
            self._owed[identity] = None
        return answer

    def add(self, command: Command) -> None:
        """Queue a request, unless it is a duplicate, it is obsolete, or the pool is full."""
        identity = (command.client, command.msg_id)
        if (
            len(self._waiting) >= self._most
            or identity in self._waiting
            or self._sessions.has_seen(*identity)
        ):
            return
        size = size_of(command)
        if self.bytes < POOL_BYTES or size <= SMALL_BYTES:
            self._waiting[identity] = command
            self._sizes[identity] = size
            self.bytes += size

    def _remove(self, identity: Identity) -> None:
        del self._waiting[identity]
        self.bytes -= self._sizes.pop(identity)

    def dismiss(self, objection: Callable[[Command], dict[str, Any] | None]) -> list[Reply]:
        """Drop the requests to which there is an objection. Return it as the reply to those that are owed one."""
        replies = []
        for identity, command in list(self._waiting.items()):
            if (answer := objection(command)) is not None:
                self._remove(identity)
                if identity in self._owed:
                    del self._owed[identity]
                    replies.append(Reply(*identity, answer))
        return replies

    def settle(self, executed: Iterable[tuple[Command, dict[str, Any]]] = ()) -> list[Reply]:
        """Drop the ``executed`` requests and their clients' older ones. Return the replies owed for them."""
        replies = []
        for command, answer in executed:
            identity = (command.client, command.msg_id)
            if identity in self._owed:
                del self._owed[identity]
                replies.append(Reply(*identity, answer))
        seen = self._sessions.has_seen
        for identity in [key for key in self._waiting if seen(*key)]:
            self._remove(identity)
        for identity in [key for key in self._owed if key not in self._waiting]:
            del self._owed[identity]
            fate = self._sessions.answer(*identity)
            assert fate is not None, "a request was removed from the pool without a response"
            replies.append(Reply(*identity, fate))
        return replies

    def move(self, sessions: Sessions) -> list[Reply]:
        """Adopt the client sessions from a downloaded snapshot. Return replies to the requests it resolves."""
        self._sessions = sessions
        return self.settle()

    def next(
        self, size: int, waiting_max: int = POOL_MAX, *, newest: bool = False, room: int = BATCH_BYTES
    ) -> Batch:
        """Return the next batch: the oldest or ``newest`` ``size`` requests, each client's in ``msg_id`` order.

        It ends with the request that takes it to ``room`` bytes. To shed load, a batch of ``size`` requests also
        includes those queued beyond ``waiting_max``, marked as rejected.
        """
        # Of the newest, take only each client's latest, so that no request overtakes its own withdrawal.
        last = {client: msg_id - 1 for client, msg_id in sorted(self._waiting)} if newest else {}
        chosen: list[Command] = []
        for command in reversed(self._waiting.values()) if newest else self._waiting.values():
            if len(chosen) == size or room <= 0:
                break
            if command.msg_id > last.get(command.client, command.msg_id - 1):
                last[command.client] = command.msg_id
                chosen.append(command)
                room -= self._sizes[command.client, command.msg_id]
        if len(chosen) == size and len(self._waiting) > waiting_max:
            chosen += self._excess(last, waiting_max, room)
        return tuple(chosen)

    def _excess(self, executed: dict[str, int], waiting_max: int, room: int) -> Iterator[Command]:
        """Shed load: yield requests queued beyond position ``waiting_max``, marked as rejected, up to ``room`` bytes.

        Rejecting a request also cancels its client's older requests, so clients with an older one queued are skipped.
        ``executed`` maps each client to its highest ``msg_id`` in the batch being built.
        """
        waiting = set()
        for place, command in enumerate(self._waiting.values()):
            if command.msg_id <= executed.get(command.client, command.msg_id - 1):
                continue  # the batch executes this request, or a later one of its client
            if place < waiting_max:
                waiting.add(command.client)
            elif room > 0 and command.client not in waiting:
                waiting.add(command.client)
                refused = command.refuse()
                room -= size_of(refused)
                yield refused

    def for_idle_peer(self, size: int) -> Batch:
        """Return the oldest request if it has waited a tick, but ``late`` holds it back.

        A peer needs only one to take part in the rounds. This member proposes the others in its turn.
        """
        oldest = self.oldest()
        is_due = oldest is not None and self._ticks.get(oldest) and self.next_bytes(size) >= self._large_bytes
        return self.next(1) if is_due else ()

    def late(self, size: int) -> Batch:
        """Return up to ``size`` of the oldest requests that are due to be forwarded to peers.

        Call this once per tick. Each request backs off exponentially. The backoff is capped, or a long outage would
        be followed by an equally long wait. A large batch is not forwarded: its copies would hold up the votes.
        """
        self._ticks = {key: self._ticks.get(key, -1) + 1 for key in self._waiting}
        if self.next_bytes(size) >= self._large_bytes:
            return ()
        due = {
            key
            for key, ticks in self._ticks.items()
            if ticks and (ticks.bit_count() == 1 or ticks % BACKOFF_MAX == 0)
        }
        next_ = self.next(size) if due else ()
        return tuple(command for command in next_ if (command.client, command.msg_id) in due)
