"""Online checking by re-running a batch checker on the growing history.

``Periodic`` re-checks all ops each time the history has grown by 50%, which in total costs at most three times as
much as the final check. If the caller passes a clock, a check that took t seconds is also repeated after 10 t
seconds. Without a clock, checks happen at the same op counts on every machine.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Any

from checkers.columns import History, HistoryBuilder
from checkers.declarations import final_violations
from checkers.history import Op
from checkers.record import Checker, Record
from checkers.result import Result, Verdict

PATIENCE = 10
"""the longest pause between two checks, as a multiple of the duration of the previous check"""
EFFORT = 100
"""search budget of an intermediate check, in search states per op"""
PAGE = 1000
"""number of ops to buffer before converting them to columns"""


class Periodic:
    """An adapter that turns a batch checker into an online one by periodically re-running it on all ops so far.

    The checker must declare ``final_violations`` (checkers/record.py). The whole history is kept in memory.
    """

    def __init__(
        self,
        batch: Checker,
        options: Mapping[str, Any] | None = None,
        clock: Callable[[], float] | None = None,
    ) -> None:
        """Wrap the checker ``batch``. ``clock`` returns seconds. Raises ValueError for invalid options."""
        self.name = batch.name
        self._batch = batch
        self._options = dict(options or {})
        final = final_violations(batch)
        self._final_types: Iterable[str] | None = final(self._options) if callable(final) else None
        """types of the anomalies that no later op can undo; None: all"""
        self._clock = clock
        self._count = 0
        self._whole: History | None = None
        """all ops so far, if they came at once and in columns; else None"""
        self._columns = HistoryBuilder()
        self._new: list[Op] = []
        self._result: tuple[int, Result] | None = None
        """the cached result, with the number of ops that it covers"""
        self._violated = False
        self._next_check_count = 1
        """number of ops at which the checker runs again"""
        self._next_check_time = 0.0
        """the time, by the clock, from which the checker runs again even if fewer ops have come"""
        self.result()

    # --- observing ------------------------------------------------------------------------------------------

    def observe(self, op: Op) -> None:
        """Add the next op. An invalid op raises MalformedHistoryError, possibly only in a later call."""
        self._new.append(op)
        self._count += 1
        if len(self._new) >= PAGE:
            self._pack()
        self._check_if_due()

    def observe_all(self, ops: Sequence[Op]) -> None:
        """Add several ops, running the checker at most once."""
        if isinstance(ops, History) and not self._count:
            self._whole = ops
        else:
            self._new += ops
            self._pack()
        self._count += len(ops)
        self._check_if_due()

    def _pack(self) -> None:
        """Convert buffered ops to columns. An unencodable op raises MalformedHistoryError, in later calls too."""
        if self._whole is not None:
            self._columns.take(self._whole)
            self._whole = None
        self._columns.take(self._new)
        self._new = []

    # --- checking -------------------------------------------------------------------------------------------

    def _check_if_due(self) -> None:
        """Run the checker on all ops so far, if there are enough new ones or enough time has passed."""
        clock = self._clock
        if self._violated or (
            self._count < self._next_check_count and (clock is None or clock() < self._next_check_time)
        ):
            return
        self._next_check_count = self._count * 3 // 2 + 1
        began = clock() if clock else 0.0
        result = self._judged({"effort": EFFORT * self._count})
        self._violated = self._is_final(result)
        if result.verdict == "valid":
            self._result = self._count, result
        if clock:
            ended = clock()
            self._next_check_time = ended + PATIENCE * (ended - began)

    def _judged(self, more: Mapping[str, Any]) -> Result:
        if self._new:
            self._pack()
        history = self._columns.history() if self._whole is None else self._whole
        return self._batch.check(Record(history, options={**self._options, **more}))

    def violated(self) -> bool:
        """Return whether the most recent check found a violation that no later op can undo."""
        return self._violated

    def verdict(self) -> Verdict:
        return self.result().verdict

    def result(self) -> Result:
        """Check all ops so far."""
        if self._result is None or self._result[0] != self._count:
            self._result = self._count, self._judged({})
            self._violated = self._violated or self._is_final(self._result[1])
        return self._result[1]

    def _is_final(self, result: Result) -> bool:
        """Return whether the result has a violation that no later op can undo."""
        if self._final_types is None:
            return result.verdict == "invalid"
        return any(anomaly.type in self._final_types for anomaly in result.anomalies)
