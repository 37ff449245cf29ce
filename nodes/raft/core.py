"""The Raft state machine's event dispatch. Section numbers refer to the extended Raft paper (2014).

Messages are held back until the writes they depend on are durable. A node persists its term and vote before voting or
campaigning (5.1, 5.2), and entries before acknowledging them (5.3). A leader replicates entries in parallel with its
own disk write, but counts itself towards the majority only after that write (Raft thesis 10.2.1).
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any

from nodes import kernel
from nodes.kernel import Effect, Now, Reply, Send
from nodes.raft.changes import FIELDS, Changes
from nodes.raft.config import RaftConfig
from nodes.raft.configurations import Configuration
from nodes.raft.log import recover
from nodes.raft.member import CANDIDATE, FOLLOWER, LEADER, MS
from nodes.raft.messages import (
    EDITION,
    Append,
    Appended,
    Forward,
    Forwarded,
    Heartbeat,
    HeartbeatReply,
    InstallSnapshot,
    PendingRead,
    PreVote,
    RequestPreVote,
    RequestVote,
    SnapshotArrived,
    TakeOver,
    Vote,
)
from nodes.raft.service import TRANSFER

__all__ = ["CANDIDATE", "FOLLOWER", "LEADER", "MS", "Raft"]


def _is_request(event: kernel.Event) -> bool:
    kind = type(event)
    return kind is kernel.Request or (kind is kernel.Receive and type(event.message) is Forward)  # type: ignore[union-attr]


class Raft(Changes):
    """A complete Raft node: a cluster member, or a spare that waits to be added."""

    def __init__(self, node_id: str, node_ids: tuple[str, ...], config: RaftConfig) -> None:
        super().__init__(node_id, node_ids, config)
        self._receivers: dict[type, Any] = {
            RequestPreVote: self._on_request_pre_vote,
            PreVote: self._on_pre_vote,
            RequestVote: self._on_request_vote,
            TakeOver: self._on_take_over,
            Vote: self._on_vote,
            Append: self._on_append,
            Appended: self._on_appended,
            InstallSnapshot: self._on_install_snapshot,
            SnapshotArrived: self._on_snapshot_arrived,
            Heartbeat: self._on_heartbeat,
            HeartbeatReply: self._on_heartbeat_reply,
            Forward: self._on_forward,
            Forwarded: self._on_forwarded,
        }

    def handle(self, event: kernel.Event, now: Now) -> list[Effect]:
        return self.handle_all((event,), now)

    def handle_all(self, events: Iterable[kernel.Event], now: Now) -> list[Effect]:
        """Handle a batch of events, so that their requests share disk writes and messages (thesis 10.2.2)."""
        out: list[Effect] = []
        self._out = out
        self.now_ns = now.monotonic_ns
        for event in events:
            if self.unsaved and not _is_request(event):
                self._save_own()
            self._handle(event)
        if self.unsettled and self.role is LEADER:
            self._go_on_with_members()
        if self.unsaved:
            self._save_own()
        if self.next_reads and self._may_read():
            if self._holds_lease():
                self._answer_reads(self.next_reads)
                self.next_reads = []
            elif not self.reads:
                self._start_round()
        return out

    def retire(self, now: Now) -> list[Effect]:
        """Start a leadership transfer if this node is the leader."""
        return self.handle(kernel.Request("", 0, {"type": TRANSFER}), now) if self.role is LEADER else []

    @property
    def retired(self) -> bool:
        return self.role is not LEADER or not self.successor

    def _handle(self, event: kernel.Event) -> None:
        match event:
            case kernel.Request():
                self._on_request(event.client, event.msg_id, event.body, None)
            case kernel.Receive():
                self._receivers[type(event.message)](event.src, event.message)
            case kernel.Stored():
                self._on_stored(event.token)
            case kernel.Timer():
                self._on_timer(event.name)
            case kernel.Start():
                self._on_start(event)

    # --- events ---------------------------------------------------------------------------------------------

    def _on_start(self, event: kernel.Start) -> None:
        self.book = event.addresses
        self.founders = Configuration({name: self.book.get(name, "") for name in self.founders.voters})
        found = recover(event.recovered, self.machine_type, self.config.session_ms)
        self.term, self.vote, self.log = found.term, found.vote, found.log
        self.edition = max(found.edition, self.first_edition)
        self.fresh = found.fresh and not self.edition
        self._trace(
            "started",
            {
                "term": self.term,
                "vote": self.vote,
                "last_index": self.log.last_index,
                "last_term": self.log.last_term,
            },
        )
        self._read_members(*found.members)
        self._adopt(*self._configuration())
        self._recover(found.state)
        if self.config.reads == "lease" and self.term:
            # Withhold votes for one election timeout, as if a leader had just been heard. A leader's lease may rely
            # on a heartbeat that this node acknowledged just before it crashed.
            self.heard_ns = self.now_ns
        self._reset_election_timer()

    def _on_timer(self, name: str) -> None:
        # Check the role, because a cancelled timer can still fire after the process was paused.
        if name == "heartbeat":
            if self.role is LEADER:
                self._tick()
        elif self.role is not LEADER:
            self._on_election_timeout()

    def _on_stored(self, token: int) -> None:
        self.stored = token
        self._save_next_piece()
        if self.role is LEADER:
            self._count_stored(token)
            self._send_take_over()
        elif self.role is CANDIDATE:
            self._count_votes()

    # --- replication messages and their replies (5.3, 7) --------------------------------------------------

    def _on_append(self, src: str, m: Append) -> None:
        if m.term < self.term:
            self._out.append(Send(src, Appended(self.term, ok=False, index=0)))
            return
        self._accept_leader(src, m.term)
        self._take_entries(src, m)

    def _on_appended(self, src: str, m: Appended) -> None:
        if m.term > self.term:
            self._follow(m.term, None)
        if self.role is not LEADER or m.term < self.term or src not in self.peers:
            return
        self._acknowledged(src, m)
        self._send_take_over()

    def _on_install_snapshot(self, src: str, m: InstallSnapshot) -> None:
        if m.term < self.term:
            self._out.append(Send(src, Appended(self.term, ok=False, index=0)))
            return
        self._accept_leader(src, m.term)
        self._take_piece(src, m)

    def _on_heartbeat(self, src: str, m: Heartbeat) -> None:
        if m.term < self.term:
            self._out.append(Send(src, HeartbeatReply(self.term, 0)))
            return
        self._accept_leader(src, m.term)
        if m.addresses:
            self.introduced.update(m.addresses)
        if m.commit > self.commit:
            self._commit_to(m.commit)
        if m.edition > self.edition:
            self._upgrade_protocol(m.edition)
        self._ask_again()
        self._ask_for_state()
        answer = HeartbeatReply(m.term, m.round, EDITION, self.fresh)
        self._out.append(Send(src, answer, self._durable(self.term_token)))

    def _on_heartbeat_reply(self, src: str, m: HeartbeatReply) -> None:
        if m.term > self.term:
            self._follow(m.term, None)
        elif self.role is LEADER and m.term == self.term and src in self.peers:
            self.answered_ns[src] = self.now_ns
            if src in self.members.voters:
                self.rounds.answer(src, m.round)
                self._finish_reads()
            if m.fresh:
                self.fresh_peers.add(src)
            if m.edition > self.edition:
                self.editions[src] = m.edition
                self._upgrade_protocol(min(self.editions.get(peer, 0) for peer in self.peers))

    # --- requests (section 8) -------------------------------------------------------------------------------

    def _on_request(self, client: str, msg_id: int, body: dict[str, Any], origin: str | None) -> None:
        refusal = self._refuse(body)
        if refusal is not None:
            self._answer(client, msg_id, refusal, origin)
        elif self.role is LEADER:
            self._serve(client, msg_id, body, origin)
        elif origin is not None:
            self._decline(client, msg_id, f"{self.id} does not lead", origin)
        elif self.leader is not None:
            self._forward(client, msg_id, body)
        else:
            self._answer(client, msg_id, self._no_leader(), None)

    def _serve(self, client: str, msg_id: int, body: dict[str, Any], origin: str | None) -> None:
        if body["type"] == TRANSFER:
            self._answer(client, msg_id, self._hand_over(), origin)
        elif self._is_read(body):
            self.next_reads.append(PendingRead(client, msg_id, body, origin))
        elif body["type"] in FIELDS:
            self._change_members(client, msg_id, body, origin)
        elif self._is_duplicate(client, msg_id):
            self._answer(client, msg_id, self.sessions.reply(client, msg_id), origin)
        elif (client, msg_id) in self.pending:
            self.pending[client, msg_id] = origin
        elif self.successor:
            self._decline(client, msg_id, f"{self.id} hands over to {self.successor}", origin)
        elif not self._has_capacity():
            self._decline(
                client, msg_id, f"too much waits for a majority to store what {self.id} has", origin
            )
        else:
            self.pending[client, msg_id] = origin
            self._append_own(client, msg_id, body)

    def _on_forward(self, src: str, m: Forward) -> None:
        self._on_request(m.client, m.client_msg_id, m.body, src)

    def _on_forwarded(self, src: str, m: Forwarded) -> None:  # noqa: ARG002  every receiver has this shape
        if self.forwarded.pop((m.client, m.client_msg_id), None):
            self._out.append(Reply(m.client, m.client_msg_id, m.reply))
