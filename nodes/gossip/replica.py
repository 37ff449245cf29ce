"""One member's copy of the data, kept in sync by gossip and anti-entropy.

Updates are logged before they are sent. Probes carry a checksum of the stored updates. On a mismatch, the two members
compare version vectors and send each other the missing updates.

A member can miss a deletion whose tombstone has since been dropped. To repair this, each comparison also carries part
of the list of overwritten updates. The full list is sent if the version vectors match but the values differ, or if a
member returns after being declared dead.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Iterable, Iterator, Sequence
from itertools import chain, filterfalse, islice
from typing import Any

from nodes.gossip.config import GossipConfig
from nodes.gossip.crdt import Data, Key, order
from nodes.gossip.dissemination import Queue, parts
from nodes.gossip.initial_sync import InitialSync
from nodes.gossip.log import Checksum, Log, covers, joined, merge
from nodes.gossip.lost_successors import LostSuccessors
from nodes.gossip.members import Members
from nodes.gossip.messages import Born, Claim, Compare, Dot, GossipRecord, Have, Missing, Span, Update, text
from nodes.gossip.outbox import Outbox
from nodes.gossip.validation import is_valid

AGREED = 3
"""after this many probes in a row from members with the same updates, a member stops sending news of updates: if some
member still lacks an update, its probes will show that
"""
NAMES_BYTES_MIN = 512
"""the room in a probe for the names of members with the same updates, however small messages are"""
WAITING_MAX = 500
"""how many reports of replaced updates may wait for this member to catch up, and are sent in one response"""


class Replica:
    """One member's copy of the data. ``origin`` is the writer id that its own updates carry."""

    __slots__ = (
        "_agreed",
        "_asked",
        "_before",
        "_config",
        "_continued",
        "_gone",
        "_heard_of",
        "_held",
        "_initial_sync",
        "_lost",
        "_me",
        "_members",
        "_others",
        "_out",
        "_room",
        "_same",
        "_unsent",
        "_unstored",
        "_waiting",
        "data",
        "log",
        "news",
        "origin",
    )

    def __init__(self, me: str, config: GossipConfig, out: Outbox, members: Members | None = None) -> None:
        self._me = me
        self._config = config
        self._members = members or Members(me, (me,), config)
        self._out = out
        self._room = config.message_bytes_max
        self.news: Queue[Update] = Queue()
        self.begin(me)

    def begin(self, origin: str, *, syncing: bool = False) -> None:
        """Reset to an empty replica with the writer id ``origin``.

        ``syncing``: whether to await an initial sync.
        """
        self._initial_sync = InitialSync(self._members, self._config, lasts=syncing)
        self._lost = LostSuccessors(self._members, self._config)
        self.origin = origin
        self.log = self._new_log()
        self.data = Data()
        self._held = Checksum()
        """checksum of the log's version vector at the last moment when all updates were stored on disk"""
        self._unstored: Have = {}
        """entries of the log's version vector that have changed since that moment"""
        self._unsent: deque[tuple[int, Update]] = deque()
        """(token of the write, update) for this member's own updates that are not stored yet, so not sent either"""
        self._others: dict[str, Have] = {}
        """member -> version vector of the updates that it is known to have stored; empty while no tombstones exist"""
        self._same: set[str] = set()
        """other members that have exactly the same updates as this one"""
        self._asked = False
        """whether a neighbour has asked, since the last probe, which members have the same updates"""
        self._agreed = 0
        """how many of the latest probes, in a row, came from members with the same updates as this one"""
        self._continued: Have = {}
        """origin -> number of its newest update at which a truncated response has ended"""
        self._before: Have = {}
        self._waiting: deque[tuple[Have, tuple[Span, ...]]] = deque(maxlen=WAITING_MAX)
        """(version vector, replaced updates) from others: used once this member has all of the vector"""
        self._gone: list[Update] = []
        """updates that arrived flagged as ``gone``, and may still have values to delete"""
        self._heard_of: Have = {}
        """origin -> number of its newest update that any member is known to have"""

    @property
    def syncing(self) -> bool:
        """Whether this member started empty and still awaits its initial sync from a peer."""
        return self._initial_sync.lasts

    def recover(self, records: Iterable[GossipRecord]) -> None:
        for record in records:
            if isinstance(record, Born):
                self.begin(record.origin, syncing=record.syncing)
            elif isinstance(record, Claim) and record.member == self._me:
                self._initial_sync.end()
            elif isinstance(record, Update) and record.gone and self.log.has(record.dot):
                for update in self.log.live_updates((record.origin, record.seq, record.seq)):
                    self._replace(update, record.needs)
            elif isinstance(record, Update):
                for update in self.log.take([record], trim=False):
                    self._apply(update)
                    self._supersede(update)
        self._all_stored()
        self._settle()

    def records(self) -> Iterator[GossipRecord]:
        """Yield the records needed to rebuild this replica after a restart."""
        yield Born(self.origin, self.syncing)
        yield from self.log.records()

    # --- protocol rules, which bugs.py overrides to plant bugs --------------------------------------------

    def _new_log(self) -> Log:
        return Log(self._config)

    def _stamp(self, time_ns: int, seen: Sequence[Update]) -> int:
        """Return a new update's timestamp: at least ``time_ns``, and later than every update it overwrites
        (``seen``).

        Other updates are ignored, so a timestamp in the far future affects only its own key.
        """
        return max([time_ns, *(update.stamp + 1 for update in seen)])

    def _replaced(self, spans: Iterable[Span]) -> list[Update]:
        """Return the locally live updates in ``spans``, the id ranges that a peer reports as overwritten."""
        found = {update.dot: update for span in spans for update in self.log.live_updates(span)}
        return list(found.values())

    # --- updates ------------------------------------------------------------------------------------------

    def update(self, f: str, key: Key, value: Any, time_ns: int) -> Update | None:
        """Create, apply and persist a local update. Return None if it would remove an absent element."""
        event: dict[str, Any] = {"f": f, "value": value}
        seen = list(self.data.seen(f, key, self.origin, value))
        if f == "remove" and not seen:
            return None
        if f == "count":
            value += sum(update.value for update in seen)
        stamp = self._stamp(time_ns, seen)
        if f == "write":
            seen = [update for update in seen if order(update) < (stamp, self.origin)]
        last = self.log.have.get(self.origin, 0)
        over: Have = {}
        for old in seen:
            merge(over, (*old.over, old.dot))
        update = Update(self.origin, last, last + 1, stamp, f, key, value, tuple(over.items()))
        fresh = []  # more than one if a peer has returned updates of this writer that its disk had lost
        for taken in self.log.take([update]):
            self._apply(taken)
            fresh.append(taken)
        self._unsent.append((self._out.persist(fresh), update))
        if key is not None:
            event["key"] = key
        if f == "remove":
            event["removes"] = [text(update.dot) for update in seen]
        self._out.trace("update", {"id": text(update.dot), **event})
        return update

    def learn(self, updates: Iterable[Update], src: str, *, bulk: bool = False) -> None:
        """Apply and persist updates from ``src``. Queue them for gossip unless they come in a bulk transfer."""
        fresh: list[Update] = []
        for update in self.log.take(u for u in updates if not self.log.has(u.dot) and is_valid(u)):
            self._apply(update)
            self._out.trace("learned", {"id": text(update.dot), "from": src})
            if not bulk:
                self._pass_on(update)
            self._supersede(update)
            fresh.append(update)
        if fresh:
            self._agreed = 0
            self._out.persist(fresh)
            self._settle()
            self._finish_initial_sync()

    def waited(self, now_ns: int) -> None:
        """Tell a syncing member the time by the monotonic clock, so that what it knows of other syncing ones ages."""
        self._initial_sync.advance(now_ns)

    def awaited(self) -> list[str]:
        """Return the live peers that this syncing member has yet to catch up with."""
        return self._initial_sync.awaited(self.log)

    def asked_for_data(self) -> None:
        """Count a round in which this syncing member asked its peers for data."""
        self._initial_sync.asked()
        self._finish_initial_sync()

    def _finish_initial_sync(self) -> None:
        """Finish the initial sync once a peer's data has arrived, so that this member serves all requests.

        Before that, the member could not know what a client's request would remove or overwrite.
        """
        if self.syncing and self._initial_sync.is_over(self.log):
            self._initial_sync.end()
            self._out.trace("ready", {"ready": True, "part": "replica"})
            self._out.persist([Claim(self._me, "alive", 0, self._me)])

    def _apply(self, update: Update) -> None:
        self._unstored[update.origin] = update.seq
        self._same.clear()
        for dead, by in self.data.apply(update, self.log.has):
            self.log.add_tombstone(dead, by)
        if update.gone:
            self._gone.append(update)

    def stored(self, token: int) -> None:
        """Handle the completion of all disk writes up to number ``token``: queue the local updates in them for
        gossip.

        If an update were sent before it is durable, this member could lose it in a crash and reuse its sequence
        number for a different update.
        """
        while self._unsent and self._unsent[0][0] <= token:
            update = self._unsent.popleft()[1]
            self._pass_on(update)
            self._supersede(update)
        if token == self._out.token:
            self._all_stored()

    def _pass_on(self, update: Update) -> None:
        self.news.put(update.dot, update)
        self._agreed = 0

    def _supersede(self, update: Update) -> None:
        """If ``update`` overwrites an update by the same writer, try to drop the old one so that it is not sent."""
        old = self.log.supersede(update)
        if old is not None:
            self.news.drop(old.dot)
            self._tell_forgotten(old)

    def take_news(self, room: int, sends_max: int, *, alone: bool) -> list[Update]:
        """Return queued updates to piggyback on a message with ``room`` bytes free. See ``Queue.take``."""
        return self.log.whole(self.news.take(room, sends_max, alone=alone)[0])

    def _all_stored(self) -> None:
        self._held.changed.update(self._unstored)
        self._unstored.clear()

    def replaced(self, have: Have, spans: tuple[Span, ...]) -> None:
        """Delete the updates that a peer reports as overwritten (the id ranges ``spans``).

        Deletion waits until this replica has caught up to the peer's version vector, ``have``, so that the new values
        arrive before the old ones disappear.
        """
        if spans:
            if (have, spans) not in self._waiting:  # a member that has left repeats its reports
                self._waiting.append((have, spans))
            self._settle()

    def _settle(self) -> None:
        """If the log is complete, delete what ``gone`` updates overwrote, and apply each waiting report that this
        replica has caught up to. It may never catch up to some, if their senders have lost their disks.
        """
        if not (self._gone or self._waiting) or not self.log.complete:
            return
        records = [
            self._replace(update, (gone.dot,))
            for gone in self._gone
            for update in self.data.overwritten_by(gone)
        ]
        self._gone = [
            gone
            for gone in self._gone
            if not covers(self.log.have, gone.over) and self.log.is_tombstone(gone.dot)
        ]
        for _ in range(len(self._waiting)):
            have, spans = self._waiting.popleft()
            if self.log.lacks(have):
                self._waiting.append((have, spans))
                continue
            dead = {update.dot: update for update in self._replaced(spans)}
            for update in dead.values():
                by = tuple(rival.dot for rival in self.data.rivals(update) if rival.dot not in dead)
                records.append(self._replace(update, by))
        if records:
            self._out.persist(records)

    def _replace(self, update: Update, by: tuple[Dot, ...]) -> Update:
        """Delete the value of ``update``, whose successors are ``by``. Return the record to log."""
        self.data.drop(update)
        self.log.add_tombstone(update, by)
        return self.log.mark_gone(update.dot, by)

    # --- anti-entropy -------------------------------------------------------------------------------------

    @property
    def held(self) -> int:
        """The checksum of the stored updates, for probes."""
        return self._held.take()

    @property
    def standing(self) -> int:
        """The checksum of the live updates, sent in probes; -1 while some updates are not durable."""
        return -1 if self._unstored else self.log.standing

    def probed(self, src: str, held: int, standing: int) -> None:
        """Start anti-entropy if the checksums in a probe from ``src`` differ from the local ones."""
        if held != self.log.checksum:
            self._agreed = 0
            self.compare(src, answer=True)
            return
        self._agreed += 1
        self._lost.shown(src, self.log.have, self.log)
        if self._agreed >= AGREED:
            self.news.clear()
        if standing not in (-1, self.log.standing):
            self._tell_replaced(src)
            self.compare(src, answer=False, ask_replaced=True)

    def agrees(self, src: str, held: int, same: tuple[str, ...]) -> None:
        """Record that the peer ``src`` has the same updates as this member, if its checksum ``held`` equals the local
        one.

        The same then holds for ``same``, the members that ``src`` reports as in sync with itself.
        """
        if held == self.log.checksum:
            self._same.update((src, *same))

    def same_for_ack(self, *, asked: bool) -> tuple[str, ...]:
        """Return ``same`` for the reply to a probe. ``asked``: whether the probe had that field."""
        self._asked |= asked and self._config.overlay != "mesh"
        return self._same_elsewhere(asked=asked)

    def same_for_ping(self) -> tuple[str, ...]:
        """Return ``same`` for a probe. Outside a mesh, a member also asks on behalf of its neighbours."""
        asked, self._asked = self._asked, False
        return self._same_elsewhere(asked=asked and not self._same.issuperset(self._members.others()))

    def _same_elsewhere(self, *, asked: bool) -> tuple[str, ...]:
        """Return the members known to be in sync with this one, so that peers can garbage-collect tombstones.

        Return () if nobody needs that to collect tombstones, or if some updates are not durable yet.
        """
        if self._unstored or not (asked or self.log.collectable):
            return ()
        same = sorted(self._without_strangers({*self._same, self._me}))
        return next(parts(same, max(self._room, NAMES_BYTES_MIN)))

    def _without_strangers(self, names: Iterable[str]) -> Iterator[str]:
        """Leave out forgotten nodes, which members would otherwise keep telling each other about."""
        return filterfalse(self._members.is_stranger, names)

    def drop_strangers(self) -> None:
        """Drop what is known of the updates that forgotten nodes have."""
        self._same = set(self._without_strangers(self._same))
        self._others = {name: self._others[name] for name in self._without_strangers(self._others)}

    def compare(self, to: str, *, answer: bool, ask_replaced: bool = False) -> None:
        others: tuple[tuple[str, Have], ...] = ()
        if self.log.has_tombstones:
            vectors = ((name, dict(self._others[name])) for name in self._without_strangers(self._others))
            others = next(parts(vectors, self._room), ())
        for member, _ in others:  # move these to the back, so that the next message carries the rest
            self._others[member] = self._others.pop(member)
        replaced = tuple(self.log.replaced_next())
        have = dict(self.log.have)
        syncing = self._initial_sync.others()
        message = Compare(
            have,
            answer,
            others,
            replaced,
            ask_replaced,
            self.syncing,
            tuple(syncing),
            tuple(syncing.values()),
        )
        self._out.send_stored(to, message)

    def compared(self, src: str, message: Compare) -> None:
        """Handle a peer's version vector: send the updates that the peer lacks, and request those missing here."""
        merge(self._heard_of, message.have.items())
        self._lost.shown(src, message.have, self.log)
        self._initial_sync.hear(src, message)
        self._finish_initial_sync()
        if self.log.has_tombstones:
            self._others[src] = dict(message.have)  # overwrite: a vector can shrink after a disk loss
            self._same.discard(src)
            for member, have in message.others:
                merge(self._others.setdefault(member, {}), have.items())
        self._send_missing(src, message)
        self.replaced(message.have, message.replaced)
        if message.ask_replaced:
            self._tell_replaced(src)
        if message.answer and self.log.lacks(message.have):
            self.compare(src, answer=False)

    def _send_missing(self, to: str, request: Compare) -> None:
        missing = parts(joined(self.log.missing(request.have)), self._room)
        answers = [*islice(missing, self._config.repair_messages_max)]
        # A member that has left adds its whole list of overwritten updates to each response, so it invites no more.
        more = request.syncing and not self._members.has_left(self._me) and next(missing, None) is not None
        for part in answers:
            updates = tuple(chain.from_iterable(part))
            self._out.send_stored(
                to, Missing(updates, bulk=len(answers) > 1, more=more and part is answers[-1])
            )

    def repair(self, src: str, message: Missing) -> None:
        """Apply an anti-entropy response. During the initial sync, request the rest of a truncated one at once.

        At one response per gossip interval, new writes could keep this member from ever catching up. The response
        must end beyond all earlier ones, so that duplicates do not multiply the transfer.
        """
        self.learn(message.updates, src, bulk=message.bulk)
        self.replaced(message.have, message.replaced)
        end = [update.dot for update in message.updates[-1:]]
        if message.more and self.syncing and not covers(self._continued, end):
            merge(self._continued, end)
            self.compare(src, answer=False)

    def _tell_replaced(self, to: str) -> None:
        for part in islice(parts(self.log.replaced(), self._room), WAITING_MAX):
            self._out.send_stored(to, Missing((), part, dict(self.log.have)))

    def hand_off_replaced(self, to: str, *, whole: bool) -> None:
        """Send the list of overwritten updates, or its next part, from a member that has left.

        Its log will never become complete if it lacks successors now, so the receiver must wait for those too.
        """
        have = self.log.have | self.log.unmet_needs()
        spans = self.log.replaced(anyway=True) if whole else self.log.replaced_next(anyway=True)
        for part in islice(parts(spans, self._room), WAITING_MAX):
            self._out.send_stored(to, Missing((), part, have))

    def behind(self) -> int:
        """Return the replication lag: the number of updates known to exist on peers but missing here."""
        have = self.log.have
        return sum(max(0, seq - have.get(origin, 0)) for origin, seq in self._heard_of.items())

    # --- tombstones ---------------------------------------------------------------------------------------

    def collect(self, members: Iterable[str]) -> None:
        """Drop the tombstones that all of ``members`` have."""
        self.data.settle(self.log.has)
        if not self.log.complete and self._members.missing():
            self._agreed = 0  # a member that returns must first have time to show what it has
        if self._lost.are_lost(self.log) or (not self.log.complete and self._nobody_has_more()):
            self.log.give_up_needs()
            self._settle()
        if not self.log.has_tombstones:
            self._others = {}
            return
        have = [self.log.have if m in self._same else self._others.get(m, {}) for m in members]
        if self._unsent:  # this member's own disk must have them too, even if no other member is alive
            have.append({**self.log.have, self.origin: self._unsent[0][1].seq - 1})
        dropped, self._before = self.log.collect(have, self._before, self.data.inherited)
        for update in dropped:
            self.news.drop(update.dot)
            self._tell_forgotten(update)

    def _nobody_has_more(self) -> bool:
        """Return whether no member is missing, and all have had time to show an update that this one lacks."""
        return self._agreed >= AGREED * self._members.size and not self._members.missing()

    def _tell_forgotten(self, update: Update) -> None:
        if update.f == "remove":
            self._out.trace("forgot", {"id": text(update.dot)})
