"""Incremental matching of completions with their invocations.

Online checkers (checkers/running.py) subclass ``Paired`` and override ``began`` and ``ended``.
"""

from __future__ import annotations

from typing import Any

from checkers.history import MalformedHistoryError

NEMESIS = "nemesis"


class Paired:
    """A base class that pairs each invocation with its completion.

    ``position`` is the number of ops so far. ``open`` has the open invocation of each process, and its position.
    """

    def __init__(self) -> None:
        self.position = 0
        self.open: dict[int | str, tuple[Any, int]] = {}

    def observe(self, op: Any) -> None:
        """Process the next op. Raises MalformedHistoryError if its process invokes twice or completes without
        invoking.
        """
        position = self.position
        self.position = position + 1
        process = op.process
        if type(process) is str and process == NEMESIS:
            self.disturbed(op, position)
        elif op.type == "invoke":
            if process in self.open:
                first = self.open[process][0].index
                raise MalformedHistoryError(
                    f"op {op.index}: process {process} invokes {op.f} while its op {first} is still pending"
                )
            self.open[process] = op, position
            self.began(op, position)
        else:
            pair = self.open.pop(process, None)
            if pair is not None:
                self.ended(pair[0], pair[1], op, position)
            elif op.type != "info":  # as in Jepsen, an info op without an invocation is only a log entry
                raise MalformedHistoryError(
                    f"op {op.index}: process {process} has a completion ({op.type}) without an invocation"
                )

    # --- for subclasses -------------------------------------------------------------------------------------

    def began(self, op: Any, position: int) -> None:
        """Handle an invocation."""

    def ended(self, invoke: Any, begin: int, op: Any, end: int) -> None:
        """Handle a completion: ``op.type`` is ok, fail or info."""

    def disturbed(self, op: Any, position: int) -> None:
        """Handle an op of the nemesis."""
