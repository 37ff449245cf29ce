"""Large messages: how long one may take, and which are still on their way to a peer.

A link's speed is unknown, and a needless copy of a large message holds up every vote behind it. So a member follows
each large message with a ``Status`` that has a *mark*, which the peer echoes. Links keep messages in order, so the
echo shows that the large one has arrived or is lost, and how long that took. Until then it is not sent again.
The same holds for the pages of decisions that a peer needs if it is far behind.
"""

from __future__ import annotations

from collections.abc import Hashable
from typing import NamedTuple

import msgspec

from nodes.bft.messages import Certificate, Chunk, Offer, Proposal, Requests
from nodes.kernel import Message

LARGE_BYTES = 64 << 10
"""members first assume that a link carries this much in a tick. By default, a message of this size is large"""
DOUBLINGS_MAX = 4
"""the assumed speed is halved in each of this many rounds after the first"""
SLOWDOWN_MAX = 64
"""the most ticks that are allowed for ``LARGE_BYTES`` because of measurements"""
WINDOW_BYTES = 4 << 20
TRACKED_MAX = 64
COSTLY_PART = 16
SIZES_MAX = 4096
"""a member remembers the sizes of this many messages that have 1/``COSTLY_PART`` of a large one's size"""
BULKY = (Proposal, Certificate, Requests, Offer, Chunk)
"""the messages that can be large"""

_encode = msgspec.msgpack.Encoder().encode


def _payload(message: Message) -> Hashable:
    """Name what makes a message large. A proposal and the certificates of its value have the same batch."""
    match message:
        case Proposal():
            return message.statement.height, message.statement.value
        case Certificate():
            return message.height, message.value
        case Chunk():
            return message.height, message.number
        case Offer():
            return message.height
    return type(message)


def _content(message: Message) -> Hashable | None:
    """Name all that determines a message's size; None for a message that no peer can ask for."""
    match message:
        case Proposal():
            return message.statement
        case Certificate():
            return (
                message.kind,
                message.height,
                message.round,
                message.value,
                message.bare,
                *message.signatures,
            )
        case Chunk():
            return Chunk, message.height, message.number, len(message.text)
        case Offer():
            return Offer, _content(message.proof)
        case Requests(batch=(command,)):
            return Requests, command.client, command.msg_id, command.signature
    return None


class _Sent(NamedTuple):
    """A large message, with the first mark that follows it."""

    mark: int
    size: int
    at_ns: int


TABLE_LIMITS = {"_sizes": lambda _: SIZES_MAX}


class Transfers:
    """The large messages that each peer has not confirmed yet, and the speed of the link to it."""

    __slots__ = (
        "_large_bytes",
        "_liars_max",
        "_marks",
        "_sizes",
        "_slowdowns",
        "_tick_ns",
        "_unconfirmed",
        "_window_bytes",
        "unmarked",
    )

    def __init__(
        self, liars_max: int, tick_ns: int, large_bytes: int = LARGE_BYTES, window_bytes: int = WINDOW_BYTES
    ) -> None:
        self._large_bytes = large_bytes
        self._window_bytes = window_bytes
        self._liars_max = liars_max
        self._tick_ns = tick_ns
        self._marks: dict[str, int] = {}
        self.unmarked: dict[str, None] = {}
        """the peers that need a mark at the end of this step"""
        self._unconfirmed: dict[str, dict[Hashable, _Sent]] = {}
        """peer -> the large messages by payload, the oldest first"""
        self._slowdowns: dict[str, int] = {}
        """peer -> twice the ticks that its latest transfer took for each ``LARGE_BYTES``"""
        self._sizes: dict[Hashable, int] = {}
        """the sizes of recent messages by content, the oldest first"""

    def ticks(self, size: int, round_: int) -> int:
        """Return the time that a round allows for sending a batch of ``size`` bytes; 0 for a small one.

        The f slowest links do not count, since a Byzantine peer can delay its echo.
        """
        if size < LARGE_BYTES:
            return int(size >= self._large_bytes)
        slowdowns = sorted(self._slowdowns.values(), reverse=True)[self._liars_max :]
        return size // LARGE_BYTES * max([1 << min(round_, DOUBLINGS_MAX), *slowdowns])

    def is_large(self, message: Message) -> bool:
        return isinstance(message, BULKY) and self._size(message) >= self._large_bytes

    def _size(self, message: Message) -> int:
        """Return a message's size in bytes. A costly one is encoded only once, however often peers ask for it."""
        content = _content(message)
        size = self._sizes.get(content) or len(_encode(message))
        if content is not None and size >= self._large_bytes // COSTLY_PART:
            self._sizes[content] = size
            if len(self._sizes) > SIZES_MAX:
                del self._sizes[next(iter(self._sizes))]
        return size

    def sent(self, peer: str, message: Message, now_ns: int) -> None:
        """Note a message that must not be repeated while it is on its way. A mark must follow it."""
        self.unmarked[peer] = None
        unconfirmed = self._unconfirmed.setdefault(peer, {})
        unconfirmed.pop(_payload(message), None)
        unconfirmed[_payload(message)] = _Sent(self._marks.get(peer, 0) + 1, self._size(message), now_ns)
        if len(unconfirmed) > TRACKED_MAX:
            del unconfirmed[next(iter(unconfirmed))]

    def next_mark(self, peer: str) -> int:
        """Return a new mark for a peer to echo; 0 if it has confirmed everything."""
        if not self._unconfirmed.get(peer):
            return 0
        self._marks[peer] = self._marks.get(peer, 0) + 1
        return self._marks[peer]

    def confirm(self, peer: str, echo: int, now_ns: int) -> None:
        """Note a peer's echo. Only that of a message's first mark shows its time: a later one follows a loss."""
        unconfirmed = self._unconfirmed.get(peer, {})
        arrived = [unconfirmed.pop(payload) for payload, sent in [*unconfirmed.items()] if sent.mark <= echo]
        size = sum(sent.size for sent in arrived if sent.mark == echo)
        if size >= LARGE_BYTES:
            self._slowdowns[peer] = self._slowdown(size, now_ns - arrived[-1].at_ns)

    def estimate(self, peer: str, size: int, silence_ns: int) -> None:
        """Learn from a proposal that came too late: its transfer explains the peer's silence before it.

        Otherwise a member would go on timing out until its own turn to propose. An estimate only makes a link slower,
        and the next measurement replaces it.
        """
        if size >= LARGE_BYTES:
            self._slowdowns[peer] = max(self._slowdowns.get(peer, 0), self._slowdown(size, silence_ns))

    def _slowdown(self, size: int, took_ns: int) -> int:
        ticks = 2 * took_ns // (self._tick_ns * (size // LARGE_BYTES))
        return min(ticks, SLOWDOWN_MAX)

    def must_wait(self, peer: str, message: Message) -> bool:
        """Return whether a response would be a needless copy, or would overfill the link."""
        unconfirmed = self._unconfirmed.get(peer)
        if not unconfirmed:
            return False
        if _payload(message) in unconfirmed:
            return not (isinstance(message, Certificate) and message.bare)
        is_full = sum(sent.size for sent in unconfirmed.values()) >= self._window_bytes
        return is_full and self.is_large(message) and not isinstance(message, Chunk)
