"""The rules of what a node logs, holds in memory, and reveals before it is durable."""

from __future__ import annotations

from collections import deque
from collections.abc import Sequence
from typing import Any

from nodes.gossip.invariants.observed import COMPARED_MAX, Observed, by_design, require
from nodes.gossip.invariants.specification import Logged, Place, covers, is_same_read, merge, place
from nodes.gossip.invariants.timestamps import Timestamps
from nodes.gossip.messages import (
    Ack,
    Born,
    Claim,
    Compare,
    Dot,
    Have,
    Missing,
    News,
    Ping,
    Update,
    text,
)
from nodes.kernel import (
    Persist,
    Trace,
)

GAP_MAX = 4
"""how many of the updates that a gap skips are checked"""
READS_MAX = 16
"""with more updates, only the reads that clients ask for are checked"""


class Data:
    """Compares one node's replica with the specification."""

    def __init__(self, seen: Observed, time: Timestamps, recovered: Sequence[Any]) -> None:
        core, cluster = seen.core, seen.cluster
        self._seen, self._time, self._logged = seen, time, seen.logged
        self._core, self._cluster, self._replica = core, cluster, core.replica
        self._stored: Have = {}
        self.unstored: deque[tuple[int, Have]] = deque()
        """(token, version vector) of the writes of updates that are not durable yet"""
        self.absent: list[Dot] = []
        """updates that the node has passed without their values, and whose successors it has yet to show"""
        self._touched: dict[Place, Update] = {}
        self.standing = -1
        self.overwritten: list[Dot] = []
        """updates that have lost their values to a successor, and that the node may still keep as tombstones"""
        self._doomed: list[Dot] = []
        """live updates that one without a value overwrites. They go once the log is complete"""
        self._gone: dict[Place, list[Update]] = {}
        """the updates that arrived without a value, before all that they overwrite"""
        self.last_write = 0
        """the token of the last write that added or deleted an update"""
        self._needs: Have = {}
        """all successors that the logged updates name"""
        self.records = [*recovered]
        """the node's log, once all its writes are durable"""
        self._dropped = 0
        """how many updates the node had dropped at the last ``check_kept``"""
        self.has_changed = True
        """whether the checksums have yet to be checked"""
        self._unarrived: list[Dot] = []
        """the updates that logged ones overwrite, and that the node may still lack"""
        applied = _applied(recovered)
        self.torn = len(recovered) - len(applied)
        """how many joined updates the node has recovered without the end of their group"""
        for record in applied:
            self._add(record)
        cluster.made.forget(self._logged.origin, self._logged.have.get(self._logged.origin, 0))
        self._now_stored(dict(self._logged.have))
        if recovered and core.config.new_writer:
            origin = self._replica.origin
            is_new = origin != self._logged.origin and (origin, 1) not in cluster.made.updates
            require(is_new, "the node restarted with `new_writer`, but reused a writer ID")
            self._logged.origin = origin

    # --- the log ------------------------------------------------------------------------------------------

    def wrote(self, write: Persist, request: dict[str, Any] | None) -> None:
        logged, made = self._logged, self._cluster.made
        if write.compacts:
            self._check_compaction(write.records)
            return
        self.records += write.records
        if any(type(record) is Update for record in write.records):
            self.last_write = write.token
            require(write.sync, "the node logged updates without asking for a sync")
        require(write.sync or request is None, "the node logged a request's effect without asking for a sync")
        new = {}
        for record in write.records:
            if type(record) is Update and record.seq > logged.have.get(record.origin, 0):
                new[record.origin] = record.seq
                if request is not None and record.origin == logged.origin:
                    self._check_new(record, request)
                    made.add(record)
            elif type(record) is Born:
                require((record.origin, 1) not in made.updates, "the node reused a writer ID")
                require(
                    record.syncing or len(self._core.members.names) == 1,
                    "the node started empty, but did not log that its initial sync was pending",
                )
            self._add(record)
        if new:
            self.unstored.append((write.token, new))

    def _add(self, record: Any) -> None:
        logged, cluster = self._logged, self._cluster
        if type(record) is not Update:
            logged.add(record)
            cluster.has_losses |= type(record) is Claim and record.state == "left"
            return
        dot, before = record.dot, logged.have.get(record.origin, 0)
        at = self._check_content(record)
        self._touched[at] = record
        if record.needs:
            merge(self._needs, record.needs)
        if record.seq > before:
            self._note_doomed(record, at)
        for deleted in logged.add(record):
            self._check_obsolete(deleted, logged.have if cluster.intact else None)
            if not record.gone:
                self.overwritten.append(deleted)
        if record.seq > before + 1:
            self.absent += ((record.origin, seq) for seq in range(before + 1, record.seq))
        if record.seq > before and dot not in logged.live:
            self.absent.append(dot)

    def _note_doomed(self, update: Update, at: Place) -> None:
        """Match the updates without values to those that they overwrite, whichever arrive first."""
        self._unarrived += update.over
        if update.gone:
            self._doomed += (old for old in self._logged.slot(at) if covers(dict(update.over), (old,)))
            if not covers(self._logged.have | {update.origin: update.seq}, update.over):
                self._gone.setdefault(at, []).append(update)
        for gone in self._gone.get(at, ()):
            if covers(dict(gone.over), (update.dot,)) and self._replica.log.is_tombstone(gone.dot):
                self._doomed.append(update.dot)

    def _check_content(self, record: Update) -> Place:
        """Compare an update with its writer's copy, and return its place."""
        dot, cluster = record.dot, self._cluster
        require(
            dot in cluster.made.updates,
            "the node logged update {}, but the originating node had either lost that update or never created it",
            dot,
        )
        original, at = cluster.made.updates[dot]
        require(
            record == original or _content(record) == _content(original),
            "the node logged update {} with contents that differed from the writer's copy",
            dot,
        )
        return at

    def _check_obsolete(self, dot: Dot, have: Have | None) -> None:
        holds = self._cluster.made.may_be_absent(dot, have)
        require(holds, "the node was missing update {} and had no newer update to replace it", dot)

    def _check_new(self, update: Update, request: dict[str, Any]) -> None:
        """Check an update that the node has made for a client."""
        dot, seen = update.dot, self._logged.slot(place(update)).values()
        require(dot not in self._cluster.made.updates, "the node reused update ID {}", dot)
        self._time.check(update, request, max((old.stamp for old in seen), default=0))
        over: Have = {}
        for old in seen:
            merge(over, (*old.over, old.dot))
            require(
                update.stamp > old.stamp,
                "the node failed to give update {} a later timestamp than update {}, which it had already seen",
                dot,
                old.dot,
            )
        require(
            dict(update.over) == over,
            "update {} listed the wrong updates as overwritten: the list did not match what the node had seen",
            dot,
        )
        if update.f == "count":
            total = request["delta"] + sum(old.value for old in seen)
            require(
                update.value == total,
                "the value of counter update {} did not equal the node's previous total plus the delta",
                dot,
            )

    def check_state(self) -> None:
        """Check that the state in memory is what the log describes."""
        logged, replica = self._logged, self._replica
        log = replica.log
        require(log.have == logged.have, "the node's version vector did not match its log")
        require(replica.origin == logged.origin, "the node's writer ID did not match its log")
        require(
            replica.syncing == logged.syncing,
            "the node's in-memory state and its log disagreed on whether the initial sync was pending",
        )
        if not self._touched and self.standing not in (-1, log.standing):
            raise AssertionError(
                "the checksum of the node's live updates changed in a step that logged no update"
            )
        for at, update in self._touched.items():
            held = {rival.dot for rival in replica.data.rivals(update)}
            if wrong := sorted(held ^ logged.slot(at).keys()):
                raise AssertionError(
                    f"the node held update {text(wrong[0])} in memory, but by its log that update was "
                    "not a current value"
                    if wrong[0] in held
                    else f"update {text(wrong[0])} was logged and never overwritten, but was missing from "
                    "the node's memory"
                )
        if sum(logged.have.values()) <= READS_MAX:
            self._check_reads()
        self._touched.clear()
        self.standing = log.standing
        self.has_changed = True
        if not log.complete:
            require(
                not covers(logged.have, self._needs.items()), "the node waited for successors that it had"
            )
            return
        for dot in self.absent:
            self._check_obsolete(dot, logged.have if self._cluster.intact else None)
        for dot in self._doomed:
            require(
                dot not in logged.live, "the node kept update {}, which a logged tombstone overwrites", dot
            )
        self.absent.clear()
        self._doomed.clear()

    def _check_reads(self) -> None:
        """Check what a client would get from the keys that have changed."""
        logged, data = self._logged, self._replica.data
        for crdt, key in dict.fromkeys(at[:2] for at in self._touched):
            is_right = is_same_read(data.read(crdt, key), logged.read(crdt, key), crdt)
            if not is_right or data.knows(crdt, key) != logged.holds(crdt, key):
                raise AssertionError(
                    f"a read of the {crdt} at key {key!r} would not return what the node's log gives"
                )

    def check_checksums(self) -> None:
        if self.has_changed:
            self.has_changed = False
            logged, log = self._logged, self._replica.log
            self._cluster.vectors.check(frozenset(logged.have.items()), log.checksum)
            if len(logged.live) <= COMPARED_MAX:
                self._cluster.values.check(
                    (log.checksum, frozenset(logged.live)), (log.checksum, log.standing)
                )

    def unarrived(self) -> int:
        """Return how many references to overwritten updates are ahead of the log."""
        self._unarrived = [dot for dot in self._unarrived if not covers(self._logged.have, (dot,))]
        return len(self._unarrived)

    def check_log_size(self) -> None:
        idle_max = self._core.config.idle_records_max
        if len(self.records) > idle_max and not self._cluster.is_embedded:
            useful = 1 + len(self._core.members.names) + self._replica.log.size * (3 if idle_max else 1)
            self._seen.expect(len(self.records) <= idle_max + useful, "compact its log")

    def check_needs(self, update: Update) -> None:
        """Check that an update which is sent or rewritten names a successor for each value that it leaves out."""
        origin, seq, made = update.origin, update.seq, self._cluster.made
        have = {origin: seq}
        merge(have, update.needs)
        for skipped in range(update.after + 1, seq + update.gone)[-GAP_MAX:]:
            if not made.may_be_absent((origin, skipped), have if self._cluster.intact else None):
                raise AssertionError(
                    f"the node left out the value of update {text((origin, skipped))} without naming its successor"
                )

    def _check_compaction(self, records: Sequence[Any]) -> None:
        self.records = [*records]
        self._seen.expect(is_done=True, work="compact its log")
        old, new = self._logged, Logged(self._core.id)
        for record in _applied(records):
            if type(record) is Update:
                is_next = record.after <= new.have.get(record.origin, 0)
                require(is_next, "compaction dropped the predecessor of update {}", record.dot)
                self._check_content(record)
                if record.over or record.after + 1 < record.seq:
                    self.check_needs(record)
            new.add(record)
        for part in ("origin", "syncing", "have", "live"):
            if getattr(old, part) != getattr(new, part):
                raise AssertionError(f"compaction changed `{part}` in the node's log")
        self._check_claims(new.claims)
        old.claims = new.claims

    def _check_claims(self, claims: dict[str, Claim]) -> None:
        """Check that a compacted log has the view of the members that the old one had. Accusations may lapse."""
        for member in self._logged.claims | claims:
            held, kept = self._core.members.claim(member), claims.get(member)
            if kept is None or (kept != held and "left" in (kept.state, held.state)):
                raise AssertionError(
                    "compaction changed the log's record of which members had left or joined"
                )
            is_current = (kept.incarnation, kept.tags) == (held.incarnation, held.tags)
            by_design(is_current, f"compaction did not keep the incarnation and tags of {member}")

    # --- durability ---------------------------------------------------------------------------------------

    def synced(self, token: int) -> None:
        """Let peers rely on the writes up to ``token``. The node itself must still wait for ``Stored``."""
        for written, have in self.unstored:
            if written <= token:
                merge(self._cluster.stored.setdefault(self._core.id, {}), have.items())

    def stored(self, token: int) -> None:
        while self.unstored and self.unstored[0][0] <= token:
            self._now_stored(self.unstored.popleft()[1])

    def _now_stored(self, have: Have) -> None:
        self._stored.update(have)
        merge(self._cluster.stored.setdefault(self._core.id, {}), have.items())

    def check_durable(self, message: Any, after: int) -> None:
        """Check a message that leaves once the write ``after`` is durable."""
        origin, stored = self._logged.origin, dict(self._stored)
        for token, have in self.unstored:
            if token > after:
                break
            stored.update(have)
        if isinstance(message, Ping | Ack | News | Missing):
            for update in message.updates:
                if update.origin == origin and update.seq > stored.get(origin, 0):
                    raise AssertionError(
                        f"the node sent its update {text(update.dot)} before logging it durably"
                    )
        if isinstance(message, Compare | Missing):
            have = message.have
            require(
                not after or have is not self._replica.log.have,
                "a message that waited for the disk shared the node's version vector, which may grow meanwhile",
            )
            # The report of a departed node also names the successors that it lacks.
            if type(message) is Missing and self._core.membership.left:
                have = {name: min(seq, self._logged.have.get(name, 0)) for name, seq in have.items()}
            require(
                covers(stored, have.items()),
                "the node reported updates as stored before they were durable",
            )
        elif isinstance(message, Ping | Ack) and stored != self._logged.have:
            require(
                message.held != self._replica.log.checksum,
                "the node's checksum covered updates that were not durable",
            )

    # --- repair and garbage collection --------------------------------------------------------------------

    def check_replaced(self, report: Compare | Missing) -> None:
        """Check that the receiver of a report will wait for the successors of the updates that it names."""
        suspects = self.absent if report.have == self._logged.have else [*self.absent, *self.overwritten]
        for dot in suspects if self._cluster.intact else ():
            if any(dot[0] == origin and first <= dot[1] <= last for origin, first, last in report.replaced):
                holds = self._cluster.made.may_be_absent(dot, report.have)
                require(
                    holds,
                    "the node reported update {} as overwritten, but its version vector covered no successor",
                    dot,
                )

    def check_collected(self) -> None:
        """Check that no live member can get the gap of a collected value without its successor."""
        cluster, kept = self._cluster, []
        for dot in self.overwritten:
            if self._replica.log.is_tombstone(dot):
                kept.append(dot)
            # A successor by the same writer travels with the gap.
            elif not cluster.made.is_obsolete(dot, {dot[0]: self._logged.have[dot[0]]}):
                for member in self._seen.living(self._core.members.names):
                    stored = cluster.stored.get(member, {})
                    if not cluster.made.is_obsolete(dot, stored):
                        raise AssertionError(
                            f"the node garbage-collected update {text(dot)} before {member} had stored "
                            "the update that overwrote it"
                        )
        self.overwritten = kept

    def check_kept(self) -> None:
        """After a collection, check that the remaining updates would give an empty peer the same values."""
        log = self._replica.log
        before, self._dropped = self._dropped, sum(log.have.values()) - log.size
        if before == self._dropped or log.size > COMPARED_MAX:
            return
        copy, kept = Logged(self._core.id), [*log.missing({})]
        for update in kept:
            if update.after + 1 < update.seq or update.gone:
                self.check_needs(update)
            copy.add(update)
        for dot in sorted(copy.live.keys() ^ self._logged.live.keys()):
            is_doomed = any(place(u) == copy.live.get(dot) and covers(dict(u.over), (dot,)) for u in kept)
            require(
                is_doomed, "after a collection, a copy of the node's updates would differ in update {}", dot
            )

    def check_forgotten(self, trace: Trace) -> None:
        origin, _, seq = trace.data["id"].rpartition(":")
        # Its own disk need not have another writer's tombstone yet: until then, the others keep theirs.
        for member in (self._core.id, *self._seen.living(self._core.members.names)):
            if member == self._core.id and origin != self._logged.origin:
                continue
            if self._cluster.stored.get(member, {}).get(origin, 0) < int(seq):
                raise AssertionError(
                    f"{self._core.id} dropped the tombstone {trace.data['id']} before {member} had stored it"
                )


def _applied(records: Sequence[Any]) -> list[Any]:
    """Return the records, leaving out joined updates whose group was only partly logged."""
    last: Have = {}
    for record in records:
        if type(record) is Update and not record.joined and record.seq > last.get(record.origin, 0):
            last[record.origin] = record.seq
    return [r for r in records if type(r) is not Update or r.seq <= last.get(r.origin, 0)]


def _content(update: Update) -> tuple[Any, ...]:
    over = tuple(dot for dot in update.over if dot != update.dot) if update.gone else update.over
    return update.f, update.key, update.value, update.stamp, over
