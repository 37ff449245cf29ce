"""Planted bugs of the hybrid. Each weakens one guard."""

from __future__ import annotations

from fleet.board import Board
from fleet.hybrid.node import Hybrid
from fleet.hybrid.relay import Relay, Relayed
from fleet.hybrid.voter import Voter
from fleet.member import ACQUIRING
from nodes.description import Bug
from nodes.kernel import Reply
from nodes.raft.configurations import Configuration


class HastyVoter(Voter):
    def _is_lost(self, voter: str) -> bool:
        return self.edge.lasted(voter, self.now_ns)[0] != "alive"

    def _commits_without(self, members: Configuration, voter: str) -> bool:
        return self._has_quorum_without(members, voter)  # most suspicions would not outlast a no-op


class ReplacesSuspects(Hybrid):
    voter_type = HastyVoter


class CarelessVoter(Voter):
    def _is_healthy(self, name: str) -> bool:
        del name
        return True


class PromotesAnybody(Hybrid):
    voter_type = CarelessVoter


class TrustingVoter(Voter):
    def _has_stored(self, voter: str, index: int) -> bool:
        del voter, index
        return True


class IgnoresLag(Hybrid):
    voter_type = TrustingVoter


class GrantingRelay(Relay):
    def _reject(self, client: str, msg_id: int, request: Relayed) -> None:
        if request.body["type"] in ACQUIRING and request.body.get("name"):
            self.out.append(Reply(client, msg_id, Board().apply(request.body)))
        else:
            super()._reject(client, msg_id, request)


class GrantsWhileCutOff(Hybrid):
    relay_type = GrantingRelay


BUGS: dict[str, Bug] = {
    bug.name: bug
    for bug in (
        Bug("replaces-suspects", 1, "a voter is replaced as soon as gossip suspects it",
            ReplacesSuspects, (("voter-replacement", "healthy-voter-replaced"),), "partition",
            client_symptom=False),
        Bug("promotes-anybody", 2, "a node is promoted to voter without a health check",
            PromotesAnybody, (("voter-replacement", "dead-node-promoted"),), "kill",
            client_symptom=False),
        Bug("grants-while-cut-off", 3, "a node that is cut off from the voters grants a claim itself",
            GrantsWhileCutOff, (("lock", "two-holders"),), "partition", client_symptom=True),
        Bug("ignores-lag", 4, "a dead voter is removed although the disk of another voter hangs",
            IgnoresLag, (("voter-replacement", "removal-without-quorum"),), "disk", client_symptom=False),
    )
}  # fmt: skip
