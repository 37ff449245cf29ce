"""Linearizability of stacks with unique elements (Lee, Mathur, arXiv 2410.04581).

An element is certainly on the stack from the end of its push to the start of its pop. The check is recursive:

- If the stack may be empty at some moment, split the history there and check both parts separately.
- Otherwise find an element that can be at the bottom, pushed first and popped last. Remove it and check the rest.
- If no such element exists, the history is not linearizable.

The caller must first remove the elements whose push and pop overlap.

Push ends and pop starts, sorted by time, are the *events*. Three range-minimum segment trees are indexed by event.
Node i has the children 2i and 2i + 1, and the leaves start at ``size``.

- ``pushes`` holds push start times, and ``pops`` holds negated pop end times. They yield the candidates for the
  bottom element; an entry is removed once it is found.
- ``least``, with the lazy increments ``more``, counts the elements certainly on the stack after each event.
"""

from __future__ import annotations

from collections.abc import MutableSequence, Sequence

FAR = 0x7FFF_FFFF_FFFF_FFFF


def cover(
    least: MutableSequence[int], more: MutableSequence[int], size: int, low: int, high: int, change: int
) -> None:
    """Add ``change`` to the leaves ``low:high`` of a segment tree with minima ``least`` and lazy increments
    ``more``.
    """
    if low >= high:
        return
    left = low + size
    right = high + size
    first = left
    last = right - 1
    while left < right:
        if left & 1:
            least[left] += change
            more[left] += change
            left += 1
        if right & 1:
            right -= 1
            least[right] += change
            more[right] += change
        left >>= 1
        right >>= 1
    first >>= 1
    while first:
        least[first] = min(least[2 * first], least[2 * first + 1]) + more[first]
        first >>= 1
    last >>= 1
    while last:
        least[last] = min(least[2 * last], least[2 * last + 1]) + more[last]
        last >>= 1


def uncovered(
    least: Sequence[int],
    more: Sequence[int],
    node: int,
    node_low: int,
    node_high: int,
    low: int,
    high: int,
    above: int,
) -> int:
    """Return the first leaf in ``low:high`` whose value is zero in the range-minimum segment tree ``least``, or -1.

    ``node`` spans the leaves ``node_low:node_high``, and ``above`` is the sum of its ancestors' lazy increments.
    """
    if node_high <= low or node_low >= high or least[node] + above > 0:
        return -1
    if node_high - node_low == 1:
        return node_low
    above += more[node]
    middle = (node_low + node_high) >> 1
    found = uncovered(least, more, 2 * node, node_low, middle, low, high, above)
    if found < 0:
        found = uncovered(least, more, 2 * node + 1, middle, node_high, low, high, above)
    return found


def put(tree: MutableSequence[int], size: int, at: int, value: int) -> None:
    """Set leaf ``at`` of a range-minimum segment tree to ``value``."""
    node = at + size
    tree[node] = value
    node >>= 1
    while node:
        tree[node] = min(tree[2 * node], tree[2 * node + 1])
        node >>= 1


def below(
    tree: Sequence[int], node: int, node_low: int, node_high: int, low: int, high: int, limit: int
) -> int:
    """Return the first segment tree leaf from ``low`` to ``high`` inclusive whose value is below ``limit``, or -1."""
    if node_high <= low or node_low > high or tree[node] >= limit:
        return -1
    if node_high - node_low == 1:
        return node_low
    middle = (node_low + node_high) >> 1
    found = below(tree, 2 * node, node_low, middle, low, high, limit)
    if found < 0:
        found = below(tree, 2 * node + 1, middle, node_high, low, high, limit)
    return found


def plant(
    push_begin: Sequence[int],
    pop_end: Sequence[int],
    order: Sequence[int],
    pushes: MutableSequence[int],
    pops: MutableSequence[int],
    least: MutableSequence[int],
) -> None:
    """Build three range-minimum segment trees: over push start times (``pushes``), negated pop end times (``pops``)
    and the number of elements certainly on the stack (``least``).
    """
    n = len(push_begin)
    size = len(pushes) >> 1
    for node in range(2 * size):
        pushes[node] = FAR
        pops[node] = FAR
    depth = 0
    for event in range(2 * n):
        element = order[event]
        if element < n:
            pushes[size + event] = push_begin[element]
            depth += 1
        else:
            pops[size + event] = -pop_end[element - n]
            depth -= 1
        least[size + event] = depth
    for node in range(size - 1, 0, -1):
        pushes[node] = min(pushes[2 * node], pushes[2 * node + 1])
        pops[node] = min(pops[2 * node], pops[2 * node + 1])
        least[node] = min(least[2 * node], least[2 * node + 1])


def tangles(
    push_begin: Sequence[int],
    pop_end: Sequence[int],
    position: Sequence[int],
    order: Sequence[int],
    rank: Sequence[int],
    pushes: MutableSequence[int],
    pops: MutableSequence[int],
    least: MutableSequence[int],
    more: MutableSequence[int],
    state: MutableSequence[int],
    parts: MutableSequence[int],
    ready: MutableSequence[int],
    failed: MutableSequence[int],
) -> int:
    """Find LIFO violations: groups of overlapping elements, none of which can be the bottom one. Return their count.

    Each of the n elements has two *events*, the end of its push and the start of its pop. Events are sorted by time.

    - ``position``: each event's position in the history.
    - ``order``: for each event, i if it is the push of element i, or n + i if it is the pop. ``rank`` is the inverse.
    - ``failed``: output; the last event of each violating group.

    The other mutable arrays are zeroed scratch space:

    - ``pushes``, ``pops``, ``least``, ``more``: segment trees over the events.
    - ``state``: flags per element: 1 if it can be pushed first, 2 if it can be popped last, 4 once it is removed.
    - ``parts`` (2n + 4 entries): the event ranges that remain to be checked.
    - ``ready`` (n + 1 entries): the bottom elements to remove next.
    """
    n = len(push_begin)
    size = len(pushes) >> 1
    plant(push_begin, pop_end, order, pushes, pops, least)
    count = 0
    todo = 2
    parts[0] = 0
    parts[1] = 2 * n - 1
    while todo:
        todo -= 2
        low = parts[todo]
        high = parts[todo + 1]
        while low <= high and state[order[low] - (n if order[low] >= n else 0)] & 4:
            low += 1
        while low <= high and state[order[high] - (n if order[high] >= n else 0)] & 4:
            high -= 1
        if low >= high:
            continue
        gap = uncovered(least, more, 1, 0, size, low, high, 0)
        if gap >= 0:
            parts[todo] = low
            parts[todo + 1] = gap
            parts[todo + 2] = gap + 1
            parts[todo + 3] = high
            todo += 4
            continue
        found = 0
        event = below(pushes, 1, 0, size, low, high, position[low])
        while event >= 0:
            put(pushes, size, event, FAR)
            element = order[event]
            state[element] |= 1
            if state[element] & 2:
                ready[found] = element
                found += 1
            event = below(pushes, 1, 0, size, low, high, position[low])
        event = below(pops, 1, 0, size, low, high, -position[high])
        while event >= 0:
            put(pops, size, event, FAR)
            element = order[event] - n
            state[element] |= 2
            if state[element] & 1:
                ready[found] = element
                found += 1
            event = below(pops, 1, 0, size, low, high, -position[high])
        if not found:
            failed[count] = high
            count += 1
            continue
        for at in range(found):
            element = ready[at]
            state[element] |= 4
            cover(least, more, size, rank[element], rank[n + element], -1)
        parts[todo] = low
        parts[todo + 1] = high
        todo += 2
    return count
