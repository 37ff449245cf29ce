"""Near misses: messages that a Byzantine node builds from real signatures, and that fail exactly one check.

A random change to a message breaks a signature or a hash, so it never gets to the later checks. So ``consistent``
repairs what depends on the change, as far as the node can. ``near_miss`` adds the changes that chance seldom finds.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from msgspec.structs import replace

from nodes.bft.messages import (
    NUMBER_MAX,
    PRECOMMIT,
    PREVOTE,
    PROPOSAL,
    Batch,
    Certificate,
    Command,
    Content,
    Offer,
    Proposal,
    Requests,
    Statement,
    content_of,
    digest_of,
    value_of,
)
from nodes.kernel import Message
from nodes.liar import Liar
from nodes.tampering import tampered

WRONG_STATE = "5" * 64


def false_variant(liar: Liar, true: Any, other: Message) -> Any:
    """Return a near miss of any message, or one whose false fields are chosen at random, maybe from ``other``."""
    if isinstance(true, Statement | Proposal | Certificate | Offer | Requests) and liar.choices.below(2):
        return near_miss(liar, true)
    return consistent(liar, true, tampered(true, [other], liar.choices))


def consistent(liar: Liar, true: Any, false: Any) -> Any:
    """Fit digests to a message's false fields, and have the node sign it. Each link of that chain may be left out."""
    below = liar.choices.below
    match false:
        case Statement() if false.signature == true.signature and false != true and below(4):
            return replace(false, by=liar.name, signature="") if false.by == true.by else false
        case Proposal():
            said = false.statement
            if content_of(false) != content_of(true) and below(2):
                said = replace(said, value=value_of(*content_of(false)))
            return replace(false, statement=consistent(liar, true.statement, said))
        case Certificate() if content_of(false) != content_of(true) and below(2):
            signatures = false.signatures if below(3) else {}
            return replace(false, value=value_of(*content_of(false)), signatures=signatures)
        case Offer():
            proof = false.proof
            if (false.height, false.chunks) != (true.height, true.chunks) and below(4):
                proof = replace(proof, state=digest_of(false.height, false.chunks))
            return replace(false, proof=consistent(liar, true.proof, proof))
    return false


def near_miss(liar: Liar, true: Statement | Proposal | Certificate | Offer | Requests) -> Message:
    """Return a false variant of a message that the node has received or could send."""
    match true:
        case Statement():
            too_late = {"by": liar.name, "signature": "", liar.pick(("height", "round")): NUMBER_MAX + 1}
            changes: list[dict[str, Any]] = [*_other_claims(true), {"by": liar.name}, too_late]
            return replace(true, **liar.pick(changes))
        case Proposal():
            return _proposal(liar, true)
        case Certificate():
            return _certificate(liar, true)
        case Offer():
            return _offer(liar, true)
    return Requests(_batch(liar, true.batch))


def false_content(liar: Liar, true: Content, waiting: Sequence[Command] = ()) -> Content:
    """Return a value with a false request, snapshot or time, or with all ``waiting`` requests, however many."""
    batch, state, time = true
    contents: list[Content] = [
        (_batch(liar, batch), state, time),
        (tuple(waiting), state, time),
        (_batch(liar, tuple(waiting)), state, time),
        (batch, WRONG_STATE, time),
        (batch, state, None if time else (1, 1)),
    ]
    return liar.pick(contents)


def _batch(liar: Liar, batch: Batch) -> Batch:
    """Reject or repeat the last request, or use its signature for another."""
    if not batch:
        return batch
    last = batch[-1]
    endings = [
        (last.refuse(),),
        (last, last),
        (replace(last, msg_id=last.msg_id ^ 1),),
        (replace(last, client=f"not {last.client}"),),
        (replace(last, body={**last.body, "value": -1}),),
    ]
    return *batch[:-1], *liar.pick(endings)


def _other_claims(said: Statement | Certificate) -> list[dict[str, Any]]:
    """Return a change for each field that a signature covers."""
    return [
        {"kind": PRECOMMIT if said.kind == PREVOTE else PREVOTE},
        {"height": said.height + 1},
        {"round": said.round + 1},
        {"valid_round": said.valid_round + 1},
        {"value": value_of(())},
    ]


def _proposal(liar: Liar, true: Proposal) -> Message:
    """Change a proposal's content, send its statement alone, or sign it out of turn or as a vote."""
    own = replace(true.statement, by=liar.name, signature="")
    variants: list[Message] = [
        Proposal(true.statement, *false_content(liar, content_of(true))),
        true.statement,
        replace(true, statement=replace(own, round=own.round + 1)),
        replace(true, statement=replace(own, valid_round=own.round)),
        replace(true, statement=replace(own, kind=liar.pick((PROPOSAL, PREVOTE)))),
    ]
    return liar.pick(variants)


def _certificate(liar: Liar, true: Certificate) -> Certificate:
    """Relabel a certificate, change its content, or leave out or copy signatures."""
    first = dict([*true.signatures.items()][:1])
    batch, state, time = false_content(liar, content_of(true))
    changes: list[dict[str, Any]] = [
        liar.pick(_other_claims(true)),
        {"batch": batch, "state": state, "time": time},
        {"batch": batch, "state": state, "time": time, "value": value_of(batch, state, time)},
        {"signatures": dict([*true.signatures.items()][1:])},
        {"signatures": liar.pick(({}, first))},
        {"signatures": dict.fromkeys(true.signatures, *first.values())},
        {"signatures": {**first, **{f"not {by}": signature for by, signature in true.signatures.items()}}},
    ]
    return replace(true, bare=_is_bare(liar), **liar.pick(changes))


def _is_bare(liar: Liar) -> bool:
    return not liar.choices.below(3)


def _offer(liar: Liar, true: Offer) -> Offer:
    """Offer a snapshot with a false proof, or a later one that no quorum has signed."""
    later = Offer(true.height + liar.pick((1, 8)), true.chunks, replace(true.proof, bare=_is_bare(liar)))
    offers: list[Offer] = [replace(true, proof=_certificate(liar, true.proof)), consistent(liar, true, later)]
    return liar.pick(offers)
