"""How a hunt on real clusters shares its faults among the workloads that the user has named."""

from pathlib import Path

import pytest
from msgspec.structs import replace

from harness.campaigns.runner import read_state
from harness.executing.entries.journal_entry import FaultEffects
from harness.hunting.recipes.real import sweeps
from harness.hunting.search_space.space import search_space, tried
from harness.hunting.search_space.workload_ranking import favored
from tests.harness.campaigns.fakes import install, side_by_side
from tests.harness.campaigns.test_warnings import valid
from tests.harness.hunting.scripted_hunts import BASE, client, hunted  # noqa: F401
from tests.harness.hunting.test_first_pass import WIDE
from tests.text import mentions

DEFAULT = replace(WIDE, workloads=["g-set", "queue"], named_workloads=())
NAMED = replace(DEFAULT, named_workloads=("queue", "g-set"))


def test_each_named_workload_gets_power_losses_pairs_and_sweeps(call, monkeypatch):
    side_by_side(monkeypatch)
    install(monkeypatch, lambda _: "valid")
    assert hunted(call, monkeypatch, "--runs=40", "--clusters=1", "--seed=1", space=NAMED)[0] == 0
    runs = read_state(Path("store/latest")).runs
    losses = [run for run in runs if run.recipe == "first-pass" and "power-loss:all" in run.nemesis]
    assert sorted(run.workload for run in losses) == NAMED.workloads
    assert {run.workload for run in runs if run.recipe == "pairs"} == set(NAMED.workloads)
    swept = [sweeps.sweep_run(NAMED, 1, number, power=True).workload for number in (0, 1, 2, 4, 5, 6)]
    assert swept[:2] == NAMED.workloads
    assert sorted(swept) == sorted(NAMED.workloads * 3)


def test_only_named_workloads_that_detect_lost_writes_join_the_best():
    assert favored(DEFAULT) == ["g-set"]
    names = ("register", "g-set", "bank")
    assert favored(replace(WIDE, workloads=list(names), named_workloads=names)) == ["g-set", "register"]


@pytest.mark.parametrize("is_large", [False, True])
def test_named_workloads_that_detect_no_lost_writes_get_sweeps_too(is_large):
    def swept(space):
        return [sweeps.sweep_run(space, 1, number, power=True) for number in range(56) if number % 4 != 3]

    names = ("g-set", "store", "bank")
    space = replace(WIDE, workloads=list(names), named_workloads=names, stores_large_values=is_large)
    runs = [run for run in swept(space) if run.workload in names]
    assert [run.workload for run in runs[:4]] == ["g-set", "store", "g-set", "bank"]
    assert len({(run.workload, run.time_limit) for run in runs}) == 2 * len(names)
    assert {run.workload for run in swept(replace(space, named_workloads=()))} & set(names) == {"g-set"}


@pytest.mark.parametrize(("shape", "notes"), [("step:hold-at", 1), ("step:crash-at", 0)])
def test_a_hold_does_not_stand_for_a_crash_at_a_point(shape, notes):
    entries = [
        replace(valid(number, "", ""), workload=name, shapes={variant: FaultEffects(effective=1)})
        for number, (name, variant) in enumerate((("g-set", "step:crash-at"), ("queue", shape)))
    ]
    assert sum("queue" in note and "step" in note for note in tried(NAMED, entries).unreached) == notes


def test_a_flag_or_the_client_file_names_workloads(tmp_path):
    assert search_space(BASE).named_workloads == ()
    assert search_space(BASE, ["register"]).named_workloads == ("register",)
    declaring = tmp_path / "declaring.py"
    declaring.write_text(Path(BASE.system).read_text() + "\n__splitbrain__ = {'workloads': ['register']}\n")
    assert search_space(replace(BASE, system=str(declaring))).named_workloads == ("register",)


@pytest.mark.parametrize(("space", "effective", "notes"), [(NAMED, 0, 1), (NAMED, 1, 0), (DEFAULT, 0, 0)])
def test_the_summary_says_what_a_named_workload_never_met(space, effective, notes):
    entries = [
        replace(valid(number, "", ""), workload=name, shapes={"pause:one": FaultEffects(effective=faults)})
        for number, (name, faults) in enumerate((("g-set", 1), ("queue", effective)))
    ]
    assert sum("queue" in note and "pause" in note for note in tried(space, entries).unreached) == notes


def test_a_hunt_names_the_workloads_that_an_option_rules_out(call):
    called = call("hunt", "--option", "workload={ops_per_key: 50}", "--runs=1", "--short-runs=0")
    (warning,) = (line for line in called.out.splitlines() if "skipped" in line)
    assert mentions(warning, "g-set", "bank", "ops_per_key")
    assert " register" not in warning
