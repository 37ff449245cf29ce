"""The search for an execution of register transactions: exact, at any length, and honest when it gives up."""

from __future__ import annotations

from collections import Counter
from itertools import combinations, permutations, product
from math import factorial, prod

import numpy as np
import pytest

from checkers.record import Record
from checkers.result import PARTLY_CHECKED
from checkers.txn import cycles, executions, refutations, snapshots
from checkers.txn.isolation import NO_WRITE_ORDER, guarantee_of
from checkers.txn.list_append import ListAppend
from checkers.txn.rw_register import RwRegister
from tests.checkers.histories import types
from tests.checkers.txn.list_histories import history as list_history
from tests.checkers.txn.oracle import ordered, transactions
from tests.checkers.txn.register_histories import history, judge
from tests.checkers.txn.stores import snapshot_store
from tests.checkers.txn.uncompiled import make_plain
from tests.sample_size import sized
from tests.text import mentions

MODELS = {
    "consistent-view": ("single", ""),
    "snapshot-isolation": ("apart", ""),
    "serializable": ("any", ""),
    "strong-session-snapshot-isolation": ("apart", "-process"),
    "strong-session-serializable": ("any", "-process"),
    "strong-snapshot-isolation": ("apart", "-realtime"),
    "strict-serializable": ("any", "-realtime"),
}
"""model -> the rw edges of its forbidden cycles, and the order that it respects"""

OLD_READ = ("wk5 wp1", "rp1 wk6 wq1", "rq1 ws1", "rs1 wt1", "rt1 rk5")
OVERLAP = ("rp_ wq7", "rp_ wq8 wp5", "rq7 wp6")
CASES = (
    "wx1 wa1",
    "wx2 wb1",
    "wy1 wc1",
    "wy2 wd1",
    "rx1 rc1 rd1",
    "rx2 rc1 rd1",
    "ry1 ra1 rb1",
    "ry2 ra1 rb1",
)
"""Neither the order of x nor that of y is forced, but each of their four combinations has a cycle."""


def check(ops, model, checker=RwRegister):
    return checker().check(Record(ops, options={"model": model}))


def concurrent(txns, padding=0):
    """Return a history in which ``txns`` overlap, with unrelated transactions between their invocations."""
    lines = []
    for n, txn in enumerate(txns):
        lines += [f"99 T rz{v or '_'} wz{v + 1}" for v in range(n * padding, (n + 1) * padding)]
        lines.append(f"{n} invoke {txn}")
    return history(*lines, *(f"{n} ok {txn}" for n, txn in enumerate(txns)))


def closure(edges):
    for _ in range(len(edges).bit_length()):
        edges = edges | edges @ edges
    return edges


def has_version_order(ops, model):
    """Try every order of each key's writes against Adya's definitions. Returns None if there are too many."""
    kind, variant = MODELS[model]
    txns = [txn for txn in transactions(ops) if txn.outcome == "ok"]
    wrote = {(k, v): n for n, txn in enumerate(txns) for f, k, v in txn.micro if f == "w"}
    reads = [(n, k, wrote.get((k, v))) for n, txn in enumerate(txns) for f, k, v in txn.micro if f == "r"]
    reads = [read for read in reads if read[0] != read[2]]
    writers = {key: {n for (k, _), n in wrote.items() if k == key} for key, _ in wrote}
    if prod(factorial(len(some)) for some in writers.values()) > 3000:
        return None
    numbers = range(len(txns))
    known = np.array([[bool(variant) and ordered(txns, a, b, variant) for b in numbers] for a in numbers])
    for reader, _, writer in reads:
        if writer is not None:
            known[writer, reader] = True
    for orders in product(*map(permutations, writers.values())):
        depends, missed = known.copy(), np.zeros_like(known)
        for order in orders:
            for pair in combinations(order, 2):
                depends[pair] = True
        by_key = dict(zip(writers, orders, strict=True))
        for reader, key, writer in reads:
            order = [None, *by_key.get(key, ())]
            missed[reader, order[order.index(writer) + 1 :]] = True
        np.fill_diagonal(missed, val=False)
        if kind == "single":
            paths = closure(depends) | closure(depends) @ missed
        else:
            paths = closure(depends | (missed if kind == "any" else depends @ missed))
        if not paths.diagonal().any():
            return True
    return False


@pytest.mark.nightly_except("snapshot-isolation", "strict-serializable")
@pytest.mark.parametrize("model", MODELS)
def test_verdicts_agree_with_all_version_orders(model):
    verdicts = Counter()
    for seed in range(sized(40, 1000)):
        ops = snapshot_store(seed, 9, clients=6, keys=3 + seed % 3, lag=seed % 2 * 3, careless=1)
        result = check(ops, model)
        if result.verdict != "unknown" and (exists := has_version_order(ops, model)) is not None:
            assert (result.verdict, result.reason) == ("valid" if exists else "invalid", ""), seed
            verdicts[result.verdict] += 1
    assert len(verdicts) == 2


@pytest.mark.parametrize(
    ("txns", "model", "anomaly"),
    [
        (OLD_READ, "serializable", "G2-item"),
        (OLD_READ, "parallel-snapshot-isolation", "G-single"),
        (OVERLAP, "snapshot-isolation", "G-single"),
        (CASES, "strict-serializable", "G-nonadjacent"),
    ],
)
@pytest.mark.parametrize("padding", [0, sized(700, 7000)])
def test_a_violation_is_found_at_any_length(txns, model, anomaly, padding):
    result = judge(concurrent(txns, padding), model)
    assert types(result) == [anomaly]
    assert "client 99" not in result.anomalies[0].explanation
    assert ("cycle" in result.anomalies[0].data) == (txns is OLD_READ)
    assert judge(concurrent(txns[:-1], padding), model).verdict == "valid"


def test_a_proof_by_cases_lists_its_choices(monkeypatch):
    (anomaly,) = judge(concurrent(OVERLAP), "snapshot-isolation").anomalies
    assert anomaly.data["kind"] == NO_WRITE_ORDER
    assert mentions(anomaly.explanation, "T2 and T3", "key p", "key q as 7")
    monkeypatch.setattr(refutations, "CHOICES_SHOWN", 1)
    monkeypatch.setattr(refutations, "TRANSACTIONS_SHOWN", 3)
    (anomaly,) = judge(concurrent(CASES)).anomalies
    assert len(anomaly.data["txns"]) == 3
    assert "8 transactions" in anomaly.explanation


@pytest.mark.parametrize("model", ["snapshot-isolation", "consistent-view"])
@pytest.mark.parametrize("seed", range(sized(1, 10)))
def test_long_histories_of_a_store_are_decided(model, seed):
    correct = check(snapshot_store(seed, 4000, lag=seed), model)
    assert (correct.verdict, correct.guarantee) == ("valid", guarantee_of(model))
    assert check(snapshot_store(seed, 4000, lag=seed, careless=1), model).verdict == "invalid"


def test_a_search_that_gives_up_does_not_claim_the_level(monkeypatch):
    monkeypatch.setattr(executions, "STEPS_MAX", 1)
    result = judge(concurrent(CASES), "serializable")
    assert (result.verdict, result.reason) == ("valid", PARTLY_CHECKED)
    assert guarantee_of("serializable") not in result.guarantee
    assert judge(concurrent(OLD_READ), "serializable").verdict == "invalid"


def test_plain_code_finds_the_same(monkeypatch):
    cases = [(snapshot_store(seed, 60, careless=1), model) for seed in range(4) for model in MODELS]
    compiled = [check(*case) for case in cases]
    make_plain(monkeypatch)
    assert [check(*case) for case in cases] == compiled


@pytest.mark.parametrize(("checker", "write"), [(ListAppend, "append"), (RwRegister, "w")])
def test_write_skew_does_not_use_up_the_cycle_search(checker, write, monkeypatch):
    monkeypatch.setattr(cycles, "STEPS_MAX", 1)
    result = check(snapshot_store(1, 400, write=write), "strong-snapshot-isolation", checker)
    assert (result.verdict, result.reason) == ("valid", "")
    assert result.coverage["cyclic_components"]


@pytest.mark.nightly
def test_conflicting_appends_are_found_among_much_write_skew():
    h = list_history("0 T rx[] ay1 az1", "1 T ry[] ax1 az2")
    for key in range(22_000):
        h.done(2, "txn", [["r", key, []], ["append", key ^ 1, 1]])
    assert types(check(h.ops, "snapshot-isolation", ListAppend)) == ["G-single"]


def test_too_many_missed_appends_are_named(monkeypatch):
    h = list_history(*(f"0 T rx[] ay{n}" for n in range(1, 30)), *(f"1 T ry[] ax{n}" for n in range(1, 30)))
    assert check(h.ops, "consistent-view", ListAppend).reason == ""
    monkeypatch.setattr(snapshots, "MISSED_MAX", 0)
    assert check(h.ops, "consistent-view", ListAppend).reason == PARTLY_CHECKED
