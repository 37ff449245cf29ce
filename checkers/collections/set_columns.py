"""The set operations of a history as NumPy arrays, for the checker "set-full".

An element that is never removed is checked by the last read that contains it and the last read that lacks it. This
takes O(n), where n counts the ops and the elements in all reads.

An element that is removed is checked against every read. It must not appear between two reads unless an add could
have taken effect in between, nor disappear unless a remove could have.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any, NamedTuple

import numpy as np

from checkers.collections.set_explanations import ADDS, Element, replica_of
from checkers.columns import FAIL, INT, LIST, NEMESIS, NIL, OK, Column, History, Int8, Int64
from checkers.faults import FINAL, PHASE
from checkers.formatting import canonical
from checkers.history import MalformedHistoryError
from checkers.kernels import memberships, view
from checkers.operations import Operation, Pairs, pair

REMOVES = frozenset({"remove"})
NEVER = 1 << 62
BLOCK = 1 << 20
"""The number of (removed element, read) pairs checked in one batch. This bounds memory use."""


class Table(NamedTuple):
    """Set operations as parallel arrays. ``key`` is the id of the set, ``element`` the id of the element."""

    begin: Int64
    end: Int64
    outcome: Int8
    key: Int64
    element: Int64

    def where(self, chosen: Any) -> Table:
        return Table(*(column[chosen] for column in self))


class Sets:
    """A history's sets, elements and operations, indexed by integer ids.

    ``reads`` holds the successful reads, sorted by set and then by invocation.

    - ``names``: the key of each set.
    - ``key``: the set of each element.
    - ``known``: the history position at which the element was first known to be in the set.
    - ``acknowledged``: the position at which an add of the element was first acknowledged.
    - ``present``: the last-invoked read that contained the element, or -1.
    - ``absent``: the same for the reads that lacked it.
    - ``first``: the earliest-completed read that contained the element, or -1.
    - ``final``: set -> node -> its last read of the final phase.
    """

    def __init__(self, history: History, final_from: int | None = None) -> None:
        """Assign ids to sets, elements and reads. Raises MalformedHistoryError if a read returned no list."""
        self.history = history
        self._decoded_reads: dict[int, Operation] = {}
        pairs = pair(history)
        f = history.f[pairs.begin]
        chosen = [
            np.flatnonzero(_function_mask(history, f, names))
            for names in (ADDS, REMOVES, frozenset({"read"}))
        ]
        key, firsts = history.codes(history.key, pairs.begin[np.concatenate(chosen)])
        self.names = [canonical(history[int(at)].key) for at in firsts]
        keys = np.split(key, np.cumsum([len(some) for some in chosen])[:-1])
        adds, removes, reads = (_table(pairs, some, of) for some, of in zip(chosen, keys, strict=True))
        reads = reads.where(reads.outcome == OK)
        self.reads = reads.where(np.argsort(reads.key, kind="stable"))
        self._assign_element_ids(adds, removes)
        self._locate_reads()
        self.final = self._final(final_from)

    def _assign_element_ids(self, adds: Table, removes: Table) -> None:
        """Assign an integer id to each element. Equal values in different sets get different ids."""
        history, reads = self.history, self.reads
        kind, word = history.value.kind[reads.end], history.value.word[reads.end]
        malformed = reads.end[(kind != LIST) & (kind != NIL)]
        if len(malformed):
            op = history[int(malformed.min())]
            raise MalformedHistoryError(
                f"op {op.index}: a read of a set must return a list, got {op.value!r}"
            )
        sizes = np.zeros(len(word), np.int64)  # Go writes an empty list as null
        sizes[kind == LIST] = history.pool.word[word[kind == LIST]]
        self.start = np.concatenate([[0], np.cumsum(sizes)]).astype(np.int64)
        at = np.arange(self.start[-1], dtype=np.int64) + np.repeat(word + 1 - self.start[:-1], sizes)
        asked = np.concatenate([adds.begin, removes.begin])
        kinds = np.concatenate([history.value.kind[asked], history.pool.kind[at]])
        words = np.concatenate([history.value.word[asked], history.pool.word[at]])
        del at
        codes, firsts = history.codes(Column(kinds, words))
        key = np.concatenate([adds.key, removes.key, np.repeat(reads.key, sizes)])
        if len(self.names) > 1:
            both = key * np.int64(len(firsts)) + codes
            codes, firsts = history.codes(Column(np.full(len(both), INT, np.uint8), both))
        self.value = Column(kinds[firsts], words[firsts])
        self.key = np.ascontiguousarray(key[firsts])
        self.adds = adds._replace(element=codes[: len(adds.begin)])
        self.removes = removes._replace(element=codes[len(adds.begin) : len(asked)])
        self.items = np.ascontiguousarray(codes[len(asked) :])

    def _locate_reads(self) -> None:
        """Find for each element the first and last reads that have it, and the last one that lacks it."""
        adds, reads, elements = self.adds, self.reads, len(self.key)
        none = np.full(elements, -1, np.int64)
        self.present, self.absent, self.first = none.copy(), none.copy(), none.copy()
        self.twice = np.zeros(len(reads.begin), np.uint8)
        memberships.place(
            view(reads.key),
            view(reads.end),
            view(self.start),
            view(self.items),
            view(self.key),
            view(np.zeros(len(self.names), np.int64)),
            view(np.full(len(self.names), -1, np.int64)),
            view(none),
            view(self.present),
            view(self.absent),
            view(self.first),
            view(self.twice),
        )
        self.seen = np.full(elements, NEVER, np.int64)
        was_read = self.first >= 0
        self.seen[was_read] = reads.end[self.first[was_read]]
        self.acknowledged = np.full(elements, NEVER, np.int64)
        ok = adds.outcome == OK
        np.minimum.at(self.acknowledged, adds.element[ok], adds.end[ok])
        self.known = np.minimum(self.seen, self.acknowledged)

    def _final(self, final_from: int | None) -> dict[int, dict[str, int]] | None:
        """Return set -> node -> number of its last read in the final phase; None if the history has no such phase."""
        history, reads = self.history, self.reads
        phases = np.flatnonzero((history.process == NEMESIS) & (history.f == history.code_of(PHASE))).tolist()
        values = ((at, history[at].value) for at in phases)
        since = next((at for at, v in values if isinstance(v, dict) and v.get("name") == FINAL), None)
        if since is None and final_from is not None:
            since = int(np.argmax(np.append(history.index >= final_from, values=True))) - 1
        if since is None:
            return None
        found: dict[int, dict[str, int]] = {}
        for number in np.flatnonzero(reads.begin > since).tolist():
            found.setdefault(int(reads.key[number]), {})[replica_of(self.read(number))] = number
        return found

    # --- queries --------------------------------------------------------------------------------------------

    def unexpected(self) -> Any:
        """Return a boolean mask of the elements that were read before any add of them began, ignoring failed adds."""
        tried = np.full(len(self.key), NEVER, np.int64)
        may = self.adds.outcome != FAIL
        np.minimum.at(tried, self.adds.element[may], self.adds.begin[may])
        return (self.seen < NEVER) & (tried > self.seen)

    def initial(self) -> Any:
        """Return a boolean mask of the elements that their set's first read had, before any add of them began."""
        tried = np.full(len(self.key), NEVER, np.int64)
        np.minimum.at(tried, self.adds.element, self.adds.begin)
        first = np.full(len(self.names), NEVER, np.int64)
        np.minimum.at(first, self.reads.key, self.reads.end)
        return (self.seen == first[self.key]) & (tried > self.seen)

    def begun(self, reads: Int64) -> Int64:
        """Return the history position at which each of ``reads`` was invoked. A read id of -1 gives -1."""
        begin = np.append(self.reads.begin, -1)
        found: Int64 = begin[reads]
        return found

    def lacking(self, known: Int64) -> Int64:
        """Count, for each element, the nodes whose final read lacks it although it was added before that read
        began.
        """
        lacking = np.zeros(len(self.key), np.int64)
        by_key = np.argsort(self.key, kind="stable")
        bounds = np.searchsorted(self.key[by_key], np.arange(len(self.names) + 1))
        has = np.full(len(self.key), -1, np.int64)
        for key, nodes in (self.final or {}).items():
            mine = by_key[bounds[key] : bounds[key + 1]]
            for number in nodes.values():
                has[self.items[self.start[number] : self.start[number + 1]]] = number
                lacking[mine[(known[mine] < self.reads.begin[number]) & (has[mine] != number)]] += 1
        return lacking

    def misread(
        self, elements: Int64, *, linearizable: bool, by_reads: bool = True
    ) -> Iterator[tuple[int, int, bool]]:
        """Yield (element, read, whether the read contained it) for elements that are wrongly present or absent.

        ``elements`` holds the ids of the elements that some client tried to remove. If ``linearizable``, every read
        is checked, and a read without an element proves that the element was absent. Otherwise only the final reads
        are checked. Unless ``by_reads``, only acknowledgements prove anything.
        """
        reads, span = self.reads, len(self.history) + 1
        final = sorted(number for nodes in (self.final or {}).values() for number in nodes.values())
        judged = np.arange(len(reads.begin)) if linearizable else np.array(final, np.int64)
        place = np.full(len(reads.begin), -1, np.int64)
        place[judged] = np.arange(len(judged))
        bounds = np.searchsorted(reads.key[judged], np.arange(len(self.names) + 1))
        removed = np.zeros(len(self.key), bool)
        removed[elements] = True
        held = np.flatnonzero(removed[self.items])
        item, having = self.items[held], np.repeat(np.arange(len(reads.begin)), np.diff(self.start))[held]
        sizes = np.diff(bounds)[self.key[elements]]
        for some in np.split(elements, np.flatnonzero(np.diff(np.cumsum(sizes) // BLOCK)) + 1):
            count = np.diff(bounds)[self.key[some]]
            element = np.repeat(some, count)
            base = np.zeros(len(self.key), np.int64)
            base[some] = np.cumsum(count) - count - bounds[self.key[some]]
            which = judged[np.arange(len(element)) - base[element]]
            mine = np.isin(item, some)
            of, by = item[mine], having[mine]
            has = np.zeros(len(element), bool)
            has[(base[of] + place[by])[place[by] >= 0]] = True
            lacks = ~has if linearizable and by_reads else np.zeros(len(has), bool)
            of, by = (of, by) if by_reads else (of[:0], by[:0])
            adds, removes = (t.where(np.isin(t.element, some)) for t in (self.adds, self.removes))
            there = _LatestBefore.from_observations(adds, of, reads.begin[by], reads.end[by], span)
            gone = _LatestBefore.from_observations(
                removes, element[lacks], reads.begin[which[lacks]], reads.end[which[lacks]], span
            )
            begin, end = reads.begin[which], reads.end[which]
            back = gone.before(element, begin) > _LatestBefore.from_updates(adds, span).before(element, end)
            lost = there.before(element, begin) > _LatestBefore.from_updates(removes, span).before(
                element, end
            )
            wrong = np.flatnonzero(np.where(has, back, lost))
            # Pick one read per element: the first that wrongly contains it, else the last that wrongly lacks it.
            wrong = wrong[np.lexsort((np.where(has[wrong], wrong, -wrong), ~has[wrong], element[wrong]))]
            for at in wrong[np.unique(element[wrong], return_index=True)[1]].tolist():
                yield int(element[at]), int(which[at]), bool(has[at])

    # --- explanations ---------------------------------------------------------------------------------------

    def has(self, read: int, element: int) -> bool:
        return bool((self.items[self.start[read] : self.start[read + 1]] == element).any())

    def element(self, number: int) -> Element:
        known = int(self.known[number])
        return Element(
            self.names[self.key[number]],
            self.history.decode(self.value.kind[number], self.value.word[number]),
            self._changes(self.adds, number),
            self._changes(self.removes, number),
            self.history[known] if known < NEVER else None,
            *(
                self.read(int(which[number])) if which[number] >= 0 else None
                for which in (self.first, self.present, self.absent)
            ),
        )

    def _changes(self, table: Table, element: int) -> list[Operation]:
        numbers = np.flatnonzero(table.element == element).tolist()
        return [self._operation(int(table.begin[n]), int(table.end[n])) for n in numbers]

    def read(self, number: int) -> Operation:
        """Return a read. It is decoded once, because it is long and many anomalies cite it."""
        if number not in self._decoded_reads:
            begin, end = int(self.reads.begin[number]), int(self.reads.end[number])
            self._decoded_reads[number] = self._operation(begin, end)
        return self._decoded_reads[number]

    def _operation(self, begin: int, end: int) -> Operation:
        history = self.history
        return Operation(history[begin], begin, *((history[end], end) if end >= 0 else ()))


class _LatestBefore(NamedTuple):
    """A per-element prefix-maximum table over (``at``, ``value``) pairs of history positions.

    ``before(element, p)`` returns the greatest ``value`` among the element's pairs with ``at`` < p. For example, with
    one (completion, invocation) pair per read, it returns the latest invocation of any read completed before p.

    Positions are encoded as element * span + position, so that one array serves all elements. ``at`` is sorted and
    ``value`` holds the running maximum, so a lookup is one binary search.
    """

    at: Int64
    value: Int64
    span: int

    @classmethod
    def of(cls, element: Int64, at: Int64, value: Int64, span: int) -> _LatestBefore:
        order = np.argsort(element * span + at, kind="stable")
        moments = np.maximum.accumulate((element * span + value)[order])
        return cls((element * span + at)[order], moments, span)

    @classmethod
    def from_observations(
        cls, done: Table, element: Int64, begin: Int64, end: Int64, span: int
    ) -> _LatestBefore:
        """Build a table of the successful updates in ``done`` and the reads given by ``element``, ``begin``, ``end``.

        Each of these operations proves an element present or absent. ``before(element, p)`` returns the latest
        invocation among those that completed before position p.
        """
        ok = done.where(done.outcome == OK)
        of, at = np.concatenate((ok.element, element)), np.concatenate((ok.end, end))
        return cls.of(of, at, np.concatenate((ok.begin, begin)), span)

    @classmethod
    def from_updates(cls, may: Table, span: int) -> _LatestBefore:
        """Build the table of adds or removes that may have happened.

        ``before(element, p)`` then looks at those that began before p, and returns the latest position at which one
        of them can have taken effect: its end, or the end of the history if its outcome is unknown.
        """
        may = may.where(may.outcome != FAIL)
        return cls.of(may.element, may.begin, np.where(may.outcome == OK, may.end, span - 1), span)

    def before(self, element: Int64, position: Int64) -> Int64:
        """Return the greatest ``value`` of an element's pairs with ``at`` less than ``position``; -1 for none."""
        low = element * self.span
        found = np.append(self.value, -1)[np.searchsorted(self.at, low + position) - 1]
        latest: Int64 = np.where(found >= low, found - low, -1)
        return latest


def _function_mask(history: History, f: Any, wanted: frozenset[str]) -> Any:
    return np.isin(f, [code for name in wanted if (code := history.code_of(name)) >= 0])


def _table(pairs: Pairs, chosen: Int64, key: Int64) -> Table:
    return Table(pairs.begin[chosen], pairs.end[chosen], pairs.outcome[chosen], key, key)
