"""Linearizability of stacks with unique elements (Lee, Mathur, arXiv 2410.04581).

An element certainly was in the stack from the end of its push to the beginning of its pop. If there is a moment
without any such element, what came before it and what came after it can be decided apart. Otherwise one element must
have been at the bottom: its push may have come before the rest, and its pop after the rest. Such an element does not
constrain the others, so it is left out, and the rest is decided in the same way. If no element can have been at the
bottom, the history is not linearizable.

Elements that can be pushed and popped in one moment must have been left out before.

Events are the ends of pushes and the beginnings of pops, in order. So n elements have 2n events. Gap i lies between
event i and the next one. An element covers the gaps from the end of its push to the beginning of its pop.

There are three segment trees over the events. Below node i are nodes 2i and 2i + 1, and the leaves begin at ``size``.

- The first tree finds the push that began first, which may have come before the rest.
- The second tree finds the pop that ended last, which may have come after the rest. It holds negated ends, so that
  this is a minimum, too.
- The third tree counts how many elements cover each gap: ``least[i]`` is the minimum below node i, and ``more[i]`` is
  a number that was added to all gaps below node i.

A push or pop that was found is removed from its tree.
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
    """Return the first leaf in ``low:high`` of a segment tree whose count is zero (the stack may be empty), or -1.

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

    - ``position``: the position of each event.
    - ``order``: the element of each event, plus n for a pop.
    - ``rank``: entries i and n + i are the two events of element i.
    - ``failed``: filled with the last event of each group.

    The rest is working memory, which must be 0:

    - ``pushes``, ``pops``, ``least``, ``more``: the trees.
    - ``state``: for each element the sum of 1 if its push may have come before the rest, 2 if its pop may have come
      after the rest, and 4 if it is left out.
    - ``parts`` (2n + 4 entries): the first and last event of each group that is still to be decided.
    - ``ready`` (n + 1 entries): the elements that can be left out next.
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
