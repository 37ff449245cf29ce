"""Which writes a transaction must have seen, and which of these its reads missed.

A transaction must have seen the writes of all transactions in its past: those from which it read, the earlier ones of
its process, and the past of all these.

Reads are numbered by transaction, from ``starts[txn]`` on. Read r shows writes of the transactions
``by[low[r]:high[r]]``. The last of them wrote the version that the read returned. There are none if the read returned
the initial state. Of a transaction's writes of a key only the last one counts.

The versions of a key may have a known order, as those of a list. Then ``rank`` is the position of each write in it,
from 0 on, and ``shows`` is how many of the first versions a read shows. So the read misses the writes whose ``rank``
is ``shows`` or more. If the order is unknown, ``rank`` and ``shows`` are 0 everywhere, and a read misses all writes
except the one that it returned.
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
    """Compute vector clocks: ``clock[txn * width + p]`` is how many transactions of process p are in the past of a
    transaction.

    The transaction itself counts too. Reads and process order must have no cycle.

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

    Returns the number of pairs (writer, read), and stores as many as fit in ``writer`` and ``read``. Of each process
    only the last such write counts.

    ``wrote`` has the writers, grouped by key and process, each group in process order. Group g is
    ``wrote[groups[g]:groups[g + 1]]``, and key k has the groups from ``spans[k]`` to before ``spans[k + 1]``.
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
