"""Deliberately buggy variants of Raft, each with one safety or liveness check removed or weakened.

They test the harness: its checkers must catch every variant and pass the correct implementation. ``splitbrain bugs``
lists the variants by number.
"""

from __future__ import annotations

from collections.abc import Iterable

from nodes.description import Bug
from nodes.raft.configurations import Configuration
from nodes.raft.core import MS, Raft
from nodes.raft.messages import Entry
from nodes.wal import Wal


class VoteNotPersisted(Raft):
    def _save_hard_state(self) -> None:
        pass


class CommitsEarlierTerms(Raft):
    def _may_commit(self, index: int) -> bool:  # noqa: ARG002
        return True


class ChangesMembersTooEarly(Raft):
    def _may_change_members(self) -> bool:
        return True


class MembersOnCommit(Raft):
    def _configured_at(self) -> int:
        return self.commit


class SnapshotWithoutMembers(Raft):
    def _members_at(self, index: int) -> Configuration | None:  # noqa: ARG002
        return None


class CountsLearners(Raft):
    def _counted(self) -> Iterable[str]:
        return (*self.members.voters, *self.members.learners)


class AlwaysTruncates(Raft):
    def _first_new(self, prev_index: int, entries: tuple[Entry, ...]) -> int:  # noqa: ARG002
        return 0


class IndexBeforeTerm(Raft):
    def _is_up_to_date(self, last_index: int, last_term: int) -> bool:
        return (last_index, last_term) >= (self.log.last_index, self.log.last_term)


class ShortReadQuorum(Raft):
    def _read_quorum(self) -> int:
        return max(1, self.quorum - 1)


class ReadsBeforeOwnCommit(Raft):
    def _may_read(self) -> bool:
        return True


class EarlierRound(Raft):
    def _read_round(self) -> int:
        return self.rounds.number - 1


class LeaseIgnoresDrift(Raft):
    def _lease_ns(self) -> float:
        return self.config.election_ms_min * MS


class NoPreVote(Raft):
    def _uses_pre_vote(self) -> bool:
        return False


class DeafLeader(Raft):
    def _lost_majority(self) -> bool:
        return False


class SnapshotAheadOfItsState(Raft):
    def _snapshot_index(self) -> int:
        return min(self.commit + 1, self.log.last_index)


class CommitsUnmatched(Raft):
    def _known_committed(self, commit: int, matched: int) -> int:  # noqa: ARG002
        return min(commit, self.log.last_index)


class RemembersWrites(Raft):
    def _forget_writes(self) -> None:
        pass


class NoSessions(Raft):
    def _is_duplicate(self, client: str, msg_id: int) -> bool:  # noqa: ARG002
        return False


class AcknowledgesBeforeSync(Raft):
    def _durable(self, token: int) -> int | None:  # noqa: ARG002
        return None


class NoChecksums(Wal):
    def _intact(self, frame: bytes, crc: int) -> bool:  # noqa: ARG002
        return True


class RotTakenForATornTail(Wal):
    def _expects(self, at: int, marker: int) -> bool:  # noqa: ARG002
        return False


NO_ORDER = ("linearizability", "nonlinearizable")
TWO_LEADERS = ("raft-invariants", "ElectionSafety")
INCOMPLETE_LEADER = ("raft-invariants", "LeaderCompleteness")
TOO_EARLY = ("raft-invariants", "CurrentTermCommit")
EARLY_CHANGE = ("raft-invariants", "CurrentTermChange")
OUTDATED_MEMBERS = ("raft-invariants", "LatestConfiguration")
DIVERGED = ("state-divergence", "state-divergence")
DISTURBED = ("leadership", "disturbed-leader")
NOT_DURABLE = ("raft-invariants", "CommittedIsDurable")

BUGS: dict[str, Bug] = {
    bug.name: bug
    for bug in (
        Bug("vote-not-persisted", 1, "term and vote are not written to disk", VoteNotPersisted,
            (TWO_LEADERS, NO_ORDER), "kill, power-loss", client_symptom=True),
        Bug("commits-earlier-terms", 2, "entries of earlier terms are committed by counting replicas (Figure 8)",
            CommitsEarlierTerms, (TOO_EARLY,), "kill, partition", client_symptom=False),
        Bug("early-change", 3, "a leader changes the membership before it has committed an entry in its own term",
            ChangesMembersTooEarly, (EARLY_CHANGE,), "membership, partition", client_symptom=False),
        Bug("members-on-commit", 4,
            "a membership change takes effect when it is committed instead of when it is appended",
            MembersOnCommit, (OUTDATED_MEMBERS,), "membership, partition", client_symptom=False),
        Bug("always-truncates", 5, "a follower truncates its log on every AppendEntries, even without a conflict",
            AlwaysTruncates, (NOT_DURABLE,), "link", client_symptom=False),
        Bug("index-before-term", 6, "voters compare logs by last index first, instead of by last term",
            IndexBeforeTerm, (INCOMPLETE_LEADER,), "partition", client_symptom=False),
        Bug("short-read-quorum", 7, "the read quorum is one node short of a majority",
            ShortReadQuorum, (NO_ORDER,), "partition", client_symptom=True),
        Bug("reads-before-own-commit", 8,
            "a new leader serves reads before it has committed an entry in its own term",
            ReadsBeforeOwnCommit, (NO_ORDER,), "kill, partition", client_symptom=True),
        Bug("earlier-round", 9, "a read is confirmed by responses to an earlier round of heartbeats",
            EarlierRound, (NO_ORDER,), "partition, pause", client_symptom=True),
        Bug("lease-ignores-drift", 10, "the lease duration does not allow for clock drift",
            LeaseIgnoresDrift, (NO_ORDER,), "clock, partition", client_symptom=True),
        Bug("no-pre-vote", 11, "after an election timeout, a node increments its term without a pre-vote",
            NoPreVote, (DISTURBED,), "partition", client_symptom=False),
        Bug("deaf-leader", 12, "a leader does not step down when no majority responds to it",
            DeafLeader, (("takeover", "standstill"),), "partition", client_symptom=False),
        Bug("snapshot-without-members", 13, "snapshots do not record the membership",
            SnapshotWithoutMembers, (OUTDATED_MEMBERS,), "membership, kill", client_symptom=False),
        Bug("snapshot-ahead", 14,
            "a snapshot is labelled with a log index that has not been applied yet",
            SnapshotAheadOfItsState, (DIVERGED,), "kill, partition", client_symptom=False),
        Bug("commits-unmatched", 15, "a follower commits entries that it has not matched against the leader's log",
            CommitsUnmatched, (DIVERGED,), "partition, link", client_symptom=False),
        Bug("remembers-writes", 16,
            "a leader mistakes a disk write from an earlier term for proof that its log is durable",
            RemembersWrites, (NOT_DURABLE,), "partition, disk", client_symptom=False),
        Bug("counts-learners", 17, "a learner's copy of an entry counts towards the commit quorum",
            CountsLearners, (NOT_DURABLE,), "membership, partition", client_symptom=False),
        Bug("no-sessions", 18, "a retried request is executed again",
            NoSessions, (NO_ORDER,), "link, partition", client_symptom=True),
        Bug("acknowledges-before-sync", 19, "entries are acknowledged before they are synced",
            AcknowledgesBeforeSync, (NO_ORDER, NOT_DURABLE), "power-loss", client_symptom=True),
        Bug("no-checksums", 21, "the log is read without verifying its checksums",
            Raft, (DIVERGED,), "disk", client_symptom=False, log=NoChecksums),
        Bug("rot-as-torn-tail", 22,
            "corruption in a synced record is treated as a torn write at the end of the log",
            Raft, (NOT_DURABLE,), "disk", client_symptom=False, log=RotTakenForATornTail),
    )
}  # fmt: skip
