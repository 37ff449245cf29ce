"""Linear-time linearizability of registers with unique writes (Gibbons and Korach 1997, extended to compare-and-set).

A *cluster* is a write or compare-and-set together with the reads of its value. The initial value counts as a write. A
compare-and-set must directly follow the cluster whose value it expects, so clusters form chains, called *blocks*,
that must be linearized without interruption.

Let ``low`` be a block's earliest completion and ``high`` its latest invocation; the interval between them is its
*zone*. Block A must precede block B if ``low(A) < high(B)``. The history is linearizable if and only if:

- each block is a simple chain, without branches or cycles, whose order agrees with real time; and
- no two blocks must each precede the other.

For example, suppose x is written during [0, 2] and read during [8, 9], and y is written during [4, 5]. Then each of
the two blocks must precede the other: x was overwritten before it was read.

Longer cycles need no check. If a cycle contains B -> A -> C, where C has the smallest ``low``, then
``low(C) <= low(B) < high(A)``, so A and C already form a cycle of two.

A write with an unknown outcome counts only if its value was observed, and is treated as never completing. If an
observed value could have come from several writes, the register is left to the general search.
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

    Operations are sorted by key, with offsets in ``start``, and then by invocation. ``put`` is -1 for a read, and
    ``need`` is -1 for a write. For each invalid key, ``witness`` receives a reason code and the two conflicting
    operations or clusters.

    The other arrays are scratch space:

    - Per value: ``source`` (its writer), ``late`` (its observers' latest completion, or -1 if not computed) and
      ``head`` (its last writer, if it has several).
    - Per operation: ``owner`` (its key) and ``following`` (the previous writer of the same value, or -1; later reused
      for the operation's cluster).
    - Per cluster: ``low`` (earliest completion), ``high`` (latest invocation), ``child`` (the next cluster) and
      ``block`` (its block's first cluster, or -1 if excluded). These have one entry per operation, followed by one
      per key for the initial value.
    - Per history position: ``mark``, which must be zeroed.
    - Per key: ``now`` (the block that currently occupies the register during the sweep).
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
    """Return the write that produced the observed ``value``: -1 if there is no candidate, SEVERAL if more than one.

    A write is a candidate if it was invoked before the value's last reader completed. The initial state counts as a
    write with the id ``beginning``.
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
    """Fill ``source`` with the write that produced each observed value of one register.

    Returns VALID if each value has exactly one possible writer, INVALID if a value has none, and DECLINED (this
    algorithm does not apply) if a value has several. DECLINED takes precedence over INVALID, so that whenever the
    algorithm applies to a history, it also applies to every prefix.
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
        # If a cas with an unknown outcome wrote the observed value, that cas must have succeeded. The value that it
        # expected then needs a writer too, so follow the chain backward.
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
                # The cas that expects this value has an unknown outcome, so it may have run arbitrarily late. Writes
                # that were ruled out as too late to supply the value become candidates again.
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
    """Form a cluster from each write and the reads of its value.

    For write i, ``low[i]`` and ``high[i]`` receive the cluster's earliest completion and latest invocation, and
    ``child[i]`` the compare-and-set that replaced the value. ``block[i]`` is set to i if the write is known to have
    taken effect, or else to -1.

    Returns INVALID if a read precedes its write or two compare-and-sets replaced the same value, else VALID.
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
    """Record where each block's time interval starts in ``mark``, so that ``scan`` can visit them without sorting.

    Block i consists of write i and the operations that depend on its value. Its interval lies between its earliest
    completion, ``low[i]``, and its latest invocation, ``high[i]``. If ``low[i]`` comes first, ``mark[low[i]]`` is set
    to ``2 * (i + 1)``. Otherwise ``mark[high[i]]`` is set to ``2 * (i + 1) + 1``.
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
    """Find pairs of blocks that cannot be ordered, because real time requires each to precede the other.

    A block is a write and the operations that depend on its value. Marks each key that has such a pair as INVALID,
    and returns the number of these keys.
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
