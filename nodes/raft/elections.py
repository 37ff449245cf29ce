"""Leader election (Raft paper 5.2), pre-vote (thesis 9.6), leadership transfer (thesis 3.10) and heartbeats."""

from __future__ import annotations

from typing import Any

from nodes import kernel
from nodes.kernel import Send
from nodes.raft.member import CANDIDATE, FOLLOWER, LEADER, MS
from nodes.raft.messages import EDITION, PreVote, RequestPreVote, RequestVote, TakeOver, Vote
from nodes.raft.replication import Replication


class Elections(Replication):
    """The layer of a Raft node that switches between follower, candidate and leader."""

    def _on_election_timeout(self) -> None:
        """Handle an election timeout: start a pre-vote, or a real election if pre-vote is disabled."""
        if self._hears_a_leader():
            # The timer fell due before the last heartbeat was handled. The leader's lease counts on this node not to
            # vote for a whole time-out after that, not even for itself (thesis 6.4.1).
            self._reset_election_timer()
            return
        if self.lacks_state or not self._may_stand():
            self._forget_leader()
            return
        if not self._uses_pre_vote():
            self._campaign()
            return
        self._forget_leader()
        self.pre_votes = {self.id}
        self._reset_election_timer()
        request = RequestPreVote(
            self.term + 1, self.log.last_index, self.log.last_term, self.address(self.id)
        )
        for peer in self.peers:
            self._out.append(Send(peer, request))
        self._count_pre_votes()

    def _on_request_pre_vote(self, src: str, m: RequestPreVote) -> None:
        if m.address:
            self.introduced[src] = m.address
        granted = (
            m.term > self.term
            and self._is_up_to_date(m.last_index, m.last_term)
            and not self._hears_a_leader()
        )
        answer = PreVote(self.term, m.term, granted, self._removal_of(src))
        self._out.append(Send(src, answer, self._durable(self.term_token)))

    def _on_pre_vote(self, src: str, m: PreVote) -> None:
        if self._heard_of_removal(m.removed):
            self.removed = True
            self._follow(max(m.term, self.term), None)
        elif m.term > self.term:
            self._follow(m.term, None)
        elif m.granted and m.asked == self.term + 1 and self.pre_votes is not None:
            self.pre_votes.add(src)
            self._count_pre_votes()

    def _count_pre_votes(self) -> None:
        if self.pre_votes is not None and self._is_majority(self.pre_votes):
            self._campaign()

    def _campaign(self, *, asked: bool = False) -> None:
        """Campaign for the next term. ``asked``: whether the present leader has asked this member to take over."""
        self._forget_leader()
        self.term += 1
        self.vote = self.id
        self.role = CANDIDATE
        self.pre_votes = None
        self.votes = {self.id}
        self._save_hard_state()
        self._trace("role", {"role": CANDIDATE, "term": self.term})
        self._trace("vote", {"term": self.term, "for": self.id})
        self._reset_election_timer()
        request = RequestVote(
            self.term, self.log.last_index, self.log.last_term, asked, self.address(self.id)
        )
        for peer in self.peers:
            self._out.append(Send(peer, request, self._durable(self.term_token)))
        self._count_votes()

    def _count_votes(self) -> None:
        """Become the leader if a majority has voted for this member, and its own vote is stored."""
        if self._is_majority(self.votes) and self.term_token <= self.stored:
            self._lead()

    def _on_request_vote(self, src: str, m: RequestVote) -> None:
        if m.address:
            self.introduced[src] = m.address
        removal = self._removal_of(src)
        if removal:
            # Tell the candidate that it was removed. Only a pre-vote reply can carry that notice, so send one
            # unsolicited: nodes on the old protocol version never request a pre-vote.
            self._out.append(Send(src, PreVote(self.term, m.term, granted=False, removed=removal)))
        if self._hears_a_leader() and not m.asked:
            return
        if m.term > self.term:
            self._follow(m.term, None)
        granted = (
            m.term == self.term
            and self.vote in (None, src)
            and self._is_up_to_date(m.last_index, m.last_term)
        )
        if granted and self.vote is None:
            self.vote = src
            self._save_hard_state()
            self._trace("vote", {"term": self.term, "for": src})
        if granted:
            self._reset_election_timer()
        self._out.append(Send(src, Vote(self.term, granted), self._durable(self.term_token)))

    def _on_vote(self, src: str, m: Vote) -> None:
        if m.term > self.term:
            self._follow(m.term, None)
        elif m.term == self.term and m.granted and self.role is CANDIDATE:
            self.votes.add(src)
            self._count_votes()

    def _follow(self, term: int, leader: str | None) -> None:
        """Become a follower in ``term``, which must be at least the current term. ``leader`` is None if unknown."""
        assert term >= self.term
        if self.role is LEADER:
            self._out.append(kernel.CancelTimer("heartbeat"))
            self._stop_sending(*self.sent)
        if leader != self.leader:
            self._forget_leader()
        changed = self.role is not FOLLOWER or term > self.term
        self.role = FOLLOWER
        self.leader = leader
        self.pre_votes = None
        if term > self.term:
            self.term = term
            self.vote = None
            self._save_hard_state()
        if changed:
            self._trace("role", {"role": FOLLOWER, "term": term})
        self._reset_election_timer()

    def _forget_leader(self) -> None:
        self._fail_clients()
        self.leader = None

    def _accept_leader(self, leader: str, term: int) -> None:
        """Accept ``leader`` as the leader of ``term`` (the current or a later one), and reset the election timer."""
        if term > self.term or self.role is not FOLLOWER or self.leader != leader:
            assert self.role is not LEADER or term > self.term, "two leaders in one term"
            self._follow(term, leader)
        else:
            self.pre_votes = None
            self._reset_election_timer()
        self.heard_ns = self.now_ns
        self.removed = False

    def _lead(self) -> None:
        self.role = LEADER
        self.leader = self.id
        self.pre_votes = None
        self._trace("role", {"role": LEADER, "term": self.term})
        self._out.append(kernel.CancelTimer("election"))
        last = self.log.last_index
        self.next = dict.fromkeys(self.peers, last + 1)
        self.match = {**dict.fromkeys(self.peers, 0), self.id: self.match[self.id]}
        # Start at -1, so that the first tick sees every match index as progress and resends nothing.
        self.match_at_tick = dict.fromkeys(self.peers, -1)
        self._stop_sending(*self.sent)
        self.answered_ns = {}
        self._forget_writes()
        self.term_start = last + 1
        self.ahead_ns = max(self.log.last_time, self.sessions.now) * MS - self.now_ns
        self.successor, self.take_over_sent = "", False
        self.editions, self.elected_ns = {}, self.now_ns
        self.fresh_peers = {self.id} if self.fresh else set()
        self.catch_up = None
        self.rounds.reset(self.quorum - self.own_vote, self.now_ns)
        self.lease_after = self.rounds.number
        self._append_own()
        self._save_own()
        self._tick()

    def _tick(self) -> None:
        """Send heartbeats, and resend entries to stalled followers. Step down if no majority responds any more."""
        if self._lost_majority():
            self._follow(self.term, None)
            return
        if not self.peers or (not self.edition and self._is_new_cluster()):
            self._upgrade_protocol(EDITION)
        if self.now_ns > self.transfer_until_ns:
            self.successor = ""  # abort any leadership transfer that has timed out
        for peer in self.peers:
            match = self.match[peer]
            if match == self.match_at_tick[peer] and match < self.last_at_tick:
                self.next[peer] = match + 1 if match else min(self.next[peer], self.term_start)
                self._replicate(peer)
            if peer in self.sent:
                self._send_snapshot(peer)
            self.match_at_tick[peer] = match
        self._keep_time()
        self._begin_round()
        self.last_at_tick = self.log.last_index
        self._out.append(self._heartbeat_timer)

    def _is_new_cluster(self) -> bool:
        """Return whether the upgrade from version 0 need not wait for founders that do not answer.

        A cluster of which a majority has never run the first release was not founded by that release. The others get
        an election timeout to object.
        """
        return (
            self.now_ns - self.elected_ns > self.config.election_ms_max * MS
            and self._is_majority(self.fresh_peers)
            and all(peer in self.editions for peer in self.answered_ns)
        )

    def _reset_election_timer(self) -> None:
        self._out.append(self._election_timer)

    # --- leadership transfer (thesis 3.10) ----------------------------------------------------------------

    def _hand_over(self) -> dict[str, Any]:
        """Start transferring leadership to the most up-to-date voter, and return the reply for the client.

        Only a voter that has answered within an election timeout, and is not waiting for a snapshot, can take over.
        """
        since_ns = self.now_ns - self.config.election_ms_max * MS
        alive = {peer for peer, answered_ns in self.answered_ns.items() if answered_ns >= since_ns}
        others = [voter for voter in self.members.voters if voter in alive and voter not in self.sent]
        if self.edition < 1 or not others:
            return kernel.error(kernel.TEMPORARILY_UNAVAILABLE, "no other member can be asked to lead")
        self.successor = max(others, key=lambda voter: (self.match[voter], self.answered_ns[voter]))
        self.transfer_until_ns = self.now_ns + self.config.election_ms_max * MS
        self._send_take_over()
        return {"type": "transfer_leadership_ok", "to": self.successor}

    def _send_take_over(self) -> None:
        if self.successor and self.match.get(self.successor) == self.commit == self.log.last_index:
            self.take_over_sent = True
            self._out.append(Send(self.successor, TakeOver(self.term)))

    def _on_take_over(self, src: str, m: TakeOver) -> None:
        if m.term == self.term and src == self.leader and not self.lacks_state:
            self._campaign(asked=True)
