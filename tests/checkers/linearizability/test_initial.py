"""A register with an initial value behaves like one to which that value was written first."""

from __future__ import annotations

from random import Random  # noqa: TID251 - seeded, and it decides only which histories are tried

import pytest

from checkers.history import Op
from checkers.linearizability.checker import Linearizability
from checkers.models import MODELS, ModelError
from checkers.record import Record
from tests.checkers.linearizability.steps import history, sampled

VALUE = 1


def written_first(ops):
    first = [Op(0, 0, 10**6, "invoke", "write", None, VALUE), Op(1, 0, 10**6, "ok", "write", None, VALUE)]
    return [*first, *(Op(op.index + 2, op.time, op.process, op.type, op.f, None, op.value) for op in ops)]


@pytest.mark.nightly
@pytest.mark.parametrize("model", ["cas-register", "cas-register-strict"])
def test_what_a_register_begins_with_is_as_if_it_had_been_written(model):
    random = Random(model)
    seen = {"valid": 0, "invalid": 0, "unknown": 0}
    for _ in range(300):
        ops = history(sampled(random, random.randint(3, 6), 3))
        options = {"model": model, "initial": VALUE}
        found = Linearizability().check(Record(ops, options=options))
        if not found.coverage["operations"]:
            continue
        wanted = Linearizability(model).check(Record(written_first(ops)))
        assert found.verdict == wanted.verdict, ops
        seen[found.verdict] += 1
        for engine in MODELS[model].engines:
            alone = Linearizability(engine=engine).check(Record(ops, options=options))
            assert alone.verdict in (found.verdict, "unknown"), (engine, ops)
    assert min(seen.values()) > 20


@pytest.mark.parametrize("initial", [0, "zero"])
def test_a_read_of_it_needs_no_write(initial):
    ops = [Op(0, 0, 0, "invoke", "read"), Op(1, 0, 0, "ok", "read", None, initial)]
    assert Linearizability().check(Record(ops)).verdict == "invalid"
    for engine in (None, "search"):
        record = Record(ops, options={"initial": initial})
        assert Linearizability(engine=engine).check(record).verdict == "valid"


@pytest.mark.parametrize("options", [{"initial": [1]}, {"initial": True}, {"initial": 1, "model": "set"}])
def test_other_objects_and_values_are_refused(options):
    with pytest.raises(ModelError, match="`initial`"):
        Linearizability().check(Record([Op(0, 0, 0, "invoke", "read")], options=options))


@pytest.mark.parametrize(
    ("model", "before", "f", "asked", "right", "wrong"),
    [
        ("kv", (), "get", None, 7, None),
        ("kv", ("delete",), "get", None, None, 7),
        ("multi-register", (), "txn", [["r", "x", None]], [["r", "x", 7]], [["r", "x", 8]]),
        ("versioned-register", (), "read", None, [0, 7], [0, 8]),
    ],
)
def test_other_models_of_registers_begin_with_it(model, before, f, asked, right, wrong):
    for answer, verdict in ((right, "valid"), (wrong, "invalid")):
        steps = [(kind, name, None) for name in before for kind in ("invoke", "ok")]
        steps += [("invoke", f, asked), ("ok", f, answer)]
        ops = [Op(n, n, 0, kind, name, None, value) for n, (kind, name, value) in enumerate(steps)]
        assert Linearizability(model).check(Record(ops, options={"initial": 7})).verdict == verdict
