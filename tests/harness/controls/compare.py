"""Compares what Splitbrain claims about a fault with what the server showed."""

from __future__ import annotations

from enum import Enum
from typing import NamedTuple

from tests.harness.controls.mechanisms import Sign


class Result(Enum):
    FELT = "confirmed"
    OUT_OF_REACH = "out of reach"
    CAUGHT = "caught"
    """of a pair of settings: the unsafe one was invalid, and the safe one valid"""
    DISAGREES = "DISAGREES"
    UNPROVEN = "UNPROVEN"
    """neither side shows an effect that the control is meant to show, or the control could not run"""

    @property
    def is_right(self) -> bool:
        return self not in (Result.DISAGREES, Result.UNPROVEN)


class Claim(NamedTuple):
    took_effect: bool
    text: str


def compare(claim: Claim, sign: Sign | None, *, is_reachable: bool) -> Result:
    """``sign`` is None if Splitbrain rejected the run.

    A fault without effect is right only where the mechanism is known not to reach the server. Otherwise a machine
    without FUSE or a server's program would pass every control.
    """
    is_shown = sign is not None and sign.is_shown
    if claim.took_effect != is_shown:
        return Result.DISAGREES
    if is_shown:
        return Result.FELT
    return Result.UNPROVEN if is_reachable else Result.OUT_OF_REACH
