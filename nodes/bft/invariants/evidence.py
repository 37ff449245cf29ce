"""Checks that a node records only authentic statements, and reports exactly those that prove an offense."""

from __future__ import annotations

from nodes.bft.invariants.authenticity import Signatures
from nodes.bft.invariants.observed import Observed, name_of
from nodes.bft.messages import (
    PRECOMMIT,
    PREVOTE,
    Statement,
)
from nodes.bft.vote_log import STATEMENTS
from nodes.kernel import (
    Trace,
)


def _is_offense(one: Statement, other: Statement) -> bool:
    """Return whether two statements show equivocation or amnesia, as nodes/bft/README.md defines them."""
    first, second = (one, other) if one.round <= other.round else (other, one)
    if (one.by, one.height) != (other.by, other.height):
        return False
    if first.round == second.round:
        return one.kind == other.kind and (one.value, one.valid_round) != (other.value, other.valid_round)
    is_change = len({None, one.value, other.value}) == 3
    return (
        is_change and (first.kind, second.kind) == (PRECOMMIT, PREVOTE) and second.valid_round < first.round
    )


class Evidence:
    """The statements of Byzantine nodes that one process has received at its present height."""

    def __init__(self, seen: Observed, signatures: Signatures) -> None:
        self._seen, self._signatures = seen, signatures
        self._height = 0
        self._heard: dict[str, list[Statement]] = {}
        self._accused: set[str] = set()
        self.unreported: set[str] = set()
        """the nodes against which it has a proof, and has reported none"""
        self.suspects: set[str] = set()
        """the peers from which it has got a message that no honest node has sent"""

    def receive(self, said: Statement) -> None:
        if said.height != self._seen.height or said.by in self._accused:
            return
        if said.height != self._height:
            self._height, self._heard = said.height, {}
        heard = self._heard.setdefault(said.by, [])
        if said not in heard and len(heard) < STATEMENTS // 4:
            if any(_is_offense(said, other) for other in heard):
                self.unreported.add(said.by)
            heard.append(said)

    def trace(self, effect: Trace) -> None:
        if effect.kind == "heard":
            said = Statement(**effect.data)
            assert self._signatures.is_statement(said), f"the node accepted a forged {name_of(said)}"
        elif effect.kind == "refused":
            for peer in effect.data["from"]:
                assert peer in self.suspects, f"the node refused an honest message of {peer} as invalid"
        elif effect.kind == "conflict":
            one, other = (Statement(**data) for data in effect.data["statements"])
            assert _is_offense(one, other), f"the node accused {one.by} with statements that do not conflict"
            self._accused.add(one.by)
            self.unreported.discard(one.by)
