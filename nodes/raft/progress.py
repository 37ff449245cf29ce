"""A leader's view of replication: how far each follower and its own disk are (Raft thesis 3.5, 3.10, 10.2.1)."""

from __future__ import annotations

from collections import deque
from collections.abc import Iterable

from nodes.raft.config import LONG_AGO
from nodes.raft.snapshots import Transfer


class Progress:
    """What a leader knows about one follower."""

    __slots__ = (
        "_busy_round",
        "_chunk_passed_ns",
        "_chunk_round",
        "_longest_pause_ns",
        "_match_at_tick",
        "acknowledged_ns",
        "answered_ns",
        "busy_ns",
        "fresh",
        "lacked_ns",
        "match",
        "next",
        "probed",
        "repair_prev",
        "repair_round",
        "transfer",
        "version",
    )

    def __init__(self, next_index: int) -> None:
        self.next = next_index
        """the next entry to send. It advances without waiting for responses; a rejection or a stall rewinds it"""
        self.match = 0
        """the last entry that is known to be durable on the follower; 0 until it has acknowledged one"""
        self._match_at_tick = -1  # so that a new leader's first tick sees progress, and resends nothing
        self.probed = False
        """whether the follower was asked what it lacks, and has rejected nothing since"""
        self.transfer: Transfer | None = None
        """the snapshot that is being sent to the follower"""
        self._chunk_round = 0
        self._chunk_passed_ns: int | None = None
        """the round in which its last chunk left, and when the follower first responded to a later one"""
        self.answered_ns = LONG_AGO
        """when the follower last responded to a heartbeat"""
        self.acknowledged_ns = LONG_AGO
        """when it last acknowledged entries"""
        self.busy_ns = LONG_AGO
        self._busy_round = 0
        """until when large messages may delay its responses, and the heartbeat round in which the last one left"""
        self._longest_pause_ns = 0
        """the longest time that one of those messages may take"""
        self.repair_round: int | None = None
        """the round in which large entries were sent after a rejection, until the follower responds to a later one"""
        self.repair_prev = 0
        """the entry before those that were sent after the last rejection"""
        self.lacked_ns = LONG_AGO
        """when the follower last asked for a snapshot in place of its damaged ones, as it does at each heartbeat"""
        self.version = 0
        self.fresh = False
        """``version`` and ``fresh``: what its ``HeartbeatReply`` reported"""

    def rejoin(self, next_index: int) -> None:
        """Start over with a node that was added to the cluster during this term."""
        self.next = next_index
        self.match = self._match_at_tick = 0

    def expect_pause(self, now_ns: int, pause_ns: int, round_: int) -> None:
        """Note a large message to or from the follower, which queues behind the earlier ones."""
        self._longest_pause_ns = max(pause_ns, self._longest_pause_ns if now_ns < self.busy_ns else 0)
        self.busy_ns = max(self.busy_ns, now_ns) + pause_ns
        self._busy_round = round_

    def is_busy(self, now_ns: int, timeout_ns: int) -> bool:
        """Return whether large messages can explain the follower's silence.

        It responds between any two, so however many are queued, they explain only the longest pause.
        """
        silence_ns = now_ns - max(self.answered_ns, self.acknowledged_ns)
        return now_ns < self.busy_ns and silence_ns < self._longest_pause_ns + timeout_ns

    def responded(self, now_ns: int, round_: int, timeout_ns: int) -> None:
        """Note a response to a heartbeat. After a large message, those that queued up get one more timeout."""
        self.answered_ns = now_ns
        if self.repair_round is not None and round_ > self.repair_round:
            self.repair_round = None
        if round_ > self._busy_round:
            self.busy_ns = min(self.busy_ns, now_ns + timeout_ns)
        if self._chunk_passed_ns is None and round_ > self._chunk_round:
            self._chunk_passed_ns = now_ns

    def sent_chunk(self, round_: int) -> None:
        self._chunk_round, self._chunk_passed_ns = round_, None

    def is_chunk_overdue(self, now_ns: int, timeout_ns: int) -> bool:
        """Return whether the follower has had a timeout to acknowledge the chunk in flight, and still responds.

        On a busy link, that time begins with its response to a heartbeat that followed the chunk. The chunk has then
        arrived or is lost, whatever other large messages are on their way.
        """
        assert self.transfer is not None
        since_ns = self._chunk_passed_ns if self.is_busy(now_ns, timeout_ns) else self.transfer.sent_ns
        return since_ns is not None and self.answered_ns - since_ns >= timeout_ns

    def acknowledge(self, index: int) -> bool:
        """Note that the follower has the log up to ``index``. Return whether that is news."""
        if index <= self.match:
            return False
        self.match = index
        self.next = max(self.next, index + 1)
        return True

    def is_repairing(self, hint: int) -> bool:
        """Return whether large entries are on their way that begin as early as a rejection's ``hint`` asks for.

        An earlier hint means that the follower cannot append them, as when its log diverges over several terms.
        """
        return self.repair_round is not None and max(hint, self.match) >= self.repair_prev

    def reject(self, rejected: int, hint: int) -> bool:
        """Rewind after a failed consistency check at index ``rejected``. Return False if the rejection is stale.

        It is stale if the follower has acknowledged that entry since. The follower's ``hint`` skips a whole term, so
        it can be below the match index even if the rejection is not stale (etcd's ``MaybeDecrTo``). Earlier
        releases do not say what they rejected, so the first rejection after a probe always counts.
        """
        if self.is_repairing(hint):
            return False
        resume = max(hint, self.match) + 1
        if (rejected <= self.match and hint < self.match and not self.probed) or resume >= self.next:
            return False
        self.next, self.probed = resume, False
        return True

    def tick(self, sent: int) -> bool:
        """Return True if the follower lacks entries up to ``sent`` and got none since the last tick."""
        stalled = self.match == self._match_at_tick and self.match < sent
        self._match_at_tick = self.match
        return stalled

    def first_unacknowledged(self, term_start: int) -> int:
        """Return the first entry that may have been lost on its way to the follower."""
        return self.match + 1 if self.match else min(self.next, term_start)

    def stop_transfer(self) -> None:
        if self.transfer is not None:
            self.transfer.close()
            self.transfer = None


class Followers(dict[str, Progress]):
    """The progress of each node that has been a leader's peer in its current term."""

    __slots__ = ("_marked", "_marked_ns", "committed_ns", "due", "last_at_tick", "since_ns")

    def __init__(self, peers: Iterable[str] = (), next_index: int = 1, now_ns: int = 0) -> None:
        super().__init__((peer, Progress(next_index)) for peer in peers)
        self.since_ns = now_ns
        """when the leader was elected"""
        self.last_at_tick = 0
        """the end of the leader's log at its last heartbeat tick"""
        self.due = 0
        """an entry that is at least an election timeout old. A voter that has not stored it lags"""
        self.committed_ns = LONG_AGO
        """when the leader last committed an entry"""
        self._marked, self._marked_ns = 0, now_ns

    def tick(self, last_index: int, now_ns: int, timeout_ns: int) -> None:
        """Note the end of the leader's log at a heartbeat tick."""
        self.last_at_tick = last_index
        if now_ns - self._marked_ns >= timeout_ns:
            self.due, self._marked, self._marked_ns = self._marked, last_index, now_ns

    def change(self, before: tuple[str, ...], peers: tuple[str, ...], next_index: int) -> None:
        """Follow a membership change that replaced the peers ``before``."""
        for peer in peers:
            if peer not in before:
                self.setdefault(peer, Progress(next_index)).rejoin(next_index)
        for peer in before:
            if peer not in peers:
                self[peer].stop_transfer()

    def stop_transfers(self) -> None:
        for progress in self.values():
            progress.stop_transfer()


class OwnWrites:
    """A leader's progress on its own disk, which it writes in parallel with replication (thesis 10.2.1)."""

    __slots__ = ("_unstored", "match", "unsaved")

    def __init__(self) -> None:
        self.match = 0
        """the last entry that is durable"""
        self.unsaved = 0
        """the first entry that was appended and not yet handed to the disk; 0: none"""
        self._unstored: deque[tuple[int, int]] = deque()

    def saving(self, token: int, last_index: int) -> None:
        """Note that the write ``token`` has all entries up to ``last_index``."""
        self.unsaved = 0
        self._unstored.append((token, last_index))

    def stored(self, token: int) -> None:
        while self._unstored and self._unstored[0][0] <= token:
            self.match = max(self.match, self._unstored.popleft()[1])

    def forget(self) -> None:
        self.match = 0
        self._unstored.clear()


class HandOver:
    """The leadership transfers of one term (thesis 3.10)."""

    __slots__ = ("_until_ns", "asked", "successor")

    def __init__(self) -> None:
        self.successor = ""
        """the target of the transfer in progress; "" if there is none"""
        self._until_ns = 0
        self.asked = False
        """whether ``TakeOver`` was sent. The others may then vote at any time, so the leader has no lease any more"""

    def begin(self, successor: str, until_ns: int) -> None:
        self.successor, self._until_ns = successor, until_ns

    def expire(self, now_ns: int) -> None:
        """Abort the transfer if it has timed out."""
        if now_ns > self._until_ns:
            self.successor = ""
