"""Skews a node's wall clock through the deterministic guest's kernel, so Go and static programs see it too."""

from __future__ import annotations

import itertools
from collections.abc import Sequence
from pathlib import Path

from harness.live import guest_kernel
from harness.live.faults import clock_shim
from harness.live.faults.faketime import Ask, FakeClock, Reading
from harness.live.faults.shim_clock import ShimClock
from harness.planning.spec import RunSpec
from nodes.clock import moment

_numbers = itertools.count(1, 2)


class GuestClock(FakeClock):
    """One of the kernel's clocks. The harness measures the next one, which is set alike and has its own count."""

    def _prepare(self) -> None:
        self._number = next(_numbers)

    def environment(self, inside: str = "", ports: Sequence[int] = ()) -> dict[str, str]:
        del inside, ports
        return {}

    @property
    def prefix(self) -> list[str]:
        return ["sh", "-c", f'echo clock {self._number} >{guest_kernel.DEVICE} && exec "$@"', "sh"]

    def _apply(self) -> None:
        for number in (self._number, self._number + 1):
            guest_kernel.tell(f"skew {number} {self._offset_ns} {self._rate_ppm}")

    def reads(self) -> int | None:
        return guest_kernel.ask(f"readings {self._number}")

    def _ask(self) -> Reading:
        guest_kernel.tell(f"clock {self._number + 1}")
        try:
            return moment()
        finally:
            guest_kernel.tell("clock 0")


def clock_for(spec: RunSpec, folder: Path, ask: Ask | None = None) -> FakeClock:
    """Return a node's clock, of the best kind that the run's environment has."""
    if spec.traits.is_guest:
        return GuestClock(folder, ask)
    return (ShimClock if clock_shim.compiled() else FakeClock)(folder, ask)
