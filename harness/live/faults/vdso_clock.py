"""Skews the clocks of any program on a real kernel, by replacing its vDSO.

clock_tracer.c gives each new program the vDSO of clock_vdso.c, which reads the setting from a shared file and counts
the server's readings there. Programs that load a C library also get clock_shim.c, which translates their timeouts.
"""

from __future__ import annotations

import os
import struct
from collections.abc import Sequence
from contextlib import ExitStack
from pathlib import Path, PurePath

from harness.live.faults import clock_build
from harness.live.faults.clock_build import SHIM, VDSO
from harness.live.faults.fake_clock import PPM, Ask, FakeClock, Reading
from nodes.clock import moment

PORTS_MAX = 64
WORD, READS, PORTS, SETTING = (struct.Struct(f"{count}q") for count in (1, 2, PORTS_MAX, 5))
GENERATION_AT, REQUEST_PIPE_AT, READS_AT = 0, WORD.size, 2 * WORD.size
PORTS_AT = READS_AT + READS.size
SETTINGS_AT = PORTS_AT + PORTS.size
"""the layout of ``struct state`` in clock_state.h"""
SANITIZER = "verify_asan_link_order=0:detect_leaks=0"
"""AddressSanitizer would refuse to start behind a preloaded library, and to check a traced program for leaks."""


class VdsoClock(FakeClock):
    """A node's clocks. The monotonic one keeps what it has gained in a drift, because it must never jump."""

    drifts_monotonic = True

    def __init__(self, directory: Path, ask: Ask | None = None) -> None:
        super().__init__(ask)
        directory.mkdir(parents=True, exist_ok=True)
        self._cleanup = ExitStack()
        self.programs = clock_build.install(self._cleanup, directory.absolute())
        self.state = directory.absolute() / "state"
        self.state.write_bytes(bytes(SETTINGS_AT + 2 * SETTING.size))
        self.state.chmod(0o666)  # the node may run as another user
        self.files = [self.state, *self.programs.iterdir()]
        self._generation = 0
        self._monotonic = (0, 0, 0)
        """since when the monotonic clock has its present rate, its offset at that time, and that rate"""

    def environment(self) -> dict[str, str]:
        return self.variables(self.programs, dict(os.environ))

    def variables(self, programs: PurePath, inherited: dict[str, str]) -> dict[str, str]:
        """Return the variables for a process that finds ``self.programs`` at ``programs``."""
        return {
            "SPLITBRAIN_CLOCK": str(self.state),
            "SPLITBRAIN_VDSO": str(programs / VDSO),
            "LD_PRELOAD": " ".join(filter(None, (str(programs / SHIM), inherited.get("LD_PRELOAD")))),
            "ASAN_OPTIONS": ":".join(filter(None, (SANITIZER, inherited.get("ASAN_OPTIONS")))),
        }

    def expect_requests(self, ports: Sequence[int], pipe: int | None = None) -> None:
        self._write(PORTS_AT, PORTS.pack(*[*ports, *[0] * PORTS_MAX][:PORTS_MAX]))
        self._write(REQUEST_PIPE_AT, WORD.pack(pipe or 0))

    def _apply(self) -> None:
        since_ns, gained_ns, earlier_ppm = self._monotonic
        gained_ns += (self._since_ns - since_ns) * earlier_ppm // PPM
        self._monotonic = (self._since_ns, gained_ns, self._monotonic_ppm)
        setting = SETTING.pack(
            self._since_ns, self._offset_ns, gained_ns, self._rate_ppm, self._monotonic_ppm
        )
        self._generation += 1
        self._write(SETTINGS_AT + self._generation % 2 * SETTING.size, setting)
        self._write(GENERATION_AT, WORD.pack(self._generation))

    def _write(self, offset: int, data: bytes) -> None:
        with self.state.open("r+b", buffering=0) as file:
            os.pwrite(file.fileno(), data, offset)

    def _now(self) -> Reading:
        monotonic, wall = moment()
        return monotonic, wall + self._offset_ns + (monotonic - self._since_ns) * self._rate_ppm // PPM

    def reads(self) -> int:
        return self._reads()[0]

    def monotonic_reads(self) -> int:
        return self._reads()[1]

    def _reads(self) -> tuple[int, ...]:
        return READS.unpack_from(self.state.read_bytes(), READS_AT)

    def close(self) -> None:
        self._cleanup.close()
