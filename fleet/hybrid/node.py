"""A hybrid node: routes each event to Raft, gossip or the relay, and merges their effects."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any, get_args

from msgspec.structs import replace

from fleet.hybrid import status
from fleet.hybrid.config import HybridConfig
from fleet.hybrid.edge import PUBLISH, SUMMARY, Edge
from fleet.hybrid.messages import Piece, PieceArrived, Seek, View
from fleet.hybrid.parts import Part, split
from fleet.hybrid.pieces import Pieces
from fleet.hybrid.relay import CONTACT, Relay
from fleet.hybrid.requests import GOSSIPED, STATUS
from fleet.hybrid.voter import SNAPSHOT, Voter
from fleet.identities import denial
from fleet.notes import HAND_OVER
from fleet.requests import OUTDATED, as_consistent
from nodes.gossip.messages import GossipMessage
from nodes.kernel import (
    Effect,
    Event,
    Now,
    Persist,
    Receive,
    Reply,
    Request,
    Send,
    Series,
    Start,
    Stored,
    Timer,
    Trace,
)
from nodes.raft.core import LEADER, MS
from nodes.raft.messages import Forward, Forwarded
from nodes.sessions import identity_of

OF_GOSSIP = frozenset(get_args(GossipMessage))
RECORD_BYTES = 200
"""about the size of a gossip record. A snapshot for gossip's sake must save more than the board takes to write"""


class Hybrid:
    """A hybrid node. If ``node_ids`` include it, they found the cluster; otherwise it joins through them."""

    voter_type = Voter
    relay_type = Relay

    def __init__(self, node_id: str, node_ids: tuple[str, ...], config: HybridConfig) -> None:
        known = node_ids[: config.first_members or None][: config.founders or None]
        voters: tuple[str, ...] = ()
        if node_id in known:
            voters = known[: min(config.voters, len(known) - 1 + len(known) % 2)]  # an odd number
            edge = Edge(node_id, known, config.gossip)
        else:
            edge = Edge(node_id, tuple(sorted((*known, node_id))), replace(config.gossip, members=known))
        self.id, self.config = node_id, config
        self.gossip = Part(edge)
        self.raft = Part(self.voter_type(node_id, voters, config, edge))
        self.relay = self.relay_type(self.raft.core)
        self.pieces = Pieces(4 * config.raft.election_ms_max * MS)
        self._token = 0
        self._out: list[Effect] = []
        self._now = Now(0, 0)
        self._batch: list[Event] = []
        """events for Raft, which handles them together"""
        self._followed: object = None
        """what the relay was last told of Raft's view"""

    # --- the host's interface (nodes/kernel.py) ---------------------------------------------------------------

    def handle(self, event: Event, now: Now) -> list[Effect]:
        return self.handle_all((event,), now)

    def handle_all(self, events: Iterable[Event], now: Now) -> list[Effect]:
        out = self._begin(now)
        for event in events:
            if type(event) is Receive:
                self._on_receive(event)
            elif type(event) is Timer:
                self._on_timer(event)
            elif type(event) is Request:
                self._on_request(event)
            elif type(event) is Stored:
                self._on_stored(event.token)
            elif type(event) is Start:
                self._on_start(event)
        while self._batch:
            batch, self._batch = self._batch, []
            self._lift(self.raft, batch, self.raft.core.handle_all(batch, now))
            self._follow()
            self._publish_keys()
        return self._in_pieces(out)

    def retire(self, now: Now) -> list[Effect]:
        out = self._begin(now)
        self.relay.retire()
        self._lift(self.raft, None, self.raft.core.retire(now))
        self._lift(self.gossip, Timer(HAND_OVER), self.gossip.core.retire(now))
        return out

    @property
    def retired(self) -> bool:
        return self.raft.core.retired and self.gossip.core.retired

    @property
    def unavailable(self) -> str:
        relay = self.relay
        if relay.following:
            return self.raft.core.unavailable or self.gossip.core.unavailable
        if relay.cut_off:
            return relay.why()
        return self.gossip.core.unavailable if relay.view.leader else "no leader is known"

    def address(self, name: str) -> str:
        return self.gossip.core.address(name) or self.raft.core.address(name)

    @property
    def counts(self) -> dict[str, int]:
        return status.counts(self.relay)

    def series(self) -> Series:
        return status.series(self.relay)

    # --- routing ----------------------------------------------------------------------------------------------

    def _begin(self, now: Now) -> list[Effect]:
        self._now, self.relay.now_ns = now, now.monotonic_ns
        self._out = self.relay.out = []
        return self._out

    def _in_pieces(self, effects: list[Effect]) -> list[Effect]:
        out: list[Effect] = []
        for effect in effects:
            if type(effect) is Send and type(effect.message) in (Forward, Forwarded):
                out += self.pieces.send(effect, self._now.monotonic_ns)
            else:
                out.append(effect)
        return out

    def _on_start(self, event: Start) -> None:
        if event.recovered:
            self.raft.core.forget_founders()
        parts: tuple[Part[Any], ...] = (self.raft, self.gossip)  # a founder's first write must be Raft's
        for part, records in zip(parts, split(event.recovered), strict=True):
            start = replace(event, recovered=records)
            part.first = start, part.core.handle(start, self._now)
            self._lift(part, *part.first)
        first, second = (e for e in self._out if type(e) is Trace and e.kind == "started")
        first.data.update(second.data)  # checkers take each such event for a restart
        self._out.remove(second)
        if self.gossip.core.restarted and self.config.gossip.new_writer:
            self._batch.append(Timer(SNAPSHOT))
        self.relay.start()

    def _on_receive(self, event: Receive) -> None:
        message = event.message
        if type(message) is Seek or type(message) is View:
            self.pieces.able[event.src] = message.pieces
        if type(message) is Seek:
            self.gossip.core.note_address(event.src, message.address)
        if type(message) in OF_GOSSIP:
            self._to_gossip(event)
        elif type(message) is Piece:
            acknowledgement, whole = self.pieces.on_piece(event.src, message, self._now.monotonic_ns)
            self._out.append(acknowledgement)
            if whole is not None:
                self._on_receive(Receive(event.src, whole))
        elif type(message) is PieceArrived:
            self._out += self.pieces.on_arrived(event.src, message, self._now.monotonic_ns)
        elif type(message) is View:
            self.relay.on_view(event.src, message)
        elif type(message) is Seek and self.raft.core.role is not LEADER:
            self._out.append(Send(event.src, self.relay.view))
        elif type(message) is Forwarded and self.relay.awaits(message):
            self.relay.on_forwarded(message)
        else:
            if type(message) is Forward and self.raft.core.role is not LEADER:
                self._out.append(Send(event.src, self.relay.view))  # it may name the next leader
            self._batch.append(event)

    def _on_timer(self, event: Timer) -> None:
        edge = self.gossip.core
        if event.name == CONTACT:
            self.relay.tick()
        elif event.name not in edge.timers:
            self._batch.append(event)
        else:
            listed = len(edge.members.names)
            self._to_gossip(event)
            if len(edge.members.names) < listed:
                self._drop_strangers()
            self.pieces.expire(self._now.monotonic_ns)
            if edge.useless * RECORD_BYTES > self.raft.core.snapshots.bytes:
                edge.useless = 0
                self._batch.append(Timer(SNAPSHOT))

    def _drop_strangers(self) -> None:
        voter = self.raft.core
        voter.drop_strangers()
        self.pieces.able = {name: able for name, able in self.pieces.able.items() if voter.knows(name)}

    def _on_request(self, event: Request) -> None:
        kind = event.body.get("type")
        if body := as_consistent(event.body):
            event = replace(event, body=body)
        if isinstance(kind, str) and kind in GOSSIPED and not body:
            keys, key_id = self.gossip.core.keys, identity_of(event.client)
            if self.relay.cut_off or not (denial(keys, key_id, kind) if keys else key_id):
                self._to_gossip(event)
                return
            # The leader counts a denial, and may know a key that has not got here yet.
            event = replace(event, body={"type": "deny", "what": kind})
        if (reply := self._own_reply(event.body)) is not None:
            self._out.append(Reply(event.client, event.msg_id, reply))
        elif self.relay.following:
            self._batch.append(event)
        else:
            self.relay.request(event.client, event.msg_id, event.body)

    def _publish_keys(self) -> None:
        facts = [(key_id, key.name, key.revoked) for key_id, key in self.raft.core.machine.identities.items()]
        if facts != self.gossip.core.board_keys:
            self.gossip.core.board_keys = facts
            self._to_gossip(Timer(PUBLISH))

    def _own_reply(self, body: dict[str, Any]) -> dict[str, Any] | None:
        if body.get("type") == STATUS:
            return status.status(self.relay)
        if body == {"type": OUTDATED}:
            return {"type": "outdated_ok", "members": []}
        return self.raft.core.refusal(body)

    def _on_stored(self, token: int) -> None:
        if own := self.gossip.stored(token):
            self._to_gossip(Stored(own))
        if own := self.raft.stored(token):
            self._batch.append(Stored(own))

    def _to_gossip(self, event: Event) -> None:
        self._lift(self.gossip, event, self.gossip.core.handle(event, self._now))

    def _follow(self) -> None:
        """Tell the relay if Raft has found or lost its leader, or has committed other voters."""
        voter = self.raft.core
        can_serve = voter.role is LEADER or voter.leader_ms is not None
        seen = (voter.term, voter.committed_at()) if can_serve else None
        if seen != self._followed:
            self._followed = seen
            if seen:
                self._batch += self.relay.follow(voter.view())
            else:
                self.relay.search()

    # --- the shared log (parts.py) ----------------------------------------------------------------------------

    def _lift(self, part: Part[Any], given: object, effects: list[Effect]) -> None:
        """Add the effects of a part's step to the node's, with the node's write tokens."""
        part.observe(given, effects, self._now)
        for effect in effects:
            if type(effect) is Persist:
                part.tokens[effect.token] = self._token = self._token + 1
                records = effect.records
                if effect.compacts == "begins":
                    records += self._summary()
                self._out.append(Persist(self._token, records, effect.sync, effect.compacts))
            elif (type(effect) is Send or type(effect) is Reply) and effect.after is not None:
                self._out.append(replace(effect, after=part.tokens.get(effect.after)))
            else:
                self._out.append(effect)

    def _summary(self) -> tuple[Any, ...]:
        """Return gossip's full state, which becomes part of the node's current write."""
        event = Timer(SUMMARY)
        effects = self.gossip.core.handle(event, self._now)
        self.gossip.observe(event, effects, self._now)
        [write] = (effect for effect in effects if type(effect) is Persist)
        self._out += (effect for effect in effects if effect is not write)
        self.gossip.tokens[write.token] = self._token
        return write.records
