"""``splitbrain hunt``: tries every fault and workload that a system supports, without a campaign file."""

from __future__ import annotations

import json
import re
from pathlib import Path

import pytest
from msgspec.structs import replace

import splitbrain
from harness.campaigns.runner import read_state
from harness.errors import UsageError
from harness.hunting.recipes.long_runs import drawn
from harness.hunting.recipes.simulated.short_runs import short_run
from harness.hunting.search_space.space import search_space
from harness.planning.plan import checked
from harness.planning.spec import RunSpec
from nemeses.registry import FAMILIES, SIMULATED
from tests.command_line import Call, refused
from tests.harness.campaigns.fakes import install
from tests.sample_size import sized
from tests.text import mentions


def newest(name: str) -> Path:
    return (Path("store") / name / "latest").resolve()


@pytest.mark.nightly
@pytest.mark.usefixtures("no_first_pass")
def test_the_sound_build_passes_and_the_account_says_what_was_tried(
    call: Call, monkeypatch: pytest.MonkeyPatch
) -> None:
    # code coverage is measured on one more run, which need not be long
    monkeypatch.setattr("harness.hunting.simulating.execute_short_runs.drawn", sized(short_run, drawn))
    called = call("hunt", "--runs", "4", "--short-runs", "10", "--seed", "1", "--jobs", "1", "-v")
    assert called.code == 0, called
    state = json.loads((newest("hunt-raft") / "campaign.json").read_bytes())
    assert [run["seed"] for run in state["runs"]] == [1, 2, 3, 4]
    tried = state["tried"]
    assert sum(tried["workloads"].values()) >= 6
    assert tried["leader_changes"] > 0
    unreached = [name for name, runs in tried["workloads"].items() if not runs]
    assert unreached
    assert tried["unreached"][0] == f"workloads: {', '.join(unreached)}"
    assert re.search(f"not tested.*\n  {re.escape(tried['unreached'][0])}", called.out)
    page = (newest("hunt-raft") / "report.html").read_text()
    assert ">Coverage<" in page
    assert unreached[0] in page


@pytest.mark.nightly
def test_a_defect_is_found_made_small_and_has_its_test(call: Call) -> None:
    called = call("hunt", "--bug", "no-sessions", "--minutes", "9", "--seed", "1", "--first", "--jobs", "1")
    assert called.code == 1, called
    [test] = newest("hunt-raft-no-sessions").glob("runs/*/shrunk/test_*.py")
    assert "no-sessions" in test.read_text()


def test_what_is_hunted_follows_from_what_the_system_says_of_itself() -> None:
    raft, gossip, bft = (search_space(RunSpec(system=name)) for name in ("raft", "gossip", "bft"))
    assert ["disk:lost" in space.faults["disk"] for space in (raft, gossip, bft)] == [False, True, False]
    assert "register" in raft.workloads
    assert "register" not in gossip.workloads, "its members answer from what they have"
    assert "membership" in gossip.workloads
    assert set(bft.faults) - set(raft.faults) == {"byzantine"}
    assert set(gossip.faults) - set(bft.faults) == {"membership"}
    assert set(bft.faults) | set(gossip.faults) == {*FAMILIES, *SIMULATED}
    for fault in ("kill:leave", "partition:expelled", "clock:far"):
        family = fault.partition(":")[0]
        assert [fault in space.faults[family] for space in (raft, gossip, bft)] == [False, True, False]


def test_a_seed_draws_one_run_and_what_was_stated_stays() -> None:
    space = search_space(RunSpec(nodes=5, options={"config": {"heartbeat_ms": 7}}))
    runs = [drawn(replace(space, stated={"nodes"}), seed) for seed in range(200)]
    assert runs == [drawn(replace(space, stated={"nodes"}), seed) for seed in range(200)]
    assert {run.nodes for run in runs} == {5}
    assert {run.options["config"]["heartbeat_ms"] for run in runs} == {7}
    assert len({run.options["config"]["election_ms_min"] for run in runs}) > 5, (
        "the rest still fits the links"
    )
    assert {run.workload for run in runs} == set(space.workloads)
    assert {run.options["retries"] for run in runs} == {True, False}
    assert max(run.options["latency"]["mean_us"] for run in runs) == 500_000
    assert {name for run in runs for name in run.nemesis} > set(space.faults) - set(SIMULATED)


def test_explicit_settings_override_conflicting_random_ones() -> None:
    space = search_space(RunSpec(options={"config": {"election_ms_min": 250}}))
    for seed in range(30):
        run = drawn(space, seed)
        checked(run)
        assert run.options["config"]["election_ms_min"] == 250


def test_other_peoples_data_stay_as_they_are(call: Call) -> None:
    call("init")
    space = search_space(RunSpec(system="splitbrain/client.py", env="process"))
    assert space.workloads == ["register", "lww-register"]
    assert "disk" not in space.faults
    assert "kill:leave" not in space.faults["kill"], "it would not understand that"


@pytest.mark.nightly
def test_a_client_that_is_wrong_is_named_before_the_hunt(call: Call) -> None:
    call("init")
    client = Path("splitbrain/client.py")
    client.write_text(client.read_text().replace("op['key']", "op['no key']"))
    wrong = call("hunt", "--system", "splitbrain/client.py", "--minutes", "1")
    assert wrong.code == 254
    assert "KeyError" in wrong.err
    assert "client.py, line" in wrong.err


def test_time_outs_on_real_machines_outlast_their_disks() -> None:
    space = search_space(RunSpec(env="process"))
    elections = {drawn(space, seed).options["config"]["election_ms_min"] for seed in range(100)}
    assert min(elections) > 200
    assert len(elections) > 5


@pytest.mark.nightly_except("1")
@pytest.mark.parametrize("nodes", [1, 3])
def test_of_a_stated_size_only_what_fits_it_is_drawn(nodes: int) -> None:
    space = search_space(RunSpec(nodes=nodes))
    for seed in range(100):
        checked(drawn(replace(space, stated={"nodes"}), seed))
    assert ("partition" in space.faults) == (nodes > 1)


def test_a_system_that_nothing_can_be_asked_of_is_refused(call: Call) -> None:
    refused(call("hunt", "--system", "rfat"), "did you mean 'raft'")
    refused(call("hunt", "--system", "mcp"), "--system ./FILE.py")
    refused(call("hunt", "--system", "etcd", "--env", "sim"), "system: etcd", "simulation")
    with pytest.raises(UsageError, match="unknown bug"):
        search_space(RunSpec(bug="nothing"))


def test_an_interrupted_hunt_says_so(call: Call, monkeypatch: pytest.MonkeyPatch) -> None:
    def interrupt(*_: object) -> None:
        raise KeyboardInterrupt

    install(monkeypatch, lambda _: "valid")
    monkeypatch.setattr(
        "harness.hunting.scheduling.simulated_scheduler.SimulatedScheduler.new_work", interrupt
    )
    called = call("hunt", "--seed", "1", "--jobs", "1", "--runs", "5")
    assert mentions(called.out, "interrupted", "1 run", "inconclusive")
    state = read_state(newest("hunt-raft"))
    assert state is not None
    assert (state.state, called.code) == ("finished", 2)
    assert (newest("hunt-raft") / "report.html").is_file()


def test_clients_of_tendermint_wait_for_the_batch_before_their_own() -> None:
    space = search_space(RunSpec(system="bft"))
    for run in (drawn(space, seed) for seed in range(1200, 1300)):
        assert run.op_timeout >= 8 * run.options["disk"]["max_us"] / 1e6


@pytest.mark.nightly
@pytest.mark.usefixtures("no_code_coverage")
@pytest.mark.usefixtures("no_first_pass")
def test_no_long_runs_means_short_runs_only(call: Call) -> None:
    called = call("hunt", "--runs", "0", "--short-runs", "5", "--seed", "1", "--jobs", "1")
    assert called.code == 0, called
    state = json.loads((newest("hunt-raft") / "campaign.json").read_bytes())
    short = state["tried"]["short"]
    assert (state["runs"], short["valid"] + sum(one["runs"] for one in short["unknowns"].values())) == ([], 5)
    assert short["failures"] == {}
    assert short["valid"] >= 4
    assert set(short["unknowns"]) <= {"bite"}, "a run may be unknown only because no fault took effect"
    assert "leaves nothing to run" in call("hunt", "--runs", "0", "--short-runs", "0").err


@pytest.mark.nightly
@pytest.mark.usefixtures("no_code_coverage")
def test_a_hunt_keeps_to_the_named_workloads_and_faults(call: Call) -> None:
    named = (
        "--workload",
        "register,g-counter",
        "--nemesis",
        "kill",
        "--nemesis",
        "step:drop",
        "--nodes",
        "3",
    )
    called = call("hunt", *named, "--runs", "1", "--short-runs", "12", "--seed", "1", "--jobs", "2")
    assert "--nemesis=kill,step:drop" in called.out, called
    tried = json.loads((newest("hunt-raft") / "campaign.json").read_bytes())["tried"]
    assert set(tried["workloads"]) == {"register", "g-counter"}
    assert {shape for shape in tried["short"]["shapes"] if not shape.startswith("kill:")} <= {"step:drop"}
    space = search_space(RunSpec(), ["register"], ["kill:n1", "partition:halves"])
    runs = [drawn(space, seed) for seed in range(60)]
    assert {name for run in runs for name in run.nemesis} == {"kill:n1", "partition:halves"}
    assert {run.heal for run in runs} == {RunSpec().heal}


@pytest.mark.parametrize(
    ("flag", "value"),
    [("--workload", "regster"), ("--workload", "g-set,"), ("--nemesis", "kil"), ("--nemesis", "none")],
)
def test_a_hunt_rejects_unknown_names(call: Call, flag: str, value: str) -> None:
    refused(call("hunt", flag, value), flag[2:])


@pytest.mark.nightly
@pytest.mark.usefixtures("no_code_coverage")
@pytest.mark.usefixtures("no_first_pass")
def test_the_outcome_of_a_hunt_counts_its_runs(tmp_path: Path) -> None:
    outcome = splitbrain.hunt(
        runs=6, seed=1, workload="register", nemesis=["partition"], nodes=3, store=tmp_path
    )
    assert outcome.runs == 6
