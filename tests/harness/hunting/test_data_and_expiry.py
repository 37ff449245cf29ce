"""The recipes for much data and for many leases, and the faults that a promise leaves out of a hunt."""

import pytest
from msgspec.structs import replace

from checkers.history import Op
from harness.errors import UsageError
from harness.hunting.preparing.large_value_trial import obstacle_in
from harness.hunting.recipes.long_runs import drawn
from harness.hunting.recipes.real import expiry_runs, growth
from harness.hunting.recipes.real.recipe_time_shares import RECIPES, due_runs
from harness.hunting.recipes.real_hunt_state import RealState
from harness.hunting.recipes.recipe import Draft
from harness.hunting.search_space.run_length_for_leases import Expiry
from harness.hunting.search_space.space import never_generated, search_space
from harness.planning.plan import make_plan
from harness.planning.random_streams import Streams
from harness.planning.spec import RunSpec

CLIENT = """
port, command = 1, ["true"]
__splitbrain__ = {"workloads": ["register", "lease", "lock", "tasks"]}
class Client:
    open = invoke = close = print
"""


@pytest.fixture
def base(tmp_path):
    (tmp_path / "client.py").write_text(CLIENT)
    return RunSpec(system=str(tmp_path / "client.py"), env="process", recovery_s=1.0)


def due(space, state=None):
    draft = Draft(space, Streams(1), lambda *_: drawn(space, 1), hunt=state or RealState())
    return {run.recipe: run.spec for run in due_runs(RECIPES, draft)}


@pytest.mark.parametrize("recovery_s", [1.0, 7.0])
def test_faults_follow_hundreds_of_megabytes_within_a_bound(base, recovery_s):
    space = search_space(replace(base, recovery_s=recovery_s))
    assert growth.RECIPE not in due(space)
    planned = make_plan(due(replace(space, stores_large_values=True))[growth.RECIPE])
    size = planned.spec.options["value_bytes"]
    assert planned.schedule.faults[0].start_ms / 1000 * planned.spec.rate * size > 200 << 20
    assert planned.spec.time_limit * planned.spec.rate * size <= 512 << 20


@pytest.mark.parametrize(
    ("outcome", "value", "error", "is_usable"),
    [
        ("ok", 7, None, True),
        ("ok", "7 ", None, False),
        ("ok", None, None, False),
        ("fail", None, [13, "long"], False),
    ],
)
def test_large_values_must_come_back_unchanged(outcome, value, error, is_usable):
    history = [
        Op(0, 0, 0, "ok", "write", 0, 7),
        Op(1, 0, 1, "fail", "write", 0, 8, error=[11, "follower"]),
        Op(2, 0, 0, outcome, "read", 0, value, error=error),
    ]
    assert (not obstacle_in(history)) == is_usable


def test_each_waiting_workload_gets_a_wide_run_of_several_granted_durations(base):
    space = search_space(base)
    state = RealState(expiries={"lease": Expiry(ttl_ms=10_000)})
    plans = {}
    for _ in range(3):
        spec = due(space, state)[expiry_runs.RECIPE]
        state.workloads[expiry_runs.RECIPE].append(spec.workload)
        plans[spec.workload] = make_plan(spec)
    assert set(plans) == {"lease", "lock", "tasks"}
    lease = plans["lease"]
    assert lease.workload_options == {"keys": 60, "ttl_ms": 10_000}
    assert (lease.spec.time_limit, lease.spec.clients()) == (60, 100)


def test_a_skipped_fault_is_reported_and_keeps_the_load_runs(base):
    base.promises = {"skip_faults": "pause,kill:all"}
    space = search_space(base)
    assert "pause" not in space.faults
    assert (space.has("kill:all"), space.has("kill:one")) == (False, True)
    assert "load" in due(space)
    assert any("pause" in one.names and "skip_faults" in one.subject for one in never_generated(space))
    assert "pause" in search_space(base, nemesis=["pause"]).faults


def test_no_simulated_fault_cuts_the_power_if_that_is_skipped():
    space = search_space(RunSpec(recovery_s=1.0, promises={"skip_faults": ["power-loss"]}), ["register"])
    faults = [fault for seed in range(40) for fault in make_plan(drawn(space, seed)).schedule.faults]
    kinds = {fault.parameters.get("how", fault.family) for fault in faults}
    assert "kill" in kinds
    assert "power-loss" not in kinds


def test_a_misspelt_fault_is_rejected():
    with pytest.raises(UsageError, match="skip_faults"):
        make_plan(RunSpec(promises={"skip_faults": ["powerloss"]}))
