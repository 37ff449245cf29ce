"""The rules of anti-entropy: a difference is noticed, the repair is whole, and tombstones go in the end."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from nodes.design_choices import departs
from nodes.gossip.invariants.observed import COMPARED_MAX, SLACK, Observed, by_design
from nodes.gossip.invariants.specification import covers, merge, place
from nodes.gossip.invariants.tables import check_size
from nodes.gossip.messages import (
    Ack,
    Compare,
    Dot,
    Have,
    Missing,
    Ping,
    Span,
    Update,
    text,
)
from nodes.gossip.replica import WAITING_MAX
from nodes.kernel import (
    Receive,
)

QUIET_PERIODS = 4
"""in how many probe periods a node must collect the tombstones that all live members are known to have"""


class Repair:
    """Checks how one node compares its data with its peers'."""

    def __init__(self, seen: Observed) -> None:
        self._seen, self._core, self._cluster = seen, seen.core, seen.cluster
        self._logged, self._replica = seen.logged, seen.core.replica
        self._has_handed_off = False
        self._waiting: list[tuple[Have, tuple[Span, ...]]] = []
        """the reports of overwritten updates that the node could not apply yet"""
        self._has_overflowed = False
        """whether so many have waited that the node may have dropped some"""
        self._agreeing: set[str] = set()
        """the peers that have shown all of the node's updates since it last logged one"""
        self._quiet = 0
        """for how many probe periods those were all live members"""
        self._unreported: list[Dot] = []
        """the overwritten updates that the present round of partial reports has yet to name"""
        self._parts = 0
        """how many reports that round has had, except those that new updates may have taken up"""
        self._total = 0
        """the number of updates at the last report"""
        self.heard_of: Have = {}
        """all that peers' version vectors have shown"""

    # --- what the node says -------------------------------------------------------------------------------

    def check_vector(self, message: Compare) -> None:
        if message.syncing != self._logged.syncing:
            departs("the node misreported whether its initial sync was pending")
        if message.have != self._logged.have and self._seen.written == self._seen.stored:
            departs("the node sent a version vector that did not match its log")
        if not self._core.membership.left:
            self._check_part(message.replaced)
        for member, have in dict(message.others).items() if message.others else ():
            self._check_stored(member, have)

    def _check_part(self, spans: Sequence[Span]) -> None:
        """Check that the partial reports come round to every overwritten update."""
        have, live = self._logged.have, self._logged.live
        total = sum(have.values())
        if not len(live) < total <= COMPARED_MAX:
            return
        if not self._unreported or not self._replica.log.complete:
            dots = ((origin, seq) for origin, last in have.items() for seq in range(1, last + 1))
            self._unreported, self._parts = [dot for dot in dots if dot not in live], 0
        for origin, first, last in spans:
            self._unreported = [
                dot for dot in self._unreported if dot[0] != origin or not first <= dot[1] <= last
            ]
        self._parts += total == self._total
        self._total = total
        needed = len(have) + total // self._core.config.reported_updates_max
        if self._unreported and self._parts > SLACK * needed:
            departs(
                f"two rounds of comparisons did not report update {text(self._unreported[0])} as overwritten"
            )

    def check_same(self, message: Ping | Ack) -> None:
        if message.held == self._replica.log.checksum:
            for member in message.same:
                if member != self._core.id:
                    self._check_stored(member, self._logged.have)

    def _check_stored(self, member: str, have: Have) -> None:
        stored = self._cluster.stored.get(member, {})
        if stored != have and not covers(stored, have.items()):
            raise AssertionError(f"the node reported that {member} had updates which it had never stored")

    def check_probe(self, ping: Ping) -> None:
        seen, log = self._seen, self._replica.log
        if seen.written == seen.stored:
            is_current = ping.held == log.checksum and ping.standing == log.standing
            seen.expect(is_current, "put its current checksums into a probe")
        seen.expect(
            ping.claims or ping.seen == self._core.members.checksum,
            "put the checksum of its view into a probe",
        )

    # --- what it responds ---------------------------------------------------------------------------------

    def pinged(self, src: str, ping: Ping, ack: Ack) -> bool:
        """Return whether the sender has the same updates."""
        seen, log = self._seen, self._replica.log
        if ping.same and seen.written == seen.stored:
            seen.expect(ack.held == log.checksum, "show its checksum to a peer that had tombstones")
        if ping.held != log.checksum:
            seen.expect(seen.sent(Compare, src), "compare its updates with {}, whose checksum differed", src)
            return False
        self._agreeing.update((src, *ping.same))
        if ping.standing not in (-1, log.standing):
            asks = any(vector.ask_replaced for vector in seen.sent(Compare, src))
            seen.expect(asks or seen.sent(Missing, src), "compare its overwritten updates with {}", src)
        else:
            seen.expect(
                not seen.sent(Missing, src), "spare {} a repair, although their checksums agreed", src
            )
        return True

    def acked(self, src: str, ack: Ack) -> None:
        if ack.held == self._replica.log.checksum:
            self._agreeing.update((src, *ack.same))

    def compared(self, src: str, message: Compare) -> None:
        seen, have = self._seen, self._logged.have
        is_equal = message.have == have
        if is_equal or covers(message.have, have.items()):
            if seen.written == seen.stored:  # otherwise this message may have made the first tombstone
                self._agreeing.add(src)
        else:
            self._agreeing.discard(src)
            self._quiet = 0
            self._check_response(src, message)
        if not is_equal and not covers(have, message.have.items()):
            merge(self.heard_of, message.have.items())
            if message.answer:
                seen.expect(seen.sent(Compare, src), "ask {} for the updates that it had shown", src)
        if message.ask_replaced and self._replica.log.complete:
            self.check_reports([report for report in seen.sent(Missing, src) if report.replaced])
        if message.replaced:
            self.reported(message)

    def _check_response(self, peer: str, request: Compare) -> None:
        """Check that the response to a peer that lags lets it catch up, unless the limit cuts it short."""
        parts = [part for part in self._seen.sent(Missing, peer) if part.updates]
        self._seen.expect(parts, "send {} the updates that it lacked", peer)
        reached, most = dict(request.have), self._core.config.repair_messages_max
        for part in parts:
            for update in part.updates:
                if update.after > reached.get(update.origin, 0):
                    departs(f"a repair had update {text(update.dot)}, but not its predecessor")
                reached[update.origin] = max(update.seq, reached.get(update.origin, 0))
        by_design(len(parts) <= most, "a repair had more messages than `repair_messages_max`")
        if parts and not covers(reached, self._logged.have.items()):
            if len(parts) == most:
                # A node holds itself as left until it has joined, and only a member invites more.
                must_invite = request.syncing and not self._core.members.has_left(self._core.id)
                by_design(
                    parts[-1].more or not must_invite, "a repair for an empty node was cut short silently"
                )
            else:
                by_design(
                    self._seen.written > self._seen.stored, "a repair left out updates that the peer lacked"
                )

    # --- what it applies ----------------------------------------------------------------------------------

    def check_applied(self, updates: tuple[Update, ...]) -> None:
        """Check that the node has logged each received update, or joined group, that continues its log."""
        have = self._logged.have
        for update in updates:
            if update.after <= have.get(update.origin, 0) < update.seq:
                departs(f"the node did not log update {text(update.dot)}, which continued its log")

    def reported(self, report: Compare | Missing) -> None:
        waiting = report.have, report.replaced
        if report.replaced and not self._is_applied(*waiting) and waiting not in self._waiting:
            self._has_overflowed |= len(self._waiting) >= WAITING_MAX // 2
            self._waiting = [] if self._has_overflowed else [*self._waiting, waiting]
        if report.replaced:  # none that is ready may wait behind another
            check_size(self._replica, "_waiting", WAITING_MAX if self._has_overflowed else len(self._waiting))

    def _is_applied(self, have: Have, spans: tuple[Span, ...]) -> bool:
        """Return whether the node has caught up with a report. It must then have deleted what that names."""
        live = self._logged.live
        if not covers(self._logged.have, have.items()) or not self._replica.log.complete:
            return False
        for origin, first, last in spans:
            few = range(first, last + 1) if last - first < len(live) else [seq for _, seq in live]
            for seq in few:
                if (origin, seq) in live and first <= seq <= last:
                    departs(
                        f"the node kept update {text((origin, seq))}, which a peer had reported as overwritten"
                    )
        return True

    def log_changed(self) -> None:
        self._agreeing.clear()
        self._quiet = 0
        if self._waiting:
            self._waiting = [report for report in self._waiting if not self._is_applied(*report)]

    def check_tombstones(self) -> None:
        """Check a probe period. Each writer's last tombstone stays, as does one that overwrites absent updates."""
        seen, log, have = self._seen, self._replica.log, self._logged.have
        is_settled = log.has_tombstones and seen.written == seen.stored and log.complete
        if not is_settled or not self._agreeing.issuperset(self._core.members.others()):
            self._quiet = 0
            return
        self._quiet += 1
        for update in log.missing({}) if self._quiet == QUIET_PERIODS else ():
            if update.dot not in self._logged.live and update.seq < have[update.origin]:
                is_needed = not covers(have, update.over)
                by_design(
                    is_needed, "the node kept tombstone {}, which all live members had shown", update.dot
                )

    # --- reports of overwritten updates -------------------------------------------------------------------

    def check_reports(self, reports: list[Missing]) -> None:
        """Check the full list of replaced updates. That it names no live one is checked where it is applied."""
        logged = self._logged
        named = sum(last - first + 1 for report in reports for _, first, last in report.replaced)
        is_whole = len(reports) >= WAITING_MAX or named == sum(logged.have.values()) - len(logged.live)
        by_design(
            is_whole,
            "the node's reports in this step named a wrong count of overwritten updates",
        )

    def check_departed(self, event: Any, reports: list[Missing]) -> None:
        """Check a step of a node that has left. It may shorten its reports only after the handoff."""
        had_handed_off, self._has_handed_off = self._has_handed_off, self._core.joined
        if type(event) is Receive and type(event.message) is Compare:
            if event.message.syncing and not self._core.members.is_listed(event.src) and not reports:
                return  # a new node gets its data from a member
            lags = not covers(event.message.have, self._logged.have.items())
            if lags and len(reports) < WAITING_MAX and event.src in self._cluster.logs:
                self._check_handoff(event.src, event.message.have, reports)
            awaited = self._logged.have | self._replica.log.unmet_needs()
            by_design(
                all(report.have == awaited for report in reports),
                "the node sent a version vector that did not match its stored and pending updates",
            )
            if lags or event.message.ask_replaced or not had_handed_off:
                self.check_reports(reports)
            if lags:
                self._check_response(event.src, event.message)
            self._check_part(
                [span for send in self._seen.sends for span in getattr(send.message, "replaced", ())]
            )

    def _check_handoff(self, peer: str, have: Have, reports: list[Missing]) -> None:
        """Check that ``peer`` learns of each deletion that it has missed, from an update or from a report."""
        logged, made = self._logged, self._cluster.made
        spans = [span for report in reports for span in report.replaced]
        kept = [*self._replica.log.missing(have)]
        for dot in sorted(self._cluster.logs[peer].live.keys() - logged.live.keys()):
            if (
                covers(logged.have, (dot,))
                and dot in made.updates
                and not made.is_obsolete(dot, have)
                and not any(origin == dot[0] and first <= dot[1] <= last for origin, first, last in spans)
                and not any(place(u) == made.updates[dot][1] and covers(dict(u.over), (dot,)) for u in kept)
            ):
                raise AssertionError(
                    f"the node left the cluster without telling {peer} that update {text(dot)} had been deleted"
                )
