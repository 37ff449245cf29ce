"""Waits for processes to exit."""

from __future__ import annotations

import time

from harness.live.reaper import state


def gone(pid: int) -> bool:
    return state(pid) in ("", "Z")


def all_gone(pids: list[int]) -> bool:
    for _ in range(1000):
        if all(gone(pid) for pid in pids):
            return True
        time.sleep(0.05)
    return False
