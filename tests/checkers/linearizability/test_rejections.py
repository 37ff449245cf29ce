"""Compare-and-sets that were told that the key had another value."""

from itertools import count
from random import Random  # noqa: TID251

import pytest

from checkers.linearizability.checker import Linearizability
from checkers.record import Record
from tests.checkers.histories import History
from tests.sample_size import sized

MISMATCH = [22, "another value"]


def judged(h, **options):
    return Linearizability().check(Record(h.ops, options={"strict_cas": True, **options}))


def rejected(h, expected, error=MISMATCH):
    h.invoke(9, "cas", [expected, 99])
    h.op(9, "fail", "cas", [expected, 99], error=error)


def unacknowledged(h, value):
    h.invoke(value, "write", value)
    h.op(value, "info", "write", value)


@pytest.mark.parametrize(("model", "write"), [("cas-register", "write"), ("kv", "put")])
@pytest.mark.parametrize(
    ("code", "verdict"), [(22, "invalid"), (20, "invalid"), (30, "valid"), (11, "valid")]
)
def test_only_a_claim_about_the_value_is_checked(model, write, code, verdict):
    h = History()
    h.done(0, write, 1)
    h.done(0, "cas", [1, 2])
    rejected(h, 1, [code, "no"])
    assert judged(h, model=model).verdict == "valid"
    rejected(h, 2, [code, "no"])
    assert judged(h, model=model).verdict == verdict
    assert judged(h, model=model, strict_cas=False).verdict == "valid"


def test_an_absent_key_may_be_reported_to_a_cas_that_expects_none():
    h = History()
    rejected(h, None, [20, "no such key"])
    h.done(0, "read")
    assert judged(h).verdict == "valid"


def test_a_write_of_unknown_outcome_explains_a_rejection_until_a_read_rules_that_out():
    h = History()
    h.done(0, "write", 1)
    unacknowledged(h, 2)
    rejected(h, 1)
    assert judged(h).verdict == "valid"
    h.done(0, "read", result=1)
    [anomaly] = judged(h).anomalies
    assert (anomaly.data["kind"], anomaly.data["op"]) == ("wrongly rejected compare-and-set", 5)
    assert anomaly.op_indexes == [0, 1, 4, 5, 6, 7]


def test_one_write_cannot_explain_two_rejections_of_different_values():
    h = History()
    unacknowledged(h, 7)
    h.done(0, "write", 1)
    rejected(h, 1)
    h.done(0, "write", 2)
    assert judged(h).verdict == "valid"
    rejected(h, 2)
    assert [anomaly.data["kind"] for anomaly in judged(h).anomalies] == ["wrongly rejected compare-and-set"]


def test_another_violation_is_reported_instead_of_the_rejections_that_follow_from_it():
    h = History()
    h.done(0, "write", 1)
    h.done(0, "write", 2)
    rejected(h, 2)
    h.done(0, "read", result=1)
    assert judged(h).anomalies == judged(h, strict_cas=False).anomalies != []


def test_a_comparison_may_see_a_write_that_a_crash_takes_back_if_that_is_declared():
    h = History()
    h.done(0, "write", 1)
    unacknowledged(h, 2)
    rejected(h, 1)
    h.nemesis("kill", {"fault": 0, "phase": "start", "targets": ["n0"]})
    h.nemesis("kill", {"fault": 0, "phase": "stop", "targets": ["n0"]})
    h.done(0, "read", result=1)
    assert judged(h).verdict == "invalid"
    assert judged(h, unacknowledged_converge=False).verdict == "valid"


def served(random, steps, clients, *, wrong=0.0, values=10**9):
    """Return the history of a register that rejects the share ``wrong`` of the comparisons that should succeed."""
    h, state, processes = History(), None, count()
    recent = [0]
    pending = [None] * clients
    for _ in range(steps):
        client = random.randrange(clients)
        match pending[client]:
            case None:
                new = random.randrange(values)
                f, value = random.choice(
                    [("read", None), ("write", new), ("cas", [random.choice(recent[-2:]), new])]
                )
                pending[client] = h.invoke(next(processes), f, value)
            case (op, outcome, value):
                outcome = "info" if random.random() < 0.05 else outcome
                h.op(op.process, outcome, op.f, value, error=MISMATCH if outcome == "fail" else None)
                pending[client] = None
            case op if op.f == "read":
                pending[client] = op, "ok", state
            case op if op.f == "cas" and (op.value[0] != state or random.random() < wrong):
                pending[client] = op, "fail", op.value
            case op:
                state = op.value if op.f == "write" else op.value[1]
                recent.append(state)
                pending[client] = op, "ok", op.value
    return h


def test_the_verdict_is_that_of_the_general_search():
    verdicts = set()
    for seed in range(sized(150, 5000)):
        random = Random(seed)
        h = served(random, 70, random.randint(1, 5), wrong=0.5, values=random.choice([3, 10**9]))
        verdicts.add(verdict := judged(h).verdict)
        assert verdict == judged(h, engine="table").verdict, seed
    assert verdicts >= {"valid", "invalid"}


def test_a_crowded_key_needs_no_general_search():
    result = judged(served(Random(1), 6000, 60), effort=100_000)
    assert (result.verdict, result.coverage["engines"]) == ("valid", {"zones": 1, "rejections": 1})
