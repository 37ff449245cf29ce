"""Short runs: ordinary runs that leave no files, drawn from a description alone, and what a hunt says about them."""

from __future__ import annotations

import json
from pathlib import Path

import msgspec
import pytest

from harness.campaigns.results.hunt_coverage import ranges
from harness.hunting.recipes.long_runs import drawn
from harness.hunting.recipes.recipe import Generated
from harness.hunting.recipes.simulated.short_runs import short_run
from harness.hunting.search_space.space import SearchSpace, measured, search_space
from harness.hunting.simulating import code_coverage
from harness.hunting.simulating.execute_short_runs import batch
from harness.planning.plan import make_plan
from harness.planning.spec import RunSpec
from harness.running.run import Recording, execute
from nemeses.fault import Fault
from nodes.description import no_settings, no_tuning
from nodes.raft.core import Raft
from nodes.raft.system import SYSTEM as RAFT
from nodes.systems import SYSTEMS
from tests.command_line import Call
from tests.harness.plugins.variants import made
from tests.sample_size import sized


def newest(name: str) -> Path:
    return (Path("store") / name / "latest").resolve()


def register(monkeypatch, **fields) -> None:
    monkeypatch.setitem(SYSTEMS, "mine", msgspec.structs.replace(RAFT, name="mine", **fields))


@pytest.mark.parametrize(
    ("system", "runs"),
    # tests/nodes has samples of raft and bft, and the nightly hunts make thousands of runs of each system
    [("gossip", sized(7, 25)), ("fleet", sized(4, 20)), ("notes", sized(4, 15))],
)
def test_the_reference_systems_pass_and_leave_no_files(system, runs, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    result = batch(search_space(RunSpec(system=system)), range(runs))
    assert result.failed == []
    assert result.totals.runs == runs
    assert result.totals.valid > 0.7 * runs
    assert list(tmp_path.iterdir()) == []


@pytest.mark.nightly_except("1")
@pytest.mark.parametrize("seed", range(4))
def test_a_run_in_memory_is_the_run_with_files(seed, tmp_path):
    spec = short_run(search_space(RunSpec()), seed)
    recording = Recording(make_plan(spec), None)
    recording.make(None)
    outcome = execute(msgspec.yaml.decode(msgspec.yaml.encode(spec), type=RunSpec), tmp_path, report=False)
    assert recording.summary(recording.results())["world"] == outcome.summary["world"]


def test_short_runs_cover_every_fault_type_mostly_on_three_nodes():
    space = search_space(RunSpec())
    runs = [short_run(space, seed) for seed in range(600)]
    drawn_faults = [fault for run in runs for fault in run.faults]
    assert {fault.family for fault in drawn_faults} == set(space.faults)
    assert {f.parameters.get("message") for f in drawn_faults} >= {
        "append_entries",
        "vote",
        "install_snapshot",
        "take_over",
    }
    assert 0.2 < sum(any(fault.permanent for fault in run.faults) for run in runs) / len(runs) < 0.5
    assert sum(run.nodes == 3 for run in runs) > 0.7 * len(runs)
    assert runs[7] == short_run(space, 7)


@pytest.mark.nightly
def test_leases_have_their_real_length_and_clocks_drift_only_as_far_as_they_allow():
    space = search_space(RunSpec())
    for draw in (short_run, drawn):
        leased = [
            run for seed in range(300) if (run := draw(space, seed)).options["config"]["reads"] == "lease"
        ]
        assert min(run.options["config"]["drift_ppm"] for run in leased) == 0
        for run in leased:
            if run.faults or "clock" in str(run.nemesis):
                rates = [abs(fault.parameters.get("rate_ppm", 0)) for fault in make_plan(run).schedule.faults]
                assert max(rates, default=0) <= run.options["config"]["drift_ppm"]


@pytest.mark.nightly
def test_a_description_without_settings_gets_runs_that_it_can_pass(monkeypatch):
    register(monkeypatch, tuned=no_tuning, small=no_settings, recovery_s=None)
    space = measured(search_space(RunSpec(system="mine")))
    assert all(
        "latency" not in draw(space, seed).options for draw in (short_run, drawn) for seed in range(20)
    )
    faults = (fault for seed in range(20) for fault in short_run(space, seed).faults)
    assert any((fault.family, fault.shape, fault.start_ms) == ("disk", "slow", 0) for fault in faults)
    result = batch(space, range(20))
    assert (result.failed, result.totals.valid > 12) == ([], True)


def few_terms(cores):
    return all(core.term < 2 for core in cores.values())


@pytest.mark.nightly
@pytest.mark.usefixtures("no_code_coverage")
def test_a_failed_short_run_is_printed_once_and_replays_and_shrinks(call: Call, monkeypatch):
    register(monkeypatch, invariants=(few_terms,))
    monkeypatch.setattr(
        "harness.hunting.scheduling.simulated_scheduler.long_run",
        lambda space, *_: Generated("faults", msgspec.structs.replace(space.base, time_limit=1.0)),
    )
    called = call(
        "hunt", "--system", "mine", "--runs", "1", "--short-runs", "20", "--seed", "1", "--jobs", "1", "-v"
    )
    assert called.code == 1, called
    state = json.loads((newest("hunt-mine") / "campaign.json").read_bytes())
    failures = state["tried"]["short"]["failures"]["invariants:invariant-violated"]
    kept = [run for run in state["runs"] if run["group"] == "short"]
    assert failures > len(kept) == 3
    assert len(list((newest("hunt-mine") / "runs").iterdir())) == 1 + len(kept)
    assert called.out.count("invalid short:") == 1
    assert f"  {failures} invalid: invariants:invariant-violated\n" in called.out
    assert f">{failures} of " in (newest("hunt-mine") / "report.html").read_text()
    first = newest("hunt-mine") / kept[0]["folder"]
    assert (
        call("replay", str(first)).out.count("\nidentical: schedule.yaml, history.jsonl, trace.jsonl\n") == 1
    )
    assert "invariant-violated" in (first / "shrunk" / "test_shrunk.py").read_text()


class Picky(Raft):
    def handle(self, event, now):
        if now.monotonic_ns < 0:
            return []  # never reached
        return super().handle(event, now)


@pytest.mark.nightly
def test_coverage_names_what_no_run_executed(monkeypatch):
    register(monkeypatch, build=made(Picky))
    space = search_space(RunSpec(system="mine"))
    monkeypatch.setattr("harness.hunting.simulating.execute_short_runs.drawn", short_run)
    result = batch(space, range(sized(1, 3)), measure=True)
    code = code_coverage.analysed(code_coverage.sources(space), result.arcs, result.measured)
    [place] = [place for place in code.unreached if place.function == "Picky.handle"]
    lines = Path(__file__).read_text().splitlines()
    assert [lines[n - 1].strip() for n in (*place.branches, *place.lines)] == [
        "if now.monotonic_ns < 0:",
        "return []  # never reached",
    ]
    assert "nodes/raft/core.py" in {place.file for place in code.unreached}
    assert "nodes/raft/bugs.py" not in {place.file for place in code.unreached}
    assert 0 < code.statements_reached < code.statements


@pytest.mark.parametrize("system", ["raft", "fleet"])
def test_coverage_leaves_out_the_invariants_of_raft(system):
    files = code_coverage.sources(SearchSpace(RunSpec(system=system), [], {}))
    assert "nodes/raft/core.py" in files
    assert [name for name in files if name.startswith("nodes/raft/invariants")] == []


def test_ranges_of_lines():
    assert ranges([3, 4, 5, 9, 11, 12]) == "3-5, 9, 11-12"


def test_each_part_of_a_combined_workload_gets_as_many_requests_as_it_would_alone():
    def requests(workload: str) -> list[float]:
        space = search_space(RunSpec(system="hybrid"), [workload])
        return [run.rate * run.time_limit for run in (short_run(space, seed) for seed in range(10))]

    parts = zip(*map(requests, ("lww-register", "tasks", "lock")), strict=True)
    assert requests("notes-tasks-locks") == pytest.approx([*map(sum, parts)], rel=0.01)


def test_a_cluster_with_one_founder_gets_no_permanent_fault_before_it_has_grown():
    def has_permanent_faults(founders: int) -> bool:
        space = search_space(RunSpec(system="hybrid", options={"config": {"founders": founders}}), ["lock"])
        runs = [short_run(space, seed) for seed in range(30)]
        # Successive deaths, of which there are always several, wait for the cluster to grow.
        return any(sum(fault.permanent for fault in run.faults) == 1 for run in runs)

    assert (has_permanent_faults(1), has_permanent_faults(3)) == (False, True)


@pytest.mark.parametrize("seed", range(3))
def test_each_part_of_a_combined_workload_is_checked_however_few_requests_the_main_phase_has(seed):
    spec = RunSpec(
        system="hybrid",
        workload="notes-tasks-locks",
        nodes=3,
        concurrency="4n",
        faults=[Fault(start_ms=100, stop_ms=200, family="kill", shape="explicit", target=("n1",))],
        time_limit=0.5,
        rate=2,
        quiet=0.0,
        recovery_s=0.5,
        seed=seed,
        options={"short": True},
    )
    recording = Recording(make_plan(spec), None)
    recording.make(None)
    verdicts = {result.checker: result.verdict for result in recording.results()}
    assert {verdicts[name] for name in ("sessions", "crdt", "tasks", "lock")} == {"valid"}
