"""The interface of online checkers, which check a run while it is in progress."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Protocol

from checkers.history import Op
from checkers.result import Result, Verdict


class Online(Protocol):
    """An online checker: it consumes the ops of a run in order, including those of the nemesis.

    At any point, ``verdict`` equals what the batch checker called ``name`` would return for the ops so far.
    """

    name: str

    def observe(self, op: Op) -> None:
        """Process the next op. Raises MalformedHistoryError if it is inconsistent with the preceding ops."""

    def observe_all(self, ops: Sequence[Op]) -> None:
        """Process several ops in order. Passing a columnar ``History`` in the first call may avoid a conversion."""

    def violated(self) -> bool:
        """Return whether a violation was found that no later op can undo. Cheap."""
        ...

    def verdict(self) -> Verdict:
        """Return the verdict on the ops so far."""
        ...

    def result(self) -> Result:
        """Check the ops so far, with anomalies and explanations."""
        ...
