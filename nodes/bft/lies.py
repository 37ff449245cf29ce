"""Byzantine behaviours specific to Tendermint: false proposals, votes and states, forgotten locks, censorship.

``equivocate`` derives its false messages deterministically from the true ones, so Byzantine nodes collude without
communicating. ``improvise`` chooses them at random.
"""

from __future__ import annotations

from zlib import crc32

from msgspec.structs import replace

from nodes.bft.core import Tendermint
from nodes.bft.forgery import consistent
from nodes.bft.improviser import Improviser
from nodes.bft.messages import (
    NO_ROUND,
    PRECOMMIT,
    Batch,
    Certificate,
    Chunk,
    Proposal,
    Requests,
    Statement,
    content_of,
    value_of,
)
from nodes.kernel import Effect, Event, Now, Receive, Send
from nodes.liar import WAYS, Liar, Way, Word, censors, tampering

FALSE_STATE = "[[[],[],[],null,[{},{}],0],{}]"
"""the false snapshot for members that ask for one: a state in which nothing was ever executed"""

PERSISTS = 4
"""the number of rounds after which liars change their tactic"""


def other(batch: Batch) -> Batch:
    """Return a different valid batch to equivocate with, by dropping the last request.

    Adding a request instead would need a client's signature.
    """
    return batch[:-1]


def _stalls(height: int, round_: int) -> bool:
    """Choose the Byzantine tactic for a round: True to stall consensus, False to propose conflicting values.

    Stalling means withholding prevote quorums until later rounds. The tactic alternates every ``PERSISTS`` rounds.
    """
    return (round_ // PERSISTS + (height % 3 == 0)) % 2 == 1


def _claimed(said: Statement) -> int:
    """Return a Byzantine ``valid_round``: falsely the previous round at odd heights, and none at even ones."""
    return said.round - 1 if said.height % 2 else NO_ROUND


def _false_vote(liar: Liar, said: Statement, to: str) -> Statement:
    """Rewrite the vote ``said`` to support the value that the Byzantine member has chosen for this round.

    If the member is trying to stall the round, about half of the recipients (``to``) get a nil vote instead.
    """
    value, valid_round = liar.memory.get((said.height, said.round), (said.value, NO_ROUND))
    if (
        _stalls(said.height, said.round)
        and crc32(f"{said.height} {said.round} {said.kind} {to}".encode()) & 1
    ):
        value = None
    if said.kind == PRECOMMIT or value is None:
        valid_round = NO_ROUND
    return replace(said, value=value, valid_round=valid_round, signature="")


def _equivocate(liar: Liar, word: Word) -> list[Effect]:
    if not isinstance(word, Send):
        return WAYS["equivocate"].say(liar, word)
    match word.message:
        case Chunk():
            return [replace(word, message=replace(word.message, text=FALSE_STATE))]
        case Statement(by=liar.name):
            return [*_offer(liar, word), *_mislead(liar, word)]
    return _mislead(liar, word)


def _offer(liar: Liar, word: Send) -> list[Effect]:
    """Send an unsolicited snapshot offer, to lure a lagging peer into downloading from this Byzantine member."""
    core = liar.core
    assert isinstance(core, Tendermint)
    offer = core.ledger.offer()
    return [] if offer is None else [replace(word, message=offer)]


def _mislead(liar: Liar, word: Send) -> list[Effect]:
    message = word.message
    if isinstance(message, Statement | Proposal | Certificate) and _stalls(*_place(message)):
        return _stall(liar, word)
    if not liar.deceives(word):
        return [word]
    match message:
        case Proposal(statement, batch, time=time) if statement.by == liar.name and other(batch) != batch:
            value = value_of(other(batch), "", time)
            said = replace(statement, value=value, valid_round=_claimed(statement), signature="")
            return [replace(word, message=Proposal(said, other(batch), "", time))]
        case Statement(by=liar.name):
            return [replace(word, message=_false_vote(liar, message, word.to))]
        case Certificate():
            return []  # withhold certificates from deceived members, since they would reveal the real value
    return [word]


def _place(message: Statement | Proposal | Certificate) -> tuple[int, int]:
    """Return the height and the round of a message."""
    said = message.statement if isinstance(message, Proposal) else message
    return said.height, said.round


def _stall(liar: Liar, word: Send) -> list[Effect]:
    """Tamper with an outgoing message to stall consensus: propose a stale value, split votes or hide a quorum."""
    core = liar.core
    assert isinstance(core, Tendermint)
    match word.message:
        case Proposal(statement) if (
            statement.by == liar.name and min(core.proofs, default=statement.round) < statement.round
        ):
            old = core.proofs[min(core.proofs)]
            liar.memory[statement.height, statement.round] = old.value, old.round
            said = replace(statement, value=old.value, valid_round=old.round, signature="")
            return [replace(word, message=old), replace(word, message=Proposal(said, *content_of(old)))]
        case Statement(by=liar.name):
            return [replace(word, message=_false_vote(liar, word.message, word.to))]
        case Certificate(kind="prevote"):
            return []
    return [word]


def _learn(liar: Liar, event: Event, now: Now) -> list[Effect]:
    """Choose the value and valid round that the liar will vote for when a proposal arrives, even its own."""
    if isinstance(event, Receive) and isinstance(event.message, Proposal):
        said, batch = event.message.statement, event.message.batch
        vote = (
            (said.value, said.valid_round)
            if _stalls(said.height, said.round)
            else (value_of(other(batch), "", event.message.time), _claimed(said))
        )
        liar.memory.setdefault((said.height, said.round), vote)
    return liar.core.handle(event, now)


def _forget(liar: Liar, event: Event, now: Now) -> list[Effect]:
    """Discard the Tendermint lock before handling each event (an amnesia attack)."""
    core = liar.core
    assert isinstance(core, Tendermint)
    if core.locked_round != NO_ROUND:
        core.locked_round, core.valid = NO_ROUND, None
        liar.lies += 1
    return core.handle(event, now)


def _censor(liar: Liar, event: Event, now: Now) -> list[Effect]:
    """Ignore the requests of censored clients, and remove them from batches that other members forward."""
    if isinstance(event, Receive) and isinstance(event.message, Requests):
        heard = tuple(c for c in event.message.batch if not censors(liar, c.client))
        return liar.core.handle(replace(event, message=Requests(heard)), now)
    return WAYS["censor"].hear(liar, event, now)


def _improviser(liar: Liar) -> Improviser:
    if Improviser not in liar.memory:
        liar.memory[Improviser] = Improviser(liar)
    improviser: Improviser = liar.memory[Improviser]
    return improviser


def _improvise(liar: Liar, word: Word) -> list[Effect]:
    if not isinstance(word, Send):
        return [word]
    return _equivocate(liar, word) if isinstance(word.message, Chunk) else _improviser(liar).say(word)


def _listen(liar: Liar, event: Event, now: Now) -> list[Effect]:
    if isinstance(event, Receive) and not _improviser(liar).hear(event):
        return []
    return liar.core.handle(event, now)


LIES = {
    "tamper": tampering(consistent),
    "improvise": Way(_improvise, _listen),
    "equivocate": Way(_equivocate, _learn),
    "amnesia": Way(hear=_forget),
    "censor": Way(hear=_censor),
}
