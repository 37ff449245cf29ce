"""Linear-time linearizability of registers with unique writes (Gibbons and Korach 1997, extended to compare-and-set).

- An operation *needs* a value (a read, a cas) and *puts* one (a write, a cas).
- The *source* of an observed value is the one operation that can have put it.
- A *cluster* is an operation that puts a value, with the reads of that value. The reads of the initial value have
  their own cluster, which began and ended before all others.
- A cas must directly follow the cluster of the value that it needs. A *block* is a whole chain of such clusters, so
  no other operation comes between its operations.
- ``low`` is the first end of a block's operations, and ``high`` is the last beginning.

A block A must come before a block B exactly if ``low(A) < high(B)``: some operation of A ended before some operation
of B began. An order exists exactly if two conditions hold:

1. Inside each block nothing runs backward: no read ends before its source begins, no operation of a later cluster
   ends before one of an earlier cluster begins, no two cas follow one cluster, and chains have no circles.
2. There are no two blocks of which each must come before the other.

These conditions suffice. Blocks have an order unless there is a cycle of blocks of which each must come before the
next. Suppose that the shortest cycle has more than two blocks:

- Let C be its block with the least ``low``, A the block before C in the cycle, and B the block before A.
- B must come before A, so ``low(B) < high(A)``. As ``low(C) <= low(B)``, C must come before A, too.
- But A must come before C. So A and C are a shorter cycle, which condition 2 excludes.

To check condition 2, each block gets a zone: a *forward* zone [low, high] if low < high, else a *backward* zone
[high, low]. Two forward zones contradict each other exactly if they overlap. A forward and a backward zone do so if
the backward one lies inside the forward one. Two backward zones never do. So one scan of all positions finds such a
pair.

An example: 1 is written from 0 to 2 and read from 8 to 9, and 2 is written from 4 to 5. The block of 1 has the
forward zone [2, 8], and that of 2 the backward zone [4, 5]. The second lies inside the first: 2 must have replaced 1
before 1 was read, so there is no order.

An operation with an unknown outcome ("crashed") may or may not have happened. It *counts* only if an operation that
counts observed its value; then it has no end. All completed operations count. If a value has several writers, those
that began after every observer had ended cannot be its source, and have their own clusters. If more than one remains,
the key is DECLINED and left to the general search.
"""

from __future__ import annotations

from collections.abc import MutableSequence, Sequence

CRASHED = 1 << 62

VALID = 0
INVALID = 1
DECLINED = 3

UNWRITTEN = 1
"""An operation needs a value that no operation can have written. Witness: this operation, and the completed one that
shows that it happened (itself, or one that observed its value, perhaps through a chain of crashed cas).
"""
EARLY = 2
"""a read ended before the operation that put its value began. Witness: both"""
TWICE = 3
"""two compare-and-sets replaced the same value, which was put only once. Witness: both"""
BACKWARD = 4
"""in a chain of compare-and-sets an operation ended before an earlier one began. Witness: its cluster"""
CIRCLE = 5
"""a chain of compare-and-sets leads back to its own beginning. Witness: a cluster on it"""
PAIR = 6
"""two blocks must each come before the other. Witness: the first cluster of each"""

SEVERAL = -2
"""the source of a value that several operations may have put"""


def decide(
    start: Sequence[int],
    owner: MutableSequence[int],
    begin: Sequence[int],
    end: Sequence[int],
    need: Sequence[int],
    put: Sequence[int],
    initial: int,
    late: MutableSequence[int],
    head: MutableSequence[int],
    source: MutableSequence[int],
    following: MutableSequence[int],
    low: MutableSequence[int],
    high: MutableSequence[int],
    child: MutableSequence[int],
    block: MutableSequence[int],
    mark: MutableSequence[int],
    now: MutableSequence[int],
    status: MutableSequence[int],
    witness: MutableSequence[int],
) -> int:
    """Check each register for linearizability and store the verdict in ``status``. Return the number of invalid keys.

    Operation i expects the value ``need[i]`` and writes ``put[i]``. A *cluster* is a write with the reads of its
    value, and a *block* is a chain of clusters linked by compare-and-sets.

    There are m operations in k keys, sorted by key (``start``) and beginning. The ``put`` of a read and the ``need``
    of a write are -1. ``witness`` is filled with three numbers for each invalid key: the reason, and two operations
    or clusters.

    The other arrays are working memory:

    - For each value: ``source``; ``late``, the last end of an operation that observed it (-1 if it is not needed,
      because no writer is in doubt); ``head``, the last operation that put it, if several did.
    - For each operation: ``owner``, its key; ``following``, or -1. While sources are sought, this is the previous
      operation that put the same value; afterwards it is the cluster to which the operation belongs.
    - For each cluster: ``low``, ``high``; ``child``, the cluster that must follow it; ``block``, the first cluster of
      its block, or -1 if its operation does not count. There are m + k clusters, and the last k are those of the
      initial values.
    - For each position: ``mark``, which must be 0.
    - For each key: ``now``, the latest forward zone in the scan.
    """
    keys = len(start) - 1
    m = len(begin)
    invalid = 0
    for value in range(len(late)):
        late[value] = -1
        head[value] = -1
        source[value] = -1
    for key in range(keys):
        first = start[key]
        last = start[key + 1]
        for i in range(first, last):
            owner[i] = key
        what = gather(
            first, last, m + key, begin, end, need, put, initial, late, head, source, following, witness, key
        )
        if what == VALID:
            what = cluster(
                first,
                last,
                m + key,
                begin,
                end,
                need,
                put,
                late,
                source,
                following,
                low,
                high,
                child,
                block,
                witness,
                key,
            )
        if what == VALID:
            what = chain(first, last, m + key, need, low, high, child, block, witness, key)
        status[key] = what
        now[key] = -1
        if what == INVALID:
            invalid += 1
        if what == VALID:
            draw(first, last, m + key, key, low, high, block, mark, now)
        if keys > 1:
            late[initial] = -1
            source[initial] = -1
            head[initial] = -1
            for i in range(first, last):
                value = need[i]
                if value >= 0:
                    late[value] = -1
                    source[value] = -1
                value = put[i]
                if value >= 0:
                    head[value] = -1
                    source[value] = -1
    return invalid + scan(owner, low, high, mark, now, status, witness)


def only(
    value: int,
    beginning: int,
    begin: Sequence[int],
    initial: int,
    late: Sequence[int],
    head: Sequence[int],
    following: Sequence[int],
) -> int:
    """Return the only write that an observed ``value`` can have come from; -1 if there is none, SEVERAL if it is
    ambiguous. The id ``beginning`` stands for the initial state.
    """
    found = -1
    if value == initial:
        found = beginning
    writer = head[value]
    while writer >= 0:
        if begin[writer] < late[value]:
            if found >= 0:
                return SEVERAL
            found = writer
        writer = following[writer]
    return found


def gather(
    first: int,
    last: int,
    beginning: int,
    begin: Sequence[int],
    end: Sequence[int],
    need: Sequence[int],
    put: Sequence[int],
    initial: int,
    late: MutableSequence[int],
    head: MutableSequence[int],
    source: MutableSequence[int],
    following: MutableSequence[int],
    witness: MutableSequence[int],
    key: int,
) -> int:
    """Fill ``source`` with the write that produced each observed value of one key.

    Returns DECLINED if a value has several possible writers, else INVALID if one has none, else VALID. DECLINED takes
    precedence so that a history is never decided when one of its prefixes was not.
    """
    what = VALID
    doubtful = False
    climbs = False
    source[initial] = beginning
    for i in range(first, last):
        value = put[i]
        if value >= 0:
            following[i] = -1
            if end[i] == CRASHED:
                doubtful = True
                if need[i] >= 0:
                    climbs = True
            writer = source[value]
            if writer == -1:
                source[value] = i
                continue
            doubtful = True
            if head[value] >= 0:
                following[i] = head[value]
            elif writer != beginning:
                following[i] = writer
            head[value] = i
            source[value] = SEVERAL
    if doubtful:
        for i in range(first, last):
            value = need[i]
            if value >= 0 and end[i] < CRASHED:
                late[value] = max(late[value], end[i])
    for i in range(first, last):
        value = need[i]
        if value < 0 or end[i] == CRASHED:
            continue
        at = i
        # A cas with an unknown outcome must have succeeded if its value was observed, so trace its expected value
        # too.
        while value >= 0:
            writer = source[value]
            if writer < 0:
                writer = only(value, beginning, begin, initial, late, head, following)
                if writer == SEVERAL:
                    return DECLINED
                if writer < 0:
                    what = INVALID
                    witness[3 * key] = UNWRITTEN
                    witness[3 * key + 1] = at
                    witness[3 * key + 2] = i
                    break
                source[value] = writer
            if not climbs or writer == beginning or end[writer] < CRASHED or need[writer] < 0:
                break
            at = writer
            value = need[writer]
            if late[value] == CRASHED:
                break
            late[value] = CRASHED
            if head[value] >= 0:
                # The value may now be observed later than before, so later writers may be its source, too.
                source[value] = SEVERAL
    return what


def cluster(
    first: int,
    last: int,
    beginning: int,
    begin: Sequence[int],
    end: Sequence[int],
    need: Sequence[int],
    put: Sequence[int],
    late: Sequence[int],
    source: Sequence[int],
    member: MutableSequence[int],
    low: MutableSequence[int],
    high: MutableSequence[int],
    child: MutableSequence[int],
    block: MutableSequence[int],
    witness: MutableSequence[int],
    key: int,
) -> int:
    """Group each write with the reads of its value, and compute the group's earliest completion (``low``) and latest
    invocation (``high``).

    ``child`` receives the cas that replaced the value, and ``block[i]`` is i if write i took effect, else -1. Returns
    INVALID if a read precedes its write or two compare-and-sets replaced the same value, else VALID.
    """
    low[beginning] = -1
    high[beginning] = -1
    child[beginning] = -1
    block[beginning] = beginning
    for i in range(first, last):
        block[i] = -1
        child[i] = -1
        member[i] = -1
        value = put[i]
        if value < 0:
            continue
        member[i] = i
        if end[i] < CRASHED:
            low[i] = end[i]
        elif late[value] >= 0 and source[value] == i:
            low[i] = CRASHED
        else:
            continue
        high[i] = begin[i]
        block[i] = i
    for i in range(first, last):
        value = need[i]
        if value < 0:
            continue
        if put[i] >= 0:
            if block[i] < 0:
                continue
            at = source[value]
            if child[at] >= 0:
                witness[3 * key] = TWICE
                witness[3 * key + 1] = child[at]
                witness[3 * key + 2] = i
                return INVALID
            child[at] = i
        elif end[i] < CRASHED:
            at = source[value]
            member[i] = at
            if end[i] < high[at] and at < beginning and end[i] < begin[at]:
                witness[3 * key] = EARLY
                witness[3 * key + 1] = i
                witness[3 * key + 2] = at
                return INVALID
            low[at] = min(low[at], end[i])
            high[at] = max(high[at], begin[i])
    return VALID


def chain(
    first: int,
    last: int,
    beginning: int,
    need: Sequence[int],
    low: MutableSequence[int],
    high: MutableSequence[int],
    child: Sequence[int],
    block: MutableSequence[int],
    witness: MutableSequence[int],
    key: int,
) -> int:
    """Merge each chain of compare-and-sets into the write that it starts from, updating that write's ``low``
    (earliest completion) and ``high`` (latest invocation).

    Returns INVALID if a chain contradicts real time or is circular, else VALID.
    """
    waiting = 0
    for i in range(first, last):
        if block[i] == i and need[i] >= 0:
            waiting += 1
    if waiting == 0:
        return VALID
    at = beginning
    i = first
    while True:
        if block[at] == at and (at == beginning or need[at] < 0):
            link = child[at]
            while link >= 0:
                if low[link] < high[at]:
                    witness[3 * key] = BACKWARD
                    witness[3 * key + 1] = link
                    witness[3 * key + 2] = at
                    return INVALID
                low[at] = min(low[at], low[link])
                high[at] = max(high[at], high[link])
                block[link] = at
                waiting -= 1
                link = child[link]
        if i == last:
            break
        at = i
        i += 1
    if waiting == 0:
        return VALID
    for i in range(first, last):
        if block[i] == i and need[i] >= 0:
            witness[3 * key] = CIRCLE
            witness[3 * key + 1] = i
            witness[3 * key + 2] = -1
            break
    return INVALID


def draw(
    first: int,
    last: int,
    beginning: int,
    key: int,
    low: Sequence[int],
    high: Sequence[int],
    block: Sequence[int],
    mark: MutableSequence[int],
    now: MutableSequence[int],
) -> None:
    """Record in ``mark`` where the zone of each write i starts, for the sweep in ``scan``.

    The zone is the interval between the earliest completion (``low``) and the latest invocation (``high``) of the
    write and the operations that depend on it. The mark is ``2 * (i + 1)``, plus 1 if ``high`` comes first.
    """
    if high[beginning] > low[beginning]:
        now[key] = beginning
    for i in range(first, last):
        if block[i] == i:
            if low[i] < high[i]:
                mark[low[i]] = 2 * (i + 1)
            else:
                mark[high[i]] = 2 * (i + 1) + 1


def scan(
    owner: Sequence[int],
    low: Sequence[int],
    high: Sequence[int],
    mark: Sequence[int],
    now: MutableSequence[int],
    status: MutableSequence[int],
    witness: MutableSequence[int],
) -> int:
    """Sweep through time to find two writes that, with their reads, must each precede the other.

    Marks their keys INVALID and returns the number of such keys.
    """
    found = 0
    several = len(now) > 1
    for at in range(len(mark)):
        what = mark[at]
        if what == 0:
            continue
        zone = what // 2 - 1
        key = owner[zone] if several else 0
        held = now[key]
        if held < 0 or at > high[held] or (what % 2 == 1 and low[zone] > high[held]):
            if what % 2 == 0:
                now[key] = zone
        elif status[key] == VALID:
            status[key] = INVALID
            witness[3 * key] = PAIR
            witness[3 * key + 1] = held
            witness[3 * key + 2] = zone
            found += 1
    return found
