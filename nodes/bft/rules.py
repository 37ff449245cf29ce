"""The consensus rules for one height: Algorithm 1 of the Tendermint paper (arXiv 1807.04938).

``RULES`` lists the paper's "upon" rules. After each event they are tried in order until none fires. A member counts
its own votes once they are durable. Each safety check is a small method that bugs.py can override.

Differences from the paper:

- Messages are not relayed to everyone. Each member resends its own to peers that report no progress.
- A member votes nil in any round that it would otherwise leave without voting.
- The propose and prevote timeouts go on growing from height to height until the member's oldest waiting request is
  decided. Otherwise, on slow links, a Byzantine proposer could win every height with an empty batch, before honest
  proposals arrive in time. The precommit timeout depends on the round alone, so that members enter rounds together.
- The propose and prevote timeouts also allow for the transfer of a large batch (transfers.py). The prevote timeout
  does so only while the missing prevotes can complete a quorum for a value.
- A member prevotes a new value only within further limits, which a quorum's certificate overrides. Each of these only
  turns a vote into nil, as a timeout may, so safety does not depend on them.
- A locked member prevotes a proposal only if the proposal's ``valid_round`` is at least the locked round. This
  applies even to the locked value (lines 23 and 29).
- Prevotes include the proposal's ``valid_round``, and a quorum must agree on it.

The last two changes make a lock violation provable from two of the offender's signed votes.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from nodes.bft.backlog import Backlog, statement_of
from nodes.bft.config import BftConfig
from nodes.bft.ledger import Ledger
from nodes.bft.messages import (
    NO_ROUND,
    PRECOMMIT,
    PREVOTE,
    PROPOSAL,
    Batch,
    Certificate,
    Content,
    Kind,
    Locked,
    Proposal,
    Spoke,
    Stamp,
    Statement,
    content_of,
    identities,
    size_of,
    value_of,
)
from nodes.bft.pace import Pace
from nodes.bft.pool import POOL_MAX, Pool, fits
from nodes.bft.tally import Tally
from nodes.bft.transfers import LARGE_BYTES, Transfers
from nodes.bft.vote_log import lock
from nodes.kernel import Compaction, Effect, Persist, Send, SetTimer, Trace

MS = 1_000_000
PROPOSE = "propose"
"""the step in which a member waits for a proposal; the other two steps are named after the vote that it has cast"""


class Rules:
    """One height's state and rules. Subclasses implement ``_decide``. ``RULES`` return whether they applied."""

    def __init__(self, node_id: str, node_ids: tuple[str, ...], config: BftConfig) -> None:
        self.id = node_id
        self.members = tuple(sorted(node_ids))
        self.config = config
        self.liars_max = (len(node_ids) - 1) // 3
        self.ledger = self._new_ledger()
        self.pool = Pool(self.ledger.sessions, config.pool_max, config.large_bytes)
        self.pace = Pace(len(self.members))
        self.backlog = Backlog()
        self.transfers = Transfers(
            self.liars_max, config.status_ms * MS, config.large_bytes, config.window_bytes
        )
        self.token = 0
        self.carried = 0
        """the rounds that timed out here at earlier heights, while the oldest waiting request was not decided;
        the propose and prevote timeouts grow by them
        """
        self.role = ""
        self._out: list[Effect] = []
        self._reset()

    def _reset(self) -> None:
        """Clear the votes, lock and proposals for a new height (the paper's lines 3 to 9, and 53)."""
        self.height = self.ledger.height + 1
        self.round = 0
        self.step = PROPOSE
        self.locked_round = NO_ROUND
        self.valid: Certificate | None = None
        """the newest quorum of prevotes for a value: the paper's validValue and validRound"""
        self.tally = Tally(self._quorum())
        self.proposals: dict[int, Proposal] = {}
        self.values: dict[str, Content] = {}
        """the valid values that are known at this height, by id"""
        self.sizes: dict[str, int] = {}
        """the size of each one's batch in bytes"""
        self.proofs: dict[int, Certificate] = {}
        """round -> the quorum of prevotes for a value in that round"""
        self.kept: set[str] = set()
        """ids of values whose batch is already in the log"""
        self.proposed = NO_ROUND
        self.shared = (NO_ROUND, NO_ROUND)
        """the last round in which this member passed on a quorum of prevotes unasked, and the round of that quorum"""
        self.timed: dict[str, int] = {}
        """timer -> the last round for which it was set"""
        self.given_up = NO_ROUND
        """the last round in which this member stopped waiting for prevotes behind a large batch"""
        self.expired: set[int] = set()
        """the rounds in which a timeout ended a step of this member while f+1 others were active"""
        self.speakers: set[str] = set()
        """the members that have sent a statement in this height"""

    def _decide(self, decided: Certificate) -> None:
        raise NotImplementedError

    def _is_silent(self, peer: str, transfer_ticks: int = 0) -> bool:
        """Return whether a peer seems to be down, even if a transfer held up its messages for so long."""
        raise NotImplementedError

    def _bare(self, peer: str, proof: Certificate) -> Certificate:
        """Return a certificate for a peer that has its value: without the batch, if that is large."""
        raise NotImplementedError

    def _certifies_early(self) -> bool:
        """Return whether a new value may certify a snapshot of the present state, because of the history's size."""
        raise NotImplementedError

    # --- what a chain with another state machine, or with block time, overrides ---------------------------

    def _new_ledger(self) -> Ledger:
        return Ledger(self.config)

    def _stamp(self, batch: Batch = ()) -> Stamp:  # noqa: ARG002
        """Return the time for a new value with this batch."""
        return None

    def _is_timely(self, time: Stamp, size: int) -> bool:  # noqa: ARG002
        """Return whether this member's clock allows it to prevote a new value with this time and size."""
        return time is None

    # --- protocol rules, which bugs.py overrides to plant bugs --------------------------------------------

    def _quorum(self) -> int:
        """Return the size of a quorum: 2f+1 if n = 3f+1. Any two quorums then share an honest member."""
        return 2 * len(self.members) // 3 + 1

    def _may_prevote(self, valid_round: int) -> bool:
        """Return whether the lock allows prevoting a proposal with this ``valid_round`` (paper, lines 23, 29)."""
        return self.locked_round <= valid_round

    def _is_proved(self, valid_round: int, value: str | None) -> bool:
        """Return whether a known prevote quorum backs the proposal's ``valid_round``, if any (paper, line 28)."""
        return valid_round == NO_ROUND or (
            valid_round in self.proofs and self.proofs[valid_round].value == value
        )

    def _is_repeated(self, new: Statement) -> bool:
        """Return whether the sender of ``new`` has already cast a vote of this kind in the same round."""
        return any(s.by == new.by for s in self.tally.said(new.round, new.kind))

    def _shares_locks(self) -> bool:
        """Return whether to send peers the prevote quorum that justifies this member's lock.

        Always true, except in a planted bug: peers need that quorum to accept a new proposal of the locked value.
        """
        return True

    # --- consensus rules: each returns whether it fired ---------------------------------------------------

    def _decides(self) -> bool:
        """Decide a value that a quorum precommitted in any round of the height (the paper's lines 49 to 54)."""
        for (_, kind), said in self.tally.agreed.items():
            if kind == PRECOMMIT and said.value is not None and said.value in self.values:
                self._decide(self.tally.certificate(said, *self.values[said.value]))
                return True
        return False

    def _skips(self) -> bool:
        """Skip to a later round once f+1 members (so at least one honest) are in it (the paper's lines 55 and 56)."""
        later = self.backlog.round_of(self.height, self.liars_max + 1)
        if later is None:
            return False
        self._start_round(later)
        return True

    def _proposes(self) -> bool:
        """Propose a value as the proposer, once there is something to decide (the paper's lines 14 to 19)."""
        if (
            self.step != PROPOSE
            or self.proposed >= self.round
            or not self._has_work()
            or self.id != self._proposer(self.height, self.round)
        ):
            return False
        self.proposed = self.round
        if self.valid is not None:
            batch, state, time = content_of(self.valid)
            if (
                self._shares_locks()
            ):  # a peer that lacks the value gets it with the proposal, and then asks again
                self._out += [Send(m, self._bare(m, self.valid)) for m in self.members if m != self.id]
        else:
            batch = self._next_batch()
            state = self._digest_to_certify() if self._certifies() else ""
            time = self._stamp(batch)
        value = value_of(batch, state, time)
        said = Statement(self.id, PROPOSAL, self.height, self.round, value, self._valid_round())
        token = self._persist((Spoke(said),))
        self._trace("propose", {"value": identities(batch)})
        self._broadcast(Proposal(said, batch, state, time), token)
        return True

    def _prevotes(self) -> bool:
        """Prevote the proposal if it is valid and the lock permits it; else nil (the paper's lines 22 to 33)."""
        if self.step != PROPOSE or self.round not in self.proposals:
            return False
        said = self.proposals[self.round].statement
        if not self._is_proved(said.valid_round, said.value):
            return False
        if (
            said.value in self.values
            and self._may_prevote(said.valid_round)
            # An earlier quorum of prevotes shows that the value was timely then.
            and (
                said.valid_round != NO_ROUND
                or self._is_timely(self.values[said.value][2], self.sizes[said.value])
            )
        ):
            self._vote(PREVOTE, said.value, said.valid_round)
        else:
            self._vote(PREVOTE, None)
        return True

    def _proves(self) -> bool:
        """Store a certificate once a quorum has prevoted a known value (the paper's lines 36, 42 and 43)."""
        for (round_, kind), said in self.tally.agreed.items():
            if (
                kind == PREVOTE
                and said.value is not None
                and round_ not in self.proofs
                and said.value in self.values
            ):
                self._hold(self.tally.certificate(said, *self.values[said.value]))
                return True
        return False

    def _precommits(self) -> bool:
        """Act on a prevote quorum: lock and precommit its value, or precommit nil (the paper's lines 37 to 46)."""
        if self.step != PREVOTE:
            return False
        if self.round in self.proofs:
            proof = self.proofs[self.round]
            self.locked_round = self.round
            self._trace("lock", lock(proof))
            self.kept.add(proof.value)
            self._vote(PRECOMMIT, proof.value, records=(Locked(proof),))
            return True
        agreed = self.tally.agreed.get((self.round, PREVOTE))
        if agreed is not None and agreed.value is None:
            self._vote(PRECOMMIT, None)
            return True
        return False

    def _shares(self) -> bool:
        """Send the newest quorum of prevotes to the next proposer once a quorum has precommitted without deciding.

        The paper's gossip brings it there before the round ends (Lemma 6). Otherwise a Byzantine member that
        votes for some members only can split the locks again in every round.
        """
        if self.valid is None or (self.round, self.valid.round) <= self.shared or not self._shares_locks():
            return False
        said = self.tally.said(self.round, PRECOMMIT)
        if len(said) < self.tally.quorum:
            return False
        self.shared = self.round, self.valid.round
        to = self._proposer(self.height, self.round + 1)
        if to != self.id and not any(s.by == to and s.value == self.valid.value for s in said):
            self._out.append(
                Send(to, self._bare(to, self.valid) if to in self.valid.signatures else self.valid)
            )
        return True

    def _gives_up(self) -> bool:
        """Start the prevote timeout again, without time for a transfer, if no value can reach a quorum in the tally.

        If all honest members prevote the same value, this never happens (Lemma 5).
        """
        if self.step != PREVOTE or self.given_up == self.round:
            return False
        missing = len(self.members) - len(self.tally.said(self.round, PREVOTE))
        if missing + self.tally.most_for_a_value(self.round, PREVOTE) >= self.tally.quorum:
            return False
        if not self._transfer_ticks():
            return False
        self.given_up = self.round
        self.timed.pop(PREVOTE, None)
        return True

    def _waits(self) -> bool:
        """Start the current step's timeout, at most once per round (the paper's lines 21, 34 and 47)."""
        quorum, vote_ms = self.tally.quorum, self.config.vote_ms
        return (
            (self.step == PROPOSE and self._has_work() and self._time(PROPOSE, self.config.propose_ms))
            or (
                self.step == PREVOTE
                and len(self.tally.said(self.round, PREVOTE)) >= quorum
                and self._time(PREVOTE, vote_ms)
            )
            or (len(self.tally.said(self.round, PRECOMMIT)) >= quorum and self._time(PRECOMMIT, vote_ms))
        )

    def _time_out(self, name: str) -> None:
        if self.timed.get(name) != self.round:
            return
        # A timeout says nothing about the links while the others are idle, as when they lack this member's request.
        if name in (self.step, PRECOMMIT) and len(self.speakers - {self.id}) > self.liars_max:
            self.expired.add(self.round)
        if name == PROPOSE and self.step == PROPOSE:  # OnTimeoutPropose, the paper's lines 57 to 60
            self._vote(PREVOTE, None)
        elif name == PREVOTE and self.step == PREVOTE:  # OnTimeoutPrevote, lines 61 to 64
            self._vote(PRECOMMIT, None)
        elif name == PRECOMMIT:  # OnTimeoutPrecommit, lines 65 to 67
            self._start_round(self.round + 1)

    # --- state transitions --------------------------------------------------------------------------------

    def _start_round(self, round_: int) -> None:
        """Start a round (lines 11 to 13), voting nil in skipped steps, where others may await a quorum."""
        while self.round < round_:
            if self.step == PROPOSE:
                self._vote(PREVOTE, None)
            if self.step == PREVOTE:
                self._vote(PRECOMMIT, None)
            self.round += 1
            self.step = PROPOSE
        self._take_role()
        for m in self.backlog.due(self.height, self.round):
            if statement_of(m).height == self.height:
                self._take_in(m)

    def _take_in(self, m: Statement | Proposal) -> bool:
        """Record a vote or proposal for the current or an earlier round. Return whether to re-evaluate ``RULES``."""
        asleep = not self._has_work()
        if isinstance(m, Proposal):
            said = m.statement
            self.speakers.add(said.by)
            if said.round not in self.proposals:
                # An invalid batch is neither kept nor passed on: it may be huge, or impossible to encode.
                valid = self._learn_proposed(m)
                self.proposals[said.round] = m if valid else Proposal(said, ())
            return True
        self.speakers.add(m.by)
        return (not self._is_repeated(m) and self.tally.add(m)) or (asleep and self._has_work())

    def _vote(
        self, kind: Kind, value: str | None, valid_round: int = NO_ROUND, records: tuple[Any, ...] = ()
    ) -> None:
        self.step = kind
        said = Statement(self.id, kind, self.height, self.round, value, valid_round)
        self._broadcast(said, self._persist((*records, Spoke(said))))

    def _learn_proposed(self, m: Proposal) -> bool:
        """Return whether a proposed value is known, or is valid and within all limits. If so, keep it."""
        value = m.statement.value
        if value is None or value in self.values:
            return value is not None
        if not (
            fits(m.batch, self.config.batch_bytes)
            and (self.ledger.expects(m.state) or self._certifies_early())
            and self.ledger.is_valid(m.batch, m.state, self.config.batch_max, m.time)
        ):
            return False
        self._keep(value, content_of(m))
        return True

    def _learn_certified(self, m: Certificate) -> bool:
        """Return whether a value that a quorum voted for is valid. If so, keep it.

        The limits on proposals do not apply, because members of earlier releases had others.
        """
        if m.value not in self.values:
            if not self.ledger.may_be_decided(m.batch, m.state, self.config.batch_max, m.time):
                return False
            self._keep(m.value, content_of(m))
        return True

    def _keep(self, value: str, content: Content) -> None:
        self.values[value] = content
        self.sizes[value] = size_of(content[0])

    def _hold(self, proof: Certificate) -> None:
        self.proofs.setdefault(proof.round, proof)
        if proof.round > self._valid_round():
            self.valid = proof

    # --- helpers --------------------------------------------------------------------------------------------

    def _proposer(self, height: int, round_: int) -> str:
        """Return the proposer, chosen round-robin by height plus round."""
        return self.members[(height + round_) % len(self.members)]

    def _certifies(self) -> bool:
        """Return whether a new proposal in this round names the snapshot that awaits certification.

        Every other round after the first names none, so that disagreement about the snapshot cannot block consensus.
        Which rounds those are alternates with the height, because on slow links all heights end in the same round.
        """
        return self.round == 0 or (self.height + self.round) % 2 == 0

    def _digest_to_certify(self) -> str:
        """Return the digest of the snapshot that is due, or "" if none is."""
        return self.ledger.present().digest if self._certifies_early() else self.ledger.uncertified()

    def _has_work(self) -> bool:
        """Return whether there is something to decide: a request is pending, or f+1 members are active at this
        height.
        """
        return len(self.speakers) > self.liars_max or len(self.pool) > 0

    def _next_batch(self) -> Batch:
        return self.pool.next(self.config.batch_max, self._waiting_max(), room=self._batch_bytes())

    def _waiting_max(self) -> int:
        """Return how many requests can be decided before their clients give up."""
        batches = self.pace.batches(self.config.wait_ms * MS)
        return POOL_MAX if batches is None else batches * self.config.batch_max

    def _valid_round(self) -> int:
        return self.valid.round if self.valid is not None else NO_ROUND

    def _take_role(self) -> None:
        role = "proposer" if self.id == self._proposer(self.height, self.round) else "validator"
        if role != self.role:
            self.role = role
            self._trace("role", {"role": role, "height": self.height, "round": self.round})

    def _time(self, name: str, base_ms: int) -> bool:
        """Set a timer, once in each round at most. Returns False if it was already set in this round."""
        if self.timed.get(name) == self.round:
            return False
        self.timed[name] = self.round
        delay_ms = base_ms + self.round * self.config.growth_ms
        if name != PRECOMMIT:
            delay_ms += self.carried * self.config.growth_ms + self._transfer_ms(name)
        self._out.append(SetTimer(name, delay_ms * MS, delay_ms * MS))
        return True

    def _transfer_ms(self, step: str = PROPOSE) -> int:
        """Return the time to allow for sending the largest batch that this round's proposal is likely to have.

        There is none if the step waits only for members that seem to be down, or every round would cost that time.
        """
        if not (ticks := self._transfer_ticks()) or (step == PREVOTE and self.given_up == self.round):
            return 0
        if step == PROPOSE:
            awaited = {self._proposer(self.height, self.round)}
        else:
            awaited = set(self.members) - {said.by for said in self.tally.said(self.round, PREVOTE)}
        return 0 if all(self._is_silent(m, 2 * ticks) for m in awaited) else ticks * self.config.status_ms

    def _transfer_ticks(self) -> int:
        size = max([self.pool.next_bytes(self.config.batch_max, self._batch_bytes()), *self.sizes.values()])
        return self.transfers.ticks(size, self.carried + self.round)

    def _batch_bytes(self) -> int:
        """Return the size at which a batch is full: less on slow links, where a round that fails costs much."""
        slowdown = self.transfers.ticks(LARGE_BYTES, self.round)
        most = self.config.batch_bytes
        return min(most, max(LARGE_BYTES, most // slowdown**2))

    def _broadcast(self, message: Statement | Proposal, after: int | None = None) -> None:
        """Send a vote or proposal to all members, including this one, so that it is also counted locally."""
        self._out += [Send(member, message, after) for member in self.members]

    def _send_to_peers(self, message: Any) -> None:
        self._out += [Send(member, message) for member in self.members if member != self.id]

    def _persist(self, records: tuple[Any, ...], *, sync: bool = True, compacts: Compaction = "") -> int:
        self.token += 1
        self._out.append(Persist(self.token, records, sync, compacts))
        return self.token

    def _trace(self, kind: str, data: dict[str, Any]) -> None:
        self._out.append(Trace(kind, data))


RULES: tuple[Callable[[Rules], bool], ...] = (
    Rules._decides,  # noqa: SLF001  a table of the class's own methods
    Rules._skips,  # noqa: SLF001
    Rules._proves,  # noqa: SLF001
    Rules._proposes,  # noqa: SLF001
    Rules._prevotes,  # noqa: SLF001
    Rules._precommits,  # noqa: SLF001
    Rules._shares,  # noqa: SLF001
    Rules._gives_up,  # noqa: SLF001
    Rules._waits,  # noqa: SLF001
)
