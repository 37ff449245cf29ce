"""Checks that a node counts what it receives, applies each enabled rule of the paper, and waits only with a timer.

Line numbers refer to Algorithm 1 of the paper.
"""

# ruff: noqa: PT018  each assertion is one rule with one message
from __future__ import annotations

import msgspec

from nodes.bft.invariants.authenticity import Signatures
from nodes.bft.invariants.observed import Observed, is_board, name_of
from nodes.bft.messages import (
    NO_ROUND,
    PRECOMMIT,
    PREVOTE,
    PROPOSAL,
    Certificate,
    Statement,
    size_of,
)
from nodes.bft.rules import MS, PROPOSE
from nodes.bft.transfers import LARGE_BYTES
from nodes.design_choices import departs
from nodes.kernel import (
    SetTimer,
)

RESTARTS_MAX = 2
"""how often a timeout may start again within a round. Without a limit, peers could put it off for ever"""
RECENT_TICKS = 10
"""a peer that was heard within this many ticks must not be presumed to be down"""
TIMERS = frozenset({PROPOSE, PREVOTE, PRECOMMIT, "status"})


class _Timer(msgspec.Struct):
    place: tuple[int, int]
    """the height and round after the step that set it"""
    delay_ms: int
    restarts: int
    is_checked: bool = False


class Progress:
    """The duties of one process in consensus."""

    def __init__(self, seen: Observed, signatures: Signatures) -> None:
        self._seen, self._core, self._signatures = seen, seen.core, signatures
        self._timers: dict[str, _Timer] = {}
        self._expired: dict[str, tuple[int, int]] = {}
        """timer -> the height and round for which it last fired"""
        self._arrived: list[Statement] = []
        """the statements that it must have taken in by the end of the step"""
        self._ahead: dict[tuple[str, str], Statement] = {}
        """(author, kind) -> the latest statement for a round or height that it has not reached"""
        self._just_set: set[str] = set()
        self._just_fired = False
        self._precommit_ms: dict[int, int] = {}
        """round -> its first precommit timeout in that round of any height"""
        self.has_news = True
        """whether anything has happened since the last check that can enable a rule"""
        self._enter_height()

    def _enter_height(self) -> None:
        self._unsynced = [
            s for s in self._seen.signed.get(self._core.height, {}).values() if s.kind != PROPOSAL
        ]
        """its own statements, which it must count once they are durable"""
        self._speakers: set[str] = set()
        self._values: set[str] = set()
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

    def receive_prevotes(self, proof: Certificate) -> None:
        core, seen = self._core, self._seen
        is_usable = len(proof.signatures) >= seen.quorum and (not proof.bare or proof.value in self._values)
        # After a download, it knows the snapshot's digest only at the height that certified it.
        may_be_unknown = proof.value not in core.values and any(
            c.proof.height > core.height for c in core.ledger.certified
        )
        if is_usable and not (proof.state and may_be_unknown) and proof.height == seen.height == core.height:
            self._quorums[proof.round], self.has_news = proof.value, True
            if core.valid is None or proof.round > min(core.round, core.valid.round):
                departs(
                    f"the node's round or valid round stayed behind a certificate that it received ({name_of(proof)})"
                )

    def set_timer(self, effect: SetTimer) -> None:
        place, old = (self._core.height, self._core.round), self._timers.get(effect.name)
        restarts = old.restarts + old.is_checked if old is not None and old.place == place else 0
        self._timers[effect.name] = _Timer(place, effect.delay_ns_min // MS, restarts)
        self._just_set.add(effect.name)
        self.has_news = True

    def end_timer(self, name: str, *, fired: bool) -> None:
        self.has_news = True
        self._just_fired |= fired
        if (timer := self._timers.pop(name, None)) is not None and fired:
            self._expired[name] = timer.place

    def sign(self, said: Statement) -> None:
        """A proposer repeats its valid value (line 16). A node votes nil only for a reason."""
        core, valid, place = self._core, self._seen.valid, (said.height, said.round)
        self._unsynced.append(said)
        if said.kind == PROPOSAL:
            assert valid is None or valid.height != said.height or said.valid_round >= valid.round, (
                f"the node signed a {name_of(said)} that ignored its valid value"
            )
        elif said.value in core.values and said.height == core.height and core.valid is None:
            if sum(map(size_of, core.values[said.value][0][:-1])) >= core.config.batch_bytes:
                departs(f"the node signed a {name_of(said)}, whose batch exceeded `batch_bytes`")
        elif said.value is None and place == (core.height, core.round):
            if said.kind == PREVOTE:
                if self._expired.get(PROPOSE) != place and (not self._may_reject()):
                    departs(
                        f"the node signed a {name_of(said)} with neither a timeout nor an unacceptable proposal"
                    )
            elif self._expired.get(PREVOTE) != place and self._may_agree():
                departs(
                    f"the node signed a {name_of(said)} before its timeout, while a value could still win"
                )

    def _may_reject(self) -> bool:
        core = self._core
        if (proposal := core.proposals.get(core.round)) is None:
            return False
        said = proposal.statement
        if said.value not in core.values:
            return True
        _, _, time = core.values[said.value]
        may_be_untimely = time is not None and said.valid_round == NO_ROUND
        return said.valid_round < core.locked_round or may_be_untimely

    def _may_agree(self) -> bool:
        """Return whether the missing prevotes of this round can complete a quorum for a value."""
        votes = self._core.tally.said(self._core.round, PREVOTE)
        claims = [(said.value, said.valid_round) for said in votes if said.value is not None]
        return (
            len(self._seen.members) - len(votes) + max(map(claims.count, claims), default=0)
            >= self._seen.quorum
        )

    def settle(self) -> None:
        """Check the state after a step."""
        core, seen = self._core, self._seen
        if core.height != seen.height:
            self._enter_height()
        elif core.round != seen.round and not all(
            seen.own(r, kind) for r in range(seen.round, core.round) for kind in (PREVOTE, PRECOMMIT)
        ):
            departs(
                f"the node entered round {core.round} without casting both votes in the rounds that it left"
            )
        if self._ahead:
            self._look_ahead()
        if self._unsynced and seen.stored >= seen.written:
            self._arrived += self._unsynced
            self._unsynced = []
        while self._arrived:
            if (said := self._arrived.pop()).height == core.height:
                self._speakers.add(said.by)
                (self._check_proposal if said.kind == PROPOSAL else self._check_vote)(said)
        if len(core.values) != len(self._values):
            self._values = set(core.values)
            assert all(self._signatures.is_content(*held) for held in core.values.items()), (
                "the node held a value as valid that had a false hash or a forged request"
            )
        self._may_sleep = not self._just_fired and (self._may_sleep or self._is_block_due())
        self._check_step()
        self._just_set.clear()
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

    def _check_proposal(self, said: Statement) -> None:
        core = self._core
        held = core.proposals.get(said.round)
        if held is None or held.statement.by != said.by:
            departs(f"the node did not keep the {name_of(said)}")
            return
        # Nodes may disagree on whether a snapshot is due, if it is early or one of them has just downloaded it.
        may_differ = core.ledger.is_overgrown or any(
            c.proof.height >= core.height for c in core.ledger.certified
        )
        if (
            self._signatures.honest.get(held.statement.signature)
            and not may_differ
            and held.statement.value not in core.values
        ):
            departs(f"the node rejected an honest node's {name_of(said)}")

    def _check_vote(self, said: Statement) -> None:
        core, quorum = self._core, self._seen.quorum
        votes = core.tally.said(said.round, said.kind)
        count = [vote.by for vote in votes].count(said.by)
        assert count == 1 or (
            not count and said.value is None and said.round < core.round and said.by != core.id
        ), f"the node counted {count} votes of {said.by} after its {name_of(said)}"
        if len(votes) < quorum:
            return
        assert all(vote.height == core.height for vote in votes), "the node counted a vote of another height"
        if [(vote.value, vote.valid_round) for vote in votes].count((said.value, said.valid_round)) >= quorum:
            assert (said.round, said.kind) in core.tally.agreed, (
                f"the node overlooked a quorum ({name_of(said)})"
            )
            if said.kind == PREVOTE:
                self._quorums[said.round] = said.value

    def _check_step(self) -> None:
        core, seen, config = self._core, self._seen, self._core.config
        has_work = len(self._speakers) > seen.f or len(core.pool) > 0
        tick = self._timers.get("status")
        if tick is None or (has_work and tick.delay_ms > config.status_ms):
            departs("the node had no timer for its next tick, or rested although it had work")
        if core.step == PROPOSE:
            self._check_propose_step(has_work=has_work)
        elif core.step == PREVOTE:
            agreed = self._quorums.get(core.round, "")
            assert agreed is not None and agreed not in core.values, (  # lines 36 and 44
                f"the node did not precommit in round {core.round}, although it had a quorum of equal prevotes"
            )
            if len(core.tally.said(core.round, PREVOTE)) >= seen.quorum:  # line 34
                self._check_timer(PREVOTE, config.vote_ms)
        assert core.step == PROPOSE or seen.own(core.round, core.step), (
            f"the node was past its {core.step} of round {core.round}, but had signed none"
        )
        if len(core.tally.said(core.round, PRECOMMIT)) >= seen.quorum:  # line 47
            self._check_timer(PRECOMMIT, config.vote_ms)

    def _check_propose_step(self, *, has_work: bool) -> None:
        core, seen = self._core, self._seen
        if (proposal := core.proposals.get(core.round)) is not None:  # lines 22 and 28
            said = proposal.statement
            is_proved = said.value in core.values and self._quorums.get(said.valid_round) == said.value
            assert said.valid_round != NO_ROUND and not is_proved, (
                f"the node did not vote on the {name_of(said)}"
            )
        is_asleep = self._may_sleep and not core.pool and core.timed.get(PROPOSE) != core.round
        if has_work and not is_asleep:  # lines 14 to 21
            self._check_timer(PROPOSE, core.config.propose_ms)
            is_due = seen.proposer(core.height, core.round) == core.id and not seen.own(core.round, PROPOSAL)
            # With a timer of its own, it may wait for a fuller batch.
            if is_due and not self._timers.keys() - TIMERS:
                departs(f"the node had work, but did not propose in its round {core.round}")

    def _check_timer(self, name: str, base_ms: int) -> None:
        core, timer = self._core, self._timers.get(name)
        if timer is None or timer.place != (core.height, core.round):
            departs(f"the node waited in round {core.round} of height {core.height} without a {name} timer")
            return
        if timer.is_checked:
            return
        timer.is_checked = True
        if timer.restarts > RESTARTS_MAX:
            departs(f"the node kept restarting its {name} timer in one round")
        least_ms = base_ms + core.round * core.config.growth_ms
        if name == PRECOMMIT:  # otherwise nodes would enter the next round at different times
            delays_ms = timer.delay_ms, self._precommit_ms.setdefault(core.round, timer.delay_ms)
            if max(delays_ms) >= 2 * min(delays_ms):
                departs(
                    f"the node's precommit timeout for round {core.round} differed widely from height to height"
                )
        elif name in self._just_set:
            least_ms += self._transfer_ms(name)
        if timer.delay_ms < least_ms:
            departs(
                f"the node's {name} timeout in round {core.round} was {timer.delay_ms} ms; "
                f"expected at least {least_ms}"
            )

    def _transfer_ms(self, name: str) -> int:
        """Return the least time that a timeout must allow for a large batch to reach or leave a live peer."""
        core, seen, tick_ms = self._core, self._seen, int(self._core.config.status_ms)
        if name == PROPOSE and core.pool.bytes >= core.config.large_bytes:
            size, awaited = min(map(size_of, core.pool)), {seen.proposer(core.height, core.round)}
        elif name == PREVOTE and (own := seen.own(core.round, PREVOTE)) and self._may_agree():
            size = core.sizes.get(own.value, 0)
            awaited = set(seen.peers) - {said.by for said in core.tally.said(core.round, PREVOTE)}
        else:
            return 0
        since_ns = seen.now_ns - RECENT_TICKS * tick_ms * MS
        is_live = any(seen.heard_ns.get(peer, since_ns) > since_ns for peer in awaited)
        return max(1, size // LARGE_BYTES) * tick_ms if is_live and size >= core.config.large_bytes else 0
