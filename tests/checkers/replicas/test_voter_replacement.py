"""A dead voter must be replaced in time, unless something keeps its leader from doing so."""

from __future__ import annotations

import pytest

from checkers.replicas.voter_replacement import VoterReplacement
from checkers.result import Result
from tests.checkers.histories import History, excused, types
from tests.checkers.traces import Event, judge

OPTIONS = {"replace_after_s": 2, "contact_s": 1, "allowance_s": 1, "simulated": True}
"""a change is overdue after 3 s"""


def down_until(back_ms: int, *events: Event, run: History | None = None) -> Result:
    """Check a run of 20 s in which n0 leads, n3 is a spare, and the voter n2 is dead from 1 s on."""
    run = run or History()
    run.invoke(0, "read", at_ms=20_000)
    return judge(
        VoterReplacement(),
        *((f"n{n}", "started", {}) for n in range(5)),
        ("n0", "members", {"index": 0, "voters": ["n0", "n1", "n2"]}),
        ("n0", "role", {"role": "leader", "term": 1}),
        ("n3", "contact", {"leader": "n0"}),
        ("n2", "killed", {}, 900),
        ("n0", "member", {"member": "n2", "state": "dead"}, 1000),
        *events,
        ("n2", "started", {}, back_ms),
        ("n0", "member", {"member": "n2", "state": "alive"}),
        ops=run.ops,
        **OPTIONS,
    )


@pytest.mark.parametrize(("back_ms", "found"), [(3900, False), (4100, True), (7000, True)])
def test_a_voter_that_returns_too_late_should_have_been_replaced(back_ms: int, found: bool) -> None:
    assert types(down_until(back_ms)) == ["voter-not-replaced"] * found


@pytest.mark.parametrize(("node", "found"), [("n0", False), ("n1", False), ("n3", False), ("n4", True)])
def test_only_a_fault_on_the_leader_the_quorum_or_the_spare_excuses(node: str, found: bool) -> None:
    run = History()
    run.permanent("pause", node, at_ms=0)
    result = down_until(7000, run=run)
    assert types(result) == ["voter-not-replaced"] * found
    assert [(round(count), total) for count, total in excused(result)] == [(5, 20)] * (not found)


@pytest.mark.parametrize(("healed_ms", "found"), [(3900, True), (4100, False)])
def test_a_fault_or_a_snapshot_excuses_only_its_own_seconds(healed_ms: int, found: bool) -> None:
    run = History()
    run.nemesis("pause", {"fault": 0, "phase": "start", "targets": ["n1"]})
    run.nemesis("pause", {"fault": 0, "phase": "stop"}, at_ms=healed_ms)
    pieces: list[Event] = [("n1", "receiving", {}, at_ms) for at_ms in (2000, healed_ms)]
    assert (
        types(down_until(7000, run=run)) == types(down_until(7000, *pieces)) == ["voter-not-replaced"] * found
    )


@pytest.mark.parametrize(
    "unfit",
    [
        ("n3", "member", {"member": "n3", "state": "left"}, 1500),
        ("n3", "ready", {"ready": False, "part": "replica"}, 1500),
    ],
)
def test_a_node_that_has_left_or_lacks_its_data_is_no_spare(unfit: Event) -> None:
    assert types(down_until(7000, unfit)) == []


@pytest.mark.parametrize(("member", "state"), [("n2", "alive"), ("n3", "dead")])
def test_an_outdated_view_does_not_excuse_a_leader_that_has_left(member: str, state: str) -> None:
    view: Event = ("n0", "member", {"member": member, "state": state}, 1100)
    left: Event = ("n0", "member", {"member": "n0", "state": "left"}, 1200)
    assert types(down_until(7000, view)) == []
    assert types(down_until(7000, view, left)) == ["voter-not-replaced"]


def test_a_run_that_is_mostly_excused_is_unknown() -> None:
    run = History()
    run.permanent("pause", "n1", at_ms=0)
    assert down_until(19_000, run=run).verdict == "unknown"


@pytest.mark.parametrize(("paused", "found"), [("n0", False), ("n1", True)])
def test_only_its_own_pause_excuses_a_leader_that_removes_without_a_quorum(paused: str, found: bool) -> None:
    run = History()
    run.permanent("pause", paused, at_ms=0)
    removal: Event = ("n0", "members", {"index": 5, "voters": ["n0", "n1"]}, 3500)
    result = down_until(3600, ("n0", "append", {"index": 4}, 2000), removal, run=run)
    assert types(result) == ["removal-without-quorum"] * found


@pytest.mark.parametrize(("committed_ms", "found"), [(3400, False), (2200, True)])
def test_a_leader_that_commits_slowly_has_a_quorum(committed_ms: int, found: bool) -> None:
    result = down_until(
        3600,
        ("n0", "append", {"index": 3}, 2000),
        ("n0", "append", {"index": 4}, 2100),
        ("n0", "commit", {"index": 3}, committed_ms),
        ("n0", "members", {"index": 5, "voters": ["n0", "n1"]}, 3500),
    )
    assert ("removal-without-quorum" in types(result)) == found


@pytest.mark.parametrize(("dropped_ms", "found"), [(3900, False), (4200, True)])
def test_a_dead_learner_must_be_dropped(dropped_ms: int, found: bool) -> None:
    voters = ["n0", "n1", "n2"]
    events: list[Event] = [
        ("n0", "members", {"index": 1, "voters": voters, "learners": ["n4"]}, 1010),
        ("n4", "killed", {}, 1020),
        ("n0", "members", {"index": 2, "voters": voters}, dropped_ms),
    ]
    assert types(down_until(5000, *events)) == ["voter-not-replaced"] * found
