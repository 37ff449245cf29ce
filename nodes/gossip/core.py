"""The gossip node: a state machine that dispatches events to its components and returns their effects.

| timer | action |
|---|---|
| `probe`, `indirect`, `relay` | run the failure detector (detector.py) |
| `suspicion` | declare a suspected member dead (membership.py) |
| `gossip` | send pending updates, if any, to a few random peers |
| `push_pull` | exchange the full membership view with one peer |
| `reconnect` | contact a member believed dead, in case a partition has healed |

The `reconnect` timer also removes long-dead members, forgets those that left long ago, and compacts the log.
"""

from __future__ import annotations

from typing import Any, ClassVar

from msgspec.structs import replace

from nodes import kernel
from nodes.gossip.clocks import Clocks
from nodes.gossip.config import ADDRESS, GossipConfig
from nodes.gossip.detector import INDIRECT, PROBE, RELAY, Detector
from nodes.gossip.dissemination import digits, parts
from nodes.gossip.initial_sync import ASKED_MAX
from nodes.gossip.members import GONE, Members
from nodes.gossip.membership import SUSPICION, Membership
from nodes.gossip.messages import (
    Ack,
    Born,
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
from nodes.gossip.outbox import MS, Outbox
from nodes.gossip.replica import Replica
from nodes.gossip.requests import Requests, refuse
from nodes.gossip.suspicion import trace_data
from nodes.gossip.validation import is_well_formed
from nodes.kernel import Effect, Message, Now

GOSSIP, PUSH_PULL, RECONNECT = "gossip", "push_pull", "reconnect"
PUSH_PULL_SCALE = 32
"""in clusters of more members than this, exchanges of the full state become rarer each time the size doubles"""
RECONNECTS_MAX = 8
"""the most attempts to reconnect in one ``reconnect_interval_ms``"""

RECEIVERS: dict[type[Message], str] = {
    Ping: "_on_ping",
    Ack: "_on_ack",
    PingRequest: "_on_ping_request",
    Nack: "_on_nack",
    News: "_on_news",
    PushPull: "_on_push_pull",
    Compare: "_on_compare",
    Missing: "_on_missing",
}
TIMERS = {
    PROBE: "_probe",
    INDIRECT: "_ask_others",
    RELAY: "_give_up",
    SUSPICION: "_expire",
    GOSSIP: "_gossip",
    PUSH_PULL: "_push_pull",
    RECONNECT: "_reconnect",
}
OWN_REQUESTS = {"members": "_members", "leave": "_leave", "force_leave": "_force_leave"}
"""type of a request about the cluster's members -> the method that answers it; other requests are about data"""
NEED_DATA = frozenset({"read", "remove", "write"})
"""requests that a member without data cannot serve: their answers depend on earlier writes"""


class Gossip:
    """A gossip node. ``node_ids`` lists this node and all others or, with ``discover``, at least one other."""

    membership_type: type[Membership] = Membership
    replica_type = Replica
    timers: ClassVar[dict[str, str]] = TIMERS

    def __init__(self, node_id: str, node_ids: tuple[str, ...], config: GossipConfig) -> None:
        self.id = node_id
        self.config = config
        self.out = Outbox()
        self.members = Members(node_id, node_ids, config)
        self.membership = self.membership_type(self.members, config, self.out, self._given_up)
        self.replica = self.replica_type(node_id, config, self.out, self.members)
        self.requests = Requests(self.replica)
        self.clocks = Clocks(config.clock_off_max_ms, config.clock_answers_max)
        self.detector: Detector
        self.choices: kernel.Choices
        self.joined = False
        """whether the regular exchange of full states has reached its aim: at the start, to get the state of another
        member; after this member has left, to hand over all its updates to another one
        """
        self.restarted = False
        self.given_up = False
        """whether others may have taken this member for dead and dropped tombstones that it lacks. Then it must ask
        them which updates were replaced
        """
        self.gossiping = False
        self.patience = 0
        """how many more probe intervals this member detects no failures, being slow itself (Lifeguard 3.1)"""
        self.status: dict[str, Any] = {}
        """the last ``status`` event written to the trace"""
        self._left_ns = 0
        """when this node left, by its monotonic clock"""
        self._now = Now(0, 0)
        if config.discover:  # only then is it an ``IntroducingCore``, which hosts expect to learn addresses
            self.address = self._address

    def handle(self, event: kernel.Event, now: Now) -> list[Effect]:
        self._now = now
        if self.replica.syncing:
            self.replica.waited(now.monotonic_ns)
        match event:
            case kernel.Receive():
                if is_well_formed(event.message):
                    self._receive(event.src, event.message)
            case kernel.Timer():
                getattr(self, self.timers[event.name])()
            case kernel.Request():
                self._on_request(event.client, event.msg_id, event.body)
            case kernel.Stored():
                self.out.stored = event.token
                self.replica.stored(event.token)
            case kernel.Start():
                self._on_start(event)
        while self.membership.to_ask:
            self._ping(self.membership.to_ask.pop(), 0)
        if not self.gossiping and (self.membership.news or self.replica.news):
            self.gossiping = True
            self._tick(GOSSIP, self.config.gossip_interval_ms * MS, first=True)
        return self.out.take()

    def _address(self, name: str) -> str:
        """Return the address that the node ``name`` has announced, or ""."""
        return self.membership.addresses.get(name, "")

    def _receive(self, src: str, message: Message) -> None:
        if not self.membership.left or isinstance(message, Compare):
            getattr(self, RECEIVERS[type(message)])(src, message)
        elif isinstance(message, Ping | Ack | News | PushPull):
            own = [claim for claim in message.claims if claim.member == self.id]
            self.membership.hear(own, self._now.monotonic_ns)
            # A new node must not hear this from its seed, or it would take itself for the last member and serve.
            has_missed = self.members.is_listed(src) and any(claim.state != "left" for claim in own)
            if has_missed:
                self.out.send(src, News((self.members.claim(self.id),), ()))
            if isinstance(message, PushPull) and message.answer and self.config.discover:
                self._refer(src, message.claims)

    def _refer(self, peer: str, claims: tuple[Claim, ...]) -> None:
        """After leaving, name the members that a peer's claims do not mention.

        The peer may have been joining through this node, and would otherwise form a cluster of its own. This node's
        view is outdated, so it names them in their first incarnation, which overrides nothing that the peer knows.
        """
        mentioned = {peer, *(claim.member for claim in claims)}
        others = [
            replace(claim, incarnation=min(claim.incarnation, 1))
            for claim in self.membership.records()
            if claim.state == "alive" and claim.member not in mentioned
        ]
        for claim in claims:
            if claim.member == peer:
                self.membership.note_address(claim)
        if not self._may_have_forgotten(claims):
            for part in parts(others, self.config.message_bytes_max):
                self.out.send(peer, News(part, ()))

    def _may_have_forgotten(self, claims: tuple[Claim, ...]) -> bool:
        """Return whether a peer's claims may omit nodes because they left after this one and have expired.

        Such a peer knows of this node's departure. A new one does not, or has only found its seed dead.
        """
        is_long_ago = self._now.monotonic_ns - self._left_ns >= self.config.forget_after_s * 1000 * MS // 2
        return is_long_ago and any(
            claim.member == self.id and claim.state == "left" and claim.incarnation for claim in claims
        )

    # --- startup and timers -------------------------------------------------------------------------------

    def _on_start(self, event: kernel.Start) -> None:
        assert event.choices is not None, "gossip needs a source of randomness"
        config = self.config
        self.choices = event.choices
        self.detector = Detector(self.membership, config, self.out, self.choices, self._ping)
        self.out.recorded = len(event.recovered)
        self.replica.recover(event.recovered)
        self.restarted = self.given_up = bool(event.recovered)
        if not self.restarted:
            self._start_empty()
        elif config.new_writer:
            self.replica.origin = self._new_origin()
        self.out.trace(
            "started", {"origin": self.replica.origin, "updates": sum(self.replica.log.have.values())}
        )
        if self.replica.syncing:
            self.out.trace("ready", {"ready": False, "part": "replica"})
        self.membership.recover(r for r in event.recovered if isinstance(r, Claim) and r.member != self.id)
        if self.restarted and config.new_writer:
            self._store_origin()
        had_joined = self.restarted and not self.replica.syncing and not self.members.is_founder(self.id)
        if config.discover and (address := event.addresses.get(self.id)):
            self.membership.tags[ADDRESS] = self.membership.addresses[self.id] = address
        introduces = config.discover and bool(self.membership.tags or not self.members.is_founder(self.id))
        if had_joined or introduces or (config.tags and not self.restarted):
            self.membership.renew(0)
        else:
            self.out.trace("member", trace_data(self.members.claim(self.id)))
        self._tick(PROBE, config.probe_interval_ms * MS, first=True)
        self._tick(RECONNECT, config.reconnect_interval_ms * MS, first=True)
        self._trace_status()
        self._push_pull()

    def _given_up(self) -> None:
        """Schedule a full state exchange to rejoin the cluster after being declared dead or removed.

        While this member was away, its peers may have dropped tombstones that it never received. It therefore also
        asks them for the ids of all deleted updates.
        """
        self.joined, self.given_up = False, True
        self._tick(PUSH_PULL, self.config.probe_interval_ms * MS, first=True)

    def _start_empty(self) -> None:
        """Initialize an empty replica with a fresh writer id, so that update ids are not reused after a disk loss."""
        born = Born(self._new_origin(), syncing=len(self.members.names) > 1)
        self.out.persist((born,))
        self.replica.begin(born.origin, syncing=born.syncing)

    def _new_origin(self) -> str:
        return f"{self.id}/{self.choices.below(1 << 32):08x}"

    def _store_origin(self) -> None:
        """Keep later starts from returning to the old writer id. Only a log's first record can name a new one."""
        self._rewrite_log()

    def _tick(self, timer: str, interval_ns: int, *, first: bool = False) -> None:
        """Set ``timer`` to fire after ``interval_ns`` or, if ``first``, at a random time within that interval.

        With ``config.aligned``, all members' timers fire at multiples of the interval instead.
        """
        if self.config.aligned:
            self.out.timer(timer, interval_ns - self._now.monotonic_ns % interval_ns)
        else:
            self.out.timer(timer, 0 if first else interval_ns, interval_ns)

    # --- gossip dissemination -----------------------------------------------------------------------------

    def _news(self, to: str) -> tuple[tuple[Claim, ...], tuple[Update, ...]]:
        """Return the membership claims and data updates to piggyback on a message to ``to``."""
        claims: list[Claim] = []
        updates: list[Update] = []
        membership, replica = self.membership, self.replica
        if membership.news or replica.news:
            sends = self.config.retransmit_mult * digits(self.members.size)
            claims, room = membership.news.take(self.config.message_bytes_max, sends)
            updates = replica.take_news(room, sends, alone=not claims)
        return tuple(membership.claims_for(to, claims)), tuple(updates)

    def _hear(self, src: str, message: Ping | Ack | News) -> None:
        if message.claims:
            self.membership.hear(message.claims, self._now.monotonic_ns)
            for part in parts(
                self.membership.refutations_to_relay(message.claims), self.config.message_bytes_max
            ):
                self.out.send(src, News(part, ()))
        if message.updates:
            self.replica.learn(message.updates, src)

    def _gossip(self) -> None:
        for member in self.members.some(self.config.gossip_nodes, self.choices):
            claims, updates = self._news(member)
            if claims or updates:
                self.out.send(member, News(claims, updates))
        self.gossiping = bool(self.membership.news or self.replica.news)
        if self.gossiping:
            self._tick(GOSSIP, self.config.gossip_interval_ms * MS)

    def _on_news(self, src: str, message: News) -> None:
        self._hear(src, message)

    # --- probes -------------------------------------------------------------------------------------------

    def _probe(self) -> None:
        if self.membership.left:
            return
        self.replica.collect(self.members.others())
        if self.patience:
            # This member seems slow, so it skips failure detection (Lifeguard). It still pings a peer, because the
            # checksums in a ping let the peer detect missing updates.
            self.patience -= 1
            for member in self.members.some(1, self.choices):
                self._ping(member, 0)
        else:
            self.detector.begin_period(self._now.monotonic_ns)
            self.patience = self.detector.patience() - 1
        self._tick(PROBE, self.config.probe_interval_ms * MS)
        self._trace_status()

    def _trace_status(self) -> None:
        """Write a ``status`` trace event (unreachable members, replication lag, clock offset) if it has changed."""
        self.clocks.forget(self.members.has_left, alone=self.members.alone)
        missing = self.members.missing()
        status = {
            "incarnation": self.membership.incarnation,
            "alive": self.members.size - len(missing),
            "missing": " ".join(missing) or "none",
            "updates": sum(self.replica.log.have.values()),
            "behind": self.replica.behind(),
            "clock_off_ms": self.clocks.off_ns(self._now) // (100 * MS) * 100,
        }
        if status != self.status:
            self.status = status
            self.out.trace("status", status)

    def _ping(self, member: str, seq: int) -> None:
        seen = -1 if self.membership.news else self.members.checksum
        claims, updates = self._news(member)
        if seq:
            self.clocks.asked(seq, self._now)
        replica = self.replica
        self.out.send(
            member, Ping(seq, replica.held, claims, updates, seen, replica.standing, replica.same_for_ping())
        )

    def _on_ping(self, src: str, message: Ping) -> None:
        self._hear(src, message)
        self.replica.agrees(src, message.held, message.same)
        same = self.replica.same_for_ack(asked=bool(message.same))
        held = self.replica.held if same else -1
        claims, updates = self._news(src)
        claims = self.membership.with_refutation(claims, message.claims)
        self.out.send(src, Ack(message.seq, claims, updates, self._now.wall_ns, held, same))
        self.replica.probed(src, message.held, message.standing)
        if message.seen not in (-1, self.members.checksum) and not self.membership.news:
            self._exchange(src, answer=True)  # membership checksums differ, so exchange the full views

    def _on_ack(self, src: str, message: Ack) -> None:
        self._hear(src, message)
        self.clocks.answered(message.seq, src, message.wall_ns, self._now)
        self.replica.agrees(src, message.held, message.same)
        asked = self.detector.answered(message.seq, self._now.monotonic_ns)
        if asked is not None:
            self.out.send(asked[0], Ack(asked[1]))

    def _on_ping_request(self, src: str, message: PingRequest) -> None:
        self.detector.relay(src, message.seq, message.target, self._now.monotonic_ns)

    def _on_nack(self, _: str, message: Nack) -> None:
        self.detector.not_answered(message.seq)

    def _ask_others(self) -> None:
        self.detector.ask_others()

    def _give_up(self) -> None:
        self.detector.give_up(self._now.monotonic_ns)

    def _expire(self) -> None:
        self.membership.expire(self._now.monotonic_ns)

    # --- full state exchange (push-pull) ------------------------------------------------------------------

    def _push_pull(self) -> None:
        """Exchange the full state with a random peer, to join the cluster or as periodic anti-entropy.

        A joining member retries quickly until a peer replies. A leaving member retries until a peer has all its
        updates.
        """
        if self.membership.left and self.joined:
            return
        syncing = self.replica.syncing
        for member in self.members.some(self.config.gossip_nodes if syncing else 1, self.choices):
            self._exchange(member, answer=True)
        is_unknown = self.members.has_left(self.id) or (self.restarted and not self.joined)
        if not self.membership.left and is_unknown and not self.members.is_founder(self.id):
            self._contact_gone()  # this node is joining, and all initial members may have been replaced
        elif syncing:
            for member in self.members.outsiders(ASKED_MAX, self.choices):
                self._exchange(member, answer=True)  # it may have joined before this node lost its disk
        if syncing:
            for member in self.replica.awaited():
                if member not in self.members.near:  # it no longer says by itself if it has lost its data
                    self._exchange(member, answer=True)
            self.replica.asked_for_data()
            self._tick(PUSH_PULL, self.config.gossip_interval_ms * MS)
        elif self.joined:
            rarer = max(1, (self.members.size - 1).bit_length() - PUSH_PULL_SCALE.bit_length() + 2)
            self._tick(PUSH_PULL, self.config.push_pull_interval_ms * MS * rarer)
        else:
            self._tick(PUSH_PULL, self.config.probe_interval_ms * MS)

    def _reconnect(self) -> None:
        if self.membership.left:
            return
        if self.config.discover:
            self._forget_departed()
        self._contact_gone()
        self.membership.reap(self._now.monotonic_ns)
        self._compact()
        self._tick(RECONNECT, self._reconnect_ns())

    def _forget_departed(self) -> None:
        """Date new departures, and forget those that have expired.

        The median of two clocks is the earlier one. A slow clock then only delays this member's forgetting, but its
        date would make all members forget at once. So a date takes three clocks, if the cluster has that many.
        """
        members, clocks = self.members, self.clocks
        clocks.forget(members.has_left, alone=members.alone)
        time_ms = clocks.read(self._now, alone=members.alone) // MS
        if self.membership.forget_departed(time_ms, may_date=clocks.known >= min(3, members.size)):
            self.replica.drop_strangers()

    def _reconnect_ns(self) -> int:
        """Return the time until the next attempt to reconnect, which is shorter if most neighbours are dead.

        Otherwise a few survivors would stay apart long after a partition, while they try members that have crashed
        for good. The probe timeout limits the speed-up, because overlapping attempts fetch the same updates.
        """
        interval_ms = self.config.reconnect_interval_ms
        most = min(RECONNECTS_MAX, interval_ms // self.config.probe_timeout_ms)
        return interval_ms * MS // max(1, min(self.members.dead_per_survivor(), most))

    def _contact_gone(self) -> None:
        for gone in self.members.next_gone(self.choices):
            self._exchange(gone, answer=True)

    def _compact(self) -> None:
        """Rewrite the log on disk once most of its records are outdated."""
        if self._is_log_outdated():
            self._rewrite_log()

    def _is_log_outdated(self) -> bool:
        idle_max = self.config.idle_records_max
        addresses = len(self.members.names) if self.config.discover else 0
        return self.out.recorded > idle_max + addresses + self.replica.log.size * (3 if idle_max else 1)

    def _rewrite_log(self) -> None:
        self.out.compact([*self.replica.records(), *self.membership.records()])

    def _exchange(self, member: str, *, answer: bool) -> None:
        claims = self.membership.claims_for(member, self.members.differing())
        asks = answer
        for part in [*parts(claims, self.config.message_bytes_max)] or [()]:
            self.out.send(member, PushPull(part, asks))
            asks = False
        self.replica.compare(member, answer=answer, ask_replaced=self.given_up)

    def _on_push_pull(self, src: str, message: PushPull) -> None:
        joins = not message.answer and not self.joined
        if joins:  # first, because the claims may show that this member was given up and must ask again
            self.joined, self.given_up = True, False
        incarnation = self.membership.incarnation
        self.membership.hear_all(message.claims, self._now.monotonic_ns)
        for claim in message.claims if self.config.discover else ():
            if claim.member == src:  # after a restart its incarnation is outdated, but not its address
                self.membership.note_address(claim)
        if message.answer:
            self._exchange(src, answer=False)
        elif self.membership.incarnation > incarnation and self.members.of(src)[1] in GONE:
            # Gossip goes only to the living, so the refutation would wait for the next attempt to reconnect.
            claims = self.membership.claims_for(src, [self.members.claim(self.id)])
            self.out.send(src, News(tuple(claims), ()))
        elif joins and self.restarted and not self.membership.incarnation:
            self.membership.renew(0)

    def _on_compare(self, src: str, message: Compare) -> None:
        if not self.membership.left:
            self.replica.compared(src, message)
        elif self.members.is_listed(src) or not message.syncing:
            # A new node must get its data from a member. Otherwise it could serve without knowing any.
            self._hand_off(src, message)
            if not self.members.is_listed(src):  # it serves already, so the news cannot make it start alone
                self.out.send(src, News((self.members.claim(self.id),), ()))

    def _hand_off(self, peer: str, message: Compare) -> None:
        """Handle a peer's version vector after this member has left.

        The member keeps its data frozen, so it ignores the peer's list of overwritten updates. It also withholds its
        own vector, or the peer would send all newer updates at each attempt to reconnect. Only a syncing peer gets
        the vector, which it may need to finish its initial sync.

        It may have dropped tombstones that the peer never saw, and it answers no probes that would reveal this. So
        it sends its whole list of overwritten updates during the handoff, and afterwards one part in each reply.
        """
        lags = any(self.replica.log.missing(message.have))
        answer = message.answer and message.syncing
        self.replica.compared(peer, replace(message, replaced=(), ask_replaced=False, answer=answer))
        self.replica.hand_off_replaced(peer, whole=message.ask_replaced or lags or not self.joined)
        if not lags:
            self.joined = True

    def _on_missing(self, src: str, message: Missing) -> None:
        self.replica.repair(src, message)

    # --- clients ------------------------------------------------------------------------------------------

    def _on_request(self, client: str, msg_id: int, body: dict[str, Any]) -> None:
        self.out.reply(client, msg_id, self._answer(body))

    def _answer(self, body: dict[str, Any]) -> dict[str, Any]:
        reply = refuse(body)
        if self.membership.left:
            reply = kernel.error(kernel.TEMPORARILY_UNAVAILABLE, f"{self.id} has left the cluster")
        if reply is None:
            own = OWN_REQUESTS.get(body["type"])
            if self.replica.syncing and body["type"] in NEED_DATA:
                own = "_wait"
            reply = getattr(self, own)(body) if own else self.requests.answer(body, self._time())
        return reply

    def _time(self) -> int:
        """Return the timestamp for a new write, corrected for clock skew. A planted bug (bugs.py) overrides this."""
        self.clocks.forget(self.members.has_left, alone=self.members.alone)
        return self.clocks.read(self._now, alone=self.members.alone)

    def _wait(self, _: dict[str, Any]) -> dict[str, Any]:
        return kernel.error(
            kernel.TEMPORARILY_UNAVAILABLE,
            f"{self.id} started without data and is waiting for its initial sync from another node",
        )

    def _members(self, _: dict[str, Any]) -> dict[str, Any]:
        seen = {
            claim.member: {
                "state": claim.state,
                "incarnation": claim.incarnation,
                **({"tags": dict(claim.tags)} if claim.tags else {}),
            }
            for claim in self.members.everybody()
        }
        return {"type": "members_ok", "members": seen}

    def _leave(self, _: dict[str, Any]) -> dict[str, Any]:
        """Leave the cluster gracefully: announce it, hand off local updates, and reject requests until restarted."""
        self.membership.announce("left")
        self.membership.left = True
        self._left_ns = self._now.monotonic_ns
        self.joined = False
        self._tick(PUSH_PULL, self.config.gossip_interval_ms * MS, first=True)
        return {"type": "leave_ok"}

    def _force_leave(self, body: dict[str, Any]) -> dict[str, Any]:
        member = body["member"]
        if member == self.id or member not in self.members.names:
            return kernel.error(kernel.NODE_NOT_FOUND, f"{member!r} is not another member of this cluster")
        unsure = not self.joined and (self.restarted or self.replica.syncing)
        known = self.members.claim(member)
        self.membership.remove(known, self._now.monotonic_ns, unsure=unsure, expires=self.config.discover)
        return {"type": "force_leave_ok"}
