"""Linearizability of locks and counters, by earliest-deadline-first scheduling of interchangeable operations.

An operation's deadline is its completion. Deadlines are kept in binary min-heaps, each a slice of a shared array.
"""

from __future__ import annotations

from collections.abc import MutableSequence, Sequence


def push(heap: MutableSequence[int], low: int, size: int, item: int) -> None:
    """Push ``item`` onto the min-heap stored in ``heap[low : low + size]``."""
    at = size
    while at > 0:
        up = (at - 1) >> 1
        if heap[low + up] <= item:
            break
        heap[low + at] = heap[low + up]
        at = up
    heap[low + at] = item


def pop(heap: MutableSequence[int], low: int, size: int) -> int:
    """Pop the smallest item from the min-heap stored in ``heap[low : low + size]``."""
    first = heap[low]
    size -= 1
    if size > 0:
        item = heap[low + size]
        at = 0
        while True:
            down = 2 * at + 1
            if down >= size:
                break
            if down + 1 < size and heap[low + down + 1] < heap[low + down]:
                down += 1
            if item <= heap[low + down]:
                break
            heap[low + at] = heap[low + down]
            at = down
        heap[low + at] = item
    return first


def alternate(
    start: Sequence[int],
    begin: Sequence[int],
    end: Sequence[int],
    releases: Sequence[int],
    by_end: Sequence[int],
    done: MutableSequence[int],
    acquire_heap: MutableSequence[int],
    release_heap: MutableSequence[int],
    bad: MutableSequence[int],
    late: int,
) -> int:
    """Check that each lock has a linearization in which acquires and releases alternate.

    Returns the number of locks (keys) that have none.

    - ``start``, ``begin``, ``end``: the offset of each key's operations, and their invocation and completion times.
    - ``releases``: 1 for a release, 0 for an acquire.
    - ``by_end``: the operation indexes, sorted by key and then by completion time.
    - ``late``: the value of ``end`` for an operation with an unknown outcome.
    - ``bad``: output; for each key, the operation that could not be linearized, or -1.
    - ``done`` (zeroed, one entry per history op) and the heaps (one entry per operation) are scratch space.
    """
    count = 0
    for key in range(len(start) - 1):
        low = start[key]
        high = start[key + 1]
        coming = low
        acquires = 0
        frees = 0
        held = 0
        bad[key] = -1
        for place in range(low, high):
            number = by_end[place]
            if end[number] >= late:
                break
            while coming < high and begin[coming] < end[number]:
                if releases[coming]:
                    push(release_heap, low, frees, end[coming])
                    frees += 1
                else:
                    push(acquire_heap, low, acquires, end[coming])
                    acquires += 1
                coming += 1
            if done[end[number]]:
                continue
            # This operation is completing, so it must take effect now. If the lock is in the wrong state for it,
            # first apply the pending opposite operation that completes soonest.
            if releases[number]:
                if not held:
                    if not acquires:
                        bad[key] = number
                        break
                    between = pop(acquire_heap, low, acquires)
                    if between < late:
                        done[between] = 1
                    acquires -= 1
                pop(release_heap, low, frees)
                frees -= 1
                held = 0
            else:
                if held:
                    if not frees:
                        bad[key] = number
                        break
                    between = pop(release_heap, low, frees)
                    if between < late:
                        done[between] = 1
                    frees -= 1
                pop(acquire_heap, low, acquires)
                acquires -= 1
                held = 1
        if bad[key] >= 0:
            count += 1
    return count


def numbered(
    start: Sequence[int],
    begin: Sequence[int],
    end: Sequence[int],
    least: Sequence[int],
    most: Sequence[int],
    late: Sequence[int],
    heap: MutableSequence[int],
    bad: MutableSequence[int],
) -> int:
    """Check that each counter's increments can be ordered to match its reads. Return how many counters fail.

    The caller derives time windows from the reads: with ``i = start[key] + n``, the counter must go from n to n + 1
    increments between the times ``least[i]`` and ``most[i]``. Both arrays are sorted within each key. Each window is
    assigned the available increment that completes first.

    ``late[key]`` stands for infinity. ``bad[key]`` receives the time of a violation, or -1.
    """
    count = 0
    for key in range(len(start) - 1):
        low = start[key]
        high = start[key + 1]
        coming = low
        waiting = 0
        bad[key] = -1
        for place in range(low, high):
            if most[place] < late[key] and most[place] <= least[place]:
                bad[key] = least[place]
                break
            while coming < high and begin[coming] < most[place]:
                push(heap, low, waiting, end[coming])
                waiting += 1
                coming += 1
            if not waiting:
                if most[place] < late[key]:
                    bad[key] = most[place]
                break
            soonest = pop(heap, low, waiting)
            waiting -= 1
            if soonest < least[place]:
                bad[key] = least[place]
                break
        if bad[key] >= 0:
            count += 1
    return count
