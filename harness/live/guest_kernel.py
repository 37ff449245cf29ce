"""Gives commands to the kernel of the deterministic guest, from inside it (harness/vm/kernel/README.md)."""

from __future__ import annotations

import os
import sys

DEVICE = "/dev/replay"


def is_running() -> bool:
    """Return whether this process is in a guest."""
    return os.path.exists(DEVICE)  # noqa: PTH110 (never raises)


def tell(command: str) -> None:
    ask(command)


def ask(command: str) -> int:
    device = os.open(DEVICE, os.O_RDWR)
    try:
        os.write(device, command.encode())
        return int.from_bytes(os.read(device, 8), sys.byteorder)
    finally:
        os.close(device)
