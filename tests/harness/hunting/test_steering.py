"""A hunt steers around a failure that keeps recurring, and varies the values that a client file lists."""

import asyncio
from pathlib import Path
from types import SimpleNamespace
from unittest.mock import AsyncMock, Mock

import pytest
from msgspec.structs import replace

from harness.campaigns.runner import read_state
from harness.diagnosis.fault_types import beginnings, types_in
from harness.diagnosis.identity import Identity
from harness.errors import UsageError
from harness.failures.systems import config_of, system_of
from harness.failures.varied_schedules import with_schedule
from harness.gating import attribution
from harness.hunting.preparing import workload_trials
from harness.hunting.preparing.preparation import Prepared
from harness.hunting.recipes.long_runs import drawn
from harness.hunting.recipes.rare_behaviours import Corpus
from harness.hunting.recipes.real.recipe_time_shares import OF_A_GATE, due_runs
from harness.hunting.recipes.recipe import Draft
from harness.hunting.scheduling.scheduler import Bounds
from harness.hunting.scheduling.simulated_scheduler import SimulatedScheduler
from harness.hunting.search_space.space import search_space
from harness.hunting.search_space.steering import Detour, Steering
from harness.hunting.simulating import execute_short_runs
from harness.limitations import Kind
from harness.planning.plan import looked_up, make_plan
from harness.planning.random_streams import Streams
from harness.planning.spec import RunSpec
from nemeses.fault import Fault
from tests.harness.campaigns.fakes import install, side_by_side
from tests.harness.hunting.scripted_hunts import BASE, CLIENT, FAULTS, SPACE, client, hunted  # noqa: F401
from tests.sample_size import sized
from tests.text import mentions

WIDE = replace(SPACE, faults=FAULTS | {"pause": ["pause:one"], "power-loss": ["power-loss:all"]})
LISTED = 'settings = {"mode": ["wal", "mvcc"], "sync": [True, False], "flags": "further arguments"}\n'


def run_with(*variants, workload="register"):
    named = [variant.split(":") for variant in variants]
    faults = [
        Fault(start_ms=1, stop_ms=2, family=family, shape=shape, target="all") for family, shape in named
    ]
    return replace(BASE, workload=workload, faults=faults)


def left_out(failed, passed=(), steering=None, before=None, operations=()):
    steering = steering or Steering()
    for spec in failed:
        faults = tuple(types_in(spec.faults) if before is None else before)
        steering.observe(WIDE, spec, [Identity("set:lost", faults=faults)], operations)
    for spec in passed:
        steering.observe(WIDE, spec, [])
    return steering.detour(WIDE).left_out


KILL, LEADER_KILL, PAUSE, CUT = map(run_with, ("kill:all", "kill:leader", "pause:one", "partition:halves"))
BOTH = run_with("kill:all", "pause:one")


@pytest.mark.parametrize(
    ("failed", "passed", "expected"),
    [
        ([KILL] * 2, [PAUSE] * 5, set()),
        ([KILL] * 3, [LEADER_KILL, PAUSE], {"kill:all"}),
        ([KILL, LEADER_KILL, run_with("power-loss:all")], [PAUSE], {"kill"}),
        ([KILL, PAUSE] * 3, [CUT] * 3, {"kill:all", "pause:one"}),
        ([BOTH] * 3, [KILL, CUT], {"pause:one"}),
        ([run_with(workload="g-set")] * 3, [KILL], {"the workload g-set"}),
        ([KILL] * 3, [KILL] * 20 + [PAUSE], set()),
        ([KILL] * 3 + [run_with()] * 3, [], set()),
    ],
    ids=["twice", "variant", "type", "either", "bystander", "workload", "rare", "unavoidable"],
)
def test_the_triggers_are_what_tells_the_failed_runs_from_the_others(failed, passed, expected):
    assert left_out(failed, passed) == expected


def test_a_fault_after_the_anomaly_is_no_trigger():
    assert left_out([BOTH] * 3, before=["pause"]) == {"pause:one"}


def test_an_accepted_failure_is_avoided_at_once_by_what_it_needs():
    assert left_out([BOTH], steering=Steering({"set:lost": {"pause"}})) == {"pause:one"}


def test_the_only_workload_is_never_left_out():
    steering, space = Steering({"set:lost": None}), replace(WIDE, workloads=["g-set"])
    steering.observe(space, run_with(workload="skipped"), [])
    steering.observe(space, run_with(workload="g-set"), [Identity("set:lost")])
    assert steering.detour(space).narrowed(space).workloads == ["g-set"]


def test_a_crash_before_any_response_is_a_failure_of_the_preparation(monkeypatch):
    def drive(*arguments):
        asyncio.run(arguments[-1](AsyncMock()))
        return {}

    monkeypatch.setattr(type(make_plan(BASE).environment), "drive", drive)
    monkeypatch.setattr(workload_trials, "outcome", AsyncMock(return_value=("no request succeeded", [])))
    monkeypatch.setattr(workload_trials, "crash_in", lambda *_: "n0 exited")
    trials = workload_trials.Trials(pending=["g-set"])
    workload_trials.try_on_one_cluster(BASE, trials)
    [failure] = trials.observed_failures
    assert (failure.spec.workload, failure.is_proof, trials.served) == ("g-set", True, [])


def test_one_maintenance_operation_is_left_out_and_the_others_go_on():
    steering, spec = Steering(), run_with("maintenance:frequent")
    steering.observe(WIDE, spec, [], ["backup"])
    triggers = left_out([spec] * 3, steering=steering, operations=["backup", "compact"])
    assert triggers == {"the maintenance operation compact"}
    assert steering.detour(WIDE).applied(WIDE, spec).faults[0].parameters == {"operation": "backup"}


def scripted(call, monkeypatch, fails, runs):
    side_by_side(monkeypatch)
    space = search_space(BASE, ["g-set", "lww-register"])
    space = replace(space, faults={name: space.faults[name] for name in ("kill", "restart", "pause")})
    made = install(monkeypatch, lambda spec: "invalid" if fails(spec) else "valid")

    def failures(*_):
        faults = tuple(types_in(with_schedule(made[-1]).faults))
        return [Identity("linearizability:nonlinearizable", faults=faults)] * fails(made[-1])

    monkeypatch.setattr("harness.executing.entries.run_entry.stored_identities", failures)
    _, text = hunted(call, monkeypatch, f"--runs={runs}", "--clusters=1", space=space)
    return made, text, read_state(Path("store/latest"))


def is_killed(spec):
    return not {"kill", "power-loss"}.isdisjoint(types_in(with_schedule(spec).faults))


def is_mvcc(spec):
    return config_of(spec).get("mode") == "mvcc"


@pytest.mark.parametrize(
    ("fails", "trigger"),
    [
        (is_killed, "kill"),
        (lambda spec: spec.workload == "g-set", "the workload g-set"),
        (is_mvcc, "the setting mode=mvcc"),
    ],
)
def test_most_runs_leave_out_the_trigger_and_the_summary_says_so(call, monkeypatch, fails, trigger):
    Path("db.py").write_text(CLIENT + LISTED)
    made, text, state = scripted(call, monkeypatch, fails, 32)
    later = made[16:]
    assert 1 <= sum(map(fails, later)) <= len(later) / 4
    [steered] = [one for one in state.tried.limitations if one.kind is Kind.UNTRIED]
    assert steered.names == (trigger,)
    assert mentions(text, "left out", trigger, state.known[0].id)


def test_a_detour_does_not_begin_with_a_recipe_whose_runs_were_not_spoiled(call, monkeypatch):
    made, _, state = scripted(call, monkeypatch, is_killed, 16)
    recipes = [run.recipe for run in state.runs]
    third_failure = [number for number, spec in enumerate(made) if is_killed(spec)][2]
    first_pass_end = len(recipes) - recipes[::-1].index("first-pass")
    detours = [number for number in range(max(third_failure + 1, first_pass_end), 16) if number % 4]
    assert recipes[0] == "load"
    assert recipes[detours[0]] != "load"


def test_a_hunt_tries_each_listed_value_equally_often(call, monkeypatch):
    Path("db.py").write_text(CLIENT + LISTED)
    made, _, _ = scripted(call, monkeypatch, lambda _: False, 12)
    configs = [looked_up(spec).config for spec in made]
    assert (
        sum(config["mode"] == "wal" for config in configs) == sum(config["sync"] for config in configs) == 6
    )
    assert len({tuple(config.items()) for config in configs}) == 4
    assert len(set(map(system_of, made))) == 1


def test_a_listed_value_that_no_run_had_is_named(call, monkeypatch):
    Path("db.py").write_text(CLIENT + 'settings = {"size": [1, 2, 3]}')
    [note] = [
        line for line in scripted(call, monkeypatch, lambda _: False, 2)[2].tried.unreached if "size" in line
    ]
    assert note.count("size=") == 1


def test_a_listed_value_whose_runs_had_no_verdict_is_named(call, monkeypatch):
    Path("db.py").write_text(CLIENT + LISTED)
    install(monkeypatch, lambda spec: "unknown" if is_mvcc(spec) else "valid")
    hunted(call, monkeypatch, "--runs=4", "--clusters=1")
    assert any("mode=mvcc" in line for line in read_state(Path("store/latest")).tried.unreached)


def test_a_stated_setting_is_not_varied(call, monkeypatch):
    Path("db.py").write_text(CLIENT + LISTED)
    made = install(monkeypatch, lambda _: "valid")
    space = replace(SPACE, base=replace(BASE, options={"config": {"mode": "other"}}))
    hunted(call, monkeypatch, "--runs=4", "--clusters=1", space=space)
    assert {config_of(spec)["mode"] for spec in made} == {"other"}


@pytest.mark.parametrize("values", ["[]", "[{}]", "{1, 2}", "range(3)", "[1.0, float('inf')]"])
def test_a_list_of_settings_needs_plain_values(values):
    Path("db.py").write_text(CLIENT + f'settings = {{"mode": {values}}}')
    with pytest.raises(UsageError, match="mode: expected a list"):
        make_plan(BASE)


def test_the_name_of_a_setting_is_text():
    Path("db.py").write_text(CLIENT + "settings = {1: [1, 2]}")
    with pytest.raises(UsageError, match="setting names"):
        make_plan(BASE)


def test_a_gate_repeats_a_failure_with_its_setting_but_without_later_faults():
    spec = replace(BOTH, options={"config": {"mode": "mvcc"}})
    repeated = attribution._before(spec, Identity("set:lost", faults=("mode=mvcc", "pause")))
    assert (types_in(repeated.faults), config_of(repeated)) == (["pause"], {"mode": "mvcc"})


def test_each_recipe_gives_valid_runs_on_any_detour():
    space = replace(search_space(replace(BASE, nodes=3)), may_lose=1, stores_large_values=True)
    variants = [variant for variants in space.faults.values() for variant in variants]
    for seed, trigger in enumerate([*space.faults, *variants[:: sized(8, 1)]]):
        detour = Detour({"failure": [trigger]})
        draft = Draft(
            detour.narrowed(space), Streams(seed), lambda space, streams: drawn(space, streams.seed)
        )
        for run in due_runs(OF_A_GATE, draft):
            if spec := detour.applied(space, run.spec):
                names = [(f.family, f"{f.family}:{f.shape}") for f in make_plan(spec).schedule.faults]
                assert trigger == "step" or not any(trigger in pair for pair in names)


def test_short_runs_on_a_detour_lose_their_crashes_also_in_rounds(monkeypatch):
    space, had_crash = search_space(RunSpec(system="raft", recovery_s=1.0), ["register"]), {}
    points = execute_short_runs._points

    def note(history):
        had_crash[len(had_crash)] = not {"kill", "power-loss"}.isdisjoint(t for _, t in beginnings(history))
        return points(history)

    monkeypatch.setattr(execute_short_runs, "_points", note)
    monkeypatch.setattr(Steering, "detour", lambda *_: Detour({"failure": ["kill"]}))
    made = execute_short_runs.batch(space, range(sized(9, 400)), Corpus(Steering()))
    assert not made.failed
    assert made.totals.recipes["steps"]
    assert {seed % 4 for seed, crashed in had_crash.items() if crashed} == {0}


@pytest.mark.parametrize(("short_runs", "is_steered"), [(None, True), (10, False)])
def test_long_runs_depend_only_on_the_seed_if_the_short_runs_are_stated(monkeypatch, short_runs, is_steered):
    monkeypatch.setattr(Steering, "detour", lambda *_: Detour({"failure": ["kill"]}))
    space = search_space(RunSpec(system="raft", recovery_s=1.0), ["register"])
    scheduler = SimulatedScheduler(Prepared(space), 1, Bounds(60.0, short_runs=short_runs), Mock())
    scheduler._next_long_run()
    assert bool(scheduler._left_out) == is_steered


def test_an_application_is_steered_and_its_next_hunt_has_a_short_pass(call, monkeypatch):
    turns = ["kill:db", "kill:api", "pause:db", "pause:api", "restart:db", "restart:api"]
    module = "harness.hunting.scheduling.application_scheduler"
    monkeypatch.setattr(f"{module}.grouped", lambda _, names: [[name] for name in names])
    monkeypatch.setattr(
        f"{module}.service_run",
        lambda _, names, seed: SimpleNamespace(spec=replace(BASE, seed=seed, nemesis=names), names=names),
    )
    made = install(monkeypatch, lambda spec: "invalid" if spec.nemesis[0].endswith(":db") else "valid")
    space = replace(SPACE, turns=turns, first_pass=4)
    hunted(call, monkeypatch, "--runs=36", "--clusters=1", space=space)
    assert sum(spec.nemesis[0].endswith(":db") for spec in made[24:]) <= 4
    hunted(call, monkeypatch, "--runs=2", "--clusters=1", space=space)
    assert Kind.TOO_FEW_RUNS not in [one.kind for one in read_state(Path("store/latest")).tried.limitations]
    made.clear()
    hunted(call, monkeypatch, "--runs=6", "--clusters=1", space=space)
    assert {spec.nemesis[0] for spec in made[-6:]} == set(turns)
