# ruff: noqa: SIM102, SIM110 (loops and comparisons that C compilers like best)
"""Parsing histories from bytes into columns: the shared part of JSON (json_ops) and EDN (edn_ops).

This fast path handles only plain strings, integers safely within 64 bits, null, booleans, and lists and maps of
these. If an op contains anything else, the parser stops before it and returns ``SLOW``. The caller then passes the op
to a full fallback parser, which decides whether it is valid.

Strings are interned in an open-addressing hash table (32-bit FNV-1a), with their bytes stored in ``arena``. Maps are
sorted by key. The items of lists and maps go to the ``pool_*`` arrays, innermost first (checkers/columns.py). The
input ends with a zero byte, so loops need no bounds checks.
"""

from __future__ import annotations

from collections.abc import MutableSequence, Sequence

NIL = 0
BOOL = 1
INT = 2
STR = 4
LIST = 5
MAP = 6
LEN = 8

DONE = 0
SLOW = -1
FULL = -2  # the string table is full; the current op was not consumed
ROOM = -3  # the output arrays are full
BAD = -4  # invalid text between two ops

DIGITS_MAX = 18
"""numbers with this many digits always fit into 64 bits, and most with one digit more do"""
DEPTH_MAX = 200
SORTED_MAX = 64

FNV = 2166136261
FNV_PRIME = 16777619
MASK32 = 0xFFFFFFFF

# All keywords, concatenated. The parsers refer to each by a hard-coded offset and length.
NAMES = b"indextimeprocesstypefkeyvaluenodeerrorinvokeokfailinfonemesis#jepsen.history.Op{niltruefalsenull"
INDEX, TIME, PROCESS, TYPE, F, KEY, VALUE, NODE, ERROR = 0, 1, 2, 3, 4, 5, 6, 7, 8
REQUIRED = 31
"""the fields that every op must have, as bits: index, time, process, type and f"""

UNKNOWN_FIELD = 9


class Parser:
    """The base of the streaming JSON and EDN parsers, which write ops into column arrays supplied by the caller.

    - ``at``: the position in the buffer.
    - ``rows``, ``pool_used``: how many ops and list entries have been written.
    - ``row_base``, ``pool_base``: the same counts for all previous chunks.
    - ``close``: the bracket that ends the current list of ops, or 0.
    - ``default_f``: the function id for ops without an ``f`` field. If it is negative, an op that lacks ``index``,
      ``time``, ``process`` or ``f`` is left to the caller's fallback parser.
    - ``met``: a bit mask of the standard fields seen so far.
    - ``passed``: the interned names of the fields to skip.
    - ``by_hand``: 1 if every op needs the fallback parser, because the input uses field names in a nonstandard way.
    """

    def __init__(self) -> None:
        self.at = 0
        self.size = 0
        self.rows = 0
        self.room = 0
        self.row_base = 0
        self.pool_used = 0
        self.pool_base = 0
        self.top = 0
        self.word = 0
        self.close = 0
        self.comma = 0
        self.count = 0
        self.arena_used = 0
        self.token_end = 0
        self.token_hash = 0
        self.token_high = 0
        self.default_f = -1
        self.met = 0
        self.by_hand = 0
        self.passed_count = 0
        self.names: Sequence[int] = memoryview(NAMES)

    def buffer(self, data: Sequence[int], size: int) -> None:
        """Set the text to parse: ``data[:size]``, with ``data[size] == 0``."""
        self.data = data
        self.size = size
        self.at = 0

    def arrays(
        self,
        index: MutableSequence[int],
        time: MutableSequence[int],
        process: MutableSequence[int],
        type: MutableSequence[int],  # noqa: A002 (the field's name)
        f: MutableSequence[int],
        node: MutableSequence[int],
        kinds: MutableSequence[int],
        words: MutableSequence[int],
        pool_kind: MutableSequence[int],
        pool_word: MutableSequence[int],
        stack_kind: MutableSequence[int],
        stack_word: MutableSequence[int],
        frames: MutableSequence[int],
    ) -> None:
        """Set the output and scratch arrays, with capacity for n ops.

        ``kinds`` and ``words`` need 3n entries, for the type tags and payloads of key, value and error. The
        ``pool_*`` and ``stack_*`` arrays need one entry per input byte, and ``frames`` needs ``2 * DEPTH_MAX``.
        """
        self.index = index
        self.time = time
        self.process = process
        self.type = type
        self.f = f
        self.node = node
        self.kinds = kinds
        self.words = words
        self.pool_kind = pool_kind
        self.pool_word = pool_word
        self.stack_kind = stack_kind
        self.stack_word = stack_word
        self.frames = frames
        self.room = len(index)

    def strings(
        self,
        slots: MutableSequence[int],
        hashes: MutableSequence[int],
        starts: MutableSequence[int],
        arena: MutableSequence[int],
    ) -> None:
        """Switch the string interning table to new arrays, and rehash the existing strings into ``slots``.

        The caller must have copied the old contents into ``hashes``, ``starts`` and ``arena``. ``slots`` must be all
        zeros, and its length must be a power of two and at least ``2 * len(hashes)``.
        """
        self.slots = slots
        self.hashes = hashes
        self.starts = starts
        self.arena = arena
        mask = len(slots) - 1
        for code in range(self.count):
            place = hashes[code] & mask
            while slots[place] != 0:
                place = (place + 1) & mask
            slots[place] = code + 1

    def pass_over(self, passed: Sequence[int], count: int) -> None:
        """Set the op fields to skip: ``passed[:count]`` holds their interned names.

        An op with any other unknown field is left to the fallback parser.
        """
        self.passed = passed
        self.passed_count = count

    def is_passed(self, start: int, size: int) -> bool:
        """Return whether ``data[start : start + size]`` names a field to skip."""
        for place in range(self.passed_count):
            begin = self.starts[self.passed[place]]
            if self.starts[self.passed[place] + 1] - begin == size:
                i = 0
                while i < size and self.arena[begin + i] == self.data[start + i]:
                    i += 1
                if i == size:
                    return True
        return False

    # ---- string interning

    def find(self, start: int, size: int, hashed: int, high: int) -> int:
        """Intern ``data[start : start + size]`` and return its id. ``high`` is the bitwise OR of its bytes.

        For a new string, returns SLOW if it is not ASCII, or FULL if the table has no space.
        """
        mask = len(self.slots) - 1
        place = hashed & mask
        while True:
            code = self.slots[place] - 1
            if code < 0:
                break
            if self.hashes[code] == hashed:
                begin = self.starts[code]
                if self.starts[code + 1] - begin == size:
                    i = 0
                    while i < size and self.arena[begin + i] == self.data[start + i]:
                        i += 1
                    if i == size:
                        return code
            place = (place + 1) & mask
        if high >= 128:
            return SLOW
        if self.count >= len(self.hashes) or self.arena_used + size > len(self.arena):
            return FULL
        for i in range(size):
            self.arena[self.arena_used + i] = self.data[start + i]
        return self.insert(place, size, hashed)

    def insert(self, place: int, size: int, hashed: int) -> int:
        """Register the ``size`` bytes just written to ``arena`` as a new string in hash bucket ``place``. Return its
        id.
        """
        code = self.count
        self.count += 1
        self.arena_used += size
        self.hashes[code] = hashed
        self.starts[code + 1] = self.arena_used
        self.slots[place] = code + 1
        return code

    def intern(self, size: int) -> int:
        """Intern the ``size`` bytes that the caller wrote at ``arena[arena_used:]``, and return the string's id."""
        hashed = FNV
        for i in range(size):
            hashed = ((hashed ^ self.arena[self.arena_used + i]) * FNV_PRIME) & MASK32
        mask = len(self.slots) - 1
        place = hashed & mask
        while True:
            code = self.slots[place] - 1
            if code < 0:
                return self.insert(place, size, hashed)
            if self.hashes[code] == hashed:
                begin = self.starts[code]
                if self.starts[code + 1] - begin == size:
                    i = 0
                    while i < size and self.arena[begin + i] == self.arena[self.arena_used + i]:
                        i += 1
                    if i == size:
                        return code
            place = (place + 1) & mask

    def less(self, left: int, right: int) -> bool:
        """Return whether one string comes before another, by code points (the order of UTF-8 bytes)."""
        i = self.starts[left]
        j = self.starts[right]
        i_end = self.starts[left + 1]
        j_end = self.starts[right + 1]
        while i < i_end and j < j_end:
            if self.arena[i] != self.arena[j]:
                return self.arena[i] < self.arena[j]
            i += 1
            j += 1
        return i == i_end and j < j_end

    def is_name(self, start: int, name: int, size: int) -> bool:
        """Return whether ``data[start:]`` begins with ``NAMES[name : name + size]``."""
        for i in range(size):
            if self.data[start + i] != self.names[name + i]:
                return False
        return True

    def field(self, start: int, size: int) -> int:
        """Return the id of the op field named ``data[start : start + size]``, or UNKNOWN_FIELD."""
        c = self.data[start]
        if c == 105:  # 'i': index
            found, name, length = 0, 0, 5
        elif c == 116:  # 't': time or type
            if self.data[start + 1] == 105:
                found, name, length = 1, 5, 4
            else:
                found, name, length = 3, 16, 4
        elif c == 112:  # 'p': process
            found, name, length = 2, 9, 7
        elif c == 102:  # 'f': the field f
            found, name, length = 4, 20, 1
        elif c == 107:  # 'k': key
            found, name, length = 5, 21, 3
        elif c == 118:  # 'v': value
            found, name, length = 6, 24, 5
        elif c == 110:  # 'n': node
            found, name, length = 7, 29, 4
        elif c == 101:  # 'e': error
            found, name, length = 8, 33, 5
        else:
            return UNKNOWN_FIELD
        if length != size or not self.is_name(start, name, length):
            return UNKNOWN_FIELD
        return found

    def type_of(self, start: int, size: int) -> int:
        """Parse an op type: return 0 to 3 for invoke, ok, fail and info, or SLOW (use the fallback parser)
        otherwise.
        """
        if size == 2 and self.is_name(start, 44, 2):
            return 1
        if size == 6 and self.is_name(start, 38, 6):
            return 0
        if size == 4 and self.is_name(start, 46, 4):
            return 2
        if size == 4 and self.is_name(start, 50, 4):
            return 3
        return SLOW

    def integer(self) -> int:
        """Parse an integer into ``self.word``. Return DONE, or SLOW if it needs the fallback parser.

        The caller must check the byte that follows.
        """
        negative = 0
        if self.data[self.at] == 45:  # minus sign
            negative = 1
            self.at += 1
        start = self.at
        number = 0
        while True:
            c = self.data[self.at]
            if c < 48 or c > 57:
                break
            if self.at - start >= DIGITS_MAX and (
                self.at - start > DIGITS_MAX or number >= 922337203685477580
            ):
                return SLOW  # may overflow 64 bits, so leave it to the fallback parser
            number = number * 10 + (c - 48)
            self.at += 1
        if self.at == start:
            return SLOW
        if self.data[start] == 48 and (self.at - start > 1 or negative):
            return SLOW
        self.word = -number if negative else number
        return DONE

    # ---- building lists and maps

    def push(self, kind: int, word: int) -> None:
        self.stack_kind[self.top] = kind
        self.stack_word[self.top] = word
        self.top += 1

    def fold(self, start: int, is_map: int) -> int:
        """Pop the value stack down to height ``start``, and store the popped values as one list or map.

        Sets ``self.word`` to its offset. Returns LIST or MAP, or SLOW for a map that needs the fallback parser.
        """
        size = self.top - start
        if is_map:
            if size & 1 or not self.sort(start, size):
                return SLOW
        place = self.pool_used
        self.pool_kind[place] = LEN
        self.pool_word[place] = size >> 1 if is_map else size
        for i in range(size):
            self.pool_kind[place + 1 + i] = self.stack_kind[start + i]
            self.pool_word[place + 1 + i] = self.stack_word[start + i]
        self.pool_used = place + 1 + size
        self.top = start
        self.word = self.pool_base + place
        return MAP if is_map else LIST

    def sort(self, start: int, size: int) -> bool:
        """Sort a map's entries on the stack by key. Return False for non-string or duplicate keys, or too many
        entries.
        """
        if size > 2 * SORTED_MAX:
            return False
        i = 0
        while i < size:
            if self.stack_kind[start + i] != STR:
                return False
            key = self.stack_word[start + i]
            kind = self.stack_kind[start + i + 1]
            word = self.stack_word[start + i + 1]
            j = i
            while j > 0 and self.less(key, self.stack_word[start + j - 2]):
                self.stack_word[start + j] = self.stack_word[start + j - 2]
                self.stack_kind[start + j + 1] = self.stack_kind[start + j - 1]
                self.stack_word[start + j + 1] = self.stack_word[start + j - 1]
                j -= 2
            if j > 0 and self.stack_word[start + j - 2] == key:
                return False
            self.stack_word[start + j] = key
            self.stack_kind[start + j + 1] = kind
            self.stack_word[start + j + 1] = word
            i += 2
        return True

    def write(
        self,
        index: int,
        time: int,
        process: int,
        type: int,  # noqa: A002 (the field's name)
        f: int,
        node: int,
    ) -> None:
        """Store an op's integer fields and advance to the next row. Its key, value and error must already be
        stored.
        """
        row = self.rows
        self.index[row] = index
        self.time[row] = time
        self.process[row] = process
        self.type[row] = type
        self.f[row] = f
        self.node[row] = node
        self.rows += 1
