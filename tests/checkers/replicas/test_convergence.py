from __future__ import annotations

from typing import Any

import pytest

from checkers.history import Op
from checkers.replicas.convergence import Convergence
from checkers.result import Result
from tests.checkers.histories import History, excused, types
from tests.text import mentions


def final(*reads: tuple[int, Any], key: Any = None) -> History:
    h = History()
    h.done(0, "read", None, [7])
    h.phase("final")
    for process, value in reads:
        h.invoke(process, "read", key=key)
        h.ok(process, "read", value, key=key)
    return h


@pytest.mark.parametrize(
    ("reads", "verdict"),
    [
        ([(0, [1, 2]), (1, [2, 1])], "valid"),
        ([(0, [1, 2]), (1, [1])], "invalid"),
        ([(0, [1, 1]), (1, [1])], "invalid"),
        ([(0, [1]), (1, 1)], "invalid"),
        ([(0, 5), (1, 5), (2, 5)], "valid"),
        ([(0, 5), (1, 5), (2, 6)], "invalid"),
        ([(0, [1]), (1, [1, 2]), (0, [1, 2])], "valid"),  # the last final read of a node counts
        ([(0, [1])], "unknown"),
        ([], "unknown"),
    ],
)
def test_final_reads(reads: list[tuple[int, Any]], verdict: str) -> None:
    result = final(*reads).judge(Convergence())
    assert result.verdict == verdict
    assert types(result) == (["divergence"] if verdict == "invalid" else [])


def test_all_answers_of_the_last_round_count() -> None:
    def judged(*answers: tuple[int, str, list[int]]) -> Result:
        h = History()
        h.phase("final")
        for process, node, value in answers:
            h.invoke(process, "read", node=node)
            h.ok(process, "read", value, node=node)
        return h.judge(Convergence())

    settling = (0, "n0", [1]), (1, "n1", [1, 2]), (2, "n0", [1, 2, 3]), (3, "n1", [1, 2, 3])
    (anomaly,) = judged(*settling).anomalies
    assert mentions(anomaly.explanation, "n0, n1", "3 elements")
    assert judged(*settling, (0, "n0", [1, 2, 3]), (1, "n1", [1, 2, 3])).verdict == "valid"


def test_order_counts_if_asked() -> None:
    h = final((0, [1, 2]), (1, [2, 1]))
    assert h.judge(Convergence(), ordered_reads=True).verdict == "invalid"
    assert h.judge(Convergence(), ordered_reads=False).verdict == "valid"


def test_reads_before_the_final_phase_do_not_count() -> None:
    h = final((0, [1]), (1, [1]))  # n0 read [7] in the main phase
    assert h.judge(Convergence()).verdict == "valid"


def test_keys_are_compared_apart() -> None:
    h = final((0, 1), (1, 1), key="x")
    for process in (0, 1):
        h.invoke(process, "read", key="y")
        h.ok(process, "read", process, key="y")
    result = h.judge(Convergence())
    assert [a.explanation.split(":")[0] for a in result.anomalies] == ['key "y"']


def test_without_a_final_phase_unknown() -> None:
    h = History()
    h.done(0, "read", None, [1])
    h.done(1, "read", None, [2])
    assert h.judge(Convergence()).verdict == "unknown"


def test_the_explanation_names_nodes_and_elements() -> None:
    (anomaly,) = final((0, [1, 2]), (1, [1, 2]), (2, [1])).judge(Convergence()).anomalies
    assert mentions(anomaly.explanation, "n0, n1", "2 elements", "n2", "without 2")
    assert anomaly.data["groups"] == [["n0", "n1"], ["n2"]]


def test_a_missing_key_differs_from_an_empty_set_if_asked() -> None:
    (anomaly,) = final((0, None), (1, []), (2, [])).judge(Convergence(), null_is_empty=False).anomalies
    assert mentions(anomaly.explanation, "n0", "not exist", "n1, n2", "empty")
    assert final((0, None), (1, None)).judge(Convergence(), null_is_empty=False).verdict == "valid"
    assert final((0, []), (1, [])).judge(Convergence(), null_is_empty=False).verdict == "valid"


def test_an_update_in_flight_may_delete_a_key_between_two_reads() -> None:
    h = History()
    h.invoke(2, "remove", 1)
    h.phase("final")
    h.done(0, "read", None, [])
    h.done(1, "read", None, None)
    assert h.judge(Convergence(), null_is_empty=False).verdict == "valid"


def test_nil_and_the_empty_set_are_the_same() -> None:
    assert final((0, None), (1, [])).judge(Convergence()).verdict == "valid"
    (anomaly,) = final((0, None), (1, 5)).judge(Convergence()).anomalies
    assert "n0 returned nothing" in anomaly.explanation
    assert "n1 returned 5 " in anomaly.explanation


def added(*, at_ms: int = 0, fault: tuple[int, int] | None = None) -> History:
    """Return a history in which 1 and 2 are added, acknowledged at 1 ms, with a fault if asked."""
    h = History()
    for process in (7, 8):
        h.invoke(process, "add", process - 6, at_ms=at_ms)
        h.ok(process, "add", at_ms=at_ms + 1)
    for time, phase in zip(fault or (), ("start", "stop"), strict=False):
        h.nemesis("kill", {"fault": 0, "phase": phase, "targets": []}, at_ms=time)
    return h


def read(h: History, node: str, value: Any, at_ms: int) -> None:
    process = int(node[1:])
    h.invoke(process, "read", at_ms=at_ms)
    h.ok(process, "read", value, at_ms=at_ms + 2)


def closed(h: History) -> History:
    h.phase("final", at_ms=9000)
    for node in ("n0", "n1"):
        read(h, node, [1, 2], 9010)
    return h


@pytest.mark.parametrize(("at_ms", "found"), [(1000, []), (1001, ["too-late"])])
def test_an_element_is_due_so_long_after_its_acknowledgement(at_ms: int, found: list[str]) -> None:
    h = added()
    read(h, "n1", [1], at_ms)
    assert types(closed(h).judge(Convergence(), max_convergence_s=1)) == found
    assert types(h.judge(Convergence())) == []


@pytest.mark.parametrize(("at_ms", "found"), [(3999, []), (4000, ["too-late"])])
def test_the_time_begins_anew_with_the_last_heal(at_ms: int, found: list[str]) -> None:
    h = added(fault=(500, 3000))
    read(h, "n1", [1], at_ms)
    assert types(closed(h).judge(Convergence(), max_convergence_s=1)) == found


def test_under_a_fault_nothing_is_due() -> None:
    h = added()
    h.nemesis("kill", {"fault": 0, "phase": "start", "targets": []}, at_ms=500)
    read(h, "n1", [1], 2000)
    h.nemesis("kill", {"fault": 0, "phase": "stop", "targets": []}, at_ms=2500)
    assert types(closed(h).judge(Convergence(), max_convergence_s=1)) == []


def test_what_somebody_tried_to_remove_is_not_due() -> None:
    h = added()
    h.invoke(9, "remove", 2)
    read(h, "n1", [1], 2000)
    assert types(closed(h).judge(Convergence(), max_convergence_s=1)) == []


def test_too_late_is_told_with_the_elements() -> None:
    h = added()
    read(h, "n1", [], 2000)
    (anomaly,) = closed(h).judge(Convergence(), max_convergence_s=1).anomalies
    assert mentions(anomaly.explanation, "n1", "1 and 2", "2.000000 s", "0.001000 s", "1.000000 s")
    assert anomaly.data == {"node": "n1", "missing": 2}


def test_a_value_that_changed_in_the_final_phase_came_too_late() -> None:
    h = final((0, 1), (1, 0), (1, 1), key="x")
    assert types(h.judge(Convergence(), max_convergence_s=0)) == ["too-late"]
    assert types(h.judge(Convergence(), max_convergence_s=1)) == []  # a millisecond after the start
    h.done(5, "write", 9, key="x")  # an update in the final phase: nothing had come to rest
    assert types(h.judge(Convergence(), max_convergence_s=0)) == []


def test_lag_by_node_from_acknowledgement_to_the_first_read_that_shows_it() -> None:
    h = added()  # both acknowledged at 1 ms
    read(h, "n0", [1], 9)  # 1 seen at 11 ms
    read(h, "n0", [1, 2], 29)  # 2 at 31 ms
    read(h, "n1", [1, 2], 49)  # both at 51 ms
    lag = closed(h).judge(Convergence()).coverage["lag_ms"]
    assert lag["n0"] == {"p50": 10.0, "p95": 30.0, "p99": 30.0, "max": 30.0}
    assert lag["n1"] == {"p50": 50.0, "p95": 50.0, "p99": 50.0, "max": 50.0}


def test_what_shows_before_its_acknowledgement_has_no_lag() -> None:
    h = History()
    h.invoke(7, "add", 1, at_ms=0)
    read(h, "n0", [1], 5)
    h.ok(7, "add", at_ms=20)
    read(h, "n1", [1], 30)
    lag = closed(h).judge(Convergence()).coverage["lag_ms"]
    assert (lag["n0"]["max"], lag["n1"]["max"]) == (0.0, 12.0)


def test_a_node_that_is_alone_agrees_with_itself() -> None:
    assert final((0, [1])).judge(Convergence(), nodes=["n0"]).verdict == "valid"
    assert final((0, [1])).judge(Convergence(), nodes=["n0", "n1"]).verdict == "unknown"


@pytest.mark.parametrize(("error", "verdict"), [([11, "ask the primary"], "valid"), ([1, "down"], "unknown")])
def test_backups_that_refuse_reads_are_not_compared(error: list[Any], verdict: str) -> None:
    h = final((0, [1]))
    h.invoke(1, "read", node="n1")
    h.op(1, "fail", "read", error=error)
    assert h.judge(Convergence()).verdict == verdict


@pytest.mark.parametrize(
    ("update", "outcome", "answers", "verdict"),
    [
        (("add", 3), "info", ([1], [1, 3]), "valid"),  # the add may have taken effect between the reads
        (("add", 3), "info", ([1, 3], [1]), "invalid"),  # but nothing took it back
        (("add", 3), "fail", ([1], [1, 3]), "invalid"),
        (("add", 4), "info", ([1], [1, 3]), "invalid"),
        (("remove", 3), "info", ([1, 3], [1]), "valid"),
        (("remove", 3), "info", ([1], [1, 3]), "invalid"),
        (("add", 4), "info", (605, 609), "valid"),
        (("add", 4), "info", (609, 605), "invalid"),
        (("add", 4), "info", (605, 608), "invalid"),
        (("write", 3), "info", (7, 3), "valid"),
        (("write", 3), "info", (3, 7), "invalid"),
        (("write", 3), None, (7, 3), "valid"),
    ],
)
def test_an_update_of_unknown_outcome_may_take_effect_between_final_reads(
    update: tuple[str, int], outcome: Any, answers: tuple[Any, Any], verdict: str
) -> None:
    def judged(at_ms: int, **options: Any) -> Result:
        h = History()
        h.invoke(7, *update)
        if outcome is not None:
            h.op(7, outcome, update[0])
        h.nemesis("kill", {"fault": 0, "phase": "start", "targets": []})
        h.nemesis("kill", {"fault": 0, "phase": "stop", "targets": []}, at_ms=1000)
        h.phase("final", at_ms=at_ms)
        for process, value in enumerate(answers):
            read(h, f"n{process}", value, at_ms + 10 * process)
        return h.judge(Convergence(), **options)

    assert judged(11_000).verdict == verdict
    assert judged(600_000, holds_requests=True).verdict == verdict
    assert judged(11_001).verdict == "invalid"  # so long after the heal it would have taken effect


def test_reads_at_the_same_time_may_have_come_in_any_order() -> None:
    def judged(*, together: bool) -> str:
        h = History()
        h.invoke(7, "add", 3)
        h.phase("final")
        h.invoke(0, "read")
        if together:
            h.invoke(1, "read")
        h.ok(0, "read", [1, 3])
        if not together:
            h.invoke(1, "read")
        h.ok(1, "read", [1])
        return h.judge(Convergence()).verdict

    assert judged(together=True) == "valid"
    assert judged(together=False) == "invalid"


def test_a_value_that_an_update_of_unknown_outcome_changed_is_not_too_late() -> None:
    h = History()
    h.invoke(7, "write", 1, key="x")
    h.phase("final")
    for process, value in ((0, 1), (1, 0), (1, 1)):
        h.done(process, "read", None, value, key="x")
    assert types(h.judge(Convergence(), max_convergence_s=0)) == []
    h.ops[0] = Op(0, 1_000_000, 7, "invoke", "write", "x", 2, node="n7")
    assert types(h.judge(Convergence(), max_convergence_s=0)) == ["too-late"]


@pytest.mark.parametrize(("away", "found"), [("n0", []), ("n1", []), ("n2", ["too-late"])])
def test_a_permanent_fault_lifts_the_deadline_only_for_its_node(away: str, found: list[str]) -> None:
    h = History()
    h.done(0, "add", 7)
    h.permanent("link", away, at_ms=100)
    read(h, "n1", [], 1200)
    result = h.judge(Convergence(), max_convergence_s=1)
    assert (types(result), excused(result)) == (found, [(1, 1)] * (away == "n0"))


@pytest.mark.parametrize(
    ("second", "silent", "verdict"), [([1], 1, "valid"), ([], 1, "invalid"), ([1], 3, "unknown")]
)
def test_nodes_without_a_final_read_are_excused_visibly(second: list[int], silent: int, verdict: str) -> None:
    h = History()
    h.permanent("kill", "n2", at_ms=0)
    h.phase("final")
    read(h, "n0", [1], 10)
    read(h, "n1", second, 20)
    for process in range(3, 3 + silent):
        h.invoke(process, "read")
        h.op(process, "info", "read", error=[0, "timed out"])
    result = h.judge(Convergence())
    assert (result.verdict, excused(result)) == (verdict, [(silent, 2 + silent)])


@pytest.mark.parametrize(
    ("others", "code", "verdict", "is_noted"),
    [([1], 20, "invalid", False), ([], 20, "valid", False), ([1], 11, "valid", True)],
)
def test_a_missing_key_is_an_answer_and_a_rejection_is_noted(others, code, verdict, is_noted) -> None:
    h = final((0, others), (2, others))
    h.invoke(1, "read")
    h.op(1, "fail", "read", None, error=[code, "no"])
    result = h.judge(Convergence())
    assert (result.verdict, "n1" in result.why) == (verdict, is_noted)
