"""``step:rounds``: the simulator runs the nodes in rounds, by random or written steps (nemeses/steps.py)."""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

import msgspec

from nemeses.draws import Draws
from nemeses.family import EXECUTION, MESSAGES, STABILITY, TIMELY_MESSAGES, Effect, Parameter, Shape, Variant
from nemeses.fault import Fault
from nemeses.phrases import Phrase
from nemeses.steps import ROUNDS
from nemeses.types.step import StepPort


@asynccontextmanager
async def _applied(fault: Fault, port: StepPort, _stream: Draws) -> AsyncIterator[Effect]:
    effect = Effect(list(port.nodes), {"shape": fault.shape})
    with port.in_rounds(fault) as taken:
        yield effect
    effect.evidence = {"steps": msgspec.to_builtins(taken), "bit": True}
    if fault.steps and not taken:
        effect.evidence |= {"bit": False, "idle": "none of its steps was possible"}
    if fault.steps and len(taken) < len(fault.steps):
        effect.evidence["steps_skipped"] = len(fault.steps) - len(taken)


VARIANT = Variant(
    Shape(
        ROUNDS,
        "timers, messages, syncs and restarts of all nodes follow the fault's `steps`, or else a random search",
        0,
        (("all", 1),),
        (
            Parameter(
                "outage",
                0,
                100,
                lambda _: 0,
                doc="the recovery times for which the search keeps one fault",
                optional=True,
            ),
            Parameter(
                "dispensable",
                0,
                1 << 32,
                lambda _: 0,
                doc="the position of a node that fails afterwards; the search ends if the others stall without it",
                optional=True,
            ),
            Parameter(
                "without",
                0,
                0,
                lambda _: "kill",
                names=True,
                doc="the kinds of step that the search leaves out, such as `kill power-loss`",
                optional=True,
            ),
        ),
        takes=(STABILITY, EXECUTION, MESSAGES, TIMELY_MESSAGES),
    ),
    _applied,
    lambda *_: Phrase("the nodes", "were", "run step by step"),
)
