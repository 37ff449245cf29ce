"""A violation whose evidence lies on both sides of a limit is found, or the verdict says that it was not checked.

Each builder returns a record with ``size`` unrelated steps, and with a violation if ``wrong``. The limits are listed
in checkers/README.md.
"""

from functools import partial
from hashlib import sha256
from pkgutil import resolve_name

import pytest

from checkers import registry
from checkers.byzantine.statement import Statement
from checkers.record import Record
from checkers.result import PARTLY_CHECKED
from tests.checkers.byzantine import members
from tests.checkers.contract.subjects import pairs
from tests.checkers.histories import History
from tests.checkers.liveness import service_histories
from tests.checkers.liveness.fault_events import TIMEOUT, nemesis
from tests.checkers.traces import trace

NODES = ("n0", "n1")
RESTART = ("n1", "started", {})


def traced(*events):
    return Record([], trace(*events), NODES)


def decided(index, value, nodes=NODES):
    return [(node, "decide", {"index": index, "value": value}) for node in nodes]


def log(size):
    return [event for index in range(1, size + 1) for event in decided(index, index)]


def proposals(values):
    return [("n0", "propose", {"value": value}) for value in values]


def replayed_decision(size, wrong):
    return traced(*log(size), RESTART, *decided(1, "other" if wrong else 1, ["n1"]))


def log_from_zero(size, wrong):
    return traced(*decided(0, "a", ["n0"]), *decided(0, "b" if wrong else "a", ["n1"]), *log(size))


def refilled_log(size, wrong):
    def committed(node, index, value):
        return [
            (node, "append", {"index": index, "entries": [[1, value]]}),
            (node, "commit", {"index": index}),
        ]

    events = [event for i in range(1, size + 1) for node in NODES for event in committed(node, i, f"v{i}")]
    return traced(*events, RESTART, *committed("n1", 1, "other" if wrong else "v1"))


def replayed_state(size, wrong):
    events = [(node, "apply", {"index": i, "state": i}) for i in range(1, size + 1) for node in NODES]
    return traced(*events, RESTART, ("n1", "apply", {"index": 1, "state": 1 + wrong}))


def repeated_value(size, wrong):
    return traced(*log(size), *decided(size + 1, 1 if wrong else "new"))


def old_proposal(size, wrong):
    return traced(*proposals(range(size + 1)), *decided(1, "other" if wrong else 0))


def late_proposals(size, wrong):
    return traced(*log(size), *proposals(range(1, size + 1 - wrong)))


def heights(size):
    votes = (Statement("n0", "prevote", height, 0, None) for height in range(100, 100 + size))
    return members.heard("n0", *votes)


def old_offence(case, size, wrong):
    record = pairs("accountability")[2 * case + wrong]
    events = [(event.node, event.kind, event.data) for event in record.trace]
    return Record(record.history, trace(*events, *heights(size)), record.nodes, record.options)


def late_equivocation(size, wrong):
    first, second = (
        members.says("n2", "prevote", 0, v) for v in (members.V, members.W if wrong else members.V)
    )
    return traced(
        members.started("n0"), *members.heard("n0", first), *heights(size), *members.heard("n1", second)
    )


def late_fork(size, wrong):
    def block(height, state, *nodes):
        value = sha256(f'[[],"{state}"]'.encode()).hexdigest()
        _, kind, data = members.decide("n0", value, 0, "n0", height=height, state=state)
        return [
            *members.heard("n0", Statement("n0", "proposal", height, 0, value)),
            *((node, kind, data) for node in nodes),
        ]

    chain = [event for height in range(1, size + 1) for event in block(height, "a", *NODES)]
    late = block(1, "b", "n2") if wrong else block(1, "a", "n2")[1:]
    return traced(members.started("n0", 1), *chain, *late)


def counted(amounts, read):
    history = History()
    for process, amount in enumerate(amounts, 1):
        history.invoke(process, "add", amount)
        history.op(process, "info", "add", amount)
    history.phase("final")
    history.done(0, "read", None, read)
    return Record(history.ops)


def large_addition(size, wrong):
    return counted([3, -7, 10 * size], 10 * size - 4 + wrong)


def many_additions(size, wrong):
    return counted([10**9 << power for power in range(size.bit_length())], 10**9 + wrong)


def many_transfers(size, wrong):
    history = History()
    for power in range(1, size.bit_length() + 1):
        transfer = {"from": "a", "to": "b", "amount": 2**power}
        history.invoke(power, "transfer", transfer)
        history.op(power, "info", "transfer", transfer)
    history.done(0, "read", None, {"a": 3 + wrong, "b": 7 - wrong})
    return Record(history.ops, options={"accounts": ["a", "b"], "balance": 5})


SCALED = [
    ("agreement", "replicas.replica_logs.FORGET_EVERY", replayed_decision),
    ("agreement", "replicas.replica_logs.FORGET_EVERY", refilled_log),
    ("agreement", "replicas.replica_logs.FORGET_EVERY", log_from_zero),
    ("agreement", "replicas.agreement.REMEMBERED", old_proposal),
    ("state-divergence", "replicas.replica_logs.FORGET_EVERY", replayed_state),
    ("pn-counter", "collections.counters.SPAN_MAX", large_addition),
    *(
        ("accountability", "byzantine.accountability.HEIGHTS_MAX", partial(old_offence, case))
        for case in range(len(pairs("accountability")) // 2)
    ),
]
"""the violation is still found"""
NAMED = [
    ("agreement", "replicas.replica_logs.PASSED_MAX", replayed_decision),
    ("state-divergence", "replicas.replica_logs.PASSED_MAX", replayed_state),
    ("pn-counter", "collections.counters.SPARSE_MAX", many_additions),
    ("agreement", "replicas.agreement.REMEMBERED", repeated_value),
    ("agreement", "replicas.agreement.UNPROPOSED", late_proposals),
    ("accountability", "byzantine.accountability.HEIGHTS_MAX", late_equivocation),
    ("bft-agreement", "byzantine.agreement.HEIGHTS_MAX", late_fork),
    ("bank", "consistency.subsets.STEPS_MAX", many_transfers),
]
"""the verdict names what was not checked"""


@pytest.mark.parametrize("is_lowered", [True, pytest.param(False, marks=pytest.mark.nightly)])
@pytest.mark.parametrize(("name", "limit", "build"), [*SCALED, *NAMED])
def test_ten_times_the_limit(name, limit, build, is_lowered, monkeypatch):
    checker = registry.create(name)
    right, wrong = (checker.check(build(3, wrong)) for wrong in (False, True))
    assert (right.verdict, right.reason, wrong.verdict) == ("valid", "", "invalid")

    if is_lowered or build is late_fork:  # a million blocks would take too long to sign
        monkeypatch.setattr(f"checkers.{limit}", 20 if is_lowered else 200)
    size = 10 * resolve_name(f"checkers.{limit}")
    right, wrong = (checker.check(build(size, wrong)) for wrong in (False, True))
    assert right.verdict == "valid"
    if (name, limit, build) in SCALED:
        assert (right.reason, wrong.verdict) == ("", "invalid")
    else:
        assert wrong.reason == PARTLY_CHECKED
        assert checker.guarantee not in registry.with_declarations(wrong, checker).guarantee


def test_quorums_that_were_not_examined_are_named(monkeypatch):
    def outcome(node, _, ms):
        return TIMEOUT if node == "n1" and 1000 < ms < 6000 else None

    cut = {"fault": 0, "targets": ["n0"], "takes": ["messages"], "detail": {"groups": [["n0"], ["n1", "n2"]]}}
    faults = [nemesis(ms, "partition", phase=phase, **cut) for ms, phase in ((1000, "start"), (6000, "stop"))]
    ops = service_histories.history(outcome, faults, ("n0", "n1", "n2"))
    assert service_histories.run(registry.create("progress"), ops).verdict == "invalid"
    monkeypatch.setattr("checkers.liveness.quorums.CANDIDATES_MAX", 0)
    assert service_histories.run(registry.create("progress"), ops).reason == PARTLY_CHECKED
