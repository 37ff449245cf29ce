"""The hybrid under the harness."""

from __future__ import annotations

import json
from importlib.metadata import EntryPoint

import pytest

from fleet.hybrid.node import Hybrid
from fleet.hybrid.relay import Relay, Relayed
from harness.cli import main
from harness.hunting.search_space.space import search_space
from harness.planning.spec import RunSpec
from harness.running.run import execute
from nemeses.fault import Fault
from nodes import systems
from nodes.gossip.messages import Compare, Missing
from tests.fleet.hybrid import dying_voters


def test_the_default_run_checks_notes_tasks_and_locks_and_replaces_a_voter(tmp_path):
    assert main(["test", "--system", "hybrid", "--seed", "1", "--rate", "50", "--store", str(tmp_path)]) == 0
    [found] = tmp_path.glob("*/2*/results.json")
    results = {result["checker"]: result for result in json.loads(found.read_text())["results"]}
    assert {"convergence", "crdt", "tasks", "lock", "invariants"} <= results.keys()
    assert results["voter-replacement"]["coverage"]["removed"] >= 1
    assert main(["check", str(found.parent)]) == 0


@pytest.mark.nightly
def test_a_node_that_never_forwards_is_caught_although_clients_fail_over(tmp_path, monkeypatch):
    monkeypatch.setattr(Relay, "request", lambda relay, *key: relay._reject(*key[:2], Relayed(key[2])))
    spec = RunSpec(system="hybrid", workload="tasks", time_limit=1.0, rate=50, nodes=4)
    outcome = execute(spec, tmp_path / "run", report=False)
    assert any("ContactUsed" in one.explanation for result in outcome.results for one in result.anomalies)


@pytest.mark.nightly
def test_a_spare_that_never_gets_its_notes_is_caught(tmp_path, monkeypatch):
    """`voter-replacement` does not count such a spare, so another checker has to report it."""
    receive = Hybrid._on_receive

    def receive_no_notes(node, event):
        if node.id != "n3" or not isinstance(event.message, Compare | Missing):
            receive(node, event)

    monkeypatch.setattr(Hybrid, "_on_receive", receive_no_notes)
    # With its quiet phase, the run outlasts the three allowances that an unready node gets.
    options = {"config": {"probe_interval_ms": 100, "probe_timeout_ms": 50, "suspicion_mult": 2}}
    spec = RunSpec(
        system="hybrid", workload="tasks", time_limit=30.0, rate=2, nodes=4, seed=1, options=options
    )
    outcome = execute(spec, tmp_path / "run", report=False)
    assert outcome.verdict == "invalid"
    found = [(r.checker, one.type, one.data.get("node")) for r in outcome.results for one in r.anomalies]
    assert found == [("catch-up", "never-ready", "n3")]


def test_the_order_of_notes_is_checked_by_their_timestamps(tmp_path):
    spec = RunSpec(system="hybrid", workload="lww-register", time_limit=0.5, rate=50, nodes=4, quiet=1.0)
    assert execute(spec, tmp_path / "run", report=False).verdict == "valid"
    ops = map(json.loads, (tmp_path / "run" / "history.jsonl").read_text().splitlines())
    writes = [op for op in ops if (op["type"], op["f"]) == ("ok", "write")]
    assert writes
    assert all(op["value"]["timestamp"] > 0 for op in writes)


@pytest.mark.nightly
@pytest.mark.parametrize(("voters", "node", "spared"), [(1, "n0", ["n0"]), (1, "n1", None), (3, "n0", None)])
def test_corruption_spares_a_core_that_tolerates_no_failure(tmp_path, voters, node, spared):
    fault = Fault(
        start_ms=500,
        stop_ms=600,
        family="disk",
        shape="truncated",
        target=(node,),
        parameters={"position_ppm": 900_000},
    )
    options = {"config": {"voters": voters}}
    spec = RunSpec(
        system="hybrid", workload="tasks", faults=[fault], time_limit=1.0, rate=20, nodes=4, options=options
    )
    execute(spec, tmp_path / "run", report=False)
    ops = map(json.loads, (tmp_path / "run" / "history.jsonl").read_text().splitlines())
    start = next(op["value"] for op in ops if op["f"] == "disk")
    assert start["detail"].get("spared") == spared


@pytest.mark.nightly
def test_a_replacement_by_a_leader_that_has_left_gossip_passes_the_checks(tmp_path):
    faults = [
        Fault(start_ms=1000, stop_ms=5000, family="membership", shape="remove", target="leader"),
        Fault(start_ms=2000, stop_ms=5000, family="kill", shape="one", target="follower"),
    ]
    options = {"config": {"replace_after_ms": 500, "healthy_after_ms": 200}}
    spec = RunSpec(
        system="hybrid",
        workload="tasks",
        faults=faults,
        time_limit=5.0,
        rate=10,
        nodes=4,
        seed=1,
        options=options,
    )
    assert execute(spec, tmp_path / "run", report=False).verdict == "valid"
    events = map(json.loads, (tmp_path / "run" / "trace.jsonl").read_text().splitlines())
    assert [event["data"]["dead_ms"] for event in events if event["kind"] == "replacing"] == [0]


@pytest.mark.nightly
def test_a_run_repeats_byte_for_byte(tmp_path):
    spec = RunSpec(
        system="hybrid", workload="notes-tasks-locks", nemesis=["kill"], time_limit=1.0, rate=50, nodes=4
    )
    for name in ("one", "other"):
        execute(spec, tmp_path / name, report=False)
    for file in ("history.jsonl", "trace.jsonl"):
        assert (tmp_path / "one" / file).read_bytes() == (tmp_path / "other" / file).read_bytes()


@pytest.mark.nightly
def test_leaders_that_die_in_turn_are_replaced():
    assert dying_voters.problems(dying_voters.scenario_spec(10, seed=1, wait_s=1.0, speed=8)) == []


@pytest.mark.nightly
def test_leaders_that_die_are_not_replaced_without_a_healthy_candidate():
    spec = dying_voters.scenario_spec(10, seed=1, wait_s=1.0, speed=8)
    spec.options["config"]["healthy_after_ms"] = 60_000
    assert any("did not get back" in line for line in dying_voters.problems(spec))


def test_only_the_hybrid_hunts_with_the_combined_workload():
    assert search_space(RunSpec(system="hybrid")).workloads[0] == "notes-tasks-locks"
    assert "notes-tasks-locks" not in search_space(RunSpec(system="fleet")).workloads


@pytest.mark.parametrize(
    ("value", "name"), [("fleet.notes:SYSTEM", "notes"), ("harness.systems.etcd:ADAPTER", None)]
)
def test_a_plug_in_named_hybrid_keeps_its_name(value, name):
    installed = systems.Installed([EntryPoint("hybrid", value, systems.GROUP)])
    assert getattr(installed.get("hybrid"), "name", None) == name
    assert systems.ALIASES["fleet.hybrid"].load().name == "hybrid"


def test_a_node_that_joins_after_a_founder_has_left_gossip_passes_the_checks(tmp_path):
    faults = [
        Fault(start_ms=500, stop_ms=2000, family="membership", shape="remove", target="leader"),
        Fault(start_ms=2000, stop_ms=3000, family="membership", shape="add", target="all"),
    ]
    spec = RunSpec(
        system="hybrid",
        workload="lww-register",
        faults=faults,
        time_limit=3.0,
        rate=50,
        nodes=3,
        spares=1,
        seed=1,
    )
    assert execute(spec, tmp_path / "run", report=False).verdict == "valid"
