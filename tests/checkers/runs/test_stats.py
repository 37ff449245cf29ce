from __future__ import annotations

from typing import Any

import pytest

from checkers.formatting import quantiles_ms
from checkers.runs.stats import Stats, error_code
from tests.checkers.histories import History
from tests.text import mentions


def history(ok: int, fail: int = 0, error: Any = None, f: str = "write") -> History:
    h = History()
    for i in range(ok + fail):
        h.invoke(0, f, i)
        if i < ok:
            h.ok(0, f, i)
        else:
            h.op(0, "fail", f, i, error=error)
    return h


def test_counts_and_latencies() -> None:
    result = history(3, 1).judge(Stats())
    row = result.coverage["by_f"]["write"]
    assert result.verdict == "valid"
    assert (row["invoke"], row["ok"], row["fail"], row["info"]) == (4, 3, 1, 0)
    assert row["latency_ms"] == {"p50": 1.0, "p95": 1.0, "p99": 1.0, "max": 1.0}


@pytest.mark.parametrize(("ok", "verdict"), [(10, "valid"), (9, "unknown")])
def test_too_few_ok(ok: int, verdict: str) -> None:
    assert history(ok, 100 - ok).judge(Stats()).verdict == verdict


@pytest.mark.parametrize(("least", "verdict"), [(0.5, "valid"), (0.51, "unknown")])
def test_the_fraction_is_an_option(least: float, verdict: str) -> None:
    assert history(50, 50).judge(Stats(), min_ok_fraction=least).verdict == verdict


@pytest.mark.parametrize(("error", "verdict"), [([22, "is 1"], "valid"), ([11, "no leader"], "unknown")])
def test_a_mismatch_is_an_answer(error: Any, verdict: str) -> None:
    assert history(1, 99, error, "cas").judge(Stats()).verdict == verdict


@pytest.mark.parametrize(("conflicts", "verdict"), [(45, "valid"), (46, "unknown")])
def test_a_run_of_little_but_conflicts_is_unknown(conflicts: int, verdict: str) -> None:
    assert history(5, conflicts, [30, "aborted"], "txn").judge(Stats()).verdict == verdict


def test_an_f_without_ok_is_unknown() -> None:
    h = history(5)
    h.invoke(0, "read")
    assert "no read" in h.judge(Stats()).why
    h.ok(0, "read", 1)
    assert h.judge(Stats()).verdict == "valid"


def test_nothing_invoked_is_unknown() -> None:
    assert "no operations" in History().judge(Stats()).why


def test_quantiles_are_nearest_rank() -> None:
    found = quantiles_ms([n * 1_000_000 for n in range(100, 0, -1)])
    assert found == {"p50": 50.0, "p95": 95.0, "p99": 99.0, "max": 100.0}
    assert quantiles_ms([]) == {}


@pytest.mark.parametrize(
    ("error", "code"), [(22, 22), ([22, "x"], 22), ({"code": 22}, 22), ("timeout", None), (None, None)]
)
def test_error_code(error: Any, code: int | None) -> None:
    assert error_code(error) == code


def test_a_backup_that_refuses_all_does_not_say_that_too_little_was_done() -> None:
    h = history(1)
    for i in range(99):
        h.invoke(1, "write", i, node="n1")
        h.op(1, "fail", "write", i, error=[11 * (1 + i % 2), "ask the primary"])
    assert h.judge(Stats()).verdict == "valid"


def test_why_nothing_was_ok_is_said_in_the_words_of_the_node() -> None:
    why = history(0, 3, [10, "not supported: write"]).judge(Stats()).why
    assert mentions(why, "no write", "n0: error 10", "not supported: write")


@pytest.mark.parametrize(("rejecting", "verdict"), [("n0", "valid"), ("n1", "unknown")])
def test_rejections_count_only_at_the_node_that_serves(rejecting: str, verdict: str) -> None:
    h = history(1)
    h.invoke(1, "write", 1, node="n1")
    h.ok(1, "write", 1)
    for i in range(99):
        h.invoke(2, "write", i, node=rejecting)
        h.op(2, "fail", "write", i, error=[11, "ask the primary"])
    assert h.judge(Stats()).verdict == verdict


@pytest.mark.parametrize(("killed", "verdict"), [("n0", "valid"), ("n1", "unknown")])
def test_requests_to_a_killed_node_do_not_count(killed: str, verdict: str) -> None:
    h = history(1)
    h.nemesis("kill", {"fault": 0, "phase": "start", "targets": [killed], "takes": ["life"]})
    for i in range(99):
        h.invoke(2, "write", i, node="n0")
        h.op(2, "fail", "write", i, error=[1, "n0 is down"])
    assert h.judge(Stats()).verdict == verdict


def test_requests_to_a_node_that_is_slow_to_stop_do_not_count() -> None:
    h = history(1, 99, [1, "connection refused"])
    since = h.ops[2].time
    h.nemesis("restart", {"fault": 0, "phase": "start", "targets": ["n0"], "takes": ["life"], "since": since})
    assert h.judge(Stats()).verdict == "valid"


@pytest.mark.parametrize(("node", "is_advised"), [("n0", False), ("n1", True)])
def test_standbys_are_suggested_only_among_several_nodes(node: str, is_advised: bool) -> None:
    h = history(1, 99)
    h.invoke(1, "write", 1, node=node)
    h.ok(1, "write", 1)
    result = h.judge(Stats())
    assert result.verdict == "unknown"
    assert ("standbys" in result.why) == is_advised


@pytest.mark.parametrize(("recovers", "verdict"), [(False, "valid"), (True, "unknown")])
def test_calls_of_drivers_do_not_count_from_a_fault_until_one_succeeds(recovers: bool, verdict: str) -> None:
    h = history(2)

    def calls(*outcomes: Any) -> None:
        for outcome in outcomes:
            h.op(0, "invoke", "write")
            h.op(0, outcome, "write")

    h.nemesis("kill", {"fault": 0, "phase": "start", "targets": ["db"]})
    calls(*["info"] * 50)
    h.nemesis("kill", {"fault": 0, "phase": "stop", "targets": ["db"]})
    calls("ok" if recovers else "info", *["info"] * 50, "ok")
    assert h.judge(Stats(), workload="drivers").verdict == verdict
    assert h.judge(Stats()).verdict == "unknown"


@pytest.mark.parametrize(("recovers", "verdict"), [(True, "valid"), (False, "unknown")])
def test_an_outage_that_lasts_until_the_next_fault_is_not_excused(recovers: bool, verdict: str) -> None:
    h = history(2)

    def calls(*outcomes: Any) -> None:
        for outcome in outcomes:
            h.op(0, "invoke", "write")
            h.op(0, outcome, "write")

    for number, last in enumerate(["ok" if recovers else "info", "ok"]):
        h.nemesis("kill", {"fault": number, "phase": "start", "targets": ["db"]})
        calls("info")
        h.nemesis("kill", {"fault": number, "phase": "stop", "targets": ["db"]})
        calls(*["info"] * 50, last)
    assert h.judge(Stats(), workload="drivers").verdict == verdict
