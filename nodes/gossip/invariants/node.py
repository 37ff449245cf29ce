"""Follows one node, and passes each step to the rules that it concerns."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from nodes.design_choices import departs
from nodes.gossip.core import GOSSIP, PUSH_PULL, RECONNECT, Gossip
from nodes.gossip.detector import INDIRECT, PROBE
from nodes.gossip.invariants.agreement import Agreement
from nodes.gossip.invariants.clients import OF_DATA, Clients
from nodes.gossip.invariants.data import Data
from nodes.gossip.invariants.exchanges import Exchanges
from nodes.gossip.invariants.initial_sync import InitialSync
from nodes.gossip.invariants.observed import (
    NODES_MAX,
    SLACK,
    WITH_CLAIMS,
    Cluster,
    Observed,
    by_design,
)
from nodes.gossip.invariants.probes import Probes
from nodes.gossip.invariants.repair import Repair
from nodes.gossip.invariants.rumours import Rumours
from nodes.gossip.invariants.specification import GONE, covers
from nodes.gossip.invariants.successors import Successors
from nodes.gossip.invariants.suspicions import Suspicions
from nodes.gossip.invariants.tables import check_tables
from nodes.gossip.invariants.timestamps import Timestamps
from nodes.gossip.invariants.view import View
from nodes.gossip.membership import SUSPICION
from nodes.gossip.messages import (
    Ack,
    Claim,
    Compare,
    Missing,
    Nack,
    News,
    Ping,
    PingRequest,
    PushPull,
    Update,
)
from nodes.gossip.outbox import MS
from nodes.kernel import (
    CancelTimer,
    Effect,
    Now,
    Persist,
    Receive,
    Reply,
    Request,
    Send,
    SetTimer,
    Start,
    Stored,
    Timer,
    Trace,
)

PERIODIC = (PROBE, RECONNECT, PUSH_PULL)
WITH_UPDATES = (Ping, Ack, News, Missing)
TABLE_PERIODS = 4
"""A leak lasts, so the tables are checked once in this many probe periods."""


class Node:
    """The checks of one node, from its start until it stops."""

    def __init__(self, core: Gossip, cluster: Cluster, recovered: Sequence[Any]) -> None:
        self._core, config = core, core.config
        self.seen = seen = Observed(core, cluster)
        seen.was_away = bool(recovered)
        self._time = Timestamps(seen)
        self.data = Data(seen, self._time, recovered)
        self._clients = Clients(seen)
        self._sync = InitialSync(core)
        self._probes = Probes(seen)
        self._suspicions = Suspicions(seen, self._probes)
        self._view = View(seen, self._suspicions)
        self._exchanges = Exchanges(seen)
        self._rumours = Rumours(seen, self.data)
        self._repair = Repair(seen)
        self._successors = Successors(seen)
        self._agreement = Agreement(seen)
        self._is_ready = True
        """by its trace"""
        self._intervals_ns = {
            PROBE: config.probe_interval_ms * MS,
            GOSSIP: config.gossip_interval_ms * MS,
            RECONNECT: config.reconnect_interval_ms * MS,
        }
        self._periods = 0
        self._status: dict[str, Any] = {}
        self._records: Sequence[Any] = ()
        """what the present step has appended to the log"""
        self._changes: list[Claim] = []
        """the changes of the view that it has traced"""
        self._reports: list[Missing] = []
        """the reports of overwritten updates that it has sent"""

    def step(self, event: Any, effects: Sequence[Effect], now: Now) -> None:
        seen, kind = self.seen, type(event)
        seen.now, seen.sends = now, []
        if seen.logged.syncing or kind is Start:
            self._sync.step(event, effects, now)
        if kind is Timer:
            self._timer_due(event.name)
        elif kind is Stored:
            seen.stored = event.token
            self.data.stored(event.token)
        if effects:
            self._follow(event, effects)
        if self._records or self._core.replica.log.standing != self.data.standing:
            self._log_changed()
        if kind is Receive:
            self._received(event.src, event.message)
        if self._changes:
            self._view_changed(event)
        if self._core.membership.left:
            self._check_departed(event)
        else:
            self._check_member(event)
        if self._rumours.members or self._rumours.updates:
            self._rumours.check_queued()

    def _timer_due(self, timer: str) -> None:
        self.seen.timers.pop(timer, None)
        if timer == PROBE and self._successors.unmet and not self._core.membership.left:
            misses_member = bool(self._view.dead_ns or self._suspicions.pending)
            if self._successors.period(misses_member=misses_member):
                self.data.standing = -1  # so that all that has waited is checked in this step

    def _log_changed(self) -> None:
        self._records = ()
        self.data.check_state()
        self._repair.log_changed()
        self._successors.log_changed()
        self._agreement.same.clear()
        by_design(
            self._is_ready != self.seen.logged.syncing, "the node's trace misreported whether it was ready"
        )

    # --- effects ------------------------------------------------------------------------------------------

    def _follow(self, event: Any, effects: Sequence[Any]) -> None:
        for effect in effects:
            kind = type(effect)
            if kind is Send:
                self._sent(effect)
            elif kind is SetTimer:
                self._timer_set(effect, event)
            elif kind is Trace:
                self._traced(effect, event)
            elif kind is CancelTimer:
                self.seen.timers.pop(effect.name, None)
                self._suspicions.has_changed |= effect.name == SUSPICION
            elif kind is Persist:
                self._wrote(effect, event)
            elif kind is Reply and event.body.get("type") in OF_DATA:
                unstored = self.data.last_write if self.data.last_write > self.seen.stored else 0
                self._clients.check_data(event.body, effect, self._records, unstored)
            elif kind is Reply:
                self._clients.check_members(event.body, effect)

    def _sent(self, send: Send) -> None:
        self.seen.sends.append(send)
        message, data = send.message, self.data
        kind = type(message)
        if data.unstored or (kind is Compare and message.have != self.seen.logged.have):
            data.check_durable(message, send.after or 0)
        if kind is Ping or kind is Ack:
            self._probe_sent(message)
        elif kind is Compare:
            self._repair.check_vector(message)
            if message.syncing:
                self._sync.check_names(message)
        elif kind is Missing and message.replaced:
            self._reports.append(message)
        elif kind is Nack:
            self._probes.nack_sent(send.to, message)
        if (kind is Compare or kind is Missing) and message.replaced:
            data.check_replaced(message)
        if kind in WITH_CLAIMS and message.claims:
            self._rumours.claims_sent(send.to, message.claims)
        if kind in WITH_UPDATES and message.updates:
            self._rumours.updates_sent(message.updates, is_repair=kind is Missing)
        if send.to == self._core.id:
            departs("the node sent a message to itself")

    def _probe_sent(self, message: Ping | Ack) -> None:
        if message.same:
            self._repair.check_same(message)
        if type(message) is Ping:
            self._agreement.ping_sent(message)
            if message.seq:
                self._time.asked(message.seq)
                self._repair.check_probe(message)

    def _timer_set(self, timer: SetTimer, event: Any) -> None:
        seen, name = self.seen, timer.name
        interval_ns = self._intervals_ns.get(name)
        if interval_ns is not None:
            if timer.delay_ns_max > SLACK * interval_ns:
                departs(f"the node set its `{name}` timer far beyond the configured interval")
            if name == PROBE and SLACK * timer.delay_ns_min < interval_ns and type(event) is Timer:
                by_design(self._core.config.aligned, "the node left its probe too little time")
            seen.expect(name not in seen.timers, "let its `{}` timer fire before it set it again", name)
            if name != RECONNECT and self._core.config.aligned:
                is_aligned = not (seen.now.monotonic_ns + timer.delay_ns_max) % interval_ns
                by_design(is_aligned, f"the node's `{name}` timer ignored the setting `aligned`")
        elif name == PUSH_PULL and len(self._core.members.names) <= NODES_MAX:
            self._exchanges.check_timer(timer.delay_ns_max)
        elif name == SUSPICION:
            self._suspicions.has_changed = True
        seen.timers[name] = seen.now.monotonic_ns + timer.delay_ns_max

    def _traced(self, trace: Trace, event: Any) -> None:
        data = trace.data
        if trace.kind == "member":
            self._changes.append(Claim(data["member"], data["state"], data["incarnation"], data["from"]))
            if type(event) is not Start:
                self._rumours.member_changed(data["member"])
        elif trace.kind == "member_expired":
            self._view.expired(data["member"])
            self._rumours.members.pop(data["member"], None)
            self._probes.targets.clear()
            self._exchanges.attempts.clear()
        elif trace.kind == "ready":
            self._is_ready = data["ready"]
        elif trace.kind == "status":
            self._status = data
            self._time.check_offset(data["clock_off_ms"])
        elif trace.kind == "forgot" and type(event) is Timer:
            self.data.check_forgotten(trace)

    def _wrote(self, write: Persist, event: Any) -> None:
        logged, kind = self.seen.logged, type(event)
        self.seen.written, was_syncing = write.token, logged.syncing
        self.data.wrote(write, event.body if kind is Request else None)
        if write.compacts:
            return
        self._records = (*self._records, *write.records)
        self._rumours.logged(len(write.records))
        for record in write.records:
            if type(record) is Claim:
                self._view.logged(record)
        if was_syncing and not logged.syncing:
            self._sync.check_ended(logged.have)
        if kind is Request or (kind is Receive and type(event.message) is not Missing):
            for record in write.records:
                if type(record) is Update:
                    self._rumours.updates[record.dot] = write.token

    def _view_changed(self, event: Any) -> None:
        for claim in self._changes:
            was = self._view.changed(claim, event)
            if was in GONE or claim.state in GONE:
                self._probes.targets.clear()
                self._exchanges.attempts.clear()
            if claim.state == "left":
                self._time.departed.add(claim.member)
        for claim in self._changes:
            self._view.check_member(claim.member)
            if claim.state == "suspect" and type(event) is Receive:
                self._suspicions.check_warned(claim)
        self._changes.clear()

    # --- events -------------------------------------------------------------------------------------------

    def _received(self, src: str, message: Any) -> None:
        kind = type(message)
        if self._probes.unanswered:
            self._probes.heard(src)
        if kind is PushPull and not message.answer:
            self.seen.has_joined = True
        if kind in WITH_CLAIMS and message.claims:
            self._view.heard(src, message)
        if self._core.membership.left:
            return
        if kind in WITH_UPDATES and message.updates:
            self._repair.check_applied(message.updates)
        if kind is Ping:
            self._pinged(src, message)
        elif kind is Ack:
            self._probes.acked(message)
            self._time.answered(src, message)
            self._repair.acked(src, message)
            self._agreement.received(src, message)
        elif kind is Compare:
            self._compared(src, message)
        elif kind is PushPull:
            self._exchanges.received(src, message)
        elif kind is Missing:
            self._repaired(src, message)
        elif kind is PingRequest:
            self._probes.requested(src, message)
        elif kind is Nack:
            self._probes.nacked(message)

    def _compared(self, src: str, message: Compare) -> None:
        self._repair.compared(src, message)
        self._agreement.same.discard(src)
        if self._successors.unmet:
            self._successors.shown(src, message.have)

    def _repaired(self, src: str, message: Missing) -> None:
        self._repair.reported(message)
        if message.more and self.seen.logged.syncing:
            self._sync.check_continued(self.seen, src, message)

    def _pinged(self, src: str, ping: Ping) -> None:
        if self._successors.unmet:
            self._successors.pinged(src, ping)
        if self._repair.pinged(src, ping, self._probes.pinged(src, ping)):
            self._rumours.updates.clear()  # they have spread, so the node may leave the rest to anti-entropy
        self._agreement.received(src, ping)
        if self._core.members.of(src)[1] in GONE:
            self.seen.expect(
                src in self.seen.told(src), "tell a sender of pings that it was not a live member"
            )
        if ping.seen not in (-1, self._core.members.checksum) and not self._core.membership.news:
            self.seen.expect(
                self.seen.sent(PushPull, src), "exchange views with {}, whose checksum differed", src
            )

    def _check_member(self, event: Any) -> None:
        """Check that a node which has not left does its periodic work, and has a timer for all pending work."""
        seen = self.seen
        if self._reports:
            self._repair.check_reports(self._reports)
            self._reports = []
        if type(event) is Timer:
            self._fired(event.name)
        elif type(event) is Start:
            self._view.check_recovered(event)
            if self._core.config.new_writer and not seen.cluster.is_embedded:
                by_design(seen.written, "the node did not log its new writer ID")
            self._check_periodic()
        if self._suspicions.has_changed:
            self._suspicions.check_timer()
        if self._probes.owed:
            self._probes.check_owed()
        if not seen.has_joined or seen.logged.syncing:
            self._exchanges.check_retry()

    def _check_periodic(self) -> None:
        for name in PERIODIC:
            if name not in self.seen.timers:
                departs(f"the node did not restart its `{name}` timer")

    def _fired(self, timer: str) -> None:
        self._check_periodic()
        if timer == PROBE:
            self._probed()
        elif timer == GOSSIP:
            self._rumours.check_round()
        elif timer == INDIRECT:
            self._probes.timed_out()
        elif timer == SUSPICION:
            self._suspicions.has_changed = True
        elif timer == RECONNECT:
            self._exchanges.check_begun(timer)
            self._view.check_reaped()
            if self._core.config.discover:
                self._view.check_forgotten()
            if len(self._view.dead_ns) > 1:
                self._exchanges.check_hurry(self._view.dead_ns)
            self.data.check_log_size()
        elif timer == PUSH_PULL:
            self._exchanges.check_begun(timer)
            if self.seen.logged.syncing:
                self._sync.check_pending(self.seen)

    def _probed(self) -> None:
        for member in self._probes.unanswered.values():
            self._suspicions.probe_failed(member)
        self._probes.period()
        if self.data.overwritten:
            self.data.check_collected()
        self._repair.check_tombstones()
        self.data.check_kept()
        self._periods += 1
        if not self._periods % TABLE_PERIODS:
            relays = self._probes.relays
            check_tables(self.seen, relays=relays, unarrived=self.data.unarrived(), early=self.data.torn)
        if self.data.has_changed or self._view.has_changed:
            self._check_status()
        self.data.check_checksums()
        if self._view.has_changed:
            self._view.check_whole()

    def _check_status(self) -> None:
        have, missing = self.seen.logged.have, sorted((*self._suspicions.pending, *self._view.dead_ns))
        expected = {
            "incarnation": self._view.held[self._core.id][0],
            "alive": self._core.members.size - len(missing),
            "missing": " ".join(missing) or "none",
            "updates": sum(have.values()),
            "behind": sum(max(0, seq - have.get(origin, 0)) for origin, seq in self._repair.heard_of.items()),
        }
        self.seen.expect(
            expected.items() <= self._status.items(), "report its missing members and updates in its status"
        )

    def _check_departed(self, event: Any) -> None:
        seen, exchanges = self.seen, self._exchanges
        if exchanges.left_ns < 0:
            exchanges.left_ns = seen.now.monotonic_ns
        self._repair.check_departed(event, self._reports)
        self._reports = []
        for send in seen.sends:
            is_probing = type(send.message) in (Ping, Ack) and send.message.seq
            by_design(not is_probing, "the node took part in a probe after it had left")
        message = event.message if type(event) is Receive else None
        if type(message) is Compare and covers(message.have, seen.logged.have.items()):
            exchanges.has_handed_off = True
        elif type(message) is PushPull and message.answer and self._core.config.discover:
            exchanges.check_referred(event.src, message)
        if message is not None and not self._core.members.is_listed(event.src):
            exchanges.check_stranger(event.src, message)
        if not exchanges.has_handed_off:
            exchanges.check_retry()
            if type(event) is Timer and event.name == PUSH_PULL:
                exchanges.check_begun(PUSH_PULL)
