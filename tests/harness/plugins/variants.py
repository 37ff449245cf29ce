"""Plug-ins that change Raft, as other people would write them."""

from __future__ import annotations

from typing import Any

import msgspec

from nodes.description import System
from nodes.raft.core import Raft, RaftConfig
from nodes.raft.messages import RaftMessage, RaftRecord
from nodes.raft.system import SYSTEM as RAFT


def made(core: type[Raft]) -> Any:
    return lambda node, nodes, _bug, config: core(node, nodes, msgspec.convert(config, RaftConfig))


class VotesForAll(Raft):
    """A member that votes more than once in a term, so two can win it. Clients notice only if they ask both."""

    def _on_request_vote(self, src: str, m: Any) -> None:
        self.vote = None
        super()._on_request_vote(src, m)


class ForgetsItsVote(Raft):
    """A member that may vote again in the same term after a restart."""

    def _save_hard_state(self) -> None:
        pass


class KeepsItsOwn(Raft):
    """A follower that keeps its own entry on a conflict: the leader sends again without end, and it rejects."""

    def _first_new(self, prev_index: int, entries: tuple[Any, ...]) -> int:
        return min(len(entries), max(0, self.log.last_index - prev_index))


TWO_LEADERS = msgspec.structs.replace(RAFT, name="two-leaders", build=made(VotesForAll))
STORMY = msgspec.structs.replace(RAFT, name="stormy", build=made(KeepsItsOwn))

# the fields of a plug-in written before descriptions could name monitors
BY_HAND = System(
    name="by-hand",
    build=made(ForgetsItsVote),
    messages=RaftMessage,
    records=RaftRecord,
    requests=frozenset({"read", "write", "cas"}),
    sessions=True,
)
