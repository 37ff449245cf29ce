"""Do the session guarantees hold, such as read-your-writes and monotonic reads? ("sessions")

A session is a process, and each key is checked alone. The guarantees are those of Terry et al., Session Guarantees
for Weakly Consistent Replicated Data (PDIS 1994).

| anomaly | the guarantee that is broken |
|---|---|
| monotonic-writes | a write is ordered after the session's earlier writes |
| writes-follow-reads | a write is ordered after the versions that the session has already read |
| read-your-writes | a read returns no version older than the session's earlier writes |
| monotonic-reads | a read returns no version older than one that the session has already read |

The history reveals only part of a key's version order: the initial value is oldest, the elements of a list were
appended in the order read and before any that the read lacks, and a cas shows which version it replaced. With the
option ``version_order: value``, versions are ordered by value instead.

Each guarantee adds ordering constraints, and a cycle of constraints is a violation. If a cycle involves several
guarantees, it is named after the one listed last in the table, so that reads are blamed rather than writes.

By transitivity, an op needs constraints only with its session's most recent read and writes. The order is updated
incrementally (checkers/kernels/ordering.py), in about constant time per op if versions are read roughly in the order
they were written. If neither reads nor writes must be monotonic, an op needs constraints with everything since its
session last read a write of its own, which takes quadratic time if it never does.

Written values must be non-nil and unique per key. A key is no longer checked once it is deleted or a value may have
been written to it twice. A transaction counts as its reads and writes, in order.
"""

from __future__ import annotations

from array import array
from collections import defaultdict
from collections.abc import Container, Hashable, Mapping, Sequence
from itertools import pairwise
from typing import Any, NamedTuple

import msgspec

from checkers import options as shared
from checkers.declarations import TEXT, TEXTS, Anomalies, AnomalyType, Evidence, Option
from checkers.formatting import canonical, identity, seconds
from checkers.history import MalformedHistoryError, Op
from checkers.kernels.ordering import AGAINST, Order
from checkers.micro_ops import FUNCTIONS, R, micro_ops, outcome
from checkers.result import Result
from checkers.running import Running, conclude

SHOWN, MONOTONIC_WRITES, FOLLOW_READS, READ_WRITES, MONOTONIC_READS = range(5)
GUARANTEES = ("monotonic-writes", "writes-follow-reads", "read-your-writes", "monotonic-reads")
VERBS = {
    MONOTONIC_WRITES: ("wrote", "wrote"),
    FOLLOW_READS: ("read", "wrote"),
    READ_WRITES: ("wrote", "read"),
    MONOTONIC_READS: ("read", "read"),
}
INITIAL = b"initial"
"""the name of the initial version; no value has it, as canonical values are JSON"""
NONE = -1
NOWHERE = 1 << 62
DELETES = frozenset({"delete", "remove"})


Access = tuple[int, int, int]
"""(number of a version, index and time of the op that read or wrote it)"""


class Constraint(NamedTuple):
    """An ordering constraint: the version accessed by ``first`` is not newer than the one accessed by ``then``.

    ``rank`` identifies the constraint's source: one of the four session guarantees, or SHOWN if a list read or a cas
    revealed the order directly.
    """

    rank: int
    session: int
    first: Access
    then: Access


class _Key(msgspec.Struct):
    """One key. ``initial``: the id of its first version; ``left_out``: why it is no longer checked, or empty."""

    key: Any
    number: int
    initial: int
    places: dict[int, int] = {}
    """version -> its index in the longest list read"""
    log: list[Hashable] = []
    left_out: str = ""


class _Names:
    """An interning table that maps (group, name) pairs to consecutive integer ids."""

    def __init__(self) -> None:
        self._numbers: dict[tuple[int, Hashable], int] = {}
        self._names: list[Hashable] = []

    def find(self, group: int, name: Hashable) -> int:
        """Return the id of ``name`` in ``group``, or NONE if it has none."""
        return self._numbers.get((group, name), NONE)

    def number(self, group: int, name: Hashable) -> int:
        """Return the id of ``name`` in ``group``, assigning one on first use."""
        number = self._numbers.setdefault((group, name), len(self._names))
        if number == len(self._names):
            self._names.append(name)
        return number

    def name(self, number: int) -> Hashable:
        return self._names[number]


class _Sessions:
    """For each (process, key) pair: the last read, the write that preceded it, and all later writes."""

    def __init__(self) -> None:
        self._names = _Names()
        self._last = array("q")
        """seven numbers per session: three for the last read (version, index, time), three for the last write, and
        the index in ``earlier`` of the write before that; NONE stands for a read or write that does not exist
        """
        self._earlier: list[tuple[int, ...]] = []

    def number(self, key: _Key, process: int | str) -> int:
        session = self._names.number(key.number, process)
        if 7 * session == len(self._last):
            self._last.extend((NONE, 0, 0, NONE, 0, 0, NONE))
        return session

    def process(self, session: int) -> Hashable:
        return self._names.name(session)

    def forget(self, session: int) -> None:
        """Clear a session that has ended."""
        self._last[7 * session : 7 * session + 7] = array("q", (NONE, 0, 0, NONE, 0, 0, NONE))

    def last(self, session: int) -> tuple[Access, Access]:
        """Return a session's last read and last write. A missing read or write has the version NONE."""
        read, index, time, write, at, when, _ = self._last[7 * session : 7 * session + 7]
        return (read, index, time), (write, at, when)

    def reads(self, session: int) -> list[Access]:
        """Return the reads that the session's next write must follow."""
        read = self.last(session)[0]
        return [] if read[0] == NONE else [read]

    def writes(self, session: int) -> list[Access]:
        """Return the writes of a session since its last read, and its last write before that read."""
        version, index, time, before = self._last[7 * session + 3 : 7 * session + 7]
        if version == NONE:
            return []
        found = [(version, index, time)]
        while before != NONE:
            version, index, time, before = self._earlier[before]
            found.append((version, index, time))
        return found[::-1]

    def read(self, session: int, it: Access) -> None:
        last, at = self._last, 7 * session
        last[at], last[at + 1], last[at + 2] = it
        last[at + 6] = NONE

    def wrote(self, session: int, it: Access) -> None:
        last, at = self._last, 7 * session + 3
        before = NONE
        if last[at] != NONE:
            before = len(self._earlier)
            self._earlier.append(tuple(last[at : at + 4]))
        last[at], last[at + 1], last[at + 2] = it
        last[at + 3] = before


class _NonMonotonicSessions(_Sessions):
    """Sessions whose reads may go back in time, so that the last read cannot stand for what came before it.

    An access is kept, by version, until the ``demanded`` guarantees order it before another one that is kept.
    """

    def __init__(self, demanded: Container[int]) -> None:
        super().__init__()
        self._writes_ordered = MONOTONIC_WRITES in demanded
        self._keeps_reads = FOLLOW_READS in demanded
        self._keeps_writes = READ_WRITES in demanded and not self._writes_ordered
        self._reads: defaultdict[int, dict[int, Access]] = defaultdict(dict)
        self._writes: defaultdict[int, dict[int, Access]] = defaultdict(dict)

    def forget(self, session: int) -> None:
        super().forget(session)
        self._reads.pop(session, None)
        self._writes.pop(session, None)

    def reads(self, session: int) -> list[Access]:
        return list(self._reads[session].values())

    def writes(self, session: int) -> list[Access]:
        return list(self._writes[session].values()) if self._keeps_writes else super().writes(session)

    def read(self, session: int, it: Access) -> None:
        super().read(session, it)
        if own := self._writes[session].get(it[0]):
            # This version is now ordered after the session's other writes, and the reads before it was written.
            self._writes[session] = {own[0]: own}
            self._reads[session] = {read[0]: read for read in self.reads(session) if read[1] >= own[1]}
        if self._keeps_reads:
            self._reads[session][it[0]] = it

    def wrote(self, session: int, it: Access) -> None:
        super().wrote(session, it)
        if self._writes_ordered:
            self._reads.pop(session, None)
        else:
            self._writes[session][it[0]] = it


class Sessions(Running):
    """Every written value is kept in memory, because a later read may return it."""

    name = "sessions"
    functions = FUNCTIONS | DELETES
    summary = "Do the session guarantees hold, such as read-your-writes and monotonic reads?"
    guarantee = "A client sees its own writes, and never sees a value older than one it has already seen."
    initial_state = "nil"
    accepts = (
        Option("guarantees", TEXTS, "the session guarantees to check", GUARANTEES),
        Option("version_order", TEXT, "`value` if larger values are newer", "unknown"),
        shared.INITIAL,
    )
    anomalies = Anomalies(
        AnomalyType("monotonic-writes", "the results imply the reverse order for two writes by one client"),
        AnomalyType(
            "writes-follow-reads",
            "the results order a client's write before a write that it had already seen",
        ),
        AnomalyType(
            "read-your-writes",
            "the results imply that a client read a value older than its own write",
            title="read-your-writes violation",
            evidence=Evidence.LAST_RESPONSE,
        ),
        AnomalyType(
            "monotonic-reads",
            "the results imply that a client read a value older than one it had read",
            title="non-monotonic read",
            evidence=Evidence.LAST_RESPONSE,
        ),
    )

    def __init__(self, options: Any = None) -> None:
        super().__init__(options)
        demanded = self.options.get("guarantees", GUARANTEES)
        unrecognized = [g for g in demanded if g not in GUARANTEES]
        order = self.option("version_order")
        if unrecognized:
            raise ValueError(
                f"sessions: unknown guarantee {unrecognized[0]!r}; expected one of {', '.join(GUARANTEES)}"
            )
        if order not in ("unknown", "value"):
            raise ValueError(f"sessions: `version_order` is {order!r}, expected `unknown` or `value`")
        self._demanded = frozenset([SHOWN, *(GUARANTEES.index(g) + 1 for g in demanded)])
        self._by_value = order == "value"
        self._initial = identity(self.options.get("initial"))
        self._keys: dict[Hashable, _Key] = {}
        self._versions = _Names()
        self._writers: list[int] = []
        """version -> index of the write's invocation, or NONE if it failed"""
        self._order = Order()
        self._constraints: list[Constraint] = []
        """the origin of each constraint in ``_order``, for explanations"""
        monotonic = MONOTONIC_READS in self._demanded
        self._sessions = _Sessions() if monotonic else _NonMonotonicSessions(self._demanded)
        self._counts = dict.fromkeys(("reads", "writes", "demands", "unexplained_reads"), 0)

    # --- versions -------------------------------------------------------------------------------------------

    def _key(self, raw: Any) -> _Key:
        name = identity(raw)
        found = self._keys.get(name)
        if found is None:
            number = len(self._keys)
            found = self._keys[name] = _Key(raw, number, self._versions.number(number, INITIAL))
            self._writers.append(NONE)
        return found

    def began(self, op: Op, position: int) -> None:  # noqa: ARG002
        if op.f in DELETES:
            self._leave_out(self._key(op.key), "it was deleted")
        for kind, raw, value in micro_ops(op):
            if kind == R:
                continue
            key = self._key(raw)
            if value is None or identity(value) == self._initial:
                self._leave_out(key, f"an operation wrote the initial value ({canonical(value).decode()})")
            version = self._versions.number(key.number, identity(value))
            if version == len(self._writers):
                self._writers.append(op.index)
            elif self._writers[version] == NONE:
                self._writers[version] = op.index
            else:
                self._leave_out(key, f"value {canonical(value).decode()} was written twice")

    @staticmethod
    def _leave_out(key: _Key, why: str) -> None:
        key.left_out = key.left_out or why

    def _written(self, key: _Key, name: Hashable) -> int:
        """Return the id of the version with value ``name``, or NONE if it has no writes or only failed ones."""
        version = self._versions.find(key.number, name)
        return version if version != NONE and self._writers[version] != NONE else NONE

    def ended(self, invoke: Op, begin: int, op: Op, end: int) -> None:  # noqa: ARG002
        if op.type == "fail":
            for kind, raw, value in micro_ops(invoke):
                version = NONE if kind == R else self._written(self._key(raw), identity(value))
                if version != NONE and self._writers[version] == invoke.index:
                    self._writers[version] = NONE
            return
        if op.type == "ok" and invoke.f == "cas":
            self._replaced(invoke, op)
        for kind, raw, value in outcome(invoke, op) if op.type == "ok" else micro_ops(invoke):
            key = self._key(raw)
            if key.left_out:
                continue
            if kind != R:
                version = self._written(key, identity(value))
                if version != NONE:
                    self._write(key, version, op)
            elif op.type == "ok":
                self._read(key, value, op)
        if op.type == "info":
            for _, raw, _ in micro_ops(invoke):
                self._sessions.forget(self._sessions.number(self._key(raw), op.process))

    def _version_read(self, key: _Key, value: Any) -> int:
        """Return the id of a read's version; NONE if never written, or if its list conflicts with another read."""
        if value is None or identity(value) == self._initial:
            return key.initial
        if isinstance(value, list | tuple):
            return self._list_read(key, value) if value else key.initial
        return self._written(key, identity(value))

    def _list_read(self, key: _Key, value: Sequence[Any]) -> int:
        whole = self._versions.find(key.number, identity(value))
        if whole != NONE:
            return whole  # the list was written as a single register value, not built by appends
        names = [identity(v) for v in value]
        shared = min(len(names), len(key.log))
        if names[:shared] != key.log[:shared]:
            key.left_out = "two reads of the list returned elements in different orders"
            return NONE
        for name in names[shared:]:
            version = self._versions.find(key.number, name)
            if version == NONE or version in key.places:
                key.left_out = "the list contains a duplicate element, or one that was never appended"
                return NONE
            key.places[version] = len(key.log)
            key.log.append(name)
        return self._versions.find(key.number, names[-1])

    # --- ordering constraints

    def _write(self, key: _Key, version: int, op: Op) -> None:
        self._counts["writes"] += 1
        session = self._sessions.number(key, op.process)
        write = self._sessions.last(session)[1]
        it = version, op.index, op.time
        if write[0] != NONE:
            self._constrain(key, MONOTONIC_WRITES, session, write, it)
        for read in self._sessions.reads(session):
            self._constrain(key, FOLLOW_READS, session, read, it)
        self._sessions.wrote(session, it)

    def _read(self, key: _Key, value: Any, op: Op) -> None:
        self._counts["reads"] += 1
        before = len(key.log)
        version = self._version_read(key, value)
        if version == NONE:
            self._counts["unexplained_reads"] += 1
            return
        session = self._sessions.number(key, op.process)
        read, write = self._sessions.last(session)
        it = version, op.index, op.time
        if len(key.log) > before:
            self._show_list(key, before, session, it)
        if write[0] != NONE:
            length = len(value) if isinstance(value, list | tuple) and version in key.places else NOWHERE
            for wrote in self._sessions.writes(session):
                if key.places.get(wrote[0], NOWHERE - 1) >= length:
                    self._constrain(key, SHOWN, session, it, wrote)
                self._constrain(key, READ_WRITES, session, wrote, it)
        if read[0] != NONE:
            self._constrain(key, MONOTONIC_READS, session, read, it)
        self._sessions.read(session, it)

    def _show_list(self, key: _Key, before: int, session: int, it: Access) -> None:
        """Add ordering constraints for the list elements from index ``before`` on, which no earlier read returned."""
        versions = [self._versions.find(key.number, name) for name in key.log[max(before, 1) - 1 :]]
        for first, then in pairwise(versions):
            self._constrain(key, SHOWN, session, (first, *it[1:]), (then, *it[1:]))

    def _replaced(self, invoke: Op, op: Op) -> None:
        key = self._key(invoke.key)
        if not isinstance(invoke.value, list | tuple) or len(invoke.value) != 2:
            raise MalformedHistoryError(
                f"op {invoke.index}: expected a cas of [from, to], got {invoke.value!r}"
            )
        old, new = invoke.value
        version = self._version_read(key, old)
        if version != NONE and not key.left_out:
            then = self._versions.find(key.number, identity(new))
            session = self._sessions.number(key, op.process)
            self._constrain(key, SHOWN, session, (version, op.index, op.time), (then, op.index, op.time))

    def _constrain(self, key: _Key, rank: int, session: int, first: Access, then: Access) -> None:
        if rank not in self._demanded or key.left_out:
            return
        if rank != SHOWN:
            self._counts["demands"] += 1
        one, two = first[0], then[0]
        if one == two:
            return
        if self._by_value:
            if not self._in_order(key, one, two) and rank != SHOWN:
                self._report(key, [Constraint(rank, session, first, then)])
        elif two == key.initial:
            self._report(key, [Constraint(rank, session, first, then)])
        elif one != key.initial:
            constraint = self._order.put(one, two)
            if constraint > 0:
                self._constraints.append(Constraint(rank, session, first, then))
            elif constraint == AGAINST:
                path = [self._constraints[by - 1] for by in self._order.against]
                self._report(key, [Constraint(rank, session, first, then), *path])

    def _in_order(self, key: _Key, first: int, then: int) -> bool:
        if key.initial in (first, then):
            return first == key.initial
        one, two = self._value(first), self._value(then)
        return bool(one <= two) if type(one) is type(two) else canonical(one) <= canonical(two)

    def _value(self, version: int) -> Any:
        name = self._versions.name(version)
        return msgspec.json.decode(name) if isinstance(name, bytes) else name

    # --- reporting

    def _report(self, key: _Key, cycle: list[Constraint]) -> None:
        rank = max(demand.rank for demand in cycle)
        if rank == SHOWN:
            key.left_out = (
                "the version orders inferred from list reads and compare-and-sets on this key contradict "
                "each other"
            )
            return
        kind = GUARANTEES[rank - 1]
        if not self.found.room(kind):
            return
        cycle.sort(key=lambda d: -d.rank)
        name = "" if key.key is None else f"key {canonical(key.key).decode()}: "
        said = [self._describe(key, demand) for demand in cycle[:4]]
        if len(cycle) > 1:
            rest = f", and {len(cycle) - 4} more constraints" if len(cycle) > 4 else ""
            text = (
                f"{said[0]}, but {'; '.join(said[1:])}{rest}. No version order satisfies all of these "
                "constraints"
            )
        else:
            older = "the initial value" if cycle[0].then[0] == key.initial else "an older version"
            text = f"{said[0]}, which is {older}"
        accesses = [access for demand in cycle for access in (demand.first, demand.then)]
        ops = {at for version, index, _ in accesses for at in (index, self._writers[version]) if at != NONE}
        self.found.keep(kind, ops, f"{name}{text}")

    def _describe(self, key: _Key, demand: Constraint) -> str:
        (first, _, time), (then, index, later_time) = demand.first, demand.then
        one, two = (
            "null" if version == key.initial else canonical(self._value(version)).decode()
            for version in (first, then)
        )
        if demand.rank == SHOWN:
            return f"op {index} shows {one} before {two}"
        verb, later = VERBS[demand.rank]
        return (
            f"client {self._sessions.process(demand.session)} {verb} {one}{_by(time)} "
            f"and then {later} {two}{_by(later_time)}"
        )

    def guarantee_for(self, options: Mapping[str, Any]) -> str:
        """Return the guarantee, or the names of the session guarantees if only some are checked."""
        chosen = [name for name in GUARANTEES if name in options.get("guarantees", GUARANTEES)]
        if len(chosen) == len(GUARANTEES):
            return self.guarantee
        return f"Of the session guarantees, only these hold for each client: {', '.join(chosen) or 'none'}."

    def result(self) -> Result:
        left_out = [key for key in self._keys.values() if key.left_out]
        coverage = {"keys": len(self._keys), "keys_left_out": len(left_out), **self._counts}
        unknown = ""
        if left_out:
            first = left_out[0]
            unknown = f"key {canonical(first.key).decode()} was not checked: {first.left_out}"
        elif not self._counts["demands"]:
            unknown = "no session read or wrote a key twice"
        return conclude(self.name, self.anomalies, self.found, coverage, unknown)


def _by(time: int) -> str:
    """Return `` (by 1.000000 s)``, or "" in a history without times."""
    return f" (by {seconds(time)})" if time else ""
