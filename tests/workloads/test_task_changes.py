"""The workload ``tasks`` with a changing plan, on the board's state machine: valid, and each defect is found."""

from __future__ import annotations

from collections import Counter
from typing import Any

import pytest

from fleet.board import Board
from harness.planning.plan import make_plan
from harness.planning.spec import RunSpec
from tests.workloads.board import MS, refused
from tests.workloads.task_runs import judged
from workloads.task_changes import CHANGES

OPTIONS = {"change_percent": 25}


class Served:
    """A board whose requests are altered by a ``defect``."""

    def __init__(self, defect: Any = lambda body: body) -> None:
        self.board, self.defect, self.now = Board(), defect, 0

    def answer(self, body: Any) -> Any:
        self.board.pass_time(max(self.board.now, self.now // MS))
        altered = self.defect(dict(body))
        reply = {} if altered is None else self.board.apply(altered)
        if reply.get("type") == "error":
            raise refused(reply["code"], reply["text"])
        return reply


def ignoring(kind: str, field: str = "type") -> Any:
    return lambda body: None if body["type"] == kind and field in body else body


def releasing(body: Any) -> Any:
    return (
        {"type": "release", "name": body["name"], "token": body["token"]}
        if body["type"] == "postpone"
        else body
    )


@pytest.mark.nightly_except("10")
@pytest.mark.parametrize("unanswered", [0, 10])
def test_a_correct_board_is_valid(unanswered: int) -> None:
    history, result = judged(Served(), unanswered=unanswered, options=OPTIONS)
    assert (result.verdict, result.why) == ("valid", "")
    accepted = Counter(op.f for op in history if op.type == "ok")
    assert min(accepted[kind] for kind in CHANGES) > 3


@pytest.mark.parametrize(
    ("defect", "shown"),
    [
        (ignoring("cancel"), {"cancel-ignored"}),
        (ignoring("edit", "after"), {"claimed-too-early", "cycle-accepted"}),
        (releasing, {"claimed-too-early", "lost-task"}),
    ],
)
def test_each_defect_is_found(defect: Any, shown: set[str]) -> None:
    assert shown <= {anomaly.type for anomaly in judged(Served(defect), options=OPTIONS)[1].anomalies}


def test_only_systems_that_declare_the_requests_get_them() -> None:
    assert make_plan(RunSpec(system="fleet", workload="tasks")).workload_options["change_percent"]
    assert (
        "change_percent"
        not in make_plan(RunSpec(bin="/bin/true", env="process", workload="tasks")).workload_options
    )
