"""Dictionary encoding: equal values get the same small integer id, in order of first appearance.

A value is a type tag (``kind``) and a payload (``word``). Lists and maps, whose items are stored in ``pool_kind`` and
``pool_word``, are compared by content (checkers/columns.py).
"""

from __future__ import annotations

from collections.abc import MutableSequence, Sequence

BOOL = 1
INT = 2
STR = 4
LIST = 5
MAP = 6

MASK = 0xFFFF_FFFF_FFFF_FFFF
MIX = 0x9E37_79B9_7F4A_7C15
MIX2 = 0xBF58_476D_1CE4_E5B9


def mixed(state: int, word: int) -> int:
    """Mix the integer ``word`` into a 64-bit hash state, in the style of splitmix64."""
    state = ((state ^ (word & MASK)) * MIX) & MASK
    state ^= state >> 29
    state = (state * MIX2) & MASK
    return state ^ (state >> 32)


def hashed(kind: int, word: int, pool_kind: Sequence[int], pool_word: Sequence[int]) -> int:
    """Hash an encoded value, recursing into lists and maps."""
    if kind not in (LIST, MAP):
        return mixed(kind, word)
    size = pool_word[word] * (1 if kind == LIST else 2)
    state = mixed(kind, size)
    for at in range(word + 1, word + 1 + size):
        state = mixed(state, hashed(pool_kind[at], pool_word[at], pool_kind, pool_word))
    return state


def same(kind: int, left: int, right: int, pool_kind: Sequence[int], pool_word: Sequence[int]) -> bool:
    """Return whether two encoded values of type ``kind`` are equal, recursing into lists and maps."""
    if left == right:
        return True
    if kind not in (LIST, MAP):
        return False
    size = pool_word[left]
    if size != pool_word[right]:
        return False
    if kind == MAP:
        size *= 2
    for at in range(1, size + 1):
        if pool_kind[left + at] != pool_kind[right + at]:
            return False
        if not same(pool_kind[left + at], pool_word[left + at], pool_word[right + at], pool_kind, pool_word):
            return False
    return True


def number(
    kinds: Sequence[int],
    words: Sequence[int],
    pool_kind: Sequence[int],
    pool_word: Sequence[int],
    table: MutableSequence[int],
    firsts: MutableSequence[int],
    codes: MutableSequence[int],
) -> int:
    """Assign consecutive ids to distinct values, given as type tags and payloads. Return the number of ids.

    - ``codes``: output; the id of each value.
    - ``firsts``: output; for each id, the index of its first occurrence.
    - ``table``: a scratch hash table filled with -1, whose length is a power of two and at least ``2 * len(words)``.
    """
    count = 0
    mask = len(table) - 1
    for at in range(len(words)):
        kind = kinds[at]
        word = words[at]
        place = hashed(kind, word, pool_kind, pool_word) & mask
        while True:
            code = table[place]
            if code < 0:
                table[place] = count
                firsts[count] = at
                codes[at] = count
                count += 1
                break
            first = firsts[code]
            if kinds[first] == kind and same(kind, words[first], word, pool_kind, pool_word):
                codes[at] = code
                break
            place = (place + 1) & mask
    return count


def survey(kinds: Sequence[int], words: Sequence[int], found: MutableSequence[int]) -> None:
    """Scan encoded values, and set ``found`` to [smallest integer, largest integer, bit mask of the type tags seen].

    If there are no integers, the range is [0, -1].
    """
    low = 0
    high = -1
    met = 0
    for at in range(len(kinds)):
        kind = kinds[at]
        met |= 1 << kind
        if kind == INT:
            word = words[at]
            if low > high:
                low = word
                high = word
            elif word < low:
                low = word
            elif word > high:
                high = word
    found[0] = low
    found[1] = high
    found[2] = met


def number_plain(
    kinds: Sequence[int],
    words: Sequence[int],
    integers: int,
    texts: int,
    table: MutableSequence[int],
    firsts: MutableSequence[int],
    codes: MutableSequence[int],
) -> int:
    """Assign consecutive ids to distinct nils, booleans, integers and strings, without hashing. Return the number of
    ids.

    ``table``, filled with -1, is indexed directly, which is cache-friendly: the integer n at ``n + integers``, and
    the i-th string at ``i + texts``. ``codes`` receives each value's id, and ``firsts`` each id's first occurrence.
    """
    count = 0
    for at in range(len(words)):
        kind = kinds[at]
        place = 0
        if kind == INT:
            place = words[at] + integers
        elif kind == STR:
            place = words[at] + texts
        elif kind == BOOL:
            place = words[at] + 1
        code = table[place]
        if code < 0:
            code = count
            table[place] = code
            firsts[count] = at
            count += 1
        codes[at] = code
    return count
