"""The rules of anti-entropy: what a node says of updates is true, and it applies what it receives."""

from __future__ import annotations

from nodes.design_choices import departs
from nodes.gossip.invariants.observed import Observed, by_design
from nodes.gossip.invariants.specification import covers, merge, place
from nodes.gossip.invariants.tables import check_size
from nodes.gossip.messages import (
    Ack,
    Compare,
    Have,
    Missing,
    Ping,
    Span,
    Update,
    text,
)
from nodes.gossip.replica import WAITING_MAX


class Repair:
    """Checks how one node compares its data with its peers'."""

    def __init__(self, seen: Observed) -> None:
        self._seen, self._core, self._cluster = seen, seen.core, seen.cluster
        self._logged, self._replica = seen.logged, seen.core.replica
        self._waiting: list[tuple[Have, tuple[Span, ...]]] = []
        """the reports of overwritten updates that the node could not apply yet"""
        self._has_overflowed = False
        """whether so many have waited that the node may have dropped some"""
        self._heard_of: Have = {}
        """all that peers' version vectors have shown"""

    # --- what the node says -------------------------------------------------------------------------------

    def check_vector(self, message: Compare) -> None:
        for member, have in dict(message.others).items() if message.others else ():
            self._check_stored(member, have)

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

    def check_lag(self, reported: int) -> None:
        have = self._logged.have
        lag = sum(max(0, seq - have.get(origin, 0)) for origin, seq in self._heard_of.items())
        self._seen.expect(reported == lag, "report in its status how many updates it lacked")

    # --- what it responds ---------------------------------------------------------------------------------

    def compared(self, src: str, message: Compare) -> None:
        seen, have = self._seen, self._logged.have
        if message.have != have and not covers(have, message.have.items()):
            merge(self._heard_of, message.have.items())
            if message.answer:
                seen.expect(seen.sent(Compare, src), "ask {} for the updates that it had shown", src)
        if message.ask_replaced and self._replica.log.complete:
            self._check_reports([report for report in seen.sent(Missing, src) if report.replaced])
        if message.replaced:
            self.reported(message)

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
        if self._waiting:
            self._waiting = [report for report in self._waiting if not self._is_applied(*report)]

    # --- reports of overwritten updates -------------------------------------------------------------------

    def _check_reports(self, reports: list[Missing]) -> None:
        """Check the full list of replaced updates. That it names no live one is checked where it is applied."""
        logged = self._logged
        named = sum(last - first + 1 for report in reports for _, first, last in report.replaced)
        is_whole = len(reports) >= WAITING_MAX or named == sum(logged.have.values()) - len(logged.live)
        by_design(
            is_whole,
            "the node's reports in this step named a wrong count of overwritten updates",
        )

    def check_departed(self, src: str, request: Compare) -> None:
        """Check how a node that has left responds to a version vector."""
        reports = [report for report in self._seen.sent(Missing, src) if report.replaced]
        if request.syncing and not self._core.members.is_listed(src) and not reports:
            return  # a new node gets its data from a member
        lags = not covers(request.have, self._logged.have.items())
        if lags and len(reports) < WAITING_MAX and src in self._cluster.logs:
            self._check_handoff(src, request.have, reports)
        if lags or request.ask_replaced:
            self._check_reports(reports)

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
