"""Checks that a node counts what it receives, applies each enabled rule of the paper, and waits only with a timer.

Line numbers refer to Algorithm 1 of the paper.
"""

# ruff: noqa: PT018  each assertion is one rule with one message
from __future__ import annotations

from nodes.bft.invariants.observed import Observed, is_board, name_of
from nodes.bft.messages import (
    NO_ROUND,
    PRECOMMIT,
    PREVOTE,
    PROPOSAL,
    Statement,
)
from nodes.bft.rules import PROPOSE
from nodes.description import Host
from nodes.design_choices import departs


class Progress:
    """The duties of one process in consensus."""

    def __init__(self, seen: Observed, host: Host | None) -> None:
        self._seen, self._core, self._host = seen, seen.core, host
        self._arrived: list[Statement] = []
        """the statements that it must have taken in by the end of the step"""
        self._ahead: dict[tuple[str, str], Statement] = {}
        """(author, kind) -> the latest statement for a round or height that it has not reached"""
        self._just_fired = False
        self.has_news = True
        """whether anything has happened since the last check that can enable a rule"""
        self._enter_height()

    def _enter_height(self) -> None:
        self._unsynced = [
            s for s in self._seen.signed.get(self._core.height, {}).values() if s.kind != PROPOSAL
        ]
        """its own statements, which it must count once they are durable"""
        self._speakers: set[str] = set()
        self._quorums: dict[int, str | None] = {}
        """round -> what a quorum has prevoted in it"""
        self._may_sleep = False
        """whether its clock has made a block due since the last timer. Then the next timer wakes it, not a vote"""

    def receive(self, said: Statement) -> None:
        """Note a vote, or a proposal of the right proposer."""
        place, self.has_news = (said.height, said.round), True
        if place <= (self._seen.height, self._seen.round):
            self._arrived.append(said)
        elif (kept := self._ahead.get((said.by, said.kind))) is None or place > (kept.height, kept.round):
            self._ahead[said.by, said.kind] = said

    def fire(self) -> None:
        self.has_news = self._just_fired = True

    def sign(self, said: Statement) -> None:
        """A proposer repeats its valid value (line 16)."""
        valid = self._seen.valid
        self._unsynced.append(said)
        if said.kind == PROPOSAL:
            assert valid is None or valid.height != said.height or said.valid_round >= valid.round, (
                f"the node signed a {name_of(said)} that ignored its valid value"
            )

    def _lacks_timer(self, name: str) -> bool:
        return self._host is not None and name not in self._host.timers

    def settle(self) -> None:
        """Check the state after a step."""
        core, seen = self._core, self._seen
        if core.height != seen.height:
            self._enter_height()
        if self._ahead:
            self._look_ahead()
        if self._unsynced and seen.stored >= seen.written:
            self._arrived += self._unsynced
            self._unsynced = []
        while self._arrived:
            if (said := self._arrived.pop()).height == core.height:
                self._speakers.add(said.by)
                if said.kind != PROPOSAL:
                    self._check_vote(said)
        self._may_sleep = not self._just_fired and (self._may_sleep or self._is_block_due())
        self._check_step()
        self.has_news = self._just_fired = False

    def _is_block_due(self) -> bool:
        """Return whether the time alone calls for a block, as when a lease on the board ends."""
        core = self._core
        return is_board(core) and core.ledger.is_due(core._clock_ms)  # noqa: SLF001

    def _look_ahead(self) -> None:
        core, later = self._core, set()
        for key, said in [*self._ahead.items()]:
            if (said.height, said.round) <= (core.height, core.round):
                self._arrived.append(self._ahead.pop(key))
            elif said.height == core.height:
                later.add(said.by)
        assert len(later) <= self._seen.f, (  # line 55
            f"the node stayed in round {core.round}, although f+1 nodes were in later rounds"
        )

    def _check_vote(self, said: Statement) -> None:
        core, quorum = self._core, self._seen.quorum
        votes = core.tally.said(said.round, said.kind)
        count = [vote.by for vote in votes].count(said.by)
        assert count == 1 or (
            not count and said.value is None and said.round < core.round and said.by != core.id
        ), f"the node counted {count} votes of {said.by} after its {name_of(said)}"
        if len(votes) < quorum:
            return
        if [(vote.value, vote.valid_round) for vote in votes].count((said.value, said.valid_round)) >= quorum:
            assert (said.round, said.kind) in core.tally.agreed, (
                f"the node overlooked a quorum ({name_of(said)})"
            )
            if said.kind == PREVOTE:
                self._quorums[said.round] = said.value

    def _check_step(self) -> None:
        core, seen = self._core, self._seen
        has_work = len(self._speakers) > seen.f or len(core.pool) > 0
        if self._lacks_timer("status") or (has_work and core.resting):
            departs("the node had no timer for its next tick, or rested although it had work")
        if core.step == PROPOSE:
            self._check_propose_step(has_work=has_work)
        elif core.step == PREVOTE:
            agreed = self._quorums.get(core.round, "")
            assert agreed is not None and agreed not in core.values, (  # lines 36 and 44
                f"the node did not precommit in round {core.round}, although it had a quorum of equal prevotes"
            )
            if len(core.tally.said(core.round, PREVOTE)) >= seen.quorum:  # line 34
                self._check_timer(PREVOTE)
        if len(core.tally.said(core.round, PRECOMMIT)) >= seen.quorum:  # line 47
            self._check_timer(PRECOMMIT)

    def _check_propose_step(self, *, has_work: bool) -> None:
        core = self._core
        if (proposal := core.proposals.get(core.round)) is not None:  # lines 22 and 28
            said = proposal.statement
            is_proved = said.value in core.values and self._quorums.get(said.valid_round) == said.value
            assert said.valid_round != NO_ROUND and not is_proved, (
                f"the node did not vote on the {name_of(said)}"
            )
        is_asleep = self._may_sleep and not core.pool and core.timed.get(PROPOSE) != core.round
        if has_work and not is_asleep:  # lines 14 to 21
            self._check_timer(PROPOSE)

    def _check_timer(self, name: str) -> None:
        """A timer of an earlier round hides a missing one only until it fires."""
        core = self._core
        if self._lacks_timer(name):
            departs(f"the node waited in round {core.round} of height {core.height} without a {name} timer")
