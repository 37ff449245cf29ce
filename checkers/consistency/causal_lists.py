"""Causal consistency of lists.

A read must show all appends in its causal past. It must not show append A before append B if B causally precedes A.
Concurrent appends may be missing anywhere: if 2 and 3 are appended concurrently, one read may return [1, 2, 3] and
another one [1, 3]. (The stricter ``list-append`` checker forbids this.) Under causal convergence, all reads must also
agree on one order of the appends.
"""

from __future__ import annotations

import numpy as np

from checkers.columns import Int32, Int64
from checkers.formatting import who
from checkers.result import Result
from checkers.txn import isolation
from checkers.txn.cycles import search
from checkers.txn.descriptions import AnomalyBuilder, Reason, named, shown
from checkers.txn.graph import WR, WW, build
from checkers.txn.kinds import Edge
from checkers.txn.list_append import NonCycleAnomalies, unknown_lists
from checkers.txn.lists import Lists, versions
from checkers.txn.micro import APPEND, Micro, scratch
from checkers.txn.past import Past, ReadsFrom
from checkers.txn.verdict import AnomalyCollector, conclude

MODEL = "causal-consistency"
FORBIDDEN = isolation.FORBIDDEN[MODEL] - {"incompatible-order", "dirty-update"}
"""what the model forbids, without the two anomalies that assume that reads of a list are prefixes of one another"""


def judge(checker: str, micro: Micro, *, converging: bool) -> Result:
    """Check lists for causal consistency, as ``checker``. With ``converging``, reads must agree on one order."""
    found = versions(micro)
    reads_from = _reads_from(found)
    reader = np.repeat(micro.txn[reads_from.reads], reads_from.high - reads_from.low)
    other = reads_from.by != reader
    edges = reads_from.by[other], reader[other], np.full(np.count_nonzero(other), WR, np.int8)
    graph = build(micro, *edges, len(micro), process=True)
    cycles = search(graph, FORBIDDEN)
    collector = AnomalyCollector(AnomalyBuilder(micro, _Reasons(micro, reads_from)), FORBIDDEN)
    NonCycleAnomalies(found, collector).judge()
    why = unknown_lists(found)
    if not collector.counts and not cycles.counts:
        past = Past.of(reads_from, graph.slot)
        if past is None:
            why = "the history has too many operations and processes to compute the causal order"
        else:
            _judge_reads(micro, past, collector)
            if converging and not collector.counts:
                at = _successive(reads_from)
                orders = np.stack((reads_from.by[at], reads_from.by[at + 1], np.full(len(at), WW)), axis=1)
                cycles = search(graph.plus(orders.astype(np.int32)), FORBIDDEN)
    return conclude(checker, MODEL, micro, graph, collector, cycles, why, {"reads": len(reads_from.reads)})


def _reads_from(found: Lists) -> ReadsFrom:
    """Find the transaction that appended each element of each read."""
    micro = found.micro
    clear = found.ambiguous[micro.key] < 0
    reads = np.flatnonzero((found.base >= 0) & clear)
    sizes = found.base[reads].astype(np.int64)
    read = np.repeat(np.arange(len(reads)), sizes)
    at = np.arange(len(read)) + np.repeat(found.places[reads] + 1 - np.cumsum(sizes) + sizes, sizes)
    by = _writers(found, micro.key[reads][read], found.elements[at])
    kept = by >= 0
    if found.later.any():
        # if a transaction appended to a key several times, keep only its first element in each read
        first = np.zeros(len(by), np.bool_)
        first[np.unique(read * np.int64(len(micro)) + by, return_index=True)[1]] = True
        kept &= first
    ends = np.searchsorted(read[kept], np.arange(len(reads) + 1))
    writes = np.flatnonzero(
        (micro.f == APPEND) & (found.later == 0) & (found.committed[micro.txn] == 1) & clear
    )
    return ReadsFrom(
        reads,
        starts=np.searchsorted(micro.txn[reads], np.arange(len(micro) + 1)).astype(np.int64),
        low=ends[:-1],
        high=ends[1:],
        by=by[kept],
        shows=scratch(len(reads), 1),
        writes=writes,
        rank=scratch(len(writes), 0),
    )


def _writers(found: Lists, key: Int32, word: Int64) -> Int32:
    """Return, for each i, the committed transaction that appended the encoded ``word[i]`` to ``key[i]``, or -1."""
    micro = found.micro
    appends = np.flatnonzero((micro.f == APPEND) & (found.committed[micro.txn] == 1))
    if not len(appends):
        return scratch(len(word))
    words, code = np.unique(found.words[appends], return_inverse=True)
    numbers = micro.key[appends] * np.int64(len(words)) + code
    order = np.argsort(numbers)
    numbers, by = numbers[order], micro.txn[appends[order]]
    code = np.minimum(np.searchsorted(words, word), len(words) - 1)
    wanted = key * np.int64(len(words)) + code
    place = np.minimum(np.searchsorted(numbers, wanted), len(numbers) - 1)
    return np.where((words[code] == word) & (numbers[place] == wanted), by[place], -1).astype(np.int32)


def _judge_reads(micro: Micro, past: Past, collector: AnomalyCollector) -> None:
    reads_from = past.reads_from
    order = reads_from.writes[np.argsort(micro.key[reads_from.writes], kind="stable")]
    starts = np.searchsorted(micro.key[order], np.arange(micro.keys + 1))
    met = np.zeros(len(micro), np.bool_)
    wrong = []
    for read, m in enumerate(reads_from.reads.tolist()):
        key, reader = micro.key[m], int(micro.txn[m])
        seen = reads_from.by[reads_from.low[read] : reads_from.high[read]]
        appended = micro.txn[order[starts[key] : starts[key + 1]]]
        met[seen] = met[reader] = True
        missing = appended[past.knows(reader, appended) & ~met[appended]]
        met[seen] = met[reader] = False
        if len(missing):
            wrong.append((m, int(missing[-1]), reader))
        elif (turned := _inversion(past, seen)) is not None:
            wrong.append((m, *turned))
    for m, first, then in collector.add("causality-violation", wrong):
        path = [first, *(edge[1] for edge in past.path(first, then))]
        reader, known = int(micro.txn[m]), " < ".join(f"T{at + 1}" for at in range(len(path)))
        name = f"T{len(path)}" if then == reader else f"T{len(path) + 1}"
        flaw = (
            "is missing T1's append"
            if then == reader
            else f"shows the append by T1 after the append by T{len(path)}"
        )
        sentence = (
            f"{name} read {named(micro.key_of(m))} as {shown(micro.value_of(m) or [])}. That list {flaw}, "
            f"although the reads and the process order imply {known}."
        )
        collector.report(
            "causality-violation", [*path, *[reader] * (then != reader)], sentence, micro.key_of(m)
        )


def _inversion(past: Past, seen: Int32) -> tuple[int, int] | None:
    """Find two elements of a list read where the later element's append causally precedes the earlier one's.

    ``seen`` holds the transaction that appended each element. Returns the two transactions in causal order, or None
    if there is no such pair.
    """
    clock, slot = past.clock.reshape(-1, past.width), past.slot[seen[1:]]
    known = np.maximum.accumulate(clock[seen[:-1]])[np.arange(len(slot)), slot]
    late = np.flatnonzero(known >= clock[seen[1:], slot])
    if not len(late):
        return None
    first = int(seen[late[0] + 1])
    return first, int(seen[np.argmax(past.knows(seen, first))])


def _successive(reads_from: ReadsFrom) -> Int64:
    """Find adjacent elements in the lists that were read.

    ``reads_from.by`` holds the writer of every element of every read, concatenated. Returns each index i for which
    entries i and i + 1 belong to the same read.
    """
    read = np.repeat(np.arange(len(reads_from.reads)), reads_from.high - reads_from.low)
    return np.flatnonzero(read[1:] == read[:-1])


class _Reasons:
    """Explains why A precedes B: B read an element that A appended, or some read has A's element before B's."""

    def __init__(self, micro: Micro, reads_from: ReadsFrom) -> None:
        self._micro = micro
        self._reads_from = reads_from

    def because(self, edge: Edge, first: str, second: str) -> Reason:
        reads_from, micro = self._reads_from, self._micro
        if edge[2] == WR:
            m = int(reads_from.reads[reads_from.read(edge[1], edge[0])])
            key = micro.key_of(m)
            return Reason(
                f"{first} appended to {named(key)}, and {second} read that key as {self._shown(m, edge)}", key
            )
        at = _successive(reads_from)
        at = at[(reads_from.by[at] == edge[0]) & (reads_from.by[at + 1] == edge[1])]
        m = int(reads_from.reads[np.searchsorted(reads_from.high, at[0], "right")])
        reader = micro.operation(int(micro.txn[m]))
        seen = f"{who(reader.invoke)} (op {reader.indexes()[-1]}) read {named(micro.key_of(m))}"
        order = f"which shows that {first} appended before {second}"
        return Reason(f"{seen} as {self._shown(m, edge)}, {order}", micro.key_of(m), int(micro.txn[m]))

    def _shown(self, m: int, edge: Edge) -> str:
        """Format the list of read ``m``, shortened to its tail and what the transactions of ``edge`` appended."""
        micro = self._micro
        own = (
            o
            for txn in edge[:2]
            for o in micro.of(txn)
            if micro.f[o] == APPEND and micro.key[o] == micro.key[m]
        )
        return shown(micro.value_of(m), *map(micro.value_of, own))
