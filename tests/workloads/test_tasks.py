"""The workload ``tasks`` on a board in memory: valid while the board is sound, and each defect is found."""

from __future__ import annotations

from collections import Counter
from typing import Any

import pytest

from checkers.coordination.tasks import Tasks
from checkers.history import NEMESIS, Op
from checkers.record import Record
from tests.sample_size import sized
from tests.workloads.board import Board
from tests.workloads.runs import run
from tests.workloads.task_runs import REQUESTS, judged
from workloads.tasks import WORKLOAD, _checked_fields, _nothing_left


@pytest.mark.nightly_except("0", "30")
@pytest.mark.parametrize("unanswered", [0, 10, 30])
def test_a_sound_board_finishes_every_task_once(unanswered: int) -> None:
    for seed in range(sized(1, 3)):
        history, result = judged(Board(), seed, unanswered)
        assert (result.verdict, result.why) == ("valid", "")
        asked = Counter(op.f for op in history if op.type == "invoke")
        assert set(asked) == set(WORKLOAD.requests)
        assert result.coverage["late"] > 10, "workers come back late, and are refused"
        if not unanswered:
            assert result.coverage["finished"] == result.coverage["tasks"] == asked["add"] > 100


@pytest.mark.parametrize(
    ("defect", "shown"),
    [
        ("dependencies do not count", "claimed-too-early"),
        ("leases are short", "two-holders"),
        ("tokens go round", "token-not-monotonic"),
        ("tokens do not count", "stale-token-accepted"),
        ("renewals come late", "stale-token-accepted"),
        ("results count twice", "finished-twice"),
        ("finished tasks come again", "reopened"),
        ("a claim takes two tasks", "held-by-nobody"),  # data
        ("tasks are lost", "lost-task"),
        ("dead workers keep tasks", "withheld"),
    ],
)
def test_each_defect_is_found(defect: str, shown: str) -> None:
    is_endless = shown == "reopened"  # the final phase then runs to its limit, which grows with the requests
    _, result = judged(Board(defect), requests=sized(150, REQUESTS) if is_endless else REQUESTS)
    assert result.verdict == "invalid"
    assert shown in {anomaly.type for anomaly in result.anomalies}


def test_a_result_that_is_sent_again_under_its_token_may_be_accepted() -> None:
    history, result = judged(Board(repeats=True))
    accepted = Counter(op.key for op in history if (op.f, op.type) == ("done", "ok"))
    assert max(accepted.values()) > 1
    assert (result.verdict, result.why) == ("valid", "")


def test_another_result_under_the_same_token_is_a_second_one() -> None:
    history = []
    for f, key, value, answer in (
        ("add", "t", {"after": []}, None),
        ("claim", None, {"holder": "w", "lease_ms": 900}, {"name": "t", "token": 1}),
        ("done", "t", {"token": 1, "result": "a"}, None),
        ("done", "t", {"token": 1, "result": "b"}, None),
    ):
        at = len(history)
        history += [Op(at, at, 0, "invoke", f, key, value), Op(at + 1, at + 1, 0, "ok", f, key, answer)]
    assert [anomaly.type for anomaly in Tasks().check(Record(history)).anomalies] == ["finished-twice"]


@pytest.mark.nightly
def test_a_system_may_serve_adds_claims_and_results_alone() -> None:
    options = {name: value for spared in WORKLOAD.spare.values() for name, value in spared.items()}
    history, result = judged(Board(), options=options)
    assert {op.f for op in history if op.process != NEMESIS} == {"add", "claim", "done"}
    assert (result.verdict, result.why) == ("valid", "")
    assert judged(Board("tokens do not count"), options=options)[1].verdict == "invalid"


def test_no_name_is_no_task() -> None:
    async def call(node: str, body: Any) -> Any:
        return {"type": f"{body['type']}_ok", "name": None, "node": node}

    op = Op(0, 0, 0, "invoke", "claim", None, {"holder": "w", "lease_ms": 1})
    done = run(WORKLOAD.client().invoke(op, "n1", call))
    assert (done.type, done.value) == ("ok", None)


@pytest.mark.nightly_except("0")
@pytest.mark.parametrize("list_percent", [0, 15])
def test_the_final_phase_outlasts_long_leases_of_dead_workers(list_percent: int) -> None:
    _, result = judged(Board(), options={"lease_ms": 30_000, "list_percent": list_percent})
    assert result.verdict == "valid", result.why


@pytest.mark.parametrize(("not_before", "is_over"), [(0, True), (5, False)])
def test_the_final_phase_waits_for_a_task_in_its_backoff(not_before, is_over):
    listed = [{"name": "a", "state": "failed"}, {"name": "b", "state": "waiting", "not_before": not_before}]
    assert _nothing_left([*map(_checked_fields, listed)]) == is_over
