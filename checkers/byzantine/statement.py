"""Signed BFT proposals and votes ("statements"), and the rules for when two of them prove misbehaviour.

The rules are Tendermint's (arXiv 1807.04938). A member that precommits a value is locked on it. The valid round of a
proposal is the earlier round in which a quorum prevoted its value. Three changes make members accountable:

- A prevote also contains the valid round of the proposal that it answers. So the signed prevote itself shows whether
  its signer was allowed to give up a lock.
- A locked member prevotes another value only if that value's valid round is the round of the lock or a later one.
- Prevotes form a quorum only if they agree in both value and valid round.

As a result, an honest member never signs two conflicting statements, and in a cluster that tolerates f liars, a fork
requires more than f members to do so. tests/checkers/byzantine/test_rules.py tests both properties.
"""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Iterable
from typing import Literal, NamedTuple

import msgspec

Kind = Literal["proposal", "prevote", "precommit"]
KINDS: tuple[Kind, ...] = ("proposal", "prevote", "precommit")
"""the kinds of statements, in their order within a round"""
Offence = Literal["equivocation", "amnesia"]


class Statement(msgspec.Struct, frozen=True, gc=False):
    """A signed statement of the member ``by``.

    ``value`` is the hash of a batch of requests, or None for nil. ``valid_round`` is the earlier round in which a
    quorum prevoted the value, or -1.
    """

    by: str
    kind: Kind
    height: int
    round: int
    value: str | None
    valid_round: int = -1
    signature: str = ""

    def says(self) -> tuple[str, int, int, str | None, int]:
        """Return the signed fields, apart from the name of the chain."""
        return self.kind, self.height, self.round, self.value, self.valid_round

    def __str__(self) -> str:
        """Describe the statement, such as ``the prevote for 9f86d081 in round 1``."""
        rests = f" (valid round {self.valid_round})" if self.valid_round >= 0 else ""
        return f"the {self.kind} for {short(self.value)}{rests} in round {self.round}"


def short(value: str | None) -> str:
    """Return the first digits of a hash."""
    return "nil" if value is None else value[:8]


TEXT = re.compile(
    r"splitbrain-bft/1 (\S+) (?P<height>\d{1,18}) (?P<round>\d{1,18}) (?P<kind>proposal|prevote|precommit) "
    r"(?P<value>[0-9a-f]{64}|nil) (?P<valid_round>-1|\d{1,18})",
    re.ASCII,
)
"""the form of every signed text"""


def line(chain: str, said: Statement) -> str:
    """Return the text that the signature covers."""
    return f"splitbrain-bft/1 {chain} {said.height} {said.round} {said.kind} {said.value or 'nil'} {said.valid_round}"


class Conviction(NamedTuple):
    """A proof of misbehaviour: two conflicting statements signed by the same member."""

    offence: Offence
    first: Statement
    second: Statement

    @property
    def guilty(self) -> str:
        return self.first.by

    def __str__(self) -> str:
        """Describe the two conflicting statements, their height and the offence."""
        return f"signed {self.first} and {self.second} at height {self.first.height} ({self.offence})"


def offence(first: Statement, second: Statement) -> Offence | None:
    """Return the offence that two statements of one member prove, or None if an honest member may sign both.

    ``first`` must not be from a later round than ``second``.

    - *equivocation*: two different statements of the same kind in the same round.
    - *amnesia*: the member precommitted a value in round r, and so was locked on that value, but later prevoted a
      different value without citing a quorum from round r or later (``valid_round < r``).
    """
    if first.by != second.by or first.height != second.height:
        return None
    if (first.kind, first.round) == (second.kind, second.round):
        return "equivocation" if first.says() != second.says() else None
    forgot = (
        (first.kind, second.kind) == ("precommit", "prevote")
        and first.value is not None
        and second.value not in (None, first.value)
        and second.valid_round < first.round < second.round
    )
    return "amnesia" if forgot else None


def convictions(statements: Iterable[Statement]) -> list[Conviction]:
    """Return each signer's earliest pair of conflicting statements at each height, sorted by height and signer."""
    said: defaultdict[tuple[int, str], list[Statement]] = defaultdict(list)
    for statement in statements:
        said[statement.height, statement.by].append(statement)
    found = []
    for _, own in sorted(said.items()):
        own.sort(key=lambda s: (s.round, KINDS.index(s.kind), s.value or "", s.valid_round))
        proofs = (
            Conviction(guilty_of, first, second)
            for place, second in enumerate(own)
            for first in own[:place]
            if (guilty_of := offence(first, second)) is not None
        )
        found += [proof for proof in [next(proofs, None)] if proof is not None]
    return found
