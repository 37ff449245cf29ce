"""A system's promises decide what is checked, and a mistake in them is reported."""

import pytest
from msgspec.structs import replace

import splitbrain
from checkers.result import Result
from harness.errors import UsageError
from harness.hunting.recipes.long_runs import drawn
from harness.hunting.recipes.simulated.short_runs import short_run
from harness.hunting.search_space.space import search_space
from harness.planning.checker_options import options_of
from harness.planning.plan import make_plan
from harness.planning.promises import check_workload, is_claimed, with_assumptions
from harness.planning.spec import RunSpec
from harness.planning.system_registry import under_test
from nodes.raft.system import SYSTEM as RAFT
from nodes.systems import SYSTEMS
from splitbrain import Promises
from tests.harness.planning.user_files import client_file

BRIEF = {"nodes": 3, "time_limit": 0.5, "quiet": 0.3, "rate": 40}


def plan(workload, **promises):
    return make_plan(RunSpec(bin="true", env="process", workload=workload, promises=promises))


@pytest.mark.parametrize(
    ("consistency", "workload", "option", "value"),
    [
        ("snapshot-isolation", "txn-list-append", "model", "snapshot-isolation"),
        ("sequential", "txn-rw-register", "model", "strong-session-serializable"),
        ("linearizable", "g-set", "linearizable", True),
        ("linearizable", "register", "model", None),
        ("eventual", "g-set", "eventual", True),
        ("serializable", "bank", "model", None),
    ],
)
def test_the_consistency_model_reaches_the_checkers(consistency, workload, option, value):
    assert options_of(plan(workload, consistency=consistency)).get(option) == value


@pytest.mark.parametrize(
    ("workload", "promises"),
    [
        ("register", {"consistency": "eventual"}),
        ("register", {"consistency": "serializable"}),
        ("bank", {"consistency": "read-committed"}),
        ("txn-list-append", {"consistency": "eventual"}),
        ("register", {"skip": ["linearizability"]}),
    ],
)
def test_a_workload_with_nothing_left_to_check_is_rejected(workload, promises):
    with pytest.raises(UsageError, match="g-set"):
        plan(workload, **promises)


def test_a_hunt_leaves_out_such_workloads():
    usual, weak = (
        search_space(RunSpec(promises=given)).workloads for given in ({}, {"consistency": "eventual"})
    )
    assert "register" in usual
    assert "register" not in weak


@pytest.mark.nightly_except("linearizability-promises0", "progress-promises2")
@pytest.mark.parametrize(
    ("checker", "promises"),
    [
        ("linearizability", Promises(consistency="eventual")),
        ("linearizability", Promises(skip=["linearizability"])),
        ("progress", Promises(skip=["progress"])),
        *((name, Promises(unclaimed=[name])) for name in ("linearizability", "membership", "pn-counter")),
    ],
)
def test_both_spellings_give_the_same_hunt(monkeypatch, checker, promises):
    plain = replace(SYSTEMS["gossip"], unpromised=())
    hunts = []
    for system in (replace(plain, unpromised=(checker,)), replace(plain, promises=promises)):
        monkeypatch.setitem(SYSTEMS, "gossip", system)
        space = search_space(RunSpec(system="gossip"))
        hunts.append([make(space, seed) for seed in range(30) for make in (short_run, drawn)])
    assert hunts[0] == hunts[1]


def test_an_unclaimed_workload_is_not_hunted_but_is_checked_when_named():
    spec = RunSpec(system="gossip", promises={"unclaimed": "pn-counter,membership"})
    space = search_space(spec)
    assert {"g-counter", "pn-counter", "membership"}.isdisjoint(space.workloads)
    assert "membership" in space.system.monitors
    assert "pn-counter" in make_plan(replace(spec, workload="g-counter")).checkers


def test_other_promises_leave_the_unclaimed_checkers_alone(monkeypatch):
    monkeypatch.setitem(SYSTEMS, "raft", replace(RAFT, promises=Promises(skip=["takeover"])))
    assert "membership" not in search_space(RunSpec(promises={"skip": "rest"})).workloads
    assert "membership" in search_space(RunSpec(promises={"unclaimed": []})).workloads


def test_a_client_file_may_leave_checkers_unclaimed(tmp_path):
    declared = "{'promises': Promises(unclaimed=['pn-counter'])}"
    sut = client_file(tmp_path, f"from splitbrain import Promises\n__splitbrain__ = {declared}")
    assert (is_claimed(sut, "g-set"), is_claimed(sut, "g-counter")) == (True, False)


@pytest.mark.parametrize(
    "spelling",
    [{"promises": Promises(skip=("takeover", "progress"))}, {"unpromised": ("takeover", "progress")}],
)
def test_skipped_checkers_do_not_run_and_are_listed(tmp_path, spelling):
    found = splitbrain.run(replace(RAFT, **spelling), store=tmp_path, **BRIEF)
    assert {"takeover", "progress"}.isdisjoint(result.checker for result in found.results)
    assert '"skipped":["progress","takeover"]' in (found.directory / "results.json").read_text()
    assert "progress, takeover" in found.report.read_text()


@pytest.mark.parametrize(
    ("promises", "word"),
    [
        ({"consistency": "linearisable"}, "linearizable"),
        ({"consistancy": "eventual"}, "consistency"),
        ({"unacknowledged_converge": "no"}, "bool"),
        ({"skip": ["takeovr"]}, "takeover"),
        ({"skip": ["raft-invariants"]}, "effect"),
        ({"skip": ["bite"]}, "skipped"),
        ({"unclaimed": 3}, "unclaimed"),
    ],
)
def test_a_misspelt_or_ineffective_promise_is_an_error(promises, word):
    with pytest.raises(UsageError, match=word):
        plan("register", **promises)


def test_a_misspelt_unclaimed_checker_is_an_error(tmp_path):
    with pytest.raises(UsageError, match="did you mean 'takeover'"):
        splitbrain.run(replace(RAFT, unpromised=("takeovr",)), store=tmp_path, **BRIEF)


def test_a_client_file_states_its_promises_and_a_run_overrides_them(tmp_path):
    declared = (
        "{'promises': Promises(consistency='eventual', skip=['takeover']), 'may_fail': 1, 'recovery_s': 3}"
    )
    sut = client_file(tmp_path, f"from splitbrain import Promises\n__splitbrain__ = {declared}")
    assert (sut.may_fail(5), sut.recovery_s({}), sut.skipped_monitors) == (1, 3, ("takeover",))
    changed = under_test(RunSpec(system=str(tmp_path / "client.py"), promises={"consistency": "sequential"}))
    assert changed.promises == Promises(consistency="sequential", skip=["takeover"])


@pytest.mark.parametrize("consistency", [None, "linearizable"])
def test_a_failure_names_the_promise_only_if_it_was_assumed(tmp_path, consistency):
    weak = replace(SYSTEMS["gossip"], promises=Promises(consistency=consistency))
    found = splitbrain.run(weak, workload="register", store=tmp_path, **{**BRIEF, "rate": 400})
    [why] = [
        result.why
        for result in found.results
        if (result.checker, result.verdict) == ("linearizability", "invalid")
    ]
    assert ("consistency=" in why) == (consistency is None)


def test_the_only_check_of_a_stack_cannot_be_skipped():
    sut, workload = replace(under_test(RunSpec()), skipped_monitors=("health",)), plan("echo").workload
    with pytest.raises(UsageError, match="health"):
        check_workload(sut, replace(workload, checkers=()), ())
    check_workload(sut, workload, workload.checkers)


@pytest.mark.parametrize(("why", "first"), [("", "if"), ("stale read", "stale")])
def test_the_hint_about_an_assumed_model_follows_any_reason(why, first):
    [result] = with_assumptions(
        [Result("invalid", "linearizability", [], why)], ["consistency"], ["linearizability"]
    )
    assert result.why.split()[0] == first
    assert "--promise" in result.why
