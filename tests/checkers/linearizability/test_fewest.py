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
from tests.checkers.linearizability.shapes import drawn
from tests.checkers.linearizability.specs import SPECS
from tests.checkers.linearizability.test_against_twin import model_of
from tests.checkers.linearizability.twin import Step, Twin
from tests.sample_size import sized

HISTORIES = sized(600, 1500)


def violations(name, engine):
    """Yield (twin, steps, anomaly) of the random histories that this engine finds invalid."""
    twin = Twin(SPECS[name])
    for drawn_steps, possible in drawn(Random(name), twin, HISTORIES):
        if possible or not any(twin.kinds[step.kind][0] in ("append", "add") for step in drawn_steps):
            continue  # puts and gets alone are a register
        # positions as the history has them
        moments = sorted(at for s in drawn_steps for at in (s.begin, s.end) if at is not None)
        steps = [
            Step(k, moments.index(b), None if e is None else moments.index(e)) for k, b, e in drawn_steps
        ]
        result = check(batch(twin.kinds, [steps]), model_of(name))
        if [*result.coverage["engines"]] == [engine]:
            (anomaly,) = result.anomalies
            yield twin, steps, anomaly


def left(twin, steps, kept, position):
    """Return the history known at a position, with every operation uncertain except those that are kept."""
    some = []
    for number, (kind, begin, end) in enumerate(steps):
        known = number in kept and end is not None and end <= position
        if known or twin.kinds[kind][0] not in twin.spec.reads:
            some.append(Step(kind, begin if number in kept else -1, end if known else None))
    return some


@pytest.mark.parametrize(
    ("name", "engine"),
    [
        ("append-kv", "append"),
        ("kv, appended", "append"),
        ("set, read whole", "set"),
    ],
)
def test_what_is_told_has_no_order_and_none_of_it_can_go(name, engine):
    sizes = set()
    for twin, steps, anomaly in violations(name, engine):
        first = anomaly.data["first_impossible"]
        told = [n for n, s in enumerate(steps) if s.begin in anomaly.op_indexes]
        everything = range(len(steps))
        assert not twin.linearizable(left(twin, steps, everything, first))
        assert twin.linearizable(left(twin, steps, everything, first - 1)), "it is the first"
        assert not twin.linearizable(left(twin, steps, told, first))
        for one in told:
            less = [number for number in told if number != one]
            assert twin.linearizable(left(twin, steps, less, first)), (anomaly, one)
        sizes.add(len(told))
        held = {str(thaw(state)) for state in twin.outcomes(left(twin, steps, everything, first - 1))}
        assert {*map(str, anomaly.data["states"])} <= held
        assert anomaly.data["states"]
    assert sizes >= {2, 3}


def test_the_cycle_or_the_read_that_is_told_of_a_list_has_no_order():
    kinds, sizes = set(), set()
    for twin, steps, anomaly in violations("append-list", "append"):
        told = [n for n, s in enumerate(steps) if s.begin in anomaly.op_indexes]
        assert not twin.linearizable(left(twin, steps, told, anomaly.op_indexes[-1])), (steps, anomaly)
        kinds.add(anomaly.data["kind"])
        sizes.add(len(told))
    assert kinds >= {"incomplete read", "no possible order", "incompatible-order"}
    assert max(sizes) <= 4
