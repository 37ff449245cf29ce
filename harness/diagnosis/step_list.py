"""Describes those steps of ``step:rounds`` that injected faults."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import NamedTuple

from nemeses.phrases import Phrase, listing, were
from nemeses.steps import Step

CRASHES = ("kill", "power-loss")
PARTITIONS = ("cut", "cut-one-way")


class FaultStep(NamedTuple):
    """A step that injected a fault. ``stop_us`` is None if that lasted until the rounds ended."""

    step: Step
    phrase: Phrase
    stop_us: int | None

    @property
    def nodes(self) -> list[str]:
        return self.step.node.split()


def fault_steps(steps: Sequence[Step]) -> Iterator[FaultStep]:
    for position, step in enumerate(steps):
        if phrase := _phrase(step):
            yield FaultStep(step, phrase, _stop_us(step, steps[position + 1 :]))


def _phrase(step: Step) -> Phrase | None:
    nodes = step.node.split()
    peers = listing(step.peer.split())
    message = f"one {step.name} message from {step.node} to {step.peer}"
    return {
        "cut": Phrase(listing(nodes), were(nodes), f"cut off from {peers}"),
        "cut-one-way": Phrase(f"messages from {listing(nodes)} to {peers}", "were", "blocked"),
        "hold": Phrase(message, "was", "held back"),
        "release": Phrase(message, "", "arrived late"),
        "repeat": Phrase(message, "", "arrived again"),
        "stall": Phrase(f"the disk of {step.node}", "", "stalled"),
        "kill": Phrase(step.node, "was", "killed and restarted"),
        "power-loss": Phrase(step.node, "", "lost power and restarted"),
    }.get(step.do)


def _stop_us(step: Step, later: Sequence[Step]) -> int | None:
    if step.do in PARTITIONS:
        return next((one.at_us for one in later if one.do in (*PARTITIONS, "heal")), None)
    if step.do == "stall":
        return next(
            (one.at_us for one in later if one.node == step.node and one.do in (*CRASHES, "sync")), None
        )
    return step.at_us
