"""The pass that refutes a history without a search: it never accuses a correct one, and it ends hopeless searches."""

from dataclasses import replace
from functools import partial
from random import Random  # noqa: TID251

import pytest

from checkers.history import Op
from checkers.linearizability import general_search, refutation, smallest
from checkers.linearizability.budget import effort
from checkers.linearizability.checker import Linearizability, model_of
from checkers.linearizability.engines import INVALID
from checkers.linearizability.objects import grouped
from checkers.models import CAS_REGISTER, MODELS, Role, semaphore
from checkers.record import Record
from tests.checkers.linearizability.batches import batch
from tests.checkers.linearizability.oracle import Oracle
from tests.checkers.linearizability.shapes import drawn
from tests.checkers.linearizability.specs import SPECS
from tests.sample_size import sized
from tests.text import mentions

OWN = replace(CAS_REGISTER, name="own", step=partial(CAS_REGISTER.step), roles=None, engines=("table",))
VARIANTS = [
    *((name, {"model": name.partition(",")[0]}) for name in SPECS),
    ("cas-register", {"model": OWN}),
    ("cas-register", {"prefilled": True}),
    ("cas-register", {"initial": 1}),
    ("cas-register", {"returns": {"write": "previous", "cas": "success"}}),
    ("cas-register-strict", {"strict_cas": True}),
    ("kv", {"model": "kv", "initial": 1}),
    ("kv", {"model": "kv", "returns": {"put": "new", "cas": "previous"}}),
    ("multi-register", {"model": "multi-register", "initial": 1}),
    ("counter, any steps", {"model": "counter", "initial": -1, "returns": {"add": "new"}}),
    ("mutex", {"model": semaphore(2)}),
]


@pytest.mark.parametrize(("name", "options"), VARIANTS)
def test_the_search_fails_by_the_completion_that_was_refuted(name, options):
    model, oracle = model_of(options), Oracle(SPECS[name])
    histories = [steps for steps, _ in drawn(Random(name), oracle, sized(30, 3000))]
    objects, _ = grouped(batch(oracle.kinds, histories), model)
    status, position, _ = general_search.decide(objects, model, effort(1 << 60))
    is_register = model.roles is not None and not objects.with_role(Role.OTHER)
    refuted = 0
    for key in range(objects.keys):
        only = objects.only(key)
        for found in filter(
            None, [refutation.of_model(only, model), is_register and refutation.of_register(only)]
        ):
            assert status[key] == INVALID, histories[objects.key(key)]
            assert position[key] <= found.position
            refuted += 1
    assert refuted


def timeouts(updates, *completed):
    """Return updates that time out, and then operations (f, argument, result), one after the other."""
    ops = [Op(n, 0, n + 1, "invoke", f, None, value) for n, (f, value) in enumerate(updates)]
    for f, asked, answer in completed:
        ops += [Op(len(ops), 0, 0, "invoke", f, None, asked), Op(len(ops) + 1, 0, 0, "ok", f, None, answer)]
    return ops


def each(f, value=lambda n: n):
    return [(f, value(n)) for n in range(1, 25)]


def twice(f):
    return each(f, lambda n: n // 2)


HOPELESS = {
    "fifo-queue": (twice("enqueue"), ("dequeue", None, 99), ("dequeue", None, 1), "copies of 99"),
    "stack": (twice("push"), ("peek", None, 99), ("peek", None, 1), "copies of 99"),
    "counter": (each("add", lambda n: 2**n), ("read", None, -1), ("read", None, 2), "at least 0"),
    "set": ([*each("add"), ("remove", 1)], ("read", None, [99]), ("read", None, [1]), "presence of 99"),
    "append-list": (twice("append"), ("read", None, [1, 1, 1]), ("read", None, [1]), "at most 2"),
    "append-kv": (each("append", str), ("get", None, "1x"), ("get", None, "1"), 'copies of "x"'),
    "versioned-register": (
        each("write", lambda n: [None, n]),
        ("read", None, [9, 99]),
        ("read", None, [1, 1]),
        "cannot have been 99",
    ),
    "multi-register": (
        each("txn", lambda n: [["w", n, n]]),
        ("txn", [["w", 1, 1], ["r", 1, None]], [["w", 1, 1], ["r", 1, 99]]),
        ("txn", [["w", 1, 1], ["r", 1, None]], [["w", 1, 1], ["r", 1, 1]]),
        "own write",
    ),
}


@pytest.mark.parametrize("name", HOPELESS)
def test_a_result_that_nothing_explains_is_invalid_although_the_search_cannot_finish(name, monkeypatch):
    monkeypatch.setattr(smallest, "EFFORT", 100)
    updates, wrong, right, why = HOPELESS[name]
    checker = Linearizability(MODELS[name], engine="table")
    result = checker.check(Record(ops := timeouts(updates, wrong), options={"effort": 100}))
    [anomaly] = result.anomalies
    assert anomaly.data["op"] == ops[-1].index
    assert why in anomaly.explanation
    assert checker.check(Record(timeouts(updates, right), options={"effort": 100})).verdict != "invalid"


def test_a_register_that_was_refuted_is_explained_as_after_a_search():
    updates = [*twice("write"), *each("cas", lambda n: [n % 12, n * 5 % 12])]
    ops = timeouts(updates, *(("read", None, n % 12) for n in range(20)), ("read", None, 99))
    [anomaly] = Linearizability().check(Record(ops, options={"effort": 1})).anomalies
    assert anomaly.data["kind"] == "value never written"
    assert anomaly.op_indexes == [op.index for op in ops[-2:]]
    assert mentions(anomaly.explanation, "99", "initial value")
