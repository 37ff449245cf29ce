"""Whom the checker of tasks accuses, and what it says was not tested."""

from __future__ import annotations

import pytest

from checkers.coordination.tasks import Tasks
from tests.checkers.histories import History, excused, types


def claimed_twice(h: History, token: int = 2, at_ms: int = 1000) -> History:
    h.done(0, "claim", {"holder": "a", "lease_ms": 500}, {"name": "t", "token": 1})
    h.done(1, "claim", {"holder": "b", "lease_ms": 500}, {"name": "t", "token": token}, at_ms=at_ms)
    return h


@pytest.mark.parametrize(("token", "found"), [(1, "token-not-monotonic"), (2, "stale-token-accepted")])
def test_a_token_given_twice_does_not_accuse_its_later_holder(token: int, found: str) -> None:
    h = claimed_twice(History(), token)
    h.done(1, "done", {"token": 1}, key="t")
    assert types(h.judge(Tasks())) == [found]


@pytest.mark.parametrize(("node", "code", "tested"), [("n1", 11, True), ("n1", 1, False), ("n2", 11, False)])
def test_only_a_serving_member_tests_a_stale_token(node: str, code: int, tested: bool) -> None:
    h = claimed_twice(History())
    h.invoke(0, "done", {"token": 1}, key="t", node=node)
    h.op(0, "fail", "done", key="t", error=[code, "no"])
    result = h.judge(Tasks())
    assert (result.verdict, "not tested" not in result.why) == ("valid", tested)


def test_overlaps_under_clock_faults_are_named() -> None:
    assert types(claimed_twice(History(), at_ms=100).judge(Tasks())) == ["two-holders"]
    h = History()
    h.nemesis("clock", {"fault": 0, "phase": "start", "targets": ["n0"], "takes": ["the clock"]})
    assert excused(claimed_twice(h, at_ms=100).judge(Tasks())) == [(1, 2)]


@pytest.mark.parametrize(("limits", "found"), [({}, ["two-holders"]), ({"timeout_ms": 1000}, [])])
def test_a_clock_fault_before_a_renewal_shortens_only_the_timeout(limits: dict, found: list[str]) -> None:
    h = History()
    h.done(0, "create", {"tasks": [{"name": "t", **limits}]})
    h.done(0, "claim", {"holder": "a", "lease_ms": 500}, {"name": "t", "token": 1})
    for phase in ("start", "stop"):
        h.nemesis("clock", {"fault": 0, "phase": phase, "targets": ["n0"], "takes": ["the clock"]})
    h.done(0, "renew", {"token": 1, "lease_ms": 500}, key="t", at_ms=200)
    h.done(1, "claim", {"holder": "b", "lease_ms": 500}, {"name": "t", "token": 2}, at_ms=300)
    assert types(h.judge(Tasks())) == found


@pytest.mark.parametrize(("ending", "found"), [("fail", ["claimed-too-early"]), ("done", [])])
def test_a_dependency_that_failed_for_good_is_not_done(ending: str, found: list[str]) -> None:
    h = History()
    h.done(0, "create", {"tasks": [{"name": "t"}, {"name": "u", "after": ["t"]}]})
    h.done(0, "claim", {"holder": "a", "lease_ms": 500}, {"name": "t", "token": 1})
    h.done(0, ending, {"token": 1, "again": False}, key="t")
    h.done(0, "claim", {"holder": "a", "lease_ms": 500}, {"name": "u", "token": 2})
    assert types(h.judge(Tasks())) == found


@pytest.mark.parametrize(
    ("retried", "token", "found"),
    [(False, 1, ["cancel-ignored"]), (True, 1, ["stale-token-accepted"]), (True, 2, [])],
)
def test_a_retry_does_not_revive_a_cancelled_claim(retried: bool, token: int, found: list[str]) -> None:
    h = History()
    h.done(0, "claim", {"holder": "a", "lease_ms": 500}, {"name": "t", "token": 1})
    h.done(1, "cancel", {}, key="t")
    if retried:
        h.done(1, "edit", {"retry": True}, key="t")
    if token == 2:
        h.done(0, "claim", {"holder": "a", "lease_ms": 500}, {"name": "t", "token": 2})
    h.done(0, "done", {"token": token}, key="t")
    assert types(h.judge(Tasks())) == found


def added_twice_before_a_purge_of_unknown_outcome() -> History:
    h = History()
    h.done(0, "add", {}, key="t")
    h.done(0, "add", {}, key="t")
    h.invoke(3, "purge", {})
    h.op(3, "info", "purge")
    return h


@pytest.mark.parametrize(("at_ms", "found"), [(100, ["two-holders"]), (1000, [])])
def test_a_purge_does_not_excuse_a_task_that_was_never_finished(at_ms: int, found: list[str]) -> None:
    h = claimed_twice(added_twice_before_a_purge_of_unknown_outcome(), at_ms=at_ms)
    assert types(h.judge(Tasks())) == found


def test_a_name_that_may_stand_for_two_tasks_is_not_valid() -> None:
    h = added_twice_before_a_purge_of_unknown_outcome()
    h.done(0, "claim", {"holder": "a", "lease_ms": 500}, {"name": "t", "token": 1})
    h.done(0, "done", {"token": 1}, key="t")
    assert h.judge(Tasks()).verdict == "valid"
    h.done(1, "claim", {"holder": "b", "lease_ms": 500}, {"name": "t", "token": 2})
    result = h.judge(Tasks())
    assert result.verdict == "unknown"
    assert "purged" in result.why


@pytest.mark.parametrize(("timeout_ms", "limit"), [(125, "timeout of 0.125"), (1000, "lease of 0.5")])
def test_an_overlap_is_explained_by_the_limit_that_ends_first(timeout_ms: int, limit: str) -> None:
    h = History()
    h.done(0, "create", {"tasks": [{"name": "t", "timeout_ms": timeout_ms}]})
    h.done(0, "claim", {"holder": "a", "lease_ms": 500}, {"name": "t", "token": 1})
    h.done(1, "claim", {"holder": "b", "lease_ms": 500}, {"name": "t", "token": 2})
    (overlap,) = (one for one in h.judge(Tasks()).anomalies if one.type == "two-holders")
    assert limit in overlap.explanation
