"""Requests at the moments when they reveal most. They disturb no node, and only the simulator can time them.

Like the faults of nemeses/step.py, each is a trap that is armed from ``start_ms`` to ``stop_ms``. The operations that
it causes come from the workload and are part of the history.
"""

from __future__ import annotations

from typing import Any

from nemeses.family import SPOKEN_TO, Family, Shape, Words
from nemeses.phrases import Phrase
from nemeses.step import observed, trapped

NEW_LEADER, OLD_LEADER, RETRY, HAND_OVER = "new-leader", "old-leader", "retry", "hand-over"

_PHRASES = {
    NEW_LEADER: Phrase("each new leader", "was", "sent requests immediately"),
    OLD_LEADER: Phrase("an old leader", "was", "sent a read just after a write"),
    RETRY: Phrase("requests that had timed out", "were", "sent again"),
    HAND_OVER: Phrase("the leader", "was", "asked to transfer leadership"),
}


def _phrase(_targets: list[str], detail: dict[str, Any]) -> Phrase:
    return _PHRASES.get(str(detail.get("shape")), Phrase("requests", "were", "sent"))


_ALL = (("all", 1),)

FAMILY = Family(
    "request",
    "requests arrive at critical moments (simulation only)",
    (
        Shape(
            NEW_LEADER, "a read and a write are sent to each new leader immediately", 3, _ALL, succession=True
        ),
        Shape(
            OLD_LEADER,
            "a read is sent to an old leader just after a write to another node",
            3,
            _ALL,
            succession=True,
        ),
        Shape(RETRY, "a request that timed out arrives again later, at any node", 2, _ALL, borne=True),
        Shape(HAND_OVER, "the leader is asked to transfer leadership", 2, _ALL, succession=True, borne=True),
    ),
    trapped,
    needs=SPOKEN_TO,
    words=Words(_phrase, observed, rank=95),
)
