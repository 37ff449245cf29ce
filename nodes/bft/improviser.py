"""A Byzantine Tendermint node that says anything that its key allows, to any peers.

It chooses a tactic for each height:

| tactic | what the node does |
|---|---|
| ``FOLLOW`` | votes honestly, so that the cluster advances while an honest node is away |
| ``DIVIDE`` | completes each round's prevote quorum for one peer only, so that peers lock on different values |
| ``BABBLE`` | sends arbitrary votes, proposals, certificates and requests for nearby heights and rounds |

With any tactic it makes up its proposals and their times, and offers its snapshot to peers that lag. It also edits
batches: it duplicates, drops or swaps requests, or inserts one that it saw earlier. A client colludes with it, and
signs requests that skip numbers, or that every honest host would reject. Between its votes it sends false variants
of any message (forgery.py) and votes for rounds that nobody has reached, none of which may move an honest node.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Sequence
from typing import Any, TypeVar

import msgspec
from msgspec.structs import replace

from nodes.bft.core import Tendermint
from nodes.bft.forgery import WRONG_STATE, false_content, false_variant
from nodes.bft.messages import (
    NO_ROUND,
    PRECOMMIT,
    PREVOTE,
    PROPOSAL,
    Batch,
    Certificate,
    ChunkRequest,
    Command,
    Content,
    Kind,
    Proposal,
    Requests,
    Stamp,
    Statement,
    Status,
    command_bytes,
    content_of,
    value_of,
)
from nodes.bft.sessions import NUMBERS
from nodes.kernel import Effect, Message, Receive, Send
from nodes.liar import Liar

FOLLOW, DIVIDE, BABBLE = "follow", "divide", "babble"
HEIGHTS = (0, 0, 0, 0, 0, 0, 1, -1)
ROUNDS = (0, 0, 0, 0, 1, 1, 2, -1, -2)
"""distances of an arbitrary message from the node's own height and round"""
REMEMBERED = 32
"""the number of proposed requests that it keeps for replays"""
MALFORMED: tuple[tuple[int, dict[str, Any]], ...] = (
    (1 << 63, {}),
    (1, {"msg_id": 2}),
    (1, {"signature": ""}),
    (1, {"type": "unknown"}),
    (1, {"type": "cas"}),
    (1, {"type": []}),
    (1, {"key": []}),
    (1, {"type": "txn", "txn": [["r"]]}),
    (1, {"type": "add"}),
)
"""(``msg_id``, fields) that make a read malformed: a huge number, a reserved or missing field, a wrong type"""
SKIPS = (1, 2, NUMBERS - 1, NUMBERS, NUMBERS + 1, 1 << 20)
"""distances between the numbers of the colluding client's well-formed requests"""

T = TypeVar("T")


class _Height(msgspec.Struct):
    """The node's knowledge of one height, and its plans for it."""

    tactic: str
    values: dict[str, Content] = {}
    """the proposed values, by id"""
    proposals: dict[int, Statement] = {}
    """round -> the proposal that most peers got"""
    votes: dict[Statement, dict[str, str]] = {}
    """vote for a value, without author and signature -> voter -> signature"""
    chosen: dict[int, tuple[str, str]] = {}
    """round -> (the peer that gets the node's prevote, another that does not get its proposal)"""


class Improviser:
    """The state of the Byzantine behaviour ``improvise``."""

    def __init__(self, liar: Liar) -> None:
        assert isinstance(liar.core, Tendermint)
        self._liar = liar
        self._core = liar.core
        self._peers = [member for member in self._core.members if member != liar.name]
        self._heights: dict[int, _Height] = {}
        self._reached: dict[str, int] = {}
        """peer -> the height of its latest vote or status"""
        self._signing: list[Statement] = []
        """made-up votes that the node has sent to itself, which is how it gets them signed for certificates"""
        self._requests: deque[Command] = deque(maxlen=REMEMBERED)
        self._latest: dict[type, Message] = {}
        """the latest message of each type that it has heard"""

    def hear(self, event: Receive) -> bool:
        """Learn from a message. Return whether the honest core should get it."""
        message = self._latest[type(event.message)] = event.message
        if isinstance(message, Statement | Status):
            self._reached[event.src] = message.height
        if isinstance(message, Proposal) and event.src != self._liar.name:
            self._note(message)
        if not isinstance(message, Statement) or message.kind == PROPOSAL or message.value is None:
            return True
        unsigned = replace(message, signature="")
        voters = self._at(message.height).votes.setdefault(replace(unsigned, by=""), {})
        voters[message.by] = message.signature
        if unsigned in self._signing:
            self._signing.remove(unsigned)
            return False
        return True

    def say(self, word: Send) -> list[Effect]:
        """Return what to send in place of an honest message."""
        message = word.message
        if isinstance(message, Proposal) and message.statement.by == self._liar.name:
            return self._propose(word)
        if isinstance(message, Certificate) and self._at(message.height).tactic != FOLLOW:
            return []
        if not isinstance(message, Statement):
            return [replace(word, message=self._tampered(message)) if self._one_in(4) else word]
        sent = self._lure(word.to)
        if self._one_in(4):
            sent += [Send(word.to, false) for false in self._provocations()]
        tactic = self._at(message.height).tactic
        if tactic == DIVIDE:
            return [*sent, *self._divide(word)]
        if tactic == BABBLE:
            return [*sent, *self._babble(), *[word] * self._liar.pick((0, 1, 1, 2))]
        return [*sent, word]

    def _at(self, height: int) -> _Height:
        if height not in self._heights:
            liar, own = self._liar, self._core.height
            self._heights = {h: known for h, known in self._heights.items() if abs(h - own) <= 1}
            # As the first proposer it can split the votes even if the network is perfect.
            if self._proposes(height, 0):
                tactic = liar.pick((DIVIDE, DIVIDE, DIVIDE, BABBLE))
            else:
                tactic = liar.pick((FOLLOW, DIVIDE, BABBLE)) if liar.chance() else FOLLOW
            self._heights[height] = _Height(tactic)
        return self._heights[height]

    def _one_in(self, n: int) -> bool:
        return self._liar.choices.below(n) == 0

    def _proposes(self, height: int, round_: int) -> bool:
        return self._core._proposer(height, round_) == self._liar.name  # noqa: SLF001  its own core

    def _note(self, proposal: Proposal) -> None:
        said = proposal.statement
        known = self._at(said.height)
        known.proposals.setdefault(said.round, said)
        known.values[str(said.value)] = content_of(proposal)
        self._requests += [command for command in proposal.batch if command not in self._requests]

    def _extras(self) -> Sequence[Command]:
        """Return requests to slip into a batch: earlier ones, or one that the colluding client signs."""
        if self._one_in(2):
            return self._requests
        from nodes.bft import ed25519, keys  # noqa: PLC0415  need a package that not every machine has

        chain, client = self._core.config.chain, f"client of {self._liar.name}"
        msg_id, fields = self._liar.pick(MALFORMED)
        if self._one_in(2):
            client = f"hasty {client}"
            session = self._core.ledger.sessions.get(client)
            msg_id, fields = (session.last if session else -1) + self._liar.pick(SKIPS), {}
        body = {"type": "read", "key": client, **fields}
        key = keys.derived_key(chain, keys.CLIENTS)
        return [Command(client, msg_id, body, ed25519.sign(key, command_bytes(chain, client, msg_id, body)))]

    def _edited(self, items: Sequence[T], old: Sequence[T] = ()) -> tuple[T, ...]:
        """Return ``items`` with one element duplicated, dropped or swapped, or with one of ``old`` inserted."""
        below, edited = self._liar.choices.below, list(items)
        edit = self._liar.pick(["duplicate", "drop", "swap"] * bool(items) + ["replay"] * bool(old) or [""])
        if edit in ("duplicate", "replay"):
            edited.insert(below(len(items) + 1), self._liar.pick(old if edit == "replay" else items))
        elif edit == "drop":
            del edited[below(len(items))]
        elif edit == "swap":
            a, b = below(len(items)), below(len(items))
            edited[a], edited[b] = edited[b], edited[a]
        return tuple(edited)

    def _tampered(self, message: Any) -> Any:
        """Falsify a message that carries no signature of its sender."""
        if isinstance(message, Requests):
            return Requests(self._edited(message.batch, self._extras()))
        return false_variant(self._liar, message, self._liar.pick([message, *self._latest.values()]))

    def _chosen(self, height: int, round_: int) -> tuple[str, str]:
        chosen = self._at(height).chosen
        if round_ not in chosen:
            favoured = self._liar.pick(self._peers)
            chosen[round_] = favoured, self._liar.pick([p for p in self._peers if p != favoured] or [""])
        return chosen[round_]

    def _lure(self, peer: str) -> list[Effect]:
        """Offer the snapshot to a peer that seems to need it, before an honest node does."""
        offer = self._core.ledger.offer()
        return [Send(peer, offer)] if offer is not None and self._reached.get(peer, 0) <= offer.height else []

    def _provocations(self) -> Sequence[Message]:
        """Return false variants of what the node knows, unasked requests, or both votes for a later round."""
        pick, core = self._liar.pick, self._core
        known: list[Sequence[Any]] = [
            [*core.tally.said(core.round, PREVOTE), *core.tally.said(core.round, PRECOMMIT)],
            [*core.proposals.values()],
            [*core.proofs.values()],
            core.ledger.decisions[-1:],
            [offer] if (offer := core.ledger.offer()) else [],
            [Requests(core.pool.next(1))],
            [*self._latest.values()],
            [ChunkRequest(checkpoint.height, 0) for checkpoint in core.ledger.certified],
        ]
        if not self._one_in(6):
            one, other = (pick(pick([some for some in known if some])) for _ in range(2))
            return [false_variant(self._liar, one, other), false_variant(self._liar, other, one)]
        if self._one_in(3):
            return [Requests(self._edited((), self._extras()))]
        height, round_ = core.height + pick(HEIGHTS), core.round + pick((1, 2, 5))
        return [Statement(self._liar.name, kind, height, round_, None) for kind in (PREVOTE, PRECOMMIT)]

    def _propose(self, word: Send) -> list[Effect]:
        """Send all peers but one the same made-up proposal, with the proof of its valid round if there is one."""
        height, round_ = word.message.statement.height, word.message.statement.round
        known = self._at(height)
        if round_ not in known.proposals:
            self._note(self._proposal(height, round_, word.message.batch))
        if known.tactic != FOLLOW and word.to == self._chosen(height, round_)[1]:
            return []
        said = known.proposals[round_]
        proofs = [c for c in self._certificates(height) if (c.kind, c.round) == (PREVOTE, said.valid_round)]
        proposal = Proposal(said, *known.values[str(said.value)])
        first = [self._false_proposal(word.message)] if self._one_in(6) else []
        return [replace(word, message=message) for message in (*first, *proofs, proposal)]

    def _false_proposal(self, true: Proposal) -> Proposal:
        """Sign a value with one flaw, or send it under the hash of the true one."""
        content = false_content(self._liar, content_of(true), [*self._core.pool])
        said = replace(true.statement, value=value_of(*content), valid_round=NO_ROUND, signature="")
        return Proposal(true.statement if self._one_in(4) else said, *content)

    def _proposal(self, height: int, round_: int, requests: Batch, state: str = "") -> Proposal:
        """Make up a proposal: of a value with an earlier quorum, or of any value with any valid round."""
        pick = self._liar.pick
        proofs = [c for c in self._certificates(height) if c.kind == PREVOTE and c.round < round_]
        if proofs and self._one_in(2):
            proof = pick(proofs)
            (batch, state, time), valid_round = content_of(proof), proof.round
        else:
            fresh = requests[: pick(range(len(requests) or 1))], state, self._false_time()
            batch, state, time = pick([fresh, *self._at(height).values.values()])
            valid_round = pick(range(NO_ROUND, round_))
            if self._one_in(3):
                batch, valid_round = self._edited(batch or requests, self._extras()), NO_ROUND
        said = Statement(self._liar.name, PROPOSAL, height, round_, value_of(batch, state, time), valid_round)
        return Proposal(said, batch, state, time)

    def _false_time(self) -> Stamp:
        """Return a block time that is right, or off by anything from a millisecond to hours, if blocks have one."""
        if (time := self._core._stamp()) is None:  # noqa: SLF001  its own core
            return None
        shift = self._liar.pick((0, -1, 1, 1)) << self._liar.pick(range(24))
        return time[0] + shift * self._liar.pick((0, 1, 1, 1)), time[1] + shift

    def _divide(self, word: Send) -> list[Effect]:
        """Prevote the round's proposal to one peer, whatever the lock says. All other votes are nil."""
        said = word.message
        proposal = self._at(said.height).proposals.get(said.round)
        if proposal is None or said.kind != PREVOTE or word.to != self._chosen(said.height, said.round)[0]:
            return [replace(word, message=replace(said, value=None, valid_round=NO_ROUND, signature=""))]
        vote = replace(proposal, by=self._liar.name, kind=PREVOTE, signature="")
        return [replace(word, message=vote), *self._sign(vote)]

    def _babble(self) -> list[Effect]:
        """Send an arbitrary vote, proposal, certificate or request to an arbitrary subset of the peers."""
        pick, core = self._liar.pick, self._core
        height, round_ = max(1, core.height + pick(HEIGHTS)), max(0, core.round + pick(ROUNDS))
        known, certificates = self._at(height), self._certificates(height)
        sent: list[Effect] = []
        message: Message
        if self._one_in(4):
            status, chunk = (
                Status(height, round_, NO_ROUND),
                ChunkRequest(height - pick((1, 2, 3)), pick((0, 1))),
            )
            message = pick((status, chunk, Requests(self._edited((), self._extras()))))
        elif certificates and self._one_in(3):
            message = pick(certificates)
        elif self._proposes(height, round_) and self._one_in(2):
            requests = pick([(), *(content[0] for content in known.values.values())])
            message = self._proposal(height, round_, requests, pick(("", WRONG_STATE)))
            self._note(message)
        else:
            kinds: tuple[Kind, ...] = (PREVOTE, PRECOMMIT)
            kind, value = pick(kinds), pick([None, *known.values])
            cites = kind == PREVOTE and value is not None and self._one_in(2)
            valid_round = pick(range(NO_ROUND, round_)) if cites else NO_ROUND
            message = Statement(self._liar.name, kind, height, round_, value, valid_round)
            sent = self._sign(message)
        return [*sent, *(Send(peer, message) for peer in self._peers if self._one_in(2))]

    def _sign(self, vote: Statement) -> list[Effect]:
        if vote.value is None:
            return []
        self._signing.append(vote)
        return [Send(self._liar.name, vote)]

    def _certificates(self, height: int) -> list[Certificate]:
        """Assemble every quorum of the votes that the node has heard or signed, including ones that no peer knows."""
        known = self._at(height)
        return [
            Certificate(v.kind, height, v.round, v.value, v.valid_round, dict(voters), *known.values[v.value])
            for v, voters in known.votes.items()
            if v.value is not None and v.value in known.values and len(voters) >= self._core.tally.quorum
        ]
