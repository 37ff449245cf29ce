"""The broadcast queue. Each item is retransmitted a number of times that depends on the cluster size.

Each message carries as many items as fit. The least-sent items go first; ties go to the newest (SWIM, section 4.1).
"""

from __future__ import annotations

from collections.abc import Callable, Hashable, Iterable, Iterator
from typing import Generic, NamedTuple, TypeVar

import msgspec

T = TypeVar("T")

_encode = msgspec.msgpack.Encoder().encode


def digits(n: int) -> int:
    """Return the ceiling of log10(n + 1)."""
    return len(str(n))


def parts(items: Iterable[T], room: int) -> Iterator[tuple[T, ...]]:
    """Split items into batches of at most ``room`` encoded bytes, each with at least one item."""
    part: list[T] = []
    left = room
    for item in items:
        size = len(_encode(item))
        if part and size > left:
            yield tuple(part)
            part, left = [], room
        part.append(item)
        left -= size
    if part:
        yield tuple(part)


class _Item(NamedTuple, Generic[T]):
    news: T
    size: int


class Queue(Generic[T]):
    """A queue of items to gossip. A new item replaces a queued one with the same key."""

    __slots__ = ("_sent",)

    def __init__(self) -> None:
        self._sent: list[dict[Hashable, _Item[T]]] = []
        """at index i: the items sent i times so far, by key, oldest first"""

    def __bool__(self) -> bool:
        return bool(self._sent)

    def put(self, about: Hashable, news: T) -> None:
        self.drop(about)
        if not self._sent:
            self._sent.append({})
        self._sent[0][about] = _Item(news, len(_encode(news)))

    def drop(self, about: Hashable) -> None:
        for items in self._sent:
            items.pop(about, None)

    def drop_if(self, is_unwanted: Callable[[T], bool]) -> None:
        self._sent = [
            {about: item for about, item in items.items() if not is_unwanted(item.news)}
            for items in self._sent
        ]

    def clear(self) -> None:
        self._sent.clear()

    def take(self, room: int, sends_max: int, *, alone: bool = True) -> tuple[list[T], int]:
        """Select items for a message of ``room`` bytes. Return them and the number of bytes left.

        An item leaves the queue after it has been selected ``sends_max`` times. If ``alone``, the message has no
        other content, and the first item is selected even if it exceeds ``room``.
        """
        chosen: list[tuple[int, Hashable, _Item[T]]] = []
        for sent, items in enumerate(self._sent):
            for about in reversed(items):
                item = items[about]
                if item.size > room and (chosen or not alone):
                    break
                room -= item.size
                chosen.append((sent, about, item))
        for sent, about, item in reversed(chosen):  # reversed, to keep the newest item last when requeuing
            del self._sent[sent][about]
            if sent + 1 < sends_max:
                if sent + 1 == len(self._sent):
                    self._sent.append({})
                self._sent[sent + 1][about] = item
        while self._sent and not self._sent[-1]:
            self._sent.pop()
        return [item.news for _, _, item in chosen], room
