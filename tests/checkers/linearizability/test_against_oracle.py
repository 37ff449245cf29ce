"""Every model and every engine against the brute-force oracle: all small histories, many random ones, other names.

110,000 random histories each time; others, or more of them, with

    ORACLE_SEED=2 ORACLE_SAMPLES=50000 pytest -n auto tests/checkers/linearizability/test_against_oracle.py
"""

from __future__ import annotations

import re
from typing import Any

import numpy as np
import pytest

from checkers.linearizability.checker import Linearizability
from checkers.linearizability.engines import DECLINED, INVALID, VALID
from checkers.models import MODELS, Model
from checkers.record import Record
from tests.checkers.linearizability.batches import batch
from tests.checkers.linearizability.oracle import Oracle, Step
from tests.checkers.linearizability.sampling import BATCH, SAMPLES, decided, model_of, samples
from tests.checkers.linearizability.shapes import all_small
from tests.checkers.linearizability.specs import SPECS

pytestmark = pytest.mark.nightly

FORCED_ONE_IN = 10
"""one in so many histories of four operations is also given to each engine alone"""


def disagreements(
    model: Model, oracle: Oracle, histories: list[list[Step]], truth: list[bool], engines: tuple[str, ...]
) -> tuple[list[Any], dict[str, int], int]:
    """Return (histories judged wrongly, keys decided by each engine, keys that all engines declined)."""
    found, keys = decided(model, batch(oracle.kinds, histories), engines)
    wrong = [
        ([(*oracle.kinds[s.kind], s.begin, s.end) for s in histories[key]], int(status))
        for key, status in zip(keys, found.status.tolist(), strict=True)
        if status != DECLINED and status != (VALID if truth[key] else INVALID)
    ]
    return wrong, found.counts(), int((found.status == DECLINED).sum())


@pytest.mark.parametrize("name", SPECS)
def test_agrees_on_every_history_of_up_to_four_operations(name):
    spec, model = SPECS[name], model_of(name)
    oracle = Oracle(spec)
    crashed_max = (1, 2, 3, 2 if len(spec.kinds) < 6 else 1)
    histories = [
        steps for n in (1, 2, 3, 4) for steps in all_small(oracle, spec.kinds, n, crashed_max[n - 1])
    ]
    truth = [oracle.linearizable(steps) for steps in histories]
    assert 0.05 < sum(truth) / len(truth) < 0.95
    some = [i for i, steps in enumerate(histories) if len(steps) < 4 or i % FORCED_ONE_IN == 0]
    wrong, _, declined = disagreements(model, oracle, histories, truth, model.engines)
    assert not wrong[:3]
    assert not declined
    for engine in model.engines:
        alone, _, _ = disagreements(
            model, oracle, [histories[i] for i in some], [truth[i] for i in some], (engine,)
        )
        assert not alone[:3], engine


def test_there_are_a_hundred_thousand_samples():
    assert len(SPECS) * SAMPLES >= 100_000
    assert {model_of(name).name for name in SPECS} == MODELS.keys()


@pytest.mark.parametrize("name", SPECS)
def test_agrees_on_random_histories_of_five_to_seven_operations(name):
    model = model_of(name)
    oracle, histories, truth = samples(name)
    assert len(histories) == SAMPLES
    assert {len(steps) for steps in histories} == {5, 6, 7}
    assert truth.count(False) / SAMPLES >= 0.2
    assert sum(any(s.end is None for s in steps) for steps in histories) / SAMPLES >= 0.2
    ran: dict[str, int] = {}
    for low in range(0, SAMPLES, BATCH):
        part, expected = histories[low : low + BATCH], truth[low : low + BATCH]
        wrong, counts, declined = disagreements(model, oracle, part, expected, model.engines)
        assert not wrong[:3]
        assert not declined
        for engine, keys in counts.items():
            ran[engine] = ran.get(engine, 0) + keys
        for engine in model.engines:
            alone, _, _ = disagreements(model, oracle, part, expected, (engine,))
            assert not alone[:3], engine
    assert sum(ran.values()) == SAMPLES
    assert ran.keys() >= set(SPECS[name].engines) & set(model.engines)


@pytest.mark.parametrize("name", SPECS)
def test_a_check_says_which_engines_decided_how_many_keys(name):
    model = model_of(name)
    oracle, histories, truth = samples(name)
    low = next(i for i, linearizable in enumerate(truth) if not linearizable)
    history = batch(oracle.kinds, histories[low : low + 20])
    found, _ = decided(model, history, model.engines)
    result = Linearizability(model).check(Record(history))
    assert result.coverage["engines"] == found.counts()
    assert sum(result.coverage["engines"].values()) == result.coverage["keys"] == 20
    assert result.verdict == "invalid"
    assert len(result.anomalies) == truth[low : low + 20].count(False)
    assert all(a.explanation for a in result.anomalies)


@pytest.mark.parametrize("name", SPECS)
def test_other_names_of_values_keys_and_processes_change_nothing(name):
    model = model_of(name)
    oracle, histories, _ = samples(name)
    some = histories[:BATCH]
    kinds = oracle.kinds
    if not name.startswith(("counter", "versioned")):  # numbers in them are no names
        kinds = [(f, renamed(asked), renamed(answer)) for f, asked, answer in kinds]
    first, keys = decided(model, batch(oracle.kinds, some), model.engines)
    other, names = decided(model, batch(kinds, some[::-1], first_process=10**9), model.engines)
    assert names == keys == list(range(BATCH))
    assert np.array_equal(first.status, other.status[::-1])
    assert np.array_equal(first.by, other.by[::-1])


def renamed(value: Any) -> Any:
    """Map each value to another one, in the same order, as a priority queue's elements have an order."""
    if isinstance(value, tuple):
        return tuple(renamed(item) for item in value)
    if isinstance(value, dict):
        return {key: f"client {item}" for key, item in value.items()}
    if type(value) is int:
        return value * 10 if value else value
    if isinstance(value, str) and value.startswith("<"):
        return re.sub(r"\d+", lambda number: f"{number[0]}.", value)
    return {"x": "register x", "y": "register y"}.get(value, value) if isinstance(value, str) else value
