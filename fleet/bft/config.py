"""The settings of a board on Tendermint, which must be identical on all validators."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

import msgspec

from nodes.bft import config
from nodes.bft.config import BftConfig, Millis
from nodes.bft.transfers import LARGE_BYTES
from nodes.description import Draws
from nodes.unusual_settings import unusual

FAST_CHUNK_CHARS = 400
"""chunks with which a download outpaces the chain of a short run, as it must if peers keep little history"""


class BoardConfig(BftConfig, frozen=True, forbid_unknown_fields=True):
    """Tendermint's settings, and the bounds on which block time rests."""

    precision_ms: Millis = 500
    """how far the clocks of correct validators may differ"""
    delay_ms: Millis = 1000
    """how long a proposal of the first round may take to arrive; each further round adds as much"""

    @property
    def slack_ms(self) -> int:
        """How much more time than really passed two blocks can show between them, whoever proposed them.

        A correct validator accepted the first at most ``delay_ms + precision_ms`` after its time. Another, whose
        clock may be ``precision_ms`` ahead, accepted the second at most ``precision_ms`` before its time.
        """
        return self.delay_ms + 3 * self.precision_ms


def tuned(draws: Draws, trip_ms: int, sync_ms: int) -> dict[str, Any]:
    """Choose Tendermint's settings, and time bounds so tight that short leases expire."""
    step_ms = max(1, trip_ms + sync_ms)
    bounds = {"precision_ms": step_ms * draws.choice((1, 2)), "delay_ms": step_ms * draws.choice((2, 4))}
    return config.tuned(draws, trip_ms, sync_ms) | bounds


def small(draws: Draws, settings: Mapping[str, Any]) -> dict[str, Any]:
    """Choose limits for short runs. Ordinary blocks never count as large, because that would lengthen leases."""
    sizes = unusual(
        draws, pool_max=(100,), batch_bytes=(2000,), window_bytes=(4000,), large_bytes=(LARGE_BYTES // 2,)
    )
    counts = config.small_counts(draws, settings)
    if counts["snapshot_bytes"] < LARGE_BYTES:
        counts["chunk_chars"] = max(counts["chunk_chars"], FAST_CHUNK_CHARS)
    return counts | sizes


def recovery_s(settings: Mapping[str, Any]) -> float:
    return config.recovery_s(
        {name: settings[name] for name in BftConfig.__struct_fields__ if name in settings}
    )


def grace_ms(settings: Mapping[str, Any]) -> int:
    """Return how long a lease may outlast its end, if its grant took at most two extra rounds."""
    resolved = msgspec.convert(dict(settings), BoardConfig)
    return 2 * resolved.slack_ms + 2 * resolved.delay_ms
