"""Skews a node's wall clock through the deterministic guest's kernel."""

from __future__ import annotations

import itertools
from pathlib import Path

from harness.live import guest_kernel
from harness.live.faults.fake_clock import Ask, FakeClock, Reading
from harness.live.faults.vdso_clock import VdsoClock
from harness.planning.spec import RunSpec
from nodes.clock import moment

_numbers = itertools.count(1, 2)


class GuestClock(FakeClock):
    """One of the kernel's clocks. The harness measures the next one, which is set alike and has its own count."""

    def __init__(self, ask: Ask | None = None) -> None:
        super().__init__(ask)
        self._number = next(_numbers)
        self.prefix = ["sh", "-c", f'echo clock {self._number} >{guest_kernel.DEVICE} && exec "$@"', "sh"]

    def _apply(self) -> None:
        for number in (self._number, self._number + 1):
            guest_kernel.tell(f"skew {number} {self._offset_ns} {self._rate_ppm}")

    def reads(self) -> int:
        return guest_kernel.ask(f"readings {self._number}")

    def _now(self) -> Reading:
        guest_kernel.tell(f"clock {self._number + 1}")
        try:
            return moment()
        finally:
            guest_kernel.tell("clock 0")


def clock_for(spec: RunSpec, folder: Path, ask: Ask | None = None) -> FakeClock:
    return GuestClock(ask) if spec.traits.is_guest else VdsoClock(folder, ask)
