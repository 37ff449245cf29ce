"""Requests at the moments when they reveal most. Like the faults of step.py, each is a trap."""

from __future__ import annotations

from functools import partial
from typing import Any

from nemeses.family import REACHABLE, Family, Parameter, Shape, Shrinking, Words
from nemeses.phrases import Phrase
from nemeses.types.step import StepPort, observed, trapped

NEW_LEADER, OLD_LEADER, RETRY, HAND_OVER = "new-leader", "old-leader", "retry", "hand-over"
READ_BACK, AFTER_RESTART, CUT_OFF = "read-back", "after-restart", "cut-off"
BURST = "burst"
FOLLOW_UPS = (NEW_LEADER, OLD_LEADER, READ_BACK, AFTER_RESTART, CUT_OFF)
"""the variants that only start operations of the workload early. A pinned run lists those instead"""

_PHRASES = {
    NEW_LEADER: Phrase("each new leader", "", "was sent requests immediately"),
    OLD_LEADER: Phrase("an old leader", "", "was sent a read just after a write"),
    RETRY: Phrase("requests that had timed out", "", "were sent again"),
    READ_BACK: Phrase("another node", "", "was sent a read just after each write"),
    AFTER_RESTART: Phrase("each restarted node", "", "was sent requests immediately"),
    CUT_OFF: Phrase("each node that was cut off", "", "was sent writes immediately"),
    BURST: Phrase("many clients", "", "sent requests at once"),
    HAND_OVER: Phrase("the leader", "", "was asked to transfer leadership"),
}


def _phrase(_targets: list[str], detail: dict[str, Any]) -> Phrase:
    return _PHRASES.get(str(detail.get("shape")), Phrase("requests", "", "were sent"))


TIMES = 6
"""the most requests that one trap causes by default, so that they cannot keep causing one another"""
_TIMES = Parameter(
    "times", 1, 1_000, lambda _: TIMES, doc=f"the most requests (default: {TIMES})", optional=True
)
_shape = partial(Shape, targets=(("all", 1),), parameters=(_TIMES,))

FAMILY = Family(
    "request",
    "requests arrive at critical moments (simulation only)",
    (
        _shape(NEW_LEADER, "each new leader immediately gets a read and a write", 3, succession=True),
        _shape(OLD_LEADER, "an old leader gets a read just after a write elsewhere", 3, succession=True),
        _shape(READ_BACK, "another node gets a read just after each write", 3, nodes_min=2, by_name=True),
        _shape(AFTER_RESTART, "two requests follow each restart immediately", 3, by_name=True),
        _shape(
            CUT_OFF, "a node that has just been cut off gets several writes", 3, nodes_min=2, by_name=True
        ),
        _shape(RETRY, "a timed-out request is resent to any node; needs `sessions`", 2, if_tolerated=True),
        _shape(
            HAND_OVER,
            "the leader is asked to transfer leadership; needs `hand_over`",
            2,
            succession=True,
            if_tolerated=True,
        ),
        Shape(
            BURST,
            "many new clients each send one `write` or `read` at once, outside the history",
            0,
            (("one", 1), ("all", 1)),
            (
                Parameter("clients", 1, 2_000, lambda _: 200, doc="how many clients"),
                Parameter(
                    "keys", 0, 2_000, lambda _: 200, doc="how many keys of their own they write; 0: they read"
                ),
            ),
        ),
    ),
    trapped,
    needs=REACHABLE,
    uses=(StepPort,),
    is_timed=False,
    words=Words(_phrase, observed, rank=95),
    shrinking=Shrinking(pinned=lambda fault, _: [] if fault.shape in FOLLOW_UPS else [fault]),
    evidence="the node reached the moment for the request",
    details="The fault disturbs no node. It sends requests of the workload, which become part of the "
    "history.",
)
