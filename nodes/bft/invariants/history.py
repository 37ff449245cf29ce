"""Checks that a node takes, certifies, logs, lends and prunes snapshots, and can recover all that it has decided."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from nodes.bft.core import HELD_BYTES
from nodes.bft.invariants.observed import Observed
from nodes.bft.ledger import CERTIFICATE_BYTES
from nodes.bft.messages import (
    PRECOMMIT,
    Certificate,
    Checkpoint,
    Chunk,
    ChunkRequest,
    Decided,
    Locked,
    Offer,
    Proposal,
    chunk_digest,
    content_of,
    digest_of,
    size_of,
    value_of,
)
from nodes.design_choices import departs

LOAN_MAX = 4
"""a loan must end before its decisions have this many times the size that makes a snapshot due"""
RECOUNTED = 8
"""the size of the history is recounted while it has at most this many decisions"""


def certifies(proof: Certificate, height: int, digests: Sequence[str], quorum: int) -> bool:
    """Return whether a certificate with authentic votes proves a snapshot."""
    return (
        proof.kind == PRECOMMIT
        and len(proof.signatures) >= quorum
        and proof.state == digest_of(height, digests)
    )


def _cost(decided: Certificate) -> int:
    return size_of(decided.batch) + CERTIFICATE_BYTES


class History:
    """The duties of one process towards its log and its ledger."""

    def __init__(self, seen: Observed) -> None:
        self._seen, self._core = seen, seen.core
        self._logged = self._checkpoint = 0
        """the height that a replay of its log reaches, and that of the snapshot with which the log begins"""
        self._batches: set[tuple[int, str]] = set()
        """(height, value) of the locks in its log"""
        self._requested: set[int] = set()
        """the heights of the snapshots that peers have asked for"""
        self._loans: dict[str, tuple[int, int]] = {}
        """peer -> the height of the snapshot that it certainly still needs, and the cost of the later decisions"""

    def log(self, record: Any, *, is_new: bool) -> None:
        """Note a record that the process has written or recovered."""
        if type(record) is Locked:
            self._batches.add((record.certificate.height, record.certificate.value))
        elif type(record) is Checkpoint:
            self._logged = self._checkpoint = record.height
            self._batches.clear()
            if is_new and max(map(len, record.chunks)) > self._core.config.chunk_chars:
                departs("the node's snapshot had a chunk of more than `chunk_chars` characters")
            assert certifies(
                record.proof, record.height, [*map(chunk_digest, record.chunks)], self._seen.quorum
            ), f"the node logged a snapshot for height {record.height} that no quorum had certified"
        elif type(record) is Decided and (decided := record.certificate).height == self._logged + 1:
            self._logged += 1
            if is_new and not decided.batch and (decided.height, decided.value) not in self._batches:
                assert value_of(*content_of(decided)) == decided.value, (
                    f"the node logged the decision for height {decided.height}, but never its batch"
                )

    def receive_request(self, peer: str, m: ChunkRequest) -> None:
        ledger = self._core.ledger
        self._requested.add(m.height)
        if peer in self._loans and self._loans[peer][0] == m.height:
            return
        self._loans.pop(peer, None)
        if self._core.height == self._seen.height and any(one.height == m.height for one in ledger.certified):
            self._loans[peer] = m.height, sum(_cost(d) for d in ledger.decisions if d.height > m.height)

    def receive_height(self, peer: str, height: int) -> None:
        if peer in self._loans and height > self._loans[peer][0]:
            del self._loans[peer]

    def offer(self, peers: Sequence[str], m: Offer, *, alone: bool) -> None:
        """An offer has its proof. A newer one than a peer is downloading would make that peer start again."""
        assert certifies(m.proof, m.height, m.chunks, self._seen.quorum), (
            f"the node offered a snapshot for height {m.height} that its proof did not certify"
        )
        for peer in peers if alone and self._core.height == self._seen.height else ():
            if peer in self._loans and self._loans[peer][0] != m.height:
                departs(f"the node offered {peer} another snapshot than the one that it was downloading")

    def serve(self, m: Chunk) -> None:
        for held in self._core.ledger.certified if self._core.height == self._seen.height else ():
            assert held.height != m.height or held.chunks[m.number : m.number + 1] == (m.text,), (
                f"the node sent a false chunk of its snapshot for height {m.height}"
            )

    def propose(self, m: Proposal) -> None:
        """The first round names a snapshot that is due. An early one waits until all peers can follow it."""
        ledger, seen = self._core.ledger, self._seen
        versions = [status.version for status in seen.statuses.values()]
        is_upgraded = len(versions) == len(seen.peers) and min(versions, default=1) >= 1
        if not m.state:
            if not m.statement.round and (ledger.pending or (is_upgraded and ledger.is_overgrown)):
                departs(
                    f"the node's proposal for height {m.statement.height} did not name the snapshot that was due"
                )
        elif ledger.pending is None:
            may_follow = 0 not in versions and seen.may_all_be_upgraded()
            if not ledger.is_overgrown or (not may_follow and ledger.history_bytes < HELD_BYTES):
                departs(
                    "the node proposed an early snapshot that was not due, or that a peer could not follow"
                )

    def settle(self) -> None:
        """Check the ledger after a start or a change of height."""
        ledger = self._core.ledger
        self._batches = {lock for lock in self._batches if lock[0] > ledger.height}
        assert ledger.height == self._logged, (
            f"the node's ledger was at height {ledger.height}, but its log led to height {self._logged}"
        )
        heights = [checkpoint.height for checkpoint in ledger.certified]
        pruned = ledger.height - len(ledger.decisions)
        if pruned > min(heights, default=0) or not all(d.height == pruned + 1 for d in ledger.decisions[:1]):
            departs("the node lacked decisions that follow its oldest snapshot")
        if len(heights) > 1 and pruned < heights[-2] and pruned not in self._requested:
            departs(
                f"the node kept the decisions from height {pruned + 1}, which precede its last two snapshots"
            )
        if (
            self._core.height != self._seen.height
            and ledger.decisions
            and ledger.decisions[-1].state
            and (
                not heights
                or ledger.certified[-1].proof.height != ledger.height
                or self._checkpoint != heights[-1]
            )
        ):
            departs(f"the node did not keep and log the snapshot that height {ledger.height} certified")
        self._check_schedule()
        if len(heights) > 1 and pruned < heights[-2] and ledger.certified[-1].proof.height == ledger.height:
            most = max(self._core.config.snapshot_bytes, sum(map(len, ledger.certified[-1].chunks)) // 2)
            if sum(map(_cost, ledger.decisions)) > LOAN_MAX * most:
                departs(
                    f"the node kept the snapshot for height {pruned} for a peer far beyond the limit of a loan"
                )
        self._check_loans()

    def _check_schedule(self) -> None:
        ledger, config = self._core.ledger, self._core.config
        latest = ledger.certified[-1] if ledger.certified else None
        since = ledger.height - (latest.proof.height if latest else 0)
        if (ledger.pending is not None) != (since >= config.snapshot_heights):
            departs(
                f"the node had {'a' if ledger.pending else 'no'} new snapshot {since} heights after a certification"
            )
        if ledger.pending is None and since <= RECOUNTED:
            size = sum(size_of(d.batch) for d in ledger.decisions[-since:]) if since > 0 else 0
            most = max(config.snapshot_bytes, sum(map(len, latest.chunks)) // 2 if latest else 0)
            if size != most and ledger.is_overgrown != (size > most):
                departs(
                    f"the node misjudged whether a snapshot was due after {size} bytes; the limit was {most}"
                )
        if ledger.is_overgrown and latest and ledger.history_bytes < sum(map(len, latest.chunks)) // 2:
            departs("a snapshot was due although the history had less than half the size of the last one")

    def _check_loans(self) -> None:
        core, ledger = self._core, self._core.ledger
        loans, self._loans = self._loans, {}
        if core.height != self._seen.height + 1 or not ledger.decisions:
            return
        for peer, (height, before) in loans.items():
            if (cost := before + _cost(ledger.decisions[-1])) < 2 * core.config.snapshot_bytes:
                self._loans[peer] = height, cost
                if ledger.chunk(height, 0) is None or ledger.decisions[0].height > height + 1:
                    departs(
                        f"the node discarded the snapshot for height {height} or its sequel, which {peer} needed"
                    )
