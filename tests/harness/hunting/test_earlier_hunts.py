"""A hunt continues where the earlier ones in its store have stopped."""

import shutil
from collections import Counter
from pathlib import Path
from unittest.mock import Mock

import pytest
from msgspec.structs import replace

from harness.campaigns.results.hunt_coverage import Tried
from harness.campaigns.runner import read_state
from harness.hunting.preparing.preparation import Prepared
from harness.hunting.preparing.workload_trials import Trials
from harness.hunting.recipes.real import first_pass, sweeps
from harness.hunting.scheduling.real_scheduler import RealScheduler
from harness.hunting.scheduling.scheduler import Bounds
from harness.hunting.search_space import earlier_hunts
from harness.hunting.search_space.earlier_hunts import PASSED, VARIANT, EarlierHunts, short_pass
from harness.planning.random_streams import Streams
from harness.running.faults.crash_point_counts import PointTally, TallyLine, tally_file
from harness.storage.marker import foreign_entry
from harness.storage.store import Store
from tests.harness.campaigns.fakes import install, side_by_side
from tests.harness.hunting.scripted_hunts import BASE, client, hunted  # noqa: F401
from tests.harness.hunting.test_first_pass import WIDE
from tests.text import mentions

POINT = ("leader", "sync wal")
CRASH = TallyLine(*POINT, "kill", 20, "g-set")
STORE = Store(Path("store"))


@pytest.fixture
def night(call, monkeypatch):
    side_by_side(monkeypatch)
    made = install(monkeypatch, lambda _: "valid")

    def hunt(runs):
        made.clear()
        code, text = hunted(call, monkeypatch, f"--runs={runs}", "--clusters=1", space=WIDE)
        state = read_state(Path("store/latest"))
        return code, text, state, list(zip([run.recipe for run in state.runs], made, strict=True))

    return hunt


def of_recipe(runs, recipe):
    return [(spec.workload, *spec.disturbances()) for name, spec in runs if name == recipe]


def add(name, tries=(), points=()):
    return EarlierHunts.read(STORE, BASE).add(
        Path(name), Tried(workloads={}, shapes={}), Counter(tries), points
    )


def test_the_second_hunt_has_a_short_pass_and_the_totals(night):
    _, _, state, first = night(18)
    assert state.tried.all_hunts is None
    code, text, state, second = night(14)
    assert code == 0
    whole, short = (of_recipe(runs, "first-pass") for runs in (first, second))
    assert short[:3] == whole[:3]
    assert len(short) == 5 < len(whole)
    assert of_recipe(second, "variants")
    assert state.tried.all_hunts.runs == 32
    assert state.tried.all_hunts.pairs
    assert mentions(text, "continuing after 1 hunt", "all 2 hunts")
    assert of_recipe(night(7)[3], "first-pass")[3] != short[3]


def test_hunts_that_are_too_short_for_the_first_pass_complete_it_together(night):
    assert [night(8)[0] for _ in range(2)] == [2, 0]


def test_a_long_hunt_keeps_its_whole_pass(night):
    whole = of_recipe(night(18)[3], "first-pass")
    prepared = Prepared(WIDE, Trials(pending=[]), earlier=EarlierHunts.read(STORE, BASE))
    scheduler = RealScheduler(prepared, 1, Bounds(3600.0, clusters=2), Mock())
    assert len(scheduler._first_pass.unfinished) == len(whole)


def test_a_run_that_no_hunt_can_make_does_not_stop_the_others_from_taking_turns():
    passes = {"severe": 9, "impossible": 0, "often": 3, "seldom": 2}
    assert short_pass(list(passes), passes.get, always=1) == ["impossible", "severe", "seldom"]


def test_hunts_of_one_run_each_get_further(night):
    assert len({of_recipe(night(1)[3], "first-pass")[0] for _ in range(3)}) == 3


def test_a_sweep_learns_of_earlier_crashes_which_its_own_coverage_omits(night):
    add("1", points=[TallyLine(*POINT), CRASH])
    _, _, state, _ = night(1)
    tally = PointTally(tally_file(Path("store/latest"), "db.py"), "g-set")
    tally.refresh()
    assert tally.crashes(POINT, "kill", 20) == 1
    assert sweeps.coverage(WIDE, Path("store/latest")) is None
    assert (state.tried.all_hunts.points_seen, state.tried.all_hunts.points_tried) == (1, 1)


def test_the_least_tried_variant_comes_first():
    variants = first_pass.sharing_variants(WIDE)
    earlier = Counter({(VARIANT, name): 2 for name in variants}) - Counter([(VARIANT, "link:delay")])
    assert first_pass.untried_run(WIDE, set(), Streams(1).stream("test"), earlier).faults[0] == "link:delay"


def test_a_gate_keeps_its_whole_pass_and_adds_nothing():
    add(
        "1",
        {(PASSED, "g-set", "kill:all"): 3, (VARIANT, "kill:all"): 3},
        [CRASH, replace(CRASH, hold_ms=300)],
    )
    gate = EarlierHunts.read(STORE, BASE).for_a_gate()
    assert (gate.tries, len(gate.points), gate.directory) == ({(VARIANT, "kill:all"): 1}, 1, None)


def test_hunts_at_the_same_time_both_count_but_not_for_another_setup():
    both = [EarlierHunts.read(STORE, BASE) for _ in range(2)]
    for number, earlier in enumerate(both):
        earlier.add(Path(str(number)), Tried(workloads={}, shapes={}), Counter([(VARIANT, "kill:all")]), [])
    assert EarlierHunts.read(STORE, BASE).tries[VARIANT, "kill:all"] == 2
    assert not EarlierHunts.read(STORE, replace(BASE, env="docker")).hunts
    assert foreign_entry(STORE.root) is None  # as when CI has restored only this directory


@pytest.mark.parametrize(
    "content",
    [
        "",
        '{"format": 2, "tries": [], "points": []}',
        '{"format": 1, "tries": [[["runs"], -1]], "points": []}',
    ],
)
def test_a_damaged_file_is_ignored(content):
    add("1")
    (EarlierHunts.read(STORE, BASE).directory / "2.json").write_text(content)
    assert EarlierHunts.read(STORE, BASE).hunts == 1


def test_a_hunt_goes_on_if_it_cannot_write_its_counts(night):
    night(1)
    directory = EarlierHunts.read(STORE, BASE).directory
    shutil.rmtree(directory)
    directory.write_text("")
    assert night(1)[2].state == "finished"


def test_only_the_latest_hunts_are_kept(monkeypatch):
    monkeypatch.setattr(earlier_hunts, "HUNTS_MAX", 2)
    for name in "123":
        add(name)
    assert sorted(file.stem for file in EarlierHunts.read(STORE, BASE).directory.iterdir()) == ["2", "3"]
