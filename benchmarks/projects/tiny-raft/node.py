"""A set that Raft replicates. Its arguments are ``DIRECTORY ADDRESS MEMBER...``.

Only the leader serves, and reads go through the log. The node has one defect on purpose, as an old failure for the
gate to tell from new ones: it crashes if the vote of an earlier term arrives while it leads.
"""

import os
import sys
import time
from pathlib import Path

from journal import Journal
from network import Message, Network, Reply

HEARTBEAT_S, ELECTION_S = 0.08, 0.4
BATCH_S = 0.025
"""Requests wait this long for others, with which they share a sync."""
ENTRIES_MAX = 30
FOLLOWER, CANDIDATE, LEADER = "follower", "candidate", "leader"
REJECTED = {"error": "not the leader"}


class Node:
    """An entry of ``log`` is a term and an element, or None for a read. Indexes begin at 1."""

    def __init__(self, directory: Path, address: str, peers: list[str]) -> None:
        self.address = address
        self.peers = peers
        self.majority = (len(peers) + 1) // 2 + 1
        self.term = 0
        self.voted_for: str | None = None
        self.log: list[list] = [[0, None]]
        self.journal = Journal(directory)
        for record in self.journal.recovered:
            self._take(record)
        self.role = FOLLOWER
        self.votes: dict[int, set[str]] = {}
        self.next_index: dict[str, int] = {}
        self.match_index: dict[str, int] = {}
        self.contact_at: dict[str, float] = {}
        self.applied = 0
        self.elements: list[int] = []
        self.batch: list[tuple[int | None, Reply]] = []
        self.batch_at = 0.0
        self.waiting: dict[tuple[int, int], Reply] = {}
        self._postpone_election()
        self.network = Network(address, self._on_request, self._on_message)

    def run(self) -> None:
        """Serve until the process is killed."""
        while True:
            due_at = min(self.timer_at, self.batch_at) if self.batch else self.timer_at
            self.network.poll(due_at - time.monotonic())
            if self.batch and time.monotonic() >= self.batch_at:
                self._flush()
            if time.monotonic() >= self.timer_at:
                self._on_timer()

    def _take(self, record: Message) -> None:
        if "entries" in record:
            self.log[record["index"] :] = record["entries"]
        else:
            self.term, self.voted_for = record["term"], record["voted_for"]

    def _store(self, **record: object) -> None:
        self.journal.append([record])
        self._take(record)

    def _postpone_election(self) -> None:
        self.timer_at = time.monotonic() + ELECTION_S * (1 + os.urandom(1)[0] / 256)

    def _leads(self) -> bool:
        """Return whether this node is the leader, and has heard from a majority lately."""
        since = time.monotonic() - 2 * ELECTION_S
        return self.role == LEADER and 1 + sum(at > since for at in self.contact_at.values()) >= self.majority

    def _on_request(self, request: Message, reply: Reply) -> None:
        if request["type"] == "status":
            reply({"leads": self._leads()})
        elif not self._leads():
            reply(REJECTED)
        else:
            if not self.batch:
                self.batch_at = time.monotonic() + BATCH_S
            self.batch.append((request.get("element"), reply))

    def _flush(self) -> None:
        batch, self.batch = self.batch, []
        if self.role != LEADER:
            for _, reply in batch:
                reply(REJECTED)
            return
        for index, (_, reply) in enumerate(batch, len(self.log)):
            self.waiting[index, self.term] = reply
        self._store(index=len(self.log), entries=[[self.term, element] for element, _ in batch])
        self._replicate(self.peers)

    def _on_timer(self) -> None:
        if self._leads():
            self._replicate(self.peers)
            return
        self.role = CANDIDATE
        self._store(term=self.term + 1, voted_for=self.address)
        self.votes = {self.term: {self.address}}
        self._postpone_election()
        for peer in self.peers:
            self._send(peer, "campaign", last=[self.log[-1][0], len(self.log)])

    def _replicate(self, peers: list[str]) -> None:
        if self.role != LEADER:
            return
        now = time.monotonic()
        for peer in peers:
            index = self.next_index[peer]
            entries = self.log[index : index + ENTRIES_MAX]
            previous = self.log[index - 1][0]
            self._send(
                peer, "append", index=index, previous=previous, entries=entries, commit=self.applied, at=now
            )
        if peers == self.peers:
            self.timer_at = now + HEARTBEAT_S

    def _send(self, peer: str, kind: str, **fields: object) -> None:
        self.network.send(peer, {"kind": kind, "term": self.term, **fields})

    def _on_message(self, peer: str, message: Message) -> None:
        if message["term"] > self.term:
            if self.role == LEADER:
                self._postpone_election()
            self.role = FOLLOWER
            self._store(term=message["term"], voted_for=None)
        if message["kind"] == "vote":
            self._on_vote(peer, message["term"])
        elif message["term"] == self.term:
            handlers = {"campaign": self._on_campaign, "append": self._on_append, "result": self._on_result}
            handlers[message["kind"]](peer, message)
        elif message["kind"] == "append":
            self._send(peer, "result", stale=True)

    def _on_campaign(self, peer: str, message: Message) -> None:
        if self.voted_for in (None, peer) and message["last"] >= [self.log[-1][0], len(self.log)]:
            self._store(term=self.term, voted_for=peer)
            self._postpone_election()
            self._send(peer, "vote")

    def _on_vote(self, peer: str, term: int) -> None:
        if self.role != LEADER and term not in self.votes:
            return
        self.votes[term].add(peer)
        if self.role == CANDIDATE and len(self.votes[term]) >= self.majority:
            self.role = LEADER
            self.next_index = dict.fromkeys(self.peers, len(self.log))
            self.match_index = dict.fromkeys(self.peers, 0)
            self.contact_at = dict.fromkeys(self.peers, time.monotonic())
            print(f"leading term {self.term}", file=sys.stderr)
            self._replicate(self.peers)

    def _on_append(self, peer: str, message: Message) -> None:
        self.role = FOLLOWER
        self._postpone_election()
        index, entries = message["index"], message["entries"]
        if index > len(self.log) or self.log[index - 1][0] != message["previous"]:
            retry = min(len(self.log), max(1, index - ENTRIES_MAX))
            self._send(peer, "result", next=retry, matches=False, at=message["at"])
            return
        for position, (term, _) in enumerate(entries, index):
            if position == len(self.log) or self.log[position][0] != term:
                self._store(index=position, entries=entries[position - index :])
                break
        self._apply(min(message["commit"], index + len(entries) - 1))
        self._send(peer, "result", next=index + len(entries), matches=True, at=message["at"])

    def _on_result(self, peer: str, message: Message) -> None:
        if self.role != LEADER or "stale" in message:
            return
        self.contact_at[peer] = max(self.contact_at[peer], message["at"])
        before = self.next_index[peer]
        if message["matches"]:
            self.match_index[peer] = max(self.match_index[peer], message["next"] - 1)
            self.next_index[peer] = self.match_index[peer] + 1
        else:
            self.next_index[peer] = max(self.match_index[peer] + 1, min(before, message["next"]))
        stored = sorted([len(self.log) - 1, *self.match_index.values()])[-self.majority]
        if self.log[stored][0] == self.term:
            self._apply(stored)
        if self.next_index[peer] not in (before, len(self.log)):
            self._replicate([peer])

    def _apply(self, commit: int) -> None:
        while self.applied < commit:
            self.applied += 1
            term, element = self.log[self.applied]
            if element is not None:
                self.elements.append(element)
            if reply := self.waiting.pop((self.applied, term), None):
                reply({"value": self.elements} if element is None else {})


if __name__ == "__main__":
    directory, address, *members = sys.argv[1:]
    Node(Path(directory), address, [member for member in members if member != address]).run()
