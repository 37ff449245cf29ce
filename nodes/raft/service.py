"""Client replies, forwarding to the leader, and reads that bypass the log (Raft paper section 8, thesis 6.4)."""

from __future__ import annotations

from typing import Any

from nodes import kernel
from nodes.kernel import Reply, Send
from nodes.raft.member import MS, Member
from nodes.raft.messages import Forward, Forwarded, Heartbeat, PendingRead

TRANSFER = "transfer_leadership"
"""type of the request that asks the leader to let another member lead"""
MEMBERS = "members"
"""type of the request for the list of the cluster's members"""


class Service(Member):
    """The layer of a Raft node that serves client requests, including those forwarded by peers."""

    def _answer(self, client: str, msg_id: int, reply: dict[str, Any], origin: str | None) -> None:
        if origin is None:
            self._out.append(Reply(client, msg_id, reply))
        else:
            self._out.append(Send(origin, Forwarded(client, msg_id, reply)))

    def _decline(self, client: str, msg_id: int, why: str, origin: str | None) -> None:
        """Reject a request that cannot be appended to the log right now.

        The outcome of a forwarded request is unknown: the follower or the network may have repeated it, and another
        copy can commit, before or after this one.
        """
        code = kernel.TEMPORARILY_UNAVAILABLE if origin is None else kernel.TIMEOUT
        self._answer(client, msg_id, kernel.error(code, why), origin)

    def _fail_clients(self) -> None:
        """Fail all pending client requests after a leader change.

        Reads get a definite error. Writes get an "outcome unknown" error, since they may still commit.
        """
        unknown = kernel.error(kernel.TIMEOUT, f"{self.leader} leads no more; the outcome is unknown")
        for (client, msg_id), origin in self.pending.items():
            self._answer(client, msg_id, unknown, origin)
        self.pending = {}
        undone = kernel.error(kernel.TEMPORARILY_UNAVAILABLE, f"{self.leader} leads no more")
        for read in self.reads + self.next_reads:
            self._answer(read.client, read.msg_id, undone, read.origin)
        self.reads, self.next_reads = [], []
        for (client, msg_id), (body, _) in self.forwarded.items():
            known = body["type"] == TRANSFER or self._is_read(body)
            self._answer(client, msg_id, undone if known else unknown, None)
        self.forwarded = {}

    def _forward(self, client: str, msg_id: int, body: dict[str, Any]) -> None:
        assert self.leader is not None
        self.forwarded[client, msg_id] = body, self.now_ns
        self._out.append(Send(self.leader, Forward(client, msg_id, body)))

    def _ask_again(self) -> None:
        """Resend forwarded requests that the leader has not answered within an election timeout."""
        patience_ns = self.config.election_ms_max * MS
        while self.forwarded:
            (client, msg_id), (body, asked_ns) = next(iter(self.forwarded.items()))
            if self.now_ns - asked_ns <= patience_ns:
                break
            del self.forwarded[client, msg_id]
            self._forward(client, msg_id, body)

    def _is_read(self, body: dict[str, Any]) -> bool:
        return body["type"] == MEMBERS or self.machine.is_read(body)

    # --- reads (thesis 6.4) ---------------------------------------------------------------------------------

    def _start_round(self) -> None:
        """Start a heartbeat round that confirms leadership for all queued reads."""
        self.reads, self.next_reads = self.next_reads, []
        self._begin_round()
        self.read_round = self._read_round()
        self._finish_reads()

    def _begin_round(self) -> None:
        self.rounds.begin(self.now_ns)
        configured = self.configurations.at(self.log.last_index)[0]
        for peer in self.peers:
            match = self.match[peer]
            addresses = {} if match and match >= configured and self.own_vote else self._addresses()
            beat = Heartbeat(self.term, self.rounds.number, min(match, self.commit), self.edition, addresses)
            self._out.append(Send(peer, beat))

    def _addresses(self) -> dict[str, str]:
        """Return the known member addresses, for a follower whose log may lack them or this leader's."""
        known = {self.id: self.address(self.id), **self.members.voters, **self.members.learners}
        return {name: address for name, address in known.items() if address}

    def _finish_reads(self) -> None:
        if not self.reads or self.rounds.answered_by(self._read_quorum() - self.own_vote) < self.read_round:
            return
        self._answer_reads(self.reads)
        self.reads = []

    def _answer_reads(self, reads: list[PendingRead]) -> None:
        for read in reads:
            members = read.body["type"] == MEMBERS
            answer = self._list_members() if members else self.machine.read(read.body)
            self._answer(read.client, read.msg_id, answer, read.origin)

    def _list_members(self) -> dict[str, Any]:
        members = self.configurations.at(self.commit)[1]
        states = {**dict.fromkeys(members.voters, "voter"), **dict.fromkeys(members.learners, "learner")}
        data = {name: {"state": states[name]} for name in sorted(states)}
        for name, address in {**members.voters, **members.learners}.items():
            if address:
                data[name]["address"] = address
        return {"type": "members_ok", "members": data}
