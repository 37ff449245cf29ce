"""Somebody takes over from a leader that is gone, and clients are served."""

from __future__ import annotations

from typing import Any

import pytest

from checkers.history import Op
from checkers.liveness.takeover import Takeover
from checkers.result import Result
from tests.checkers.histories import History, types
from tests.checkers.traces import judge

LED = ("n0", "role", {"role": "leader", "term": 1}, 100)
TAKEN = ("n1", "role", {"role": "leader", "term": 2}, 4000)
CUT = {"shape": "one-way", "direction": "in", "groups": [["n0"], ["n1", "n2"]]}


def ops(
    silent_until_ms: int, *, targets: tuple[str, ...] = ("n0",), detail: dict[str, Any] | None = None
) -> list[Op]:
    """Return a fault from 3 to 13 s, and a client on each of three members, who send requests all the time."""
    h = History()
    for at in range(200, 15_000, 200):
        if at == 3000:
            start = {"fault": 0, "phase": "start", "targets": list(targets), "takes": ["messages"]}
            h.nemesis("partition", {**start, "detail": detail or CUT}, at_ms=at)
        if at == 13_000:
            h.nemesis("partition", {"fault": 0, "phase": "stop", "evidence": {"bit": True}}, at_ms=at)
        process = at // 200 % 3
        h.invoke(process, "read", at_ms=at, node=f"n{process}")
        silent = 3000 <= at < silent_until_ms
        h.op(process, "fail" if silent else "ok", "read", at_ms=at + 50)
    return h.ops


@pytest.mark.parametrize(("until_ms", "found"), [(4500, []), (13_000, ["standstill"])])
def test_service_goes_on_while_a_majority_is_together(until_ms: int, found: list[str]) -> None:
    result = judge(Takeover(), LED, ops=ops(until_ms))
    assert types(result) == found


def test_a_system_may_need_longer() -> None:
    assert types(judge(Takeover(), LED, ops=ops(13_000), patience_s=11)) == []


def test_a_failover_of_unknown_length_is_no_standstill() -> None:
    late = ("n1", "role", {"role": "leader", "term": 2}, 11_000)
    assert judge(Takeover(), LED, late, ops=ops(12_000), failover_s=90).verdict == "valid"
    assert judge(Takeover(), LED, ops=ops(13_000), failover_s=90).verdict == "unknown"
    [slow] = judge(Takeover(), LED, late, ops=ops(12_000), failover_s=90, patience_s=4).anomalies
    assert (slow.data["successor"], slow.data["allowance_ns"]) == ("n1", 4 * 10**9)


def test_without_a_majority_nobody_has_to_serve() -> None:
    assert types(judge(Takeover(), LED, ops=ops(13_000, targets=("n0", "n1"), detail={"shape": "two"}))) == []


def test_a_run_in_which_nobody_took_over_says_so() -> None:
    assert judge(Takeover(), LED, ops=ops(4500)).verdict == "unknown"
    assert judge(Takeover(), LED, TAKEN, ops=ops(4500)).verdict == "valid"


def leased(ttl_ms: int, *, renewed: bool = False, wanted: bool = True) -> Result:
    """Judge a run in which a client got a lease half a second before the leader was cut off for good, at 3 s. Another
    one may want it right after the takeover, at 4 s.
    """
    h = History()
    h.invoke(9, "grant", {"ttl_ms": ttl_ms}, key=1, at_ms=2500)
    h.ok(9, "grant", {"lease": 7}, key=1, at_ms=2510)
    if renewed:
        h.invoke(9, "renew", {"lease": 7}, key=1, at_ms=2900)
        h.ok(9, "renew", {"lease": 7}, key=1, at_ms=2910)
    if wanted:
        h.invoke(8, "grant", {"ttl_ms": ttl_ms}, key=1, at_ms=4010)
        h.op(8, "fail", "grant", key=1, at_ms=4020)
    merged = sorted([*ops(4500), *h.ops], key=lambda op: op.time)
    for index, op in enumerate(merged):
        op.index = index
    return judge(Takeover(), LED, TAKEN, ops=merged)


def test_a_lease_has_to_outlast_a_change_of_leaders() -> None:
    short = leased(1300)  # over at 3.8 s; another member leads from 4 s on
    assert short.verdict == "unknown"
    assert "more faults" in leased(1600, wanted=False).why
    assert "Increase `ttl_ms`: the fastest failover took 1000 ms" in leased(900).why
    assert leased(1300, renewed=True).verdict == "valid"
    assert leased(1600).verdict == "valid"
    assert leased(1600, wanted=False).verdict == "unknown"


def test_a_standby_that_begins_to_serve_has_taken_over_whatever_it_says() -> None:
    found = ops(4500)
    for op in found:
        if op.process == 1 and op.type != "invoke":
            op.type, op.error = ("fail", [11, "standby"]) if op.time < 4500 * 10**6 else ("ok", None)
    result = judge(Takeover(), LED, ops=found)
    assert (result.verdict, result.coverage["taken_over"]) == ("valid", 1)


def test_where_all_were_hit_nobody_was_left_to_take_over() -> None:
    others = {"shape": "others"}
    hit = {
        targets: judge(Takeover(), LED, ops=ops(13_000, targets=targets, detail=others)).verdict
        for targets in (("n0", "n1"), ("n0", "n1", "n2"))
    }
    assert hit == {("n0", "n1"): "unknown", ("n0", "n1", "n2"): "valid"}


@pytest.mark.parametrize(
    ("voters", "found"), [(("n0",), []), (("n0", "n1"), []), (("n0", "n1", "n2"), ["standstill"])]
)
def test_a_majority_is_one_of_the_members_at_that_time(voters: tuple[str, ...], found: list[str]) -> None:
    told = {"index": 7, "voters": list(voters), "learners": []}
    members = [(node, "members", told, 2000) for node in voters]
    assert types(judge(Takeover(), LED, *members, ops=ops(13_000))) == found


@pytest.mark.parametrize(("holder", "found"), [("n1", []), ("n0", ["standstill"])])
def test_a_change_that_a_survivor_has_begun_to_use_needs_its_majority_too(
    holder: str, found: list[str]
) -> None:
    """n1 has the longest log but no majority for it, and does not vote for n2."""
    old = {"index": 0, "voters": ["n0", "n1", "n2"], "learners": []}
    new = {"index": 7, "voters": ["n0", "n2"], "learners": []}
    members = [*((node, "members", old, 200) for node in old["voters"]), (holder, "members", new, 2000)]
    assert types(judge(Takeover(), LED, *members, ops=ops(13_000))) == found


@pytest.mark.parametrize(("until_ms", "found"), [(8000, []), (13_000, ["standstill"])])
def test_split_votes_get_more_time(until_ms: int, found: list[str]) -> None:
    splits = [("n1", "role", {"role": "candidate", "term": term}, 2000 + 900 * term) for term in range(2, 12)]
    assert types(judge(Takeover(), LED, *splits, ops=ops(until_ms), patience_s=2)) == found
    assert types(judge(Takeover(), LED, splits[0], ops=ops(until_ms), patience_s=2)) == ["standstill"]


@pytest.mark.parametrize(("losers", "found"), [(("n1", "n2"), []), ((), ["standstill"])])
def test_a_configuration_that_a_majority_lost_in_a_crash_is_not_in_force(losers, found) -> None:
    old = {"index": 0, "voters": ["n0", "n1"], "learners": ["n2"]}
    new = {"index": 7, "voters": ["n0", "n1", "n2"], "learners": []}
    members = [
        (node, "members", told, at) for told, at in ((old, 200), (new, 1500)) for node in new["voters"]
    ]
    members += [(node, "members", old, 2000) for node in losers]
    assert types(judge(Takeover(), LED, *members, ops=ops(13_000))) == found


def after_permanent_kill() -> History:
    h = History()
    kill = {"fault": 0, "phase": "start", "targets": ["n0"], "takes": ["life"], "permanent": True}
    h.nemesis("kill", kill, at_ms=1000)
    h.nemesis("kill", {"fault": 0, "phase": "kept", "evidence": {"bit": True}}, at_ms=2000)
    h.invoke(0, "read", at_ms=2900, node="n1")
    h.op(0, "ok", "read", at_ms=3000)
    return h


def reads(h: History, sent_ms: int, ended_ms: int, outcome: str, first: int = 0, count: int = 12) -> None:
    for process in range(first, first + count):
        h.invoke(process, "read", at_ms=sent_ms, node=f"n{process % 3}")
    for process in range(first, first + count):
        h.op(process, outcome if process % 3 else "info", "read", at_ms=ended_ms)


@pytest.mark.parametrize(
    ("failures_ms", "found"),
    [
        ([9000, 9500], []),
        ([3000, 7000], []),
        ([3000, 9000], ["standstill"]),
        ([9000, 14_500], ["standstill"]),
    ],
)
def test_a_standstill_lasts_from_the_first_failure(failures_ms: list[int], found: list[str]) -> None:
    h = after_permanent_kill()
    for number, sent_ms in enumerate(failures_ms):
        reads(h, sent_ms, sent_ms + 100, "info", first=12 * number)
    reads(h, 15_000, 15_100, "ok", first=100)
    assert types(judge(Takeover(), LED, ops=h.ops)) == found


@pytest.mark.parametrize(
    ("options", "verdict"),
    [
        ({"may_fail": [0, 0, 0, 1], "assumed": []}, "invalid"),
        ({"may_fail": [0, 0, 0, 0]}, "valid"),
        ({"may_fail": 0, "assumed": []}, "valid"),
        ({"may_fail": 0, "assumed": ["may_fail"]}, "invalid"),
        ({"groups": {"a": {"nodes": ["n0"], "may_fail": 0}, "b": {"nodes": ["n1", "n2"], "may_fail": 1}}}, "valid"),
        ({"groups": {"all": {"nodes": ["n0", "n1", "n2"], "may_fail": 1}}}, "invalid"),
    ],
)  # fmt: skip
def test_no_failover_is_demanded_of_a_group_that_tolerates_no_failure(options, verdict) -> None:
    result = judge(Takeover(), LED, ops=ops(13_000), **options)
    assert result.verdict == verdict
    is_named = "may_fail" in options.get("assumed", ()) or ("groups" in options and verdict == "invalid")
    assert is_named == any("may_fail" in a.explanation for a in result.anomalies)
