"""Estimates consensus throughput under load, so that a proposer can reject requests that would wait too long."""

from __future__ import annotations


class Pace:
    """The moving average time to decide a full batch. Samples are capped at twice that, to damp one stall."""

    __slots__ = ("_at_ns", "_mean_ns", "_was_full")

    def __init__(self) -> None:
        self._at_ns = 0
        self._mean_ns = 0
        self._was_full = False

    def decided(self, now_ns: int, *, full: bool) -> None:
        """Note that a batch was decided."""
        if full and self._was_full:
            took, mean = now_ns - self._at_ns, self._mean_ns
            self._mean_ns = mean + (min(took, 2 * mean) - mean) // 8 if mean else took
        self._at_ns, self._was_full = now_ns, full

    def batches(self, wait_ns: int) -> int | None:
        """Estimate how many batches (at least 1) can be decided in ``wait_ns``; None before the first measurement."""
        return max(1, wait_ns // self._mean_ns) if self._mean_ns > 0 else None
