"""Removals with an unknown outcome do not send a long history of a stack or priority queue to the search."""

from functools import partial

import pytest

from benchmarks.speed.scaling import formats, services
from benchmarks.speed.scaling.clients import Load
from checkers import Op, check


@pytest.mark.parametrize(("order", "model"), [("lifo", "stack"), ("priority", "priority-queue")])
@pytest.mark.parametrize(("violations", "verdict"), [("none", "valid"), ("late", "invalid")])
def test_a_history_with_timeouts_is_decided_without_a_search(order, model, violations, verdict):
    operations = Load(partial(services.container, order=order), timeouts=0.03).operations(2000, violations)
    history = [
        Op(index, time, op.process, kind, op.f, op.key, value)
        for index, time, kind, value, op in formats.events(operations)
    ]
    assert check(history, model=model, engine=model).verdict == verdict
