"""Estimates consensus throughput under load, so that a proposer can reject requests that would wait too long."""

from __future__ import annotations

SAMPLES_MIN = 16
IDLE_TICKS = 10
"""all samples are dropped after this many idle ticks without a decision"""
TURNS = 3
"""the samples include this many turns of each proposer, so that one which is down does not pass for a single stall"""


TABLE_LIMITS = {"_samples_ns": lambda pace: pace._samples_max}


class Pace:
    """The mean time to decide one of the latest full batches. The slowest is left out, as it may be a stall."""

    __slots__ = ("_at_ns", "_idle_ticks", "_samples_max", "_samples_ns", "_was_full")

    def __init__(self, members: int = 1) -> None:
        self._at_ns = 0
        self._idle_ticks = 0
        self._samples_max = max(SAMPLES_MIN, TURNS * members)
        self._samples_ns: list[int] = []
        self._was_full = False

    def decided(self, now_ns: int, *, full: bool, lagging: bool = False) -> None:
        """Note that a batch was decided. It counts as ``full`` only if requests remain, so idle time is no sample.

        A ``lagging`` member learns decisions faster than they were made, so it takes only a first sample. A batch
        that is not full removes the slowest sample, or past stalls would cause rejections in a much later burst.
        """
        samples = self._samples_ns
        if not full and samples:
            samples.remove(max(samples))
        elif full and self._was_full and not (lagging and samples):
            samples.append(now_ns - self._at_ns)
            del samples[: -self._samples_max]
        self._at_ns, self._was_full = now_ns, full
        self._idle_ticks = 0

    def idled(self, ticks: int) -> None:
        """Note ticks without work. After ``IDLE_TICKS``, the cluster's speed may have changed unobserved."""
        self._idle_ticks += ticks
        if self._idle_ticks >= IDLE_TICKS:
            self._samples_ns.clear()
            self._was_full = False

    def batches(self, wait_ns: int) -> int | None:
        """Estimate how many batches (at least 1) can be decided in ``wait_ns``; None without a measurement.

        No sample counts for more than ``wait_ns``, or a few long outages would outweigh all the others.
        """
        counted = sorted(self._samples_ns)[:-1] or self._samples_ns
        total_ns = sum(min(sample_ns, wait_ns) for sample_ns in counted)
        return wait_ns * len(counted) // total_ns if total_ns > 0 else None
