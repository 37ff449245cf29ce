"""Records signed votes and proposals, and detects conflicting ones as evidence of Byzantine behaviour."""

from __future__ import annotations

from nodes.bft.messages import PRECOMMIT, PREVOTE, Certificate, Statement, identities
from nodes.kernel import Trace

HEIGHTS = 1024
"""for each member, the number of latest heights whose statements are remembered"""
STATEMENTS = 64
"""for each member and height, the number of latest statements that are remembered"""


def trace_data(said: Statement) -> dict[str, object]:
    """Convert a statement for traces and evidence."""
    return {
        "by": said.by,
        "kind": said.kind,
        "height": said.height,
        "round": said.round,
        "value": said.value,
        "valid_round": said.valid_round,
        "signature": said.signature,
    }


def lock(proof: Certificate) -> dict[str, object]:
    """Convert a quorum of prevotes for traces and evidence."""
    return {
        "height": proof.height,
        "round": proof.round,
        "value": proof.value,
        "valid_round": proof.valid_round,
        "signatures": proof.signatures,
    }


def decision(decided: Certificate, proposer: str) -> dict[str, object]:
    """Convert a quorum of precommits for traces. ``id`` is the value's signed id, ``value`` lists its requests."""
    return {
        "height": decided.height,
        "round": decided.round,
        "proposer": proposer,
        "value": identities(decided.batch),
        "id": decided.value,
        "signatures": decided.signatures,
        "batch": [(c.client, c.msg_id, c.body, c.signature) for c in decided.batch],
        **({"state": decided.state} if decided.state else {}),
    }


class Testimony:
    """A bounded store of signed votes and proposals. ``hear`` adds one, and returns trace events if it is new."""

    __slots__ = ("_heard",)

    def __init__(self) -> None:
        self._heard: dict[str, dict[int, list[Statement]]] = {}

    def hear(self, said: Statement) -> list[Trace]:
        heights = self._heard.setdefault(said.by, {})
        heard = heights.get(said.height)
        if heard is None:
            heard = heights[said.height] = []
            if len(heights) > HEIGHTS:
                del heights[next(iter(heights))]
        if any(self._is_same(said, other) for other in heard):
            return []
        lie = next((other for other in heard if self._contradict(other, said)), None)
        heard.append(said)
        del heard[:-STATEMENTS]
        events = [Trace("heard", trace_data(said))]
        if lie is not None:
            events.append(
                Trace("conflict", {"by": said.by, "statements": [trace_data(lie), trace_data(said)]})
            )
        return events

    @staticmethod
    def _is_same(one: Statement, other: Statement) -> bool:
        """Compare two statements without their signatures: a member can sign the same statement in several ways."""
        return (one.kind, one.round, one.value, one.valid_round) == (
            other.kind,
            other.round,
            other.value,
            other.valid_round,
        )

    def _contradict(self, one: Statement, other: Statement) -> bool:
        """Return whether these two different statements, of one member in one height, prove that it lied."""
        return self._equivocate(one, other) or _forget(one, other) or _forget(other, one)

    def _equivocate(self, one: Statement, other: Statement) -> bool:
        return one.kind == other.kind and one.round == other.round


def _forget(lock: Statement, later: Statement) -> bool:
    """Return whether two statements of one member prove that it has forgotten its lock.

    A member that precommits a value in a round is locked on it: the precommit ``lock`` proves that. It may prevote
    another value later only if the proposal names a quorum of prevotes at least as recent as the lock. ``later`` is a
    prevote that breaks this rule.
    """
    return (
        lock.kind == PRECOMMIT
        and later.kind == PREVOTE
        and None not in (lock.value, later.value)
        and lock.value != later.value
        and later.round > lock.round > later.valid_round
    )
