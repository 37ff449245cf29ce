"""Delta-state CRDTs, built on dot stores (Almeida, Shoker and Baquero, "Delta state replicated data types", 2018).

Each CRDT consists of *slots* that hold updates. A new update overwrites those that its writer has seen in the same
slot, while concurrent updates coexist. All types merge this way, and differ only in their slots and reads:

| type | slots | a read returns |
|---|---|---|
| `or-set` | one for each element | the elements present; an add wins over a concurrent remove |
| `pn-counter` | one for each member, with its own total | the sum of the latest totals |
| `lww-register` | one | the value with the highest timestamp; the writer id breaks ties |
| `mv-register` | one | all concurrent values |
| `messages` | one for each message | the messages |
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import Any

import msgspec

from nodes.gossip.messages import Dot, Have, Update

Slot = dict[Dot, Update]
Cell = dict[Any, Slot]
"""the data of a key, for one type: name of a slot -> the updates whose values are in the slot"""
Key = str | int | None
Place = tuple[str, Key, Any]
Tombstone = tuple[Update, tuple[Dot, ...]]
"""an update without a value, and the ids of the updates that replaced it"""

_canonical = msgspec.json.Encoder(order="sorted").encode


class Form(msgspec.Struct, frozen=True):
    """The description of an update kind: its CRDT type, the slot that it modifies, and whether it stores a value."""

    crdt: str
    slot: Callable[[str, Any], Any]
    """(origin, value) -> name of the slot"""
    leaves: bool = True


def _element(_origin: str, value: Any) -> bytes:
    return _canonical(value)


FORMS: dict[str, Form] = {
    "add": Form("or-set", _element),
    "remove": Form("or-set", _element, leaves=False),
    "count": Form("pn-counter", lambda origin, _: origin),
    "write": Form("lww-register", lambda _, __: ""),
    "assign": Form("mv-register", lambda _, __: ""),
    "broadcast": Form("messages", _element),
}


def place_of(update: Update) -> Place:
    """Return the location that an update modifies: (CRDT type, key, slot within the key)."""
    form = FORMS[update.f]
    return form.crdt, update.key, form.slot(update.origin, update.value)


def order(update: Update) -> tuple[int, str]:
    """Return the last-writer-wins sort key of an update: its timestamp, then its writer id."""
    return update.stamp, update.origin


def _one_each(cell: Cell) -> list[Any]:
    return [next(iter(slot.values())).value for slot in cell.values()]


def _all(cell: Cell) -> list[Update]:
    return sorted((update for slot in cell.values() for update in slot.values()), key=order)


def _last(cell: Cell) -> Update | None:
    """Return the last of ``_all(cell)`` without sorting: a listing of notes does this for every key."""
    last = None
    for slot in cell.values():
        for update in slot.values():
            if last is None or order(update) >= order(last):
                last = update
    return last


READS: dict[str, Callable[[Cell], Any]] = {
    "lww-register": lambda cell: last.value if (last := _last(cell)) else None,
    "mv-register": lambda cell: [update.value for update in _all(cell)],
    "or-set": _one_each,
    "pn-counter": lambda cell: sum(slot[max(slot)].value for slot in cell.values()),
    "messages": _one_each,
}
"""CRDT type -> function that computes what a read returns. A read without a type uses the key's first one of these"""


class Overwritten:
    """An index of ``over`` ids. Each covers its writer's earlier updates in the same place, too."""

    __slots__ = ("_last",)

    def __init__(self) -> None:
        self._last: dict[tuple[Place, str], tuple[int, Dot]] = {}
        """(place, origin) -> the highest number that is overwritten, and the update that overwrites it"""

    def add(self, place: Place, over: Iterable[Dot], by: Dot) -> None:
        for origin, seq in over:
            if seq > self._last.get((place, origin), (0,))[0]:
                self._last[place, origin] = seq, by

    def successor(self, place: Place, dot: Dot) -> Dot | None:
        """Return the id of an update that overwrites the update ``dot`` in ``place``, if there is one."""
        found = self._last.get((place, dot[0]))
        return found[1] if found is not None and dot[1] <= found[0] else None

    def forget(self, has: Callable[[Dot], bool]) -> None:
        self._last = {at: last for at, last in self._last.items() if not has((at[1], last[0]))}


class Data:
    """The CRDT state of all keys. ``apply`` must get each update once, and each writer's updates in order."""

    __slots__ = ("_cells", "_doomed")

    def __init__(self) -> None:
        self._cells: dict[tuple[str, Key], Cell] = {}
        self._doomed = Overwritten()
        """the updates that an applied update has replaced, but that have not arrived here yet"""

    def apply(self, update: Update, has: Callable[[Dot], bool]) -> list[Tombstone]:
        """Apply ``update``, and return the updates that become tombstones: those that it overwrites, and ``update``
        itself if it is a remove or has already been overwritten.

        ``has`` reports whether the update with a given id has been received. A ``gone`` update overwrites nothing
        here, because it has no value to put in place. The caller drops those values once the successor has arrived.
        """
        if update.gone:
            return [(update, update.needs)]
        place = crdt, key, name = place_of(update)
        slot = self._cells.setdefault((crdt, key), {}).setdefault(name, {})
        over = dict(update.over)
        replaced: list[Tombstone] = [
            (slot.pop(dot), (update.dot,)) for dot in list(slot) if dot[1] <= over.get(dot[0], 0)
        ]
        self._doomed.add(place, (dot for dot in update.over if not has(dot)), update.dot)
        if not FORMS[update.f].leaves:
            replaced.append((update, ()))
        elif successor := self._doomed.successor(place, update.dot):
            replaced.append((update, (successor,)))
        else:
            slot[update.dot] = update
        self._prune((crdt, key), name)
        return replaced

    def _prune(self, place: tuple[str, Key], name: Any) -> None:
        """Delete a slot if it is empty, and its key with the last slot.

        Reads must depend on live updates alone: a node that starts empty may never get the tombstones.
        """
        cell = self._cells[place]
        if not cell[name]:
            del cell[name]
        if not cell:
            del self._cells[place]

    def settle(self, has: Callable[[Dot], bool]) -> None:
        """Stop tracking updates that were overwritten before they arrived, once ``has`` reports them as received."""
        self._doomed.forget(has)

    def drop(self, update: Update) -> None:
        """Remove an update that another one has replaced."""
        form = FORMS[update.f]
        place, name = (form.crdt, update.key), form.slot(update.origin, update.value)
        del self._cells[place][name][update.dot]
        self._prune(place, name)

    def seen(self, f: str, key: Key, origin: str, value: Any) -> Iterable[Update]:
        """Return the live updates that a new update with these fields would overwrite."""
        form = FORMS[f]
        return self._cells.get((form.crdt, key), {}).get(form.slot(origin, value), {}).values()

    def rivals(self, update: Update) -> Iterable[Update]:
        """Return the live updates in the place of ``update``."""
        return self.seen(update.f, update.key, update.origin, update.value)

    def inherited(self, update: Update) -> Have:
        """Return all that the live updates in the place of ``update`` overwrite."""
        return dict(sorted(dot for rival in self.rivals(update) for dot in rival.over))

    def overwritten_by(self, update: Update) -> list[Update]:
        over = dict(update.over)
        return [rival for rival in self.rivals(update) if rival.seq <= over.get(rival.origin, 0)]

    def knows(self, crdt: str, key: Key) -> bool:
        """Return whether ``key`` holds a value of the CRDT type ``crdt``."""
        return (crdt, key) in self._cells

    def keys(self, crdt: str) -> list[Key]:
        """Return all keys that hold a value of the CRDT type ``crdt``."""
        return [key for kind, key in self._cells if kind == crdt]

    def last(self, crdt: str, key: Key) -> Update | None:
        """Return the key's live update with the highest timestamp, or None."""
        return _last(self._cells.get((crdt, key), {}))

    def read(self, crdt: str, key: Key) -> Any:
        return READS[crdt](self._cells.get((crdt, key), {}))
