"""Samples of histories, and the verdicts of the engines on them."""

from __future__ import annotations

import os
from functools import cache
from random import Random  # noqa: TID251
from typing import Any

from checkers.linearizability.budget import effort
from checkers.linearizability.engine_choice import Decided, decide
from checkers.linearizability.engines import engine_named
from checkers.linearizability.objects import grouped
from checkers.models import MODELS, Model
from tests.checkers.linearizability.oracle import Oracle, Step
from tests.checkers.linearizability.shapes import drawn
from tests.checkers.linearizability.specs import SPECS

SAMPLES = int(os.environ.get("ORACLE_SAMPLES", "5000"))
"""random histories of each spec"""
SEED = os.environ.get("ORACLE_SEED", "")
BATCH = 1000


def model_of(name: str) -> Model:
    return MODELS[name.partition(",")[0]]


def decided(model: Model, history: Any, engines: tuple[str, ...]) -> tuple[Decided, list[int]]:
    """Return these engines' verdicts, and the numbers of the histories under each key."""
    objects, _ = grouped(history, model)
    found = decide(objects, model, [engine_named(name) for name in engines], effort(1 << 60))
    return found, [objects.key(number) for number in range(objects.keys)]


@cache
def samples(name: str) -> tuple[Oracle, list[list[Step]], list[bool]]:
    oracle = Oracle(SPECS[name])
    pairs = list(drawn(Random(name + SEED), oracle, SAMPLES))
    return oracle, [steps for steps, _ in pairs], [truth for _, truth in pairs]
