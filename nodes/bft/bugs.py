"""Tendermint with one check removed or weakened, for ``splitbrain bugs``. Most bugs need a Byzantine member."""

from __future__ import annotations

from typing import Any

from nodes.bft.core import Tendermint
from nodes.bft.member import Member
from nodes.bft.messages import NO_ROUND, Statement
from nodes.bft.state_sync import StateSync
from nodes.bft.vote_log import VoteLog
from nodes.description import Bug


class QuorumOf2f(Tendermint):
    def _quorum(self) -> int:
        return max(1, 2 * self.liars_max)


class LockIgnored(Tendermint):
    def _may_prevote(self, valid_round: int) -> bool:  # noqa: ARG002
        return True


class UnlocksOnStaleProof(Tendermint):
    def _may_prevote(self, valid_round: int) -> bool:
        return self.locked_round == NO_ROUND or valid_round > NO_ROUND


class HidesItsLock(Tendermint):
    def _shares_locks(self) -> bool:
        return False


class CountsVotesTwice(Tendermint):
    def _is_repeated(self, new: Statement) -> bool:  # noqa: ARG002
        return False


class BelievesValidRounds(Tendermint):
    def _is_proved(self, valid_round: int, value: str | None) -> bool:  # noqa: ARG002
        return True


class BelievesChunks(StateSync):
    def _is_chunk(self, digest: str, text: str) -> bool:  # noqa: ARG002
        return True


class TakesAnyState(Tendermint):
    state_sync = BelievesChunks


class AccusesAcrossRounds(VoteLog):
    def _equivocate(self, one: Statement, other: Statement) -> bool:
        return one.kind == other.kind and one.value != other.value


def _member(core: type[Tendermint]) -> type[Member]:
    return type(core.__name__, (Member,), {"protocol": core})


class ChecksNoSignatures(Member):
    def _is_signature(self, key: str, signature: str, message: bytes) -> bool:  # noqa: ARG002
        return True


class Accuser(Member):
    vote_log: Any = AccusesAcrossRounds


FORK = ("bft-agreement", "fork")
UNCERTIFIED = ("bft-agreement", "uncertified")
FORGETS = ("accountability", "amnesia")
UNPROVED = ("accountability", "unproved")

BUGS: dict[str, Bug] = {
    bug.name: bug
    for bug in (
        Bug("short-quorum", 32, "2f matching votes are treated as a quorum",
            _member(QuorumOf2f), (UNCERTIFIED, FORK), "byzantine", client_symptom=True),
        Bug("lock-ignored", 33, "a locked node prevotes for any valid proposal",
            _member(LockIgnored), (FORGETS,), "byzantine", client_symptom=True),
        Bug("stale-unlock", 34, "a node unlocks after seeing a quorum of prevotes that predates its lock",
            _member(UnlocksOnStaleProof), (FORGETS,), "byzantine", client_symptom=True),
        Bug("hidden-lock", 35, "a node does not forward the quorum of prevotes that justifies its lock",
            _member(HidesItsLock), (("bft-progress", "too-many-rounds"),), "byzantine", client_symptom=False),
        Bug("votes-counted-twice", 36, "a duplicate vote is counted again",
            _member(CountsVotesTwice), (UNCERTIFIED,), "byzantine",
            client_symptom=False),
        Bug("unchecked-signatures", 37, "signatures are not verified",
            ChecksNoSignatures, (("accountability", "forged"),), "byzantine", client_symptom=False),
        Bug("unproved-valid-round", 38,
            "a proposal's `valid_round` is trusted without a quorum of prevotes from that round",
            _member(BelievesValidRounds), (UNPROVED,), "byzantine", client_symptom=True),
        Bug("accuses-across-rounds", 39, "votes from different rounds are treated as proof of equivocation",
            Accuser, (("accountability", "framed"),), "byzantine", client_symptom=False),
        Bug("unverified-state", 40, "snapshot chunks are accepted without verifying their digests",
            _member(TakesAnyState), (("state-divergence", "state-divergence"),), "byzantine", client_symptom=False),
    )
}  # fmt: skip
