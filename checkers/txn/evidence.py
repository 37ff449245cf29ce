"""The order of versions of registers, inferred from evidence in the history.

| evidence | what it shows | holds under |
|---|---|---|
| initial state | it comes before every other version | every model |
| writes follow reads | a transaction writes a later version than the one it read | read committed and stronger |
| process | a process never goes back to an older version | strong session models |
| real time | a later transaction never goes back to an older version | strong models, strict-serializable |

A rule is applied if the consistency model implies it, meaning that any other version order would form a forbidden
cycle. Edges that rely on process order or real time get their own edge types. If two inferences conflict, the first
is kept, and the conflict surfaces as a forbidden cycle of transactions.

As in Elle, the options ``wfr_keys``, ``sequential_keys`` and ``linearizable_keys`` enable the last three rules under
any model. The resulting edges are then ordinary ww and rw edges. If a rule enabled this way makes a key's version
order cyclic, the anomaly cyclic-versions is reported and the rule is dropped for that key.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, NamedTuple

import numpy as np

from checkers.columns import OK, Int32, Int64
from checkers.kernels import graph as graph_kernel
from checkers.kernels import registers as kernel
from checkers.kernels import view
from checkers.txn.graph import RW, RW_PROCESS, RW_RT, WR, WW, WW_PROCESS, WW_RT, Classes, labels_of, mask
from checkers.txn.micro import R, scratch, table
from checkers.txn.registers import EXTERNAL, Bools, Registers

WFR, SEQUENTIAL, LINEARIZABLE = "wfr_keys", "sequential_keys", "linearizable_keys"

SETTLED_MAX = 1_000_000
"""how many steps a whole history may take to choose between pairs of versions that contradict one another"""


class Source(NamedTuple):
    """A rule for version order, by option ``name``. ``assumed``: enabled by the user, not implied by the model."""

    name: str
    assumed: bool


class Pairs(NamedTuple):
    """The inferred version order of registers: version ``earlier[i]`` precedes version ``later[i]`` of the same key.

    - ``ww[i]``, ``rw[i]``: the edge types to use for the write-write and read-write dependencies that pair i implies.
    - ``contradictions``: the cycles of versions, each with the option (such as ``wfr_keys``) that caused it.
    - ``complete``: false if a step limit stopped the inference early.
    """

    earlier: Int32
    later: Int32
    ww: Classes
    rw: Classes
    contradictions: list[tuple[list[int], str]]
    complete: bool


class Touches(NamedTuple):
    """The ``first`` and ``last`` version accessed, for each (transaction, key) pair.

    The entries are sorted by key and then by invocation time. ``offsets`` (int64[keys + 1]) has the beginning of each
    key's entries.
    """

    txn: Int32
    key: Int32
    first: Int32
    last: Int32
    offsets: Int64


def sources(options: Mapping[str, Any], forbidden: frozenset[str]) -> list[Source]:
    """Return the version-order rules that the options or the model enable. Raises ValueError for a non-boolean."""
    implied = {
        WFR: "G1c" in forbidden,
        SEQUENTIAL: "G-single-process" in forbidden and "G-single-realtime" not in forbidden,
        LINEARIZABLE: "G-single-realtime" in forbidden,
    }
    used = []
    for name, by_model in implied.items():
        said = options.get(name)
        if said is not None and not isinstance(said, bool):
            raise ValueError(f"option {name}: expected true or false, got {said!r}")
        if said or (by_model and said is None):
            used.append(Source(name, assumed=bool(said)))
    return used


def touches(found: Registers) -> Touches:
    """Collect, for each committed transaction and key, the first and the last version that it read or wrote.

    Aborted and intermediate writes are ignored, as are keys to which the same value was written twice.
    """
    micro = found.micro
    usable = (found.committed[micro.txn] == 1) & (found.version >= 0)
    usable &= found.ordered[np.maximum(found.version, 0)]
    usable &= (found.role == EXTERNAL) | ((micro.f != R) & (found.later == 0))
    chosen = usable.astype(np.uint8)
    counts = np.zeros(micro.keys, np.int64)
    kernel.count_touches(
        view(micro.txn), view(micro.key), view(chosen), view(scratch(micro.keys)), view(counts)
    )
    offsets = np.concatenate([[0], np.cumsum(counts)]).astype(np.int64)
    total = int(offsets[-1])
    txn, first, last = (np.empty(total, np.int32) for _ in range(3))
    kernel.touch(
        view(micro.txn),
        view(micro.key),
        view(chosen),
        view(found.version),
        view(scratch(micro.keys)),
        view(offsets[:-1].copy()),
        view(txn),
        view(first),
        view(last),
    )
    key = np.repeat(np.arange(micro.keys, dtype=np.int32), counts)
    return Touches(txn, key, first, last, offsets)


def in_time(found: Registers, met: Touches) -> tuple[Int32, Int32]:
    """Infer version order from real time, and return it as the arrays (earlier, later).

    If transaction A completed before B began, the last version of a key that A accessed precedes the first that B
    accessed, unless they are the same.
    """
    micro = found.micro
    begin = micro.begin[met.txn]
    end = np.where(micro.outcome[met.txn] == OK, micro.end[met.txn], -1)
    longest = int(np.diff(met.offsets).max()) if micro.keys else 0
    earlier = later = np.empty(2 * len(met.txn), np.int32)
    while True:
        later = np.empty(len(earlier), np.int32)
        count = kernel.frontier(
            view(met.offsets),
            view(begin),
            view(end),
            view(met.first),
            view(met.last),
            view(np.empty(longest + 1, np.int64)),
            view(np.empty(longest + 1, np.int64)),
            view(earlier),
            view(later),
        )
        if count <= len(earlier):
            return earlier[:count], later[:count]
        earlier = np.empty(count, np.int32)


def in_process(found: Registers, met: Touches) -> tuple[Int32, Int32]:
    """Return (earlier, later) pairs of versions of a key that one process accessed in succession."""
    process = found.micro.process[met.txn]
    order = np.lexsort((met.txn, process, met.key))
    key, process = met.key[order], process[order]
    same = (key[:-1] == key[1:]) & (process[:-1] == process[1:])
    earlier, later = met.last[order][:-1][same], met.first[order][1:][same]
    differ = earlier != later
    return earlier[differ], later[differ]


def after_reads(found: Registers) -> tuple[Int32, Int32]:
    """Return (earlier, later) version pairs, where one transaction read ``earlier`` and then wrote ``later``."""
    micro = found.micro
    write = np.flatnonzero((micro.f != 0) & (found.later == 0) & (found.updates >= 0))
    earlier, later = found.version[found.updates[write]], found.version[write]
    good = found.ordered[earlier] & found.ordered[later] & (earlier != later) & (earlier >= micro.keys)
    return earlier[good], later[good]


CLASSES = {WFR: (WW, RW), SEQUENTIAL: (WW_PROCESS, RW_PROCESS), LINEARIZABLE: (WW_RT, RW_RT)}


def order(found: Registers, used: list[Source]) -> Pairs:
    """Infer the order of each register's versions by applying the rules in ``used``, such as "writes follow reads".

    Rules that the user enabled are applied first. If one of them makes a key's order cyclic, the cycle is recorded
    and the rule is ignored for that key. The result omits initial versions (ids below ``micro.keys``), which always
    come first.
    """
    keys = found.micro.keys
    met = touches(found) if any(s.name != WFR for s in used) else None
    earlier, later = np.zeros(0, np.int32), np.zeros(0, np.int32)
    ww, rw = np.zeros(0, np.int8), np.zeros(0, np.int8)
    contradictions: list[tuple[list[int], str]] = []
    complete = True
    for source in sorted(used, key=lambda s: not s.assumed):
        a, b = _pairs(found, met, source)
        new = np.flatnonzero(a >= keys) if not source.assumed else np.arange(len(a))
        a, b = _unique(a[new], b[new], earlier, later)
        label = _cyclic(np.concatenate([earlier, a]), np.concatenate([later, b]), found, source.assumed)
        if source.assumed and (label >= 0).any():
            contradictions += [(group, source.name) for group in _groups(label)]
            bad = np.zeros(keys, np.bool_)
            bad[found.key[label >= 0]] = True
            keep = ~bad[found.key[a]]
        else:
            keep, whole = _settle(earlier, later, a, b, label)
            complete = complete and whole
        keep &= (a >= keys) & (b >= keys)
        classes = (WW, RW) if source.assumed else CLASSES[source.name]
        earlier, later = np.concatenate([earlier, a[keep]]), np.concatenate([later, b[keep]])
        count = int(np.count_nonzero(keep))
        ww = np.concatenate([ww, np.full(count, classes[0], np.int8)])
        rw = np.concatenate([rw, np.full(count, classes[1], np.int8)])
    return Pairs(earlier, later, ww, rw, contradictions, complete)


def _pairs(found: Registers, met: Touches | None, source: Source) -> tuple[Int32, Int32]:
    if source.name == WFR or met is None:
        return after_reads(found)
    return in_process(found, met) if source.name == SEQUENTIAL else in_time(found, met)


def _unique(a: Int32, b: Int32, earlier: Int32, later: Int32) -> tuple[Int32, Int32]:
    """Return the distinct pairs (a[i], b[i]) that are not already among (earlier[j], later[j]), in input order."""
    keep = np.zeros(len(earlier) + len(a), np.uint8)
    kernel.distinct(
        view(np.concatenate([earlier, a])),
        view(np.concatenate([later, b])),
        view(table(len(keep))),
        view(keep),
    )
    new = keep[len(earlier) :] == 1
    return a[new], b[new]


def _cyclic(earlier: Int32, later: Int32, found: Registers, assumed: bool) -> Int32:
    """Label each version with its strongly connected component under ``earlier -> later``; -1 if in no cycle."""
    keys, versions = found.micro.keys, found.versions
    if assumed:  # No version may precede its key's initial version. These edges turn that error into a cycle.
        others = np.unique(np.concatenate([earlier, later]))
        others = others[others >= keys]
        earlier = np.concatenate([earlier, found.key[others]])
        later = np.concatenate([later, others])
    start = np.zeros(versions + 1, np.int64)
    to, of = np.empty(len(earlier), np.int32), np.empty(len(earlier), np.int8)
    graph_kernel.by_source(
        view(earlier), view(later), view(np.zeros(len(earlier), np.int8)), view(start), view(to), view(of)
    )
    return labels_of(start, to, of, mask(0))


def _groups(label: Int32) -> list[list[int]]:
    members = np.flatnonzero(label >= 0)
    ordered = members[np.argsort(label[members], kind="stable")]
    return [g.tolist() for g in np.split(ordered, np.flatnonzero(np.diff(label[ordered])) + 1)]


def _settle(earlier: Int32, later: Int32, a: Int32, b: Int32, label: Int32) -> tuple[Bools, bool]:
    """Choose which new edges ``a -> b`` to add to the version order ``earlier -> later``, skipping any edge that
    would close a cycle.

    Returns a mask of the chosen edges, and whether all were examined within the step limit. Skipping an edge hides no
    anomaly, because the same conflict also forms a cycle in the transaction dependency graph.
    """
    keep = np.ones(len(a), np.bool_)
    doubtful = np.flatnonzero((label[a] >= 0) & (label[a] == label[b]))
    if not len(doubtful):
        return keep, True
    keep[doubtful] = False
    standing = np.flatnonzero((label[earlier] >= 0) & (label[earlier] == label[later]))
    after: dict[int, list[int]] = {}
    for one, two in zip(earlier[standing].tolist(), later[standing].tolist(), strict=True):
        after.setdefault(one, []).append(two)
    steps = [SETTLED_MAX]
    for pair in doubtful.tolist():
        one, two = int(a[pair]), int(b[pair])
        if not _leads(after, two, one, steps):
            keep[pair] = True
            after.setdefault(one, []).append(two)
        if steps[0] <= 0:
            keep[pair] = False
            return keep, False
    return keep, True


def _leads(after: dict[int, list[int]], start: int, goal: int, steps: list[int]) -> bool:
    met, open_ = {start}, [start]
    while open_ and steps[0] > 0:
        node = open_.pop()
        steps[0] -= 1
        if node == goal:
            return True
        for new in after.get(node, ()):
            if new not in met:
                met.add(new)
                open_.append(new)
    return False


def edges(found: Registers, pairs: Pairs) -> tuple[Int32, Int32, Classes, int]:
    """Build the ww, wr and rw dependency edges between transactions.

    Returns (sources, targets, edge types, node count). The count includes auxiliary nodes, each of which connects m
    transactions to n others with m + n edges instead of m * n.
    """
    micro = found.micro
    keys = micro.keys
    # wr: from committed writers to readers
    read = found.readers[found.version[found.readers] >= keys]
    wrote = found.writer[found.version[read]]
    good = (wrote >= 0) & (found.committed[micro.txn[wrote]] == 1) & (micro.txn[wrote] != micro.txn[read])
    plain = micro.txn[wrote[good]], micro.txn[read[good]], np.full(np.count_nonzero(good), WR, np.int8)
    # rw: from readers of a key's initial state to the writers of that key
    final = np.flatnonzero(found.ordered[keys:]).astype(np.int32) + keys
    final = final[np.argsort(found.key[final], kind="stable")]
    spans = np.searchsorted(found.key[final], np.arange(keys + 1)).astype(np.int64)
    sizes = np.zeros(2, np.int64)
    readers = found.starts, found.readers, found.updates, found.updated
    begun = _edge_arrays(0)
    for _ in range(2):
        given = map(view, (micro.txn, found.version, spans, found.writer[final], *readers))
        arguments: tuple[Any, ...] = (*given, len(micro), *map(view, (sizes, *begun)))
        kernel.beginnings(*arguments)
        if len(begun[0]) == sizes[0]:
            break
        begun = _edge_arrays(int(sizes[0]))
    ordered = _edge_arrays(0)
    versions = *pairs[:4], micro.txn, found.version, found.writer
    while (count := kernel.expand(*map(view, (*versions, *readers, *ordered)))) != len(ordered[0]):
        ordered = _edge_arrays(count)
    parts = plain, begun, ordered
    src, dst = (np.concatenate([part[end] for part in parts]) for end in (0, 1))
    return src, dst, np.concatenate([part[2] for part in parts]), int(sizes[1])


def _edge_arrays(edges: int) -> tuple[Int32, Int32, Classes]:
    """Allocate the source, target and type arrays for ``edges`` edges."""
    return np.empty(edges, np.int32), np.empty(edges, np.int32), np.empty(edges, np.int8)


def used_pairs(pairs: Pairs, versions: int) -> tuple[Int64, Int64]:
    """Return the sorted keys ``earlier * versions + later`` for binary search, and each one's original index."""
    codes = pairs.earlier.astype(np.int64) * versions + pairs.later
    places = np.argsort(codes, kind="stable")
    return codes[places], places
