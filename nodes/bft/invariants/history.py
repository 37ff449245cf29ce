"""Checks that a node certifies, logs and prunes snapshots."""

from __future__ import annotations

from collections.abc import Sequence

from nodes.bft.invariants.observed import Observed
from nodes.bft.messages import (
    PRECOMMIT,
    Certificate,
    Checkpoint,
    chunk_digest,
    digest_of,
)
from nodes.design_choices import departs


def certifies(proof: Certificate, height: int, digests: Sequence[str], quorum: int) -> bool:
    """Return whether a certificate with authentic votes proves a snapshot."""
    return (
        proof.kind == PRECOMMIT
        and len(proof.signatures) >= quorum
        and proof.state == digest_of(height, digests)
    )


class History:
    """The duties of one process towards its log and its ledger."""

    def __init__(self, seen: Observed) -> None:
        self._seen, self._core = seen, seen.core
        self._checkpoint = ledger.certified[-1].height if (ledger := seen.core.ledger).certified else 0
        """the height of the latest snapshot that it has logged"""
        self.requested: set[int] = set()
        """the heights of the snapshots that peers have asked for"""

    def log(self, record: Checkpoint) -> None:
        self._checkpoint, digests = record.height, [*map(chunk_digest, record.chunks)]
        assert certifies(record.proof, record.height, digests, self._seen.quorum), (
            f"the node logged a snapshot for height {record.height} that no quorum had certified"
        )

    def settle(self) -> None:
        """Check the ledger after a change of height."""
        ledger = self._core.ledger
        heights = [checkpoint.height for checkpoint in ledger.certified]
        pruned = ledger.height - len(ledger.decisions)
        if len(heights) > 1 and pruned < heights[-2] and pruned not in self.requested:
            departs(
                f"the node kept the decisions from height {pruned + 1}, which precede its last two snapshots"
            )
        is_kept = heights[-1:] == [self._checkpoint] and ledger.certified[-1].proof.height == ledger.height
        if ledger.decisions and ledger.decisions[-1].state and not is_kept:
            departs(f"the node did not keep and log the snapshot that height {ledger.height} certified")
        if (
            ledger.is_overgrown
            and heights
            and ledger.history_bytes < sum(map(len, ledger.certified[-1].chunks)) // 2
        ):
            departs("a snapshot was due although the history had less than half the size of the last one")
