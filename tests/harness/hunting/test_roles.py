"""Faults on one node reach every role, beginning with the nodes that acknowledge writes."""

import pytest
from msgspec.structs import replace

from checkers.history import Op
from harness.campaigns.calibration.failover_trial import Recovery, writers_in
from harness.hunting.display import HuntProgress
from harness.hunting.preparing.preparation import Prepared
from harness.hunting.recipes.real import fault_pairs, first_pass
from harness.hunting.recipes.real.recipe_time_shares import OF_A_GATE, PAIRS_AFTER
from harness.hunting.recipes.recipe import Draft
from harness.hunting.scheduling.real_scheduler import RealScheduler
from harness.hunting.scheduling.scheduler import Bounds
from harness.hunting.search_space.roles import roles, roles_for
from harness.hunting.search_space.space import SearchSpace, calibrated, tried, with_writers
from harness.planning.random_streams import Streams
from harness.planning.system_registry import with_groups
from splitbrain_io.console import console
from tests.harness.hunting.scripted_hunts import BASE, CLIENT, client  # noqa: F401

FAULTS = {
    "kill": ["kill:one", "kill:leader", "kill:all", "kill:new-leader"],
    "partition": ["partition:isolated-node", "partition:isolated-leader", "partition:every-leader"],
    "link": ["link:loss"],
    "power-loss": ["power-loss:one", "power-loss:all"],
    "disk": ["disk:failed-sync", "disk:full"],
}
LEADS = "def leads(host, port): ...\n"
GROUPS = """
from splitbrain import Group
__splitbrain__ = {"groups": [Group("replica", 2, may_fail=2), Group("primary")]}
"""


@pytest.fixture
def space_of(tmp_path):
    def build(declarations, writers=()):
        (file := tmp_path / "system.py").write_text(CLIENT + declarations)
        base = with_groups(replace(BASE, system=str(file), nodes=3))
        return with_writers(SearchSpace(base, ["g-set"], FAULTS), writers)

    return build


def planned(space, runs, seconds=600):
    progress = HuntProgress(space, console(), seconds)
    scheduler = RealScheduler(Prepared(space), 1, Bounds(seconds, clusters=2), progress, recipes=OF_A_GATE)
    found = [scheduler.first]
    while len(found) < runs:
        scheduler._startup_faults.started(found[-1])
        found.append(scheduler.next([]))
    return found


def test_only_acknowledged_writes_make_a_writer():
    outcomes = [("ok", "add", "n1"), ("ok", "read", "n0"), ("fail", "add", "n2"), ("info", "add", "n2")]
    history = [Op(0, 0, 0, kind, f, node=node) for kind, f, node in outcomes]
    assert writers_in(history, frozenset({"read"}), None) == ["n1"]
    assert writers_in(history, frozenset({"read"}), "n2") == ["n2"]


@pytest.mark.parametrize(
    ("declarations", "writers", "names"),
    [
        (GROUPS, ["primary"], ["primary", "replica"]),
        (GROUPS + LEADS, ["primary"], ["primary", "replica"]),
        (GROUPS + LEADS, ["replica0"], ["leader", "follower", "replica", "primary"]),
        (LEADS, ["n1"], ["leader", "follower"]),
        ("", ["n1"], ["writers", "others"]),
        ("helpers = 1", ["n0", "n1"], ["writers", "helpers"]),
        ("", ["n0", "n1", "n2"], ["one"]),
    ],
)
def test_the_writers_come_first(space_of, declarations, writers, names):
    assert [role.name for role in roles(space_of(declarations, writers))] == names


def test_a_variant_that_chooses_its_own_nodes_is_not_aimed(space_of):
    space = space_of(LEADS)
    assert [role.name for role in roles_for(space, "kill:one")] == ["follower"]
    assert not any(roles_for(space, name) for name in ("kill:leader", "kill:all", "kill:new-leader"))


@pytest.mark.parametrize(
    ("declarations", "first", "others"),
    [(GROUPS, ("primary",), {("replica0",), ("replica1",)}), (LEADS, "leader", {"follower"})],
)
def test_a_gate_aims_variants_and_pairs_at_the_writers_and_then_at_the_others(
    space_of, declarations, first, others
):
    runs = planned(space_of(declarations, ["primary"]), 70, seconds=6000)
    for recipes in (("first-pass", "variants", "pairs"), ("pairs",)):
        faults = [fault for run in runs if run.recipe in recipes for fault in run.spec.faults]
        targets = [fault.target for fault in faults if fault.shape == "failed-sync"]
        assert targets[0] == first
        assert others & set(targets)
    assert sum(run.recipe == "variants" for run in runs) < 10


def test_every_pair_is_tried_at_every_role_before_any_is_repeated(space_of):
    space = space_of(GROUPS, ["primary"])
    draft = Draft(space, Streams(1), None)
    for seed in range(3):
        draft.hunt.pairs.update(
            fault_pairs.planned_in(space, fault_pairs.paired_run(draft, Streams(seed).stream("test")))
        )
    assert set(draft.hunt.pairs.values()) == {1}
    assert {role for _, role, _ in draft.hunt.pairs} == {"primary", "replica"}


def test_pairs_begin_during_the_first_pass_if_that_can_spare_the_time(space_of):
    space = replace(space_of(LEADS), workloads=["g-set", "register", "g-counter", "pn-counter"])

    def before_pairs(seconds):
        recipes = [run.recipe for run in planned(space, 14, seconds)]
        return recipes[: recipes.index("pairs")].count("first-pass")

    assert before_pairs(600) == PAIRS_AFTER < before_pairs(40)


@pytest.mark.parametrize(("may_lose", "stays_down"), [(1, {True, False}), (0, {False})])
def test_a_new_leader_can_stay_down_if_the_others_should_serve(space_of, may_lose, stays_down):
    draft = Draft(replace(space_of(LEADS), may_lose=may_lose), Streams(1), None)
    faults = []
    for seed in range(20):
        spec = fault_pairs.paired_run(draft, Streams(seed).stream("test"))
        draft.hunt.pairs.update(fault_pairs.planned_in(draft.space, spec))
        faults += [fault for fault in spec.faults if fault.trigger and fault.trigger.kind == "role"]
    assert {fault.until_write for fault in faults if fault.target == "leader"} == stays_down
    assert faults[0].until_write == bool(may_lose)


@pytest.mark.parametrize(
    ("found", "is_fixed"),
    [
        (Recovery(restart_s=0.1, writers=["primary"], has_fixed_primary=True), True),
        (Recovery(failover_s=0.1, writers=["primary"]), False),
        (Recovery(failover_s=0.1, writers=["replica0"]), False),
    ],
)
def test_a_fixed_primary_lacks_no_variant_that_needs_a_new_leader(space_of, found, is_fixed):
    space = calibrated(space_of(GROUPS + LEADS), found, lambda _: None)
    assert space.base.recovery_s < 1
    assert ("partition:every-leader" in tried(space, []).shapes) != is_fixed
    assert (
        fault_pairs.ELECTION.trigger
        in [m.trigger for m in fault_pairs.recovery_events(Draft(space, Streams(1), None))]
    ) != is_fixed


def test_a_gate_gives_a_type_with_brief_faults_one_long_fault_at_the_full_rate(space_of):
    specs = [run.spec for run in planned(space_of(LEADS), 50, seconds=6000) if run.recipe == "variants"]
    long = [
        (fault.family, spec.rate >= first_pass.RATE)
        for spec in specs
        for fault in spec.faults
        if fault.stop_ms - fault.start_ms == first_pass.LONG_MS
    ]
    assert sorted(long) == [("disk", True), ("link", True)]


def test_a_variant_that_is_too_long_for_the_time_limit_is_not_tried_for_ever(space_of):
    space = space_of(LEADS, ["n1"])
    space = replace(space, base=replace(space.base, time_limit=2.0), stated=frozenset({"time_limit"}))
    runs = [run for run in planned(space, 80, seconds=60_000) if run.recipe == "variants"]
    assert 0 < len(runs) <= sum(map(len, FAULTS.values()))


def test_only_runs_that_leave_the_leader_unpaused_get_a_low_rate(space_of):
    space = replace(space_of(LEADS), faults={**FAULTS, "pause": ["pause:leader"]})
    specs = [run.spec for run in planned(space, 50, seconds=6000) if run.recipe == fault_pairs.RECIPE]
    slow = [spec for spec in specs if spec.rate < first_pass.RATE]
    pausing = [
        spec for spec in specs if ("pause", "leader") in {(one.family, one.target) for one in spec.faults}
    ]
    assert slow
    assert pausing
    assert not any(spec in slow for spec in pausing)
