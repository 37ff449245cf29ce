"""A crash may take back a write that was read but never acknowledged, if the system says so."""

import pytest

from checkers import registry
from checkers.history import NEMESIS, Op
from checkers.record import Record
from harness.running.verdict.durability_hints import with_durability_assumptions
from harness.running.verdict.self_checks import uncovered

CHECKERS = ["linearizability", "list-append", "rw-register"]


def record_of(checker, *, outcome="info", fault="kill", fault_at=5, last=1, **options):
    """1 is written, then 2 with ``outcome``. A read sees 2, a node crashes, and a read sees ``last``."""

    def write(value):
        if checker == "linearizability":
            return "write", 0, value
        return "txn", None, [["w" if checker == "rw-register" else "append", 0, value]]

    def read(value):
        if checker == "linearizability":
            return "read", 0, value
        is_list = value and checker == "list-append"
        return "txn", None, [["r", 0, list(range(1, value + 1)) if is_list else value]]

    ops = [
        (0, "invoke", *write(1)),
        (0, "ok", *write(1)),
        (0, "invoke", *write(2)),
        (1, "invoke", *read(None)),
        (1, "ok", *read(2)),
        (0, outcome, *write(2)),
        (1, "invoke", *read(None)),
        (1, "ok", *read(last)),
    ]
    ops[fault_at:fault_at] = [
        (NEMESIS, "info", fault, None, {"fault": 0, "phase": p}) for p in ("start", "stop")
    ]
    if checker != "linearizability":
        options["model"] = "strict-serializable"
    return Record([Op(index, index * 10**6, *op) for index, op in enumerate(ops)], options=options)


@pytest.mark.parametrize("checker", CHECKERS)
def test_the_promise_tolerates_the_read(checker):
    record = record_of(checker, unacknowledged_converge=False)
    result = registry.create(checker).check(record)
    assert result.verdict == "valid"
    assert ("undurable-read", 1) in [(one.type, one.count) for one in result.tolerated]
    assert not uncovered([result], record.history)


@pytest.mark.parametrize("checker", CHECKERS)
@pytest.mark.parametrize(
    "change", [{"outcome": "ok"}, {"outcome": "fail"}, {"fault_at": 0}, {"fault_at": 8}, {"last": None}]
)
def test_the_promise_tolerates_nothing_else(checker, change):
    record = record_of(checker, unacknowledged_converge=False, **change)
    assert registry.create(checker).check(record).verdict == "invalid"


@pytest.mark.parametrize("checker", CHECKERS)
@pytest.mark.parametrize(
    ("change", "promise"),
    [
        ({}, "unacknowledged_converge=false"),
        ({"outcome": "ok", "fault": "power-loss"}, "skip_faults=power-loss"),
        ({"outcome": "ok", "fault": "power-loss", "fault_at": 8}, ""),
        ({"outcome": "ok"}, ""),
    ],
)
def test_a_failure_names_only_a_promise_that_bears_on_it(checker, change, promise):
    record = record_of(checker, **change)
    result = with_durability_assumptions(registry.create(checker).check(record), record)
    assert result.anomalies[0].data.get("assumption", "").rpartition(" ")[2] == promise


@pytest.mark.parametrize("took_effect", [True, False])
def test_a_failed_sync_bears_on_a_failure_only_if_it_took_effect(took_effect):
    record = record_of("linearizability", outcome="ok", fault="disk")
    for op in record.history:
        if op.f == "disk":
            op.value.update(detail={"shape": "failed-sync"}, evidence={"bit": took_effect})
    result = with_durability_assumptions(registry.create("linearizability").check(record), record)
    assert ("assumption" in result.anomalies[0].data) == took_effect
