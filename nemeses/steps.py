"""The steps of the fault ``step:rounds``, as values and as sentences.

During that fault no timer fires by itself. After each step, messages arrive and syncs complete in order until none is
left. That is one *round*. A step with ``when`` interrupts the round before it.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Annotated, Any, Literal, TypeAlias

import msgspec

from splitbrain_io.english import duration, listing

Action: TypeAlias = Literal[
    "write",
    "read",
    "fire",
    "run",
    "run-without",
    "cut",
    "cut-one-way",
    "heal",
    "hold",
    "release",
    "repeat",
    "stall",
    "sync",
    "kill",
    "power-loss",
    "cue",
]
Count: TypeAlias = Annotated[int, msgspec.Meta(ge=0, le=86_400_000_000)]

ROUNDS = "rounds"
CUE = "cue"
"""the trace event of the step ``cue``, by which it triggers a fault beside the rounds (``Fault.cue``)"""
TICK_NS = 20_000
"""the time that a step or a delivery takes"""
AT_ONCE = "at once"
"""the ``when`` of a step that follows the one before it without any delivery between them"""

SENTENCES: dict[Action, str] = {
    "write": "a client sends a write to {node}",
    "read": "a client sends a read to {node}",
    "fire": "the timer {name} of {node} fires",
    "run": "timers fire in order for {length}",
    "run-without": "timers fire in order for {length}, except those of {node}",
    "cut": "the partition now separates {node} from {peer}",
    "cut-one-way": "the partition now blocks messages from {node} to {peer}",
    "heal": "the partition heals",
    "hold": "{name} from {node} to {peer} is held back",
    "release": "{name} from {node} reaches {peer} late",
    "repeat": "{name} from {node} reaches {peer} again",
    "stall": "the disk of {node} stalls",
    "sync": "the disk of {node} continues",
    "kill": "{node} is killed and restarts",
    "power-loss": "{node} loses power and restarts",
    "cue": "any waiting {name} fault gets its cue at {node}",
}


class Step(msgspec.Struct, frozen=True, forbid_unknown_fields=True, omit_defaults=True, gc=False):
    """One step. If it is impossible, as when its timer is not due, it is skipped.

    It has a time of its own, so that removing other steps does not move it.
    """

    at_us: Count
    """the time since the fault began. The step is later if a round is still in progress"""
    do: Action
    node: str = ""
    """for a partition, the nodes of one side, separated by spaces"""
    peer: str = ""
    """the receiver of a message, or the other side of a partition"""
    name: str = ""
    """a timer, a cue, or the type of a message with the value of any ``Literal`` field, as in ``vote:commit``"""
    number: Count = 0
    """the seed of a request, the microseconds of ``run``, or how many newer messages of the type are passed over"""
    when: str = ""
    """the moment at which the step is taken if that comes before its time, such as ``n1 is to get vote from n0``"""

    def __str__(self) -> str:
        sentence = SENTENCES[self.do].format(
            node=listing(self.node.split()),
            peer=listing(self.peer.split()),
            name=self.name,
            length=duration(self.number * 1_000),
        )
        if self.when == AT_ONCE:
            return f"{AT_ONCE}, {sentence}"
        return f"when {self.when}, {sentence}" if self.when and self.do != "hold" else sentence


class Branch(msgspec.Struct, frozen=True, forbid_unknown_fields=True, omit_defaults=True, gc=False):
    """A moment at which the search for steps leaves its path, and goes on with the draws of another seed."""

    at_us: Count
    seed: int
    node: str = ""
    """the node that a fault hits at once, if any"""


def recorded_steps(evidence: Mapping[str, Any]) -> list[Step]:
    """Return the steps in the evidence of a fault. Raises ValueError if they are malformed."""
    return msgspec.convert(evidence.get("steps", []), list[Step])
