"""The log of CRDT updates, with its version vector and tombstone collection.

Each writer (*origin*) numbers its updates; a member that loses its disk becomes a new origin. Updates are appended in
order per origin. Early arrivals are buffered, and replica.py requests the missing ones.

Removals and overwritten updates become *tombstones*. A tombstone is garbage-collected once every live member has
stored it and its *successor*, the update that replaced it. Special cases:

- If B overwrote A and B is garbage-collected first, A is flagged ``gone``, so that a peer that receives A without B
  ignores A's value.
- If B overwrote A and both have the same origin, A is usually dropped at once, so that a hot key does not fill the
  log.
- A member that was presumed dead or lost its disk can miss a tombstone. Members therefore also exchange the ids of
  overwritten updates.

A gap in the numbers and a ``gone`` flag both say that an update was replaced, without bringing its successor. So the
update that carries the gap or the flag names the successor in ``needs``. A log that has all that its updates need is
*complete*. Only a complete log may report updates as replaced, or delete a value on such a report or flag. No value
therefore disappears before its successor has arrived.

A remove is kept if no node still holds the add that it cancelled, since a former member could return with that add.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping
from itertools import chain, pairwise

import msgspec

from nodes.gossip.config import GossipConfig
from nodes.gossip.crdt import Overwritten, place_of
from nodes.gossip.messages import Dot, Have, Span, Update, mark, text

JOINED_BYTES_MAX = 8192
"""the greatest size of *joined* updates, which are always sent together, in one message"""
PRIME = (1 << 61) - 1
DEFAULTS = GossipConfig()

_encode = msgspec.msgpack.Encoder().encode


class Checksum:
    """A checksum of a version vector, updated lazily because the vector changes more often than it is compared."""

    __slots__ = ("_sum", "_summed", "changed")

    def __init__(self) -> None:
        self.changed: Have = {}
        """entries of the version vector that have changed since the checksum was last computed"""
        self._summed: Have = {}
        self._sum = 0

    def take(self) -> int:
        for origin, seq in self.changed.items():
            before = self._summed.get(origin, 0)
            if before != seq:
                self._sum ^= (mark(text((origin, before))) if before else 0) ^ mark(text((origin, seq)))
                self._summed[origin] = seq
        self.changed.clear()
        return self._sum


def merge(have: Have, dots: Iterable[Dot]) -> None:
    """Merge (origin, sequence number) pairs into the version vector ``have``, in place."""
    for origin, seq in dots:
        have[origin] = max(seq, have.get(origin, 0))


def covers(have: Have, dots: Iterable[Dot]) -> bool:
    """Return whether the version vector ``have`` includes all of ``dots``."""
    return all(have.get(origin, 0) >= seq for origin, seq in dots)


def _needing(update: Update, more: Iterable[Dot]) -> tuple[Dot, ...]:
    """Return the ``needs`` of ``update`` with ``more``, except those that every holder of ``update`` has."""
    needs = dict(update.needs)
    merge(needs, (dot for dot in more if dot[0] != update.origin or dot[1] > update.seq))
    return tuple(needs.items())


def joined(updates: Iterable[Update]) -> Iterator[list[Update]]:
    """Split ordered updates into groups that must be delivered atomically (see ``Update.joined``)."""
    together: list[Update] = []
    for update in updates:
        together.append(update)
        if not update.joined:
            yield together
            together = []


TABLE_LIMITS = {
    "_early": lambda log: sum(map(bool, log._early.values())),
    "_marks": lambda log: len(log.have),
    "_partners": lambda log: 2 * log.size + 2,
    "_tombstones": None,
}


class Log:
    """A member's update log. ``have`` is its version vector, ``standing`` a checksum of its live updates."""

    __slots__ = (
        "_checksum",
        "_config",
        "_early",
        "_kept",
        "_marks",
        "_needed",
        "_partners",
        "_tombstones",
        "_turn",
        "have",
        "standing",
    )

    def __init__(self, config: GossipConfig = DEFAULTS) -> None:
        self._config = config
        self.have: Have = {}
        self._checksum = Checksum()
        self._kept: dict[str, dict[int, Update]] = {}
        """origin -> number -> update, in order of the numbers"""
        self._early: dict[str, dict[int, Update]] = {}
        """origin -> number -> update that waits for earlier ones of its origin, or for those joined to it"""
        self._partners: dict[Dot, int] = {}
        """joined update -> the number of the origin's next update, with which it must be sent"""
        self._tombstones: dict[Dot, tuple[Dot, ...]] = {}
        """tombstone (update without a value) -> its successors, in the order in which the values were lost"""
        self._needed: Have = {}
        """the ``needs`` of all updates added since the log was last complete"""
        self._marks: dict[str, int] = {}
        """origin -> the hash of its name, which ``_count`` uses"""
        self.standing = 0
        self._turn = ("", 1)
        """(origin, number) of the first update that the next call of ``replaced_next`` looks at"""

    # --- protocol rules, which bugs.py overrides to plant bugs --------------------------------------------

    def _is_next(self, update: Update, have: int) -> bool:
        """Return whether the writer's previous update has arrived, given its updates up to number ``have``."""
        return update.after <= have

    def _everywhere(self, have: Have, others: list[Have]) -> Have:
        """Return the version vector of the updates that every member has."""
        return {origin: min([seq, *(o.get(origin, 0) for o in others)]) for origin, seq in have.items()}

    # --- adding updates -----------------------------------------------------------------------------------

    def has(self, dot: Dot) -> bool:
        return self.have.get(dot[0], 0) >= dot[1]

    def take(self, updates: Iterable[Update], *, trim: bool = True) -> Iterator[Update]:
        """Add received updates, buffering out-of-order ones. Yield each update that becomes ready to apply.

        An older copy of a buffered update must not split its joined group. It replaces the joined copy only if it
        comes with all its predecessors, so that the group is not needed.
        """
        reached: Have = {}
        for update in updates:
            origin = update.origin
            early = self._early.setdefault(origin, {})
            have = reached.setdefault(origin, self.have.get(origin, 0))
            if update.after <= have < update.seq:
                reached[origin] = update.seq
            elif update.seq in early and early[update.seq].joined and not update.joined:
                continue
            early[update.seq] = update
        for origin in reached:
            yield from self._add_next(origin, trim=trim)

    def _add_next(self, origin: str, *, trim: bool) -> Iterator[Update]:
        """Append the buffered updates that continue the log, then trim the buffer.

        Trimming comes last, so that a buffer full of later updates never keeps out the ones that they wait for.
        It never leaves part of a joined group.
        """
        early, have = self._early[origin], self.have.get(origin, 0)
        for seq in [seq for seq in early if seq <= have]:
            del early[seq]
        ready: list[Update] = []
        whole = 0
        for seq in sorted(early):
            if not self._is_next(early[seq], have):
                continue  # its predecessor has not arrived
            ready.append(early[seq])
            have = seq
            if not early[seq].joined:
                whole = len(ready)
        for update in ready[:whole]:
            yield self._add(early.pop(update.seq))
        waiting = sorted(early)
        if trim and len(waiting) > self._config.early_updates_max:
            while len(waiting) > self._config.early_updates_max or (waiting and early[waiting[-1]].joined):
                del early[waiting.pop()]
        if not early:
            del self._early[origin]

    def _add(self, update: Update) -> Update:
        origin, have = update.origin, self.have.get(update.origin, 0)
        if update.after < have:  # the sender compacted away predecessors that this log still has
            needs = update.needs if have + 1 < update.seq or update.gone else ()
            update = msgspec.structs.replace(update, after=have, needs=needs)
        merge(self._needed, update.needs)
        self.have[origin] = self._checksum.changed[origin] = update.seq
        kept = self._kept.setdefault(origin, {})
        kept[update.seq] = update
        if have in kept and kept[have].joined:
            self._partners[origin, have] = update.seq
        self._count(origin, update.seq, 1)
        return update

    def _count(self, origin: str, seq: int, sign: int) -> None:
        """Add an update to the checksum of live updates (``sign`` 1), or remove it (``sign`` -1).

        The checksum is the sum of ``(hash(origin) + seq) ** 3``. Without cubing, updates 1 and 4 would have the same
        checksum as updates 2 and 3.
        """
        number = self._marks.get(origin)
        if number is None:
            number = self._marks[origin] = mark(origin)
        number += seq
        self.standing = (self.standing + sign * number * number * number) % PRIME

    # --- queries ------------------------------------------------------------------------------------------

    @property
    def size(self) -> int:
        """How many updates the log has."""
        return sum(map(len, self._kept.values()))

    @property
    def checksum(self) -> int:
        """The checksum of the version vector."""
        return self._checksum.take()

    def missing(self, have: Have) -> Iterator[Update]:
        """Yield the updates not covered by the version vector ``have``, in sequence order for each writer."""
        for origin, kept in self._kept.items():
            known = have.get(origin, 0)
            if self.have[origin] > known:
                lacks = []
                for seq in reversed(kept):
                    if seq <= known:
                        break
                    lacks.append(kept[seq])
                yield from reversed(lacks)

    def lacks(self, have: Have) -> bool:
        """Return whether the version vector ``have`` covers any update that is missing from this log."""
        return any(seq > self.have.get(origin, 0) for origin, seq in have.items())

    @property
    def complete(self) -> bool:
        """Whether the log has the successors of all updates that it skipped or received as ``gone``."""
        if self._needed and not self.lacks(self._needed):
            self._needed.clear()
        return not self._needed

    def unmet_needs(self) -> Have:
        """Return the newest successor that the log lacks of each writer."""
        return {origin: seq for origin, seq in self._needed.items() if not self.has((origin, seq))}

    def give_up_needs(self) -> None:
        """Make the log complete without the successors that it lacks, because they are lost."""
        self._needed.clear()
        for kept in self._kept.values():
            for update in [update for update in kept.values() if not covers(self.have, update.needs)]:
                kept[update.seq] = msgspec.structs.replace(
                    update, needs=tuple(filter(self.has, update.needs))
                )
        self._tombstones = {dot: tuple(filter(self.has, by)) for dot, by in self._tombstones.items()}

    def replaced(self, *, anyway: bool = False) -> Iterator[Span]:
        """Yield the id ranges of all received updates that are no longer live (overwritten or removed)."""
        for origin, last in self.have.items():
            yield from self._gaps((origin, 1, last), anyway=anyway)

    def replaced_next(self, *, anyway: bool = False) -> list[Span]:
        """Return the id ranges of replaced updates in the next small section of the log, wrapping at its end."""
        origin, first = self._turn
        if first > self.have.get(origin, 0):
            origins = list(self.have)
            place = origins.index(origin) + 1 if origin in self.have else 0
            origin, first = origins[place % len(origins)] if origins else "", 1
        last = min(first + self._config.reported_updates_max, self.have.get(origin, 0) + 1) - 1
        self._turn = origin, last + 1
        return list(self._gaps((origin, first, last), anyway=anyway))

    def _gaps(self, span: Span, *, anyway: bool) -> Iterator[Span]:
        """Yield the parts of ``span`` without a live update. Unless ``anyway``, the log must be complete."""
        if not (self.complete or anyway):
            return
        origin, first, last = span
        for update in self.live_updates(span):
            if first < update.seq:
                yield origin, first, update.seq - 1
            first = update.seq + 1
        if first <= last:
            yield origin, first, last

    def live_updates(self, span: Span) -> list[Update]:
        """Return the live (non-tombstone) updates in the id range ``span``, in order."""
        origin, first, last = span
        kept, last = self._kept.get(origin, {}), min(last, self.have.get(origin, 0))
        near = range(first, last + 1) if last - first < len(kept) else kept
        return [
            kept[seq]
            for seq in near
            if first <= seq <= last and seq in kept and (origin, seq) not in self._tombstones
        ]

    # --- tombstones ---------------------------------------------------------------------------------------

    @property
    def has_tombstones(self) -> bool:
        return bool(self._tombstones)

    @property
    def collectable(self) -> bool:
        """Whether the log has a tombstone that is not its writer's latest update. Only such tombstones are ever
        garbage-collected.
        """
        return any(seq < self.have[origin] for origin, seq in self._tombstones)

    def is_tombstone(self, dot: Dot) -> bool:
        return dot in self._tombstones

    def add_tombstone(self, update: Update, by: tuple[Dot, ...] = ()) -> None:
        """Turn an update into a tombstone. ``by``: its successors; a remove has none."""
        self._tombstones[update.dot] = by
        self._count(update.origin, update.seq, -1)

    def mark_gone(self, dot: Dot, by: tuple[Dot, ...]) -> Update:
        """Flag and return a tombstone as ``gone``: deleted, even if its successors ``by`` no longer say so."""
        kept = self._kept[dot[0]]
        update = kept[dot[1]]
        kept[dot[1]] = msgspec.structs.replace(update, over=(*update.over, dot), needs=_needing(update, by))
        return kept[dot[1]]

    def collect(
        self,
        others: list[Have],
        before: Mapping[str, int],
        inherited: Callable[[Update], Have] = lambda _: {},
    ) -> tuple[list[Update], Have]:
        """Garbage-collect the tombstones that every member has received, with their successors and the updates that
        they overwrote.

        ``others`` holds the peers' version vectors. Return the dropped tombstones and the minimum of all version
        vectors, which the caller passes as ``before`` next time. A tombstone is dropped only if ``before`` covers it
        too. This delay of one call leaves time to learn of a new member that still needs the tombstone. Each writer's
        latest update is kept, because the next one will refer to it.

        ``inherited(tombstone)`` is what the live updates in its place overwrite. Those ids need not have arrived,
        and some never will.
        """
        frontier = self._everywhere(self.have, others)
        dropped = []
        for (origin, seq), by in list(self._tombstones.items()):
            if seq > min(frontier[origin], before.get(origin, 0)) or seq == self.have[origin]:
                continue
            update = self._kept[origin][seq]
            awaited = [(o, s) for o, s in update.over if frontier.get(o, 0) < s]
            if covers(frontier, by) and (not awaited or covers(inherited(update), awaited)):
                dropped.append(self._drop(update.dot))
        self._mark_replaced_by(dropped)
        return dropped, frontier

    def records(self) -> Iterator[Update]:
        """Yield the updates from which a restart rebuilds this log.

        A ``gone`` update deletes nothing while a log is not complete, so what it has deleted is flagged too.
        """
        flagged = [update for origin, seq in self._tombstones if (update := self._kept[origin][seq]).gone]
        while flagged:
            flagged = self._mark_replaced_by(flagged)
        return self.missing({})

    def _drop(self, dot: Dot) -> Update:
        kept, seq = self._kept[dot[0]], dot[1]
        near = range(seq + 1, seq + 1 + len(kept))  # beyond that, searching the keys is faster than counting
        gone, following = kept[seq], next(n for n in chain(near, kept) if n > seq and n in kept)
        self._forget(gone, following, self._tombstones[dot], joined=gone.joined)
        return gone

    def _mark_replaced_by(self, successors: list[Update]) -> list[Update]:
        """Flag the tombstones that ``successors`` overwrote as ``gone``. Return those that were not flagged yet."""
        over = Overwritten()
        for update in successors:
            over.add(place_of(update), update.over, update.dot)
        flagged = []
        for origin, seq in self._tombstones if successors else ():
            update = self._kept[origin][seq]
            if not update.gone and (by := over.successor(place_of(update), update.dot)):
                flagged.append(self.mark_gone(update.dot, (by,)))
        return flagged

    def _forget(self, gone: Update, following: int, by: tuple[Dot, ...], *, joined: bool) -> None:
        """Delete the tombstone ``gone``, whose successors are ``by``, and link its writer's next update (sequence
        number ``following``) to the previous one.

        If the previous update had to travel in one message with ``gone``, ``joined`` says whether it must now travel
        with the next update.
        """
        origin, kept = gone.origin, self._kept[gone.origin]
        del self._tombstones[gone.dot], kept[gone.seq]
        self._partners.pop(gone.dot, None)
        needs = _needing(kept[following], (*gone.needs, *by))
        kept[following] = msgspec.structs.replace(kept[following], after=gone.after, needs=needs)
        if (origin, gone.after) in self._partners:
            self._join(origin, gone.after, following if joined else None)

    def _join(self, origin: str, seq: int, partner: int | None) -> None:
        kept = self._kept[origin]
        if kept[seq].joined != (partner is not None):
            kept[seq] = msgspec.structs.replace(kept[seq], joined=partner is not None)
        if partner is None:
            del self._partners[origin, seq]
        else:
            self._partners[origin, seq] = partner

    # --- dropping overwritten updates ---------------------------------------------------------------------

    def supersede(self, update: Update) -> Update | None:
        """If ``update`` overwrites an update by the same writer, drop and return the old one; else return None.

        Suppose update 5 overwrites update 2, and 2 is dropped. A peer that then received only 3 and 4 would have
        neither the old value nor the new one. So 3, 4 and 5 are marked to be sent in one message. If they do not fit,
        2 is kept and None is returned.
        """
        between = self._back_to_replaced(update)
        if not between:
            return None
        kept = self._kept[update.origin]
        old, over = kept[kept[between[-1]].after], dict(update.over)
        if (
            old.dot not in self._tombstones
            or not covers(over, old.over)
            or not self._fits(update.origin, between, old)
        ):
            return None
        self._forget(old, between[-1], (update.dot,), joined=True)
        for partner, seq in pairwise(between):
            self._join(update.origin, seq, partner)
        return old

    def _back_to_replaced(self, update: Update) -> list[int]:
        """List the writer's sequence numbers from ``update`` back to, but excluding, the update that it overwrote.

        Return [] if ``update`` overwrote none of that writer's updates, or if the list would be too long.
        """
        kept, last = self._kept[update.origin], dict(update.over).get(update.origin, 0)
        if not last or update.seq not in kept:
            return []
        place, between = place_of(update), [update.seq]
        while len(between) <= self._config.joined_updates_max:
            before = kept.get(kept[between[-1]].after)
            if before is None:
                break
            if before.seq <= last and place_of(before) == place:
                return between
            between.append(before.seq)
        return []

    def _fits(self, origin: str, between: list[int], old: Update) -> bool:
        """Return whether the updates that would have to be sent together if ``old`` were dropped fit into one
        message.

        These are the updates of ``origin`` whose sequence numbers are in ``between``, and any earlier ones that must
        already be sent together with ``old``.
        """
        kept, joined, before = self._kept[origin], list(between), old.after
        while (origin, before) in self._partners:
            joined.append(before)
            before = kept[before].after
        return len(joined) == 1 or (
            len(joined) <= self._config.joined_updates_max
            and len(_encode([kept[seq] for seq in joined])) <= JOINED_BYTES_MAX
        )

    def whole(self, updates: Iterable[Update]) -> list[Update]:
        """Return these updates plus all that must be sent atomically with them, sorted by id.

        The log's current copies are returned, because garbage collection may have changed their metadata.
        """
        found: dict[Dot, Update] = {}
        for origin, seq in [update.dot for update in updates]:
            kept = self._kept[origin]
            if seq not in kept or (origin, seq) in found:
                continue
            while (origin, kept[seq].after) in self._partners:
                seq = kept[seq].after  # noqa: PLW2901
            found[origin, seq] = kept[seq]
            while (origin, seq) in self._partners:
                seq = self._partners[origin, seq]  # noqa: PLW2901
                found[origin, seq] = kept[seq]
        return [found[dot] for dot in sorted(found)]
