"""A Raft node that replicates the board and supports blocking requests (long polling).

A ``claim`` can wait for a task or lock, and ``since`` for a change. The leader keeps such a request out of the log
until it can succeed or times out. If the leader steps down, the client gets an error and retries.

The leader cannot tell whether a waiting client is still alive. So clients wait with ``turn``, and then claim without
waiting. The leader keeps other waiting clients back for an election timeout, or until that claim arrives.

The board's later requests are versions 2 and 3 of the protocol. As with Raft's own versions, a leader accepts them
only once every node has reported that it knows them. A node that turns out later to run an earlier release gets no
entries that it cannot apply. One of the first release also holds up version 2 until it is upgraded or removed.

The name of a client begins with the key that its port has verified (nodes/tcp/guarded.py), so no identity can use
another's session. The leader copies that key into the request. Of a forbidden request it logs only the type, and of a
revoked key's only the first ``COUNTED_MAX``.
"""

from __future__ import annotations

from typing import Any

import msgspec

from fleet.board import Board
from fleet.identities import denial
from fleet.requests import BY, NAME_MAX, OUTDATED, SECOND_VERSION, TYPES, as_consistent, version_of, without
from nodes import kernel
from nodes.kernel import Effect, Now
from nodes.raft.changes import REPLACE
from nodes.raft.config import LONG_AGO
from nodes.raft.core import LEADER, MS, Raft, RaftConfig
from nodes.raft.messages import HeartbeatReply
from nodes.raft.service import TRANSFER
from nodes.sessions import identity_of

ACQUIRING = ("claim", "lock")
STALL_TIMEOUTS = 10
"""a leader that has committed none of its pending entries for this many election timeouts counts as unavailable"""
COUNTED_MAX = 1000
"""how many requests of a revoked key are counted. Each of those costs a log entry and a session"""
UNCHECKED_BYTES = 2048
"""the largest request that a new leader logs before it can check the sender's key"""


class Waiting(msgspec.Struct):
    """A request that waits at the leader until it can be served, or until ``until_ns`` by the leader's clock."""

    body: dict[str, Any]
    origins: list[str | None]
    """Where its copies came from. Each gets the response."""
    until_ns: int


class Member(Raft):
    machine_type = Board
    first_version = 1
    last_version = 3
    machine: Board

    def __init__(self, node_id: str, node_ids: tuple[str, ...], config: RaftConfig) -> None:
        super().__init__(node_id, node_ids, config)
        self.waiting: dict[tuple[str, int], Waiting] = {}
        self._turns: dict[tuple[str, str | None], int] = {}
        """(holder, name) of a client that was told to claim -> until when the leader waits for that"""
        self._is_founder = node_id in node_ids
        self._versions: dict[str, int] = {}
        """peer -> the version that it last reported to this node"""
        self._inherited = 0
        """the latest version among the entries that this leader had not applied when it was elected"""

    # --- monitoring -------------------------------------------------------------------------------------------

    @property
    def counts(self) -> dict[str, int]:
        damaged = {"damaged": 1} if self.lacks_state else {}
        return {**super().counts, "log_term": self.log.last_term, "log_index": self.log.last_index, **damaged}

    def series(self) -> kernel.Series:
        return self.machine.series()

    @property
    def unavailable(self) -> str:
        if self.leader is None or self.lacks_state:
            return self._no_leader()
        # Without a commit, the leader may hear a majority whose disks hang.
        if self.role is LEADER and self.commit < max(self.term_start, self.followers.due):
            is_stalled = self.now_ns - self.followers.committed_ns > STALL_TIMEOUTS * self._timeout_ns
            return "a majority of the voters is not storing new entries" if is_stalled else ""
        return ""

    # --- versions ---------------------------------------------------------------------------------------------

    def _on_start(self, event: kernel.Start) -> None:
        super()._on_start(event)
        self.fresh &= self._is_founder  # a node that joins says nothing about the release of the founders

    def _on_heartbeat_reply(self, src: str, m: HeartbeatReply) -> None:
        if m.round:
            self._versions[src] = m.version
            if m.version < self.last_version and src in self.followers:
                self.followers[src].version = 0  # it may have gone back to the earlier release
        super()._on_heartbeat_reply(src, m)

    def _note_version(self, peer: str, m: HeartbeatReply) -> None:
        """Wait for a membership change to commit: the next leader may undo the removal of an old node.

        Also wait for a node that is down, whatever it has reported: it may return with the earlier release.
        """
        if m.agreed or self.configurations.latest[0] <= self.commit:
            if m.agreed or all(map(self._is_active, self.peers)):
                super()._note_version(peer, m)
            else:
                self.followers[peer].version = m.version
                self.followers[peer].fresh |= m.fresh

    def _is_new_cluster(self) -> bool:
        return super()._is_new_cluster() and not any(self._is_old(p, self.last_version) for p in self.peers)

    def _is_old(self, peer: str, version: int) -> bool:
        """Return whether a peer has told this leader that it does not know this version."""
        has_answered = self.followers[peer].answered_ns != LONG_AGO
        return has_answered and self._versions.get(peer, version) < version

    def _outdated(self, version: int) -> list[str]:
        """Return the peers that may not know a version, as far as this leader can tell."""
        if self.version >= version:
            return [p for p in self.peers if p in self.members.voters and self._is_old(p, version)]
        known = (peer for peer in self.peers if self.followers[peer].version >= version)
        return sorted({*self.peers} - {*filter(self._is_active, known)}) or [self.id]

    def _holding_up(self, body: dict[str, Any]) -> list[str]:
        """Return the peers that keep a request out of the log."""
        if self.machine.format < 3 == version_of(body) and not self._is_read(body):
            return self._outdated(3)
        return self._outdated(2) if body["type"] in SECOND_VERSION else []

    def _lead(self) -> None:
        unapplied = self.log.slice(self.commit + 1)
        self._inherited = max((version_of(entry.body) for entry in unapplied if entry.body), default=0)
        super()._lead()

    def _may_misread(self, peer: str) -> bool:
        """Return whether the log could crash a peer: it is old, or has been away and may come back old.

        A vote shows no version, so a peer that lags must first respond to a heartbeat.
        """
        used, progress = max(self.machine.format, self._inherited), self.followers[peer]
        is_unknown = progress.answered_ns == LONG_AGO and progress.next < self.term_start
        return used > self.first_version and (
            is_unknown or self._is_old(peer, used) or not self._is_active(peer)
        )

    def _may_send(self, peer: str) -> bool:
        return super()._may_send(peer) and not self._may_misread(peer)

    def _replicate(self, peer: str) -> None:
        if not self._may_misread(peer):
            super()._replicate(peer)

    def _may_change_members(self) -> bool:
        """Let a cluster that seems new settle its version first, which only a majority of its founders can do."""
        responding = (progress for progress in self.followers.values() if progress.answered_ns != LONG_AGO)
        seems_new = self.fresh and all(progress.fresh for progress in responding)
        return not seems_new and super()._may_change_members()

    def _has_caught_up(self, at: int, name: str) -> bool | None:
        """Give no vote to a node of an earlier release, unless a voter shows that the cluster still uses that.

        This leader's own version proves nothing, because it may have missed the upgrade.
        """
        caught_up = super()._has_caught_up(at, name)
        if not caught_up or name == self.id:
            return caught_up
        if name not in self._versions:
            return None
        known, voters = self._versions[name], (peer for peer in self.peers if peer in self.members.voters)
        is_mixed = self.version <= known and any(self._is_old(peer, known + 1) for peer in voters)
        return known >= self.last_version or is_mixed

    def _refuse(self, body: dict[str, Any]) -> dict[str, Any] | None:
        if body in ({"type": OUTDATED}, {"type": OUTDATED, "version": 3}):
            return None
        if BY in body and body.get("type") != REPLACE:  # where it names a node
            return kernel.error(kernel.MALFORMED_REQUEST, f"{BY}: only a key file proves who sends a request")
        return super()._refuse(body)

    def _on_request(self, client: str, msg_id: int, body: dict[str, Any], origin: str | None) -> None:
        if len(client) > NAME_MAX:
            why = f"the client's name has {len(client)} characters; expected at most {NAME_MAX}"
            self._answer(client, msg_id, kernel.error(kernel.MALFORMED_REQUEST, why), origin)
        else:
            super()._on_request(client, msg_id, as_consistent(body) or body, origin)

    # --- requests that wait -----------------------------------------------------------------------------------

    def retire(self, now: Now) -> list[Effect]:
        """Begin a graceful shutdown, failing all blocked requests so that they do not delay it."""
        out: list[Effect] = []
        self._out = out
        self._fail_waiting()
        blocking = [key for key, request in self.forwarded.items() if self._held_ms(request.body)]
        for client, msg_id in blocking:
            del self.forwarded[client, msg_id]
            self._answer(client, msg_id, kernel.error(kernel.TIMEOUT, f"{self.id} is shutting down"), None)
        return out + super().retire(now)

    def _held_ms(self, body: dict[str, Any]) -> int:
        return int(body.get("wait_ms", 0)) if body["type"] in TYPES else 0

    def _knows(self, client: str, msg_id: int) -> bool:
        return (client, msg_id) in self.waiting or super()._knows(client, msg_id)

    def _for_the_board(self, key_id: str, body: dict[str, Any]) -> dict[str, Any]:
        """Return a request with its sender's key, or the one that counts it as forbidden."""
        if self._may_read() and denial(self.machine.identities, key_id, body["type"]):
            body = {"type": "deny", "what": body["what"] if body["type"] == "deny" else body["type"]}
        elif "confirm" in body and self._holding_up(body):
            body = without(body, "confirm")  # workers must keep going during an upgrade
        return {**body, BY: key_id} if key_id and body["type"] in TYPES else body

    def _objection(self, client: str, msg_id: int, body: dict[str, Any]) -> dict[str, Any] | None:
        """Return the response to a request that is rejected without a log entry; None for any other.

        A revocation is final, so a copy of the request was either applied before it or will be denied too.
        """
        if body["type"] not in ("deny", "cancel") or self._knows(client, msg_id):
            return None
        key = self.machine.identities.get(identity_of(client))
        if body["type"] == "deny" and key is not None and key.revoked and key.rejected >= COUNTED_MAX:
            return self.machine.read(body)
        return self.machine.objection(body)

    def _serve(self, client: str, msg_id: int, body: dict[str, Any], origin: str | None) -> None:
        body = self._for_the_board(identity_of(client), body)
        wait_ms, request = self._held_ms(body), (client, msg_id)
        if self._turns and body["type"] in ACQUIRING:
            self._turns.pop((body["holder"], body.get("name")), None)
        if body["type"] == OUTDATED:
            outdated = self._outdated(body.get("version", 2))
            self._answer(client, msg_id, {"type": "outdated_ok", "members": outdated}, origin)
        elif body["type"] in TYPES and (outdated := self._holding_up(body)):
            # An earlier leader may have accepted a copy, so the outcome is open.
            why = f"{body['type']}: {', '.join(outdated)} may run an earlier release"
            self._answer(client, msg_id, kernel.error(kernel.TIMEOUT, why), origin)
        elif not self._may_read() and identity_of(client) and _needs_checked_key(body):
            self._decline(client, msg_id, f"{self.id} is a new leader and cannot check keys yet", origin)
        elif objection := self._objection(client, msg_id, body):
            if self._may_read():
                self._answer(client, msg_id, objection, origin)
            else:
                self._decline(client, msg_id, f"{self.id} is a new leader and may lack changes", origin)
        elif not wait_ms or super()._knows(client, msg_id):
            super()._serve(client, msg_id, body, origin)
        elif request not in self.waiting:
            self.waiting[request] = Waiting(body, [origin], self.now_ns + wait_ms * MS)
            self._serve_waiting()
        elif origin not in self.waiting[request].origins:
            self.waiting[request].origins.append(origin)

    def _serve_waiting(self) -> None:
        """Serve, in arrival order, the long-polling requests that can now be answered or have timed out."""
        if self.role is not LEADER or self.successor:
            return
        self._turns = {turn: until_ns for turn, until_ns in self._turns.items() if until_ns > self.now_ns}
        ahead = self._uncommitted_claims() + [name for _, name in self._turns]
        for (client, msg_id), waiting in list(self.waiting.items()):
            timed_out = self.now_ns >= waiting.until_ns
            # A client that has moved on gets an error now. Once its session has expired, nothing would show that.
            if not (
                timed_out or self._is_duplicate(client, msg_id) or self.machine.can_serve(waiting.body, ahead)
            ):
                continue
            body = {**waiting.body, "wait_ms": 0} if timed_out else waiting.body
            del self.waiting[client, msg_id]
            for origin in waiting.origins:
                super()._serve(client, msg_id, body, origin)
            if body["type"] == "turn" and not timed_out and not self._is_duplicate(client, msg_id):
                self._turns[body["holder"], body.get("name")] = self.now_ns + self._timeout_ns
                ahead.append(body.get("name"))
            elif (client, msg_id) in self.pending:
                ahead.append(body.get("name"))

    def _uncommitted_claims(self) -> list[str | None]:
        """Return the lock or task name of each uncommitted claim in the log (None for "next ready task")."""
        uncommitted = (entry.body for entry in self.log.slice(self.commit + 1))
        return [body.get("name") for body in uncommitted if body is not None and body["type"] in ACQUIRING]

    def _apply(self, client: str, msg_id: int, body: dict[str, Any]) -> None:
        super()._apply(client, msg_id, body)
        waiting = self.waiting.pop((client, msg_id), None)
        if waiting is not None:  # an earlier leader had appended a copy
            for origin in waiting.origins:
                self._answer(client, msg_id, self.sessions.reply(client, msg_id), origin)

    def _commit_to(self, index: int) -> None:
        super()._commit_to(index)
        if self.waiting:
            self._serve_waiting()

    def _tick(self) -> None:
        self._upgrade_protocol(self.machine.format)  # this leader may have missed an upgrade
        super()._tick()
        if self.waiting:
            self._serve_waiting()

    def _fail_clients(self) -> None:
        super()._fail_clients()
        self._fail_waiting()

    def _fail_waiting(self) -> None:
        """Reject the long-polling requests that have not reached the Raft log."""
        waiting, self.waiting = self.waiting, {}
        for (client, msg_id), request in waiting.items():
            for origin in request.origins:
                self._decline(client, msg_id, f"{self.id} is no longer the leader", origin)


def _needs_checked_key(body: dict[str, Any]) -> bool:
    """Return whether a request must wait until the leader can check its key: the board would deny it too late."""
    return body["type"] == TRANSFER or len(msgspec.msgpack.encode(body)) > UNCHECKED_BYTES
