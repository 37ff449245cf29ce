"""Collecting the values that a register's operations expect and write, and replacing them by integer codes."""

from __future__ import annotations

from collections.abc import MutableSequence, Sequence

CRASHED = 1 << 62
NONE = -1

READ, WRITE, CAS, DELETE, MISMATCH = 1, 2, 3, 4, 5
"""Roles of operations (checkers/models/model.py). MISMATCH is a compare-and-set that failed because the register had
another value.
"""

NIL, BOOL, INT, STR, LIST = 0, 1, 2, 4, 5
INITIAL = 254
"""a kind that stands for the initial value"""
NOTHING = 255

LOW, HIGH, KINDS, COUNT, UNPAIRED, UNLIKE = 0, 1, 2, 3, 4, 5
"""Indexes in ``found``: the range of the integers, a bit for each kind that occurs, the number of values, the first
compare-and-set whose value is no pair (or NONE), and whether there are mismatches.
"""


def collect(
    roles: Sequence[int],
    f: Sequence[int],
    begin: Sequence[int],
    end: Sequence[int],
    value_kind: Sequence[int],
    value_word: Sequence[int],
    pool_kind: Sequence[int],
    pool_word: Sequence[int],
    kinds: MutableSequence[int],
    words: MutableSequence[int],
    found: MutableSequence[int],
) -> None:
    """Extract the value that each register operation expects and the value that it writes.

    The two values of operation i are stored in entries 2i and 2i + 1 of ``kinds`` (type tags) and ``words``
    (payloads). ``roles[f[i]]`` says whether it is a read, a write or a cas. For a failed cas (MISMATCH), entry 2i is
    the value that the register did *not* have. ``found`` receives summary statistics.
    """
    low = 0
    high = -1
    met = 0
    count = 0
    bad = NONE
    unlike = 0
    for i in range(len(f)):
        role = roles[f[i]]
        kinds[2 * i] = NOTHING
        kinds[2 * i + 1] = NOTHING
        if role == READ:
            at = end[i]
            if at == CRASHED:
                continue
            kinds[2 * i] = value_kind[at]
            words[2 * i] = value_word[at]
        elif role == WRITE:
            at = begin[i]
            kinds[2 * i + 1] = value_kind[at]
            words[2 * i + 1] = value_word[at]
        elif role == DELETE:
            kinds[2 * i + 1] = INITIAL
            continue
        elif role in (CAS, MISMATCH):
            at = begin[i]
            word = value_word[at]
            if value_kind[at] != LIST or pool_word[word] != 2:
                if bad == NONE:
                    bad = i
                continue
            kinds[2 * i] = pool_kind[word + 1]
            words[2 * i] = pool_word[word + 1]
            if role == MISMATCH:
                unlike = 1
            else:
                kinds[2 * i + 1] = pool_kind[word + 2]
                words[2 * i + 1] = pool_word[word + 2]
        else:
            continue
        for place in range(2 * i, 2 * i + 2):
            kind = kinds[place]
            if kind == NOTHING:
                continue
            count += 1
            met |= 1 << kind
            if kind == INT:
                word = words[place]
                if low > high:
                    low = word
                    high = word
                elif word < low:
                    low = word
                elif word > high:
                    high = word
    found[LOW] = low
    found[HIGH] = high
    found[KINDS] = met
    found[COUNT] = count
    found[UNPAIRED] = bad
    found[UNLIKE] = unlike


def number(
    kinds: Sequence[int],
    words: Sequence[int],
    integers: int,
    texts: int,
    initial: int,
    codes: Sequence[int],
    need: MutableSequence[int],
    put: MutableSequence[int],
) -> None:
    """Fill ``need`` and ``put`` with integer ids for the value that each register operation expects and writes.

    ``codes`` may supply precomputed ids, one per value. If it is empty, nil, false and true get the ids 0, 1 and 2,
    and integers and string indexes are shifted by the offsets ``integers`` and ``texts``. A delete writes
    ``initial``, the id of the register's initial value.
    """
    given = len(codes) > 0
    met = 0
    for place in range(len(kinds)):
        kind = kinds[place]
        code = NONE
        if kind == INITIAL:
            code = initial
        elif kind == NOTHING:
            pass
        elif given:
            code = codes[met]
            met += 1
        elif kind == INT:
            code = words[place] + integers
        elif kind == STR:
            code = words[place] + texts
        elif kind == BOOL:
            code = words[place] + 1
        else:
            code = 0
        if place % 2 == 0:
            need[place // 2] = code
        else:
            put[place // 2] = code


def set_apart(
    roles: Sequence[int], f: Sequence[int], need: MutableSequence[int], unlike: MutableSequence[int]
) -> None:
    """Move, for each failed compare-and-set, its expected value from ``need`` (the register must hold it) to
    ``unlike`` (the register must not hold it).
    """
    for i in range(len(f)):
        unlike[i] = NONE
        if roles[f[i]] == MISMATCH:
            unlike[i] = need[i]
            need[i] = NONE
