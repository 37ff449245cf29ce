"""The kernels of data types, uncompiled, against the compiled ones: same numbers in, same numbers out."""

from __future__ import annotations

from random import Random  # noqa: TID251 - seeded, and it decides only which histories are tried

import numpy as np
import pytest

from checkers.linearizability.datatypes import appends, containers, counter, mutex
from tests.checkers.linearizability.batches import batch
from tests.checkers.linearizability.oracle import Oracle
from tests.checkers.linearizability.sampling import BATCH, decided, model_of
from tests.checkers.linearizability.shapes import drawn
from tests.checkers.linearizability.specs import SPECS
from tests.kernels import uncompiled
from tests.sample_size import sized

USERS = {
    "stack": (containers, "lifo"),
    "priority-queue": (containers, "smallest"),
    "counter": (counter, "deadlines"),
    "mutex": (mutex, "deadlines"),
    "append-kv": (appends, "witness", "slots", "pieces", "growth"),
}


@pytest.mark.parametrize("name", USERS)
def test_an_uncompiled_kernel_decides_as_the_compiled_one(name, monkeypatch):
    model = model_of(name)
    oracle = Oracle(SPECS[name])
    history = batch(oracle.kinds, [steps for steps, _ in drawn(Random(name), oracle, sized(200, BATCH))])
    engines = SPECS[name].engines[:1]
    first, _ = decided(model, history, engines)
    module, kernel, *bases = USERS[name]
    monkeypatch.setattr(module, kernel, uncompiled(kernel, *bases))
    monkeypatch.setattr(module, "view", memoryview)
    plain, _ = decided(model, history, engines)
    assert np.array_equal(first.status, plain.status)
    assert np.array_equal(first.position, plain.position)
