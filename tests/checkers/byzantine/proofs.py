"""A proof that a validator is Byzantine."""

from __future__ import annotations

from checkers.byzantine.evidence import Guilty, Signed, write
from checkers.byzantine.statement import Statement, line
from tests.checkers.byzantine.members import CHAIN, V, W, public, says


def guilty(first: Statement, second: Statement, offence: str = "equivocation") -> Guilty:
    signed = tuple(Signed(line(CHAIN, said), said.signature) for said in (first, second))
    return Guilty(first.by, public(first.by), offence, signed)  # type: ignore[arg-type]


PROOF = write(
    [
        guilty(says("n2", "precommit", 0, V), says("n2", "prevote", 3, W), "amnesia"),
        guilty(says("n3", "prevote", 0, V), says("n3", "prevote", 0, None)),
    ]
)
