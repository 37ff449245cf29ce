"""Each excuse has a history that needs it, and a near one that it does not cover."""

from __future__ import annotations

import pytest

from checkers.exemptions import exemptions
from checkers.history import Op
from checkers.liveness.excuses import Excuse
from checkers.liveness.progress import Progress
from harness.planning.random_streams import Streams
from tests.checkers.histories import types
from tests.checkers.liveness.fault_events import NODES, REJECTED, nemesis
from tests.checkers.liveness.service_histories import check, down, history, restarted, run
from tests.checkers.traces import MS
from tests.sample_size import sized

OWN_TIMEOUT = [13, "TimeoutError: timed out"]


def in_order(ops):
    ops.sort(key=lambda op: op.time)
    for index, op in enumerate(ops):
        op.index = index
    return ops


def stall(waited_ms, error=OWN_TIMEOUT, until_ms=4000, nodes=NODES):
    ops = history(down(1000, until_ms, nodes, error), (), NODES)
    for op in ops:
        if op.error:
            op.type = "info"
            op.time += waited_ms * MS
    return run(Progress(), in_order(ops), simulated=False)


def rejected(f):
    ops = history(down(1000, 4000, error=REJECTED), (), NODES)
    for op in ops:
        op.f = op.f.replace("write", f)
    return run(Progress(), ops)


def key_down(_node, key, ms):
    return REJECTED if key == 0 and 1000 < ms < 3000 else None


def flaky(percent, seed=1, dead_ms=(), flaky_ms=range(9000)):
    """Check one node that rejects requests at random, and all those for key 0 during ``dead_ms``."""
    stream = Streams(seed).stream("errors")

    def outcome(_node, key, ms):
        is_unlucky = ms in flaky_ms and stream.below(100) < percent
        return REJECTED if is_unlucky or (key == 0 and ms in dead_ms) else None

    return run(Progress(), history(outcome, (), ["n0"], keys=12), nodes=["n0"], may_fail=0)


def elections(count):
    terms = [("n0", "role", {"role": "candidate", "term": n}, 800 + 300 * n) for n in range(1, count + 1)]
    return check(down(1000, 4000), (), *terms)


CASES = {
    Excuse.IMPATIENT: (stall, 400, 500),
    Excuse.UNCODED: (lambda error: check(down(1000, 4000, error=error)), "no", REJECTED),
    Excuse.SHED: (lambda text: check(key_down, overload_error=text), "not now", "busy"),
    Excuse.CONTENDED: (rejected, "release", "write"),
    Excuse.SPORADIC: (lambda percent: flaky(percent, dead_ms=range(1000, 3000)), 50, 5),
    Excuse.ELECTING: (elections, 16, 1),
    Excuse.UNREADY: (
        lambda ms: check(down(1000, 4000), (), *restarted("n1", 1000, ms), may_fail=0),
        4000,
        2000,
    ),
}
"""excuse -> a function that checks a history, an argument that needs the excuse, and one that it does not cover"""


@pytest.mark.parametrize("excuse", Excuse, ids=lambda excuse: excuse.name)
def test_each_excuse_is_needed_shown_and_limited(excuse):
    checked, covered, uncovered = CASES[excuse]
    result = checked(covered)
    assert result.verdict == "valid"
    assert [e.why for e in exemptions(result) if e.unit == "request"] == [excuse.why]
    assert checked(uncovered).verdict == "invalid"


@pytest.mark.parametrize(
    ("error", "verdict"),
    [
        ([13, "TimeoutError: "], "valid"),
        ([13, "UnknownError: ReadTimeout: "], "valid"),
        ([13, "URLError: <urlopen error timed out>"], "valid"),
        ([1, "cannot open a client: timed out"], "valid"),  # data
        ("TimeoutError: it did not return within 0.2 s", "valid"),  # data
        ("Timed out", "valid"),
        ("context deadline exceeded", "valid"),
        ({"type": "timeout"}, "valid"),
        ([13, "ConnectionResetError: reset by peer"], "invalid"),
        ([13, "upstream timed out"], "invalid"),
        ([0, "timeout"], "invalid"),
        ([11, "TimeoutError: no leader"], "invalid"),
        ("HTTPError: 504: Gateway Timeout", "invalid"),
    ],
)
def test_only_the_timeout_of_a_client_is_excused(error, verdict):
    assert stall(200, error).verdict == verdict


def test_a_stall_until_the_end_never_passes_however_short_the_timeouts():
    result = stall(200, until_ms=10_000, nodes=["n1"])
    assert result.verdict == "unknown"
    assert "`op_timeout`" in result.why


@pytest.mark.parametrize(("until_ms", "verdict"), [(8500, "valid"), (9000, "unknown")])
def test_writes_that_stall_until_the_final_reads_never_pass_however_short_the_timeouts(until_ms, verdict):
    ops = history(down(6000, until_ms, error=OWN_TIMEOUT), (), NODES)
    for op in ops:
        if op.f == "write" and op.time >= 9000 * MS:
            op.f = "read"
    assert run(Progress(), ops, simulated=False).verdict == verdict


@pytest.mark.parametrize(("renewed_ms", "verdict"), [(100, "invalid"), (600, "valid")])
def test_a_lease_that_cannot_have_expired_does_not_excuse_a_rejected_renewal(renewed_ms, verdict):
    ops = [nemesis(0, "phase", name="main")]
    for key, ms in enumerate(range(100, 6000, 200)):
        late = ms + renewed_ms
        error = REJECTED if 1000 < ms < 4000 else None
        ops.append(Op(-1, ms * MS, key, "invoke", "grant", key, {"ttl_ms": 500}, "n0"))
        ops.append(Op(-1, (ms + 5) * MS, key, "ok", "grant", key, {"lease": key}, "n0"))
        ops.append(Op(-1, late * MS, key, "invoke", "renew", key, {"lease": key}, "n0"))
        ops.append(Op(-1, (late + 5) * MS, key, "fail" if error else "ok", "renew", key, None, "n0", error))
    assert run(Progress(), in_order(ops), nodes=["n0"], may_fail=0).verdict == verdict


@pytest.mark.parametrize("percent", [50, 75, 90])
@pytest.mark.parametrize("flaky_ms", [range(9000), range(3000, 6000)])
def test_random_errors_single_out_no_key(percent, flaky_ms):
    for seed in range(sized(3, 100)):
        assert "dead-key" not in types(flaky(percent, seed, flaky_ms=flaky_ms))


@pytest.mark.parametrize("percent", [0, 20, 60])
def test_a_dead_key_is_found_among_random_errors(percent):
    result = flaky(percent, dead_ms=range(1000, 10_000))
    assert [(a.type, a.data["key"]) for a in result.anomalies] == [("dead-key", "0")]


def test_a_key_that_fails_its_final_requests_never_passes_as_unlucky():
    assert flaky(75, dead_ms=range(7000, 10_000)).verdict == "unknown"


@pytest.mark.parametrize(("grace_ms", "verdict"), [(0, "invalid"), (2000, "invalid"), (6000, "valid")])
def test_an_expired_lease_blocks_its_key_for_the_declared_grace(grace_ms, verdict):
    ops = [nemesis(0, "phase", name="main")]
    for ms in range(100, 6700, 100):
        kind, error = ("ok", None) if ms in (100, 6600) else ("fail", REJECTED)
        ops.append(Op(-1, ms * MS, ms, "invoke", "grant", 0, {"ttl_ms": 500}, "n0"))
        ops.append(Op(-1, (ms + 5) * MS, ms, kind, "grant", 0, node="n0", error=error))
    assert run(Progress(), in_order(ops), nodes=["n0"], may_fail=0, grace_ms=grace_ms).verdict == verdict
