"""Re-exports Raft's planted bugs for plug-ins. Each protocol defines its own in ``nodes/<protocol>/bugs.py``."""

from __future__ import annotations

from nodes.description import Bug
from nodes.raft.bugs import (
    BUGS,
    AcknowledgesBeforeSync,
    AlwaysTruncates,
    CommitsEarlierTerms,
    IndexBeforeTerm,
    NoChecksums,
    NoSessions,
    ReadsBeforeOwnCommit,
    RotTakenForATornTail,
    ShortReadQuorum,
    VoteNotPersisted,
)

__all__ = [
    "BUGS",
    "AcknowledgesBeforeSync",
    "AlwaysTruncates",
    "Bug",
    "CommitsEarlierTerms",
    "IndexBeforeTerm",
    "NoChecksums",
    "NoSessions",
    "ReadsBeforeOwnCommit",
    "RotTakenForATornTail",
    "ShortReadQuorum",
    "VoteNotPersisted",
]
