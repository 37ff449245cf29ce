"""Dense runs repeat faults at messages and follow them with requests. A hunt counts the points that they try."""

from pathlib import Path

import msgspec
import pytest
from msgspec.structs import replace

from checkers.faults import faults
from harness.campaigns.results.hunt_coverage import POINT_FAULTS, ShortRuns
from harness.hunting.display import lines
from harness.hunting.recipes.simulated.dense_runs import dense_run
from harness.hunting.search_space.space import search_space, tried
from harness.hunting.simulating.execute_short_runs import batch
from harness.planning.fields import resolve_base
from harness.planning.plan import checked, make_plan
from harness.planning.spec import RunSpec
from harness.running.run import Recording
from harness.shrinking.delta_debugging import struck_singly
from nemeses.fault import Fault
from nodes.systems import SYSTEMS

PROTOCOLS = Path(__file__).parents[3] / "benchmarks/protocols"
RATES = {"grant": 50.0, "install": 0.2}


def space_of(name, bug=None):
    return search_space(resolve_base({"system": str(PROTOCOLS / f"{name}.py"), "bug": bug})[0])


def test_rare_and_frequent_messages_are_hit_alike():
    space = space_of("primary_backup")
    runs = [dense_run(space, seed, RATES) for seed in range(300)]
    assert runs[:5] == [dense_run(space, seed, RATES) for seed in range(5)]
    traps = [fault for run in runs for fault in run.faults if "times" in fault.parameters]
    points = {(f.parameters.get("how", f.shape), f.parameters.get("message")) for f in traps}
    assert points >= {(name, tag) for name in POINT_FAULTS for tag in RATES}
    restarts = [f.parameters for f in traps if f.parameters.get("down_ms") == 0]
    assert {p["nth"] for p in restarts if p["message"] == "install"} == {1}
    assert max(p["nth"] for p in restarts if p["message"] == "grant") > 10


def test_tendermint_clients_on_a_slow_network_wait_for_the_heights_before_their_own():
    space, slow = search_space(RunSpec(system="bft")), 0
    for run in (dense_run(space, seed, RATES) for seed in range(600)):
        config, delay_ms = run.options["config"], run.options["latency"]["mean_us"] / 1000
        rounds = (2 * delay_ms - config["propose_ms"]) / config["growth_ms"]
        if rounds > 4:
            slow += 1
            height_ms = rounds * 3 * delay_ms
            assert 1000 * run.op_timeout >= 5 * height_ms, (
                run.seed
            )  # four heights can pass until a queue is shed
    assert slow >= 3


@pytest.mark.nightly_except("1-raft", "4-bft")
@pytest.mark.parametrize("system", sorted(SYSTEMS))
@pytest.mark.parametrize("nodes", [1, 4])
def test_dense_runs_are_valid_specifications(system, nodes):
    space = search_space(RunSpec(system=system, nodes=max(nodes, SYSTEMS[system].nodes_min)))
    for seed in range(12):
        checked(dense_run(replace(space, stated={"nodes"}), seed, RATES))


@pytest.mark.parametrize(
    ("shape", "fault"),
    [
        ("after-restart", {"family": "kill", "shape": "explicit"}),
        ("cut-off", {"family": "partition", "shape": "explicit"}),
        ("read-back", {"family": "partition", "shape": "explicit"}),
    ],
)
def test_requests_follow_the_fault_at_its_node(shape, fault):
    follow_up = Fault(
        start_ms=0, stop_ms=1500, family="request", shape=shape, target="all", parameters={"times": 9}
    )
    planned = [follow_up, Fault(start_ms=400, stop_ms=1400, target=("n2",), **fault)]
    spec = RunSpec(nodes=3, concurrency="6n", seed=2, rate=20, time_limit=1.5, quiet=0.0, faults=planned)
    recording = Recording(make_plan(spec), None)
    recording.make(None)
    strikes = faults(recording.history)[0].evidence["strikes"]
    invoked = {(op.time, op.node) for op in recording.history if op.type == "invoke"}
    assert "n2" in {strike["node"] for strike in strikes}
    assert {(strike["time_ns"], strike["node"]) for strike in strikes} <= invoked


@pytest.mark.nightly_except("crash-on-send-given2")
@pytest.mark.parametrize(
    ("shape", "given"),
    [
        ("drop", {"nth": 2}),
        ("duplicate", {"nth": 1, "delay_ms": 7}),
        ("crash-on-send", {"nth": 25, "how": "power-loss", "down_ms": 0}),
    ],
)
def test_shrinking_can_replace_a_repeating_trap_by_its_strikes(shape, given):
    def strikes(spec):
        recording = Recording(make_plan(spec), None)
        recording.make(None)
        hits = [strike for fault in faults(recording.history) for strike in fault.evidence["strikes"]]
        return recording.history, sorted((hit["time_ns"], hit["node"], hit["step"]) for hit in hits)

    parameters = {"message": "any", "times": 12, **given}
    trap = Fault(start_ms=400, stop_ms=1400, family="step", shape=shape, target="all", parameters=parameters)
    spec = RunSpec(nodes=3, seed=2, rate=40, time_limit=1.5, quiet=0.0, faults=[trap])
    history, repeated = strikes(spec)
    singles = struck_singly(spec, history)
    assert len(singles.faults) == len(repeated) > 2
    assert strikes(singles)[1] == repeated


def test_the_summary_names_the_points_and_messages_that_were_not_tried():
    points = {f"{name} vote": 1 for name in POINT_FAULTS if name != "pause"} | {"kill reply": 3}
    short = ShortRuns(valid=500, messages={"vote": 9, "snapshot": 0, "append": 2}, points=points)
    summary = "\n".join(lines([], tried(search_space(RunSpec()), [], short)))
    for part in ("6 of the 14", "sent: snapshot", "pause at vote", "fault at append"):
        assert part in summary
    assert "confidence" not in summary
    assert msgspec.convert({"valid": 1}, ShortRuns).points_summary == ""


@pytest.mark.nightly
def test_a_batch_counts_its_messages_and_points():
    timed = msgspec.structs.replace(space_of("two_phase_commit"), stated=frozenset({"rate"}))  # no rounds
    made = batch(timed, range(12))
    assert made.failed == []
    assert made.totals.recipes["dense"] > 5
    assert made.totals.messages["vote"] > 0
    assert {point.partition(" ")[0] for point in made.totals.points} <= set(POINT_FAULTS)
    assert len(made.totals.points) > 5


@pytest.mark.nightly
@pytest.mark.parametrize(
    ("name", "bug"), [("chain", "lease-from-arrival"), ("primary_backup", "lease-from-receipt")]
)
def test_a_defect_that_needs_a_pause_at_one_message_is_found(name, bug):
    assert batch(space_of(name, bug), range(1500), first=True).failed
