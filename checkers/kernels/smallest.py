"""Linearizability of priority queues with unique elements (Lee, Mathur, arXiv 2410.04581).

The history is linearizable if, at some moment during each dequeue, the queue may have held no smaller element. A
dequeue that returned nothing needs a moment at which the queue may have been empty. Time is divided into the *gaps*
between events, and an element *covers* the gaps in which it was certainly in the queue.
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
    """Find priority queue violations: dequeues that skipped a smaller element that was present the whole time.

    Marks them in ``bad`` and returns their count.

    Entries are sorted by element, smallest first, followed by the dequeues that found the queue empty. Dequeue i
    spans the time slots ``start[i]`` to ``stop[i]`` (-1 if the element was never dequeued), and its element is
    present in ``cover_from[i]:cover_to[i]``. ``parent`` is a union-find array 0, 1, 2, ... with one more entry than
    slots.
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
