"""Do transactions on append-only lists satisfy an isolation level? ("list-append")

The method and the anomalies are Elle's (Kingsbury and Alvaro, VLDB 2020); a million transactions take seconds (see
checkers/txn).

Each violation is reported under one name:

- an aborted element is a dirty-update if a committed one follows it in the list, and G1a if it was only read;
- a read with unwritten, duplicate or aborted elements is not also reported as incompatible-order;
- a lost update or an intermediate read (G1b) is not reported again as the cycle that it forms;
- for cycles see checkers/txn/cycles.py.
"""

from __future__ import annotations

from collections.abc import Mapping
from functools import cached_property, partial
from typing import Any

import numpy as np

from checkers import options as shared
from checkers import undurable_reads
from checkers.columns import FAIL, Int32, columnar
from checkers.declarations import Detects, Requires, option_value
from checkers.formatting import canonical
from checkers.kernels import lists as kernel
from checkers.kernels import view
from checkers.options import PREFILLED
from checkers.record import Record
from checkers.result import Result
from checkers.txn.cycles import search
from checkers.txn.descriptions import AnomalyBuilder, named, shown, text
from checkers.txn.graph import build
from checkers.txn.isolation import DEFAULT, FORBIDDEN, known, of_transactions, without_real_time
from checkers.txn.list_reasons import ListReasons
from checkers.txn.lists import CONTRADICTS, GARBAGE, NOTHING, TWICE, Lists, edges, reads_from, versions
from checkers.txn.micro import APPEND, Bools, Micro, extract, scratch
from checkers.txn.prefilled import without_prefixes
from checkers.txn.snapshots import Snapshots
from checkers.txn.verdict import AnomalyCollector, conclude
from checkers.txn.visibility import Visibility

ABORTED = 4
"""the finding of checkers/kernels/lists.py for a read whose only fault is an aborted element"""


class ListAppend:
    """Any anomaly that the model forbids makes the history invalid. Otherwise, appending the same element to a key
    twice makes the verdict unknown.

    Raises MalformedHistoryError for a malformed transaction, ValueError for an unknown model.
    """

    name = "list-append"
    requires = Requires("read-uncommitted", transactional=True)
    # A list keeps every write in view, whereas the next write to a register hides a lost or repeated one.
    detects = Detects(lost_writes=3, isolation=4, conflicts=20)
    functions = frozenset({"txn"})
    summary = "Do transactions on append-only lists satisfy an isolation level?"
    guarantee = "Transactions satisfy their isolation level."
    initial_state = "empty"
    accepts = (
        shared.MODEL.using("the isolation level", DEFAULT),
        undurable_reads.OPTION,
        PREFILLED.using(
            "whether lists start with unknown elements, which explanations then leave out", False
        ),
    )
    anomalies = of_transactions(lambda name: name != "cyclic-versions")
    final_violations = True

    def check(self, record: Record) -> Result:
        is_strict = option_value(self, record.options, "unacknowledged_converge")
        return undurable_reads.check_durable(record, self._check, is_strict=is_strict)

    def _check(self, record: Record) -> Result:
        micro = extract(columnar(record.history), "append")
        if option_value(self, record.options, "prefilled"):
            micro = without_prefixes(micro)
        return judge(self.name, micro, record.options)


def judge(checker: str, micro: Micro, options: Mapping[str, Any]) -> Result:
    """Check list-append transactions against ``options["model"]``, and name the result ``checker``."""
    model = known(str(options.get("model") or DEFAULT))
    model = model if micro.history.is_timed else without_real_time(model)
    forbidden = FORBIDDEN[model]
    found = versions(micro, contradictions="internal" not in forbidden, dirty="G1a" not in forbidden)
    src, dst, cls, nodes = edges(found)
    graph = build(micro, src, dst, cls, nodes, process="G0-process" in forbidden)
    cycles = search(graph, forbidden)
    visibility = Visibility(micro, ListReasons(found))
    snapshots = Snapshots(micro, visibility)
    collector = AnomalyCollector(AnomalyBuilder(micro, snapshots), forbidden)
    NonCycleAnomalies(found, collector).judge()
    if not collector.counts and not cycles.counts and "G-single" not in forbidden:
        cycles = visibility.search(graph, forbidden, partial(reads_from, found)) or cycles
    if not collector.counts and not cycles.counts:
        cycles = snapshots.search(graph, forbidden) or cycles
    why = unknown_lists(found) or visibility.unknown
    more = {"keys": len(np.unique(micro.key)), "reads": int(np.count_nonzero(found.base != NOTHING))}
    return conclude(checker, model, micro, graph, collector, cycles, why, more, snapshots.skipped)


def unknown_lists(found: Lists) -> str:
    """Return why the history is not valid even without anomalies, for example that nothing was read; else ""."""
    micro = found.micro
    if not micro.known.any():
        return "no transaction committed"
    ambiguous = np.flatnonzero(found.ambiguous >= 0)
    if len(ambiguous):
        m = int(found.ambiguous[ambiguous].min())
        key, element = text(micro.key_of(m)), text(micro.value_of(m))
        return f"element {element} was appended twice to key {key}, so the versions of that key are ambiguous"
    if (found.base == NOTHING).all():
        return "no committed transaction read anything"
    return ""


class NonCycleAnomalies:
    """Detects the list-append anomalies that are not cycles, such as aborted reads and lost updates."""

    def __init__(self, found: Lists, out: AnomalyCollector) -> None:
        self.found = found
        self.micro = found.micro
        self.out = out
        self.aborted = found.micro.outcome == FAIL
        # for each element of each list: the transaction that appended it, or -1
        self.writer = np.where(found.writers >= 0, self.micro.txn[found.writers], -1)
        self.failed = (self.writer >= 0) & self.aborted[self.writer]
        self.not_prefix = np.flatnonzero(found.not_prefix)
        self.not_prefix = self.not_prefix[found.ambiguous[self.micro.key[self.not_prefix]] < 0]

    def judge(self) -> None:
        self._internal()
        self._future()
        self._unwritten()
        self._dirty()
        self._non_prefix_reads()
        self._report_reordered()
        self._lost_despite_repeats()
        self._intermediate()
        self._lost()
        self._cursor()

    def _key(self, m: int) -> Any:
        return self.micro.key_of(m)

    def _list(self, m: int) -> list[Any]:
        return self.micro.value_of(m) or []

    def _txn(self, m: int) -> int:
        return int(self.micro.txn[m])

    def _internal(self) -> None:
        for m in self.out.add_indexes("internal", np.flatnonzero(self.found.base == CONTRADICTS)):
            key = self._key(m)
            expected = self._expected(int(m))
            sentence = (
                f"T1 read {named(key)} as {shown(self._list(m))}, but its own earlier reads and appends imply "
                f"{shown(expected)}."
            )
            self.out.report("internal", [self._txn(m)], sentence, key)

    def _expected(self, m: int) -> list[Any]:
        """Return the list that read ``m`` should have seen, given its transaction's earlier reads and appends."""
        micro, found = self.micro, self.found
        base: list[Any] = ["..."]
        own: list[Any] = []
        for other in micro.of(self._txn(m)):
            if other == m:
                break
            if micro.key[other] != micro.key[m]:
                continue
            if micro.f[other] == APPEND:
                own.append(micro.value_of(other))
            elif found.base[other] >= 0:
                base = self._list(other)[: int(found.base[other])]
        return [*base, *own]

    def _future(self) -> None:
        """Report reads that return an element that their own transaction appends only later."""
        micro, found = self.micro, self.found
        read = found.updates
        good = np.flatnonzero((read >= 0) & (found.position >= 0))
        good = good[found.not_prefix[read[good]] == 0]
        inside = found.position[good] - found.offsets[micro.key[good]] < found.base[read[good]]
        odd = np.flatnonzero((read >= 0) & (found.met >= 0))
        odd = odd[found.not_prefix[read[odd]] != 0]
        odd = (
            odd[[self.micro.value_of(int(m)) in self._list(int(read[m])) for m in odd.tolist()]]
            if len(odd)
            else odd
        )
        early = self._contradicted()
        early |= {m: int(read[m]) for m in np.concatenate([good[inside], odd]).tolist()}
        early |= self.reordered[0]
        for m, read_ in self.out.add("future-read", sorted(early.items())):
            key, element = self._key(m), self.micro.value_of(m)
            sentence = (
                f"T1 read {named(key)} as {shown(self._list(read_), element)}, before it had appended "
                f"{text(element)} itself."
            )
            self.out.report("future-read", [self._txn(m)], sentence, key)

    def _contradicted(self) -> dict[int, int]:
        """Find reads that contradict their transaction's earlier steps and also contain an element that it appends
        later.

        Returns {append: read}, both as micro-operation indexes.
        """
        micro, found = self.micro, self.found
        early: dict[int, int] = {}
        reads = np.flatnonzero((found.base == CONTRADICTS) & (found.ambiguous[micro.key] < 0))
        for read in reads.tolist():
            for m in range(read + 1, int(micro.offsets[self._txn(read) + 1])):
                appended = micro.f[m] == APPEND and micro.key[m] == micro.key[read]
                if appended and micro.value_of(m) in self._list(read):
                    early.setdefault(m, read)
        return early

    def _unwritten(self) -> None:
        """Report elements that were read but never appended (garbage-read), appear twice in a list
        (duplicate-elements), or come from an aborted transaction (G1a). Only the first read of each such element is
        reported.
        """
        found = self.found
        garbage, twice = np.flatnonzero(found.writers == GARBAGE), np.flatnonzero(found.writers == TWICE)
        if not len(garbage) and not len(twice) and not self.failed.any() and not len(self.not_prefix):
            return
        for at in self.out.add_indexes("garbage-read", garbage):
            m, element = self._at(at)
            self._garbage(m, element)
        for m in self.out.add_indexes("duplicate-elements", np.unique(self.first[twice])):
            self._duplicate(int(m))
        aborted = np.flatnonzero(self.failed)
        # An aborted element followed by a committed one is reported as dirty-update instead of G1a.
        plain = (
            aborted[~self._followed_by_commit()[aborted]] if "dirty-update" in self.out.forbidden else aborted
        )
        for at in self.out.add_indexes("G1a", plain):
            m, element = self._at(at)
            self._aborted(m, element, int(self.writer[at]))

    @cached_property
    def first(self) -> Int32:
        """The first read that returned each element of each list, or -1."""
        found, micro = self.found, self.micro
        first = scratch(len(found.writers))
        kernel.earliest(
            view(micro.key),
            view(found.places),
            view(found.base),
            view(found.not_prefix),
            view(micro.history.pool.word),
            view(found.offsets),
            view(first),
        )
        return first

    def _at(self, position: int) -> tuple[int, Any]:
        """Return (first read that saw it, value) for the element at ``position`` in all keys' joined lists."""
        m = int(self.first[position])
        return m, self._list(m)[int(position) - int(self.found.offsets[self.micro.key[m]])]

    def _followed_by_commit(self) -> Bools:
        """Return a mask of the elements that a committed append follows, anywhere later in their list."""
        found = self.found
        key = np.repeat(np.arange(len(found.offsets) - 1), np.diff(found.offsets))
        topped: Bools = found.after[np.arange(len(found.writers)) + key + 1] >= 0
        return topped

    def _garbage(self, m: int, element: Any) -> None:
        key = self._key(m)
        seen = f"T1 read {named(key)} as {shown(self._list(m), element)}"
        sentence = f"{seen}, but no transaction appended {text(element)}."
        self.out.report("garbage-read", [self._txn(m)], sentence, key)

    def _aborted(self, m: int, element: Any, writer: int) -> None:
        key = self._key(m)
        seen = f"T2 read {named(key)} as {shown(self._list(m), element)}"
        sentence = f"{seen}, but T1, which appended {text(element)}, had failed."
        self.out.report("G1a", [writer, self._txn(m)], sentence, key)

    def _duplicate(self, m: int) -> None:
        key, elements = self._key(m), self._list(m)
        at = next(i for i, e in enumerate(elements) if e in elements[:i])
        element = elements[at]
        twice = f"as {shown(elements, element)}: {text(element)} appears twice."
        place = int(self.found.places[m]) + 1 + at
        append = self.found.find(int(self.micro.key[m]), int(self.found.elements[place]))
        if append < 0 or self._txn(append) == self._txn(m):
            return self.out.report("duplicate-elements", [self._txn(m)], f"T1 read {named(key)} {twice}", key)
        sentence = f"T1 appended {text(element)} to {named(key)}, and T2 read that key {twice}"
        return self.out.report("duplicate-elements", [self._txn(append), self._txn(m)], sentence, key)

    def _dirty(self) -> None:
        """Report committed appends whose element directly follows that of an aborted append in the list."""
        found = self.found
        if not self.failed.any():
            return
        key = np.repeat(np.arange(len(found.offsets) - 1), np.diff(found.offsets))
        committed = np.append(found.committed, [0])[self.writer] == 1
        at = np.flatnonzero(self.failed[:-1] & committed[1:] & (key[:-1] == key[1:])) + 1
        for position in self.out.add_indexes("dirty-update", at):
            one, two = int(found.writers[position - 1]), int(found.writers[position])
            name = self._key(two)
            sentence = (
                f"T1 failed, but T2 appended {text(self.micro.value_of(two))} to {named(name)} on top of T1's "
                f"element {text(self.micro.value_of(one))}."
            )
            self.out.report("dirty-update", [self._txn(one), self._txn(two)], sentence, name)

    def _non_prefix_reads(self) -> None:
        """Report each read that is no prefix of its key's longest read, as the most severe anomaly that applies."""
        found, micro = self.found, self.micro
        if not len(self.not_prefix):
            return
        twice = self.not_prefix[found.oddities & 1 != 0]
        for m in self.out.add_indexes("duplicate-elements", twice):
            self._duplicate(int(m))
        garbage = self.not_prefix[(found.oddities & 2 != 0) & (found.oddities & 1 == 0)]
        for m in self.out.add_indexes("garbage-read", garbage):
            self._garbage(int(m), self._unknown_element(int(m)))
        aborted = self.not_prefix[found.oddities == ABORTED]
        for m in self.out.add_indexes("G1a", aborted):
            append = self._failed_append(m)
            self._aborted(m, micro.value_of(append), self._txn(append))
        for m in self.out.add_indexes("incompatible-order", self.not_prefix[found.oddities == 0]):
            self._incompatible(m)

    def _failed_append(self, m: int) -> int:
        """Return the first aborted append whose element is in read ``m`` but not in the key's longest read."""
        found, place = self.found, int(self.found.places[m]) + 1
        key = int(self.micro.key[m])
        words = found.elements[place : place + len(self._list(m))].tolist()
        appends = (found.find(key, word) for word in words)
        return next(a for a in appends if a >= 0 and found.position[a] < 0 and self.aborted[self._txn(a)])

    def _unknown_element(self, m: int) -> Any:
        found, place = self.found, int(self.found.places[m]) + 1
        key, elements = int(self.micro.key[m]), self._list(m)
        words = found.elements[place : place + len(elements)].tolist()
        return next(e for e, w in zip(elements, words, strict=True) if found.find(key, w) < 0)

    @cached_property
    def reordered(self) -> tuple[dict[int, int], list[int]]:
        """The appends that took effect out of order: a transaction appended x and then y, but the list has y before
        x.

        The dict holds the cases in which the transaction also read y before appending it, as {append of y: read}. The
        list holds the remaining appends. All are micro-operation indexes.
        """
        micro, found = self.micro, self.found
        some = np.flatnonzero((found.position >= 0) & (found.previous >= 0))
        before = found.position[found.previous[some]] > found.position[some]
        some = some[before & (found.committed[micro.txn[some]] == 1)]
        early: dict[int, int] = {}
        for m in some.tolist():
            reads = (o for o in micro.of(self._txn(m)) if o < m and found.base[o] != NOTHING)
            for o in reads:
                if micro.key[o] == micro.key[m] and micro.value_of(m) in self._list(o):
                    early.setdefault(m, o)
        return early, [m for m in some.tolist() if m not in early]

    def _report_reordered(self) -> None:
        micro, found = self.micro, self.found
        for m in self.out.add("incompatible-order", self.reordered[1]):
            before, key = int(found.previous[m]), self._key(m)
            reader = int(self.first[found.position[before]])
            one, two = text(micro.value_of(before)), text(micro.value_of(m))
            sentence = (
                f"T1 appended {one} and then {two} to {named(key)}, but T2 read that key as "
                f"{shown(self._list(reader), micro.value_of(m), micro.value_of(before))}."
            )
            self.out.report("incompatible-order", [self._txn(m), self._txn(reader)], sentence, key)

    def _incompatible(self, m: int) -> None:
        key, elements = self._key(m), self._list(m)
        top = int(self.found.top[self.micro.key[m]])
        longest = self._list(top)
        at = next((i for i, (a, b) in enumerate(zip(elements, longest, strict=False)) if a != b), 0)
        sentence = (
            f"T1 read {named(key)} as {shown(elements, *elements[at : at + 1])} and T2 read it as "
            f"{shown(longest, *longest[at : at + 1])}, but in an append-only list the shorter read must "
            "be a prefix of the "
            "longer one."
        )
        self.out.report("incompatible-order", [self._txn(m), self._txn(top)], sentence, key)

    def _intermediate(self) -> None:
        """Report intermediate reads (G1b), which saw only some of another transaction's appends to a key."""
        found, micro = self.found, self.micro
        reads = np.flatnonzero((found.span >= 1) & (found.not_prefix == 0) & (found.ambiguous[micro.key] < 0))
        last = found.writers[found.offsets[micro.key[reads]] + found.span[reads] - 1]
        bad = (last >= 0) & (found.later[last] == 1)
        bad &= (micro.txn[last] != micro.txn[reads]) & ~self.aborted[micro.txn[last]]
        for m, append in self.out.add("G1b", list(zip(reads[bad].tolist(), last[bad].tolist(), strict=True))):
            key, writer = self._key(m), self._txn(append)
            own = [o for o in micro.of(writer) if micro.f[o] == APPEND and micro.key[o] == micro.key[append]]
            seen = f"T2 read {named(key)} as {shown(self._list(m)[: int(found.span[m])])}"
            sentence = (
                f"{seen}. That list was an intermediate state of T1, which appended "
                f"{text(micro.value_of(own[-1]))} after {text(micro.value_of(append))}."
            )
            self.out.report("G1b", [writer, self._txn(m)], sentence, key)

    def _lost_despite_repeats(self) -> None:
        """Report lost updates of lists that got an element twice. Equal reads show the same version all the same."""
        found = self.found
        is_ambiguous = found.ambiguous[self.micro.key] >= 0
        readers: dict[tuple[int, bytes], list[int]] = {}
        for m in np.flatnonzero((found.updated == 1) & (found.base >= 0) & is_ambiguous).tolist():
            readers.setdefault((int(self.micro.key[m]), canonical(self._list(m))), []).append(m)
        for reads in self.out.add("lost-update", [reads for reads in readers.values() if len(reads) > 1]):
            self._report_lost(reads)

    def _report_lost(self, reads: list[int]) -> None:
        key = self._key(reads[0])
        seen = shown(self._list(reads[0])[: int(self.found.base[reads[0]])])
        sentence = (
            f"These transactions all read {named(key)} as {seen} and then appended to it, so all but one of them "
            "missed another transaction's append."
        )
        self.out.report("lost-update", [self._txn(m) for m in reads[:4]], sentence, key)

    def _lost(self) -> None:
        """Report lost updates: several transactions read the same version of a list, and each then appended to it."""
        found, micro = self.found, self.micro
        reads = np.flatnonzero(
            (found.updated == 1)
            & (found.base >= 0)
            & (found.not_prefix == 0)
            & (found.ambiguous[micro.key] < 0)
        )
        place = found.offsets[micro.key[reads]] + micro.key[reads] + found.base[reads]
        order = np.argsort(place, kind="stable")
        place, reads = place[order], reads[order]
        begins = np.flatnonzero(np.diff(place, prepend=-1))
        groups = np.flatnonzero(np.diff(np.append(begins, len(place))) > 1)
        for number in self.out.add_indexes("lost-update", groups):
            low = int(begins[number])
            high = int(begins[number + 1]) if number + 1 < len(begins) else len(place)
            self._report_lost(reads[low:high].tolist())

    def _cursor(self) -> None:
        """Report G-cursor anomalies: another transaction appended to a list between a transaction's read and its
        append.

        An example: T1 reads [1], T2 appends 2, then T1 appends 3. Models that forbid G-single report this as a cycle.
        """
        found, micro = self.found, self.micro
        if "G-single" in self.out.forbidden:
            return
        some = np.flatnonzero((found.updates >= 0) & (found.previous < 0))
        some = some[(found.closed[micro.key[some]] == 0) | (found.position[some] >= 0)]
        read = found.updates[some]
        some = some[(found.not_prefix[read] == 0) & (found.ambiguous[micro.key[some]] < 0)]
        read, key = found.updates[some], micro.key[some]
        missed = found.after[found.offsets[key] + key + found.base[read]]
        between = (found.position[missed] < found.position[some]) | (found.position[some] < 0)
        # Exclude two transactions that read the same version, since they are already reported as a lost update.
        other = found.updates[missed]
        lost_update = (other >= 0) & (found.base[other] == found.base[read]) & (found.not_prefix[other] == 0)
        bad = (missed >= 0) & (micro.txn[missed] != micro.txn[some]) & between & ~lost_update
        for m, over in self.out.add(
            "G-cursor", list(zip(some[bad].tolist(), missed[bad].tolist(), strict=True))
        ):
            name, seen = self._key(m), int(found.updates[m])
            sentence = (
                f"T1 read {named(name)} as {shown(self._list(seen)[: int(found.base[seen])])} and then "
                f"appended {text(micro.value_of(m))} on top of {text(micro.value_of(over))}, which T2 had "
                "appended in the meantime."
            )
            self.out.report("G-cursor", [self._txn(m), self._txn(over)], sentence, name)
