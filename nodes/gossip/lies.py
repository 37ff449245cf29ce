"""Byzantine behaviour specific to gossip: telling some members that a live member is dead."""

from __future__ import annotations

from msgspec.structs import replace

from nodes.gossip.core import Gossip
from nodes.gossip.messages import Ack, Claim, News, Ping, PushPull
from nodes.kernel import Effect, Send
from nodes.liar import WAYS, Liar, Way, Word


def _equivocate(liar: Liar, word: Word) -> list[Effect]:
    """Apply the generic ``equivocate`` behaviour, and add a false claim that a live member is dead."""
    effects = WAYS["equivocate"].say(liar, word)
    lie = effects[0]
    if not (
        isinstance(lie, Send) and liar.deceives(lie) and isinstance(lie.message, Ping | Ack | News | PushPull)
    ):
        return effects
    assert isinstance(liar.core, Gossip)
    members = liar.core.members
    slandered = [name for name in members.others() if name not in liar.plan.victims]
    if not slandered:
        return effects
    name = slandered[liar.choices.below(len(slandered))]
    claim = Claim(name, "dead", members.of(name)[0], liar.name)
    return [replace(lie, message=replace(lie.message, claims=(*lie.message.claims, claim)))]


LIES = {"equivocate": Way(_equivocate)}
