"""Linearizability of priority queues with unique elements (Lee, Mathur, arXiv 2410.04581).

The history is linearizable if, at some moment during each dequeue, the queue may have held no smaller element. A
dequeue that returned nothing needs a moment at which the queue may have been empty. Time is divided into slots
between consecutive events, and an element occupies the slots in which it was certainly in the queue.
"""

from __future__ import annotations

from collections.abc import MutableSequence, Sequence


def free_after(parent: MutableSequence[int], gap: int) -> int:
    """Return the first time slot at or after ``gap`` that no element occupies, by union-find with path halving."""
    while parent[gap] != gap:
        parent[gap] = parent[parent[gap]]
        gap = parent[gap]
    return gap


def blocked(
    start: Sequence[int],
    stop: Sequence[int],
    cover_from: Sequence[int],
    cover_to: Sequence[int],
    parent: MutableSequence[int],
    bad: MutableSequence[int],
) -> int:
    """Find the dequeues during which a priority queue always held some element smaller than the one returned.

    Marks these violations in ``bad`` and returns their count.

    The i-th smallest element was certainly in the queue during the time slots ``cover_from[i]:cover_to[i]``. Its
    dequeue ran from slot ``start[i]`` to ``stop[i]``, which is -1 if it was never dequeued. Dequeues that found the
    queue empty come last in ``start`` and ``stop``. ``parent`` is scratch space for union-find, initialized to
    ``range(number of slots + 1)``.
    """
    count = 0
    for take in range(len(start)):
        if stop[take] >= 0 and free_after(parent, start[take]) > stop[take]:
            bad[take] = 1
            count += 1
        if take < len(cover_from):
            gap = free_after(parent, cover_from[take])
            while gap < cover_to[take]:
                parent[gap] = gap + 1
                gap = free_after(parent, gap)
    return count
