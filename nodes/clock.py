"""A node's clocks. This is the only node module that reads the time.

The harness can inject a wall-clock offset, which makes the wall clock jump, and a drift rate for both clocks. The
monotonic clock never jumps.
"""

from __future__ import annotations

import time

from nodes.kernel import Now

MILLION = 1_000_000


class Clock:
    """A node's wall and monotonic clocks in integer ns, with injectable offset and drift.

    ``rate_ppm``: how much faster than real time both run, in parts per million.
    """

    __slots__ = ("_mono_at", "_real_at", "offset_ns", "rate_ppm")

    def __init__(self) -> None:
        self._mono_at = self._real_at = time.monotonic_ns()
        self.offset_ns = self.rate_ppm = 0

    def set(self, offset_ns: int, rate_ppm: int) -> None:
        """Set the wall clock's offset and both clocks' drift. Raises ValueError if they would stop or reverse."""
        if rate_ppm <= -MILLION:
            raise ValueError(f"rate_ppm must be larger than -{MILLION}")
        real = time.monotonic_ns()
        self._mono_at += real - self._real_at + self._gained(real)
        self._real_at = real
        self.offset_ns = offset_ns
        self.rate_ppm = rate_ppm

    def now(self) -> Now:
        return self._at(time.monotonic_ns(), time.time_ns())

    def _at(self, real_mono: int, real_wall: int) -> Now:
        """Apply the injected offset and drift to the machine's monotonic and wall-clock readings.

        The two clocks are computed separately, so the injected skew stays exact even if the readings are not
        simultaneous or the system time is changed.
        """
        gained = self._gained(real_mono)
        return Now(
            self._mono_at + real_mono - self._real_at + gained,
            real_wall + self.offset_ns + gained,
        )

    def _gained(self, real_mono: int) -> int:
        return (real_mono - self._real_at) * self.rate_ppm // MILLION if self.rate_ppm else 0

    def seconds(self, delay_ns: int) -> float:
        """Compute how long, in real seconds, this clock takes to advance by ``delay_ns``."""
        return delay_ns * MILLION / (MILLION + self.rate_ppm) / 1e9

    def reading(self) -> dict[str, int]:
        """Return the node's skewed monotonic and wall-clock times, together with the machine's real ones."""
        real_mono, real_wall = time.monotonic_ns(), time.time_ns()
        now = self._at(real_mono, real_wall)
        return {
            "monotonic_ns": now.monotonic_ns,
            "wall_ns": now.wall_ns,
            "real_monotonic_ns": real_mono,
            "real_wall_ns": real_wall,
        }


def moment(tries: int = 9) -> tuple[int, int]:
    """Read the monotonic and wall clocks (ns) as close together as possible, using the best of ``tries`` reads."""
    read = [(time.monotonic_ns(), time.time_ns(), time.monotonic_ns()) for _ in range(tries)]
    before, wall, after = min(read, key=lambda three: three[2] - three[0])
    return (before + after) // 2, wall


def real_ns() -> int:
    """Return the machine's CLOCK_MONOTONIC in ns, without injected skew. Trace timestamps use this clock."""
    return time.monotonic_ns()


def wall_ns() -> int:
    """Return the machine's wall-clock time in ns, without injected skew, for log timestamps."""
    return time.time_ns()
