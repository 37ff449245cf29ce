"""The reference merge for each conflict-free data type (CRDT): what replicas must show after all updates.

The merges follow Shapiro et al., A comprehensive study of convergent and commutative replicated data types (2011),
and share no code with the nodes under test. A history does not record which updates a replica had seen, so only
definite violations are reported:

- **g-set**: every acknowledged element must be present, and elements that were never added must be absent.
- **or-set**: an element must be present if an acknowledged add began after all removes of the element had completed.
  It must be absent if it was never added, or if each add was definitely observed by a remove. This requires that the
  add was acknowledged before the remove began. If the two ran on different nodes, a read at the removing node must
  also have returned the element before the remove began, and before any other add of the element began.
- **g-counter, pn-counter**: the value is the sum of all acknowledged updates and any subset of the indeterminate
  ones.
- **lww-register**: the value comes from the acknowledged write with the highest ``timestamp``, or from an
  indeterminate write. Without timestamps, any write may win unless it completed more than ``skew_ms`` (the allowed
  clock skew) before another began.
- **mv-register**: a value must be present if no other write could have observed it. It must be absent if another
  write definitely observed it, as shown by their vector clocks or, without clocks, by their order on one node.

A node that loses its disk becomes a new replica: what it had written or returned before, it may not have seen since.

Each merge function takes one key's updates and a replica's read result, and yields the anomalies.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable, Iterator, Sequence
from typing import Any

import msgspec

from checkers.collections.counters import Sums
from checkers.formatting import canonical, identity, moment, who
from checkers.history import MalformedHistoryError, Op
from checkers.stepwise import MS
from checkers.synonyms import SIGNS
from splitbrain_io import english


class Update(msgspec.Struct, gc=False):
    """An update that succeeded or may have. ``done`` is its completion, or None if the outcome is unknown.
    ``begin`` and ``end`` are the positions of invocation and completion in the history.
    """

    invoke: Op
    begin: int
    done: Op | None = None
    end: int | None = None
    life: int = 0
    """a number that changes when the node loses its disk"""

    @property
    def node(self) -> str | None:
        done = self.done
        return done.node if done is not None and done.node is not None else self.invoke.node

    @property
    def replica(self) -> tuple[str | None, int]:
        return self.node, self.life

    def before(self, other: Update) -> bool:
        """Return whether this update had ended when the other one began."""
        return self.end is not None and self.end < other.begin

    def indexes(self) -> list[int]:
        return [self.invoke.index] if self.done is None else [self.invoke.index, self.done.index]


Shown = dict[tuple[str | None, int], dict[Hashable, int]]
"""``Update.replica`` -> element -> position of the completion of the first read there that showed the element"""


class Wrong(msgspec.Struct):
    """An anomaly found in a read: its kind, an explanation, the updates that prove it, and extra report data."""

    kind: str
    text: str
    updates: list[Update] = []
    data: dict[str, Any] = {}


class Case(msgspec.Struct):
    """The input of a reference merge: one key's updates in invocation order, what reads returned, the clock skew."""

    updates: list[Update]
    shown: Shown
    skew_ns: int


Merge = Callable[[Case, Any], Iterator[Wrong]]


def listed(value: Any) -> list[Any]:
    return list(value) if isinstance(value, list | tuple) else [] if value is None else [value]


def _text(value: Any) -> str:
    return canonical(value).decode()


def _describe(update: Update) -> str:
    """Describe an update, as in ``the add of 3 by process 1 at n0 (invoked at 1.2 s)``."""
    op = update.invoke
    return f"the {op.f} of {_text(op.value)} by {who(op)} (invoked at {moment(op)})"


# --- sets --------------------------------------------------------------------------------------------------


def element_set(case: Case, value: Any) -> Iterator[Wrong]:
    adds: dict[Hashable, list[Update]] = {}
    removes: dict[Hashable, list[Update]] = {}
    for update in case.updates:
        kind = removes if update.invoke.f == "remove" else adds
        kind.setdefault(identity(update.invoke.value), []).append(update)
    shown = {identity(element): element for element in listed(value)}
    for element, tried in adds.items():
        taken = removes.get(element, [])
        if element not in shown:
            kept = [a for a in tried if a.done is not None and all(r.before(a) for r in taken)]
            if kept:
                after = " after every remove of that element" if taken else ""
                yield Wrong(
                    "missing-update",
                    f"{_describe(kept[0])} was acknowledged{after}, but the element was missing",
                    kept[:1],
                )
        elif taken and (seen := _all_seen(element, tried, taken, case.shown)) is not None:
            yield Wrong(
                "resurrected-element",
                f"{_text(shown[element])} was present, although {who(seen.invoke)} had removed it "
                f"(invoked at {moment(seen.invoke)}) on a replica that had seen every add of that element",
                [tried[0], seen],
                {"element": shown[element]},
            )
    for element, original in shown.items():
        if element not in adds:
            yield Wrong("phantom-element", f"{_text(original)} was present, but was never added")


def _all_seen(
    element: Hashable, adds: Sequence[Update], removes: Sequence[Update], sights: Shown
) -> Update | None:
    """Return a remove to cite in the report if each add of ``element`` was definitely observed by some remove.
    Otherwise return None.
    """
    last: Update | None = None
    for add in adds:
        if add.done is None:
            return None
        seen = [r for r in removes if r.done is not None and _saw(r, add, element, adds, sights)]
        if not seen:
            return None
        last = seen[0] if last is None or last.begin < seen[0].begin else last
    return last


def _saw(remove: Update, add: Update, element: Hashable, adds: Sequence[Update], sights: Shown) -> bool:
    """Return whether ``remove`` definitely observed ``add``.

    The add must have completed before the remove began. If they ran on different nodes, the removing node must also
    have returned ``element`` in a read that only this add can explain, again before the remove began.
    """
    if remove.node is None or not add.before(remove):
        return False
    if add.replica == remove.replica:
        return True
    sight = sights.get(remove.replica, {}).get(element, remove.begin)
    return sight < remove.begin and add.begin < sight and all(a is add or a.begin > sight for a in adds)


# --- counters ----------------------------------------------------------------------------------------------


def delta(op: Op) -> int | None:
    """Return the signed amount by which ``op`` changes a counter, or None if it is not an integer counter update."""
    by = 1 if op.value is None and op.f != "add" else op.value
    return SIGNS[op.f] * by if op.f in SIGNS and type(by) is int else None


def counter(case: Case, value: Any) -> Iterator[Wrong]:
    certain, sums = 0, Sums()
    for update in case.updates:
        by = delta(update.invoke)
        if by is None:
            op = update.invoke
            raise MalformedHistoryError(
                f"op {op.index}: expected an integer argument for {op.f}, got {op.value!r}"
            )
        if update.done is not None:
            certain += by
        else:
            sums = sums.with_(by)
    if type(value) is int and sums.has(value - certain):
        return
    unknown = [u for u in case.updates if u.done is None]
    explanation = (
        f"the sum of the {english.count(len(case.updates) - len(unknown), 'acknowledged update')} is {certain}; "
        f"allowing for {english.count(len(unknown), 'indeterminate update')}, the possible totals are "
        f"{sums.shown(certain)}"
    )
    under = type(value) is not int or value < certain
    yield Wrong("counter-undershoot" if under else "counter-overshoot", explanation, case.updates[-1:])


# --- registers ---------------------------------------------------------------------------------------------


def last_writer_wins(case: Case, value: Any) -> Iterator[Wrong]:
    written = [(u, identity(u.invoke.value)) for u in case.updates]
    acknowledged = [u for u, _ in written if u.done is not None]
    shown = identity(value)
    writes = [u for u, v in written if v == shown]
    if any(u.done is None for u in writes) or (value is None and not acknowledged):
        yield from _lost_to(writes, shown, acknowledged, case.shown)
        return
    if not acknowledged:
        yield Wrong("lww-wrong-winner", "that value was never written")
        return
    stamps = [(stamp, u) for u in acknowledged if (stamp := _timestamp(u)) is not None]
    if len(stamps) == len(acknowledged):
        best = _latest([stamp for stamp, _ in stamps])
        winners = [u for stamp, u in stamps if stamp == best]
        why = f"has the latest timestamp ({_text(best)})"
    else:
        latest = max(u.invoke.time for u in acknowledged)
        winners = [u for u in acknowledged if u.done is not None and u.done.time + case.skew_ns >= latest]
        why = (
            "should have won, because no write began after it completed (assuming clock skew of at most "
            f"{case.skew_ns // MS} ms)"
        )
    if any(identity(u.invoke.value) == shown for u in winners):
        yield from _lost_to(writes, shown, acknowledged, case.shown)
        return
    if value is None:
        yield Wrong(
            "missing-update",
            f"{_describe(winners[-1])} was acknowledged, but the register was empty",
            winners[-1:],
        )
        return
    loser = next((u for u in acknowledged if identity(u.invoke.value) == shown), None)
    explanation = (
        "that value was never written" if loser is None else f"that value comes from {_describe(loser)}"
    )
    also = [loser] if loser is not None else []
    yield Wrong("lww-wrong-winner", f"{explanation}; {_describe(winners[-1])} {why}", [winners[-1], *also])


def _lost_to(
    writes: Sequence[Update], value: Hashable, acknowledged: Sequence[Update], sights: Shown
) -> Iterator[Wrong]:
    """Yield a ``lost-update`` if the register's final ``value`` should have been overwritten.

    That is the case if a node acknowledged another write that began after this node had written ``value`` or returned
    it in a read.
    """
    if len(writes) != 1:
        return
    winner = writes[0]
    for update in acknowledged:
        if update is winner or update.node is None:
            continue
        own = winner.replica == update.replica and winner.before(update)
        if own or sights.get(update.replica, {}).get(value, update.begin) < update.begin:
            yield Wrong(
                "lost-update",
                f"that value comes from {_describe(winner)}, but {update.node} had already seen that write when it "
                f"accepted {_describe(update)}. The later write was acknowledged and then lost",
                [winner, update],
            )
            return


def _latest(stamps: Sequence[list[Any]]) -> list[Any]:
    try:
        return max(stamps)
    except TypeError as e:
        raise MalformedHistoryError(f"cannot compare the timestamps of a register's writes: {e}") from e


def _timestamp(update: Update) -> list[Any] | None:
    """Return the completion's ``timestamp``: a number, or a list that is compared item by item."""
    value = update.done.value if update.done is not None else None
    stamp = value.get("timestamp") if isinstance(value, dict) else None
    return list(stamp) if isinstance(stamp, list | tuple) else None if stamp is None else [stamp]


def multi_value(case: Case, value: Any) -> Iterator[Wrong]:
    shown = {identity(v): v for v in listed(value)}
    for update in case.updates:
        if update.done is None:
            continue
        others = [u for u in case.updates if u is not update]
        ident = identity(update.invoke.value)
        over = next((u for u in others if _follows(u, update) is True), None)
        if ident in shown:
            if over is not None and not any(identity(u.invoke.value) == ident for u in others):
                yield Wrong(
                    "superseded-value",
                    f"the value from {_describe(update)} was still present, although {_describe(over)} had "
                    "seen that value and should have replaced it",
                    [update, over],
                )
        elif all(_follows(u, update) is False for u in others):
            yield Wrong(
                "missing-update",
                f"the value from {_describe(update)} was missing. No other write had seen that value, so "
                "none could have replaced it",
                [update],
            )
    known = {identity(u.invoke.value) for u in case.updates}
    for ident, original in shown.items():
        if ident not in known:
            yield Wrong("phantom-element", f"{_text(original)} was present, but was never written")


def _follows(later: Update, earlier: Update) -> bool | None:
    """Return whether the write ``later`` had observed the write ``earlier``, or None if the history does not tell."""
    mine, its = _clock(later), _clock(earlier)
    if mine is not None and its is not None:
        return mine != its and all(mine.get(node, 0) >= count for node, count in its.items())
    if later.before(earlier):
        return False
    return (
        True
        if earlier.before(later) and later.replica == earlier.replica and later.done is not None
        else None
    )


def _clock(update: Update) -> dict[str, int] | None:
    value = update.done.value if update.done is not None else None
    clock = value.get("clock") if isinstance(value, dict) else None
    if clock is None:
        return None
    if not isinstance(clock, dict) or not all(type(count) is int for count in clock.values()):
        assert update.done is not None
        raise MalformedHistoryError(
            f"op {update.done.index}: expected the clock to be a map from nodes to integers, got {clock!r}"
        )
    return clock


MERGES: dict[str, tuple[Merge, frozenset[str]]] = {
    "g-set": (element_set, frozenset({"add", "broadcast"})),
    "or-set": (element_set, frozenset({"add", "remove"})),
    "g-counter": (counter, frozenset({"add", "increment", "inc"})),
    "pn-counter": (counter, frozenset(SIGNS)),
    "lww-register": (last_writer_wins, frozenset({"write"})),
    "mv-register": (multi_value, frozenset({"write"})),
}
"""type -> its merge, and the functions that update it"""
