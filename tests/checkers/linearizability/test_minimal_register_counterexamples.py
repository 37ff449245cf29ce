"""The few operations that show a register's violation have no order, whatever the others did, by brute force."""

from __future__ import annotations

from itertools import chain, combinations
from operator import itemgetter
from random import Random  # noqa: TID251 - seeded, and it decides only which histories are tried

import numpy as np
import pytest

from checkers.columns import columnar
from checkers.linearizability import register_search as search
from checkers.linearizability import registers
from checkers.linearizability.budget import UNBOUNDED, effort
from checkers.linearizability.checker import check
from checkers.linearizability.objects import CRASHED, NONE, grouped
from checkers.linearizability.register_search import IMPOSSIBLE_MAX
from checkers.linearizability.smallest import fewest
from checkers.models import CAS_REGISTER
from tests.checkers.linearizability.steps import history, sampled, simulated
from tests.kernels import uncompiled


def possible(acts, state):
    """Return whether acts (need, put, begin, end) have an order from a state, by trying all."""
    due = min((end for *_, end in acts), default=CRASHED)
    if due == CRASHED:
        return True
    return any(
        possible(acts[:i] + acts[i + 1 :], state if put == NONE else put)
        for i, (need, put, begin, _) in enumerate(acts)
        if begin <= due and need in (NONE, state)
    )


def saved(acts, gone, initial):
    """Return whether some of the other acts, each in its time, make an order possible."""
    some = chain.from_iterable(combinations(gone, size) for size in range(len(gone) + 1))
    return any(possible(sorted([*acts, *others], key=itemgetter(2)), initial) for others in some)


def known(objects, position):
    """Return all acts as they were known at a position."""
    need, put, *_ = objects.effects
    columns = (need, np.where(put == need, NONE, put), objects.begin, objects.end)
    acts = zip(*(column.tolist() for column in columns), strict=True)
    return [
        (n, p, begin, end if end <= position else CRASHED) for n, p, begin, end in acts if begin <= position
    ]


@pytest.mark.nightly
@pytest.mark.parametrize("seed", range(3))
def test_a_counterexample_is_nonlinearizable_and_minimal(seed):
    random = Random(seed)
    sizes = []
    for _ in range(600):
        steps = sampled(random, random.randint(3, 8), random.randint(1, 3))
        result = check(history(steps))
        if result.verdict != "invalid":
            continue
        objects, _ = grouped(columnar(history(steps)), CAS_REGISTER)
        (anomaly,) = result.anomalies
        index = objects.history.index.tolist()
        acts = known(objects, index.index(anomaly.data["first_impossible"]))
        named = {index.index(at) for at in anomaly.op_indexes}
        told = [act for act in acts if act[2] in named]
        writes = [(NONE, put, begin, end) for _, put, begin, end in acts if put != NONE]
        initial = objects.effects.initial
        assert not saved(told, [act for act in writes if act[2] not in named], initial), steps
        for one in told:
            rest = [act for act in told if act != one]
            # who wrote what was read is told, even where it may not have happened, or nobody can have seen it
            if not any(need == one[1] for need, *_ in rest):
                others = [act for act in writes if act[2] not in {other[2] for other in rest}]
                assert saved(rest, others, initial), (steps, told, one)
        sizes.append(len(told))
    assert len(sizes) > 90
    assert len(set(sizes)) > 2


def test_a_stale_read_in_a_long_history_has_a_counterexample_of_three_operations():
    steps = []
    for i in range(0, 1200, 3):
        steps.append(("write", i % 5, None, 2 * i, 2 * i + 1))
        steps.append(("read", None, i % 5, 2 * i + 2, 2 * i + 3))
        steps.append(("cas", (i % 5, i % 5), None, 2 * i + 4, 2 * i + 5))
    f, _, _, begin, end = steps[901]
    steps[901] = (f, None, (steps[900][1] + 1) % 5, begin, end)
    (anomaly,) = check(history(steps)).anomalies
    assert anomaly.data["first_impossible"] == end
    assert anomaly.data["states"] == [steps[900][1]]
    assert len(anomaly.op_indexes) == 6  # it, who had put that value last, and who replaced it
    assert {begin, end, steps[900][3]} <= {*anomaly.op_indexes}


def test_each_completion_that_has_to_go_is_named_up_to_a_number_of_them():
    steps = [("write", 1, None, 0, 1)]
    steps += [("read", None, 2 if i % 2 else 1, 2 * i + 2, 2 * i + 3) for i in range(40)]
    objects, _ = grouped(columnar(history(steps)), CAS_REGISTER)
    wrong = [s[4] for s in steps if s[0] == "read" and s[2] == 2]
    assert search.dissect(objects, effort(UNBOUNDED)).impossible == wrong[:IMPOSSIBLE_MAX]
    assert search.dissect(objects, effort(UNBOUNDED), most=1).impossible == wrong[:1]


@pytest.mark.parametrize("needed", [[], [0], [999], [3, 500], [1, 2, 998], [*range(0, 1000, 100)]])
def test_the_fewest_of_many_are_found_with_few_looks(needed):
    looks = []

    def impossible(some):
        looks.append(len(some))
        return {*needed} <= {*some.tolist()}

    assert sorted(fewest(np.arange(1000), impossible).tolist()) == needed
    assert sum(looks) < 10_000 * max(len(needed), 1)


def test_parts_are_the_same_uncompiled(monkeypatch):
    random = Random(3)
    cases = []
    for _ in range(60):
        steps = simulated(random, 25, 4, values=random.choice([2, 4, 1000]), lies=2)
        objects, _ = grouped(columnar(history(steps)), CAS_REGISTER)
        some = np.array(sorted(random.sample(range(8), 3)))
        cases.append((objects, random.randrange(20, 50), some))
    before = [told(*case) for case in cases]
    monkeypatch.setattr(registers, "kernel", uncompiled("parts"))
    monkeypatch.setattr(registers, "view", memoryview)
    assert [told(*case) for case in cases] == before


def told(objects, position, some):
    part, _ = registers.groups(objects, position).part(some)
    return [column.tolist() for column in (part.begin, part.end, part.effects.need, part.effects.put)]
