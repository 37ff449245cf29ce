"""Variants of the built-in protocols that make other design choices.

    splitbrain test --system benchmarks/correct_variants.py:EAGER_COMMIT

They were written without sight of the invariants. That they are correct is model-labelled: each class gives the
argument.
"""

from __future__ import annotations

from typing import Any

from msgspec.structs import replace

from nodes import kernel
from nodes.bft.config import BftConfig
from nodes.bft.core import Tendermint
from nodes.bft.member import Member
from nodes.bft.messages import PREVOTE
from nodes.bft.system import SYSTEM as BFT
from nodes.description import System, builder
from nodes.gossip.config import GossipConfig
from nodes.gossip.core import Gossip
from nodes.gossip.detector import Detector
from nodes.gossip.messages import News
from nodes.gossip.system import SYSTEM as GOSSIP
from nodes.raft.config import RaftConfig
from nodes.raft.core import LEADER, Raft
from nodes.raft.system import SYSTEM as RAFT


class EagerCommit(Raft):
    """The leader announces a commit at once if no later entry is waiting, instead of at its next tick.

    Raft allows a heartbeat at any time. These repeat the current round's number, so a response confirms leadership
    only as of that round's start, which is all that reads and leases assume.
    """

    def _advance_commit(self) -> None:
        before = self.commit
        super()._advance_commit()
        if self.role is LEADER and before < self.commit == self.log.last_index:
            self._send_heartbeats(peer for peer in self.peers if not self._is_busy(peer))


class VoteForWinner(Raft):
    """A follower that has not voted in a term records its vote for that term's leader on hearing from it.

    It still votes at most once per term. The leader has won already, so the vote elects nobody and needs no
    comparison of logs. Its only effect is to refuse the term's other candidates, which cannot win.
    """

    def _accept_leader(self, leader: str, term: int) -> None:
        super()._accept_leader(leader, term)
        if self.vote is None:
            self.vote = leader
            self._save_hard_state()
            self._trace("vote", {"term": term, "for": leader})


class OldestFirstDetector(Detector):
    def __init__(self, *arguments: Any) -> None:
        super().__init__(*arguments)
        self._last_probed: dict[str, int] = {}

    def _next(self) -> str | None:
        members = self._membership.members
        last = self._last_probed = {name: self._last_probed.get(name, -1) for name in members.near}
        living = [name for name in last if members.may_reach(name, ("alive", "suspect"))]
        if not living:
            return None
        oldest = min(last[name] for name in living)
        due = [name for name in living if last[name] == oldest]
        target = due[self._choices.below(len(due))]
        last[target] = self._seq
        return target


class OldestFirst(Gossip):
    """Probes the neighbour that it has not probed for longest, and breaks ties at random.

    SWIM needs the order only to bound the time between two probes of a member. Among n neighbours this takes n
    periods, where a reshuffled list takes up to 2n - 1. Each member has its own random order, so the expected load
    stays even.
    """

    def _on_start(self, event: kernel.Start) -> None:
        super()._on_start(event)
        self.detector = OldestFirstDetector(self.membership, self.config, self.out, self.choices, self._ping)


class WarnsSuspect(Gossip):
    """After a probe period, tells each neighbour that it has just begun to suspect.

    Gossip could have brought the same claim to the suspect at that moment, and claims are idempotent. The message
    uses none of the claim's retransmissions and changes no timeout, so it only lets a living suspect refute sooner.
    """

    def _probe(self) -> None:
        members = self.members
        trusted = [name for name in members.near if members.may_reach(name, ("alive",))]
        super()._probe()
        for name in trusted:
            if members.may_reach(name, ("suspect",)):
                self.out.send(name, News((members.claim(name),), ()))


class EarlyNil(Tendermint):
    """Skips the prevote timeout if, when that would start, no value can reach a quorum in its tally any more.

    Safety never depends on a timeout's length, and a nil precommit leaves the lock as it is. Termination needs a
    round in which all honest members prevote the same value. They form a quorum, so this rule cannot apply in that
    round.
    """

    def _time(self, name: str, base_ms: int) -> bool:
        if name == PREVOTE and self.timed.get(name) != self.round and self._is_split():
            self.timed[name] = self.round
            self._time_out(name)
            return True
        return super()._time(name, base_ms)

    def _is_split(self) -> bool:
        unheard = len(self.members) - len(self.tally.said(self.round, PREVOTE))
        return unheard + self.tally.most_for_a_value(self.round, PREVOTE) < self.tally.quorum


class EarlyNilMember(Member):
    protocol = EarlyNil


def with_core(system: System, core: type, config: type) -> System:
    return replace(system, bugs={}, build=builder(system.name, core, config, {}))


EAGER_COMMIT = with_core(RAFT, EagerCommit, RaftConfig)
VOTE_FOR_WINNER = with_core(RAFT, VoteForWinner, RaftConfig)
OLDEST_FIRST = with_core(GOSSIP, OldestFirst, GossipConfig)
WARNS_SUSPECT = with_core(GOSSIP, WarnsSuspect, GossipConfig)
EARLY_NIL = with_core(BFT, EarlyNilMember, BftConfig)
