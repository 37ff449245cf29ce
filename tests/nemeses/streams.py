"""Random streams for faults."""

from __future__ import annotations

from typing import Any

from harness.planning.random_streams import Streams


def stream(seed: int = 1) -> Any:
    return Streams(seed).stream("test")
