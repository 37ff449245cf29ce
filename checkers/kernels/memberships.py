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
    """Find for every element the reads that had it first and last, and the last read that lacked it.

    Reads are in the order of their invocations. Read r of set ``read_key[r]`` returned the elements
    ``items[start[r]:start[r + 1]]``, and ended at position ``read_end[r]``. Each set numbers its own elements:
    element e belongs to set ``item_key[e]``.

    The other arrays are filled. They must begin with the value in brackets:

    - ``count`` (0) and ``last`` (-1), for each set: how many reads it has, and the last one.
    - ``present``, ``absent`` (-1), for each element: the last invoked read that had it, and that lacked it.
    - ``first`` (-1), for each element: the read with it that ended first.
    - ``twice`` (0), for each read: whether it has an element twice.
    - ``rank`` (-1), for each element: working memory.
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
