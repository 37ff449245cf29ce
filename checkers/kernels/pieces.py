"""Splitting of the strings that reads returned into the fragments ("pieces") that puts and appends wrote.

The strings are stored in a trie whose edges are fragments. The split is unique if no fragment is a prefix of another.
"""

from __future__ import annotations

from collections.abc import Sequence

from checkers.kernels.slots import longer, numbers

NONE = -1
READ, APPEND, PUT = 0, 1, 2
PARTS = {"read": READ, "get": READ, "append": APPEND, "put": PUT}
"""the functions by their effect on the object; all others have NONE"""
NIL, STR = 0, 4
"""kinds of values (checkers/columns.py)"""
FINE, STRANGE, NO_TEXT, EMPTY, ALIKE = 0, 1, 2, 3, 4
"""FINE if a key's operations can be split into pieces. Otherwise the reason: STRANGE for a function that does not
read, append or put; NO_TEXT for a written value that is no text; EMPTY for one that is empty; ALIKE if one piece is a
prefix of another.
"""


class Pieces:
    """A trie of the strings that reads returned. Each edge is a *fragment*: the argument of a put or an append.

    ``piece[i]`` is the fragment that operation i wrote. ``node[i]`` is the trie node of the string that it read, or
    NONE if that string cannot be built from fragments.

    Constructor arguments:

    - ``kind``, ``word``: the type tag and payload of each op's value.
    - ``parts``: READ, APPEND or PUT for each function id.
    - ``nil``, ``empty``: whether a read of the initial state may return nil, and whether it may return "".
    """

    def __init__(
        self,
        begin: Sequence[int],
        end: Sequence[int],
        f: Sequence[int],
        parts: Sequence[int],
        kind: Sequence[int],
        word: Sequence[int],
        strings: list[str],
        nil: bool,
        empty: bool,
    ) -> None:
        self.begin = begin
        self.end = end
        self.f = f
        self.parts = parts
        self.value_kind = kind
        self.value_word = word
        self.strings = strings
        self.nil = nil
        self.empty = empty
        count = len(begin) + 1
        room = numbers(8 * count)
        self.part = room[0:count]
        self.piece = room[count : 2 * count]
        self.node = room[2 * count : 3 * count]
        # for each put or append: the previous operation of the same type that wrote the same string, or NONE
        self.same = room[3 * count : 4 * count]
        # for each fragment (written string): the last operation that appended it, and the last that put it
        self.appended = room[4 * count : 5 * count]
        self.put = room[5 * count : 6 * count]
        self.root = room[6 * count : 7 * count]  # for each written fragment: its trie node, or NONE
        # for each written fragment: the trie node of the longest read result that starts with it
        self.tip = room[7 * count : 8 * count]
        self.pieces = 0
        self.recent = NONE  # cache: the first fragment of the most recently looked-up string
        self.tips: list[str] = []  # for each fragment: the longest string read that starts with it
        self.texts: list[str] = []  # fragment id -> its string
        self.nodes = 1  # number of trie nodes; node 0 is the empty string
        room = numbers(7 * count)
        self.parent = room[0:count]
        self.first = room[count : 2 * count]  # for each trie node: the first fragment of its string
        self.last = room[2 * count : 3 * count]
        self.size = room[3 * count : 4 * count]  # for each trie node: the length of its string
        self.depth = room[4 * count : 5 * count]  # for each trie node: its number of fragments
        self.child = room[5 * count : 6 * count]
        self.sibling = room[6 * count : 7 * count]
        self.parent[0] = NONE
        self.child[0] = NONE
        self.names: dict[str, int] = {}
        self.sizes: list[int] = []

    def cut(self, first: int, last: int) -> int:
        """Split each string read by operations ``first:last`` into the fragments that puts and appends wrote.

        Returns FINE, or a reason code if this algorithm cannot check these operations.
        """
        self.names = {}
        self.recent = NONE
        for i in range(first, last):
            part = self.part[i] = self.parts[self.f[i]]
            if part == NONE:
                return STRANGE
            if part != READ:
                at = self.begin[i]
                if self.value_kind[at] != STR:
                    return NO_TEXT
                text = self.strings[self.value_word[at]]
                found = self.names.get(text)
                if found is None:
                    found = self.names[text] = self.pieces
                    self.appended[self.pieces] = NONE
                    self.put[self.pieces] = NONE
                    self.root[self.pieces] = NONE
                    self.tips.append("")
                    self.texts.append(text)
                    self.pieces += 1
                piece: int = found
                self.piece[i] = piece
                if part == APPEND:
                    self.same[i] = self.appended[piece]
                    self.appended[piece] = i
                else:
                    self.same[i] = self.put[piece]
                    self.put[piece] = i
        self.sizes = sorted({len(text) for text in self.names})
        if len(self.sizes) > 0 and self.sizes[0] == 0:
            return EMPTY
        if len(self.sizes) > 1 and self.alike():
            return ALIKE
        for i in range(first, last):
            if self.part[i] == READ:
                at = self.end[i]
                kind = self.value_kind[at]
                self.node[i] = NONE
                if kind == STR:
                    self.node[i] = self.placed(self.strings[self.value_word[at]])
                elif kind == NIL and self.nil:
                    self.node[i] = 0
        return FINE

    def alike(self) -> bool:
        """Return whether one written fragment is a prefix of another."""
        before = None
        for text in sorted(self.names):
            if before is not None and text.startswith(before):
                return True
            before = text
        return False

    def placed(self, text: str) -> int:
        """Insert ``text`` into the trie and return its node, or NONE if it is not a concatenation of written
        fragments.
        """
        length = len(text)
        if length == 0:
            return 0 if self.empty else NONE
        first = self.recent
        if first == NONE or not (text.startswith(self.tips[first]) or self.tips[first].startswith(text)):
            first = self.next_piece(text, 0)
            if first == NONE:
                return NONE
            self.alone(first)
            self.recent = first
        longest = self.tips[first]
        node = self.tip[first]
        if longest.startswith(text):
            while self.size[node] > length:
                node = self.parent[node]
            return node if self.size[node] == length else NONE
        if not text.startswith(longest):
            node = self.root[first]
        while self.size[node] < length:
            piece = self.next_piece(text, self.size[node])
            if piece == NONE:
                return NONE
            node = self.grown(node, piece)
        if length > len(longest):
            self.tip[first] = node
            self.tips[first] = text
        return node

    def alone(self, piece: int) -> int:
        """Return the trie node for the string that consists only of the fragment ``piece``, creating it if needed."""
        if self.root[piece] == NONE:
            self.root[piece] = self.tip[piece] = self.grown(0, piece)
            self.tips[piece] = self.texts[piece]
        return self.root[piece]

    def next_piece(self, text: str, at: int) -> int:
        """Return the id of the written fragment that ``text[at:]`` starts with, or NONE."""
        for size in self.sizes:
            found = self.names.get(text[at : at + size])
            if found is not None:
                return found
        return NONE

    def grown(self, node: int, piece: int) -> int:
        """Return the child of trie node ``node`` for the fragment ``piece``, creating it if needed."""
        # Skip the linear scan for the root (node 0), which has many children; ``self.root`` indexes them.
        child = self.child[node] if node else NONE
        while child != NONE and self.last[child] != piece:
            child = self.sibling[child]
        if child != NONE:
            return child
        if self.nodes == len(self.parent):
            room = 2 * self.nodes
            self.parent = longer(self.parent, room)
            self.first = longer(self.first, room)
            self.last = longer(self.last, room)
            self.size = longer(self.size, room)
            self.depth = longer(self.depth, room)
            self.child = longer(self.child, room)
            self.sibling = longer(self.sibling, room)
        child = self.nodes
        self.nodes += 1
        self.parent[child] = node
        self.first[child] = self.first[node] if node else piece
        self.last[child] = piece
        self.size[child] = self.size[node] + len(self.texts[piece])
        self.depth[child] = self.depth[node] + 1
        self.child[child] = NONE
        self.sibling[child] = self.child[node]
        self.child[node] = child
        return child

    def text(self, node: int) -> str:
        """Return the string that a trie node represents."""
        pieces = []
        while node != 0:
            pieces.append(self.texts[self.last[node]])
            node = self.parent[node]
        pieces.reverse()
        return "".join(pieces)
