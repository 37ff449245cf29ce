"""A hash set of linearizability search states ("configurations") that prunes dominated states.

It is used by checkers/kernels/general_search_loop.py.
"""

from __future__ import annotations

from collections.abc import MutableSequence

from checkers.kernels.slots import longer, longer_words, numbers, words

MASK = 0xFFFF_FFFF_FFFF_FFFF
MIX = 0x9E37_79B9_7F4A_7C15
EMPTY = -1


class Configurations:
    """A hash set of search states, each a row of ``stride`` integers whose first ``keyed`` entries are the hash key.

    A row *dominates* another with the same key if none of its other entries is smaller. Dominated rows are dropped.
    """

    def __init__(self) -> None:
        self.stride = 1
        self.keyed = 1
        self.count = 0  # number of rows, including dominated ones
        self.alive = 0
        self.rows = words(64)
        self.gone = numbers(64)  # for each row: whether it is dominated
        self.place = numbers(64)  # for each row: its bucket in ``table``
        self.table = numbers(128)
        self.mask = 127
        for at in range(128):
            self.table[at] = EMPTY

    def shape(self, stride: int, keyed: int) -> None:
        """Empty the set, and set the row length to ``stride`` and the key length to ``keyed``."""
        self.clear()
        self.stride = stride
        self.keyed = keyed
        if len(self.rows) < stride * len(self.gone):
            self.rows = words(stride * len(self.gone))

    def clear(self) -> None:
        for row in range(self.count):
            self.table[self.place[row]] = EMPTY
        self.count = 0
        self.alive = 0

    def add(self, row: MutableSequence[int], at: int) -> int:
        """Insert the row that starts at ``row[at]``. Return its index, or EMPTY if an existing row equals or
        dominates it.
        """
        if 2 * (self.count + 1) > self.mask:
            self.grow()
        stride = self.stride
        keyed = self.keyed
        place = self.hashed(row, at)
        while self.table[place] != EMPTY:
            other = self.table[place] * stride
            same = True
            for k in range(keyed):
                if self.rows[other + k] != row[at + k]:
                    same = False
                    break
            if same:
                worse = False
                better = False
                for k in range(keyed, stride):
                    if row[at + k] < self.rows[other + k]:
                        worse = True
                    elif row[at + k] > self.rows[other + k]:
                        better = True
                if not better:
                    return EMPTY
                if not worse and not self.gone[self.table[place]]:
                    self.gone[self.table[place]] = 1
                    self.alive -= 1
            place = (place + 1) & self.mask
        number = self.count
        self.table[place] = number
        self.place[number] = place
        self.gone[number] = 0
        for k in range(stride):
            self.rows[number * stride + k] = row[at + k]
        self.count += 1
        self.alive += 1
        return number

    def hashed(self, row: MutableSequence[int], at: int) -> int:
        state = 0
        for k in range(self.keyed):
            state = ((state ^ row[at + k]) * MIX) & MASK
            state ^= state >> 32
        return state & self.mask

    def grow(self) -> None:
        size = 2 * (self.mask + 1)
        self.mask = size - 1
        self.table = numbers(size)
        for at in range(size):
            self.table[at] = EMPTY
        self.rows = longer_words(self.rows, (size // 2) * self.stride)
        self.gone = longer(self.gone, size // 2)
        self.place = longer(self.place, size // 2)
        for number in range(self.count):
            place = self.hashed(self.rows, number * self.stride)
            while self.table[place] != EMPTY:
                place = (place + 1) & self.mask
            self.table[place] = number
            self.place[number] = place

    def held(self) -> int:
        """Return the memory used, in bytes."""
        return 8 * (len(self.rows) + len(self.gone) + len(self.place) + len(self.table))
