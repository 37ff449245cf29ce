"""An anomaly of a container names only operations on the few elements that contradict one another."""

from __future__ import annotations

from dataclasses import replace
from random import Random  # noqa: TID251 - seeded, and it decides only which histories are tried

import pytest

from checkers.columns import columnar
from checkers.history import Op
from checkers.linearizability.budget import effort
from checkers.linearizability.checker import check
from checkers.linearizability.datatypes.containers import STACK
from checkers.linearizability.objects import grouped
from checkers.linearizability.smallest import smallest
from checkers.models import MODELS
from tests.checkers.linearizability.batches import batch
from tests.checkers.linearizability.oracle import Oracle
from tests.checkers.linearizability.sampling import model_of
from tests.checkers.linearizability.shapes import drawn
from tests.checkers.linearizability.specs import SPECS

pytestmark = pytest.mark.nightly

CONTAINERS = [
    name
    for name, spec in SPECS.items()
    if model_of(name).engines[0] in ("queue", "unordered-queue", "stack", "priority-queue")
]


def element(ops, index):
    """Return the element that an op puts or takes, or the op itself for a take that found nothing or crashed."""
    op = ops[index]
    if op.type == "invoke" and op.value is None:
        done = next((o for o in ops[index + 1 :] if o.process == op.process), None)
        return (None, op.process) if done is None or done.value is None else done.value
    return (None, op.process) if op.value is None else op.value


@pytest.mark.parametrize("name", CONTAINERS)
def test_what_is_told_is_impossible_and_no_element_of_it_can_go(name):
    oracle = Oracle(SPECS[name])
    sizes = set()
    for steps, possible in drawn(Random(name), oracle, 1500):
        if possible:
            continue
        ops = list(batch(oracle.kinds, [steps]))
        result = check(ops, model_of(name))
        if [*result.coverage["engines"]] != [model_of(name).engines[0]]:
            continue
        (anomaly,) = result.anomalies
        told = {index: element(ops, index) for index in anomaly.op_indexes}
        assert judged(ops, told, model_of(name)) == "invalid"
        for one in {*told.values()}:
            less = [index for index, about in told.items() if about != one]
            crashed = isinstance(one, tuple) and [*told.values()].count(one) == 1
            assert crashed or judged(ops, less, model_of(name)) != "invalid", (ops, anomaly)
        sizes.add(len({*told.values()}))
    assert len(sizes) > 1


def judged(ops, indexes, model):
    """Return the verdict on these ops alone."""
    some = [ops[index] for index in indexes]
    return check(
        [Op(i, o.time, o.process, o.type, o.f, o.key, o.value) for i, o in enumerate(some)], model
    ).verdict


def test_among_many_elements_the_one_that_was_passed_over_is_found():
    """Element 3 is never taken; 900 more come and go until one of them shows it."""
    ops = []

    def did(f, asked, got):
        ops.extend((Op(len(ops), 0, 0, "invoke", f, None, asked), Op(len(ops) + 1, 0, 0, "ok", f, None, got)))

    for i in range(900):
        did("push", i, i)
        if i != 3:
            did("pop", None, i)
    did("pop", None, None)
    objects, _ = grouped(columnar(ops), MODELS["stack"])
    looked = []

    def decide(part, model, budget):
        looked.append(len(part.begin))
        return STACK.decide(part, model, budget)

    engine = replace(STACK, decide=decide)
    found = smallest(objects, MODELS["stack"], engine, len(ops) - 1, effort(1 << 60))
    assert found.numbers == [6, len(objects.begin) - 1]
    assert sum(looked) < 5 * len(objects.begin), (
        "each is looked at a few times, however far back the other one is"
    )
    (anomaly,) = check(columnar(ops), "stack").anomalies
    assert anomaly.op_indexes == [12, 13, len(ops) - 2, len(ops) - 1]
    assert anomaly.data["states"] == [[3]]
    assert "pop" in anomaly.explanation
    assert "could only have been [3]" in anomaly.explanation
