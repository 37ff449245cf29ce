"""``step:rounds``: the simulator runs the nodes in rounds, by random or written steps (nemeses/steps.py)."""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

import msgspec

from nemeses.draws import Draws
from nemeses.family import EXECUTION, MESSAGES, STABILITY, TIMELY_MESSAGES, Effect, Shape, Variant
from nemeses.fault import Fault
from nemeses.phrases import Phrase
from nemeses.step import StepPort
from nemeses.steps import ROUNDS


@asynccontextmanager
async def _applied(fault: Fault, port: StepPort, _stream: Draws) -> AsyncIterator[Effect]:
    effect = Effect(list(port.nodes), {"shape": fault.shape})
    with port.in_rounds(fault.steps) as taken:
        yield effect
    effect.evidence = {"steps": msgspec.to_builtins(taken), "bit": True}


VARIANT = Variant(
    Shape(
        ROUNDS,
        "timers, messages, syncs and restarts of all nodes follow the fault's `steps`, or else a random search",
        0,
        (("all", 1),),
        takes=(STABILITY, EXECUTION, MESSAGES, TIMELY_MESSAGES),
    ),
    _applied,
    lambda *_: Phrase("the nodes", "were", "run step by step"),
)
