"""Inner loops of the rw-register checker: matching reads to writes, ordering versions and building dependency edges.

A version is an integer id for a (key, value) pair; version k is the initial state of key k. Most arrays are indexed
by micro-operation m, a single read or write.
"""

from __future__ import annotations

from collections.abc import MutableSequence, Sequence

R = 0

RW = 2
FAN = 5

NOTHING = 0
EXTERNAL = 1
INNER = 2
CONTRADICTS = 3

MASK = 0xFFFF_FFFF_FFFF_FFFF
MIX = 0x9E37_79B9_7F4A_7C15
MIX2 = 0xBF58_476D_1CE4_E5B9


def mixed(key: int, word: int) -> int:
    state = (((key + 1) * MIX) & MASK) ^ (word & MASK)
    state = (state * MIX2) & MASK
    state ^= state >> 29
    state = (state * MIX) & MASK
    return state ^ (state >> 32)


def number(
    txns: Sequence[int],
    fs: Sequence[int],
    keys: Sequence[int],
    words: Sequence[int],
    initial: Sequence[int],
    known: Sequence[int],
    count: int,
    table: MutableSequence[int],
    version: MutableSequence[int],
) -> int:
    """Fill ``version`` with an id for each micro-operation's (key, value) pair, and return the number of ids.

    Ids below ``count``, the number of keys, stand for each key's initial value; ``initial`` marks the
    micro-operations with that value. Reads in unsuccessful transactions get -1. ``table`` is a scratch hash table
    filled with -1, whose length is a power of two.
    """
    mask = len(table) - 1
    for m in range(len(fs)):
        key = keys[m]
        if fs[m] == R and not known[txns[m]]:
            version[m] = -1
            continue
        if initial[m]:
            version[m] = key
            continue
        word = words[m]
        slot = mixed(key, word) & mask
        while True:
            other = table[slot]
            if other < 0:
                table[slot] = m
                version[m] = count
                count += 1
                break
            if words[other] == word and keys[other] == key:
                version[m] = version[other]
                break
            slot = (slot + 1) & mask
    return count


def observe(
    txns: Sequence[int],
    fs: Sequence[int],
    keys: Sequence[int],
    version: Sequence[int],
    aborted: Sequence[int],
    stamp: MutableSequence[int],
    last: MutableSequence[int],
    seen: MutableSequence[int],
    wrote: MutableSequence[int],
    role: MutableSequence[int],
    later: MutableSequence[int],
    updates: MutableSequence[int],
    updated: MutableSequence[int],
    future: MutableSequence[int],
    writer: MutableSequence[int],
    ambiguous: MutableSequence[int],
) -> None:
    """Check each transaction's internal consistency, and find the writer of each version (key-value pair).

    Outputs per read with a known result:

    - ``role``: EXTERNAL for the transaction's first operation on the key, which shows what others wrote; INNER if the
      read returned what the transaction itself had read or written last; CONTRADICTS if it returned something else.
    - ``updated``: whether the transaction wrote the key afterwards.

    Outputs per write:

    - ``later``: whether the transaction writes the key again.
    - ``updates``: the transaction's external read of the key before its first write, or -1.
    - ``future``: whether the transaction read this value before writing it.

    ``writer`` receives each version's write, or -1; a non-aborted write takes precedence. ``ambiguous`` receives, per
    key, a write that duplicates another non-aborted transaction's value, or -1. The parameters ``stamp`` (initially
    -1) through ``wrote`` are per-key scratch arrays.
    """
    for m in range(len(fs)):
        key = keys[m]
        txn = txns[m]
        updates[m] = -1
        if stamp[key] != txn:
            stamp[key] = txn
            last[key] = -1
            seen[key] = -1
            wrote[key] = -1
        if fs[m] == R:
            if version[m] < 0:
                continue
            if last[key] < 0:
                role[m] = EXTERNAL
                seen[key] = m
                last[key] = m
            elif version[last[key]] == version[m]:
                role[m] = INNER
            else:
                role[m] = CONTRADICTS
            continue
        read = seen[key]
        if wrote[key] >= 0:
            later[wrote[key]] = 1
            updates[m] = updates[wrote[key]]
        elif read >= 0:
            updates[m] = read
            updated[read] = 1
        if read >= 0 and version[read] == version[m]:
            future[m] = 1
        wrote[key] = m
        last[key] = m
        other = writer[version[m]]
        if other < 0 or aborted[txns[other]]:
            writer[version[m]] = m
        elif not aborted[txn] and ambiguous[key] < 0:
            ambiguous[key] = m


def count_touches(
    txns: Sequence[int],
    keys: Sequence[int],
    usable: Sequence[int],
    stamp: MutableSequence[int],
    counts: MutableSequence[int],
) -> None:
    """Count, per key, the transactions that have a read or write marked in ``usable``.

    ``stamp`` is scratch space with one entry per key, initially -1.
    """
    for m in range(len(txns)):
        if usable[m] and stamp[keys[m]] != txns[m]:
            stamp[keys[m]] = txns[m]
            counts[keys[m]] += 1


def touch(
    txns: Sequence[int],
    keys: Sequence[int],
    usable: Sequence[int],
    version: Sequence[int],
    stamp: MutableSequence[int],
    cursor: MutableSequence[int],
    txn_of: MutableSequence[int],
    first: MutableSequence[int],
    last: MutableSequence[int],
) -> None:
    """Record, for each key and each transaction that accessed it, the ``first`` and ``last`` version accessed.

    The output is grouped by key; ``cursor`` initially holds each key's offset in it.
    """
    for m in range(len(txns)):
        if not usable[m]:
            continue
        key = keys[m]
        if stamp[key] != txns[m]:
            stamp[key] = txns[m]
            txn_of[cursor[key]] = txns[m]
            first[cursor[key]] = version[m]
            cursor[key] += 1
        last[cursor[key] - 1] = version[m]


def distinct(
    one: Sequence[int], two: Sequence[int], table: MutableSequence[int], keep: MutableSequence[int]
) -> None:
    """Deduplicate the pairs ``(one[i], two[i])`` by setting ``keep[i]`` at each first occurrence.

    ``table`` is a scratch hash table, all -1, whose length is a power of two.
    """
    mask = len(table) - 1
    for pair in range(len(one)):
        slot = mixed(one[pair], two[pair]) & mask
        while True:
            other = table[slot]
            if other < 0:
                table[slot] = pair
                keep[pair] = 1
                break
            if one[other] == one[pair] and two[other] == two[pair]:
                break
            slot = (slot + 1) & mask


def frontier(
    offsets: Sequence[int],
    begin: Sequence[int],
    end: Sequence[int],
    first: Sequence[int],
    last: Sequence[int],
    front: MutableSequence[int],
    pending: MutableSequence[int],
    earlier: MutableSequence[int],
    later: MutableSequence[int],
) -> int:
    """Infer the order of each key's versions from real time, and return the number of (earlier, later) pairs.

    Pairs that follow by transitivity are omitted.

    The input has one entry per key and transaction, grouped by key (``offsets``) and sorted by ``begin``. It gives
    the ``first`` and ``last`` version accessed, and an ``end`` of -1 if the outcome is unknown. Pairs are written to
    ``earlier`` and ``later`` as far as they fit. ``front`` and ``pending`` are scratch space for the largest key.
    """
    count = 0
    room = len(earlier)
    for key in range(len(offsets) - 1):
        fronts = 0
        waiting = 0
        for touch in range(offsets[key], offsets[key + 1]):
            # Keep only this transaction's immediate real-time predecessors in ``front``. Its order relative to older
            # transactions follows by transitivity.
            kept = 0
            for nth in range(waiting):
                other = pending[nth]
                if end[other] > begin[touch]:
                    pending[kept] = other
                    kept += 1
                    continue
                stay = 0
                for place in range(fronts):
                    if end[front[place]] > begin[other]:
                        front[stay] = front[place]
                        stay += 1
                front[stay] = other
                fronts = stay + 1
            waiting = kept
            for place in range(fronts):
                other = front[place]
                if last[other] != first[touch]:
                    if count < room:
                        earlier[count] = last[other]
                        later[count] = first[touch]
                    count += 1
            if end[touch] >= 0:
                # insertion sort: keep ``pending`` ordered by completion time
                place = waiting
                while place > 0 and end[pending[place - 1]] > end[touch]:
                    pending[place] = pending[place - 1]
                    place -= 1
                pending[place] = touch
                waiting += 1
    return count


def expand(
    earlier: Sequence[int],
    later: Sequence[int],
    ww: Sequence[int],
    rw: Sequence[int],
    txns: Sequence[int],
    version: Sequence[int],
    writer: Sequence[int],
    starts: Sequence[int],
    readers: Sequence[int],
    updates: Sequence[int],
    updated: Sequence[int],
    src: MutableSequence[int],
    dst: MutableSequence[int],
    cls: MutableSequence[int],
) -> int:
    """Add ww and rw dependency edges for each pair of versions where ``earlier[i]`` precedes ``later[i]``.

    The later version's writer gets an edge of type ``ww[i]`` from the earlier version's writer, and one of type
    ``rw[i]`` from each of its readers. The rw edge is omitted if both transactions read the earlier version and then
    wrote the key, because that is reported as a lost update.

    The reads of version v are ``readers[starts[v]:starts[v + 1]]``. Returns the number of edges, and stores as many
    as fit in ``src``, ``dst`` and ``cls``.
    """
    room = len(src)
    count = 0
    for pair in range(len(earlier)):
        one = writer[earlier[pair]]
        two = writer[later[pair]]
        if one >= 0 and txns[one] != txns[two]:
            if count < room:
                src[count] = txns[one]
                dst[count] = txns[two]
                cls[count] = ww[pair]
            count += 1
        read = updates[two]
        for at in range(starts[earlier[pair]], starts[earlier[pair] + 1]):
            m = readers[at]
            if txns[m] == txns[two]:
                continue
            if updated[m] and read >= 0 and version[read] == earlier[pair]:
                continue
            if count < room:
                src[count] = txns[m]
                dst[count] = txns[two]
                cls[count] = rw[pair]
            count += 1
    return count


def beginnings(
    txns: Sequence[int],
    version: Sequence[int],
    spans: Sequence[int],
    writes: Sequence[int],
    starts: Sequence[int],
    readers: Sequence[int],
    updates: Sequence[int],
    updated: Sequence[int],
    nodes: int,
    sizes: MutableSequence[int],
    src: MutableSequence[int],
    dst: MutableSequence[int],
    cls: MutableSequence[int],
) -> None:
    """Add rw edges from the readers of each key's initial state to all writers of the key.

    The committed writes of key k are ``writes[spans[k]:spans[k + 1]]``. Edges are written to ``src``, ``dst`` and
    ``cls`` as far as they fit, and ``sizes`` receives [edge count, node count].
    """
    room = len(src)
    edges = 0
    for key in range(len(spans) - 1):
        reading = starts[key + 1] - starts[key]
        writing = spans[key + 1] - spans[key]
        if reading == 0 or writing == 0:
            continue
        fan = -1
        if reading * writing > 2 * (reading + writing) + 16:
            # Two hub nodes replace the edges from every reader to every writer. Hub ``fan + 1`` leads to all writers.
            # Readers that also wrote use hub ``fan``, which omits them, so that they do not reach themselves.
            fan = nodes
            nodes += 2
            if edges < room:
                src[edges] = fan + 1
                dst[edges] = fan
                cls[edges] = FAN
            edges += 1
            for at in range(spans[key], spans[key + 1]):
                two = writes[at]
                read = updates[two]
                if edges < room:
                    src[edges] = fan + 1 if read >= 0 and version[read] == key else fan
                    dst[edges] = txns[two]
                    cls[edges] = FAN
                edges += 1
        for place in range(starts[key], starts[key + 1]):
            m = readers[place]
            if fan >= 0:
                if edges < room:
                    src[edges] = txns[m]
                    dst[edges] = fan if updated[m] else fan + 1
                    cls[edges] = RW
                edges += 1
                continue
            for at in range(spans[key], spans[key + 1]):
                two = writes[at]
                read = updates[two]
                if txns[two] == txns[m] or (updated[m] and read >= 0 and version[read] == key):
                    continue
                if edges < room:
                    src[edges] = txns[m]
                    dst[edges] = txns[two]
                    cls[edges] = RW
                edges += 1
    sizes[0] = edges
    sizes[1] = nodes
