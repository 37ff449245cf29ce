"""Rewriting of histories so that checkers do not report data loss that a wiped disk made unavoidable.

A node that lost its disk restarts empty under its old name. In the rewritten history:

- An update that was stored only on that disk has an unknown outcome, as does any read that may have returned it.
- A remove has an unknown outcome if an earlier remove of the same element was lost: the second one was a no-op and
  was not replicated, so the element may reappear.
- The node's clients get new process ids, because their sessions are gone. Requests that were in flight have an
  unknown outcome.

The trace events ``update`` and ``learned`` show which node stored which update (nodes/README.md). Without a trace the
history is left unchanged. An overwritten update is not sent to an empty node, so it counts as lost once all nodes
that stored it have lost their disks, however far apart in time. But a register's write is not lost if a write that
replaced it survives.

In an eventually consistent system (option ``eventual``), an update is also gone if only nodes hold it that permanent
faults keep away. If the trace does not show who holds what, that may be true of an update that such a node accepted,
unless a remaining node returned it, or ``replication_s`` without faults passed before the node went away. Even if the
trace shows that no other node has an add, it is not excused if its node passed nothing on for that long.
"""

from __future__ import annotations

from bisect import bisect_right, insort
from collections import Counter
from collections.abc import Callable, Iterable, Mapping, Sequence
from functools import cache
from itertools import pairwise

import msgspec

from checkers.exemptions import Exemption, with_exemptions
from checkers.faults import LIFE, STABILITY, away, faults
from checkers.formatting import canonical
from checkers.history import Op
from checkers.options import MAX_CONVERGENCE_S, REPLICATION_S
from checkers.record import Checker, Record, TraceEvent
from checkers.result import Result
from checkers.stepwise import SECOND, Disturbances, Stepwise

KIND = "disk_lost"
"""the trace event of a member that lost its disk"""
FAULT = "disk:lost"
EXCUSES = WIPED, STRANDED = "lost with a wiped disk", "possibly stored only on a node that never came back"
"""the errors of operations that succeeded, and whose outcome was made unknown"""
FOREVER = 1 << 62
ADDS = frozenset({"add", "broadcast"})
WRITES = ADDS | {"write"}
OVERWRITES = frozenset({"write", "assign"})
"""the ``f`` of traced updates that replace all values of their key that their node has"""
NOT_ABOUT_DATA = frozenset({"availability", "bite", "progress", "stats", "well-formed"})


class _Holder(msgspec.Struct, gc=False):
    """A node that stored an update, and the time interval during which it did."""

    node: str
    since: int
    until: int | None = None
    unsynced_at: int | None = None
    """when the node lost unsynced data that may have included the update"""
    adds: bool = False
    """whether the node accepted the update as an add, which no other node's update can overwrite"""


class _UpdateTracker:
    """A record of which nodes stored each update, and of when nodes lost their disks."""

    def __init__(self) -> None:
        self.losses: dict[str, list[int]] = {}
        self.away: frozenset[str] = frozenset()
        self._unsynced: dict[str, list[tuple[int, _Holder]]] = {}
        """node -> the copies that it is not known to have synced, each with the index of its event"""
        self._crashes: set[tuple[str, int]] = set()
        """(node, time) of each crash. What the node learned in that very step may never have been written."""
        self._holders: dict[str, list[_Holder]] = {}
        self._removed: dict[str, bytes] = {}
        """id of an update that removed an element -> the element"""
        self._written: dict[str, bytes] = {}
        """id of a register's write -> its key, in the order of the trace"""
        self._earlier: list[tuple[list[_Holder], bytes | None]] = []
        """updates whose ids were used again, as ``gone`` returns them"""

    def read(self, trace: Iterable[TraceEvent]) -> None:
        for event in trace:
            if event.kind in ("update", "learned"):
                name = str(event.data.get("id"))
                if event.kind == "update" and name in self._holders:
                    # A crash before the sync frees an id. Losing the disk later does not excuse its first use.
                    self._earlier.append((self._holders.pop(name), self._removed.pop(name, None)))
                    self._written.pop(name, None)
                if event.data.get("f") in OVERWRITES:
                    self._written[name] = canonical(event.data.get("key"))
                if event.data.get("f") == "remove":
                    self._removed[name] = _element(event.data.get("key"), event.data.get("value"))
                holder = _Holder(event.node, event.time, adds=event.data.get("f") in ADDS)
                self._holders.setdefault(name, []).append(holder)
                self._unsynced.setdefault(event.node, []).append((event.index, holder))
            elif event.kind == "synced" and type(durable := event.data.get("events")) is int:
                self._unsynced[event.node] = [
                    c for c in self._unsynced.get(event.node, ()) if c[0] >= durable
                ]
            elif event.kind in ("power_lost", "killed", "panic"):
                self._crashes.add((event.node, event.time))
                if event.data.get("lost_bytes"):
                    for _, holder in self._unsynced.get(event.node, ()):
                        holder.unsynced_at = event.time
            elif event.kind == KIND:
                self.losses.setdefault(event.node, []).append(event.time)
                for holders in self._holders.values():
                    for holder in holders:
                        if holder.node == event.node and holder.until is None:
                            holder.until = event.time

    def strand(self, nodes: frozenset[str]) -> None:
        """Record that ``nodes`` stay away, so that their copies do not count.

        If a copy went that way or with a disk, neither does one that another node may have lost in a crash, since it
        cannot fetch the update again.
        """
        self.away = nodes
        for holders in self._holders.values():
            if not any(holder.node in nodes or holder.until is not None for holder in holders):
                continue
            for holder in (holder for holder in holders if holder.until is None):
                if holder.node in nodes:
                    holder.until = FOREVER
                elif (holder.node, holder.since) in self._crashes:
                    holder.until = holder.since
                else:
                    holder.until = holder.unsynced_at

    @property
    def untraced(self) -> frozenset[str]:
        """The nodes that stay away, if the trace does not show which updates they passed on."""
        return frozenset() if self._holders else self.away

    def _surviving_writes(self) -> set[str]:
        """Return the writes that a node still stores, or that were replaced by a surviving write."""
        found = set()
        accepted: dict[tuple[str, bytes], list[int]] = {}  # (node, key) -> when it accepted surviving writes
        for name, key in reversed(self._written.items()):
            holders = self._holders[name]
            if any(h.until is None or self._replaces(h, accepted.get((h.node, key), ())) for h in holders):
                found.add(name)
                insort(accepted.setdefault((holders[0].node, key), []), holders[0].since)
        return found

    def _replaces(self, holder: _Holder, writes: Sequence[int]) -> bool:
        """Return whether a node certainly had its copy at one of the times in ``writes``, which are sorted."""
        if holder.unsynced_at is not None or (holder.node, holder.since) in self._crashes:
            return False
        return bisect_right(writes, holder.since) < bisect_right(writes, (holder.until or FOREVER) - 1)

    def gone(self, time: _TimeToReplicate) -> list[tuple[list[_Holder], bytes | None]]:
        """Return the updates that no node stores any more, except adds that their node kept to itself for too long.

        Each is a pair: the nodes that once stored it (its origin first), and the element it removed, if it is a
        remove.
        """
        latest = {name: (holders, self._removed.get(name)) for name, holders in self._holders.items()}
        passed: dict[
            tuple[str, int | None], int
        ] = {}  # (node, end of its disk) -> when it last passed something on
        for (origin, *others), _ in latest.values():
            if others:
                disk = origin.node, origin.until
                passed[disk] = max(passed.get(disk, 0), others[0].since)

        def is_withheld(origin: _Holder, *others: _Holder) -> bool:
            since = max(origin.since, passed.get((origin.node, origin.until), 0))
            return origin.adds and not others and since < time.last_chance(origin.node, origin.until or 0)

        surviving = self._surviving_writes()
        candidates = [update for name, update in latest.items() if name not in surviving]
        return [
            (holders, element)
            for holders, element in (*self._earlier, *candidates)
            if all(holder.until is not None for holder in holders) and not is_withheld(*holders)
        ]


class _TimeToReplicate:
    """The periods without faults that were long enough for a node to pass its updates on."""

    def __init__(self, record: Record) -> None:
        limit = MAX_CONVERGENCE_S if MAX_CONVERGENCE_S.name in record.options else REPLICATION_S
        self.needed = int(limit.value_in(record.options) * SECOND)
        self.nemesis = Disturbances()
        for op in record.history:
            self.nemesis.observe(op)
        self._ends: dict[str, list[int]] = {}

    def last_chance(self, node: str, before: int = FOREVER) -> int:
        """Return when the node's last such period began, of those that ended by ``before``; 0 if it had none."""
        if node not in self._ends:
            spans = pairwise([(0, 0), *self.nemesis.spans(FOREVER, among=[node])])
            self._ends[node] = [start for (_, stop), (start, _) in spans if start - stop >= self.needed]
        return max((end - self.needed for end in self._ends[node] if end <= before), default=0)


def _element(key: object, value: object) -> bytes:
    """Return a hashable id for the element ``value`` of the set stored under ``key``."""
    return canonical([key, value])


def excused(record: Record) -> Record:
    """Return the record with the operations affected by a wiped disk marked as having an unknown outcome, so that
    unavoidable data loss is not reported. If no disk was lost and no node stays away, the record is unchanged.
    """
    found = faults(record.history)
    stranded = away(found) if record.options.get("eventual") else frozenset()
    if not stranded and not any(fault.kind == FAULT for fault in found):
        return record
    account = _UpdateTracker()
    account.read(record.trace)
    account.strand(stranded)
    if not account.losses and not stranded:
        return record
    time = _TimeToReplicate(record)
    history = _Rewriter(account, _Unreplicated(record, account.untraced, time), time).apply(record.history)
    served = [op for op in history if op.type == "ok" or op.error in EXCUSES]
    totals = Counter(map(_unit, served))
    counts = Counter((_unit(op), op.error) for op in served if op.type != "ok")
    used = tuple(Exemption(count, totals[unit], unit, why) for (unit, why), count in counts.items())
    return msgspec.structs.replace(record, history=history, excused=used)


def _unit(op: Op) -> str:
    return "read" if op.f == "read" else "acknowledged update"


def checked(checker: Checker, record: Record) -> Result:
    """Run a checker. If it checks the clients' data, its result says which operations were ``excused``."""
    result = checker.check(record)
    if isinstance(checker, Stepwise) or checker.name in NOT_ABOUT_DATA:
        return result
    return with_exemptions(result, *record.excused)


def inputs(record: Record, sees: Mapping[str, Callable[[Op], bool]]) -> Callable[[str], Record]:
    """Return a function that gives the input of a checker, by its name.

    ``sees`` is that of a combination of workloads. Only its part that is checked for convergence is ``excused``.
    """
    if not sees:
        whole = excused(record)
        return lambda _: whole

    @cache
    def part(is_seen: Callable[[Op], bool]) -> Record:
        seen = msgspec.structs.replace(record, history=[op for op in record.history if is_seen(op)])
        return excused(seen) if is_seen is sees.get("convergence") else seen

    return lambda name: part(sees[name]) if name in sees else record


class _Unreplicated:
    """The updates that ``nodes`` may not have passed on before they went away, judged without a trace."""

    def __init__(self, record: Record, nodes: frozenset[str], time: _TimeToReplicate) -> None:
        self.since = {node: time.last_chance(node) for node in sorted(nodes)}
        """node -> the time from which the updates that it acknowledged may be on no other node"""
        self.shown: dict[str, list[tuple[int, int]]] = {}
        """node -> from when to when it may have shown such an update without keeping it"""
        self._replicated: set[bytes] = set()
        if not any(
            op.f != "read" and op.time >= self.since.get(op.node or "", FOREVER) for op in record.history
        ):
            return
        first = min(self.since.values())
        self.shown = {node: [(first, FOREVER)] for node in nodes}
        for fault in time.nemesis.faults():
            if fault.since >= first and (LIFE in fault.takes or STABILITY in fault.takes):
                for node in fault.targets:  # a crash may take a copy that is not yet durable
                    self.shown.setdefault(node, []).append(
                        (max(first, fault.since - time.needed), fault.since)
                    )
        self._find_replicated(record.history, first)

    def _find_replicated(self, history: Sequence[Op], first: int) -> None:
        """Find the values that were written once, and that a remaining node returned."""
        writes = [op for op in history if op.type == "invoke" and op.f in WRITES]
        counts = Counter(_element(op.key, op.value) for op in writes)
        registers = any(op.f == "write" for op in writes)  # other single values are the sums of counters
        for op in history:
            if op.type != "ok" or op.f != "read" or op.time < first or op.node is None:
                continue
            if not any(since <= op.time <= until for since, until in self.shown.get(op.node, ())):
                values = op.value if isinstance(op.value, list | tuple) else [op.value] * registers
                self._replicated.update(name for v in values if counts[name := _element(op.key, v)] == 1)

    def includes(self, node: str, begin: Op, end: Op) -> bool:
        """Return whether the update that ``node`` acknowledged with ``end`` may be on no remaining node."""
        return end.time >= self.since.get(node, FOREVER) and (
            begin.f not in WRITES or _element(begin.key, begin.value) not in self._replicated
        )


class _Rewriter:
    """A history rewriter that gives operations affected by a wiped disk an unknown outcome.

    A client gets a new process id after such an operation, and after its node has lost its disk.
    """

    def __init__(self, account: _UpdateTracker, unreplicated: _Unreplicated, time: _TimeToReplicate) -> None:
        self._losses, self._away = account.losses, account.away
        self._unreplicated = unreplicated
        self._updates: dict[str, list[int]] = {}
        """member -> when it accepted an update that no member has any more"""
        self._shown = dict(unreplicated.shown)
        """member -> from when to when it may have shown such an update"""
        self._removed: dict[tuple[str, bytes], list[tuple[int, int]]] = {}
        """member and element -> the times (from, to) in which the member had removed the element by an update that
        was lost later
        """
        for holders, element in account.gone(time):
            self._updates.setdefault(holders[0].node, []).append(holders[0].since)
            for holder in holders:
                span = (holder.since, holder.until or 0)
                self._shown.setdefault(holder.node, []).append(span)
                if element is not None:
                    self._removed.setdefault((holder.node, element), []).append(span)
        self._next = 0
        self._names: dict[int, int] = {}
        """client -> its current process number"""
        self._lives: dict[int, tuple[str | None, int]] = {}
        """client -> the member that it asked last, and how many disks that member had lost"""

    def apply(self, history: Sequence[Op]) -> list[Op]:
        clients = [op.process for op in history if type(op.process) is int]
        self._next = max(clients, default=0) + 1
        begun: dict[int, Op] = {}
        out = []
        for op in history:
            client = op.process
            if type(client) is not int:
                out.append(op)
                continue
            if op.type == "invoke":
                begun[client] = op
                self._meet(client, op)
            name = self._names.get(client, client)
            changed = {"process": name} if name != client else {}
            if op.type == "ok" and self._excuses(begun[client], op):
                out.append(self._unknown(op, begun[client], name))
                self._rename(client)
            else:
                out.append(msgspec.structs.replace(op, **changed) if changed else op)
        return out

    def _meet(self, client: int, op: Op) -> None:
        life = (op.node, sum(loss <= op.time for loss in self._losses.get(op.node or "", ())))
        before = self._lives.get(client)
        self._lives[client] = life
        if before is not None and before[0] == life[0] and before != life:
            self._rename(client)

    def _rename(self, client: int) -> None:
        self._names[client], self._next = self._next, self._next + 1

    def _excuses(self, begin: Op, end: Op) -> bool:
        node = end.node or begin.node or ""
        if begin.f != "read" and self._unreplicated.includes(node, begin, end):
            return True
        if any(begin.time <= loss <= end.time for loss in self._losses.get(node, ())):
            return True  # the node may have answered before or after it lost its disk
        held: Sequence[tuple[int, int]] = ()
        if begin.f == "read":
            held = self._shown.get(node, ())
        elif begin.f == "remove":
            held = self._removed.get((node, _element(begin.key, begin.value)), ())
        if any(since <= end.time and begin.time <= until for since, until in held):
            return True
        return begin.f != "read" and any(
            begin.time <= taken <= end.time for taken in self._updates.get(node, ())
        )

    def _unknown(self, op: Op, begin: Op, name: int) -> Op:
        why = STRANDED if (op.node or begin.node) in self._away or not self._losses else WIPED
        return Op(op.index, op.time, name, "info", op.f, op.key, begin.value, op.node, why)
