"""Matching of register reads with the writes that they saw. Each distinct (key, value) pair is a *version*.

The matching requires unique values. If a value is written to a key twice, the key is marked ``ambiguous`` and its
versions are left unordered. checkers/txn/evidence.py orders the versions of the other keys.
"""

from __future__ import annotations

from typing import Any, NamedTuple

import numpy as np
import numpy.typing as npt

from checkers.columns import FAIL, INFO, INT, NIL, STR, Int8, Int32, Int64
from checkers.kernels import registers as kernel
from checkers.kernels import view
from checkers.txn.micro import Micro, R, W, scratch, table
from checkers.txn.past import ReadsFrom
from checkers.txn.prefilled import inferred_values, initial_values

NOTHING, EXTERNAL, INNER, CONTRADICTS = range(4)
"""the roles of micro-operations, with the same numbers as in checkers/kernels/registers.py, which explains them"""

Bools = npt.NDArray[np.bool_]


class Registers(NamedTuple):
    """The versions of all registers, with the micro-operations that wrote and read each version.

    A version is a distinct (key, value) pair, identified by an integer. Ids below ``micro.keys`` are the initial
    versions. Reads and writes are identified by their micro-operation index, and -1 means "none".
    """

    micro: Micro
    version: Int32
    """per micro-operation: the version that it read or wrote, or -1 for a read whose result is unknown"""
    versions: int
    role: Int8
    """Per read: EXTERNAL if it is its transaction's first access to the key. Otherwise INNER if it agrees with the
    transaction's earlier accesses, and CONTRADICTS if not.
    """
    later: Int8
    """per write: whether its transaction writes the key again"""
    updates: Int32
    """per write: its transaction's read of the key before first writing to it"""
    updated: Int8
    """per read: whether its transaction writes the key afterwards"""
    future: Int8
    """per write: whether its transaction read the value before writing it"""
    writer: Int32
    """per version: the write that created it"""
    key: Int32
    """per version: its key"""
    ordered: Bools
    """per version: whether it is part of the version order, as initial versions and final committed writes are"""
    ambiguous: Int32
    """per key: a write that repeats an earlier value"""
    committed: Int8
    """per transaction: whether it succeeded, or has an unknown outcome but a read proves that it committed"""
    starts: Int64
    """version v was read by ``readers[starts[v]:starts[v + 1]]``"""
    readers: Int32
    """the reads that produce dependency edges, sorted by version"""


def registers(
    micro: Micro,
    initial: Any = None,
    *,
    contradictions: bool = False,
    prefilled: bool = False,
    separate: bool = False,
) -> Registers:
    """Find all versions. Unwritten keys hold ``initial``, or inferred values if they were ``prefilled``.

    With ``contradictions``, inconsistent reads give edges. With ``separate``, no key is ambiguous: each write of a
    repeated value gets its own version, and the reads of such values count as unknown.
    """
    m, keys = len(micro.f), micro.keys
    did, words = (micro.txn, micro.f, micro.key), _words(micro)
    unwritten = inferred_values(micro) if prefilled else initial_values(micro, initial)
    known, aborted = micro.known.astype(np.uint8), (micro.outcome == FAIL).astype(np.uint8)
    version = np.empty(m, np.int32)
    given = map(view, (*did, words, unwritten.astype(np.uint8), known))
    arguments: tuple[Any, ...] = (*given, keys, view(table(m)), view(version))
    count = kernel.number(*arguments)
    if separate:
        count = _separate(micro, version, count)
    role, later, updated, future = (np.zeros(m, np.uint8) for _ in range(4))
    updates, writer, ambiguous = np.empty(m, np.int32), scratch(count), scratch(keys)
    by_key = (scratch(keys) for _ in range(4))
    seen = role, later, updates, updated, future, writer, ambiguous
    kernel.observe(*map(view, (*did, version, aborted, *by_key, *seen)))
    # Writing a key's initial value makes the key ambiguous: a read of that value could have seen either version.
    again = np.flatnonzero((micro.f == W) & (version < keys) & (aborted[micro.txn] == 0))
    ambiguous[micro.key[again]] = again
    of_version = np.zeros(count, np.int32)
    of_version[:keys] = np.arange(keys)
    of_version[version[version >= 0]] = micro.key[version >= 0]
    committed = known.copy()
    # A read of a repeated value does not show which of its writers committed.
    wrote = writer[version[(role != NOTHING) & (ambiguous[micro.key] < 0)]]
    wrote = micro.txn[wrote[wrote >= 0]]
    committed[wrote[micro.outcome[wrote] == INFO]] = 1
    clear = ambiguous[of_version] < 0
    ordered = clear & (writer >= 0)
    ordered &= (later[writer] == 0) & (committed[micro.txn[writer]] == 1) if m else False
    ordered[:keys] = clear[:keys]
    seeing = role == EXTERNAL
    if contradictions:
        seeing |= (role == CONTRADICTS) & (version >= keys)
    external = np.flatnonzero(seeing)
    external = external[clear[version[external]]].astype(np.int32)
    by_version = external[np.argsort(version[external], kind="stable")]
    starts = np.searchsorted(version[by_version], np.arange(count + 1)).astype(np.int64)
    return Registers(
        micro,
        version,
        count,
        role,
        later,
        updates,
        updated,
        future,
        writer,
        of_version,
        ordered,
        ambiguous,
        committed,
        starts,
        by_version.astype(np.int32),
    )


def _words(micro: Micro) -> Int64:
    """Encode each micro-operation's value as an integer, so that non-nil values can be compared as integers."""
    kinds = np.bincount(micro.value.kind, minlength=1)
    if all(not n or kind in (NIL, INT) for kind, n in enumerate(kinds.tolist())) or all(
        not n or kind in (NIL, STR) for kind, n in enumerate(kinds.tolist())
    ):
        return micro.value.word
    return micro.history.codes(micro.value)[0]


def creations(micro: Micro, version: Int32, versions: int) -> Int64:
    """Count for each version the transactions that wrote it and did not fail. Being the initial one counts too."""
    writes = np.flatnonzero((micro.f == W) & (micro.outcome[micro.txn] != FAIL))
    pairs = np.unique(version[writes].astype(np.int64) * len(micro) + micro.txn[writes])
    counts = np.bincount(pairs // max(1, len(micro)), minlength=versions)
    counts[: micro.keys] += 1
    return counts


def _separate(micro: Micro, version: Int32, versions: int) -> int:
    """Give each write of a repeated value a new version, and forget its reads. Return the new number of versions."""
    is_repeated = (version >= 0) & (creations(micro, version, versions)[version] > 1)
    writes = np.flatnonzero(is_repeated & (micro.f == W))
    version[is_repeated] = -1
    version[writes] = versions + np.arange(len(writes))
    return versions + len(writes)


def reads(found: Registers) -> Int64:
    """Return the micro-operation indexes of all reads whose result is known."""
    return np.flatnonzero((found.micro.f == R) & (found.version >= 0))


def reads_from(found: Registers, *, repeated: bool = False) -> ReadsFrom:
    """Return which transaction wrote the version that each read returned.

    With ``repeated``, it includes the reads that are not their transaction's first access to the key.
    """
    micro = found.micro
    seen = np.sort(found.readers).astype(np.int64)
    if repeated:
        seen = reads(found)
        seen = seen[found.ordered[found.version[seen]]]
    writer = found.writer[found.version[seen]]
    versions = np.flatnonzero(found.ordered[micro.keys :]) + micro.keys
    writes = np.sort(found.writer[versions]).astype(np.int64)
    low = np.arange(len(seen))
    return ReadsFrom(
        seen,
        starts=np.searchsorted(micro.txn[seen], np.arange(len(micro) + 1)).astype(np.int64),
        low=low,
        high=low + (writer >= 0),
        by=micro.txn[writer],
        shows=scratch(len(seen), 0),
        writes=writes,
        rank=scratch(len(writes), 0),
    )


class Accesses(NamedTuple):
    """The final writes of committed transactions, and their reads of other transactions' writes, by transaction.

    Write w is of ``key[w]``, by the transaction ``writer[w]``. Write k is the initial state of key k, by -1. In read
    r, the transaction ``reader[r]`` saw the write ``source[r]``.
    """

    key: Int32
    writer: Int32
    reader: Int32
    source: Int32

    @classmethod
    def of(cls, found: Registers) -> Accesses:
        micro = found.micro
        initial = np.arange(micro.keys, dtype=np.int32)
        writes = np.sort(found.writer[micro.keys :][found.ordered[micro.keys :]])
        writer = np.concatenate([scratch(micro.keys), micro.txn[writes]])
        versions = np.concatenate([initial, found.version[writes]])
        number = scratch(found.versions)
        number[versions] = np.arange(len(versions))
        seen = np.sort(found.readers)
        reader, source = micro.txn[seen], number[found.version[seen]]
        kept = (source >= 0) & (writer[source] != reader)
        return cls(found.key[versions], writer, reader[kept], source[kept])

    def among(self, txns: Int64) -> Accesses:
        """Keep only the transactions in the sorted array ``txns``, and number them by their place in it."""
        writes = (self.writer < 0) | np.isin(self.writer, txns)
        seen = np.isin(self.reader, txns) & writes[self.source]
        writer = np.searchsorted(txns, self.writer[writes], side="right") - 1
        reader = np.searchsorted(txns, self.reader[seen])
        source = np.cumsum(writes)[self.source[seen]] - 1
        return Accesses(self.key[writes], *(array.astype(np.int32) for array in (writer, reader, source)))
