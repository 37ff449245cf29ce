"""What is told of an object that grew wrongly: operations that nothing can save, and none too many.

Nothing can save them: whatever the other operations on the object did, and when. An operation that is left out may
have happened at any time, or not at all.
"""

from __future__ import annotations

from random import Random  # noqa: TID251 - seeded, and it decides only which histories are tried

import pytest

from checkers.linearizability.checker import check
from checkers.models import thaw
from tests.checkers.linearizability.batches import batch
from tests.checkers.linearizability.oracle import Oracle, Step
from tests.checkers.linearizability.sampling import model_of
from tests.checkers.linearizability.shapes import drawn
from tests.checkers.linearizability.specs import SPECS
from tests.sample_size import sized

HISTORIES = sized(300, 1500)


def violations(name, engine):
    """Yield (oracle, steps, anomaly) of the random histories that this engine finds invalid."""
    oracle = Oracle(SPECS[name])
    for drawn_steps, possible in drawn(Random(name), oracle, HISTORIES):
        if possible or not any(oracle.kinds[step.kind][0] in ("append", "add") for step in drawn_steps):
            continue  # puts and gets alone are a register
        # positions as the history has them
        moments = sorted(at for s in drawn_steps for at in (s.begin, s.end) if at is not None)
        steps = [
            Step(k, moments.index(b), None if e is None else moments.index(e)) for k, b, e in drawn_steps
        ]
        result = check(batch(oracle.kinds, [steps]), model_of(name))
        if [*result.coverage["engines"]] == [engine]:
            (anomaly,) = result.anomalies
            yield oracle, steps, anomaly


def left(oracle, steps, kept, position):
    """Return the history known at a position, with every operation uncertain except those that are kept."""
    some = []
    for number, (kind, begin, end) in enumerate(steps):
        known = number in kept and end is not None and end <= position
        if known or oracle.kinds[kind][0] not in oracle.spec.reads:
            some.append(Step(kind, begin if number in kept else -1, end if known else None))
    return some


@pytest.mark.nightly
@pytest.mark.parametrize(
    ("name", "engine"),
    [
        ("append-kv", "append"),
        ("kv, appended", "append"),
        ("set, read whole", "set"),
    ],
)
def test_a_counterexample_is_nonlinearizable_and_minimal(name, engine):
    sizes = set()
    for oracle, steps, anomaly in violations(name, engine):
        first = anomaly.data["first_impossible"]
        told = [n for n, s in enumerate(steps) if s.begin in anomaly.op_indexes]
        everything = range(len(steps))
        assert not oracle.linearizable(left(oracle, steps, everything, first))
        assert oracle.linearizable(left(oracle, steps, everything, first - 1)), "it is the first"
        assert not oracle.linearizable(left(oracle, steps, told, first))
        for one in told:
            less = [number for number in told if number != one]
            assert oracle.linearizable(left(oracle, steps, less, first)), (anomaly, one)
        sizes.add(len(told))
        held = {str(thaw(state)) for state in oracle.outcomes(left(oracle, steps, everything, first - 1))}
        assert {*map(str, anomaly.data["states"])} <= held
        assert anomaly.data["states"]
    assert sizes >= {2, 3}


@pytest.mark.nightly
def test_the_counterexample_for_a_list_is_nonlinearizable():
    kinds, sizes = set(), set()
    for oracle, steps, anomaly in violations("append-list", "append"):
        told = [n for n, s in enumerate(steps) if s.begin in anomaly.op_indexes]
        assert not oracle.linearizable(left(oracle, steps, told, anomaly.op_indexes[-1])), (steps, anomaly)
        kinds.add(anomaly.data["kind"])
        sizes.add(len(told))
    assert kinds >= {"incomplete read", "no possible order", "incompatible-order"}
    assert max(sizes) <= 4
