"""An executable specification of the replicated data, against which every node is checked.

It derives what a replica must hold from the records that the node logs. It shares no code with crdt.py and log.py,
and has none of their optimisations, so that a defect there does not repeat itself here.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Iterable
from typing import Any

import msgspec

from nodes.gossip.messages import Born, Claim, Dot, GossipRecord, Have, Update

Place = tuple[str, Any, Any]
"""(type, key, part of the key's value). An update overwrites those in its place that its writer has seen"""
TYPES = {
    "add": "or-set",
    "remove": "or-set",
    "count": "pn-counter",
    "write": "lww-register",
    "assign": "mv-register",
    "broadcast": "messages",
}
RANK = {"alive": 0, "suspect": 1, "dead": 2, "left": 3}
"""of two claims about one incarnation, that with the higher rank wins"""
GONE = ("dead", "left")

canonical = msgspec.json.Encoder(order="sorted").encode


def place(update: Update) -> Place:
    crdt = TYPES[update.f]
    if crdt in ("or-set", "messages"):
        return crdt, update.key, canonical(update.value)
    return crdt, update.key, update.origin if crdt == "pn-counter" else None


def covers(have: Have, dots: Iterable[Dot]) -> bool:
    for origin, seq in dots:  # noqa: SIM110  twice as fast as a generator
        if seq > have.get(origin, 0):
            return False
    return True


def merge(have: Have, dots: Iterable[Dot]) -> None:
    for origin, seq in dots:
        if seq > have.get(origin, 0):
            have[origin] = seq


def is_same_read(one: Any, other: Any, crdt: str) -> bool:
    """Compare two results of a read as JSON, in which 1 is not true. Only a register's own list has an order."""
    if canonical(one) == canonical(other):
        return True
    are_sets = crdt != "lww-register" and type(one) is type(other) is list
    return are_sets and sorted(map(canonical, one)) == sorted(map(canonical, other))


class Made:
    """All updates of a run, as their writers made them."""

    def __init__(self) -> None:
        self.updates: dict[Dot, tuple[Update, Place]] = {}
        self._overwriters: dict[tuple[Place, str], dict[str, list[tuple[int, int]]]] = {}
        """(place, origin) -> writer -> (number overwritten, number of the update that first did so), ascending"""
        self._removed: dict[tuple[Place, str], int] = {}
        """(place, origin) -> the highest number that a remove has overwritten"""

    def copy(self) -> Made:
        other = Made()
        for update, _ in self.updates.values():
            other.add(update)
        return other

    def add(self, update: Update) -> None:
        at = place(update)
        self.updates[update.dot] = update, at
        for origin, seq in update.over:
            steps = self._overwriters.setdefault((at, origin), {}).setdefault(update.origin, [])
            if not steps or steps[-1][0] < seq:
                steps.append((seq, update.seq))
            if update.f == "remove":
                self._removed[at, origin] = max(seq, self._removed.get((at, origin), 0))

    def forget(self, origin: str, kept: int) -> None:
        """Forget the updates of ``origin`` after number ``kept``, which a crash has undone."""
        seq = kept + 1
        while (origin, seq) in self.updates:
            update, at = self.updates.pop((origin, seq))
            for overwritten, _ in update.over:
                steps = self._overwriters[at, overwritten][origin]
                while steps and steps[-1][1] > kept:
                    steps.pop()
            seq += 1

    def may_be_absent(self, dot: Dot, have: Have | None) -> bool:
        """Return whether a node with the version vector ``have`` may lack the value of an update.

        It needs the successor, unless the element was removed: that leaves no value to wait for.
        """
        is_removed = dot[1] <= self._removed.get((self.updates[dot][1], dot[0]), 0)
        return self.is_obsolete(dot, None if is_removed else have)

    def is_obsolete(self, dot: Dot, have: Have | None = None) -> bool:
        """Return whether an update is a remove or is overwritten; with ``have``, by an update that it covers."""
        update, at = self.updates[dot]
        if update.f == "remove":
            return True
        for writer, steps in self._overwriters.get((at, dot[0]), {}).items():
            first = bisect_left(steps, (dot[1], 0))
            if first < len(steps) and (have is None or steps[first][1] <= have.get(writer, 0)):
                return True
        return False


class Logged:
    """The state that the log records of the node ``me`` describe."""

    def __init__(self, me: str) -> None:
        self.me = me
        self.origin = ""
        self.syncing = False
        self.have: Have = {}
        self.live: dict[Dot, Place] = {}
        self.claims: dict[str, Claim] = {}
        """other node -> its last record"""
        self._cells: dict[tuple[str, Any], dict[Any, dict[Dot, Update]]] = {}
        self._over: dict[tuple[Place, str], int] = {}
        """(place, origin) -> the highest number that is overwritten"""

    def add(self, record: GossipRecord) -> list[Dot]:
        """Apply a record. Return the updates whose values it deletes."""
        if isinstance(record, Born):
            self.origin, self.syncing = record.origin, record.syncing
        elif isinstance(record, Update):
            return self._add_update(record)
        elif record.member == self.me:
            self.syncing = False
        else:
            self.claims[record.member] = record
        return []

    def _add_update(self, update: Update) -> list[Dot]:
        at, dot = place(update), update.dot
        slot = self._cells.setdefault(at[:2], {}).setdefault(at[2], {})
        is_new = update.seq > self.have.get(update.origin, 0)
        if is_new:
            self.have[update.origin] = update.seq
        if update.gone:
            deleted = [dot] if dot in slot else []
        else:
            over = self._over
            for origin, seq in update.over:
                over[at, origin] = max(seq, over.get((at, origin), 0))
            deleted = [old for old in slot if old[1] <= over.get((at, old[0]), 0)]
            if is_new and update.f != "remove" and update.seq > over.get((at, update.origin), 0):
                slot[dot], self.live[dot] = update, at
        for old in deleted:
            del slot[old], self.live[old]
        return deleted

    def slot(self, at: Place) -> dict[Dot, Update]:
        """Return the live updates in a place."""
        return self._cells.get(at[:2], {}).get(at[2], {})

    def holds(self, crdt: str, key: Any) -> bool:
        return any(self._cells.get((crdt, key), {}).values())

    def read(self, crdt: str, key: Any) -> Any:
        """Return the value of a key. Lists have no order."""
        slots = [[*slot.values()] for slot in self._cells.get((crdt, key), {}).values() if slot]
        if crdt == "pn-counter":
            return sum(max(slot, key=lambda update: update.seq).value for slot in slots)
        if crdt == "lww-register":
            return max(slots[0], key=lambda update: (update.stamp, update.origin)).value if slots else None
        if crdt == "mv-register":
            return [update.value for slot in slots for update in slot]
        return [slot[0].value for slot in slots]
