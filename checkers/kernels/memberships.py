"""For each element of a set, the first and last read that contained it and the last read that did not."""

from __future__ import annotations

from collections.abc import MutableSequence, Sequence


def place(
    read_key: Sequence[int],
    read_end: Sequence[int],
    start: Sequence[int],
    items: Sequence[int],
    item_key: Sequence[int],
    count: MutableSequence[int],
    last: MutableSequence[int],
    rank: MutableSequence[int],
    present: MutableSequence[int],
    absent: MutableSequence[int],
    first: MutableSequence[int],
    twice: MutableSequence[int],
) -> None:
    """Find, for each set element, the first and last reads that contained it, and the last read that did not.

    Reads are sorted by invocation. Read r of the set ``read_key[r]`` returned ``items[start[r]:start[r + 1]]`` and
    completed at ``read_end[r]``. Element e belongs only to the set ``item_key[e]``.

    Outputs (initialize ``count`` and ``twice`` to 0, and the others to -1):

    - ``count``, ``last``: each set's number of reads, and its last read.
    - ``present``, ``absent``: for each element, the last-invoked read with and without it.
    - ``first``: for each element, the earliest-completed read that contained it.
    - ``twice``: for each read, whether it contains a duplicate.
    - ``rank``: scratch space, one entry per element.
    """
    for read in range(len(read_key)):
        key = read_key[read]
        turn = count[key]
        before = last[key]
        for at in range(start[read], start[read + 1]):
            item = items[at]
            if present[item] == read:
                twice[read] = 1
                continue
            if rank[item] != turn - 1:
                absent[item] = before
            rank[item] = turn
            present[item] = read
            if first[item] < 0 or read_end[read] < read_end[first[item]]:
                first[item] = read
        count[key] = turn + 1
        last[key] = read
    for item in range(len(item_key)):
        key = item_key[item]
        if rank[item] != count[key] - 1:
            absent[item] = last[key]
