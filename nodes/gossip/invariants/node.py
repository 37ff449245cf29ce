"""Follows one node, and passes each step to the rules that it concerns."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

import msgspec

from nodes.design_choices import departs
from nodes.gossip.core import PUSH_PULL, RECONNECT, Gossip
from nodes.gossip.detector import INDIRECT, PROBE
from nodes.gossip.invariants.agreement import Agreement
from nodes.gossip.invariants.clients import OF_DATA, Clients
from nodes.gossip.invariants.data import Data
from nodes.gossip.invariants.exchanges import Exchanges
from nodes.gossip.invariants.initial_sync import InitialSync
from nodes.gossip.invariants.observed import (
    WITH_CLAIMS,
    Cluster,
    Observed,
)
from nodes.gossip.invariants.probes import Probes
from nodes.gossip.invariants.repair import Repair
from nodes.gossip.invariants.specification import GONE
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

WITH_UPDATES = (Ping, Ack, News, Missing)
TABLE_PERIODS = 4
"""A leak lasts, so the tables are checked once in this many probe periods."""
_encode = msgspec.msgpack.Encoder().encode


class Node:
    """The checks of one node, from its start until it stops."""

    def __init__(self, core: Gossip, cluster: Cluster, recovered: Sequence[Any]) -> None:
        self._core = core
        self.seen = seen = Observed(core, cluster)
        self._time = Timestamps(seen)
        self.data = Data(seen, self._time, recovered)
        self._clients = Clients(seen)
        self._sync = InitialSync(core)
        self._probes = Probes(seen)
        self._suspicions = Suspicions(seen, self._probes)
        self._view = View(seen, self._suspicions)
        self._exchanges = Exchanges(seen)
        self._repair = Repair(seen)
        self._agreement = Agreement(seen)
        self._periods = 0
        self._behind = 0
        """the lag in its last status"""
        self._records: Sequence[Any] = ()
        """what the present step has appended to the log"""
        self._changes: list[Claim] = []
        """the changes of the view that it has traced"""
        self._sent_updates: tuple[Update, ...] = ()
        """those of the last message, which the next one often repeats"""

    def step(self, event: Any, effects: Sequence[Effect], now: Now) -> None:
        seen, kind = self.seen, type(event)
        seen.now, seen.sends = now, []
        if seen.logged.syncing or kind is Start:
            self._sync.step(event, now)
        if kind is Timer:
            seen.timers.pop(event.name, None)
            if event.name == PROBE:
                self.data.note_given_up()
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
        if not self._core.membership.left:
            if kind is Timer:
                self._fired(event.name)
            if self._suspicions.has_changed:
                self._suspicions.check_timer()

    def _log_changed(self) -> None:
        self._records = ()
        self.data.check_state()
        self._repair.log_changed()
        self._agreement.same.clear()

    # --- effects ------------------------------------------------------------------------------------------

    def _follow(self, event: Any, effects: Sequence[Any]) -> None:
        for effect in effects:
            kind = type(effect)
            if kind is Send:
                self._sent(effect)
            elif kind is SetTimer:
                self.seen.timers[effect.name] = self.seen.now.monotonic_ns + effect.delay_ns_max
                self._suspicions.has_changed |= effect.name == SUSPICION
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
        elif kind is Nack:
            self._probes.nack_sent()
        if (kind is Compare or kind is Missing) and message.replaced:
            data.check_replaced(message)
        if kind in WITH_UPDATES and message.updates and message.updates != self._sent_updates:
            self._updates_sent(message.updates)

    def _updates_sent(self, updates: tuple[Update, ...]) -> None:
        self._sent_updates = updates
        for update in updates:
            if update.after + 1 < update.seq or (update.over and update.gone):
                self.data.check_needs(update)
        if len(updates) > 1 and not any(update.joined for update in updates):
            # The other fields may grow while an update is queued.
            size = sum(len(_encode((u.origin, u.stamp, u.f, u.key, u.value))) for u in updates)
            if size > self._core.config.message_bytes_max:
                departs("the node exceeded `message_bytes_max` with a message that it could have split")

    def _probe_sent(self, message: Ping | Ack) -> None:
        if message.same:
            self._repair.check_same(message)
        if type(message) is Ping:
            self._agreement.ping_sent(message)
            if message.seq:
                self._time.asked(message.seq)
                self._repair.check_probe(message)

    def _traced(self, trace: Trace, event: Any) -> None:
        data = trace.data
        if trace.kind == "member":
            self._changes.append(Claim(data["member"], data["state"], data["incarnation"], data["from"]))
        elif trace.kind == "member_expired":
            self._view.expired(data["member"])
            self._probes.targets.clear()
            self._exchanges.attempts.clear()
        elif trace.kind == "status":
            self._behind = data["behind"]
        elif trace.kind == "forgot" and type(event) is Timer:
            self.data.check_forgotten(trace)

    def _wrote(self, write: Persist, event: Any) -> None:
        logged, kind = self.seen.logged, type(event)
        self.seen.written, was_syncing = write.token, logged.syncing
        self.data.wrote(write, event.body if kind is Request else None)
        if write.compacts:
            return
        self._records = (*self._records, *write.records)
        for record in write.records:
            if type(record) is Claim:
                self._view.logged(record)
        if was_syncing and not logged.syncing:
            self._sync.check_ended(logged.have)

    def _view_changed(self, event: Any) -> None:
        for claim in self._changes:
            was = self._view.changed(claim, event)
            if was in GONE or claim.state in GONE:
                self._probes.targets.clear()
                self._exchanges.attempts.clear()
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
        if kind in WITH_CLAIMS and message.claims:
            self._view.heard(src, message)
        if self._core.membership.left:
            if kind is Compare:
                self._repair.check_departed(src, message)
            return
        if kind in WITH_UPDATES and message.updates:
            self._repair.check_applied(message.updates)
        if kind is Ping:
            self._pinged(src, message)
        elif kind is Ack:
            self._probes.unanswered.pop(message.seq, None)
            self._time.answered(message)
            self._agreement.received(src, message)
        elif kind is Compare:
            self._repair.compared(src, message)
            self._agreement.same.discard(src)
        elif kind is PushPull and not message.answer:
            self._exchanges.check_joined()
        elif kind is Missing:
            self._repaired(src, message)
        elif kind is PingRequest:
            self._probes.requested(message)

    def _repaired(self, src: str, message: Missing) -> None:
        self._repair.reported(message)
        if message.more and self.seen.logged.syncing:
            self._sync.check_continued(self.seen, src, message)

    def _pinged(self, src: str, ping: Ping) -> None:
        self._probes.pinged(src, ping)
        self._agreement.received(src, ping)
        if ping.seen not in (-1, self._core.members.checksum) and not self._core.membership.news:
            self.seen.expect(
                self.seen.sent(PushPull, src), "exchange views with {}, whose checksum differed", src
            )

    def _fired(self, timer: str) -> None:
        if timer == PROBE:
            self._probed()
        elif timer == INDIRECT:
            self._probes.timed_out()
        elif timer == SUSPICION:
            self._suspicions.has_changed = True
        elif timer == RECONNECT:
            self._exchanges.check_reconnect()
        elif timer == PUSH_PULL:
            self._exchanges.exchanged()
            if self.seen.logged.syncing:
                self._sync.check_pending(self.seen)

    def _probed(self) -> None:
        for member in self._probes.unanswered.values():
            self._suspicions.probe_failed(member)
        self._probes.period()
        if self.data.overwritten:
            self.data.check_collected()
        self.data.check_kept()
        self._periods += 1
        if not self._periods % TABLE_PERIODS:
            nacks = len(self._probes.nacks_ns)
            check_tables(self.seen, nacks=nacks, unarrived=self.data.unarrived(), early=self.data.torn)
        if self.data.has_changed:
            self._repair.check_lag(self._behind)
        self.data.check_checksums()
        if self._view.has_changed:
            self._view.check_whole()
