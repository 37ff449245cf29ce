"""Describes those steps of ``step:rounds`` that injected faults."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from itertools import product
from typing import Any, NamedTuple

from nemeses.phrases import Phrase, mapping
from nemeses.steps import Step
from splitbrain_io.english import listing, were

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

    @property
    def cut_links(self) -> list[tuple[str, str]]:
        """Return the (sender, receiver) of each link that the step cut."""
        peers = self.step.peer.split()
        outward = product(self.nodes, peers) if self.step.do in PARTITIONS else ()
        inward = product(peers, self.nodes) if self.step.do == "cut" else ()
        return [*outward, *inward]


def count_faults(entry: Mapping[str, Any]) -> int:
    """Return how many faults an entry of a schedule, or its evidence, stands for.

    Most written steps only send a request or wait.
    """
    steps = entry.get("steps")
    if not isinstance(steps, list):
        return 1
    return sum(_phrase(Step(at_us=0, do=mapping(step).get("do", "run"))) is not None for step in steps)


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
