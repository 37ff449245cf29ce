"""Flattening of encoded transactions, lists of [function, key, value], into arrays of micro-operations."""

from __future__ import annotations

from collections.abc import MutableSequence, Sequence

NIL = 0
STR = 4
LIST = 5

R = 0
APPEND = 1
W = 2

FINE = 0
NO_MICRO = 1
NO_FUNCTION = 2
NO_LIST = 3


def extract(
    words: Sequence[int],
    known: Sequence[int],
    pool_kind: Sequence[int],
    pool_word: Sequence[int],
    names: Sequence[int],
    lists: int,
    offsets: Sequence[int],
    txns: MutableSequence[int],
    fs: MutableSequence[int],
    key_kinds: MutableSequence[int],
    key_words: MutableSequence[int],
    value_kinds: MutableSequence[int],
    value_words: MutableSequence[int],
    problem: MutableSequence[int],
) -> int:
    """Flatten transactions into parallel output arrays, with one entry per read or write.

    Returns a bit mask of the element types in the lists that were read.

    - ``words``: the offset of each transaction in ``pool_kind`` and ``pool_word``, which store the items of all
      lists.
    - ``known``: whether each transaction succeeded, so that its reads have results.
    - ``names``: the string ids of "r", "append" and "w", or -1 for one that is absent or not allowed.
    - ``lists``: whether reads must return a list or nil.
    - ``offsets``: where each transaction starts in the output arrays.
    - ``problem``: receives [error code, transaction, micro-operation] for the first malformed input; extraction stops
      there.
    """
    mask = 0
    for txn in range(len(words)):
        out = offsets[txn]
        base = words[txn] + 1
        for at in range(base, base + pool_word[base - 1]):
            place = pool_word[at]
            if pool_kind[at] != LIST or pool_word[place] != 3:
                problem[0] = NO_MICRO
                problem[1] = txn
                problem[2] = at - base
                return mask
            name = pool_word[place + 1]
            if pool_kind[place + 1] != STR:
                name = -2
            if name == names[R]:
                f = R
            elif name == names[APPEND]:
                f = APPEND
            elif name == names[W]:
                f = W
            else:
                problem[0] = NO_FUNCTION
                problem[1] = txn
                problem[2] = at - base
                return mask
            kind = pool_kind[place + 3]
            word = pool_word[place + 3]
            if lists and f == R and known[txn]:
                if kind == LIST:
                    for entry in range(word + 1, word + 1 + pool_word[word]):
                        mask |= 1 << pool_kind[entry]
                elif kind != NIL:
                    problem[0] = NO_LIST
                    problem[1] = txn
                    problem[2] = at - base
                    return mask
            txns[out] = txn
            fs[out] = f
            key_kinds[out] = pool_kind[place + 2]
            key_words[out] = pool_word[place + 2]
            value_kinds[out] = kind
            value_words[out] = word
            out += 1
    return mask
