"""Hunts on real clusters: their preparation, the order of their runs, and their end."""

from __future__ import annotations

import asyncio
import time
from pathlib import Path

import msgspec
import pytest

from checkers.history import Op
from checkers.result import Verdict
from harness.campaigns.calibration.failover_trial import FailoverTrial, Recovery
from harness.campaigns.calibration.recovery_time import NO_FAILOVER_S
from harness.errors import UsageError
from harness.hunting.preparing import preparation, workload_trials
from harness.hunting.preparing.preparation import prepare
from harness.hunting.preparing.workload_trials import Trials
from harness.hunting.recipes.long_runs import drawn
from harness.hunting.recipes.real import first_pass
from harness.hunting.search_space.space import SearchSpace, calibrated, search_space
from harness.live.cut_off import CutOffError
from harness.live.errors import StartError
from harness.planning.fields import resolve
from harness.planning.plan import make_plan
from harness.planning.spec import RunSpec
from nemeses.targets import LEADERS
from tests.command_line import Call, refused
from tests.harness.campaigns.fakes import install, is_alone, side_by_side
from tests.harness.hunting.scripted_hunts import BASE, CLIENT, FAULTS, SPACE, client, hunted
from tests.text import mentions

__all__ = ["client"]  # fixtures


@pytest.mark.parametrize(
    ("found", "sizes"), [(Recovery(restart_s=1.0, waited_s=10.0), set()), (Recovery(failover_s=1.0), {3})]
)
def test_only_a_system_that_fails_over_loses_a_node_for_good(found: Recovery, sizes: set[int]) -> None:
    space = calibrated(search_space(BASE), found, lambda _: None)
    runs = [drawn(space, seed, 99) for seed in range(30)]
    assert {run.nodes for run in runs if run.heal == "quorum"} == sizes


@pytest.mark.nightly
def test_trials_share_a_cluster_that_other_users_can_reach(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(workload_trials, "SLOW_START_S", 0.0)
    base, steps = msgspec.structs.replace(BASE, nodes=1, recovery_s=None), list[str]()
    prepared = prepare(base, on_step=steps.append)
    assert Path("starts").read_text().split() == ["1-0o711", "2-0o711"], "one start, and its restart"
    assert prepared.space.workloads == ["register", "g-set"]
    assert prepared.space.base.recovery_s
    assert steps[1:3] == ["starting a cluster", "trying g-set without faults"]
    assert prepared.trials.pending == ["g-counter", "pn-counter", "lww-register"]
    later = workload_trials.try_pending(base, prepared.trials, 600)
    assert (later.pending, later.served[-1]) == ([], "lww-register")
    assert Path("starts").read_text().count("1-") == 3, "a failure counts only on a new cluster"
    assert mentions(later.left_out["g-counter"], "KeyError", "__splitbrain__", "workloads")


@pytest.mark.nightly
def test_clients_wait_longer_for_a_system_that_was_slow_in_its_trial(
    call: Call, monkeypatch: pytest.MonkeyPatch
) -> None:
    slow = CLIENT.replace("(self, op):\n", "(self, op):\n        __import__('time').sleep(0.25)\n")
    Path("slow.py").write_text(slow + "__splitbrain__ = {'workloads': ['g-set']}")
    prepared = prepare(msgspec.structs.replace(BASE, system="slow.py", nodes=1))
    monkeypatch.setattr(preparation, "prepare", lambda *_, **__: prepared)
    made = install(monkeypatch, lambda _: "valid")
    called = call("hunt", "--system", "slow.py", "--runs", "4", "--clusters", "1")
    assert {spec.op_timeout for spec in made} == {workload_trials.PATIENCE_S_MAX}, called


def test_a_hunt_gives_the_whole_reason_for_unknown_verdicts(
    call: Call, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("harness.executing.entries.journal_entry.BRIEF_MAX", 20)
    install(monkeypatch, lambda _: "unknown")
    _, out = hunted(call, monkeypatch, "--runs", "1", "--clusters", "1")
    assert any(mentions(line, "unknown, such as", "because") for line in out.splitlines()), out


def test_a_client_names_its_workloads(call: Call) -> None:
    named = CLIENT.replace('requests = {"read", "write", "add"}', "__splitbrain__ = {'workloads': ['g-set']}")
    Path("sets.py").write_text(named)
    assert search_space(msgspec.structs.replace(BASE, system="sets.py")).workloads == ["g-set"]
    assert resolve({"system": "sets.py"}).workload == "g-set"
    refused(call("test", "--system", "sets.py", "--workload", "g-counter"), "g-counter", "g-set")
    Path("typo.py").write_text(named.replace("['g-set']", "['gset']"))
    refused(call("hunt", "--system", "typo.py"), "workloads", "'g-set'")


def test_without_a_leader_the_first_faults_hit_a_random_node() -> None:
    space = search_space(BASE)
    runs = [drawn(space, number, number) for number in range(30)]
    first = [first_pass.spec_of(space, run, 1) for run in first_pass.fault_runs(space)]
    assert any("kill:one" in run.disturbances() for run in first)
    runs += first
    assert not {fault.target for run in runs for fault in make_plan(run).schedule.faults} & set(LEADERS)


@pytest.mark.nightly
def test_calibration_ends_after_its_share_of_the_time(monkeypatch: pytest.MonkeyPatch) -> None:
    async def endless(*_: object) -> None:
        await asyncio.Event().wait()

    monkeypatch.setattr(FailoverTrial, "run", endless)
    monkeypatch.setattr(preparation, "CALIBRATION_SHARE", 0.0001)
    Path("sets.py").write_text(CLIENT + "__splitbrain__ = {'workloads': ['g-set']}")
    base, said = msgspec.structs.replace(BASE, system="sets.py", nodes=1, recovery_s=None), list[str]()
    assert prepare(base, time.monotonic() + 600, said.append).space.base.recovery_s == NO_FAILOVER_S
    assert mentions(said[-1], "assuming", "--recovery-s")


@pytest.mark.parametrize("recovery_s", [None, 4.0])
def test_only_an_unknown_recovery_time_is_said_to_be_measured(monkeypatch, recovery_s):
    monkeypatch.setattr(preparation, "measured", lambda space, *_: space)
    Path("sets.py").write_text(CLIENT + "__splitbrain__ = {'workloads': ['g-set']}")
    base, steps = msgspec.structs.replace(BASE, system="sets.py", nodes=1, recovery_s=recovery_s), list[str]()
    prepare(base, on_step=steps.append, runs=0)
    assert (preparation.MEASURING_STEP in steps) == (recovery_s is None)


def test_a_hunt_without_time_still_finds_one_workload() -> None:
    prepared = prepare(msgspec.structs.replace(BASE, nodes=1), time.monotonic())
    assert prepared.space.workloads == ["g-set"]
    assert "register" in prepared.trials.pending


def test_a_hunt_defers_the_trials_that_its_first_runs_do_not_need(monkeypatch):
    monkeypatch.setattr(workload_trials, "TRIAL_S", 0.5)
    prepared = prepare(msgspec.structs.replace(BASE, nodes=1), time.monotonic() + 3600, defers=True)
    assert prepared.space.workloads == ["register", "g-set"]
    assert "lww-register" in prepared.trials.pending
    assert prepared.large_values_s


@pytest.mark.parametrize("obstacle", ["", "integers only"])
def test_large_values_that_are_tried_later_join_the_hunt(call, monkeypatch, obstacle):
    monkeypatch.setattr("harness.hunting.preparing.large_value_trial.obstacle", lambda *_: obstacle)
    side_by_side(monkeypatch)
    made = install(monkeypatch, lambda _: "valid")
    code, out = hunted(call, monkeypatch, "--runs", "40", "--clusters", "1", large_values_s=30.0)
    assert code == 0, out
    assert any("value_bytes" in spec.options for spec in made) == (not obstacle)


def test_preparation_ends_with_the_overtime(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(preparation, "OVERTIME_S", 0.0)
    with pytest.raises(UsageError, match="during preparation"):
        prepare(msgspec.structs.replace(BASE, nodes=1), time.monotonic())


def test_workloads_that_are_tried_later_join_the_hunt(call: Call, monkeypatch: pytest.MonkeyPatch) -> None:
    found = Trials(pending=[], served=[*SPACE.workloads, "g-counter"])
    monkeypatch.setattr("harness.hunting.scheduling.real_scheduler.try_pending", lambda *_: found)
    side_by_side(monkeypatch)
    made = install(monkeypatch, lambda _: "valid")
    code, out = hunted(call, monkeypatch, "--runs", "30", "--clusters", "1", pending=("g-counter",))
    assert (code, len(made)) == (0, 30), out
    assert {spec.workload for spec in made if spec.faults} == set(found.served)


@pytest.mark.parametrize(("flags", "longest"), [((), 90), (("--time-limit", "7"), 7)])
def test_a_run_that_was_too_short_for_its_leases_is_followed_by_a_longer_one(
    call: Call, monkeypatch: pytest.MonkeyPatch, flags: tuple[str, ...], longest: int
) -> None:
    history = [
        Op(0, 0, 0, "ok", "grant", 1, {"lease": 1, "ttl_ms": 10_000}),
        *(Op(n, n * 10**10, 1, "fail", "grant", 1) for n in range(1, 5)),
        Op(5, 5 * 10**10, 1, "ok", "grant", 1, {"lease": 2}),
        Op(6, 9 * 10**10, 2, "fail", "grant", 1),
    ]
    monkeypatch.setattr(
        "harness.hunting.scheduling.real_scheduler.read",
        lambda path: history if "-lease-" in str(path) else history[:0],
    )
    side_by_side(monkeypatch)
    made = install(monkeypatch, lambda _: "valid")
    space = SearchSpace(msgspec.structs.replace(BASE, time_limit=7), ["register", "g-set", "lease"], FAULTS)
    assert hunted(call, monkeypatch, "--runs", "20", "--clusters", "1", *flags, space=space)[0] == 0
    assert max(spec.time_limit for spec in made if spec.workload == "lease") == longest
    others = [spec for spec in made if spec.workload != "lease" and "busy_percent" not in spec.options]
    assert max(spec.time_limit for spec in others) <= min(25, longest)
    assert all(spec.time_limit <= 25 for spec in made if spec.faults), "the first pass stays brief"


@pytest.mark.nightly
def test_the_first_failure_stops_the_other_clusters(call: Call, monkeypatch: pytest.MonkeyPatch) -> None:
    def by_seed(space: SearchSpace, _: object, seed: int) -> RunSpec:
        fields = {"nodes": 1, "workload": "g-set", "quiet": 0, "rate": 20}
        return msgspec.structs.replace(space.base, seed=seed, time_limit=1 if seed == 2 else 3000, **fields)

    monkeypatch.setattr(first_pass, "spec_of", by_seed)
    code, out = hunted(call, monkeypatch, "--first", "--clusters", "2", "--minutes", "100", "--rate", "20")
    assert code == 1, out
    assert [folder.name[-2:] for folder in Path("store/hunt-db/latest/runs").iterdir()] == ["-2"]


@pytest.mark.nightly_except("flags0")
@pytest.mark.parametrize("flags", [(), ("--clusters", "1")])
def test_a_fault_type_under_which_nothing_starts_is_dropped_after_two_tries(
    call: Call, monkeypatch: pytest.MonkeyPatch, flags: tuple[str, ...]
) -> None:
    tries = []

    def judge(spec: RunSpec) -> Verdict:
        if any(name.startswith("clock") for name in spec.disturbances()):
            tries.append(spec)
            raise StartError("node n0 does not listen")
        return "valid"

    side_by_side(monkeypatch)
    made = install(monkeypatch, judge)
    code, out = hunted(call, monkeypatch, "--runs", "40", *flags)
    assert (code, len(tries), len(made)) == (2, 2, 40), out
    assert ["init_timeout_s" in spec.options for spec in tries] == [False, True]
    assert mentions(out, "not inject", "clock", "skip_faults=clock", "does not listen")


def test_a_slow_first_start_does_not_switch_a_fault_type_off(
    call: Call, monkeypatch: pytest.MonkeyPatch
) -> None:
    def judge(spec: RunSpec) -> Verdict:
        if (
            any(name.startswith("clock") for name in spec.disturbances())
            and "init_timeout_s" not in spec.options
        ):
            raise StartError("node n0 does not listen")
        return "valid"

    side_by_side(monkeypatch)
    made = install(monkeypatch, judge)
    code, out = hunted(call, monkeypatch, "--runs", "20", "--clusters", "1")
    assert code == 0, out
    assert "nodes start" not in out
    assert any(name.startswith("clock") for spec in made for name in spec.disturbances())


def test_no_run_begins_that_cannot_end_in_time_and_one_that_is_cut_off_does_not_count(
    call: Call, monkeypatch: pytest.MonkeyPatch
) -> None:
    tries = []

    def judge(spec: RunSpec) -> Verdict:
        tries.append(spec)
        raise CutOffError("the time was over")

    side_by_side(monkeypatch)
    install(monkeypatch, judge)
    code, out = hunted(call, monkeypatch, "--minutes", "0.1")
    assert (code, len(tries)) == (2, 1), out
    assert "the time was over" in out
    assert "0 runs" in out


def test_a_hunt_confirms_a_starved_failure_before_it_goes_on(
    call: Call, monkeypatch: pytest.MonkeyPatch
) -> None:
    seeds: list[tuple[int, bool]] = []

    def judge(spec: RunSpec) -> Verdict:
        seeds.append((spec.seed, is_alone()))
        time.sleep(0.05)  # so that the runs overlap
        return "invalid" if spec.seed == 2 else "valid"

    side_by_side(monkeypatch, starved=0.9)
    install(monkeypatch, judge, lambda _: ("progress", "slow-recovery"))
    code, _ = hunted(call, monkeypatch, "--runs=12", "--clusters=3", "--nemesis=kill:all")
    assert code == 1
    assert (2, True) in seeds[:-1]
