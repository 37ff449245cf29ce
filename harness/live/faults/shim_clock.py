"""Skews the wall clock and the monotonic clock of a third-party program with our own library, clock_shim.c."""

from __future__ import annotations

import os
import struct
from collections.abc import Sequence
from contextlib import ExitStack
from pathlib import Path

from harness.live.faults import clock_shim
from harness.live.faults.faketime import PPM, FakeClock

WORD, SETTING = struct.Struct("q"), struct.Struct("5q")
GENERATION_AT, REQUEST_PIPE_AT, SETTINGS_AT = 0, WORD.size, 2 * WORD.size
"""the layout of ``struct state``"""
STATE, WALL_READS, MONOTONIC_READS = "state", "wall-reads", "monotonic-reads"


class ShimClock(FakeClock):
    """A node's clocks. The monotonic one keeps what it has gained in a drift, because it must never jump."""

    drifts_monotonic = True

    def _prepare(self) -> None:
        self.folder.mkdir(parents=True, exist_ok=True)
        self._cleanup = ExitStack()
        self.library = clock_shim.install(self.folder, self._cleanup)
        self._generation = 0
        self._monotonic = (0, 0, 0)
        """since when the monotonic clock has its present rate, its offset at that time, and that rate"""
        (self.folder / STATE).write_bytes(bytes(SETTINGS_AT + 2 * SETTING.size))
        (self.folder / STATE).chmod(0o644)
        for name in (WALL_READS, MONOTONIC_READS):
            (self.folder / name).touch()
            (self.folder / name).chmod(0o666)  # the node may run as another user

    def environment(self, inside: str = "", ports: Sequence[int] = ()) -> dict[str, str]:
        self._is_in_container |= bool(inside)
        inherited = {} if inside else dict(os.environ)
        # AddressSanitizer would refuse to start behind a preloaded library.
        sanitizer = ("verify_asan_link_order=0", inherited.get("ASAN_OPTIONS"))
        return {
            "LD_PRELOAD": " ".join(filter(None, (inside or str(self.library), inherited.get("LD_PRELOAD")))),
            "SPLITBRAIN_CLOCK": str(self.folder),
            "SPLITBRAIN_CLOCK_PORTS": "".join(f"{port} " for port in ports),
            **({} if inside else {"ASAN_OPTIONS": ":".join(filter(None, sanitizer))}),
        }

    def _probe_environment(self) -> dict[str, str]:
        return {**self.environment(), "SPLITBRAIN_CLOCK_PROBE": "1"}

    @property
    def prefix(self) -> list[str]:
        return []

    def expect_requests_on(self, pipe: int) -> None:
        self._write_state(REQUEST_PIPE_AT, WORD.pack(pipe))

    def _apply(self) -> None:
        since_ns, gained_ns, earlier_ppm = self._monotonic
        gained_ns += (self._since_ns - since_ns) * earlier_ppm // PPM
        self._monotonic = (self._since_ns, gained_ns, self._monotonic_ppm)
        setting = SETTING.pack(
            self._since_ns, self._offset_ns, gained_ns, self._rate_ppm, self._monotonic_ppm
        )
        self._generation += 1
        self._write_state(SETTINGS_AT + self._generation % 2 * SETTING.size, setting)
        self._write_state(GENERATION_AT, WORD.pack(self._generation))

    def _write_state(self, offset: int, data: bytes) -> None:
        with (self.folder / STATE).open("r+b", buffering=0) as file:
            os.pwrite(file.fileno(), data, offset)

    def reads(self) -> int | None:
        return super().reads() if self._is_in_container else _size(self.folder / WALL_READS)

    def monotonic_reads(self) -> int:
        return _size(self.folder / MONOTONIC_READS)

    def close(self) -> None:
        try:
            super().close()
        finally:
            self._cleanup.close()


def _size(path: Path) -> int:
    return path.stat().st_size
