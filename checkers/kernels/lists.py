"""Inner loops of the list-append checker: validating reads, ordering appends and building dependency edges.

Most arrays are indexed by micro-operation m, a single read or append. An append adds the element ``words[m]``. A
read's result is stored at ``p = places[m]``: its length is ``pool_word[p]``, and its first item is
``elements[p + 1]``.
"""

from __future__ import annotations

from collections.abc import MutableSequence, Sequence

APPEND = 1

WW = 0
WR = 1
RW = 2
FAN = 5

FURTHER = -1
CONTRADICTS = -2
NOTHING = -3

GARBAGE = -1
TWICE = -2

MASK = 0xFFFF_FFFF_FFFF_FFFF
MIX = 0x9E37_79B9_7F4A_7C15
MIX2 = 0xBF58_476D_1CE4_E5B9


def mixed(key: int, word: int) -> int:
    state = (((key + 1) * MIX) & MASK) ^ (word & MASK)
    state = (state * MIX2) & MASK
    state ^= state >> 29
    state = (state * MIX) & MASK
    return state ^ (state >> 32)


def observe(
    txns: Sequence[int],
    fs: Sequence[int],
    keys: Sequence[int],
    places: Sequence[int],
    words: Sequence[int],
    known: Sequence[int],
    pool_word: Sequence[int],
    elements: Sequence[int],
    stamp: MutableSequence[int],
    seen: MutableSequence[int],
    last: MutableSequence[int],
    count: MutableSequence[int],
    update: MutableSequence[int],
    base: MutableSequence[int],
    later: MutableSequence[int],
    updates: MutableSequence[int],
    updated: MutableSequence[int],
    previous: MutableSequence[int],
    top: MutableSequence[int],
) -> None:
    """Check that each transaction's reads are consistent with its own earlier reads and appends.

    Outputs per read:

    - ``base``: the length of the list, excluding the transaction's own appends. It is CONTRADICTS if the read is
      inconsistent, FURTHER if the transaction had already read the key, and NOTHING if there is no result.
    - ``updated``: whether the transaction's first append to the key is based on this read.

    Outputs per append:

    - ``later``: whether the transaction appends to the key again.
    - ``previous``: the transaction's previous append to the key, or -1.
    - ``updates``: the transaction's first read of the key if that preceded all its appends to the key, or else -1.

    ``top`` receives each key's longest read. The parameters ``stamp`` through ``update`` are per-key scratch arrays.
    ``stamp`` and ``top`` must be initialized to -1.
    """
    for m in range(len(fs)):
        key = keys[m]
        txn = txns[m]
        if stamp[key] != txn:
            stamp[key] = txn
            seen[key] = -1
            last[key] = -1
            count[key] = 0
            update[key] = -1
        first = seen[key]
        previous[m] = last[key]
        updates[m] = -1
        base[m] = NOTHING
        if fs[m] == APPEND:
            if last[key] >= 0:
                later[last[key]] = 1
            elif first >= 0:
                update[key] = first
                updated[first] = 1
            updates[m] = update[key]
            last[key] = m
            count[key] += 1
            continue
        if not known[txn]:
            continue
        place = places[m]
        size = pool_word[place] if place >= 0 else 0
        start = size - count[key]
        fits = start >= 0
        own = last[key]
        at = place + size
        while fits and own >= 0:
            fits = elements[at] == words[own]
            own = previous[own]
            at -= 1
        if fits and first >= 0:
            other = places[first]
            fits = start == base[first]
            at = 1
            while fits and at <= start:
                fits = elements[place + at] == elements[other + at]
                at += 1
        if not fits:
            base[m] = CONTRADICTS
        elif first >= 0:
            base[m] = FURTHER
        else:
            base[m] = start
            seen[key] = m
        best = top[key]
        if best < 0 or size > (pool_word[places[best]] if places[best] >= 0 else 0):
            top[key] = m


def prefixes(
    keys: Sequence[int],
    places: Sequence[int],
    base: Sequence[int],
    pool_word: Sequence[int],
    elements: Sequence[int],
    top: Sequence[int],
    strange: MutableSequence[int],
) -> int:
    """Set ``strange`` to 1 for each read that is not a prefix of its key's longest read. Return their count."""
    count = 0
    for m in range(len(keys)):
        if base[m] == NOTHING:
            continue
        place = places[m]
        longest = top[keys[m]]
        if place < 0 or longest == m:
            continue
        other = places[longest]
        for at in range(1, pool_word[place] + 1):
            if elements[place + at] != elements[other + at]:
                strange[m] = 1
                count += 1
                break
    return count


def index(
    txns: Sequence[int],
    fs: Sequence[int],
    keys: Sequence[int],
    words: Sequence[int],
    aborted: Sequence[int],
    table: MutableSequence[int],
    ambiguous: MutableSequence[int],
) -> None:
    """Fill the hash table ``table``, which maps (key, element) to the micro-operation that appended the element.

    If an element was appended twice, the append that did not abort is stored. If neither aborted, the second one is
    reported in ``ambiguous[key]``. ``table`` must initially be all -1, and its length must be a power of two.
    """
    mask = len(table) - 1
    for m in range(len(fs)):
        if fs[m] != APPEND:
            continue
        key = keys[m]
        word = words[m]
        slot = mixed(key, word) & mask
        while True:
            other = table[slot]
            if other < 0:
                table[slot] = m
                break
            if words[other] == word and keys[other] == key:
                if aborted[txns[other]]:
                    table[slot] = m
                elif not aborted[txns[m]] and ambiguous[key] < 0:
                    ambiguous[key] = m
                break
            slot = (slot + 1) & mask


def find(key: int, word: int, keys: Sequence[int], words: Sequence[int], table: Sequence[int]) -> int:
    """Look up the micro-operation that appended the element ``word`` to ``key``; return -1 if there is none."""
    mask = len(table) - 1
    slot = mixed(key, word) & mask
    while True:
        m = table[slot]
        if m < 0 or (words[m] == word and keys[m] == key):
            return m
        slot = (slot + 1) & mask


def order(
    keys: Sequence[int],
    words: Sequence[int],
    places: Sequence[int],
    elements: Sequence[int],
    table: Sequence[int],
    top: Sequence[int],
    offsets: Sequence[int],
    writers: MutableSequence[int],
    position: MutableSequence[int],
) -> None:
    """Derive the order of each key's appends from its longest read, ``top[key]``.

    ``writers[offsets[key] + i]`` receives the append that wrote the i-th element, GARBAGE if there is none, or TWICE
    if the element is a duplicate. ``position``, initially -1, receives each append's index in ``writers``.
    """
    for key in range(len(top)):
        low = offsets[key]
        high = offsets[key + 1]
        if low == high:
            continue
        place = places[top[key]] + 1
        for at in range(low, high):
            m = find(key, elements[place + at - low], keys, words, table)
            if m >= 0 and position[m] >= 0:
                writers[at] = TWICE
            else:
                writers[at] = m
                if m >= 0:
                    position[m] = at


def inspect(
    reads: Sequence[int],
    keys: Sequence[int],
    words: Sequence[int],
    places: Sequence[int],
    pool_word: Sequence[int],
    elements: Sequence[int],
    table: Sequence[int],
    failed: Sequence[int],
    met: MutableSequence[int],
    found: MutableSequence[int],
    strange: MutableSequence[int],
) -> None:
    """Diagnose the ``reads`` that are not a prefix of their key's longest read.

    - ``found`` receives flags per read: 1 for a duplicate element, 2 for an element that was never appended, 4 for an
      element whose append failed.
    - ``met`` (initially -1) receives, per append, the last of these reads that contains its element.
    - ``strange`` (initially 0) receives, per append, how many of these reads contain its element.
    """
    for number in range(len(reads)):
        m = reads[number]
        place = places[m]
        for at in range(place + 1, place + 1 + pool_word[place]):
            own = find(keys[m], elements[at], keys, words, table)
            if own < 0:
                found[number] |= 2
            elif met[own] == m:
                found[number] |= 1
            else:
                met[own] = m
                strange[own] += 1
                if failed[own]:
                    found[number] |= 4


def earliest(
    keys: Sequence[int],
    places: Sequence[int],
    base: Sequence[int],
    strange: Sequence[int],
    pool_word: Sequence[int],
    offsets: Sequence[int],
    first: MutableSequence[int],
) -> None:
    """Fill ``first``, initially all -1, with the earliest read that returned each element of each list."""
    for m in range(len(keys)):
        place = places[m]
        if base[m] == NOTHING or strange[m] or place < 0 or pool_word[place] == 0:
            continue
        low = offsets[keys[m]]
        if low == offsets[keys[m] + 1]:
            continue
        at = low + pool_word[place] - 1
        if first[at] < 0:
            first[at] = m
    for key in range(len(offsets) - 1):
        best = -1
        for back in range(offsets[key + 1] - offsets[key]):
            at = offsets[key + 1] - 1 - back
            if best < 0 or (first[at] >= 0 and first[at] < best):
                best = first[at]
            first[at] = best


def around(
    offsets: Sequence[int],
    writers: Sequence[int],
    txns: Sequence[int],
    committed: Sequence[int],
    before: MutableSequence[int],
    after: MutableSequence[int],
) -> None:
    """Find, for each prefix of a key's list, the last committed append inside it and the first one after it.

    For the prefix of length n, they are stored at index ``offsets[key] + key + n`` of ``before`` and ``after``, with
    -1 for none. A read that returned this prefix must be ordered between these two appends.
    """
    for key in range(len(offsets) - 1):
        low = offsets[key]
        size = offsets[key + 1] - low
        last = -1
        before[low + key] = -1
        for at in range(size):
            m = writers[low + at]
            if m >= 0 and committed[txns[m]]:
                last = m
            before[low + key + at + 1] = last
        last = -1
        after[low + key + size] = -1
        for back in range(size):
            at = size - 1 - back
            m = writers[low + at]
            if m >= 0 and committed[txns[m]]:
                last = m
            after[low + key + at] = last


class Connection:
    """A builder of the ww, wr and rw dependency edges between list-append transactions.

    ``micro`` has arrays with an entry for each micro-operation:

    - ``txns``, ``fs``, ``keys``: its transaction, function and key.
    - ``base``, ``later``, ``updates``, ``updated``: how it relates to the rest of its transaction (see ``observe``).
    - ``span``: the length of the list that a read saw, or -1 for a read without edges.
    - ``strange``: whether a read is not a prefix of its key's longest read.
    - ``position``: the position of an append's element, or -1 if the longest read lacks it.

    The other arguments:

    - ``closed``: 1 for keys whose reads contradict one another. Their unread appends get no edges. A key to which an
      element was appended twice has no edges at all.
    - ``committed``: whether each transaction committed.
    - ``around``: each key's offset, and the nearest committed appends before and after each list position.
    - ``room``: scratch arrays: ``readers`` and ``unread`` (per key, all -1), ``following`` (per micro-operation).
    - ``nodes``: the next free id for hub nodes, which bundle many-to-many edges.

    An rw edge leads from a read to an append that it did not see. It is left out if another anomaly reports the case:

    - A lost update: two transactions read the same list, and both appended to it.
    - An intermediate read: the read saw only some of the other transaction's appends.
    """

    def __init__(
        self,
        micro: Sequence[Sequence[int]],
        closed: Sequence[int],
        committed: Sequence[int],
        around: tuple[Sequence[int], Sequence[int], Sequence[int]],
        room: tuple[MutableSequence[int], MutableSequence[int], MutableSequence[int]],
        nodes: int,
    ) -> None:
        self.txns, self.fs, self.keys, self.base, self.span, self.strange, self.later = micro[:7]
        self.updates, self.updated, self.position = micro[7:]
        self.closed, self.committed = closed, committed
        self.offsets, self.before, self.after = around
        self.readers, self.unread, self.following = room
        self.nodes = nodes
        self.edges = 0

    def run(self, src: MutableSequence[int], dst: MutableSequence[int], cls: MutableSequence[int]) -> None:
        """Write the edges to ``src``, ``dst`` and ``cls`` until these are full; ``self.edges`` counts all edges."""
        self.src, self.dst, self.cls = src, dst, cls
        for at in range(1, len(self.before)):
            one = self.before[at - 1]
            two = self.before[at]
            if one >= 0 and two >= 0 and one != two and self.keys[one] == self.keys[two]:
                self.join(self.txns[one], self.txns[two], WW)
        for number in range(len(self.fs)):
            m = len(self.fs) - 1 - number
            key = self.keys[m]
            if self.fs[m] != APPEND:
                self.read(m, key)
            elif self.position[m] < 0 and self.committed[self.txns[m]] and not self.closed[key]:
                self.following[m] = self.unread[key]
                self.unread[key] = m
        for key in range(len(self.readers)):
            if self.unread[key] >= 0 and not self.closed[key]:
                self.overwrite(key)

    def join(self, one: int, two: int, kind: int) -> None:
        """Add an edge of type ``kind`` from ``one`` to ``two``, ignoring self-loops."""
        if one == two:
            return
        if self.edges < len(self.src):
            self.src[self.edges] = one
            self.dst[self.edges] = two
            self.cls[self.edges] = kind
        self.edges += 1

    def read(self, m: int, key: int) -> None:
        """Add the edges of the read ``m``: wr from the last append that it saw, and rw to the next append.

        If no next append is known, the read is queued so that ``overwrite`` can link it to the appends nobody read.
        """
        low = self.offsets[key]
        if self.span[m] < 0 or self.strange[m] or self.span[m] > self.offsets[key + 1] - low:
            return
        at = low + key + self.span[m]
        one = self.before[at]
        two = self.after[at]
        if one >= 0:
            self.join(self.txns[one], self.txns[m], WR)
        if two < 0:
            self.following[m] = self.readers[key]
            self.readers[key] = m
        elif not self.excused(m, one, two, low):
            self.join(self.txns[m], self.txns[two], RW)

    def overwrite(self, key: int) -> None:
        """Add the incoming edges of the appends to ``key`` that were never read.

        Each gets a ww edge from the writer of the last known element, and rw edges from that element's readers.
        """
        one = self.before[self.offsets[key + 1] + key]
        reading = 0
        writing = 0
        m = self.readers[key]
        while m >= 0:
            reading += 1
            m = self.following[m]
        two = self.unread[key]
        while two >= 0:
            writing += 1
            if one >= 0:
                self.join(self.txns[one], self.txns[two], WW)
            two = self.following[two]
        fan = -1
        if reading * writing > 2 * (reading + writing) + 16:
            fan = self.spread(key)
        m = self.readers[key]
        while m >= 0:
            self.miss(m, one, key, fan)
            m = self.following[m]

    def spread(self, key: int) -> int:
        """Add two hub nodes through which readers reach the appends to ``key`` that were never read.

        This avoids an edge from every reader to every writer. Returns the first hub's id, h. Hub h + 1 leads to all
        the writers. Hub h omits those that read the key's longest observed list before appending: conflicts among
        them are reported as lost updates and need no edges.
        """
        fan = self.nodes
        self.nodes += 2
        self.join(fan + 1, fan, FAN)
        two = self.unread[key]
        while two >= 0:
            self.join(fan + 1 if self.grouped(self.updates[two], key) else fan, self.txns[two], FAN)
            two = self.following[two]
        return fan

    def miss(self, m: int, one: int, key: int, fan: int) -> None:
        """Add rw edges from the read ``m`` to all appends to ``key`` that were never read.

        ``one`` is the last append that ``m`` saw, or -1. ``fan`` is a hub node leading to those appends, or -1.
        """
        txn = self.txns[m]
        low = self.offsets[key]
        middle = (
            one >= 0
            and self.txns[one] != txn
            and self.later[one]
            and self.position[one] == low + self.span[m] - 1
        )
        if fan >= 0 and self.base[m] >= 0 and not middle and (not self.updated[m] or self.grouped(m, key)):
            # One edge to a hub node replaces an edge to each writer. Hub ``fan + 1`` leads to all writers, so it
            # would create a false cycle if this transaction is one of them. Hub ``fan`` does not lead back to it.
            self.join(txn, fan if self.updated[m] else fan + 1, RW)
            return
        two = self.unread[key]
        while two >= 0:
            if not self.excused(m, one, two, low):
                self.join(txn, self.txns[two], RW)
            two = self.following[two]

    def grouped(self, m: int, key: int) -> bool:
        """Return whether read ``m`` saw exactly the longest observed list of ``key``; False if ``m`` is -1."""
        return m >= 0 and self.span[m] == self.offsets[key + 1] - self.offsets[key] and not self.strange[m]

    def excused(self, m: int, one: int, two: int, low: int) -> bool:
        """Return whether to omit the rw edge from read ``m`` to append ``two``, to avoid reporting one anomaly twice.

        The edge is omitted if the pair is an intermediate read or a lost update. ``one`` is the last append that
        ``m`` saw, or -1.
        """
        same = one >= 0 and self.txns[one] == self.txns[two]
        if same and self.later[one] and self.position[one] == low + self.span[m] - 1:
            return True
        other = self.updates[two]
        return (
            bool(self.updated[m])
            and other >= 0
            and self.span[other] == self.span[m]
            and not self.strange[other]
        )
