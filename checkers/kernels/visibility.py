"""Finds reads that missed a write which their transaction should have seen.

A transaction must see all writes in its causal past: the transactions that it read from, the earlier transactions of
its process, and so on transitively. Only a transaction's last write to each key counts.

The reads of transaction t are numbered from ``starts[t]``. Read r observed the writes of the transactions
``by[low[r]:high[r]]``; the last of these wrote the returned version. The slice is empty for the initial state.

If a key's version order is known, as for a list, ``rank`` is each write's 0-based position in that order and
``shows`` is the number of versions that each read observed. A read missed a write if ``rank >= shows``. If the order
is unknown, both are 0, so a read counts as missing every write except the one that it returned.
"""

from __future__ import annotations

from collections.abc import MutableSequence, Sequence


def fractured(
    starts: Sequence[int],
    key: Sequence[int],
    low: Sequence[int],
    high: Sequence[int],
    by: Sequence[int],
    shows: Sequence[int],
    writes: Sequence[int],
    wrote: Sequence[int],
    rank: Sequence[int],
    met: MutableSequence[int],
    writer: MutableSequence[int],
    read: MutableSequence[int],
) -> int:
    """Find fractured reads: a transaction saw one write of another transaction, and missed another one of its writes.

    Returns the number of pairs (writer, read), and stores as many as fit in ``writer`` and ``read``. Transaction t
    wrote the keys ``wrote[writes[t]:writes[t + 1]]``. ``met`` must be -1 for each key.
    """
    room = len(writer)
    count = 0
    for txn in range(len(starts) - 1):
        first = starts[txn]
        for r in range(first, starts[txn + 1]):
            met[key[r]] = r
        for r in range(first, starts[txn + 1]):
            if low[r] == high[r] or by[high[r] - 1] == txn:
                continue
            other = by[high[r] - 1]
            for w in range(writes[other], writes[other + 1]):
                at = met[wrote[w]]
                if at < first or rank[w] < shows[at]:
                    continue
                if low[at] < high[at] and by[high[at] - 1] == other:
                    continue
                if count < room:
                    writer[count] = other
                    read[count] = at
                count += 1
    return count


def know(
    starts: Sequence[int],
    low: Sequence[int],
    high: Sequence[int],
    by: Sequence[int],
    before: Sequence[int],
    slot: Sequence[int],
    width: int,
    clock: MutableSequence[int],
    stack: MutableSequence[int],
    reads: MutableSequence[int],
    places: MutableSequence[int],
) -> None:
    """Compute a vector clock for each transaction.

    ``clock[t * width + p]`` counts the transactions of process p in the causal past of t, including t itself. The
    graph of reads-from and process order must be acyclic.

    - ``before``: the previous transaction of the process, or -1.
    - ``slot``: the process, or -1 for a transaction that did not happen.
    - ``clock``: must be 0 everywhere.
    - ``stack``, ``reads``, ``places``: working memory for each transaction.
    """
    for txn in range(len(slot)):
        reads[txn] = -1
    for root in range(len(slot)):
        if slot[root] < 0 or reads[root] >= 0:
            continue
        stack[0] = root
        depth = 1
        while depth > 0:
            txn = stack[depth - 1]
            missing = -1
            if reads[txn] < 0:
                reads[txn] = starts[txn]
                places[txn] = 0
                other = before[txn]
                if other >= 0 and reads[other] < 0:
                    missing = other
            while missing < 0 and reads[txn] < starts[txn + 1]:
                r = reads[txn]
                if low[r] + places[txn] >= high[r]:
                    reads[txn] += 1
                    places[txn] = 0
                    continue
                other = by[low[r] + places[txn]]
                places[txn] += 1
                if other >= 0 and reads[other] < 0:
                    missing = other
            if missing >= 0:
                stack[depth] = missing
                depth += 1
                continue
            depth -= 1
            own = txn * width
            other = before[txn]
            if other >= 0:
                for p in range(width):
                    clock[own + p] = clock[other * width + p]
            for r in range(starts[txn], starts[txn + 1]):
                for at in range(low[r], high[r]):
                    other = by[at]
                    if other < 0 or other == txn:
                        continue
                    theirs = other * width
                    if clock[own + slot[other]] >= clock[theirs + slot[other]]:
                        continue
                    for p in range(width):
                        clock[own + p] = max(clock[own + p], clock[theirs + p])
            clock[own + slot[txn]] += 1


def lacking(
    starts: Sequence[int],
    key: Sequence[int],
    low: Sequence[int],
    high: Sequence[int],
    by: Sequence[int],
    shows: Sequence[int],
    slot: Sequence[int],
    width: int,
    clock: Sequence[int],
    spans: Sequence[int],
    groups: Sequence[int],
    wrote: Sequence[int],
    rank: Sequence[int],
    writer: MutableSequence[int],
    read: MutableSequence[int],
) -> int:
    """Find reads that missed a write from their transaction's causal past, using the vector clocks in ``clock``.

    Returns the number of pairs (writer, read), and stores as many as fit in ``writer`` and ``read``. For each read,
    only the last missed write per process is reported.

    ``wrote`` has the writers, grouped by key and process, each group in process order. Group g is
    ``wrote[groups[g]:groups[g + 1]]``, and key k has the groups ``spans[k]:spans[k + 1]``.
    """
    room = len(writer)
    count = 0
    for txn in range(len(starts) - 1):
        for r in range(starts[txn], starts[txn + 1]):
            returned = by[high[r] - 1] if low[r] < high[r] else -1
            for group in range(spans[key[r]], spans[key[r] + 1]):
                first = groups[group]
                after = groups[group + 1]
                process = slot[wrote[first]]
                known = clock[txn * width + process]
                if process == slot[txn]:
                    known -= 1
                if returned >= 0 and clock[returned * width + process] >= known:
                    continue  # the usual case: the returned write follows all that is known of this process
                while first < after:
                    middle = (first + after) // 2
                    if clock[wrote[middle] * width + process] <= known:
                        first = middle + 1
                    else:
                        after = middle
                if first == groups[group]:
                    continue
                other = wrote[first - 1]
                if other == returned or rank[first - 1] < shows[r]:
                    continue
                if returned >= 0 and clock[returned * width + process] >= clock[other * width + process]:
                    continue
                if count < room:
                    writer[count] = other
                    read[count] = r
                count += 1
    return count
