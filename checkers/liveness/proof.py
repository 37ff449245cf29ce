"""The proof of service: did each node serve the requests that one client alone sent it after the final reads?

They form the steps of a workload's probe, and each attempt is a ``probe`` op of the nemesis (README.md).
"""

from __future__ import annotations

from collections.abc import Iterator
from enum import StrEnum, auto
from typing import Any, NamedTuple

import msgspec

from checkers.formatting import identity
from checkers.history import Op
from checkers.liveness.positions import NEVER
from checkers.liveness.service import Ending, Failure, Streak
from checkers.runs.stats import ANSWERS, error_code, refused


class Duty(StrEnum):
    """What a node owes for a step that another node has served."""

    SERVE = auto()
    RESPOND = auto()
    """It may reject the request, as a backup does."""
    NONE = auto()
    UNKNOWN = auto()
    """It must respond, and nothing says whether it may reject."""


class Attempt(msgspec.Struct, frozen=True, omit_defaults=True):
    """The value of a ``probe`` op. The op has the node, key and error of the attempt's last request."""

    step: int
    f: str
    kind: str
    """``reads`` or ``writes``"""
    sent: int
    duty: Duty
    value: Any = None
    failing_key: Any = None
    """The step is for this key, whose last requests had failed."""


class Unmet(NamedTuple):
    """The failed attempts at a step. ``may_be_backup``: one node rejected them, and its duty is unknown."""

    streak: Streak
    may_be_backup: bool = False


class Proof:
    """The attempts of one run."""

    def __init__(self) -> None:
        self.since = NEVER
        """when the first request was sent"""
        self._served: dict[tuple[int, str], str] = {}
        """(step, node) -> the kind of the step"""
        self._failed: dict[tuple[int, str], list[tuple[Attempt, Op]]] = {}

    @property
    def has_begun(self) -> bool:
        return self.since != NEVER

    def add(self, op: Op) -> Attempt:
        """Add a ``probe`` op. Raises ValueError if it is malformed."""
        attempt = msgspec.convert(op.value, Attempt)
        self.since = min(self.since, attempt.sent)
        demand = attempt.step, op.node or ""
        if op.error is None:
            self._served[demand] = attempt.kind
            self._failed.pop(demand, None)
        else:
            self._failed.setdefault(demand, []).append((attempt, op))
        return attempt

    def is_served(self, step: int) -> bool:
        """Return whether any node has served the step."""
        return any(step == served for served, _ in self._served)

    def is_met(self, step: int, node: str) -> bool:
        """Return whether the node has done what it owes for the step."""
        if (step, node) not in self._failed:
            return (step, node) in self._served
        attempt, op = self._failed[step, node][-1]
        is_allowed = attempt.duty is Duty.NONE or (
            attempt.duty is Duty.RESPOND and _is_rejection(attempt, op)
        )
        return is_allowed and self.is_served(step)

    def unmet(self) -> Iterator[Unmet]:
        """Yield the failures of each step that no node served, and then those of each node that owes a step."""
        for step in sorted({step for step, _ in self._failed if not self.is_served(step)}):
            attempts = [pair for (own, _), pairs in self._failed.items() if own == step for pair in pairs]
            yield Unmet(self._streak(attempts, None))
        for (step, node), attempts in sorted(self._failed.items()):
            if self.is_served(step) and not self.is_met(step, node):
                last, op = attempts[-1]
                yield Unmet(
                    self._streak(attempts, node), last.duty is Duty.UNKNOWN and _is_rejection(last, op)
                )

    def _streak(self, attempts: list[tuple[Attempt, Op]], node: str | None) -> Streak:
        """Return the failed attempts as a streak of the cluster, a node, an operation or a key."""
        last, _ = max(attempts, key=lambda pair: pair[1].index)
        is_kind_served = any(
            kind == last.kind and node in (None, at) for (_, at), kind in self._served.items()
        )
        key = last.failing_key if is_kind_served else None
        kind = f"`{last.f}` requests" if is_kind_served and key is None else last.kind
        failures = []
        for attempt, op in sorted(attempts, key=lambda pair: pair[1].index):
            ending = Ending.REJECTED if refused(op.error) else Ending.BROKEN
            sent = attempt.sent
            failures.append(
                Failure(sent, op.time, op.node or "", op.index, op.error, ending, key, others=sent)
            )
        return Streak(kind, node=node, key=None if key is None else identity(key), failures=failures)


def _is_rejection(attempt: Attempt, op: Op) -> bool:
    """Return whether a backup might respond so. It cannot say that a value differs which it has just accepted."""
    return refused(op.error) and not (attempt.f == "cas" and error_code(op.error) in ANSWERS)
