"""The two kinds of history on which Elle was wrong before Jepsen 0.3.12."""

from __future__ import annotations

from random import Random  # noqa: TID251 - seeded, and it decides only which histories are tried

import pytest

from checkers.history import Op
from checkers.record import Record
from checkers.txn.list_append import ListAppend
from checkers.txn.rw_register import RwRegister
from tests.checkers.histories import History, types
from tests.sample_size import sized


@pytest.mark.parametrize(("checker", "write", "value"), [(RwRegister, "w", 7), (ListAppend, "append", [7])])
@pytest.mark.parametrize("model", ["read-atomic", "snapshot-isolation", "serializable"])
def test_a_read_of_nil_says_that_the_key_is_absent(checker, write, value, model):
    def found(*steps):
        h = History()
        h.done(0, "txn", [[write, "k", 7]])
        h.done(1, "txn", list(steps))
        return types(h.judge(checker(), model=model))

    absent, present = ["r", "k", None], ["r", "k", value]
    assert "internal" in found(absent, present)
    assert "internal" in found(present, absent)
    assert "internal" in found([write, "k", 8], absent)
    assert found(absent, absent) == found(present, present) == []


def atomic_history(random):
    """Overlapping transactions that take effect as they complete. Some are empty, and the indexes have gaps."""
    ops, state, running = [], {}, {}
    for now in sorted(random.sample(range(1, 5000), 60)):
        client = random.randrange(4)
        if client in running:
            steps = running.pop(client)
            state |= {key: value for f, key, value in steps if f == "w"}
            ops.append(Op(now, now, client, "ok", "txn", value=[[f, k, state.get(k)] for f, k, _ in steps]))
        else:
            keys = random.sample("abc", random.randrange(3))
            running[client] = [random.choice([["r", key, None], ["w", key, now]]) for key in keys]
            ops.append(Op(now, now, client, "invoke", "txn", value=running[client]))
    return ops


@pytest.mark.parametrize("assumption", ["linearizable_keys", "sequential_keys", "wfr_keys"])
def test_unrelated_transactions_make_no_version_order_cyclic(assumption):
    for seed in range(sized(30, 1000)):
        record = Record(atomic_history(Random(seed)), options={"model": "serializable", assumption: True})
        assert RwRegister().check(record).verdict == "valid", seed
