"""The reasons for which a failed request is no evidence of an outage. README.md has the limits of each.

tests/checkers/liveness/test_excuses.py has a history that needs each one, and a near one that it does not cover.
"""

from __future__ import annotations

from collections.abc import Callable
from enum import Enum
from typing import NamedTuple

from checkers.liveness.service import TIMEOUTS, Ending

SHED_MAX = 100
"""load shedding that hits the same kind of request this many times in a row is not chance"""
CHANCE_MAX = 1e-6
"""a key is dead only if its failures are less likely than this; a run has hundreds of streaks"""


class Context(NamedTuple):
    """What is known of a failure: at its end, at the end of the history, or from the trace. No default excuses it."""

    ending: Ending | None = None  # None for an ``overload_error``
    waited: int = 0
    patience: int = 0
    shed_in_a_row: int = SHED_MAX  # while its node or cluster was overloaded and served others
    is_contended: bool = False
    chance: float = 0.0  # that errors on all keys caused its streak
    is_owed: bool = True  # by a quorum, even with the allowance extended for elections
    is_ready: bool = True  # whether that quorum was


class Excuse(Enum):
    """The rules, in order of precedence: the reason shown under ``coverage.excused``, and when it applies."""

    SHED = "the system was shedding load", lambda c: c.shed_in_a_row < SHED_MAX
    """a full queue rejects some requests while it serves others"""
    IMPATIENT = "their clients hardly waited", lambda c: c.ending in TIMEOUTS and c.waited < c.patience
    """a correct system may be slower than a short timeout"""
    UNCODED = (
        "a definite failure without an error code may be a conflict",
        lambda c: c.ending is Ending.UNCODED,
    )
    """many clients report a failed compare-and-set in this way"""
    CONTENDED = "a lock may have been taken or have expired", lambda c: c.is_contended
    """a working lock service must reject rivals and former holders (``Contention.explain``)"""
    SPORADIC = "other keys failed intermittently too", lambda c: c.chance >= CHANCE_MAX
    """frequent errors hit some key many times in a row"""
    ELECTING = "elections kept failing", lambda c: not c.is_owed
    """votes can split several times (``Health.extended``)"""
    UNREADY = "a node that they needed was not ready", lambda c: not c.is_ready
    """a node may be recovering or catching up (``Rule._ready``)"""

    def __init__(self, why: str, applies: Callable[[Context], bool]) -> None:
        self.why, self.applies = why, applies


def excuse_for(context: Context) -> Excuse | None:
    return next((excuse for excuse in Excuse if excuse.applies(context)), None)
